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
use pointsman_core::{limits::MAX_STATE, log::Logs};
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

#[derive(Debug, Clone, Default)]
pub(super) struct Decoder {
    /// The last whole state, with the names of its chunks.
    whole: Option<Arc<(Base, Vec<String>)>>,
    /// Those of the last state, and of what it expects.
    logs: Vec<Logs>,
}

impl Decoder {
    /// An instance gets no further permit while it parses, so it parses only the logs that have changed.
    pub(super) fn decode(&mut self, chunks: &[Chunk]) -> Result<State, EtcdProblem> {
        let state = Logs::reuse(self.logs.clone(), || self.parse(chunks))?;
        let present = state.chains.values().filter_map(|chain| Some(&chain.one_log.as_ref()?.logs));
        let expected = self.whole.iter().flat_map(|whole| whole.0.expected.values());
        self.logs = present.chain(expected.map(|(_, tables)| &tables.logs)).cloned().collect();
        Ok(state)
    }

    fn parse(&mut self, chunks: &[Chunk]) -> Result<State, EtcdProblem> {
        let text = |chunks: &[Chunk]| Vec::from_iter(chunks.iter().map(|chunk| &*chunk.text)).concat();
        let mut names = Vec::from_iter(chunks.iter().map(|chunk| chunk.name.clone()));
        let known = self.whole.as_deref();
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
        self.whole = last.map(|last| {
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
    use crate::state::{
        amendment::tests::{failover, plain},
        chain_id::ChainId,
    };
    use pointsman_core::log::SavedLogs;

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
    fn a_whole_state_shares_its_unchanged_logs_with_the_last_one() {
        let with_end = |end: i64| {
            let (mut state, mut saved) = (State::default(), SavedLogs::default());
            for (topic, end) in [("busy", end), ("quiet", 10)] {
                let log = format!("0:0:0:{end};{end}:1:0:").parse().unwrap();
                saved.logs.set(topic.into(), [log].into());
            }
            state.virtual_clusters.entry("main".into()).or_default();
            let chain = state.chains.entry(ChainId::home(&"main".into())).or_default();
            (chain.one_log, state.generation) = (Some(saved.into()), 1);
            state
        };
        let logs = |state: &State| state.chains.values().find_map(|of| of.one_log.clone()).unwrap();
        let (written, mut follower) = ([10, 20].map(with_end), Decoder::default());

        let read = written
            .each_ref()
            .map(|state| logs(&follower.decode(&Encoder::default().encode(state, false).unwrap()).unwrap()));

        assert_eq!(read, written.each_ref().map(logs));
        let [before, after] = read.each_ref().map(|saved| saved.logs.of("quiet").unwrap());
        assert!(std::ptr::eq(before, after));
    }

    #[test]
    fn a_guard_is_stored_at_once() {
        let ([before, after], mut encoder) = (failover(), Encoder::default());
        encoder.encode(&before, false).unwrap();
        assert!(text::is_guarded(&encoder.encode(&after, true).unwrap()[0].text));
    }
}
