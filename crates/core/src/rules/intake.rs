//! Whether a response is collected or streamed.

/// How a broker's next response is to be taken in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intake {
    /// Whole.
    Collect,
    /// In pieces, as soon as its head is there.
    Stream,
    /// Not yet: answers to earlier requests go first.
    Wait,
    /// It is larger than any answer to what was asked.
    TooLarge,
}
