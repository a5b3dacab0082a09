//! Requests about groups, their members and their committed offsets.

use super::{ANY, Admin, TOPICS, check, check_all, check_complete, numbers, strings};
use crate::kafka::CallError;
use pointsman_core::{
    TopicPartition,
    groups::{
        assignment::{self, Assignment},
        members::Placeholder,
    },
};
use pointsman_wire::{ApiKey, Struct, Value};
use std::{collections::BTreeMap, sync::Arc};

const DESCRIBE_GROUPS: ApiKey = ApiKey(15);
/// A coordinator writes a commit as one batch, which has at most 1 MiB by default. Half of that leaves room for a lower limit.
const COMMIT_BYTES: usize = 512 << 10;
/// What the record of one offset takes at most, apart from its texts.
const OFFSET_BYTES: usize = 80;

/// The protocol of a consumer group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Classic,
    /// That of KIP-848.
    Heartbeat,
}

/// A group as its coordinator describes it.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) id: String,
    pub(crate) protocol: Protocol,
    /// Such as `consumer` or `connect`; only classic groups have one.
    pub(crate) protocol_type: String,
    /// That of a stable classic group.
    pub(crate) assignor: String,
    pub(crate) state: String,
    pub(crate) members: Vec<Member>,
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) id: String,
    /// That of a static member.
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) host: String,
    /// `None`: it is not that of a consumer.
    pub(crate) assignment: Option<Assignment>,
    /// Only with KIP-848.
    pub(crate) subscription: Vec<String>,
}

impl Group {
    /// The topics that its members read, as far as they are named. One can be named several times.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &String> {
        self.members.iter().flat_map(|member| {
            member.assignment.iter().flatten().map(|(topic, _)| topic).chain(&member.subscription)
        })
    }

    /// Whether each member of the same group on another cluster is a member here too. Static members and those that join by heartbeats show that.
    pub(crate) fn has_all_of(&self, other: &Self) -> bool {
        let identity = |member: &Member| member.instance_id.clone().unwrap_or_else(|| member.id.clone());
        let own = std::collections::BTreeSet::from_iter(self.members.iter().map(identity));
        other.members.iter().all(|member| own.contains(&identity(member)))
    }
}

/// A committed offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Commit {
    pub(crate) offset: i64,
    pub(crate) metadata: String,
}

pub(crate) type Commits = BTreeMap<TopicPartition, Commit>;

impl Admin<'_> {
    /// All groups with their protocol types.
    pub(crate) async fn groups(&mut self) -> Result<Vec<(String, String)>, CallError> {
        let answer = self.call(ApiKey::LIST_GROUPS, ANY, Struct::new()).await?;
        Ok(answer
            .structs("Groups")
            .map(|of| (of.str("GroupId").into(), of.str("ProtocolType").into()))
            .collect())
    }

    /// The groups that have members, whatever their protocol. Kafka lists their states from 2.6 on.
    pub(crate) async fn occupied_groups(&mut self) -> Result<Vec<String>, CallError> {
        let answer = self.call(ApiKey::LIST_GROUPS, 4..=5, Struct::new()).await?;
        let occupied =
            answer.structs("Groups").filter(|group| !matches!(group.str("GroupState"), "Empty" | "Dead"));
        Ok(occupied.map(|group| group.str("GroupId").into()).collect())
    }

    /// All groups, ordered by id. One of another protocol than these two has no members here.
    pub(crate) async fn described_groups(&mut self) -> Result<Vec<Group>, CallError> {
        let (names, mut all) =
            (Vec::from_iter(self.groups().await?.into_iter().map(|(name, _)| name)), BTreeMap::new());
        for some in names.chunks(500) {
            let mut others = Vec::new();
            for described in self.describe(Protocol::Classic, some).await? {
                let group = match described {
                    Err(CallError::Code {
                        code: pointsman_core::support::error::GROUP_AUTHORIZATION_FAILED,
                        ..
                    }) => continue,
                    described => described?,
                };
                others.extend((group.state == "Dead").then(|| group.id.clone()));
                all.insert(group.id.clone(), group);
            }
            if !others.is_empty() && self.offers(ApiKey::CONSUMER_GROUP_DESCRIBE, 0..=1) {
                let described = self.describe(Protocol::Heartbeat, &others).await?.into_iter().flatten();
                all.extend(described.map(|group| (group.id.clone(), group)));
            }
        }
        Ok(all.into_values().collect())
    }

    /// Describes groups as those of one protocol.
    pub(crate) async fn describe(
        &mut self,
        protocol: Protocol,
        groups: &[String],
    ) -> Result<Vec<Result<Group, CallError>>, CallError> {
        let (key, newest, field) = match protocol {
            Protocol::Classic => (DESCRIBE_GROUPS, 5, "Groups"),
            Protocol::Heartbeat => (ApiKey::CONSUMER_GROUP_DESCRIBE, 1, "GroupIds"),
        };
        let answer = self.send(key, 0..=newest, Struct::new().with(field, strings(groups))).await?;
        let member = |group: &Struct, of: &Struct| Member {
            id: of.str("MemberId").into(),
            instance_id: of.opt_str("GroupInstanceId").or(of.opt_str("InstanceId")).map(Into::into),
            client_id: of.str("ClientId").into(),
            host: of.str("ClientHost").into(),
            assignment: assignment_of(group, of),
            subscription: of
                .array("SubscribedTopicNames")
                .iter()
                .filter_map(Value::as_str)
                .map(Into::into)
                .collect(),
        };
        let group = |of: &Struct| Group {
            id: of.str("GroupId").into(),
            protocol,
            protocol_type: of.str("ProtocolType").into(),
            assignor: of.str("ProtocolData").into(),
            state: of.str("GroupState").into(),
            members: of.structs("Members").map(|one| member(of, one)).collect(),
        };
        Ok(answer.structs("Groups").map(|of| check(key, of).map(|()| group(of))).collect())
    }

    /// Removes all members. Whether that has worked shows in the next description.
    pub(crate) async fn remove_members(&mut self, group: &Group, reason: &str) -> Result<(), CallError> {
        let request = Struct::new().with("GroupId", &*group.id);
        if group.protocol == Protocol::Heartbeat {
            for Member { id, instance_id, .. } in &group.members {
                let leave =
                    request.clone().with("MemberId", &**id).with("InstanceId", instance_id.as_deref());
                self.call(ApiKey::CONSUMER_GROUP_HEARTBEAT, 0..=1, leave.with("MemberEpoch", -1)).await?;
            }
            return Ok(());
        }
        // In one request, so that no member sees a rebalance, in which it could keep its positions.
        let member = |of: &Member| {
            let member = Struct::new().with("MemberId", &*of.id).with("Reason", reason);
            member.with("GroupInstanceId", of.instance_id.as_deref())
        };
        let request = request.with("Members", group.members.iter().map(member).collect::<Vec<_>>());
        check(ApiKey::LEAVE_GROUP, &self.send(ApiKey::LEAVE_GROUP, 3..=5, request).await?)
    }

    /// The same on a cluster that does not serve the group.
    pub(crate) async fn remove_from_standby(
        &mut self,
        cluster: &str,
        group: &Group,
    ) -> Result<(), CallError> {
        self.remove_members(group, "the group is on another cluster").await?;
        tracing::info!(cluster, group = ?group.id, members = group.members.len(), "members are removed from a standby");
        Ok(())
    }

    pub(crate) async fn share_group_reads(&mut self, group: &str, topic: &str) -> Result<bool, CallError> {
        let request = Struct::new().with("Groups", vec![all_topics_of(group)]);
        let answer = self.call(ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS, 0..=1, request).await?;
        Ok(answer
            .structs("Groups")
            .flat_map(|of| of.structs("Topics"))
            .any(|of| of.str("TopicName") == topic))
    }

    /// All that a group has committed.
    pub(crate) async fn committed(&mut self, group: &str) -> Result<Commits, CallError> {
        // Ask for all topics, as tools do. A session takes a request that names partitions for that of a member, and notes its positions.
        committed(&self.send(ApiKey::OFFSET_FETCH, 2..=7, all_topics_of(group)).await?)
    }

    /// Commits without a member. The coordinator accepts that only while the group is empty.
    pub(crate) async fn commit(&mut self, group: &str, commits: &Commits) -> Result<(), CallError> {
        self.commit_as(None, group, commits).await
    }

    /// The same for a group that may have a placeholder.
    pub(crate) async fn commit_as(
        &mut self,
        member: Option<Placeholder>,
        group: &str,
        commits: &Commits,
    ) -> Result<(), CallError> {
        let mut request = commit(group, commits);
        if let Some(member) = member {
            request = member.adopt(request);
        }
        let answer = self.call(ApiKey::OFFSET_COMMIT, 2..=8, request).await?;
        check_complete(ApiKey::OFFSET_COMMIT, commits.keys(), &TOPICS.read(&answer, |_| ()))
    }

    /// The same for any number of offsets. After an error some of them may be committed.
    pub(crate) async fn commit_in_parts(
        &mut self,
        member: Option<Placeholder>,
        group: &str,
        commits: &Commits,
    ) -> Result<(), CallError> {
        for part in parts(group, commits) {
            self.commit_as(member.clone(), group, &part).await?;
        }
        Ok(())
    }

    pub(crate) async fn delete_commits(
        &mut self,
        group: &str,
        logs: &[TopicPartition],
    ) -> Result<(), CallError> {
        let request = TOPICS.request(logs.iter().map(|log| (log, Struct::new())));
        self.call(ApiKey::OFFSET_DELETE, 0..=0, request.with("GroupId", group)).await.map(drop)
    }

    /// The node id of a group's coordinator.
    pub(crate) async fn coordinator(&mut self, group: &str) -> Result<i32, CallError> {
        self.coordinator_of(0, group).await
    }

    /// `key_type`: 0 for a group, or 1 for a transactional id, which needs version 1.
    pub(crate) async fn coordinator_of(&mut self, key_type: i8, key: &str) -> Result<i32, CallError> {
        let request = Struct::new().with("Key", key).with("KeyType", key_type);
        Ok(self.call(ApiKey::FIND_COORDINATOR, i16::from(key_type)..=3, request).await?.i32("NodeId"))
    }

    /// Makes a cluster that has never had a group create `__consumer_offsets`, by asking for the coordinator of any.
    pub(crate) async fn prepare_groups(&mut self, group: &str) -> Result<(), CallError> {
        self.send(ApiKey::FIND_COORDINATOR, 0..=3, Struct::new().with("Key", group)).await.map(drop)
    }
}

fn assignment_of(group: &Struct, member: &Struct) -> Option<Assignment> {
    let Some(assigned) = member.nested("Assignment") else {
        return assignment::parse(
            member.bytes("MemberAssignment").filter(|_| group.str("ProtocolType") == "consumer")?,
        );
    };
    let topic = |of: &Struct| (of.str("TopicName").into(), numbers(of.array("Partitions")));
    Some(assigned.structs("TopicPartitions").map(topic).collect())
}

/// The same requests for several groups, which are in flight together.
impl crate::kafka::Connection {
    pub(crate) async fn coordinators(&mut self, groups: &[Arc<str>]) -> Result<Vec<i32>, CallError> {
        let requests = Vec::from_iter(groups.iter().map(|group| Struct::new().with("Key", &**group)));
        let answers = self.call_all(ApiKey::FIND_COORDINATOR, 0..=3, &requests).await?;
        answers.iter().map(|of| check(ApiKey::FIND_COORDINATOR, of).map(|()| of.i32("NodeId"))).collect()
    }

    /// The same in one request (KIP-699). `None`: as for [`Self::committed_together`].
    pub(crate) async fn coordinators_together(
        &mut self,
        groups: &[Arc<str>],
    ) -> Result<Option<Vec<i32>>, CallError> {
        let keys = Vec::from_iter(groups.iter().map(|group| Value::from(&**group)));
        let request = Struct::new().with("CoordinatorKeys", keys);
        let answer = match self.call(ApiKey::FIND_COORDINATOR, 4..=4, &request).await {
            Err(CallError::Protocol(_)) => return Ok(None),
            answer => answer?,
        };
        check_all(ApiKey::FIND_COORDINATOR, &answer)?;
        let mut nodes = BTreeMap::new();
        nodes.extend(answer.structs("Coordinators").map(|part| (part.str("Key"), part.i32("NodeId"))));
        Ok(groups.iter().map(|group| nodes.get(&**group).copied()).collect())
    }

    pub(crate) async fn committed_all(
        &mut self,
        groups: &[Arc<str>],
        only_stable: bool,
    ) -> Result<Vec<Result<Commits, CallError>>, CallError> {
        let requests = Vec::from_iter(
            groups.iter().map(|group| all_topics_of(group).with("RequireStable", only_stable)),
        );
        let answers = self.call_all(ApiKey::OFFSET_FETCH, 2..=7, &requests).await?;
        Ok(answers.iter().map(committed).collect())
    }

    /// The same as [`Self::committed_all`] in one request (KIP-709). `None`: the broker lacks that version, or its response is
    /// too large, malformed or incomplete. The connection may then have to be reopened.
    pub(crate) async fn committed_together(
        &mut self,
        groups: &[Arc<str>],
        only_stable: bool,
    ) -> Result<Option<Vec<Result<Commits, CallError>>>, CallError> {
        let asked = Vec::from_iter(groups.iter().map(|group| all_topics_of(group)));
        let request = Struct::new().with("Groups", asked).with("RequireStable", only_stable);
        let answer = match self.call(ApiKey::OFFSET_FETCH, 8..=8, &request).await {
            Err(CallError::Protocol(_)) => return Ok(None),
            answer => answer?,
        };
        // The response may have another order.
        let parts = BTreeMap::from_iter(answer.structs("Groups").map(|part| (part.str("GroupId"), part)));
        Ok(groups.iter().map(|group| parts.get(&**group).copied().map(committed)).collect())
    }

    pub(crate) async fn commit_all(
        &mut self,
        groups: &[(Arc<str>, Commits)],
    ) -> Result<Vec<Result<(), CallError>>, CallError> {
        let parts = Vec::from_iter(groups.iter().enumerate().flat_map(|(at, (group, commits))| {
            parts(group, commits).into_iter().map(move |part| (at, part))
        }));
        let requests = Vec::from_iter(parts.iter().map(|(at, part)| commit(&groups[*at].0, part)));
        let answers = self.call_all(ApiKey::OFFSET_COMMIT, 2..=8, &requests).await?;
        let mut results = Vec::from_iter(groups.iter().map(|_| Ok(())));
        for (answer, (at, part)) in answers.iter().zip(&parts) {
            let result = check_all(ApiKey::OFFSET_COMMIT, answer).and_then(|()| {
                check_complete(ApiKey::OFFSET_COMMIT, part.keys(), &TOPICS.read(answer, |_| ()))
            });
            if result.is_err() {
                results[*at] = result;
            }
        }
        Ok(results)
    }
}

/// Divides the offsets of a group into commits that a coordinator accepts.
fn parts(group: &str, commits: &Commits) -> Vec<Commits> {
    let (mut all, mut part, mut bytes) = (Vec::new(), Commits::new(), 0);
    for (log, commit) in commits {
        if bytes >= COMMIT_BYTES {
            all.push(std::mem::take(&mut part));
            bytes = 0;
        }
        bytes += OFFSET_BYTES + group.len() + log.0.len() + commit.metadata.len();
        part.insert(log.clone(), commit.clone());
    }
    all.push(part);
    all
}

/// Some brokers give an error for a group that they do not know. It has no commits.
fn committed(answer: &Struct) -> Result<Commits, CallError> {
    if answer.i16("ErrorCode") == pointsman_core::support::error::GROUP_ID_NOT_FOUND {
        return Ok(Commits::new());
    }
    check_all(ApiKey::OFFSET_FETCH, answer)?;
    let commit =
        |of: &Struct| Commit { offset: of.int("CommittedOffset"), metadata: of.str("Metadata").into() };
    Ok(TOPICS.read(answer, commit))
}

fn commit(group: &str, commits: &Commits) -> Struct {
    let entry = |of: &Commit| {
        Struct::new().with("CommittedOffset", of.offset).with("CommittedMetadata", &*of.metadata)
    };
    let request = TOPICS.request(commits.iter().map(|(log, commit)| (log, entry(commit))));
    request.with("GroupId", group).with("GenerationIdOrMemberEpoch", -1)
}

fn all_topics_of(group: &str) -> Struct {
    Struct::new().with("GroupId", group).with("Topics", Value::Null)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_sandbox::client::consumer::protocol::encode_assignment;
    use proptest::{
        collection::{btree_map, vec},
        prelude::*,
    };

    proptest! {
        #[test]
        fn both_protocols_give_the_assignment_that_was_written(topics in btree_map(".{0,8}", vec(any::<i32>(), 1..5), 0..4)) {
            let group = |kind: &str| Struct::new().with("ProtocolType", kind);
            let classic = Struct::new().with("MemberAssignment", encode_assignment(&topics));
            let topic = |(name, all): (&String, &Vec<i32>)| {
                let partitions: Vec<Value> = all.iter().map(|index| (*index).into()).collect();
                Struct::new().with("TopicName", &**name).with("Partitions", partitions)
            };
            let assigned = Struct::new().with("TopicPartitions", topics.iter().map(topic).collect::<Vec<_>>());
            let expected = Some(Assignment::from_iter(topics));

            prop_assert_eq!(&assignment_of(&group("consumer"), &classic), &expected);
            prop_assert_eq!(assignment_of(&Struct::new(), &Struct::new().with("Assignment", assigned)), expected);
            prop_assert_eq!(assignment_of(&group("connect"), &classic), None);
        }
    }
}
