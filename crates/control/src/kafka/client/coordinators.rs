//! The group coordinators of one cluster. For many groups all are asked at once, with pipelined requests.

use super::{brokers::Brokers, fault::Fault, side::Side};
use crate::kafka::{Admin, CallError, admin::groups::Commits};
use std::{collections::BTreeMap, sync::Arc};

/// Requests in flight to one broker. They must fit into the buffers of a connection.
pub(crate) const PIPELINED: usize = 64;
/// More groups than these are read in one request. A broker serves the requests of a connection one after another.
const READ_APART: usize = 16;
/// Groups in such a request at most. Round trips decide how long a read of all groups takes.
const TOGETHER: usize = 16 * PIPELINED;
/// Coordinators that are remembered.
const KNOWN: usize = 100_000;

pub(crate) type ByGroup<T> = BTreeMap<Arc<str>, T>;

/// The coordinators of one cluster.
pub(crate) struct Coordinators {
    pub(crate) brokers: Brokers,
    /// The connections of [`Self::call`].
    pipelined: Brokers,
    nodes: ByGroup<i32>,
}

#[derive(Clone, Copy)]
pub(crate) enum Call {
    /// With `true`, offsets of an unfinished transaction are an error.
    Read(bool),
    Write,
}

impl Coordinators {
    pub(crate) fn new(side: &Side) -> Self {
        Self { brokers: Brokers::new(side), pipelined: Brokers::new(side), nodes: BTreeMap::new() }
    }

    /// The coordinator of a group. It is looked up unless it is known.
    pub(crate) async fn of(&mut self, group: &str) -> Result<(&Side, Admin<'_>), Fault> {
        if !self.knows(group) {
            self.nodes.insert(group.into(), self.brokers.find_coordinator(group).await?);
        }
        self.brokers.admin(self.nodes[group]).await
    }

    /// The groups whose coordinator is known.
    pub(crate) fn known(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(|group| &**group)
    }

    pub(crate) fn knows(&self, group: &str) -> bool {
        self.nodes.contains_key(group)
    }

    /// The coordinator of a group, if it is known.
    pub(crate) fn node(&self, group: &str) -> Option<i32> {
        self.nodes.get(group).copied()
    }

    pub(crate) fn forget(&mut self, group: &str) {
        self.nodes.remove(group);
    }

    /// Hands what is known of these groups to the coordinators of the same cluster that have other connections.
    pub(crate) fn hand_over<'a>(&mut self, groups: impl Iterator<Item = &'a Arc<str>>, to: &mut Self) {
        to.nodes.extend(groups.filter_map(|group| self.nodes.remove_entry(group)));
    }

    /// Undoes [`Self::hand_over`].
    pub(crate) fn take_back(&mut self, from: &mut Self) {
        self.nodes.extend(std::mem::take(&mut from.nodes));
    }

    /// All groups that can have offsets. It stops at the first fault.
    pub(crate) async fn list(&mut self) -> Result<Vec<Arc<str>>, Fault> {
        self.nodes.clear();
        for node in self.brokers.side.nodes() {
            self.list_on(node).await?;
        }
        Ok(self.nodes.keys().cloned().collect())
    }

    /// Makes those the [known](Self::known) groups. After a fault it knows those of the other brokers.
    pub(crate) async fn refresh(&mut self) -> Result<(), Fault> {
        self.nodes.clear();
        let mut outcome = Ok(());
        for node in self.brokers.side.nodes() {
            let listed = self.list_on(node).await;
            outcome = outcome.and(listed);
        }
        outcome
    }

    async fn list_on(&mut self, node: i32) -> Result<(), Fault> {
        let (side, mut admin) = self.brokers.admin(node).await?;
        let groups = side.ask(admin.groups()).await?.into_iter().filter(|(_, kind)| kind != "share");
        self.nodes.extend(groups.map(|(group, _)| (group.into(), node)));
        Ok(())
    }

    /// Without the commits that stand for a deletion.
    pub(crate) async fn committed(&mut self, group: &str) -> Result<Commits, Fault> {
        let (side, mut admin) = self.of(group).await?;
        let mut all = side.ask(admin.committed(group)).await?;
        all.retain(|_, commit| commit.offset >= 0);
        Ok(all)
    }

    /// The same for many groups. Those with a fault are left out.
    pub(crate) async fn committed_each(
        &mut self,
        groups: impl Iterator<Item = Arc<str>>,
    ) -> ByGroup<Commits> {
        let mut asked = ByGroup::new();
        asked.extend(groups.map(|group| (group, Commits::new())));
        let mut found = ByGroup::new();
        for (group, answer) in self.call(Call::Read(false), asked).await.unwrap_or_default() {
            let Ok(mut commits) = answer else { continue };
            commits.retain(|_, commit| commit.offset >= 0);
            found.insert(group, commits);
        }
        found
    }

    pub(crate) async fn read(
        &mut self,
        groups: &[Arc<str>],
        only_stable: bool,
    ) -> Result<ByGroup<Commits>, Fault> {
        let asked = groups.iter().map(|group| (group.clone(), Commits::new())).collect();
        let answers = self.call(Call::Read(only_stable), asked).await?;
        answers
            .into_iter()
            .map(|(group, answer)| Ok((group, self.brokers.side.part(Some(answer))?)))
            .collect()
    }

    /// Connects to the coordinators of these groups, so that a [call](Self::call) only has to write. Returns those for which that succeeds.
    pub(crate) async fn connect(&mut self, mut groups: ByGroup<Commits>) -> Result<ByGroup<Commits>, Fault> {
        self.find(groups.keys().cloned().collect()).await?;
        let mut nodes = BTreeMap::new();
        nodes.extend(groups.keys().filter_map(|group| Some((self.node(group)?, ()))));
        let mut logins = self.pipelined.fan_out(nodes, |mut brokers, node, ()| async move {
            let failed = brokers.connection(node).await.is_err().then_some(node);
            (brokers, failed)
        });
        while let Some(ended) = logins.next().await {
            if let Ok(Some(failed)) = ended {
                self.nodes.retain(|_, node| *node != failed);
            }
        }
        groups.retain(|group, _| self.nodes.contains_key(group));
        Ok(groups)
    }

    pub(crate) async fn call(
        &mut self,
        call: Call,
        groups: ByGroup<Commits>,
    ) -> Result<ByGroup<Result<Commits, CallError>>, Fault> {
        self.find(groups.keys().cloned().collect()).await?;
        let (mut by_node, mut found) = (BTreeMap::<i32, Vec<_>>::new(), ByGroup::new());
        // Only a coordinator that answers is remembered.
        for (group, commits) in groups {
            by_node.entry(self.nodes.remove(&group).unwrap_or(-1)).or_default().push((group, commits));
        }
        let mut calls = self.pipelined.fan_out(by_node, |mut brokers, node, groups| async move {
            let answers = call_one(&mut brokers, node, call, &groups).await;
            if answers.is_err() {
                // A commit in flight must not arrive after a newer one.
                brokers.close();
            }
            (brokers, (answers, node, groups))
        });
        // Every broker answers first, so that no commit is in flight when this returns.
        let mut outcome = Ok(());
        while let Some(ended) = calls.next().await {
            let (answers, node, groups) = ended.map_err(|error| Fault::transient(error.to_string()))?;
            let answers = answers.map_err(|fault| outcome = Err(fault)).unwrap_or_default();
            for ((group, _), answer) in groups.into_iter().zip(answers) {
                self.nodes.extend(answer.is_ok().then(|| (group.clone(), node)));
                found.insert(group, answer);
            }
        }
        outcome.map(|()| found)
    }

    /// Commits in the name of a group's placeholder.
    pub(crate) async fn write_as(
        &mut self,
        placeholder: pointsman_core::failover::Placeholder,
        group: &str,
        commits: &Commits,
    ) -> Result<(), Fault> {
        let (side, mut admin) = self.of(group).await?;
        side.ask(admin.commit_in_parts(Some(placeholder), group, commits)).await
    }

    /// Removes the members that a group has left on a cluster that was active. Only they could commit there.
    pub(crate) async fn remove_members(&mut self, group: &str) -> Result<(), Fault> {
        let (side, mut admin) = self.of(group).await?;
        let Some(found) = side.members(&mut admin, group).await? else { return Ok(()) };
        side.ask(admin.remove_from_standby(&side.cluster.name, &found)).await
    }

    async fn find(&mut self, mut groups: Vec<Arc<str>>) -> Result<(), Fault> {
        if self.nodes.len() > KNOWN.max(groups.len()) {
            self.nodes.clear();
        }
        groups.retain(|group| !self.nodes.contains_key(group));
        for some in groups.chunks(TOGETHER).filter(|some| some.len() > PIPELINED) {
            let (side, connection) = self.brokers.connection(self.brokers.side.controller()).await?;
            let Some(nodes) = side.ask(connection.coordinators_together(some)).await? else { break };
            self.nodes.extend(some.iter().cloned().zip(nodes));
        }
        groups.retain(|group| !self.nodes.contains_key(group));
        for some in groups.chunks(PIPELINED) {
            let (side, connection) = self.brokers.connection(self.brokers.side.controller()).await?;
            self.nodes.extend(some.iter().cloned().zip(side.ask(connection.coordinators(some)).await?));
        }
        Ok(())
    }
}

async fn call_one(
    brokers: &mut Brokers,
    node: i32,
    call: Call,
    groups: &[(Arc<str>, Commits)],
) -> Result<Vec<Result<Commits, CallError>>, Fault> {
    let mut answers = Vec::new();
    match call {
        Call::Read(only_stable) => {
            let names = Vec::from_iter(groups.iter().map(|(group, _)| group.clone()));
            for many in names.chunks(TOGETHER).take_while(|many| many.len() > PIPELINED) {
                let (side, connection) = brokers.connection(node).await?;
                let read = side.ask(connection.committed_together(many, only_stable)).await?;
                let Some(read) = read else { break };
                answers.extend(read);
            }
            for some in names[answers.len()..].chunks(PIPELINED) {
                answers.extend(read_some(brokers, node, some, only_stable).await?);
            }
        }
        Call::Write => {
            let (side, connection) = brokers.connection(node).await?;
            for some in groups.chunks(PIPELINED) {
                let done = side.ask(connection.commit_all(some)).await?;
                answers.extend(done.into_iter().map(|done| done.map(|()| Commits::new())));
            }
        }
    }
    Ok(answers)
}

async fn read_some(
    brokers: &mut Brokers,
    node: i32,
    groups: &[Arc<str>],
    only_stable: bool,
) -> Result<Vec<Result<Commits, CallError>>, Fault> {
    if groups.len() > READ_APART {
        let (side, connection) = brokers.connection(node).await?;
        if let Some(answers) = side.ask(connection.committed_together(groups, only_stable)).await? {
            return Ok(answers);
        }
    }
    let (side, connection) = brokers.connection(node).await?;
    side.ask(connection.committed_all(groups, only_stable)).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::admin::groups::Commit;
    use pointsman_core::limits::{COPY_REQUEST, MAX_CONTROL_RESPONSE};
    use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected};
    use pointsman_wire::{ApiKey, Struct, Value};
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    use tokio::time::timeout;

    /// Reads so many groups with different commits, and returns the number of requests. `alter` gets the groups of each response.
    async fn requests(spec: ClusterSpec, groups: usize, alter: fn(&mut Vec<Value>)) -> usize {
        let node = spec.base_node_id;
        let cluster = Cluster::start(spec).await.expect("a sandbox");
        cluster.create_topic("orders", 1, 1, &[]).expect("a topic");
        let mut coordinators = Coordinators::new(&Side::of_one_broker(node, cluster.addresses()[0].port()));
        let commits =
            |offset| Commits::from([(("orders".into(), 0), Commit { offset, metadata: String::new() })]);
        let written = ByGroup::from_iter((0..).take(groups).map(|at| (format!("g{at}").into(), commits(at))));
        // A cluster creates its log of offsets at the first question.
        let write = async {
            let is_done = |answers: ByGroup<Result<Commits, CallError>>| answers.values().all(Result::is_ok);
            while !coordinators.call(Call::Write, written.clone()).await.is_ok_and(is_done) {}
        };
        timeout(COPY_REQUEST, write).await.expect("each group has a coordinator");
        let count = Arc::new(AtomicUsize::new(0));
        let counted = count.clone();
        let action = Action::Alter(Arc::new(move |answer: &mut Struct| {
            counted.fetch_add(1, SeqCst);
            answer.array_mut("Groups").into_iter().for_each(alter);
        }));
        cluster.inject(Injected { api: ApiKey::OFFSET_FETCH.0, broker: None, times: usize::MAX, action });

        let read = coordinators.read(&Vec::from_iter(written.keys().cloned()), true).await;

        assert_eq!(read.ok(), Some(written));
        count.load(SeqCst)
    }

    fn east() -> ClusterSpec {
        ClusterSpec::new("east", 1)
    }

    #[tokio::test]
    async fn many_groups_share_a_request_in_any_order_and_few_do_not() {
        assert_eq!(requests(east(), 2 * TOGETHER + PIPELINED, |groups| groups.reverse()).await, 3);
        assert_eq!(requests(east(), READ_APART, |_| ()).await, READ_APART);
    }

    #[tokio::test]
    async fn groups_are_read_apart_from_an_old_broker_and_after_an_incomplete_or_too_large_response() {
        let enlarge = |groups: &mut Vec<Value>| {
            let padding = Struct::new().with("GroupId", &*"x".repeat(16 << 10));
            groups.extend(std::iter::repeat_n(Value::from(padding), MAX_CONTROL_RESPONSE / (16 << 10)));
        };

        assert_eq!(requests(ClusterSpec { has_topic_ids: false, ..east() }, 20, |_| ()).await, 20);
        assert_eq!(requests(east(), 20, |groups| groups.truncate(19)).await, 1 + 20);
        assert_eq!(requests(east(), 20, enlarge).await, 1 + 20);
        assert_eq!(requests(east(), 2 * PIPELINED, |groups| groups.truncate(PIPELINED)).await, 1 + 2);
    }

    #[tokio::test]
    async fn many_groups_share_the_search_for_their_coordinators() {
        let spec = east();
        let node = spec.base_node_id;
        let cluster = Cluster::start(spec).await.expect("a sandbox");
        let mut coordinators = Coordinators::new(&Side::of_one_broker(node, cluster.addresses()[0].port()));
        // A cluster creates its log of offsets at the first question.
        let first = async { while coordinators.find(vec!["first".into()]).await.is_err() {} };
        timeout(COPY_REQUEST, first).await.expect("a coordinator");
        let count = Arc::new(AtomicUsize::new(0));
        let counted = count.clone();
        let action = Action::Alter(Arc::new(move |_: &mut Struct| _ = counted.fetch_add(1, SeqCst)));
        cluster.inject(Injected { api: ApiKey::FIND_COORDINATOR.0, broker: None, times: usize::MAX, action });
        let groups = Vec::from_iter((0..TOGETHER + 2).map(|at| Arc::from(format!("g{at}"))));

        coordinators.find(groups.clone()).await.expect("all coordinators");

        assert!(groups.iter().all(|group| coordinators.node(group) == Some(node)));
        assert_eq!(count.load(SeqCst), 1 + 2);
    }
}
