//! The value of `sasl.jaas.config`: `MODULE required name="value" …;`. An error never quotes it.

use super::properties::escaped;
use std::collections::BTreeMap;

pub(super) type Options = BTreeMap<String, String>;

/// The options of its one login module. The semicolon may be missing.
pub(super) fn options(text: &str) -> Result<Options, &'static str> {
    let (mut rest, mut options) = (text, Options::new());
    let (_module, flag) = (word(&mut rest)?, word(&mut rest)?);
    if flag.starts_with('{') {
        return Err("it is a section of a JAAS file; keep only what stands between the braces");
    }
    if !["required", "requisite", "sufficient", "optional"].contains(&&*flag.to_lowercase()) {
        return Err("expected a login module and `required`, without quotes around the whole value");
    }
    while !rest.is_empty() && !rest.starts_with(';') {
        let name = word(&mut rest)?;
        rest = rest.strip_prefix('=').ok_or("expected options as name=\"value\"")?;
        options.insert(name, word(&mut rest)?);
    }
    if skip_blanks(rest.trim_start_matches(';')).is_empty() {
        Ok(options)
    } else {
        Err("expected nothing after the semicolon")
    }
}

/// Skips spaces and the comments that Kafka allows.
fn skip_blanks(mut text: &str) -> &str {
    loop {
        let (end, comment) = match text.trim_start().split_at_checked(2) {
            Some(("/*", comment)) => ("*/", comment),
            Some(("//", comment)) => ("\n", comment),
            _ => return text.trim_start(),
        };
        text = comment.split_once(end).map_or("", |(_, after)| after);
    }
}

/// Takes a word or a quoted text, and the spaces around it.
fn word(rest: &mut &str) -> Result<String, &'static str> {
    let text = skip_blanks(rest);
    let (mut word, mut chars) = (String::new(), text.chars());
    let quote = match chars.next() {
        Some(quote @ ('"' | '\'')) => quote,
        Some('“' | '”' | '„' | '‘' | '’') => {
            return Err("it has typographic quotes; write \" instead");
        }
        _ => {
            let (word, after) = text
                .split_at(text.find(|c: char| c.is_whitespace() || "=;".contains(c)).unwrap_or(text.len()));
            *rest = skip_blanks(after);
            return Ok(word.to_owned());
        }
    };
    loop {
        match chars.next().ok_or("a quote is not closed")? {
            '\\' => word.extend(chars.next().map(escaped)),
            c if c == quote => break,
            c => word.push(c),
        }
    }
    *rest = skip_blanks(chars.as_str());
    Ok(word)
}
