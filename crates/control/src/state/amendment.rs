//! Amendments: a state without what the last whole one has, so that clients wait for few bytes (docs/decisions/0045-prepared-failover.md).
//!
//! An amendment is one line behind the text of its [`Base`]. It does not depend on earlier amendments, so only the last one counts.

mod omission;
#[cfg(test)]
pub(crate) mod tests;

use super::{
    State,
    checksum::digest,
    format::{AMENDMENT, NEWEST},
    text::{self, Base, Routings, Unusable},
};
use omission::Marks;
use pointsman_core::limits::AMENDMENTS;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::io;

/// The last bytes of a whole text. No other line of it begins with a brace that closes.
const END: &[u8] = b"\n}}\n";

#[derive(Deserialize)]
struct Line<'a> {
    format: u64,
    checksum: String,
    #[serde(borrow)]
    amendment: &'a RawValue,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Amendment {
    base: String,
    omitted: Marks,
    routing: Routings,
    state: State,
}

/// Makes the amendments of one whole text.
#[derive(Debug)]
pub(crate) struct Amender {
    base: Base,
    /// How many it may still make, and with how many bytes in all.
    left: (usize, usize),
}

impl Amender {
    /// The whole text of a state, and what amends it.
    ///
    /// # Errors
    /// It is longer than `limit`.
    pub(crate) fn begin(state: &State, limit: usize) -> io::Result<(String, Self)> {
        let (text, base) = text::encode(state, limit)?;
        // A state with more changes is better the base of the next ones.
        let left = (AMENDMENTS, (text.len() / 3).min(limit - text.len()));
        Ok((text, Self { base, left }))
    }

    /// The line for a state. `None`: it is to be written whole.
    pub(crate) fn amend(&mut self, state: &State) -> Option<String> {
        let count = self.left.0.checked_sub(1).filter(|_| state.hints.may_amend)?;
        let (routing, mut state) = (state.routings(), state.clone());
        let omitted = omission::omit(&mut state, &self.base);
        let body = serde_json::to_string(&Amendment { base: self.base.id.clone(), omitted, routing, state });
        let body = body.ok().filter(|body| body.len() < self.left.1)?;
        let line = format!("{}\"checksum\":\"{}\",\"amendment\":{body}}}\n", beginning(), digest(&body));
        self.left = (count, self.left.1.checked_sub(line.len())?);
        Some(line)
    }
}

fn beginning() -> String {
    format!("{{\"format\":{AMENDMENT},")
}

pub(super) fn is_amendment(text: &[u8]) -> bool {
    text.starts_with(beginning().as_bytes())
}

/// Whether an amendment has another base than this whole text. Damage is left to [`decode`].
pub(super) fn has_other_base(line: &[u8], whole: &[u8]) -> bool {
    parse(line).ok().zip(Base::decode(whole, None).ok()).is_some_and(|(line, base)| line.base != base.id)
}

/// The state of a whole text with its amendments.
pub(crate) fn decode(bytes: &[u8], limit: usize) -> Result<State, Unusable> {
    let (whole, lines) = split(bytes, limit)?;
    apply(&Base::decode(whole, None)?, lines)
}

/// The whole text, and what follows it.
pub(super) fn split(bytes: &[u8], limit: usize) -> Result<(&[u8], &[u8]), Unusable> {
    if bytes.len() > limit {
        return Err(Unusable::Damaged(format!("expected at most {limit} bytes")));
    }
    if is_amendment(bytes) {
        return Err(Unusable::Damaged("the state that it amends is missing".into()));
    }
    let end = bytes.windows(END.len()).rposition(|part| part == END);
    Ok(bytes.split_at(end.map_or(bytes.len(), |at| at + END.len())))
}

/// The state of the last of these lines. If its write was interrupted, the line before it counts.
pub(super) fn apply(base: &Base, lines: &[u8]) -> Result<State, Unusable> {
    let lines = lines.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    let mut lines = lines.rev().peekable();
    if lines.next_if(|line| looks_interrupted(line) && parse(line).is_err()).is_some() {
        tracing::warn!("the last write of the state is incomplete; the state before it counts");
    }
    let Some(line) = lines.next() else { return Ok(base.state.clone()) };
    let Amendment { base: id, omitted, routing, mut state } = parse(line)?;
    if id != base.id {
        return Err(Unusable::Damaged("its last line amends another state".into()));
    }
    omission::restore(&mut state, base, omitted)
        .map_err(|table| Unusable::Damaged(format!("its last line does not fit the table {table:?}")))?;
    state.set_routings(routing);
    state.check().map_err(Unusable::Damaged)?;
    Ok(state)
}

/// After a power failure, the blocks that were not written read as zeros.
fn looks_interrupted(line: &[u8]) -> bool {
    let has_begun = is_amendment(line) || beginning().as_bytes().starts_with(line);
    (has_begun && !line.ends_with(b"\n")) || line.contains(&0)
}

fn parse(line: &[u8]) -> Result<Amendment, Unusable> {
    let damaged = |error: serde_json::Error| Unusable::Damaged(format!("its last line: {error}"));
    let Line { format, checksum, amendment } = serde_json::from_slice(line).map_err(damaged)?;
    if format > NEWEST {
        return Err(Unusable::Newer(format));
    }
    if checksum != digest(amendment.get()) {
        return Err(Unusable::Damaged("its checksum does not match its last line".into()));
    }
    serde_json::from_str(amendment.get()).map_err(damaged)
}
