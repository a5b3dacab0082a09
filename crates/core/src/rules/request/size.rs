//! How much a request may name, which is checked before anything is made of it.

use crate::{
    limits,
    rules::{Fail, Route, Rule, k10_find_coordinator},
};
use pointsman_wire::{
    cursor::{Cursor, Event, Kind},
    error::DecodeError,
    schema::Message,
};

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScanError {
    /// It cannot be decoded.
    #[error("{0}")]
    Decode(DecodeError),
    /// It names so many things, or more, and may name so many.
    #[error(
        "it names {0} topics, partitions, keys and other things; ask for {1} at most, and for the rest in another request"
    )]
    TooMany(usize, usize),
}

impl From<DecodeError> for ScanError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error)
    }
}

/// Refuses a request that names too many things before anything is made of it. Takes no memory.
pub fn check_size(
    rule: &Rule,
    message: &'static Message,
    version: i16,
    body: &[u8],
) -> Result<(), ScanError> {
    check_room(room(rule), message, version, body)
}

/// Refuses a request with too many entries before it is decoded for authorization.
pub(crate) fn check_entries(message: &'static Message, version: i16, body: &[u8]) -> Result<(), ScanError> {
    check_room(Room { used: 0, most: limits::RULED_ENTRIES }, message, version, body)
}

fn check_room(mut room: Room, message: &'static Message, version: i16, body: &[u8]) -> Result<(), ScanError> {
    let mut cursor = Cursor::new(message, version, body.len());
    loop {
        let at = cursor.position();
        let event = cursor.next(&body[at..])?.ok_or(DecodeError::Truncated { needed: 1, left: 0 })?;
        room.take(&event)?;
        if matches!(event.kind, Kind::End) {
            return Ok(());
        }
    }
}

/// What a request names: elements of arrays, and tags.
pub(super) struct Room {
    used: usize,
    most: usize,
}

impl Room {
    /// A count precedes its elements, so it is checked before any of them is processed.
    pub(super) fn take(&mut self, event: &Event) -> Result<(), ScanError> {
        if let Kind::ArrayStart { count: Some(count) } | Kind::Tags { count } = event.kind {
            self.used = self.used.saturating_add(count as usize);
        }
        if self.used > self.most { Err(ScanError::TooMany(self.used, self.most)) } else { Ok(()) }
    }
}

/// A request that passes as it is may name what it likes; all others are taken apart, or what they name is remembered.
pub(super) fn room(rule: &Rule) -> Room {
    let passes = matches!(rule.route, Route::Any | Route::Controller | Route::Coordinator(_))
        && matches!(rule.fail, Fail::Replay | Fail::TopLevel(..) | Fail::Close)
        && rule.edit_request.is_none()
        && rule.key != k10_find_coordinator::RULE.key;
    Room { used: 0, most: if passes { usize::MAX } else { limits::REQUEST_ENTRIES } }
}
