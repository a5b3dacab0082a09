//! Text files as people and their editors save them: from bytes to one form of text.
//!
//! UTF-8 with and without a byte-order mark, UTF-16 in both byte orders (what Windows PowerShell writes), and lines that end
//! with LF, CRLF or CR. Any other encoding is refused: a guessed code page would change names and passwords in silence.

use std::str;

/// Bytes that are no text: in which line, and why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {problem}; save the file as UTF-8")]
pub struct NotText {
    /// Line, from 1.
    pub line: usize,
    /// What was found there.
    pub problem: &'static str,
}

/// The text without its byte-order mark; every line ends with LF.
///
/// # Errors
/// The first place that is neither UTF-8 nor UTF-16, or that no text has.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest)?,
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        // Without a mark, by the first character, which is one of ASCII (YAML 1.2, section 5.2).
        [0, 0, ..] => utf8(bytes)?,
        [_, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0, _, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => utf8(bytes)?,
    };
    let text = if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text };
    match text.find('\0') {
        Some(end) => Err(not_text(&text[..end], "has a character 0, which no text has")),
        None => Ok(text),
    }
}

fn utf8(bytes: &[u8]) -> Result<String, NotText> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
        let before = String::from_utf8_lossy(&bytes[..error.valid_up_to()]);
        not_text(&before, "has bytes that are not UTF-8, perhaps of an older code page")
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let mut text = String::with_capacity(bytes.len() / 2);
    let (pairs, rest) = bytes.as_chunks::<2>();
    for decoded in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(decoded.map_err(|_| not_text(&text, "has half a character of UTF-16"))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(not_text(&text, "ends within a character of UTF-16")) }
}

/// A fault behind `before`.
fn not_text(before: &str, problem: &'static str) -> NotText {
    let breaks = before.replace("\r\n", "\n").matches(['\n', '\r']).count();
    NotText { line: breaks + 1, problem }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a: 'grün'\n\nb: 😀\n";

    fn utf16_of(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        for ends in ["\n", "\r\n", "\r"] {
            let text = TEXT.replace('\n', ends);
            for mark in ["", "\u{feff}"] {
                let text = format!("{mark}{text}");
                let forms = [
                    text.clone().into_bytes(),
                    utf16_of(&text, u16::to_le_bytes),
                    utf16_of(&text, u16::to_be_bytes),
                ];
                for bytes in forms {
                    assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{ends:?} {mark:?} {bytes:x?}");
                }
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn what_is_no_text_is_refused_with_its_line() {
        let cases: [(&[u8], usize, &str); 6] = [
            (b"a\r\nb\rgr\xfcn", 3, "not UTF-8"),
            (b"\xef\xbb\xbfa\n\xff", 2, "not UTF-8"),
            (b"a\nb\0", 2, "a character 0"),
            (b"\xff\xfea\0\n\0\0\xd8a\0", 2, "half a character"),
            (b"\xff\xfea\0\n", 1, "ends within"),
            (b"\xff\xfe\0\0a\0\0\0", 1, "a character 0"),
        ];
        for (bytes, line, problem) in cases {
            let error = decode(bytes).expect_err(problem);
            assert!(error.line == line && error.problem.contains(problem), "{bytes:x?}: {error}");
        }
    }
}
