//! PLAIN (RFC 4616): `[identity] NUL user NUL password`.

use super::Refusal;
use crate::support::secret::Secret;

/// Most bytes of a message.
const LONGEST: usize = 8192;

/// The client's only message.
pub fn message(user: &str, password: &Secret) -> Vec<u8> {
    [b"\0", user.as_bytes(), b"\0", password.expose().as_bytes()].concat()
}

/// User and password in a client's message.
pub fn read(message: &[u8]) -> Result<(String, Secret), Refusal> {
    let malformed = Refusal::Malformed("expected identity, user and password, separated by NUL");
    if message.len() > LONGEST {
        return Err(malformed);
    }
    let text = std::str::from_utf8(message).map_err(|_| malformed)?;
    let mut parts = text.split('\0');
    let (Some(identity), Some(user), Some(password), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(malformed);
    };
    if user.is_empty() || password.is_empty() {
        return Err(Refusal::Malformed("user and password must not be empty"));
    }
    // To act as somebody else is not possible in Kafka.
    if !identity.is_empty() && identity != user {
        return Err(Refusal::Credentials);
    }
    Ok((user.to_owned(), Secret::new(password.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_client_writes_a_server_reads() {
        let written = message("billing", &Secret::new("p\u{e4}ss,=word".into()));
        let (user, password) = read(&written).expect("well-formed");
        assert_eq!((&*user, password.expose()), ("billing", "p\u{e4}ss,=word"));
    }

    #[test]
    fn other_forms_are_refused() {
        for bad in [&b""[..], b"a\0b", b"\0a\0", b"\0\0b", b"\0a\0b\0c", b"\0a\0\xff", &[b'a'; 9000]] {
            assert!(matches!(read(bad), Err(Refusal::Malformed(_))), "{bad:?}");
        }
        assert_eq!(read(b"root\0alice\0secret").err(), Some(Refusal::Credentials));
    }
}
