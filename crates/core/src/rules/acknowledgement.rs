//! The most frequent response: one to a Produce request of which every batch was written. Only its topic ids need a translation, so it
//! is read without the schema tables.
//!
//! This decides nothing. Any other response, also a malformed one, is left to the general translation, and a test compares the two.

use super::Context;
use pointsman_wire::edit::Edits;
use std::ops::RangeInclusive;
use uuid::Uuid;

/// The versions whose layout is known here.
const VERSIONS: RangeInclusive<i16> = 9..=13;
/// The first version with topic ids in place of names.
const TOPIC_IDS: i16 = 13;

/// Notes what must change in the body of a Produce response. `None`: it is not such a response, and `edits` are to be discarded.
pub(super) fn translate(version: i16, body: &[u8], cx: &Context<'_>, edits: &mut Edits) -> Option<()> {
    let mut rest = Some(body).filter(|_| VERSIONS.contains(&version))?;
    for _ in 0..length(&mut rest)? {
        if version >= TOPIC_IDS {
            let at = body.len() - rest.len();
            let real = Uuid::from_slice(rest.split_off(..16)?).ok().filter(|id| !id.is_nil())?;
            edits.replace(at, 16, cx.virtual_topic_id(real)?.as_bytes());
        } else {
            let len = length(&mut rest)?;
            rest.split_off(..len).filter(|name| name.is_ascii())?;
        }
        for _ in 0..length(&mut rest)? {
            // Index, no error code; two offsets and a time; no record errors, no error message, no tags.
            let [_, _, _, _, 0, 0, .., 1, 0, 0] = rest.split_off(..33)? else { return None };
        }
        // No tags.
        rest = rest.strip_prefix(&[0])?;
    }
    // The throttle time, and no tags.
    matches!(rest, [_, _, _, _, 0]).then_some(())
}

/// Takes the length of a compact string or array, if it has one byte and is not null.
fn length(rest: &mut &[u8]) -> Option<usize> {
    usize::from(*rest.split_off_first().filter(|byte| **byte < 0x80)?).checked_sub(1)
}
