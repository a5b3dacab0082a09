//! Finds the applications that bypass Pointsman (`docs/decisions/0057-direct-clients.md`).
//!
//! One instance samples the active cluster, and asks its peers which of those batches, members and commits they have forwarded.

mod judge;
mod sample;

use crate::{
    clock::Clock,
    handle::{Handle, Request, served::ServedChain},
    peers::{Peers, Stream},
    state::chain_id::ChainId,
    tasks::Tasks,
};
use judge::Judge;
use pointsman_core::{
    Now,
    cluster::forwarded::{Fingerprint, Forwarded},
    fleet::PeerId,
    limits::{DIRECT_ROUND, FORWARDED_KEPT},
    observe::direct::DirectClients,
    snapshot::Snapshot,
};
use sample::Sampler;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

const PURPOSE: &str = "direct";

/// The first frame of a stream. The answer has the fingerprints that the peer has not forwarded.
type Question = BTreeSet<Fingerprint>;

/// The second frame, once the search has a result.
#[derive(Serialize, Deserialize)]
struct Finding {
    chain: String,
    term: u32,
    clients: DirectClients,
}

struct Search {
    handle: Handle,
    peers: Option<Peers>,
    forwarded: Arc<Forwarded>,
    clock: Clock,
}

/// What is known of one chain in one term.
struct Watch {
    term: u32,
    judge: Judge,
    /// With the peers that it has begun with, and the start of its last round.
    sampler: Option<(Sampler, Vec<PeerId>, Now)>,
}

/// Runs until the tasks end.
pub(crate) async fn run(
    handle: Handle,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    peers: Option<Peers>,
    (clock, tasks): (Clock, Tasks),
) {
    let search = Arc::new(Search { handle, peers, forwarded: Arc::default(), clock });
    tasks.spawn(search.clone().record(snapshots));
    tasks.spawn(search.clone().serve(tasks.clone()));
    let mut watches = BTreeMap::<ChainId, Watch>::new();
    loop {
        sleep(DIRECT_ROUND).await;
        let (mut rounds, Some(others)) = (JoinSet::new(), search.others()) else {
            watches.clear();
            continue;
        };
        for chain in watched(&search.handle).await {
            let known = watches.remove(&chain.id).filter(|known| known.term == chain.term);
            let mut watch =
                known.unwrap_or(Watch { term: chain.term, judge: Judge::default(), sampler: None });
            let (search, others) = (search.clone(), others.clone());
            rounds.spawn(async move {
                if let Err(error) = Box::pin(search.round(&chain, &mut watch, others)).await {
                    tracing::debug!(
                        virtual_cluster = chain.id.name(),
                        "no search for direct clients: {error}"
                    );
                }
                (chain.id, watch)
            });
        }
        watches.extend(rounds.join_all().await);
    }
}

async fn watched(handle: &Handle) -> Vec<ServedChain> {
    let mut chains = handle.ask(Request::Served).await.unwrap_or_default();
    chains.retain(|chain| chain.direct.is_some());
    chains
}

impl Search {
    /// Has the sessions of all clusters note their fingerprints. Several names can lead to one cluster.
    async fn record(self: Arc<Self>, mut snapshots: watch::Receiver<Arc<Snapshot>>) {
        let mut due = self.clock.now() + FORWARDED_KEPT;
        loop {
            for cluster in &snapshots.borrow_and_update().clusters {
                cluster.topology.forwarded.get_or_init(|| self.forwarded.clone());
            }
            if let Ok(Err(_)) = timeout(due.saturating_sub(self.clock.now()), snapshots.changed()).await {
                return;
            } else if self.clock.now() >= due {
                self.forwarded.rotate();
                due = self.clock.now() + FORWARDED_KEPT;
            }
        }
    }

    /// The peers to ask; `None`: another one searches, or not all instances can be asked.
    fn others(&self) -> Option<Vec<PeerId>> {
        let Some(peers) = &self.peers else { return Some(Vec::new()) };
        let set = peers.watch().borrow().clone();
        let (first, others) = set.all.split_first()?;
        (set.is_complete && first.id == peers.own().id).then(|| others.iter().map(|peer| peer.id).collect())
    }

    /// After an error the next round takes a new baseline, because fingerprints may be lost.
    async fn round(&self, chain: &ServedChain, watch: &mut Watch, others: Vec<PeerId>) -> io::Result<()> {
        let begun = self.clock.now();
        let kept = watch.sampler.take().filter(|(_, peers, _)| *peers == others);
        let (mut sampler, _, last) = kept.unwrap_or_else(|| {
            watch.judge.note_gap();
            (Sampler::default(), Vec::new(), begun)
        });
        let sample = sampler.sample(chain).await;
        let mut unknown: Question =
            sample.fingerprints().filter(|print| !self.forwarded.has(*print)).collect();
        let mut streams = Vec::new();
        for (peers, id) in self.peers.iter().cycle().zip(&others) {
            let mut stream = peers.open(*id, PURPOSE).await?;
            stream.writer.send(&unknown).await?;
            unknown = timeout(DIRECT_ROUND, stream.reader.receive()).await??;
            streams.push(stream);
        }
        let now = self.clock.now();
        if now + DIRECT_ROUND > last + FORWARDED_KEPT || self.others().as_ref() != Some(&others) {
            return Err(io::Error::other("the round was too slow, or the fleet has changed"));
        }
        watch.sampler = Some((sampler, others, begun));
        let Some(clients) = watch.judge.take(sample, &unknown, now) else { return Ok(()) };
        let finding = Finding { chain: chain.id.name().into(), term: chain.term, clients };
        if let Some(cell) = &chain.direct {
            if !finding.clients.is_empty() && cell.get(chain.term, now).is_none_or(|known| known.is_empty()) {
                tracing::info!(
                    virtual_cluster = chain.id.name(),
                    "clients bypass Pointsman: {}",
                    finding.clients
                );
            }
            cell.set(chain.term, now, finding.clients.clone());
        }
        for stream in &mut streams {
            stream.writer.send(&finding).await?;
        }
        Ok(())
    }

    async fn serve(self: Arc<Self>, tasks: Tasks) {
        let Some(mut streams) = self.peers.as_ref().map(|peers| peers.accept(PURPOSE)) else { return };
        while let Some(stream) = streams.recv().await {
            let search = self.clone();
            tasks.spawn(async move { drop(timeout(FORWARDED_KEPT, search.answer(stream)).await) });
        }
    }

    async fn answer(&self, mut stream: Stream) -> io::Result<()> {
        let mut unknown: Question = stream.reader.receive().await?;
        unknown.retain(|print| !self.forwarded.has(*print));
        stream.writer.send(&unknown).await?;
        let Finding { chain, term, clients } = stream.reader.receive().await?;
        let own = watched(&self.handle).await.into_iter().find(|own| own.id.name() == chain);
        if let Some(cell) = own.and_then(|own| own.direct) {
            cell.set(term, self.clock.now(), clients);
        }
        Ok(())
    }
}
