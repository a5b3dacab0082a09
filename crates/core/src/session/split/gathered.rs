//! A merged answer that refers to the records in its parts instead of copying them.

use crate::limits::SHARED_ENTRY;
use bytes::Bytes;
use pointsman_wire::{ApiKey, error::EncodeError, value};

/// The body of a merged answer.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    /// Everything but the shared entries.
    pub(super) rest: Vec<u8>,
    /// Each with its position in `rest`, in ascending order.
    shared: Vec<(usize, Bytes)>,
}

impl Gathered {
    /// Appends an entry to `rest`, or refers to it if it is large.
    pub(super) fn append(&mut self, entry: Bytes, rest: &mut Vec<u8>) {
        if entry.len() < SHARED_ENTRY {
            rest.extend_from_slice(&entry);
        } else {
            self.shared.push((rest.len(), entry));
        }
    }

    /// The pieces of the response frame, size included.
    pub(super) fn frame(
        self,
        (key, version): (ApiKey, i16),
        correlation: i32,
    ) -> Result<Vec<Bytes>, EncodeError> {
        let mut frame = value::response_frame(key.0, version, correlation, &self.rest)?;
        let length = frame.len() - 4 + self.shared.iter().map(|(_, entry)| entry.len()).sum::<usize>();
        let size = i32::try_from(length).map_err(|_| EncodeError::TooLong { field: "frame", length })?;
        frame[..4].copy_from_slice(&size.to_be_bytes());
        let (body_at, frame) = (frame.len() - self.rest.len(), Bytes::from(frame));
        let (mut pieces, mut from) = (Vec::with_capacity(2 * self.shared.len() + 1), 0);
        for (at, entry) in self.shared {
            pieces.extend([frame.slice(from..body_at + at), entry]);
            from = body_at + at;
        }
        pieces.push(frame.slice(from..));
        pieces.retain(|piece| !piece.is_empty());
        Ok(pieces)
    }
}

impl From<Vec<u8>> for Gathered {
    fn from(rest: Vec<u8>) -> Self {
        Self { rest, shared: Vec::new() }
    }
}
