//! The writes of commits and deletions.

use crate::{
    kafka::{
        ByGroup, Call, CallError, Coordinators, PIPELINED, Side,
        admin::groups::{Commit, Commits},
    },
    replication::link::{Fault, Link},
};
use std::{collections::BTreeMap, sync::Arc};

/// Commits on one connection under one permit. A coordinator serves them one after another, and a switch waits only a second for them.
const AT_ONCE: usize = 16;
/// Stands for the deletion of a commit. Consumers take it for none.
pub(super) const DELETED: Commit = Commit { offset: -1, metadata: String::new() };

/// Further connections to the coordinators of a cluster, which many groups need. On one, fewer commits get through than thousands of groups make.
pub(super) struct Writers([Coordinators; PIPELINED / AT_ONCE - 1]);

impl Writers {
    /// Connects to nothing yet.
    pub(super) fn new(side: &Side) -> Self {
        Self(std::array::from_fn(|_| Coordinators::new(side)))
    }
}

/// Returns the coordinator's answer. If it refuses a deletion, which needs a further right, it gets [`DELETED`] as a commit.
pub(super) async fn write(
    coordinators: &mut Coordinators,
    link: &Link,
    group: &str,
    mut commits: Commits,
) -> Result<Result<(), CallError>, Fault> {
    let (side, mut admin) = coordinators.of(group).await?;
    let _writing = link.begin_write().await;
    let deleted =
        Vec::from_iter(commits.iter().filter(|(_, commit)| commit.offset < 0).map(|(log, _)| log.clone()));
    let placeholder = link.around.members.placeholder(&side.cluster.name, group);
    side.ask(async {
        if !deleted.is_empty() {
            match admin.delete_commits(group, &deleted).await {
                Ok(()) => commits.retain(|_, commit| commit.offset >= 0),
                Err(CallError::Code { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(if commits.is_empty() {
            Ok(())
        } else {
            admin.commit_in_parts(placeholder, group, &commits).await
        })
    })
    .await
}

/// Writes the commits of many groups without a member's name. Returns the groups whose coordinator has taken them.
/// `begin_write`: see [`Link::begin_write`].
///
/// Each group is on one connection, and all have ended when this returns. So no commit overtakes an older one.
pub(super) async fn write_each<F: Future>(
    coordinators: &mut Coordinators,
    Writers(further): &mut Writers,
    begin_write: impl Fn() -> F,
    commits: ByGroup<Commits>,
) -> Vec<Arc<str>> {
    let (mut rounds, mut taken) = (rounds(commits, |group| coordinators.node(group)).into_iter(), Vec::new());
    while let Some(first) = rounds.next() {
        let [second, third, fourth] = further.each_mut().map(|writer| {
            let round = rounds.next().unwrap_or_default();
            coordinators.hand_over(round.keys(), writer);
            Box::pin(write_round(writer, &begin_write, round))
        });
        let first = write_round(coordinators, &begin_write, first);
        let ended = tokio::join!(Box::pin(first), second, third, fourth);
        taken.extend(<[_; 4]>::from(ended).into_iter().flatten());
        further.iter_mut().for_each(|writer| coordinators.take_back(writer));
    }
    taken
}

/// Returns the groups whose coordinator has taken their commits.
async fn write_round<F: Future>(
    coordinators: &mut Coordinators,
    begin_write: &impl Fn() -> F,
    round: ByGroup<Commits>,
) -> Vec<Arc<str>> {
    if round.is_empty() {
        return Vec::new();
    }
    // A login can take longer than the permit lasts.
    let Ok(round) = coordinators.connect(round).await else { return Vec::new() };
    let _writing = begin_write().await;
    let answers = coordinators.call(Call::Write, round).await.unwrap_or_default();
    answers.into_iter().filter_map(|(group, answer)| answer.is_ok().then_some(group)).collect()
}

/// Divides the groups so that no round has more than [`AT_ONCE`] of one coordinator.
fn rounds<T>(groups: ByGroup<T>, node: impl Fn(&str) -> Option<i32>) -> Vec<ByGroup<T>> {
    let (mut rounds, mut counts) = (Vec::<ByGroup<T>>::new(), BTreeMap::<_, usize>::new());
    for (group, value) in groups {
        let count = counts.entry(node(&group)).or_default();
        let round = *count / AT_ONCE;
        *count += 1;
        rounds.resize_with(rounds.len().max(round + 1), ByGroup::new);
        rounds[round].insert(group, value);
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::limits::COPY_REQUEST;
    use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected};
    use pointsman_wire::ApiKey;
    use std::cell::Cell;
    use tokio::{sync::Barrier, time::timeout};

    #[tokio::test]
    async fn rounds_run_together_and_each_gets_its_permit_when_it_has_its_connections() {
        let (spec, permits) = (ClusterSpec::new("east", 1), Cell::new(0));
        let node = spec.base_node_id;
        let cluster = Cluster::start(spec).await.expect("a sandbox");
        cluster.create_topic("orders", 1, 1, &[]).expect("a topic");
        let side = Side::of_one_broker(node, cluster.addresses()[0].port());
        let (mut coordinators, mut writers) = (Coordinators::new(&side), Writers::new(&side));
        let commits = Commits::from([(("orders".into(), 0), Commit { offset: 5, metadata: String::new() })]);
        let groups = ByGroup::from_iter((0..PIPELINED).map(|at| (format!("g{at}").into(), commits.clone())));
        // A cluster creates its log of offsets at the first question.
        let known = async {
            for group in groups.keys() {
                while coordinators.committed(group).await.is_err() {}
            }
        };
        timeout(COPY_REQUEST, known).await.expect("each group has a coordinator");
        let all_rounds = Barrier::new(PIPELINED / AT_ONCE);
        let refuse_new_connections = || async {
            permits.set(permits.get() + 1);
            all_rounds.wait().await;
            let (api, action) = (ApiKey::API_VERSIONS.0, Action::Close);
            cluster.inject(Injected { api, broker: None, times: usize::MAX, action });
        };

        let writes = write_each(&mut coordinators, &mut writers, refuse_new_connections, groups);
        let taken = timeout(COPY_REQUEST, writes).await.expect("no round waits for another one");

        assert_eq!((taken.len(), permits.get()), (PIPELINED, PIPELINED / AT_ONCE));
        assert_eq!(coordinators.known().count(), PIPELINED);
    }

    #[test]
    fn coordinators_share_a_round_and_none_gets_too_much_in_it() {
        let of = |name: &'static str, count| (0..count).map(move |at| (format!("{name}{at}").into(), ()));
        let groups = ByGroup::from_iter(of("busy", 2 * AT_ONCE + 1).chain(of("quiet", 3)));

        let rounds = rounds(groups, |group| Some(group.starts_with("busy").into()));

        assert_eq!(Vec::from_iter(rounds.iter().map(ByGroup::len)), [AT_ONCE + 3, AT_ONCE, 1]);
    }
}
