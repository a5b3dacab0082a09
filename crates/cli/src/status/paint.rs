//! Lines of limited width, with colours where the reader has them.

use crossterm::terminal;

/// The least width at which a line is cut.
const COLUMNS: usize = 80;

/// Columns of the terminal, [`COLUMNS`] at least.
pub(super) fn columns() -> usize {
    terminal::size().map_or(COLUMNS, |(columns, _)| COLUMNS.max(columns.into()))
}

/// What a piece of text means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Colour {
    Plain,
    Bold,
    Good,
    Bad,
    Warn,
}

impl Colour {
    /// SGR code (ECMA-48).
    fn code(self) -> &'static str {
        match self {
            Self::Plain => "0",
            Self::Bold => "1",
            Self::Good => "32",
            Self::Bad => "31;1",
            Self::Warn => "33",
        }
    }
}

/// One line, in pieces.
#[derive(Debug, Default)]
pub(super) struct Line(Vec<(String, Colour)>);

impl Line {
    pub(super) fn new(text: impl Into<String>, colour: Colour) -> Self {
        Self(vec![(text.into(), colour)])
    }

    pub(super) fn add(&mut self, text: impl Into<String>, colour: Colour) {
        self.0.push((text.into(), colour));
    }

    fn write(&self, colours: bool, columns: usize, out: &mut String) {
        let width: usize = self.0.iter().map(|(text, _)| text.chars().count()).sum();
        let mut left = if width > columns { columns - 1 } else { columns };
        for (text, colour) in &self.0 {
            let shown: String =
                text.chars().take(left).map(|c| if c.is_control() { ' ' } else { c }).collect();
            left -= shown.chars().count();
            if colours && *colour != Colour::Plain {
                out.push_str(&format!("\x1b[{}m{shown}\x1b[0m", colour.code()));
            } else {
                out.push_str(&shown);
            }
        }
        out.truncate(out.trim_end_matches(' ').len());
        out.push_str(if width > columns { "…\n" } else { "\n" });
    }
}

/// Lines in order.
#[derive(Debug, Default)]
pub(super) struct Table(Vec<Line>);

impl Table {
    pub(super) fn push(&mut self, line: Line) {
        self.0.push(line);
    }

    pub(super) fn blank(&mut self) {
        self.0.push(Line::default());
    }

    pub(super) fn text(&self, colours: bool, columns: usize) -> String {
        let mut out = String::new();
        self.0.iter().for_each(|line| line.write(colours, columns, &mut out));
        out
    }
}
