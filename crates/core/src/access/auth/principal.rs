//! Principals of clients that have a certificate and no login: a name of the certificate, changed by rules in the text of Kafka's
//! `ssl.principal.mapping.rules`.
//!
//! ```text
//!  CN=Billing,OU=apps,O=Example ─▶ RULE:^CN=([^,]+),OU=apps,.*$/$1/L ─▶ billing
//! ```

use regex::{Captures, Regex};
use std::{fmt, str::FromStr};

/// Which name of a certificate counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CertificateName {
    /// The subject, as RFC 2253 writes it: `CN=billing,O=Example`.
    #[default]
    Subject,
    /// A subject alternative name that is a host's.
    Dns,
    /// One that is a URI, such as `spiffe://example.com/billing`.
    Uri,
    /// One that is an e-mail address.
    Email,
}

impl CertificateName {
    /// All of them, by their words in the configuration.
    pub const WORDS: [(&str, Self); 4] =
        [("subject", Self::Subject), ("dns", Self::Dns), ("uri", Self::Uri), ("email", Self::Email)];
}

/// How a certificate becomes a principal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PrincipalRules {
    /// The name that the rules are for. Of several names of that kind the first counts that a rule fits.
    pub from: CertificateName,
    /// What becomes of it.
    pub mapping: MappingRules,
}

/// Rules in order: the first that fits says the name.
#[derive(Debug, Clone)]
pub struct MappingRules {
    /// As they were written.
    text: String,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone)]
enum Rule {
    /// The name as it is.
    Default,
    Replace(Box<Replace>),
}

#[derive(Debug, Clone)]
struct Replace {
    /// What the whole name must be.
    whole: Regex,
    /// What is replaced in it, wherever it is found.
    part: Regex,
    by: Vec<Piece>,
    case: Case,
}

/// A piece of a replacement.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Piece {
    Text(String),
    Group(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Case {
    Kept,
    Lower,
    Upper,
}

impl Default for MappingRules {
    fn default() -> Self {
        Self { text: "DEFAULT".into(), rules: vec![Rule::Default] }
    }
}

impl PartialEq for MappingRules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for MappingRules {}

impl fmt::Display for MappingRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl MappingRules {
    /// The principal of this name, without `User:`; `None`: no rule fits.
    pub fn apply(&self, name: &str) -> Option<String> {
        let apply = |rule: &Rule| match rule {
            Rule::Default => Some(name.to_owned()),
            Rule::Replace(replace) => replace.apply(name),
        };
        // An empty principal could not be distinguished from a client without a name.
        self.rules.iter().find_map(apply).filter(|principal| !principal.is_empty())
    }
}

impl FromStr for MappingRules {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut rest, mut rules) = (text.trim_start_matches(SEPARATORS), Vec::new());
        while !rest.is_empty() {
            let (rule, after) = match rest.strip_prefix("RULE:") {
                Some(replace) => read_replace(replace)?,
                None => (Rule::Default, rest.strip_prefix("DEFAULT").ok_or_else(|| no_rule(rest))?),
            };
            let after = after.trim_start();
            if !after.is_empty() && !after.starts_with(',') {
                return Err(format!("expected a comma after a rule, found `{}`", cut(after)));
            }
            rules.push(rule);
            rest = after.trim_start_matches(SEPARATORS);
        }
        if rules.is_empty() { Err(no_rule(text)) } else { Ok(Self { text: text.to_owned(), rules }) }
    }
}

const SEPARATORS: [char; 5] = [',', ' ', '\t', '\r', '\n'];

fn no_rule(found: &str) -> String {
    format!("expected `DEFAULT` or `RULE:pattern/replacement/`, found `{}`", cut(found))
}

fn cut(text: &str) -> String {
    text.chars().take(60).collect()
}

/// Reads what follows `RULE:`. Returns what follows the rule.
fn read_replace(text: &str) -> Result<(Rule, &str), String> {
    let incomplete =
        || format!("the rule `RULE:{}` is not of the form `RULE:pattern/replacement/`", cut(text));
    let (pattern, rest) = until_slash(text).ok_or_else(incomplete)?;
    let (replacement, rest) = until_slash(rest).ok_or_else(incomplete)?;
    let (case, rest) = match rest.as_bytes().first() {
        Some(b'L') => (Case::Lower, &rest[1..]),
        Some(b'U') => (Case::Upper, &rest[1..]),
        _ => (Case::Kept, rest),
    };
    let compile = |text: &str| Regex::new(text).map_err(|error| refused(pattern, &error));
    let part = compile(pattern)?;
    let whole = compile(&format!(r"\A(?:{pattern})\z"))?;
    let by = pieces(replacement, part.captures_len() - 1)?;
    Ok((Rule::Replace(Box::new(Replace { whole, part, by, case })), rest))
}

/// The reason stands in the last line of an error of several.
fn refused(pattern: &str, error: &regex::Error) -> String {
    let text = error.to_string();
    let reason = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
    format!("the pattern `{}` cannot be used: {reason}", cut(pattern))
}

/// What stands before a slash that has no backslash before it, and what after it.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    for (at, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '/' => return Some((&text[..at], &text[at + 1..])),
            _ => {}
        }
    }
    None
}

/// A replacement as Java reads it: `$1` is a group, with as many digits as there are groups for, and a backslash takes the next character
/// as it is. As in Kafka a group that the pattern does not have is text, if it has any at all.
fn pieces(text: &str, groups: usize) -> Result<Vec<Piece>, String> {
    let (mut pieces, mut plain) = (Vec::new(), String::new());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let digit = chars.peek().and_then(|next| next.to_digit(10)).filter(|_| c == '$');
        match (c, digit) {
            ('\\', _) => plain.extend(chars.next()),
            (_, Some(first)) if first as usize <= groups => {
                chars.next();
                let mut group = first as usize;
                while let Some(next) = chars.peek().and_then(|next| next.to_digit(10)) {
                    let longer = group * 10 + next as usize;
                    if longer > groups {
                        break;
                    }
                    group = longer;
                    chars.next();
                }
                if !plain.is_empty() {
                    pieces.push(Piece::Text(std::mem::take(&mut plain)));
                }
                pieces.push(Piece::Group(group));
            }
            (_, Some(first)) if groups == 0 => {
                return Err(format!(
                    "the replacement `{}` names group {first}, and the pattern has none",
                    cut(text)
                ));
            }
            ('$', None) => {
                return Err(format!(
                    "the replacement `{}` has a `$` without a group; write `\\$`",
                    cut(text)
                ));
            }
            _ => plain.push(c),
        }
    }
    if !plain.is_empty() {
        pieces.push(Piece::Text(plain));
    }
    Ok(pieces)
}

impl Replace {
    fn apply(&self, name: &str) -> Option<String> {
        if !self.whole.is_match(name) {
            return None;
        }
        let replaced = self.replace(name);
        Some(match self.case {
            Case::Kept => replaced,
            Case::Lower => replaced.to_lowercase(),
            Case::Upper => replaced.to_uppercase(),
        })
    }

    /// Replaces every match as Java does, which also finds an empty one right behind another: `.*` is found twice.
    fn replace(&self, name: &str) -> String {
        let (mut out, mut from, mut copied) = (String::new(), 0, 0);
        while let Some(captures) = (from <= name.len()).then(|| self.part.captures_at(name, from)).flatten() {
            let Some(found) = captures.get(0) else { break };
            out.push_str(&name[copied..found.start()]);
            self.write(&captures, &mut out);
            copied = found.end();
            let next = name[copied..].chars().next().map_or(1, char::len_utf8);
            from = if found.is_empty() { copied + next } else { copied };
        }
        out + &name[copied..]
    }

    fn write(&self, captures: &Captures<'_>, out: &mut String) {
        for piece in &self.by {
            out.push_str(match piece {
                Piece::Text(text) => text,
                Piece::Group(group) => captures.get(*group).map_or("", |found| found.as_str()),
            });
        }
    }
}

#[cfg(test)]
mod tests;
