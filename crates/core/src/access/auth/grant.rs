//! Tokens from an identity provider by its client's own credentials (RFC 6749, section 4.4): what is asked, and what the answer says.

use super::{aws::encoded, jwt};
use crate::support::secret::Secret;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;
use std::time::Duration;

/// A token, and how long it counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The token.
    pub token: Secret,
    /// From its issue on; `None`: nobody says.
    pub lifetime: Option<Duration>,
}

/// The body of the request.
pub fn form(scope: Option<&str>, audience: Option<&str>) -> String {
    let mut form = "grant_type=client_credentials".to_owned();
    for (name, value) in [("scope", scope), ("audience", audience)] {
        form.extend(value.map(|value| format!("&{name}={}", encoded(value).replace("%20", "+"))));
    }
    form
}

/// The header `Authorization` of the request. `encode`: id and secret are form-encoded first.
pub fn authorization(id: &str, secret: &Secret, encode: bool) -> Secret {
    let pair =
        [id, secret.expose()].map(|part| if encode { escaped(part) } else { part.to_owned() }).join(":");
    Secret::new(format!("Basic {}", STANDARD.encode(pair)))
}

/// Encodes only what a provider that decodes would take for something else.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            ':' | '%' | '+' => out.push_str(&format!("%{:02X}", u32::from(c))),
            ' ' => out.push('+'),
            _ => out.push(c),
        }
    }
    out
}

/// Reads the answer. An error never repeats it: there may be a token in it. `now` is the time since 1970.
pub fn read(status: u16, body: &[u8], now: Duration) -> Result<Grant, String> {
    let answer: Option<Value> = serde_json::from_slice(body).ok();
    let text = |name: &str| answer.as_ref().and_then(|answer| answer.get(name)?.as_str());
    if status != 200 {
        // Codes such as `invalid_client`.
        let code = text("error")
            .filter(|code| code.len() <= 50 && code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'));
        return Err(code.map_or_else(
            || format!("HTTP status {status}"),
            |code| format!("HTTP status {status}, {code}"),
        ));
    }
    let token =
        text("access_token").filter(|token| !token.is_empty()).ok_or("its answer has no `access_token`")?;
    let token = Secret::new(token.to_owned());
    let seconds = answer.as_ref().and_then(|answer| answer.get("expires_in")).and_then(|value| match value {
        Value::String(text) => text.parse().ok(),
        value => value.as_f64(),
    });
    let reported = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let written =
        || jwt::unverified(&token, "sub").and_then(|claims| Some(claims.expires?.saturating_sub(now)));
    Ok(Grant { lifetime: reported.or_else(written), token })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1000);

    #[test]
    fn a_request_asks_for_a_token_for_somebody() {
        assert_eq!(form(None, None), "grant_type=client_credentials");
        let both = form(Some("api://x/.default"), Some("a b"));
        assert_eq!(both, "grant_type=client_credentials&scope=api%3A%2F%2Fx%2F.default&audience=a+b");
        let header = authorization("id:1", &Secret::new("a~b+c%".into()), true);
        let pair =
            STANDARD.decode(header.expose().strip_prefix("Basic ").expect("the scheme")).expect("Base64");
        assert_eq!(pair, b"id%3A1:a~b%2Bc%25");
    }

    #[test]
    fn an_answer_has_a_token_and_mostly_its_end() {
        let lifetime = |body: &str| read(200, body.as_bytes(), NOW).expect("a token").lifetime;
        let minute = Some(Duration::from_secs(60));
        assert_eq!(lifetime(r#"{"access_token":"hunter2","expires_in":60,"token_type":"Bearer"}"#), minute);
        assert_eq!(lifetime(r#"{"access_token":"hunter2","expires_in":"60"}"#), minute);
        // {"exp":1060}
        assert_eq!(lifetime(r#"{"access_token":"e30.eyJleHAiOjEwNjB9.x"}"#), minute);
        assert_eq!(lifetime(r#"{"access_token":"hunter2","expires_in":-1}"#), None);
    }

    #[test]
    fn a_refusal_is_named_without_its_text() {
        let cases = [
            (
                401,
                r#"{"error":"invalid_client","error_description":"hunter2"}"#,
                "HTTP status 401, invalid_client",
            ),
            (401, r#"{"error":"Hunter2!"}"#, "HTTP status 401"),
            (500, "<html>hunter2", "HTTP status 500"),
            (200, r#"{"token":"hunter2"}"#, "its answer has no `access_token`"),
            (200, "hunter2", "its answer has no `access_token`"),
        ];
        for (status, body, expected) in cases {
            assert_eq!(read(status, body.as_bytes(), NOW).expect_err(body), expected);
        }
    }
}
