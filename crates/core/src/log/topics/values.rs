//! The values that [`Topics`](super::Topics) keeps.

use crate::log::{ClusterId, Generation, Replay, ReplayStage, settings::Ledger};
use serde::{Serialize, de::DeserializeOwned};
use smallvec::SmallVec;
use std::{collections::BTreeMap, sync::Arc};

/// Values by the name of a topic or group. `None` until the first insertion. From then on the map is stored, even if it is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ByName<V>(pub(super) Option<BTreeMap<Arc<str>, V>>);

/// Entries that only a later release understands. They are written back unchanged.
pub(super) type Unknown = BTreeMap<Arc<str>, String>;

/// How many records of a compacted topic its readers may have passed over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PassedOver {
    pub(super) records: u64,
    /// When the last of them were added, in seconds of Unix time.
    pub(super) at: u64,
}

/// The standbys whose commits of a topic are [settled](crate::log::CommitCopy::is_settled) in one term.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Settled {
    pub(super) term: Generation,
    /// Newest first, and never empty.
    pub(super) standbys: SmallVec<[ClusterId; 4]>,
}

/// What later terms have to know of the last switches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Handover {
    /// See [`Topics::handed_over`](super::Topics::handed_over).
    pub(super) term: Option<u32>,
    /// See [`Topics::had_unprotected`](super::Topics::had_unprotected).
    pub(super) had_unprotected: bool,
    pub(super) unknown: Unknown,
}

/// The last replay that has reached each stage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Replays {
    pub(super) begun: Option<Json<Replay>>,
    pub(super) accepted: Option<Json<Replay>>,
    pub(super) unknown: Unknown,
}

/// A value with its JSON text. The text is what is stored, so fields of a later release survive until the value is replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Json<T>(Arc<(T, String)>);

/// A [`Ledger`] that is parsed on use. Each copied topic has one, and few are needed at a time.
///
/// A ledger that this release cannot parse stops only the copy of its topic, and stays in the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LazyLedger(pub(super) Arc<str>);

impl<V> Default for ByName<V> {
    fn default() -> Self {
        Self(None)
    }
}

impl<V> ByName<V> {
    #[inline]
    pub(super) fn get(&self, name: &str) -> Option<&V> {
        self.0.as_ref()?.get(name)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &V)> {
        self.0.iter().flatten()
    }

    /// The map, which is created if need be.
    pub(super) fn edit(&mut self) -> &mut BTreeMap<Arc<str>, V> {
        self.0.get_or_insert_default()
    }

    pub(super) fn insert(&mut self, name: &Arc<str>, value: V) {
        self.edit().insert(name.clone(), value);
    }

    pub(super) fn remove(&mut self, name: &str) {
        if let Some(values) = &mut self.0 {
            values.remove(name);
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        if let Some(values) = &mut self.0 {
            values.retain(|name, _| keep(name));
        }
    }
}

impl Replays {
    pub(super) fn get(&self, stage: ReplayStage) -> Option<&Replay> {
        match stage {
            ReplayStage::Begun => self.begun.as_ref().map(Json::value),
            ReplayStage::Accepted => self.accepted.as_ref().map(Json::value),
        }
    }

    pub(super) fn set(&mut self, stage: ReplayStage, replay: Option<Json<Replay>>) {
        match stage {
            ReplayStage::Begun => self.begun = replay,
            ReplayStage::Accepted => self.accepted = replay,
        }
    }
}

impl<T: Serialize + DeserializeOwned> Json<T> {
    pub(super) fn new(value: T) -> Result<Self, serde_json::Error> {
        let text = serde_json::to_string(&value)?;
        Ok(Self(Arc::new((value, text))))
    }

    pub(super) fn parse(text: &str) -> Result<Self, serde_json::Error> {
        Ok(Self(Arc::new((serde_json::from_str(text)?, text.to_owned()))))
    }

    pub(super) fn value(&self) -> &T {
        let (value, _) = &*self.0;
        value
    }

    pub(super) fn text(&self) -> &str {
        let (_, text) = &*self.0;
        text
    }
}

impl LazyLedger {
    pub(super) fn new(ledger: &Ledger) -> Result<Self, serde_json::Error> {
        Ok(Self(serde_json::to_string(ledger)?.into()))
    }

    pub(super) fn parse(&self) -> Result<Ledger, serde_json::Error> {
        serde_json::from_str(&self.0)
    }

    /// Whether a name or a value in it may contain this word. Nothing is parsed.
    pub(super) fn mentions(&self, word: &str) -> bool {
        self.0.contains(word)
    }
}
