//! The keys below the prefix, and how they change together.

use super::{
    chunks::{Chunk, Chunks},
    claim::{Claim, Claimed, Holder},
    client::Client,
    codec::{self, Encoder},
    error::EtcdProblem,
    root::{self, Owner, Root},
    wire::{
        ABSENT, Entry, Fault, Found, Txn, TxnAnswer, delete, get, get_changed, names_below, none_below, put,
        read, unchanged,
    },
};
use crate::state::{State, checksum::digest};
use pointsman_core::limits::{ETCD_BATCH, ETCD_CHUNK, ETCD_OPERATIONS};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    io, mem,
    sync::{Mutex as SyncMutex, PoisonError},
};
use tokio::sync::Mutex;

/// How often a reader begins again because the state was replaced meanwhile.
const READS: usize = 5;

#[derive(Debug)]
pub(super) struct Space {
    pub(super) client: Client,
    pub(super) prefix: String,
    owner: Owner,
    last_owner: SyncMutex<Option<Owner>>,
    pub(super) own: Holder,
    /// `None`: this process only reads.
    claim: SyncMutex<Option<Claim>>,
    known: Mutex<Known>,
    encoder: SyncMutex<Encoder>,
}

/// What is in etcd, as far as this process has written or read it.
#[derive(Debug, Default)]
struct Known {
    /// The revision in which `state` was changed last; `None`: it was not read yet.
    revision: Option<String>,
    /// Digests of values of `state` that were sent since, and whose answers are missing.
    sent: BTreeSet<String>,
    /// The names of the chunks that are certainly there.
    chunks: BTreeSet<String>,
    /// Chunks that nothing names any more, and that may still be there.
    unused: BTreeSet<String>,
}

impl From<Fault> for EtcdProblem {
    fn from(fault: Fault) -> Self {
        Self::Unreadable(fault.to_string())
    }
}

impl From<root::Unusable> for EtcdProblem {
    fn from(unusable: root::Unusable) -> Self {
        match unusable {
            root::Unusable::Damaged(what) => Self::Damaged(what),
            root::Unusable::Newer(layout) => Self::Newer(layout),
        }
    }
}

impl Space {
    pub(super) fn new(client: Client, prefix: String, owner: Owner, own: Holder) -> Self {
        Self {
            client,
            prefix,
            owner,
            last_owner: SyncMutex::default(),
            own,
            claim: SyncMutex::default(),
            known: Mutex::default(),
            encoder: SyncMutex::default(),
        }
    }

    /// What the keys of a fleet's instances begin with.
    pub(super) fn instances(&self) -> String {
        format!("{}/fleet/instances/", self.prefix)
    }

    pub(super) fn leader(&self) -> String {
        format!("{}/leader", self.prefix)
    }

    pub(super) fn state(&self) -> String {
        format!("{}/state", self.prefix)
    }

    fn chunk(&self, name: &str) -> String {
        format!("{}/chunks/{name}", self.prefix)
    }

    /// Takes the key of the leader, if nobody has it and nobody has changed the state since this process has read it. Returns who has it
    /// otherwise.
    pub(super) async fn take(&self) -> Result<Claimed, Fault> {
        let mut known = self.known.lock().await;
        self.catch_up(&mut known).await?;
        let conditions = known.revision.iter().map(|revision| unchanged(&self.state(), revision));
        // A fleet may be between two leaders.
        let conditions = conditions.chain([none_below(&self.instances())]).collect();
        let claimed = Claim::take(&self.client, &self.leader(), &self.own, conditions).await?;
        self.note(&claimed);
        Ok(claimed)
    }

    /// Finds out whether a write without an answer has arrived.
    async fn catch_up(&self, known: &mut Known) -> Result<(), Fault> {
        if known.sent.is_empty() {
            return Ok(());
        }
        let found: Found = self.client.call(&read(&self.state())).await?;
        if let Some(entry) = found.kvs.into_iter().next()
            && known.sent.contains(&digest(&entry.value()?))
        {
            known.revision = Some(entry.mod_revision);
        }
        Ok(())
    }

    /// Renews the lease. [`Claimed::By`] nobody: it has ended. `None`: it was given back.
    pub(super) async fn renew(&self) -> Option<Result<Claimed, Fault>> {
        let claim = self.claim()?;
        Some(claim.renew(&self.client, &self.leader(), &self.own).await)
    }

    /// Gives the key of the leader back.
    pub(super) async fn release(&self) {
        let claim = self.claim.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(claim) = claim {
            claim.release(&self.client).await;
        }
    }

    fn note(&self, claimed: &Claimed) {
        if let Claimed::Ours(claim) = claimed {
            *self.claim.lock().unwrap_or_else(PoisonError::into_inner) = Some(claim.clone());
        }
    }

    fn claim(&self) -> Option<Claim> {
        self.claim.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The text of the state; `None`: there is none.
    pub(super) async fn load(&self) -> Result<Option<Vec<Chunk>>, EtcdProblem> {
        let mut known = self.known.lock().await;
        let names = self.names().await?;
        for _ in 0..READS {
            let found: Found = self.client.call(&read(&self.state())).await?;
            let Some(entry) = found.kvs.into_iter().next() else {
                *known = Known { revision: Some(ABSENT.into()), chunks: names, ..Known::default() };
                return Ok(None);
            };
            if let Some(text) = self.text(&entry, &mut Chunks::new()).await? {
                *known = Known { revision: Some(entry.mod_revision), chunks: names, ..Known::default() };
                return Ok(Some(text));
            }
        }
        Err(EtcdProblem::Unreadable("it changed each time while it was read".into()))
    }

    /// The names of all chunks.
    async fn names(&self) -> Result<BTreeSet<String>, Fault> {
        let above = self.chunk("");
        let found: Found = self.client.call(&names_below(&above)).await?;
        let keys = found.kvs.iter().map(Entry::key).collect::<Result<Vec<_>, _>>()?;
        Ok(keys.iter().filter_map(|key| key.strip_prefix(&above)).map(str::to_owned).collect())
    }

    /// The text that a value of `state` names; `None`: it was replaced meanwhile. Only chunks that `chunks` lacks are read.
    pub(super) async fn text(
        &self,
        entry: &Entry,
        chunks: &mut Chunks,
    ) -> Result<Option<Vec<Chunk>>, EtcdProblem> {
        let root = Root::parse(&entry.value()?)?;
        if let Some(difference) = self.owner.difference(&root.owner).filter(|_| !self.is_known(&root.owner)) {
            return Err(EtcdProblem::OtherFleet(difference));
        }
        *self.last_owner.lock().unwrap_or_else(PoisonError::into_inner) = Some(root.owner);
        let named: BTreeSet<&String> = root.chunks.iter().collect();
        chunks.retain(|name, _| named.contains(name));
        let missing: Vec<&String> = named.into_iter().filter(|name| !chunks.contains_key(*name)).collect();
        self.read_chunks(&missing, chunks).await?;
        let text = codec::named(&root.chunks, chunks);
        if text.is_none() {
            // A chunk is missing. That is no damage if the state was replaced since.
            let again: Found = self.client.call(&read(&self.state())).await?;
            if again.kvs.first().is_some_and(|again| again.mod_revision == entry.mod_revision) {
                return Err(EtcdProblem::Damaged("a part of it is missing".into()));
            }
        }
        Ok(text)
    }

    /// Whether this is the owner of the state that was read last. Reloads may have replaced all servers since the start.
    fn is_known(&self, owner: &Owner) -> bool {
        let last = self.last_owner.lock().unwrap_or_else(PoisonError::into_inner);
        last.as_ref().is_some_and(|last| last.difference(owner).is_none())
    }

    /// The operation that reads the first chunks that were written after this revision. [`keep_chunks`] takes its result.
    pub(super) fn chunks_after(&self, revision: u64, most: usize) -> Value {
        get_changed(&self.chunk(""), revision.saturating_add(1), most)
    }

    /// Reads those of these chunks that exist.
    async fn read_chunks(&self, names: &[&String], chunks: &mut Chunks) -> Result<(), EtcdProblem> {
        for names in names.chunks(ETCD_BATCH / ETCD_CHUNK) {
            let then = names.iter().map(|name| get(&self.chunk(name))).collect();
            let txn = Txn { then, ..Txn::default() };
            let answer: TxnAnswer = self.client.call(&(&txn).into()).await?;
            for (name, entry) in names.iter().zip(answer.found()) {
                let Some(entry) = entry else { continue };
                let part = entry.value()?;
                if digest(&part) != **name {
                    return Err(EtcdProblem::Damaged(format!("{} was changed", self.chunk(name))));
                }
                chunks.insert((*name).clone(), part.into());
            }
        }
        Ok(())
    }

    /// Prepares a write of the leader of a fleet, which has read the state of this revision.
    pub(super) async fn resume(&self, claim: Claim, revision: &str) -> Result<(), Fault> {
        let mut known = self.known.lock().await;
        if known.revision.as_deref() != Some(revision) || self.claim().as_ref() != Some(&claim) {
            *known =
                Known { revision: Some(revision.into()), chunks: self.names().await?, ..Known::default() };
        }
        // If an unanswered write has arrived, others may serve with it: this one must then fail.
        known.sent.clear();
        self.note(&Claimed::Ours(claim));
        Ok(())
    }

    /// The chunks to [store](Self::store). This may take long.
    pub(super) fn encode(&self, state: &State, is_guarded: bool) -> io::Result<Vec<Chunk>> {
        self.encoder.lock().unwrap_or_else(PoisonError::into_inner).encode(state, is_guarded)
    }

    /// Replaces the state.
    pub(super) async fn store(&self, state: &State, chunks: Vec<Chunk>) -> Result<(), String> {
        let claim = self.claim().ok_or("this process does not use the state")?;
        let mut known = self.known.lock().await;
        self.catch_up(&mut known).await.map_err(|fault| fault.to_string())?;
        let revision = known.revision.clone().ok_or("the state was not read before")?;
        let is_ours = claim.condition(&self.leader());
        let mut batch = Batch::default();
        for chunk in &chunks {
            if known.chunks.contains(&chunk.name) || batch.names.contains(&chunk.name) {
                continue;
            }
            if batch.is_full_with(chunk.text.len()) {
                self.write(&mut batch, &is_ours, &mut known.chunks).await?;
            }
            batch.put(&self.chunk(&chunk.name), chunk);
        }
        let names: Vec<String> = chunks.into_iter().map(|chunk| chunk.name).collect();
        let root = Root::new(state, &self.owner, names);
        let value = serde_json::to_string(&root).map_err(|error| error.to_string())?;
        if batch.is_full_with(value.len()) {
            self.write(&mut batch, &is_ours, &mut known.chunks).await?;
        }
        let key = self.state();
        let txn = Txn {
            conditions: vec![is_ours.clone(), unchanged(&key, &revision)],
            then: batch.operations.into_iter().chain([put(&key, &value)]).collect(),
        };
        known.sent.insert(digest(&value));
        let answer: TxnAnswer = self.client.call(&(&txn).into()).await.map_err(|fault| fault.to_string())?;
        if !answer.succeeded {
            return Err("another process has changed it, or uses it now".into());
        }
        known.revision = Some(answer.header.revision);
        known.sent.clear();
        known.chunks.extend(batch.names);
        self.clean(&root.chunks.into_iter().collect(), &is_ours, &mut known).await;
        Ok(())
    }

    /// Writes the chunks of a batch before the last one.
    async fn write(
        &self,
        batch: &mut Batch,
        is_ours: &Value,
        stored: &mut BTreeSet<String>,
    ) -> Result<(), String> {
        let Batch { operations, names, .. } = mem::take(batch);
        let txn = Txn { conditions: vec![is_ours.clone()], then: operations };
        let answer: TxnAnswer = self.client.call(&(&txn).into()).await.map_err(|fault| fault.to_string())?;
        if !answer.succeeded {
            return Err("another process uses it now".into());
        }
        stored.extend(names);
        Ok(())
    }

    /// Deletes chunks that nothing names. What fails here is tried again at the next write.
    async fn clean(&self, named: &BTreeSet<String>, is_ours: &Value, known: &mut Known) {
        let unused: Vec<String> = known.chunks.difference(named).cloned().collect();
        // Not certain any more, from the first attempt on.
        known.chunks.retain(|name| named.contains(name));
        known.unused.extend(unused);
        known.unused.retain(|name| !named.contains(name));
        let unused: Vec<String> = known.unused.iter().cloned().collect();
        for names in unused.chunks(ETCD_OPERATIONS) {
            let then = names.iter().map(|name| delete(&self.chunk(name))).collect();
            let txn = Txn { conditions: vec![is_ours.clone()], then };
            let answer: Result<TxnAnswer, _> = self.client.call(&(&txn).into()).await;
            if !answer.is_ok_and(|answer| answer.succeeded) {
                return;
            }
            known.unused.retain(|name| !names.contains(name));
        }
    }
}

/// Adds chunks under the names that their texts have, so a damaged one stands in for none.
pub(super) fn keep_chunks(found: &Found, chunks: &mut Chunks) {
    let parts = found.kvs.iter().filter_map(|entry| entry.value().ok());
    chunks.extend(parts.map(|part| (digest(&part), part.into())));
}

/// Chunks for one request.
#[derive(Default)]
struct Batch {
    operations: Vec<Value>,
    names: BTreeSet<String>,
    bytes: usize,
}

impl Batch {
    fn is_full_with(&self, bytes: usize) -> bool {
        let is_full = self.bytes + bytes > ETCD_BATCH || self.operations.len() + 1 >= ETCD_OPERATIONS;
        is_full && !self.operations.is_empty()
    }

    fn put(&mut self, key: &str, chunk: &Chunk) {
        self.operations.push(put(key, &chunk.text));
        self.names.insert(chunk.name.clone());
        self.bytes += chunk.text.len();
    }
}
