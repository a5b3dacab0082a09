//! The most frequent request: a Produce without tagged fields. It is read without the schema tables.
//!
//! This decides nothing: the [`Scanner`] gets the same values as from the general walk, and a test compares the two. Any other request,
//! also a malformed one, is left unchanged to that walk.

use super::Scanner;
use crate::limits;
use pointsman_wire::tables::produce_request::TOPIC_DATA_TOPIC_ID;
use std::ops::RangeInclusive;

/// The versions whose layout is known here.
const VERSIONS: RangeInclusive<i16> = 9..=13;
/// The first version with topic ids in place of names.
const TOPIC_IDS: i16 = 13;
/// Longer strings are left to the general walk.
const LONGEST: usize = 255;

/// A field that the scanner looks at.
pub(crate) enum Part {
    Acks { at: usize },
    TopicId,
    TopicName,
    Index,
    Records,
}

impl Scanner<'_> {
    /// Translates the body of a Produce request. Returns false if it has done nothing.
    pub(super) fn produce(&mut self, version: i16, body: &mut [u8]) -> bool {
        // So short a body cannot name too many things.
        if body.len() > limits::REQUEST_ENTRIES || !visit(version, body, |_, _| {}) {
            return false;
        }
        // No length changes, so this reads as far as the first time.
        parts(version, body, |part, bytes| match part {
            Part::Acks { at } => self.acks(at, bytes),
            Part::TopicId => self.topic_id(TOPIC_DATA_TOPIC_ID, bytes),
            Part::TopicName => self.topic_name(str::from_utf8(bytes).unwrap_or_default()),
            Part::Index => self.partition(bytes),
            Part::Records => self.records(bytes),
        });
        true
    }
}

/// Visits the parts of a Produce request. Returns false if it has another form; some may have been visited by then.
#[inline]
pub(crate) fn visit(version: i16, body: &mut [u8], visit: impl FnMut(Part, &mut [u8])) -> bool {
    VERSIONS.contains(&version) && parts(version, body, visit).is_some()
}

/// Visits the parts in their order. `None`: the body has another form.
#[inline]
fn parts(version: i16, body: &mut [u8], mut visit: impl FnMut(Part, &mut [u8])) -> Option<()> {
    let (len, rest) = (body.len(), &mut &mut *body);
    // The transactional id, which may be null.
    if zero(rest).is_none() {
        text(rest)?;
    }
    visit(Part::Acks { at: len - rest.len() }, rest.split_off_mut(..2)?);
    // The time-out.
    rest.split_off_mut(..4)?;
    for _ in 0..length(rest)? {
        if version >= TOPIC_IDS {
            visit(Part::TopicId, rest.split_off_mut(..16)?);
        } else {
            visit(Part::TopicName, text(rest)?);
        }
        for _ in 0..length(rest)? {
            visit(Part::Index, rest.split_off_mut(..4)?);
            let records = length(rest).filter(|len| *len > 0)?;
            visit(Part::Records, rest.split_off_mut(..records)?);
            zero(rest)?;
        }
        zero(rest)?;
    }
    matches!(rest, [0]).then_some(())
}

/// Takes a zero byte: a null, or an empty tag section.
#[inline]
fn zero(rest: &mut &mut [u8]) -> Option<()> {
    rest.first().filter(|byte| **byte == 0)?;
    rest.split_off_first_mut().map(|_| ())
}

#[inline]
fn text<'a>(rest: &mut &'a mut [u8]) -> Option<&'a mut [u8]> {
    let len = length(rest).filter(|len| *len <= LONGEST)?;
    rest.split_off_mut(..len).filter(|text| text.is_ascii())
}

/// Takes a compact length or count, if it has at most three bytes and is not null.
#[inline]
fn length(rest: &mut &mut [u8]) -> Option<usize> {
    let mut value = 0_usize;
    for shift in [0, 7, 14] {
        let byte = usize::from(*rest.split_off_first_mut()?);
        value |= (byte & 0x7f) << shift;
        if byte < 0x80 {
            return value.checked_sub(1);
        }
    }
    None
}
