//! A failover replays the journal before its logs are made.
//!
//! An attempt relies on nothing that an earlier one has written. It aborts those transactions, and hides those records.

mod manifests;
mod records;
mod transactions;

use super::topic::{INDEX, Partition};
use crate::{
    kafka::Brokers,
    replication::{
        Producers,
        link::{Around, Fault, Link, RETRY, Side},
    },
};
use pointsman_core::{
    TopicPartition,
    limits::REPLAY_WRITERS,
    log::{Replay, ReplayedTails, journal::Journal},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

/// After failures for so long, the chain may return to its former cluster.
const PATIENCE: Duration = Duration::from_secs(10);

/// An asynchronous one goes on without the journal.
const ASYNCHRONOUS_PATIENCE: Duration = Duration::from_secs(3);
/// It does so after this time in any case.
const ASYNCHRONOUS_LIMIT: Duration = Duration::from_secs(15);

/// It ends when this is dropped.
pub(crate) struct Recovery(Arc<Link>);

/// What the standby has got.
#[derive(Debug)]
pub(crate) struct Recovered {
    pub(crate) replay: Replay,
    /// The transactional ids of the open transactions that do not go on, with the reason.
    pub(crate) aborted: Vec<(Arc<str>, String)>,
    /// Those that go on.
    pub(crate) continued: Vec<Arc<str>>,
}

impl Recovery {
    /// `stopped`: when the standby's copier has no write in flight any more.
    pub(crate) fn start(
        ([source, target], around): ([Side; 2], Around),
        producers: Producers,
        stopped: impl Future<Output = ()> + Send + 'static,
        report: impl FnOnce(Result<Recovered, String>) + Send + 'static,
    ) -> Self {
        let link = Arc::new(Link::new(source, target, around));
        let own = link.clone();
        link.around.tasks.spawn(Box::pin(async move {
            stopped.await;
            let limit = if own.has_manifests { ASYNCHRONOUS_LIMIT } else { Duration::MAX };
            let outcome = timeout(limit, crate::tasks::catch_panic(run(&own, &producers))).await;
            let outcome =
                outcome.unwrap_or_else(|_| Some(Err(format!("its replay takes more than {limit:?}"))));
            report(outcome.unwrap_or_else(|| Err("its task has panicked".into())));
        }));
        Self(link)
    }

    pub(crate) fn has_permit(&self) -> bool {
        (self.0.around.has_permit)()
    }
}

impl Drop for Recovery {
    fn drop(&mut self) {
        self.0.around.tasks.stop.cancel();
    }
}

async fn run(link: &Arc<Link>, producers: &Producers) -> Result<Recovered, String> {
    let patience = if link.has_manifests { ASYNCHRONOUS_PATIENCE } else { PATIENCE };
    let (end, mut pause, mut refused) = (link.now() + patience, RETRY, Vec::new());
    loop {
        match Box::pin(attempt(link, producers, &mut refused)).await {
            Err(why) if why.is_transient() && link.now() < end => {
                tracing::debug!("the journal is replayed again: {why}");
            }
            outcome => return outcome.map_err(Fault::words),
        }
        (link.target.look_up)(&[]);
        sleep(pause).await;
        pause += pause / 2;
    }
}

/// A new leader may not know the topics that its predecessor has created.
async fn learn_topics(link: &Link, journal: &Journal) -> Result<(), Fault> {
    let named = journal.transactions.values().flat_map(|known| {
        known.partitions.iter().chain(known.offsets.values().flatten().map(|offset| &offset.0))
    });
    let topics = Vec::from_iter(BTreeSet::from_iter(
        named.chain(journal.tails.keys()).map(|(topic, _)| topic.clone()),
    ));
    let mut target = Brokers::new(&link.target);
    if !topics.is_empty() {
        let (side, mut admin) = target.controller().await?;
        side.cluster.topology.merge(&side.ask(admin.observe(Some(&topics))).await?, link.now());
    }
    Ok(())
}

/// `refused`: the transactions that the standby has not taken in earlier attempts.
async fn attempt(
    link: &Arc<Link>,
    producers: &Producers,
    refused: &mut transactions::Aborted,
) -> Result<Recovered, Fault> {
    let mut index = Partition::new(link, INDEX);
    if link.synchronous.is_none() && index.is_missing().await? {
        return Err(Fault::lasting("the standby has none"));
    }
    let mut journal = index.load().await?;
    if !link.view().up.contains(&link.target.id) {
        return Err(link.target.transient("it has not listed its topics"));
    } else if !journal.is_complete && !link.has_manifests {
        return Err(Fault::lasting("a part of it is lost"));
    }
    learn_topics(link, &journal).await?;
    let mut aborted = refused.clone();
    if link.has_manifests {
        manifests::complete(link, &mut journal, producers, &mut aborted);
    }
    let wanted = transactions::choose(link, &journal, producers, &mut aborted);
    let mut resumed = Box::pin(transactions::register(link, wanted, &mut aborted)).await?;
    let joined = BTreeSet::from_iter(resumed.iter().flat_map(transactions::Resumed::partitions));
    let (mut rests, changes) = Box::pin(records::find(link, &journal, &joined)).await?;
    resumed.retain_mut(|known| {
        known
            .take_bases(link, (&journal, &rests))
            .map_err(|why| aborted.push((known.stored.name.clone(), why)))
            .is_ok()
    });
    let doubtful = doubtful(link, &journal);
    let (mut tails, mut undecided) = (ReplayedTails::new(), ReplayedTails::new());
    for (log @ (topic, index), rest) in &mut rests {
        rest.tail
            .unstable
            .abort(|producer| resumed.iter().all(|known| known.stored.source.producer != producer));
        let numbers = rest.tail.numbers();
        if link.has_manifests || doubtful.contains(log) {
            let decided = journal.decided(log).unwrap_or(0).clamp(numbers.start, numbers.end);
            undecided.entry(topic.clone()).or_default().insert(*index, decided..numbers.end);
        }
        tails.entry(topic.clone()).or_default().insert(*index, numbers);
    }
    let transactions = Vec::from_iter(resumed.iter().map(|known| known.stored.clone()));
    let replay = Replay {
        term: producers.term,
        from: link.source.id,
        to: link.target.id,
        landmark: link.target.landmark(),
        tails,
        undecided,
        transactions,
    };
    if !rests.is_empty() || !resumed.is_empty() {
        records::hide(link, &replay, &rests, changes).await?;
    }
    let continued =
        resumed.iter().filter(|known| known.is_open()).map(|known| known.stored.name.clone()).collect();
    Box::pin(transactions::begin(link, &resumed)).await?;
    Box::pin(records::pass_hidden(link, &replay, &mut rests)).await?;
    Box::pin(records::write(link, &journal, rests, &replay)).await?;
    Box::pin(transactions::write_owed(link, &journal)).await?;
    Box::pin(transactions::write_pending(link, &resumed, refused)).await?;
    Ok(Recovered { replay, aborted, continued })
}

/// The partitions with an open transaction that also writes to an unprotected topic. If the lost cluster has committed it, that part comes
/// back with the cluster. So these parts must come late too, and with them all of each transaction that shares a partition.
fn doubtful<'a>(link: &Link, journal: &'a Journal) -> BTreeSet<&'a TopicPartition> {
    let open = BTreeSet::from_iter(journal.beginnings().map(|((id, _), ..)| id));
    let (mut others, mut found) =
        (Vec::from_iter(open.iter().filter_map(|id| journal.transactions.get(id))), BTreeSet::new());
    while let Some(at) = others.iter().position(|known| {
        known.partitions.iter().any(|log| found.contains(log) || link.is_unprotected(&log.0))
    }) {
        found.extend(&others.swap_remove(at).partitions);
    }
    found
}

/// Divides work among [`REPLAY_WRITERS`] tasks.
async fn in_parallel<T, R: Send + 'static, F>(
    all: Vec<T>,
    work: impl Fn(Vec<T>) -> F,
) -> Result<Vec<R>, Fault>
where
    F: Future<Output = Result<R, Fault>> + Send + 'static,
{
    let (size, mut all, mut tasks, mut results) =
        (all.len().div_ceil(REPLAY_WRITERS), all.into_iter(), JoinSet::new(), Vec::new());
    while all.len() > 0 {
        tasks.spawn(work(all.by_ref().take(size).collect()));
    }
    while let Some(ended) = tasks.join_next().await {
        results.push(ended.map_err(|error| Fault::lasting(error.to_string()))??);
    }
    Ok(results)
}
