//! Tokens for Amazon MSK: a URL that is signed in the name of an AWS identity (Signature Version 4 in the query), as the
//! brokers of MSK take it with OAUTHBEARER.

use crate::support::secret::Secret;
use aws_lc_rs::{digest, hmac};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use std::{fmt::Write, time::Duration};
use time::OffsetDateTime;

/// How long a token counts.
pub const LIFETIME: Duration = Duration::from_secs(900);
const SERVICE: &str = "kafka-cluster";

/// An AWS identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwsKeys {
    /// The id of its access key.
    pub id: String,
    /// The secret of it.
    pub secret: Secret,
    /// The session token of temporary credentials.
    pub session: Option<Secret>,
}

impl AwsKeys {
    /// Reads a credentials file, or what a `credential_process` prints. An error says what is missing and never repeats the text.
    pub fn parse(text: &str, profile: &str) -> Result<Self, String> {
        if text.trim_start().starts_with('{') {
            let printed: serde_json::Value = serde_json::from_str(text).map_err(|_| "is not valid JSON")?;
            return Self::collect(|[_, name]| printed.get(name)?.as_str().map(str::to_owned));
        }
        let is_header = |line: &str| line.starts_with('[');
        let mut lines = text.lines().map(str::trim);
        let header = |line: &str| {
            line.strip_prefix('[').and_then(|l| l.strip_suffix(']')).map(str::trim) == Some(profile)
        };
        if !lines.any(header) {
            return Err(format!("has no section [{profile}]"));
        }
        let own: Vec<_> =
            lines.take_while(|line| !is_header(line)).filter_map(|line| line.split_once('=')).collect();
        Self::collect(|[name, _]| {
            let found = own.iter().find(|(key, _)| key.trim().eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.trim().to_owned())
        })
    }

    /// From the environment variables that AWS's own tools read.
    pub fn of_environment(read: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        Self::collect(|[name, _]| read(&name.to_uppercase()))
    }

    /// `value` gets each setting by its name in files and by that in JSON.
    fn collect(value: impl Fn([&str; 2]) -> Option<String>) -> Result<Self, String> {
        let value = |names: [&str; 2]| value(names).filter(|text| !text.is_empty());
        let needed = |names: [&str; 2]| value(names).ok_or_else(|| format!("lacks `{}`", names[0]));
        Ok(Self {
            id: needed(["aws_access_key_id", "AccessKeyId"])?,
            secret: Secret::new(needed(["aws_secret_access_key", "SecretAccessKey"])?),
            session: value(["aws_session_token", "SessionToken"]).map(Secret::new),
        })
    }
}

/// A token for the clusters of a region. `now` is the time since 1970.
pub fn token(region: &str, keys: &AwsKeys, now: Duration) -> Secret {
    let url =
        format!("{}&User-Agent=pointsman%2F{}", signed_url(region, keys, now), env!("CARGO_PKG_VERSION"));
    Secret::new(URL_SAFE_NO_PAD.encode(url))
}

fn signed_url(region: &str, keys: &AwsKeys, now: Duration) -> String {
    let time = timestamp(now);
    let day = &time[..8];
    let scope = format!("{day}/{region}/{SERVICE}/aws4_request");
    let host = format!("kafka.{region}.amazonaws.com");
    let mut parameters = vec![
        ("Action", "kafka-cluster:Connect".to_owned()),
        ("X-Amz-Algorithm", "AWS4-HMAC-SHA256".to_owned()),
        ("X-Amz-Credential", format!("{}/{scope}", keys.id)),
        ("X-Amz-Date", time.clone()),
        ("X-Amz-Expires", LIFETIME.as_secs().to_string()),
        ("X-Amz-SignedHeaders", "host".to_owned()),
    ];
    parameters.extend(keys.session.iter().map(|token| ("X-Amz-Security-Token", token.expose().to_owned())));
    // The signature is over them in this order.
    parameters.sort();
    let query: Vec<_> = parameters.iter().map(|(name, value)| format!("{name}={}", encoded(value))).collect();
    let query = query.join("&");
    let request = format!("GET\n/\n{query}\nhost:{host}\n\nhost\n{}", hex(sha256(b"").as_ref()));
    let to_sign = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hex(sha256(request.as_bytes()).as_ref()));
    let first = format!("AWS4{}", keys.secret.expose()).into_bytes();
    let key = [day, region, SERVICE, "aws4_request"].iter().fold(first, |key, part| sign(&key, part));
    format!("https://{host}/?{query}&X-Amz-Signature={}", hex(&sign(&key, &to_sign)))
}

fn sha256(bytes: &[u8]) -> digest::Digest {
    digest::digest(&digest::SHA256, bytes)
}

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

// Writing to a string cannot fail: the results of `write!` are dropped below.

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut out, byte| {
        let _ = write!(out, "{byte:02x}");
        out
    })
}

/// Percent-encoded: all but the unreserved characters of RFC 3986, as AWS wants it.
pub(super) fn encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |mut out, byte| {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => out.push(char::from(byte)),
            _ => drop(write!(out, "%{byte:02X}")),
        }
        out
    })
}

/// E.g. `20150830T123600Z`.
fn timestamp(now: Duration) -> String {
    let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (year, month, day) = at.to_calendar_date();
    let (hour, minute, second) = at.to_hms();
    format!("{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z", u8::from(month))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2015-08-30 12:36:00.
    const NOW: Duration = Duration::from_secs(1_440_938_160);

    fn keys(session: Option<&str>) -> AwsKeys {
        let secret = Secret::new("wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".into());
        AwsKeys { id: "AKIDEXAMPLE".into(), secret, session: session.map(|s| Secret::new(s.into())) }
    }

    /// The signatures are those of aws-msk-iam-sasl-signer-python 1.0.2 for the same keys and time.
    #[test]
    fn a_token_is_signed_as_by_the_signer_of_aws() {
        let begins = "https://kafka.us-east-1.amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Algorithm=AWS4-HMAC-SHA256&\
                      X-Amz-Credential=AKIDEXAMPLE%2F20150830%2Fus-east-1%2Fkafka-cluster%2Faws4_request&\
                      X-Amz-Date=20150830T123600Z&X-Amz-Expires=900&";
        let session = "AQoDYXdzEPT//////////wEXAMPLE+token==";
        let cases = [
            (None, "", "c413a83bc64a339e31a5e5e9ed99d778ff843206b427540cafa5122c01e3e993"),
            (
                Some(session),
                "X-Amz-Security-Token=AQoDYXdzEPT%2F%2F%2F%2F%2F%2F%2F%2F%2F%2FwEXAMPLE%2Btoken%3D%3D&",
                "f1c878aee00d966c6435cfd4f5d98302e7b557f553fda5e7353c56ce1664b58d",
            ),
        ];
        for (session, parameter, signature) in cases {
            let expected = format!("{begins}{parameter}X-Amz-SignedHeaders=host&X-Amz-Signature={signature}");
            assert_eq!(signed_url("us-east-1", &keys(session), NOW), expected);
        }
        let token = token("us-east-1", &keys(None), NOW);
        let url = URL_SAFE_NO_PAD.decode(token.expose()).expect("Base64 without padding");
        assert!(String::from_utf8(url).expect("a URL").contains("e3e993&User-Agent=pointsman%2F"));
    }

    #[test]
    fn keys_come_from_a_file_a_program_or_the_environment() {
        let secret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
        let file = format!(
            "# ours\r\n[other]\r\naws_access_key_id=X\r\n\r\n[ default ]\r\naws_access_key_id = AKIDEXAMPLE\r\n\
             aws_secret_access_key = {secret}\r\n[last]\r\naws_session_token = no\r\n"
        );
        assert_eq!(AwsKeys::parse(&file, "default"), Ok(keys(None)));
        let printed = format!(
            r#"{{"Version":1,"AccessKeyId":"AKIDEXAMPLE","SecretAccessKey":"{secret}","SessionToken":"t"}}"#
        );
        assert_eq!(AwsKeys::parse(&printed, "default"), Ok(keys(Some("t"))));
        let variable = |name: &str| match name {
            "AWS_ACCESS_KEY_ID" => Some("AKIDEXAMPLE".to_owned()),
            "AWS_SECRET_ACCESS_KEY" => Some(secret.to_owned()),
            _ => None,
        };
        assert_eq!(AwsKeys::of_environment(variable), Ok(keys(None)));
        for (text, expected) in [
            (&*file, "has no section [none]"),
            ("[none]\naws_access_key_id = hunter2", "lacks `aws_secret_access_key`"),
            ("{ hunter2", "is not valid JSON"),
        ] {
            assert_eq!(AwsKeys::parse(text, "none").expect_err("unusable"), expected);
        }
    }
}
