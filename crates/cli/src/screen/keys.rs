//! Keys, and their hints on the screen.

pub(crate) use crossterm::event::KeyCode as Key;

/// A key of the bottom line and of the help.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Hint {
    /// As on the keyboard.
    pub(crate) key: &'static str,
    /// What it does, in a narrow terminal.
    pub(crate) short: &'static str,
    /// What it does, in a wider one.
    pub(crate) long: &'static str,
    /// What it does, in the help.
    pub(crate) help: &'static str,
}

/// A [`Hint`].
pub(crate) const fn hint(
    key: &'static str,
    short: &'static str,
    long: &'static str,
    help: &'static str,
) -> Hint {
    Hint { key, short, long, help }
}

/// The keys with these symbols on their caps.
#[cfg(test)]
pub(crate) fn typed(caps: &str) -> impl Iterator<Item = Key> {
    use Key::{Backspace, Char, Down, End, Enter, Esc, Home, Left, PageDown, Tab, Up};
    let special = "↑↓←⇟⇱⇲⇥⏎⌫⎋".chars().zip([Up, Down, Left, PageDown, Home, End, Tab, Enter, Backspace, Esc]);
    caps.chars()
        .map(move |cap| special.clone().find(|(symbol, _)| *symbol == cap).map_or(Char(cap), |(_, key)| key))
}
