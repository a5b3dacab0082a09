//! Polls the first offsets and the end offsets of all logs of a cluster, so that they are known when a switch needs
//! them.
//!
//! It has its own connections, and does not affect the health of brokers. Each broker has one request in flight at
//! most. If a broker leads many partitions, each poll covers the next [`OFFSETS_POLL`] of them, and as many of the lively ones.
//! On a large cluster with replication, a poll that nobody waits for covers at most half of them. First offsets are polled more slowly,
//! except on a standby.

mod final_ends;
mod policies;

use crate::{
    clock::Clock,
    kafka::{
        Admin, CallError, Connection,
        admin::offsets::{END, Offsets, START},
        client::asker::{Asker, FinalEnds, Wanted},
    },
    tasks::Tasks,
};
use pointsman_core::{
    Now, TopicPartition,
    cluster::{
        LogEndOffsets,
        topology::{NodeId, Topology, TopologyCell},
    },
    config::Address,
    limits::{MANY_PARTITIONS, OFFSETS_INTERVAL, OFFSETS_POLL},
};
use pointsman_socket::Dialer;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

/// Number of first offsets in a poll, unless one of them can show a loss of copies. They change slowly.
const STARTS_POLL: usize = OFFSETS_POLL / 10;
/// Polls that a sweep of a large cluster takes at least. Readiness has to notice a direct write or deletion on a standby within 4 s.
const LARGE_SWEEP: usize = 2;
/// The ends of no earlier round count for a switch.
const STEADY_ROUNDS: usize = 16;

/// The polling task. Dropping this ends it.
#[derive(Debug)]
pub(crate) struct Poller {
    asker: Asker,
    tasks: Tasks,
}

impl Drop for Poller {
    fn drop(&mut self) {
        self.tasks.stop.cancel();
    }
}

impl Poller {
    /// Starts the task. It follows the topology. `report` must not block.
    pub(crate) fn start(
        topology: Arc<TopologyCell>,
        ends: Arc<LogEndOffsets>,
        clock: Clock,
        dialer: Dialer,
        tasks: &Tasks,
        report: impl Fn(LeaderCheck) + Send + Sync + 'static,
    ) -> Self {
        let tasks = tasks.child();
        let (wanted, asked) = watch::channel(0);
        let (answered, done) = watch::channel(0);
        let (finals, asked_finals) = mpsc::unbounded_channel();
        let task = Task::new(topology, ends, clock, dialer);
        tasks.spawn(task.run(asked, answered, asked_finals, report));
        Self { asker: Asker::new(wanted, done, finals), tasks }
    }

    pub(crate) fn asker(&self) -> Asker {
        self.asker.clone()
    }
}

struct Task {
    topology: Arc<TopologyCell>,
    ends: Arc<LogEndOffsets>,
    clock: Clock,
    dialer: Dialer,
    /// Revision of the topology that `brokers` belongs to.
    revision: u64,
    tracks_all: bool,
    /// So many polls share the partitions of a broker while nobody waits for them.
    least_sweep: usize,
    brokers: BTreeMap<NodeId, Broker>,
    kept: HashMap<NodeId, (Address, Connection)>,
    /// When the last round began and ended, if it has read the ends of all logs.
    full_round: Option<(Now, Instant)>,
    /// The rounds in a row in which every leader of this topology has answered: when each began, and the reads of the ends before it.
    steady_rounds: VecDeque<(Now, i64)>,
    policies: policies::Policies,
}

/// Whether brokers lead the partitions that the topology assigns to them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LeaderCheck {
    /// Number of requested partitions, of brokers that answered.
    pub(crate) asked: usize,
    /// Number of these partitions that the broker does not lead.
    pub(crate) refused: usize,
}

/// The polls of one broker.
struct Broker {
    address: Address,
    /// The partitions that it leads. Those of a topic are adjacent.
    logs: Arc<[TopicPartition]>,
    /// Where the next poll begins.
    next_end: usize,
    next_start: usize,
    next_lively: usize,
}

/// The partitions in one poll of a broker.
struct Question {
    logs: Arc<[TopicPartition]>,
    ends: Range<usize>,
    starts: Range<usize>,
    /// Further ones whose ends are asked for.
    lively: Vec<TopicPartition>,
}

/// The response of a broker.
struct Answer {
    /// `None`: the question about the lively ones has failed.
    connection: Option<Connection>,
    ends: Offsets,
    starts: Offsets,
    lively: Offsets,
}

impl Broker {
    fn next_question(
        &mut self,
        least_sweep: usize,
        has_copies: bool,
        lively: &BTreeSet<Arc<str>>,
    ) -> Question {
        let part = |sweep| self.logs.len().div_ceil(sweep).min(OFFSETS_POLL);
        let many_starts = if has_copies { part(LARGE_SWEEP).max(STARTS_POLL) } else { STARTS_POLL };
        let ends = turn(&mut self.next_end, self.logs.len(), part(least_sweep));
        let starts = turn(&mut self.next_start, self.logs.len(), many_starts);
        let left_out = [&self.logs[..ends.start], &self.logs[ends.end..]];
        let topics = left_out.into_iter().flat_map(|logs| logs.chunk_by(|a, b| a.0 == b.0));
        let mut lively = Vec::from_iter(topics.filter(|logs| lively.contains(&logs[0].0)).flatten());
        let turn = turn(&mut self.next_lively, lively.len(), OFFSETS_POLL);
        let lively = Vec::from_iter(lively.drain(turn).cloned());
        Question { logs: self.logs.clone(), ends, starts, lively }
    }
}

impl Answer {
    /// It has a deadline of its own, so that a broker that is too slow for both still gets all of its partitions polled in turn.
    async fn add_lively(&mut self, logs: &[TopicPartition]) {
        let Some(mut connection) = self.connection.take_if(|_| !logs.is_empty()) else { return };
        let found = timeout(OFFSETS_INTERVAL, Admin::Broker(&mut connection).poll(logs, END)).await;
        if let Ok(Ok(found)) = found {
            (self.lively, self.connection) = (found, Some(connection));
        }
    }
}

impl Task {
    fn new(topology: Arc<TopologyCell>, ends: Arc<LogEndOffsets>, clock: Clock, dialer: Dialer) -> Self {
        Self {
            topology,
            ends,
            clock,
            dialer,
            revision: 0,
            tracks_all: false,
            least_sweep: 1,
            brokers: BTreeMap::new(),
            kept: HashMap::new(),
            full_round: None,
            steady_rounds: VecDeque::new(),
            policies: policies::Policies::default(),
        }
    }

    async fn run(
        mut self,
        mut asked: watch::Receiver<u64>,
        answered: watch::Sender<u64>,
        mut finals: mpsc::UnboundedReceiver<FinalEnds>,
        report: impl Fn(LeaderCheck),
    ) {
        loop {
            let (number, begun) = (*asked.borrow_and_update(), Instant::now());
            let is_requested = number > *answered.borrow();
            self.refresh();
            let mut next = tokio::select! {
                () = async {
                    report(self.round(is_requested).await);
                    answered.send_replace(number);
                    self.poll_policies().await;
                } => Some(begun + OFFSETS_INTERVAL),
                // A switch does not wait for a broker that is silent in this round.
                Some(wanted) = finals.recv() => self.answer(wanted, &mut finals).await,
            };
            while let Some(at) = next.take() {
                tokio::select! {
                    biased;
                    Some(wanted) = finals.recv() => next = self.answer(wanted, &mut finals).await,
                    wanted = asked.changed() => if wanted.is_err() { return },
                    () = sleep_until(at) => {}
                }
            }
        }
    }

    /// Returns when the next round begins; `None`: at once. A failover that avoids a long poll must not wait behind that round.
    async fn answer(
        &mut self,
        request: FinalEnds,
        further: &mut mpsc::UnboundedReceiver<FinalEnds>,
    ) -> Option<Instant> {
        let (mut open, mut next_round) = (VecDeque::from([(request, Asker::PATIENCE)]), None);
        while let Some(((wanted, mut reply), undisturbed)) = open.pop_front() {
            let is_short = matches!(&wanted, Wanted::Beside { .. });
            let is_patient = matches!(&wanted, Wanted::Fenced { .. } | Wanted::Extents { .. });
            // A failover must not wait behind a planned switch.
            let overtaking = async {
                sleep(undisturbed).await;
                further.recv().await
            };
            tokio::select! {
                biased;
                () = reply.closed(), if is_patient => {}
                ends = self.final_ends(wanted.clone()) => {
                    drop(reply.send(ends));
                    next_round = is_short.then(|| Instant::now() + OFFSETS_INTERVAL / 4);
                }
                Some(next) = overtaking, if is_patient => {
                    open.push_back(((wanted, reply), Duration::ZERO));
                    open.push_front((next, Asker::PATIENCE));
                }
            }
        }
        next_round
    }

    /// Asks a broker that has just answered which topics are compacted.
    async fn poll_policies(&mut self) {
        let (topology, now) = (self.topology.load(), self.clock.now());
        let Some(node) = self.kept.keys().next().copied() else { return };
        let wanted = self.policies.wanted((&topology, &self.ends), now);
        let Some((address, mut connection)) = self.kept.remove(&node) else { return };
        let poll = self.policies.poll(&mut connection, &wanted, (&topology, &self.ends), now);
        match timeout(OFFSETS_INTERVAL, poll).await {
            Ok(Ok(())) => drop(self.kept.insert(node, (address, connection))),
            Ok(Err(error)) => tracing::debug!(broker = %address, "no cleanup policies: {error}"),
            Err(_) => tracing::debug!(broker = %address, "no cleanup policies within {OFFSETS_INTERVAL:?}"),
        }
    }

    /// Adopts a new topology.
    fn refresh(&mut self) {
        let topology = self.topology.load();
        let has_same_scope =
            std::mem::replace(&mut self.tracks_all, self.ends.tracks_all()) == self.tracks_all;
        if topology.revision == self.revision && has_same_scope {
            return;
        }
        (self.revision, self.steady_rounds) = (topology.revision, VecDeque::new());
        let mut led = led(&topology, &self.ends);
        let before = std::mem::take(&mut self.brokers);
        for (node, broker) in topology.brokers.iter().filter(|(_, b)| b.listed) {
            let Some(logs) = led.remove(node) else { continue };
            let (next_end, next_start) = before.get(node).map_or((0, 0), |b| (b.next_end, b.next_start));
            let (address, logs) = (broker.address.clone(), logs.into());
            self.brokers.insert(*node, Broker { address, logs, next_end, next_start, next_lively: 0 });
        }
        let brokers = &self.brokers;
        let counts = || brokers.values().map(|broker| broker.logs.len());
        let is_large = self.tracks_all && counts().sum::<usize>() > MANY_PARTITIONS;
        self.least_sweep = if is_large { LARGE_SWEEP } else { 1 };
        self.ends.set_sweep(counts().max().unwrap_or(0).div_ceil(OFFSETS_POLL).max(self.least_sweep));
        self.kept.retain(|node, (address, _)| brokers.get(node).is_some_and(|b| b.address == *address));
        if !topology.topics.is_empty() {
            self.ends.retain(|topic| topology.topics.contains_key(topic));
        }
    }

    /// Asks every broker once. A broker that does not answer delays the others only until the deadline.
    async fn round(&mut self, is_requested: bool) -> LeaderCheck {
        // After a change or a failure, users of `polled` expect new ends of all partitions.
        let is_awaited = self.ends.take_awaited() || is_requested || self.steady_rounds.is_empty();
        let least_sweep = if is_awaited { 1 } else { self.least_sweep };
        let mut led = LeaderCheck::default();
        let (begun, mut complete) = (self.clock.now(), !self.brokers.is_empty());
        self.full_round = None;
        self.steady_rounds.drain(..self.steady_rounds.len().saturating_sub(STEADY_ROUNDS));
        let (reads, lively) = (self.ends.reads(), self.ends.take_lively());
        let mut asked = JoinSet::new();
        for (node, broker) in &mut self.brokers {
            let (node, address) = (*node, broker.address.clone());
            let question = broker.next_question(least_sweep, self.ends.has_copies(), &lively);
            let kept = self.kept.remove(&node).map(|(_, connection)| connection);
            let dialer = self.dialer.clone();
            asked.spawn(async move {
                let answer = async {
                    // A broken connection must not leave the ends unknown for another interval.
                    if kept.is_some()
                        && let Ok(answer) = ask(&address, &dialer, kept, &question).await
                    {
                        return Ok(answer);
                    }
                    ask(&address, &dialer, None, &question).await
                };
                // Many first offsets take as long as the ends.
                let deadline = OFFSETS_INTERVAL * if question.starts.len() > STARTS_POLL { 2 } else { 1 };
                let mut answer = timeout(deadline, answer).await;
                if let Ok(Ok(answer)) = &mut answer {
                    answer.add_lively(&question.lively).await;
                }
                (node, address, question, answer)
            });
        }
        while let Some(joined) = asked.join_next().await {
            let Ok((node, address, question, answer)) = joined else { continue };
            complete &= matches!(answer, Ok(Ok(_)));
            match answer {
                Ok(Ok(Answer { connection, ends, starts, lively })) => {
                    led.asked += question.ends.len();
                    led.refused += ends.refused;
                    let found = named(&question.logs[question.ends], &ends.found);
                    self.ends.take_ends(found.chain(named(&question.lively, &lively.found)));
                    self.ends.take_starts(named(&question.logs[question.starts], &starts.found));
                    self.kept.extend(connection.map(|connection| (node, (address, connection))));
                }
                Ok(Err(error)) => tracing::debug!(broker = %address, "no end offsets: {error}"),
                Err(_) => tracing::debug!(broker = %address, "no end offsets in time"),
            }
        }
        self.ends.end_round((begun, reads), self.clock.now());
        match complete && led.refused == 0 {
            true => self.steady_rounds.push_back((begun, reads)),
            false => self.steady_rounds.clear(),
        }
        if complete {
            self.ends.set_polled(begun);
            let all: usize = self.brokers.values().map(|broker| broker.logs.len()).sum();
            self.full_round = (led.asked == all && led.refused == 0).then(|| (begun, Instant::now()));
        }
        led
    }
}

/// The partitions by their leader, without internal topics.
fn led(topology: &Topology, ends: &LogEndOffsets) -> BTreeMap<NodeId, Vec<TopicPartition>> {
    let mut led: BTreeMap<NodeId, Vec<TopicPartition>> = BTreeMap::new();
    for topic in topology.topics.values().filter(|t| ends.tracks(&t.name)) {
        for (index, partition) in (0_i32..).zip(&topic.partitions).filter(|(_, p)| p.leader >= 0) {
            led.entry(partition.leader).or_default().push((topic.name.clone(), index));
        }
    }
    led
}

/// The next `many` of `all` partitions. After the last one it starts again.
fn turn(next: &mut usize, all: usize, many: usize) -> Range<usize> {
    let from = if *next < all && many < all { *next } else { 0 };
    let until = all.min(from + many);
    // Otherwise the poll after a new partition would cover only that one.
    *next = if until < all { until } else { 0 };
    from..until
}

/// The offsets that were found for these logs, each with its topic and partition.
fn named<'a>(
    logs: &'a [TopicPartition],
    found: &'a [(usize, i64)],
) -> impl Iterator<Item = (&'a Arc<str>, i32, i64)> {
    found.iter().map(|(number, offset)| (&logs[*number].0, logs[*number].1, *offset))
}

async fn ask(
    broker: &Address,
    dialer: &Dialer,
    kept: Option<Connection>,
    Question { logs, ends, starts, .. }: &Question,
) -> Result<Answer, CallError> {
    let mut connection = Connection::reopen(kept, dialer, broker, OFFSETS_INTERVAL).await?;
    let mut admin = Admin::Broker(&mut connection);
    let ends = admin.poll(&logs[ends.clone()], END).await?;
    let starts = admin.poll(&logs[starts.clone()], START).await?;
    Ok(Answer { connection: Some(connection), ends, starts, lively: Offsets::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected};
    use pointsman_wire::ApiKey;

    #[test]
    fn each_poll_of_a_large_broker_has_the_topics_that_grow_and_no_other_twice() {
        let topic = |number: usize| Arc::<str>::from(format!("t{number}"));
        let logs = (0..3 * OFFSETS_POLL).map(|number| (topic(number), 0)).collect();
        let address = "127.0.0.1:1".parse().expect("an address");
        let mut broker = Broker { address, logs, next_end: 0, next_start: 0, next_lively: 0 };
        let (ends, written, behind) =
            (LogEndOffsets::default(), topic(OFFSETS_POLL), topic(2 * OFFSETS_POLL));
        ends.note_batch(Some((&written, 0)), 1);
        ends.note_lively(&behind);

        let further = [(); 3].map(|()| broker.next_question(1, false, &ends.take_lively()).lively);

        assert_eq!(further, [vec![(written.clone(), 0), (behind, 0)], vec![], vec![(written, 0)]]);
    }

    #[test]
    fn two_polls_have_all_first_offsets_only_where_they_can_show_a_loss_of_copies() {
        let logs = (0..).take(OFFSETS_POLL).map(|index| ("orders".into(), index)).collect();
        let address = "127.0.0.1:1".parse().expect("an address");
        let mut broker = Broker { address, logs, next_end: 0, next_start: 0, next_lively: 0 };

        let starts = [true, true, false]
            .map(|has_copies| broker.next_question(1, has_copies, &BTreeSet::new()).starts);

        assert_eq!(starts, [0..OFFSETS_POLL / 2, OFFSETS_POLL / 2..OFFSETS_POLL, 0..STARTS_POLL]);
    }

    #[tokio::test]
    async fn a_poll_of_a_large_cluster_covers_all_partitions_only_if_somebody_may_wait_for_it() {
        const HALF: usize = MANY_PARTITIONS;
        let cluster = Cluster::start(ClusterSpec::new("east", 1)).await.expect("a sandbox");
        cluster.create_topic("orders", 2 * HALF, 1, &[]).expect("a topic");
        let address = cluster.addresses()[0].to_string().parse().expect("an address");
        let mut task = Task::new(Arc::default(), Arc::default(), Clock::start(), Dialer::default());
        let mut connection =
            Connection::open(&task.dialer, &address, OFFSETS_INTERVAL).await.expect("a broker");
        let observation = Admin::Broker(&mut connection).observe(None).await.expect("metadata");
        task.topology.merge(&observation, Now::ZERO);
        let mut asked = Vec::new();

        // Twice without replication; after that change; twice at rest; for a lane; at rest; on request.
        for round in [0, 0, 1, 2, 3, 4, 5, 6] {
            match round {
                1 => task.ends.track_all(),
                4 => task.ends.note_awaited(),
                _ => {}
            }
            task.refresh();
            asked.push(task.round(round == 6).await.asked / HALF);
        }

        assert_eq!(asked, [2, 2, 2, 1, 1, 2, 1, 2]);
    }

    #[tokio::test]
    async fn a_read_that_is_overtaken_gets_its_ends_afterwards() {
        const PARTITIONS: usize = 3 * OFFSETS_POLL + 1;
        let cluster = Cluster::start(ClusterSpec::new("east", 1)).await.expect("a sandbox");
        cluster.create_topic("orders", PARTITIONS, 1, &[]).expect("a topic");
        let address = cluster.addresses()[0].to_string().parse().expect("an address");
        let mut task = Task::new(Arc::default(), Arc::default(), Clock::start(), Dialer::default());
        let mut connection =
            Connection::open(&task.dialer, &address, OFFSETS_INTERVAL).await.expect("a broker");
        let observation = Admin::Broker(&mut connection).observe(None).await.expect("metadata");
        task.topology.merge(&observation, Now::ZERO);
        // Each of the four requests is in time, and together they outlast the patience.
        let (api, action) = (ApiKey::LIST_OFFSETS.0, Action::Delay(Asker::PATIENCE * 11 / 40));
        cluster.inject(Injected { api, broker: None, times: 4, action });
        let [(slow, mut slow_ends), (quick, _quick_ends)] = [(); 2].map(|()| tokio::sync::oneshot::channel());
        let (finals, mut further) = mpsc::unbounded_channel();
        finals.send((Wanted::Appended, quick)).expect("an open channel");

        task.answer((Wanted::Fenced { idle: BTreeSet::new(), reads: 0 }, slow), &mut further).await;

        assert!(slow_ends.try_recv().is_ok());
    }

    #[tokio::test]
    async fn a_failed_question_about_lively_partitions_leaves_the_other_ends() {
        let cluster = Cluster::start(ClusterSpec::new("east", 1)).await.expect("a sandbox");
        cluster.create_topic("orders", 2, 1, &[]).expect("a topic");
        let address = cluster.addresses()[0].to_string().parse().expect("an address");
        let (logs, lively) = ([("orders".into(), 0)].into(), vec![("orders".into(), 1)]);
        let question = Question { logs, ends: 0..1, starts: 0..1, lively };
        let mut found = Vec::new();

        for fails in [false, true] {
            let mut answer = ask(&address, &Dialer::default(), None, &question).await.expect("an answer");
            if fails {
                let (api, action) = (ApiKey::LIST_OFFSETS.0, Action::Close);
                cluster.inject(Injected { api, broker: None, times: 1, action });
            }
            answer.add_lively(&question.lively).await;
            found.push((answer.ends.found.len(), answer.lively.found.len(), answer.connection.is_some()));
        }

        assert_eq!(found, [(1, 1, true), (1, 0, false)]);
    }

    #[test]
    fn a_broker_with_many_partitions_is_asked_for_all_of_them_in_turn() {
        let mut next = 0;
        let mut turns = Vec::new();
        for _ in 0..4 {
            turns.push(turn(&mut next, 12, 5));
        }
        assert_eq!(turns, [0..5, 5..10, 10..12, 0..5]);
        assert_eq!(turn(&mut next, 3, 5), 0..3, "after partitions have gone");
        assert_eq!(turn(&mut next, 4, 5), 0..4, "after a partition was added");
        assert_eq!(turn(&mut next, 0, 5), 0..0);
    }
}
