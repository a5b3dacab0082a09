//! Transactions end before a migration cuts their topics. Otherwise a span would end with records whose outcome lies behind it.
//!
//! Sessions know the transactions that are about to begin. Coordinators know those from before a restart, and whether all markers are written.
//! Leaders know those that no coordinator lists. A cut asks all three.

use super::{
    job::{Stop, Topics, refuse},
    requests::Requests,
};
use crate::clock::Clock;
use pointsman_core::{
    Now, limits,
    log::migration::Extent,
    producers::holders::{Companions, Holders},
    snapshot::{ChainIndex, VirtualCluster},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// Between two looks at open transactions.
const POLL: Duration = Duration::from_millis(5);
/// Transactional ids in a message.
const NAMED: usize = 10;
/// Transactional ids whose coordinators are looked up before a cut. So many reach all 50 partitions of a default transaction log.
const LOOKED_UP: usize = 500;

type Ids = BTreeSet<Arc<str>>;

/// While it exists, the producers of some topics begin no transaction.
pub(super) struct Held {
    of: Arc<VirtualCluster>,
    topics: Topics,
    from: ChainIndex,
    clock: Clock,
}

impl Held {
    pub(super) fn new(of: &Arc<VirtualCluster>, topics: &Topics, from: ChainIndex, clock: Clock) -> Self {
        let held = Self { of: of.clone(), topics: topics.clone(), from, clock };
        held.holders().hold_topics(topics.clone(), clock.now());
        held
    }

    fn holders(&self) -> &Holders {
        &self.of.home().commits.holders
    }

    /// Waits for [`limits::SETTLE_WAIT`] at most until the transactions have ended.
    pub(super) async fn await_ends(&self, source: &mut Requests) -> Result<(), Stop> {
        let mut open = Ids::new();
        let ended = async {
            loop {
                open = self.open(source).await?;
                if open.is_empty() {
                    return Ok::<(), Stop>(());
                }
                sleep(POLL).await;
            }
        };
        let ended = timeout(limits::SETTLE_WAIT, Box::pin(ended)).await;
        ended.unwrap_or_else(|_| match open.is_empty() {
            true => Err(Stop::Failed(format!(
                "cluster {} does not list its transactions in time",
                source.cluster.name
            ))),
            false => Err(still_open(&open)),
        })
    }

    /// Checks again when no request can name the topics any more. Until then, a producer that was not known to use them could.
    pub(super) async fn check_ended(&self, source: &mut Requests) -> Result<(), Stop> {
        check_companions(&self.of, &self.topics, self.from, self.clock.now())?;
        let open = self.open(source).await?;
        if open.is_empty() { Ok(()) } else { Err(still_open(&open)) }
    }

    /// Transactional ids whose transactions are not complete. The cluster is asked only if sessions know of none.
    async fn open(&self, source: &mut Requests) -> Result<Ids, Stop> {
        let held = self.holders().held_producers(self.clock.now());
        let open: Ids = held.iter().filter(|(_, is_open)| *is_open).map(|(id, _)| id.clone()).collect();
        if !open.is_empty() || !source.lists_transactions() {
            return Ok(open);
        }
        let incomplete = Box::pin(source.incomplete_transactions()).await?;
        // A coordinator does not know of which topics a transaction commits offsets.
        let ours = incomplete.into_iter().filter(|(id, topics)| {
            held.iter().any(|(held, _)| held == id)
                || topics.iter().any(|topic| self.topics.contains(&**topic))
        });
        Ok(ours.map(|(id, _)| id).collect())
    }

    /// The transactional id of a held producer.
    pub(super) fn any_producer(&self) -> Option<Arc<str>> {
        self.holders().held_producers(self.clock.now()).pop().map(|(id, _)| id)
    }

    /// The migration is stored, and its topics are still held. Peers confirm, or are given up, within [`limits::LOCKSTEP_PATIENCE`].
    pub(super) async fn moved(&self, to: ChainIndex) {
        let Some(term) = &self.of.chain(to).active else { return };
        while !self.holders().move_users(&self.topics, term.producer_ids.on_chain(to.0).term()) {
            sleep(POLL).await;
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.holders().hold_topics(Topics::new(), self.clock.now());
    }
}

/// The other topics of a chain that have to move with these.
pub(super) fn companions(of: &VirtualCluster, topics: &Topics, from: ChainIndex, now: Now) -> Companions {
    let clusters = &of.chain(from).clusters;
    let exists =
        |topic: &str| clusters.iter().any(|cluster| cluster.topology.load().topics.contains_key(topic));
    let is_near = |topic: &str| of.chain_of(topic) == Some(from) && exists(topic);
    of.home().commits.holders.companions(topics, is_near, now)
}

/// Refuses topics whose transactional producers also use topics that would stay behind.
pub(super) fn check_companions(
    of: &VirtualCluster,
    topics: &Topics,
    from: ChainIndex,
    now: Now,
) -> Result<(), Stop> {
    let Companions { topics, producers } = companions(of, topics, from, now);
    if topics.is_empty() {
        return Ok(());
    }
    refuse(format!(
        "the transactions of {} also use {}, and a transaction is on one cluster: migrate all these topics in one command",
        some(&producers),
        Vec::from_iter(topics).join(" ")
    ))
}

/// Fails until the target has coordinators for the producers of these topics, which would otherwise wait for them after the cut.
pub(super) async fn check_coordinators(
    of: &VirtualCluster,
    topics: &Topics,
    target: &mut Requests,
) -> Result<(), Stop> {
    let mut ids = of.home().commits.holders.users_of(topics);
    ids.truncate(LOOKED_UP);
    if ids.is_empty() || !target.lists_transactions() {
        return Ok(());
    }
    let Some(id) = target.without_coordinator(&ids).await? else { return Ok(()) };
    Err(Stop::Failed(format!(
        "cluster {} has no coordinator for the transactions of {id:?} yet: if that lasts, check its topic __transaction_state",
        target.cluster.name
    )))
}

/// The extent of a topic, unless it has transactions and its cluster cannot tell when they have ended.
pub(super) async fn supported_extent(requests: &mut Requests, topic: &str) -> Result<Extent, Stop> {
    let Some(extent) = requests.extent(topic).await? else { return refuse("it does not exist") };
    if !requests.lists_transactions()
        && let Some(id) = requests.transactional_producer(topic, extent.partitions.len(), false).await?
    {
        return refuse(format!(
            "the producer with id {id} writes to it in transactions, which needs Kafka 3.0 or later"
        ));
    }
    Ok(extent)
}

/// The extent of a topic whose transactions all have their markers.
pub(super) async fn stable_extent(requests: &mut Requests, topic: &str) -> Result<Extent, Stop> {
    let extent = supported_extent(requests, topic).await?;
    match requests.transactional_producer(topic, extent.partitions.len(), true).await? {
        Some(id) => Err(Stop::Failed(format!(
            "the producer with id {id} has an open transaction that no coordinator lists: see `kafka-transactions.sh find-hanging`"
        ))),
        None => Ok(extent),
    }
}

fn still_open(ids: &Ids) -> Stop {
    Stop::Failed(format!(
        "the transactions of {} have not ended, so nothing has moved: let them commit more often, or stop their producers",
        some(ids)
    ))
}

/// The first [`NAMED`] of them. They are quoted, because clients choose them.
fn some(ids: &Ids) -> String {
    let named: Vec<String> = ids.iter().take(NAMED).map(|id| format!("{id:?}")).collect();
    match ids.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
