//! Brings the standby's coordinators to where those of the lost cluster were.

use super::{
    super::{
        super::offsets::{position, write_commits},
        pending::{self, exists, obstacle, translated},
        topic::DATA,
    },
    in_parallel,
    records::{Rests, is_current},
};
use crate::{
    clock::Clock,
    kafka::{Brokers, ByGroup, Coordinators, admin::groups::Commits},
    replication::{
        Producers,
        link::{Fault, Link, RETRY, denied},
        replay::init,
    },
};
use pointsman_core::TopicPartition;
use pointsman_core::log::{
    Alias, ReplayStage, ReplayedTransaction, Rule,
    journal::{Journal, Phase, Transaction},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::time::sleep;

/// A coordinator refuses InitProducerId while it aborts what was open.
const INIT_ATTEMPTS: u32 = 10;

/// The newest commits that are repeated. Each takes 200 bytes of the state.
const REPEATED: usize = 1_000;
/// The slowest replay that a transaction's time-out has to outlast.
const BYTES_PER_MS: u64 = 5_000;

pub(super) type Aborted = Vec<(Arc<str>, String)>;
type ByName = BTreeMap<Arc<str>, Transaction>;

/// A producer that has an alias on the standby.
#[derive(Clone)]
pub(super) struct Resumed {
    known: Transaction,
    pub(super) stored: ReplayedTransaction,
}

/// The last transaction of each transactional id. Those in [`Phase::Fenced`] were opened by an earlier replay, and are only aborted.
pub(super) fn choose(link: &Link, journal: &Journal, producers: &Producers, aborted: &mut Aborted) -> ByName {
    let mut noted = Vec::from_iter(journal.transactions.values());
    noted.sort_by_key(|known| known.began);
    let mut all =
        ByName::from_iter(noted.into_iter().filter_map(|known| Some((known.name.clone()?, known.clone()))));
    let is_committed = |known: &Transaction| matches!(known.phase, Phase::Committed { .. });
    let ends = BTreeSet::from_iter(
        all.iter()
            .filter(|(_, known)| is_committed(known))
            .map(|(name, known)| (known.since_ms, name.clone())),
    );
    ends.iter().rev().skip(REPEATED).for_each(|(_, name)| drop(all.remove(name)));
    all.retain(|_, known| known.phase != Phase::Aborted);
    // These can have had their first request in flight.
    for open in producers.commits.holders.resumable(producers.ids, link.now()) {
        let (producer, client) = (open.alias.producer, (open.client.id, open.client.epoch));
        let new = Transaction {
            producer,
            client,
            timeout_ms: producers.commits.timeout(&open.name),
            ..Transaction::default()
        };
        let nameless = journal
            .transactions
            .get(&producer.0)
            .filter(|known| known.producer == producer && known.name.is_none());
        let nameless = nameless.map(|known| Transaction { timeout_ms: new.timeout_ms, ..known.clone() });
        let mut known =
            all.remove(&open.name).filter(|known| known.producer == producer).or(nameless).unwrap_or(new);
        for (_, log, _) in journal.beginnings().filter(|(own, ..)| *own == producer) {
            known.bases.entry(log.clone()).or_insert(0);
        }
        known.bases.extend(open.alias.begun);
        all.insert(open.name, known);
    }
    let unknown =
        journal.beginnings().filter(|(producer, ..)| all.values().all(|known| known.producer != *producer));
    for id in BTreeSet::from_iter(unknown.filter(|_| !link.has_manifests).map(|((id, _), ..)| id)) {
        aborted.push((format!("producer {id}").into(), "it has not passed Pointsman".into()));
    }
    all.retain(|name, known| {
        let is_fenced = known.phase == Phase::Fenced;
        let why = obstacle(link, known)
            .or((is_fenced && !known.partitions.is_empty()).then(|| "its producer is fenced".into()));
        aborted.extend(why.map(|why| (name.clone(), why)));
        known.timeout_ms = known.timeout_ms.max(i32::try_from(journal.bytes / BYTES_PER_MS).unwrap_or(0));
        !is_fenced && aborted.iter().all(|(given_up, _)| given_up != name)
    });
    let begun = link.view().topics.replay(ReplayStage::Begun).filter(|replay| replay.to == link.target.id);
    for ReplayedTransaction { name, timeout_ms, .. } in
        begun.into_iter().flat_map(|replay| replay.transactions)
    {
        all.entry(name).or_insert(Transaction { phase: Phase::Fenced, timeout_ms, ..Transaction::default() });
    }
    all
}

/// Gets their producers. That aborts what their ids have open on the standby.
pub(super) async fn register(
    link: &Arc<Link>,
    all: ByName,
    aborted: &mut Aborted,
) -> Result<Vec<Resumed>, Fault> {
    let mut resumed = Vec::new();
    for (mut some, mut refused) in
        in_parallel(Vec::from_iter(all), |some| register_some(link.clone(), some)).await?
    {
        resumed.append(&mut some);
        aborted.append(&mut refused);
    }
    Ok(resumed)
}

async fn register_some(
    link: Arc<Link>,
    all: Vec<(Arc<str>, Transaction)>,
) -> Result<(Vec<Resumed>, Aborted), Fault> {
    let (mut target, mut resumed, mut refused) = (Brokers::new(&link.target), Vec::new(), Vec::new());
    for (name, known) in all {
        let mut attempts = 1..INIT_ATTEMPTS;
        let outcome = loop {
            match (init(&link, &mut target, &name, known.timeout_ms).await, attempts.next()) {
                (Err(fault), Some(attempt)) if fault.is_transient() => sleep(RETRY / 10 * attempt).await,
                (outcome, _) => break outcome,
            }
        };
        match outcome {
            Ok(producer) => {
                resumed.extend((known.phase != Phase::Fenced).then(|| Resumed::new(name, known, producer)));
            }
            Err(fault) if fault.is_lasting() => {
                refused.extend((known.phase == Phase::Open).then(|| (name, fault.to_string())));
            }
            Err(fault) => return Err(fault),
        }
    }
    Ok((resumed, refused))
}

impl Resumed {
    fn new(name: Arc<str>, known: Transaction, producer: (i64, i16)) -> Self {
        let begun = known.bases.clone().into_iter().filter(|(_, base)| *base != 0).collect();
        let stored = ReplayedTransaction {
            name,
            client: known.client,
            timeout_ms: known.timeout_ms,
            until_ms: Clock::unix_ms() + u64::from(known.timeout_ms.unsigned_abs()),
            source: Alias { producer: known.producer, begun },
            target: Alias { producer, begun: Vec::new() },
        };
        Self { known, stored }
    }

    pub(super) fn is_open(&self) -> bool {
        self.known.phase == Phase::Open
    }

    /// Those that it joins on the standby.
    pub(super) fn partitions(&self) -> &BTreeSet<TopicPartition> {
        &self.known.partitions
    }

    /// Notes where its sequence numbers begin on the standby. The error says why it cannot go on.
    pub(super) fn take_bases(
        &mut self,
        link: &Link,
        (journal, rests): (&Journal, &Rests),
    ) -> Result<(), String> {
        let producer = self.known.producer;
        for (_, log, offset) in journal.beginnings().filter(|(own, ..)| *own == producer) {
            let tail = &journal.tails[log];
            if !is_current(link, log, tail) {
                continue;
            }
            let is_whole =
                self.is_open() && rests.get(log).is_some_and(|rest| rest.tail.offsets.start <= offset);
            let first = tail.unstable.open().find(|(own, _)| *own == producer).zip(self.known.bases.get(log));
            let Some(((_, first), base)) = first.filter(|_| is_whole) else {
                return Err(format!(
                    "the standby lacks its beginning in partition {} of topic {}",
                    log.1, log.0
                ));
            };
            self.stored.target.begun.push((log.clone(), first.wrapping_add(*base) & i32::MAX));
            self.known.partitions.insert(log.clone());
        }
        let mut begun =
            BTreeMap::from_iter(self.known.earlier.iter().map(|log| (log.clone(), Alias::UNDECIDED)));
        begun.extend(self.stored.target.begun.drain(..));
        self.stored.target.begun.extend(begun);
        Ok(())
    }
}

/// Adds their partitions. A committed one is repeated without records, so that the coordinator answers a resent commit.
pub(super) async fn begin(link: &Arc<Link>, all: &[Resumed]) -> Result<(), Fault> {
    in_parallel(all.to_vec(), |some| begin_some(link.clone(), some)).await.map(drop)
}

async fn begin_some(link: Arc<Link>, all: Vec<Resumed>) -> Result<(), Fault> {
    let mut target = Brokers::new(&link.target);
    for Resumed { known, stored } in all {
        let (name, producer) = (&*stored.name, stored.target.producer);
        let (side, mut coordinator) =
            target.transaction_coordinator(name).await?.ok_or_else(|| denied(&link, name))?;
        let mut partitions = Vec::from_iter(known.partitions.into_iter().filter(|log| exists(&link, log)));
        if partitions.is_empty() {
            // Otherwise it could not be ended.
            partitions.push((link.around.journal_topic.clone(), DATA));
        }
        let _writing = link.begin_write().await;
        side.ask(coordinator.add_partitions(name, producer, &partitions)).await?;
        if let Phase::Committed { raises_epoch } = known.phase {
            side.ask(coordinator.commit_transaction(name, producer, raises_epoch)).await?;
        }
    }
    Ok(())
}

/// The offsets of committed transactions. A group may have committed since, so they replace only lower ones.
pub(super) async fn write_owed(link: &Link, journal: &Journal) -> Result<(), Fault> {
    let offsets = journal.owed.iter().map(|owed| &owed.offsets);
    let groups = Vec::from_iter(BTreeSet::from_iter(offsets.flat_map(BTreeMap::keys).cloned()));
    let mut target = Coordinators::new(&link.target);
    let (found, mut owed) = (target.read(&groups, false).await?, ByGroup::<Commits>::new());
    for (group, mut commits) in
        journal.owed.iter().flat_map(|owed| translated(link, &owed.offsets, &found, !link.has_manifests))
    {
        commits.retain(|log, commit| {
            let number = |commit| position(&link.log(log), &link.target, commit);
            found.get(&group).and_then(|found| number(found.get(log)?)) < number(&*commit)
        });
        owed.entry(group).or_default().append(&mut commits);
    }
    owed.retain(|_, commits| !commits.is_empty() && Rule::Completion.holds());
    write_commits(link, owed, &mut target).await
}

/// After those, because of two entries the later one counts. The next attempt aborts a transaction whose offsets are `refused`.
pub(super) async fn write_pending(
    link: &Arc<Link>,
    all: &[Resumed],
    refused: &mut Aborted,
) -> Result<(), Fault> {
    let found = in_parallel(all.to_vec(), |some| write_some(link.clone(), some)).await?.concat();
    refused.extend_from_slice(&found);
    found.into_iter().next().map_or(Ok(()), |(_, why)| Err(Fault::transient(why)))
}

async fn write_some(link: Arc<Link>, all: Vec<Resumed>) -> Result<Aborted, Fault> {
    let mut refused = Aborted::new();
    for Resumed { known, stored } in all {
        match pending::write(link.clone(), vec![(stored.clone(), known.offsets)]).await {
            Err(fault) if fault.is_lasting() => refused.push((stored.name, fault.to_string())),
            outcome => outcome?,
        }
    }
    Ok(refused)
}
