//! Files such as `client.properties`, by the rules of `java.util.Properties`. An error never quotes the file.

use pointsman_core::{limits::MAX_CONFIG, support::text};
use std::{collections::BTreeMap, fs::File, io::Read, path::Path};

/// Values by key, still with their escapes. The last one of a repeated key counts.
pub(super) struct Properties(BTreeMap<String, String>);

impl Properties {
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| file.take(MAX_CONFIG as u64 + 1).read_to_end(&mut bytes));
        match read.map_err(|error| format!("it cannot be read: {error}"))? {
            ..=MAX_CONFIG => Self::parse(&bytes),
            _ => Err(format!("it has more than {MAX_CONFIG} bytes; check that this is the right file")),
        }
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        // Java's own encoding of these files is ISO 8859-1.
        let latin = || text::decode(String::from_iter(bytes.iter().copied().map(char::from)).as_bytes());
        let text = text::decode(bytes).or_else(|error| latin().map_err(|_| error.to_string()))?;
        let (mut all, mut lines) = (BTreeMap::new(), text.lines().map(str::trim_start));
        while let Some(first) = lines.next() {
            if first.is_empty() || first.starts_with(['#', '!']) {
                continue;
            }
            let (mut line, mut part) = (String::new(), first);
            while let Some(head) = continued(part) {
                line += head;
                part = lines.next().unwrap_or_default();
            }
            line += part;
            let (key, rest) = line
                .split_at(line.find(|c: char| c.is_whitespace() || "=:".contains(c)).unwrap_or(line.len()));
            let rest = rest.trim_start();
            all.insert(key.to_owned(), rest.strip_prefix(['=', ':']).unwrap_or(rest).trim().to_owned());
        }
        Ok(Self(all))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The first of these keys that has a value.
    pub(super) fn first<'k>(&self, keys: &[&'k str]) -> Option<&'k str> {
        keys.iter().copied().find(|key| self.raw(key).is_some_and(|value| !value.is_empty()))
    }

    /// A value as librdkafka's tools take it: they know no escapes.
    pub(super) fn raw(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// A value as Java takes it.
    pub(super) fn value(&self, key: &str) -> Result<Option<String>, String> {
        let fault = || {
            format!(
                "{key} has \\u without the four hexadecimal digits of a character; write \\\\ for a backslash"
            )
        };
        self.raw(key).map(|raw| unescaped(raw).ok_or_else(fault)).transpose()
    }
}

/// The line without the backslash that continues it. Nobody sees spaces behind that, so they do not count.
fn continued(line: &str) -> Option<&str> {
    let line = line.trim_end();
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    line.strip_suffix('\\').filter(|_| backslashes % 2 == 1)
}

fn unescaped(raw: &str) -> Option<String> {
    let (mut units, mut chars) = (Vec::new(), raw.chars());
    while let Some(mut c) = chars.next() {
        if c == '\\' {
            c = match chars.next()? {
                'u' => {
                    let unit = (0..4).try_fold(0, |unit, _| Some(unit * 16 + chars.next()?.to_digit(16)?))?;
                    units.push(u16::try_from(unit).ok()?);
                    continue;
                }
                other => escaped(other),
            };
        }
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// What a character means behind a backslash.
pub(super) fn escaped(c: char) -> char {
    match c {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'f' => '\x0c',
        other => other,
    }
}
