//! The text of SCRAM messages: attributes `x=value`, separated by commas.

use crate::access::auth::Refusal;

/// Most bytes of a message. A name has at most 255 characters, a nonce a few dozen.
const LONGEST: usize = 4096;

/// A message as text.
pub(super) fn text(message: &[u8]) -> Result<&str, Refusal> {
    if message.len() > LONGEST {
        return Err(Refusal::Malformed("the SCRAM message is too long"));
    }
    std::str::from_utf8(message).map_err(|_| Refusal::Malformed("the SCRAM message is not UTF-8"))
}

/// The next attribute, which must have that name, and what follows it.
pub(super) fn attribute(name: char, text: &str) -> Option<(&str, &str)> {
    let value = text.strip_prefix(name)?.strip_prefix('=')?;
    Some(value.split_once(',').unwrap_or((value, "")))
}

/// A user name for a message.
pub(super) fn escaped(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// The user name in a message.
pub(super) fn unescaped(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut out = parts.next()?.to_owned();
    for part in parts {
        // Whatever stands behind `=` must be one of the two codes.
        let (code, rest) = part.split_at_checked(2)?;
        out.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        out.push_str(rest);
    }
    Some(out)
}

/// Whether a nonce has only the characters that the RFC allows.
pub(super) fn is_nonce(nonce: &str) -> bool {
    !nonce.is_empty() && nonce.bytes().all(|b| (0x21..=0x7e).contains(&b) && b != b',')
}
