//! Reads what has changed on the active cluster since the last round: batches, producers, members and commits.

use super::judge::{Listed, Sample, Subject};
use crate::{
    clock::Clock,
    handle::served::ServedChain,
    kafka::{
        Admin, CallError, Connection, Side,
        admin::{
            groups::{Commits, Group},
            offsets::END,
        },
    },
};
use pointsman_core::{
    TopicPartition,
    access::reserved,
    cluster::{LogEndOffsets, forwarded::Fingerprint, topology::is_cluster_local},
    limits::{DIRECT_BYTES, DIRECT_ROUND, DIRECT_SUSPECTS, DIRECT_WINDOW, FORWARDED_KEPT},
    log::{Stamp, copy::Fetched},
    producers::producer_ids::ProducerIds,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::Arc,
};
use tokio::{task::JoinSet, time::timeout};

/// The commits of more groups are read with one request, if the broker can answer that.
const ASKED_SINGLY: usize = 20;

#[derive(Default)]
pub(super) struct Sampler {
    brokers: BTreeMap<i32, Broker>,
    rounds: usize,
}

/// What one broker had in the last round.
#[derive(Default)]
struct Broker {
    connection: Option<Connection>,
    ends: BTreeMap<TopicPartition, i64>,
    /// [`LogEndOffsets::reads`] at that time.
    reads: i64,
    /// Those that had grown since the round before.
    growing: BTreeSet<TopicPartition>,
    /// For partitions that grow too fast to read: each producer with its epoch and sequence.
    producers: BTreeMap<TopicPartition, BTreeSet<(i64, i16, i32)>>,
    /// For groups without members: the sum of their offsets without a stamp.
    commits: BTreeMap<Arc<str>, i128>,
}

/// What a round looks at.
struct Scope {
    side: Side,
    topics: BTreeSet<Arc<str>>,
    round: usize,
    /// Otherwise the cluster may have other tenants.
    has_all_topics: bool,
}

impl Sampler {
    pub(super) async fn sample(&mut self, chain: &ServedChain) -> Sample {
        let topology = chain.active.cluster.topology.load();
        let topics = topology.topics.keys().filter(|topic| (chain.serves)(topic)).cloned().collect();
        let has_all_topics =
            topology.topics.keys().all(|topic| (chain.serves)(topic) || is_cluster_local(topic));
        let scope =
            Arc::new(Scope { side: chain.active.clone(), topics, has_all_topics, round: self.rounds });
        let (mut asked, mut known, mut all) = (JoinSet::new(), take(&mut self.brokers), Sample::default());
        self.rounds += 1;
        for node in chain.active.nodes() {
            let (mut broker, scope) = (known.remove(&node).unwrap_or_default(), scope.clone());
            asked.spawn(async move {
                let sample = timeout(DIRECT_ROUND, Box::pin(broker.sample(node, &scope))).await;
                Some((node, sample.ok()?.ok()?, broker))
            });
        }
        for answer in asked.join_all().await {
            all.is_partial |= answer.is_none();
            let Some((node, sample, broker)) = answer else { continue };
            self.brokers.insert(node, broker);
            all.writes.extend(
                sample
                    .writes
                    .into_iter()
                    .take(DIRECT_SUSPECTS * DIRECT_WINDOW / topology.brokers.len().max(1)),
            );
            let members = sample.members.into_iter();
            all.members.extend(
                members
                    .map(|member| Listed { is_of_known_group: chain.groups.knows(&member.group), ..member }),
            );
        }
        all
    }
}

impl Scope {
    /// A part of many things. It stays for two rounds, so that they can be compared.
    fn window<T>(&self, mut all: Vec<T>) -> Vec<T> {
        let first = (self.round / 2 * DIRECT_WINDOW).checked_rem(all.len()).unwrap_or(0);
        all.rotate_left(first);
        all.truncate(DIRECT_WINDOW);
        all
    }

    /// A group that reads only other topics, or the cluster's own, loses nothing at a switch.
    fn concerns(&self, group: &Group) -> bool {
        let mut read = group.members.iter().flat_map(|member| member.assignment.iter().flatten());
        let is_of_cluster =
            group.topics().next().is_some() && group.topics().all(|topic| is_cluster_local(topic));
        group.members.is_empty()
            || (self.has_all_topics && !is_of_cluster)
            || read.any(|(topic, _)| self.topics.contains(topic.as_str()))
    }
}

impl Broker {
    async fn sample(&mut self, node: i32, scope: &Scope) -> Result<Sample, CallError> {
        let (topology, mut sample) = (scope.side.cluster.topology.load(), Sample::default());
        let address = topology.address(node).ok_or(CallError::Refused)?;
        let mut connection =
            Connection::reopen(self.connection.take(), &scope.side.dialer, address, DIRECT_ROUND).await?;
        let led = Vec::from_iter(scope.topics.iter().filter_map(|name| topology.topics.get(name)).flat_map(
            |topic| {
                let led = (0..).zip(&topic.partitions).filter(move |(_, partition)| partition.leader == node);
                led.map(|(index, _)| (topic.name.clone(), index))
            },
        ));
        let empty = members(&mut connection, scope, &mut sample).await?;
        let mut commits = None;
        if empty.len() > ASKED_SINGLY {
            commits = connection.committed_together(&empty, false).await?;
            connection =
                Connection::reopen(Some(connection), &scope.side.dialer, address, DIRECT_ROUND).await?;
        }
        let commits = match commits {
            Some(commits) => commits,
            None => connection.committed_all(&empty, false).await?,
        };
        self.compare_commits(empty.iter().zip(commits), scope, &mut sample);
        if !led.is_empty() {
            self.writers(Admin::Broker(&mut connection), &led, scope, &mut sample).await?;
        }
        self.connection = Some(connection);
        Ok(sample)
    }

    async fn writers(
        &mut self,
        mut admin: Admin<'_>,
        led: &[TopicPartition],
        scope: &Scope,
        sample: &mut Sample,
    ) -> Result<(), CallError> {
        let (before, producers) = (take(&mut self.ends), take(&mut self.producers));
        let (quiet, asked) = self.sort_out_quiet(led, &before, &scope.side.cluster.ends);
        let found = admin.poll(&asked, END).await?.found;
        self.ends =
            quiet.into_iter().chain(found.into_iter().map(|(at, end)| (asked[at].clone(), end))).collect();
        let grown = Vec::from_iter(before.into_iter().filter(|(log, end)| self.ends.get(log) > Some(end)));
        let growing =
            std::mem::replace(&mut self.growing, grown.iter().map(|(log, _)| log.clone()).collect());
        let mut grown = scope.window(grown);
        grown.sort();
        let Ok(count @ 1..) = i32::try_from(grown.len()) else { return Ok(()) };
        let ([each, all], mut unread) = (DIRECT_BYTES, Vec::new());
        let mut answers = admin.fetch(&grown, [each.min(all / count), all], false).await?;
        for (log, _) in grown {
            let fetched = answers.remove(&log).and_then(Result::ok).map(Fetched::from).unwrap_or_default();
            // A high watermark that has stood still releases batches whose fingerprints have expired.
            let since_ms = (!growing.contains(&log))
                .then(|| i128::from(Clock::unix_ms()) - i128::from(FORWARDED_KEPT.as_secs()) * 500);
            let (suspects, read) = suspects(&log, &fetched, self.ends[&log], since_ms);
            sample.writes.extend(suspects.into_iter().map(|prints| (Subject::Topic(log.0.clone()), prints)));
            unread.extend((read < self.ends[&log]).then_some(log));
        }
        self.producers = admin.sequences(&unread, DIRECT_SUSPECTS).await?;
        for (log, present) in &self.producers {
            let moved = present.difference(producers.get(log).unwrap_or(present));
            sample.writes.extend(
                moved.filter_map(|(id, ..)| Some((Subject::Topic(log.0.clone()), of_producer(*id)?))),
            );
        }
        Ok(())
    }

    /// Among many partitions: those with their ends that a later poll has found unchanged, and the others.
    fn sort_out_quiet(
        &mut self,
        led: &[TopicPartition],
        before: &BTreeMap<TopicPartition, i64>,
        polled: &LogEndOffsets,
    ) -> (Vec<(TopicPartition, i64)>, Vec<TopicPartition>) {
        let reads = std::mem::replace(&mut self.reads, polled.reads());
        let (mut quiet, mut others) = (Vec::new(), Vec::new());
        for log in led {
            let is_unchanged = |end: &&i64| polled.end_after(&log.0, log.1, reads) == Some(**end);
            match before.get(log).filter(|_| led.len() > DIRECT_WINDOW).filter(is_unchanged) {
                Some(end) => quiet.push((log.clone(), *end)),
                None => others.push(log.clone()),
            }
        }
        (quiet, others)
    }

    fn compare_commits<'a>(
        &mut self,
        groups: impl Iterator<Item = (&'a Arc<str>, Result<Commits, CallError>)>,
        scope: &Scope,
        sample: &mut Sample,
    ) {
        let before = take(&mut self.commits);
        for (group, commits) in groups {
            let Ok(mut commits) = commits else { continue };
            commits.retain(|(topic, _), commit| {
                scope.topics.contains(topic) && Stamp::take(&mut commit.metadata).is_none()
            });
            let sum = commits.values().map(|commit| i128::from(commit.offset)).sum();
            if before.get(group).is_some_and(|before| *before < sum) {
                sample.writes.push((Subject::Commits(group.clone()), [Fingerprint::of_commits(group); 3]));
            }
            self.commits.insert(group.clone(), sum);
        }
    }
}

/// Adds the members of a broker's groups to the sample. Returns the groups without members that this round looks at.
async fn members(
    connection: &mut Connection,
    scope: &Scope,
    sample: &mut Sample,
) -> Result<Vec<Arc<str>>, CallError> {
    let mut groups = Admin::Broker(connection).described_groups().await?;
    groups.retain(|group| !reserved::is_group(&group.id) && scope.concerns(group));
    let (empty, running): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| group.members.is_empty());
    for Group { id, state, members, .. } in running {
        let group = Arc::<str>::from(id);
        sample.members.extend(members.into_iter().filter(|member| !member.is_placeholder()).map(|member| {
            Listed {
                print: Fingerprint::of_member(&group, &member.id),
                group: group.clone(),
                host: member.host.trim_start_matches('/').into(),
                client_id: member.client_id,
                is_static: member.instance_id.is_some(),
                is_joining: state.ends_with("Rebalance"),
                is_of_known_group: false,
            }
        }));
    }
    Ok(scope.window(empty.into_iter().map(|group| group.id.into()).collect()))
}

/// The fingerprints of the batches before `end` and from a time on, and the offset up to which they go.
fn suspects(
    (topic, index): &TopicPartition,
    fetched: &Fetched,
    end: i64,
    since_ms: Option<i128>,
) -> (BTreeSet<[Fingerprint; 3]>, i64) {
    const DELETE_HORIZON: i16 = 1 << 6;
    let (mut found, mut read) = (BTreeSet::new(), 0);
    for batch in fetched.batches().unwrap_or_default() {
        let header = &batch.header;
        let is_compacted =
            header.records_count <= header.last_offset_delta || header.attributes & DELETE_HORIZON != 0;
        if header.base_offset >= end || found.len() >= DIRECT_SUSPECTS {
            break;
        }
        read = batch.end();
        if Some(batch.timestamp().into()) < since_ms {
            continue;
        }
        if header.producer_id < 0 && !is_compacted {
            found.insert(Fingerprint::of_batch((topic, *index), header, batch.bytes));
        } else if !header.is_control() {
            found.extend(of_producer(header.producer_id));
        }
    }
    (found, read)
}

/// `None`: only Pointsman uses such an id.
fn of_producer(id: i64) -> Option<[Fingerprint; 3]> {
    ProducerIds::is_real(id).then(|| [Fingerprint::of_producer(id); 3])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn among_many_partitions_only_those_are_asked_that_no_later_poll_has_found_unchanged() {
        let (topic, polled, mut broker) =
            (Arc::<str>::from("orders"), LogEndOffsets::default(), Broker::default());
        let led = Vec::from_iter((0..).take(DIRECT_WINDOW + 1).map(|index| (topic.clone(), index)));
        let before = BTreeMap::from_iter(led.iter().skip(1).map(|log| (log.clone(), 5)));
        polled.take_ends(led.iter().map(|(topic, index)| (topic, *index, 5)));
        broker.sort_out_quiet(&led, &before, &polled);
        // Partition 0 is new, 1 has grown, and the poll has missed 2.
        let later = led.iter().filter(|(_, index)| *index != 2);
        polled.take_ends(later.map(|(topic, index)| (topic, *index, 5 + i64::from(*index == 1))));

        let (quiet, asked) = broker.sort_out_quiet(&led, &before, &polled);

        assert_eq!((quiet.len(), &*asked), (led.len() - 3, &led[..3]));
    }
}
