//! Positions as clients hold them.

use serde::{Deserialize, Serialize};

/// Added to the numbers of a siding. Numbers stay below it (142 years of [`Log::in_doubt`](super::Log::in_doubt)), and their sum below 2⁵³,
/// which every reader of JSON keeps exactly.
const SIDING: i64 = 1 << 52;

/// A place in a partition's log.
///
/// On a *siding* a reader stops at the end of the span. A member gets such a position if it has committed records that come later in the
/// log: it joins its group again at the end, and receives its next position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The number of the next record.
    pub number: i64,
    /// Whether reading ends with the span.
    pub siding: bool,
}

impl Position {
    /// An ordinary position.
    pub fn main(number: i64) -> Self {
        Self { number, siding: false }
    }

    /// From an offset field of a client's request. −1 and below are no positions, and must not come here.
    pub fn from_client(offset: i64) -> Self {
        let siding = (SIDING..2 * SIDING).contains(&offset);
        Self { number: if siding { offset - SIDING } else { offset }, siding }
    }

    /// For an offset field of an answer.
    pub fn to_client(self) -> i64 {
        if self.siding { self.number.saturating_add(SIDING) } else { self.number }
    }
}
