//! The frames that a client receives.

use bytes::Bytes;

/// Joins the pieces of each frame. The last frame is shorter than it says if a piece is missing.
pub(super) fn frames(replies: &[Bytes]) -> Vec<Bytes> {
    let mut frames: Vec<Bytes> = Vec::new();
    let size = |frame: &Bytes| frame.first_chunk().map_or(0, |size| 4 + u32::from_be_bytes(*size) as usize);
    for piece in replies {
        match frames.last_mut().filter(|frame| frame.len() < size(frame)) {
            Some(frame) => *frame = [&frame[..], piece].concat().into(),
            None => frames.push(piece.clone()),
        }
    }
    frames
}
