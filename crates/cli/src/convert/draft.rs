//! A Pointsman configuration while it is made, and as text with its comments.

use super::report::Report;
use std::fmt::Write;

const COLUMNS: usize = 100;

/// Keys with their values, in their order.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Block(Vec<Entry>);

#[derive(Debug, Clone, PartialEq)]
struct Entry {
    key: String,
    value: Value,
    /// Stands above it as a comment.
    why: String,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value {
    /// One line of YAML, quoted where it has to be.
    Line(String),
    /// Texts.
    List(Vec<String>),
    /// Elements, each one line of YAML.
    Lines(Vec<String>),
    Block(Block),
}

impl From<String> for Value {
    fn from(line: String) -> Self {
        Self::Line(line)
    }
}

impl From<&str> for Value {
    fn from(line: &str) -> Self {
        Self::Line(line.into())
    }
}

impl From<Block> for Value {
    fn from(block: Block) -> Self {
        Self::Block(block)
    }
}

impl Block {
    /// One key.
    pub(super) fn of(key: &str, value: impl Into<Value>) -> Self {
        let mut block = Self::default();
        block.put(key, value);
        block
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn put(&mut self, key: &str, value: impl Into<Value>) {
        self.put_because(key, value, "");
    }

    /// With a comment above it.
    pub(super) fn put_because(&mut self, key: &str, value: impl Into<Value>, why: &str) {
        self.0.push(Entry { key: key.into(), value: value.into(), why: why.into() });
    }

    // Writing to a string cannot fail: the results of `writeln!` are dropped below.

    fn write(&self, start: &str, out: &mut String) {
        for Entry { key, value, why } in &self.0 {
            if start.is_empty() {
                out.push('\n');
            }
            if !why.is_empty() {
                comment(out, start, "", why);
            }
            match value {
                Value::Line(line) => {
                    let _ = writeln!(out, "{start}{key}: {line}");
                }
                Value::List(items) => {
                    let _ = writeln!(out, "{start}{key}:");
                    for item in items {
                        let _ = writeln!(out, "{start}  - {}", quoted(item));
                    }
                }
                Value::Lines(lines) => {
                    let _ = writeln!(out, "{start}{key}:");
                    for line in lines {
                        let _ = writeln!(out, "{start}  - {line}");
                    }
                }
                Value::Block(block) => {
                    let _ = writeln!(out, "{start}{key}:");
                    block.write(&format!("{start}  "), out);
                }
            }
        }
    }
}

/// The whole file; above it where it comes from, and what is not in it.
pub(super) fn text(root: &Block, report: &Report, command: &str, from: &str) -> String {
    let from: String = from.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    let mut out = String::new();
    let head =
        format!("Made from {from} by `pointsman {command}`. Read what follows, then run `pointsman check`.");
    comment(&mut out, "", "", &head);
    for (heading, notes) in report.parts() {
        let _ = writeln!(out, "#\n# {heading}");
        notes.iter().for_each(|note| comment(&mut out, "", "- ", note));
    }
    root.write("", &mut out);
    out
}

/// Words as comment lines after `start`; `mark` stands before the first of them.
fn comment(out: &mut String, start: &str, mark: &str, words: &str) {
    let indent = " ".repeat(mark.chars().count());
    let mut line = format!("{start}# {mark}");
    let mut empty = true;
    for word in words.split_whitespace() {
        if !empty && line.chars().count() + word.chars().count() >= COLUMNS {
            let _ = writeln!(out, "{}", line.trim_end());
            line = format!("{start}# {indent}");
        }
        line.push_str(word);
        line.push(' ');
        empty = false;
    }
    let _ = writeln!(out, "{}", line.trim_end());
}

/// Text as one YAML scalar that is read as text.
pub(crate) fn quoted(text: &str) -> String {
    let plain = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
        && !matches!(&*text.to_ascii_lowercase(), "true" | "false" | "null" | "yes" | "no" | "on" | "off");
    if plain { text.to_owned() } else { format!("'{}'", text.replace('\'', "''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_quoted_where_yaml_would_read_something_else() {
        for plain in ["/schemas/types", "kafka-a.example.com", "main"] {
            assert_eq!(quoted(plain), plain);
        }
        for text in ["true", "NO", "12", "a: b", "b{slot}", "it's", "", "- x", "10.0.0.1"] {
            assert_eq!(quoted(text), format!("'{}'", text.replace('\'', "''")));
        }
    }

    #[test]
    fn a_comment_stands_above_its_key() {
        let mut inner = Block::default();
        inner.put_because("hold", "0s", "at once");
        inner.put("chain", Value::List(vec!["a".into(), "1".into()]));
        let mut root = Block::default();
        root.put("main", inner);
        let expected = "# Made from f by `pointsman convert x`. Read what follows, then run `pointsman check`.\n#\n\
                        # Not carried over:\n# - this\n\nmain:\n  # at once\n  hold: 0s\n  chain:\n    - a\n    - '1'\n";
        let report = Report { left: vec!["this".into()], ..Report::default() };
        assert_eq!(text(&root, &report, "convert x", "f"), expected);
    }
}
