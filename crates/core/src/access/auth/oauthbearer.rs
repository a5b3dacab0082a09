//! OAUTHBEARER (RFC 7628): a bearer token, and nothing else.

use super::Refusal;
use crate::support::secret::Secret;

/// Most bytes of a message: tokens with many claims have some kilobytes.
const LONGEST: usize = 64 << 10;

/// What a client says besides its token (KIP-342): names of letters, with values in ASCII.
pub type Extensions = Vec<(String, String)>;

/// Whether a broker takes this as an extension.
pub fn is_extension(name: &str, value: &str) -> bool {
    let letters = !name.is_empty() && name != "auth" && name.bytes().all(|b| b.is_ascii_alphabetic());
    letters && value.bytes().all(|b| matches!(b, b' '..=b'~' | b'\t' | b'\r' | b'\n'))
}

/// The client's message.
pub fn message(token: &Secret, extensions: &Extensions) -> Vec<u8> {
    let more: String = extensions.iter().map(|(name, value)| format!("{name}={value}\u{1}")).collect();
    format!("n,,\u{1}auth=Bearer {}\u{1}{more}\u{1}", token.expose()).into_bytes()
}

/// The token in a client's message, and its extensions.
pub fn read(message: &[u8]) -> Result<(Secret, Extensions), Refusal> {
    let malformed = Refusal::Malformed("expected a header, then `auth=Bearer TOKEN`");
    if message.len() > LONGEST {
        return Err(Refusal::Malformed("the token is too long"));
    }
    let text = std::str::from_utf8(message).map_err(|_| malformed)?;
    let (header, pairs) = text.split_once('\u{1}').ok_or(malformed)?;
    if !header.starts_with("n,") || !pairs.ends_with('\u{1}') {
        return Err(malformed);
    }
    let value = pairs.split('\u{1}').find_map(|pair| pair.strip_prefix("auth=")).ok_or(malformed)?;
    let (scheme, token) = value.split_once(' ').ok_or(malformed)?;
    let token = token.trim();
    if !scheme.eq_ignore_ascii_case("bearer") || token.is_empty() {
        return Err(malformed);
    }
    let others = pairs.split('\u{1}').filter_map(|pair| pair.split_once('='));
    let extensions = others.filter(|(name, value)| is_extension(name, value));
    let extensions = extensions.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Ok((Secret::new(token.to_owned()), extensions))
}

/// What a server sends first when it refuses a token. The client answers it with one byte, and the conversation ends.
pub const REFUSED: &[u8] = br#"{"status":"invalid_token"}"#;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_client_writes_a_server_reads() {
        for extensions in [Extensions::new(), vec![("logicalCluster".into(), "lkc-1=2".into())]] {
            let read = read(&message(&Secret::new("a.b.c".into()), &extensions));
            assert_eq!(read, Ok((Secret::new("a.b.c".into()), extensions)));
        }
    }

    #[test]
    fn an_identity_is_passed_over() {
        let read = read(b"n,a=alice,\x01auth=bearer a.b.c\x01traceId=1\x01\x01").expect("well-formed");
        assert_eq!(read, (Secret::new("a.b.c".into()), vec![("traceId".into(), "1".into())]));
    }

    #[test]
    fn other_forms_are_refused() {
        for bad in [
            &b""[..],
            b"n,,",
            b"n,,\x01auth=Basic x\x01\x01",
            b"n,,\x01auth=Bearer \x01\x01",
            b"n,,\x01\x01",
            b"\xff\x01",
        ] {
            assert!(read(bad).is_err(), "{bad:?}");
        }
    }
}
