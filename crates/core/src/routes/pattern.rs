//! Patterns for names of topics, as the configuration has them: `orders`, `app*`, `*.dlq`, `/orders-[0-9]+/`.
//!
//! A regular expression stands between slashes, because no name of a topic has one: so one text says which topics are meant, in lists, in
//! messages and on a command line.

use regex::Regex;
use std::{fmt, str::FromStr, sync::Arc};

/// Longest name of a topic in Kafka.
pub(super) const LONGEST: usize = 249;

/// Which topics are meant.
#[derive(Debug, Clone)]
pub struct TopicPattern {
    /// As it was written.
    text: Arc<str>,
    form: Form,
}

#[derive(Debug, Clone)]
enum Form {
    /// One topic.
    Exact,
    /// All whose names begin with the text before its last character, which is `*`.
    Prefix,
    /// `*` stands for any characters, `?` for one.
    Glob,
    /// The whole name must match, as in a consumer's subscription.
    Regex(Regex),
}

/// Whether a topic is internal to Kafka, such as `__consumer_offsets`.
pub(super) fn is_internal(topic: &str) -> bool {
    topic.starts_with("__")
}

impl TopicPattern {
    /// `*`: all topics that are not internal to Kafka.
    pub fn all() -> Self {
        Self { text: "*".into(), form: Form::Prefix }
    }

    /// Parses a pattern. `what`: how an error calls such texts.
    pub(crate) fn read(text: &str, what: &str) -> Result<Self, String> {
        let form = match text.strip_prefix('/') {
            Some(rest) => read_regex(rest)?,
            None => read_name(text, what)?,
        };
        Ok(Self { text: text.into(), form })
    }

    /// Whether a topic is meant. As with file names that begin with a dot, only a pattern that begins with `__` matches topics that do.
    pub fn matches(&self, topic: &str) -> bool {
        if is_internal(topic) && !self.names_internal() {
            return false;
        }
        match &self.form {
            Form::Exact => *self.text == *topic,
            Form::Prefix => topic.starts_with(&self.text[..self.text.len() - 1]),
            Form::Glob => glob(self.text.as_bytes(), topic.as_bytes()),
            Form::Regex(regex) => regex.is_match(topic),
        }
    }

    /// The topic, if it is only one.
    pub fn exact(&self) -> Option<&str> {
        matches!(self.form, Form::Exact).then_some(&self.text)
    }

    /// What the names begin with, if nothing else is asked of them.
    pub fn prefix(&self) -> Option<&str> {
        self.text.strip_suffix('*').filter(|_| matches!(self.form, Form::Prefix))
    }

    /// Whether every topic that the other pattern matches is also matched by this one. Between regular expressions only equal ones are
    /// recognised.
    pub fn covers(&self, other: &Self) -> bool {
        match (&self.form, &other.form) {
            _ if self == other => true,
            (_, Form::Exact) => self.matches(&other.text),
            (Form::Regex(_), _) | (_, Form::Regex(_)) | (Form::Exact, _) => {
                self.prefix() == Some("") && !other.names_internal()
            }
            // What a `*` of the other one stands for has to lie within a `*` of this one, as the `*` itself does.
            _ => {
                glob(self.text.as_bytes(), other.text.as_bytes())
                    && self.names_internal() == other.names_internal()
            }
        }
    }

    fn names_internal(&self) -> bool {
        let text = self.text.trim_start_matches(['/', '^']);
        is_internal(if matches!(self.form, Form::Regex(_)) { text } else { &self.text })
    }
}

/// Whether a text has the form of a pattern of `*` and `?`. A `?` does not stand for a `*`.
fn glob(pattern: &[u8], text: &[u8]) -> bool {
    let (mut p, mut t) = (0, 0);
    // The last `*`, and where in the text what it stands for ends.
    let mut star = None;
    while t < text.len() {
        match pattern.get(p) {
            Some(b'*') => {
                star = Some((p, t));
                p += 1;
            }
            Some(&c) if c == text[t] || (c == b'?' && text[t] != b'*') => (p, t) = (p + 1, t + 1),
            _ => {
                let Some((at, end)) = star else { return false };
                star = Some((at, end + 1));
                (p, t) = (at + 1, end + 1);
            }
        }
    }
    pattern[p..].iter().all(|&c| c == b'*')
}

impl FromStr for TopicPattern {
    type Err = String;

    /// # Errors
    /// What is wrong with the text, and what would be right.
    fn from_str(text: &str) -> Result<Self, String> {
        Self::read(text, "names of topics")
    }
}

fn read_regex(rest: &str) -> Result<Form, String> {
    let Some(regex) = rest.strip_suffix('/').filter(|regex| !regex.is_empty()) else {
        return Err("a regular expression stands between two slashes: `/orders-[0-9]+/`".into());
    };
    // On its own first: a parenthesis too many must not end the group around it.
    let regex = Regex::new(regex).and_then(|_| Regex::new(&format!(r"\A(?:{regex})\z")));
    regex.map(Form::Regex).map_err(|error| {
        // The reason stands in the last line of an error of several.
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("this regular expression cannot be used: {reason}")
    })
}

fn read_name(text: &str, what: &str) -> Result<Form, String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._-*?".contains(c);
    if let Some(other) = text.chars().find(|c| !allowed(*c)) {
        return Err(format!(
            "{what} have letters, digits, `.`, `_` and `-`, but no `{}`",
            other.escape_debug()
        ));
    }
    let characters = text.chars().filter(|c| *c != '*').count();
    if text.is_empty() || characters > LONGEST {
        return Err(format!("{what} have 1 to {LONGEST} characters, and this one has {characters}"));
    }
    Ok(match text.find(['*', '?']) {
        None => Form::Exact,
        Some(at) if text[at..] == *"*" => Form::Prefix,
        Some(_) => Form::Glob,
    })
}

impl fmt::Display for TopicPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl serde::Serialize for TopicPattern {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> serde::Deserialize<'de> for TopicPattern {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl PartialEq for TopicPattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for TopicPattern {}
