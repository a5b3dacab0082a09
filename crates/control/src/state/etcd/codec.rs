//! States as chunks. The chunks of an amendment follow those of its base, which are neither written nor parsed again.

use super::{
    chunks::{Chunk, Chunks, split},
    error::EtcdProblem,
};
use crate::state::{
    State,
    amendment::{self, Amender},
    text::{self, Base, Unusable},
};
use pointsman_core::limits::MAX_STATE;
use std::{io, sync::Arc};

/// Keeps the last whole state, and whether that was guarded.
#[derive(Debug, Default)]
pub(super) struct Encoder(Option<(Amender, Vec<Chunk>, bool)>);

impl Encoder {
    /// All chunks of a state. They do not depend on what etcd has.
    pub(super) fn encode(&mut self, state: &State, is_guarded: bool) -> io::Result<Vec<Chunk>> {
        if let Some((amender, whole, _)) = self.0.as_mut().filter(|(.., was)| *was == is_guarded)
            && let Some(line) = amender.amend(state)
        {
            return Ok([whole.clone(), split(&line)].concat());
        }
        let (text, amender) = Amender::begin(state, MAX_STATE)?;
        let whole = split(&if is_guarded { text::guard(text) } else { text });
        self.0 = Some((amender, whole.clone(), is_guarded));
        Ok(whole)
    }
}

/// Keeps the last whole state with the names of its chunks.
#[derive(Debug, Clone, Default)]
pub(super) struct Decoder(Option<Arc<(Base, Vec<String>)>>);

impl Decoder {
    pub(super) fn decode(&mut self, chunks: &[Chunk]) -> Result<State, EtcdProblem> {
        let text = |chunks: &[Chunk]| Vec::from_iter(chunks.iter().map(|chunk| &*chunk.text)).concat();
        let mut names = Vec::from_iter(chunks.iter().map(|chunk| chunk.name.clone()));
        let known = self.0.as_deref();
        if let Some((base, whole)) = known.filter(|(_, whole)| names.starts_with(whole)) {
            return Ok(amendment::apply(base, text(&chunks[whole.len()..]).as_bytes())?);
        }
        let text = text(chunks);
        let (whole, lines) = amendment::split(text.as_bytes(), MAX_STATE)?;
        let base = Base::decode(whole, known.map(|(base, _)| base))?;
        let (state, mut length) = (amendment::apply(&base, lines)?, 0);
        let last = chunks.iter().position(|chunk| {
            length += chunk.text.len();
            length == whole.len()
        });
        self.0 = last.map(|last| {
            names.truncate(last + 1);
            Arc::new((base, names))
        });
        Ok(state)
    }
}

/// The chunks with these names; `None`: one is missing.
pub(super) fn named(names: &[String], chunks: &Chunks) -> Option<Vec<Chunk>> {
    names.iter().map(|name| Some(Chunk { name: name.clone(), text: chunks.get(name)?.clone() })).collect()
}

impl From<Unusable> for EtcdProblem {
    fn from(unusable: Unusable) -> Self {
        match unusable {
            Unusable::Damaged(what) => Self::Damaged(what),
            Unusable::Newer(format) => Self::Newer(format),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::amendment::tests::{failover, plain};

    #[test]
    fn a_failover_adds_one_small_chunk_for_old_and_new_readers() {
        let ([before, after], mut encoder, mut follower) =
            (failover(), Encoder::default(), Decoder::default());
        let whole = encoder.encode(&before, false).unwrap();
        assert_eq!(follower.decode(&whole).unwrap(), plain(&before));

        let mut amended = encoder.encode(&after, false).unwrap();

        assert_eq!(amended[..amended.len() - 1], whole);
        let mut newcomer = Decoder::default();
        assert_eq!(newcomer.decode(&amended).unwrap(), plain(&after));
        amended[0].text = "not parsed again".into();
        for mut reader in [follower, newcomer] {
            assert_eq!(reader.decode(&amended).unwrap(), plain(&after));
            assert_eq!(reader.decode(&whole).unwrap(), plain(&before));
        }
    }

    #[test]
    fn a_guard_is_stored_at_once() {
        let ([before, after], mut encoder) = (failover(), Encoder::default());
        encoder.encode(&before, false).unwrap();
        assert!(text::is_guarded(&encoder.encode(&after, true).unwrap()[0].text));
    }
}
