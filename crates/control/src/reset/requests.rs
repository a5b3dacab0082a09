//! The Kafka requests of a reset. They use versions that name topics by name.

use super::error::{Code, ResetError};
use crate::own_client::OwnClient;
use pointsman_core::{one_log::Position, rules::error};
use pointsman_wire::{ApiKey, Struct, Value, tables};
use std::{collections::BTreeMap, ops::RangeInclusive};

const DESCRIBE_GROUPS: ApiKey = ApiKey(15);
const CONSUMER_GROUP_DESCRIBE: ApiKey = ApiKey(69);
const INVALID_TOPIC: i16 = 17;
const GROUP_AUTHORIZATION_FAILED: i16 = 30;

/// A topic and the index of a partition.
pub(super) type Partition = (String, i32);
/// Partitions without an offset are left out.
pub(super) type Offsets = BTreeMap<Partition, i64>;
/// The metadata of commits.
pub(super) type Notes = BTreeMap<Partition, String>;

/// A group as its coordinator describes it.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) state: String,
    /// Member ids, with the instance ids of static members.
    pub(super) members: Vec<(String, Option<String>)>,
    /// Whether it uses the protocol of KIP-848.
    by_heartbeat: bool,
}

/// The requests for one group.
pub(super) struct Requests<'a> {
    pub(super) client: OwnClient,
    pub(super) group: &'a str,
}

impl Requests<'_> {
    async fn call(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: Struct,
    ) -> Result<Struct, ResetError> {
        let too_old =
            || Code::Unsupported.because(format!("the clusters offer no suitable version of {}", name(key)));
        let version = self.client.version(key, versions).ok_or_else(too_old)?;
        self.client.call(key, version, &request).await.map_err(|why| Code::Unavailable.because(why))
    }

    /// The number of partitions of a topic.
    pub(super) async fn partitions(&mut self, topic: &str) -> Result<i32, ResetError> {
        let topics = vec![Struct::new().with("Name", topic)];
        let request = Struct::new().with("Topics", topics).with("AllowAutoTopicCreation", false);
        let answer = self.call(ApiKey::METADATA, 4..=12, request).await?;
        let exists =
            |t: &&Struct| !matches!(t.i16("ErrorCode"), error::UNKNOWN_TOPIC_OR_PARTITION | INVALID_TOPIC);
        let missing = || Code::NoTopic.because(format!("there is no topic {topic:?}"));
        let found = answer.structs("Topics").find(exists).ok_or_else(missing)?;
        check(ApiKey::METADATA, found)?;
        Ok(i32::try_from(found.array("Partitions").len()).unwrap_or(i32::MAX))
    }

    pub(super) async fn describe(&mut self) -> Result<Group, ResetError> {
        let ids = vec![Value::from(self.group)];
        let answer = self.call(DESCRIBE_GROUPS, 0..=5, Struct::new().with("Groups", ids.clone())).await?;
        let classic = described(DESCRIBE_GROUPS, &answer)?;
        if !classic.members.is_empty() || self.client.version(CONSUMER_GROUP_DESCRIBE, 0..=1).is_none() {
            return Ok(classic);
        }
        let answer = self.call(CONSUMER_GROUP_DESCRIBE, 0..=1, Struct::new().with("GroupIds", ids)).await?;
        let is_other =
            |g: &Struct| matches!(g.i16("ErrorCode"), error::GROUP_ID_NOT_FOUND | error::UNSUPPORTED_VERSION);
        if answer.structs("Groups").all(is_other) {
            Ok(classic)
        } else {
            described(CONSUMER_GROUP_DESCRIBE, &answer)
        }
    }

    /// Removes all members. Whether that has worked shows in the next description.
    pub(super) async fn remove_members(&mut self, group: &Group) -> Result<(), ResetError> {
        let request = Struct::new().with("GroupId", self.group);
        if group.by_heartbeat {
            for (id, instance) in &group.members {
                let leave = request.clone().with("MemberId", &**id).with("InstanceId", instance.as_deref());
                let answer =
                    self.call(ApiKey::CONSUMER_GROUP_HEARTBEAT, 0..=1, leave.with("MemberEpoch", -1)).await?;
                check(ApiKey::CONSUMER_GROUP_HEARTBEAT, &answer)?;
            }
            return Ok(());
        }
        // In one request, so that no member sees a rebalance, in which it could keep its positions.
        let member = |(id, instance): &(String, Option<String>)| {
            Struct::new()
                .with("MemberId", &**id)
                .with("GroupInstanceId", instance.as_deref())
                .with("Reason", "offset reset")
        };
        let request = request.with("Members", group.members.iter().map(member).collect::<Vec<_>>());
        check(ApiKey::LEAVE_GROUP, &self.call(ApiKey::LEAVE_GROUP, 3..=5, request).await?)
    }

    /// The committed offsets of a group.
    pub(super) async fn committed(&mut self, group: &str) -> Result<Offsets, ResetError> {
        let answer = self.fetch_commits(group).await?;
        offsets(ApiKey::OFFSET_FETCH, &answer, &[], "CommittedOffset")
    }

    /// The metadata of the group's commits.
    pub(super) async fn notes(&mut self) -> Result<Notes, ResetError> {
        let (answer, mut notes) = (self.fetch_commits(self.group).await?, Notes::new());
        check(ApiKey::OFFSET_FETCH, &answer)?;
        for topic in answer.structs("Topics") {
            for partition in topic.structs("Partitions") {
                check(ApiKey::OFFSET_FETCH, partition)?;
                let key = (topic.str("Name").to_owned(), partition.i32("PartitionIndex"));
                notes.insert(key, partition.str("Metadata").to_owned());
            }
        }
        Ok(notes)
    }

    async fn fetch_commits(&mut self, group: &str) -> Result<Struct, ResetError> {
        // Ask for all topics, as tools do. A session takes a request that names partitions for that of a member, and notes its positions.
        let request = Struct::new().with("GroupId", group).with("Topics", Value::Null);
        self.call(ApiKey::OFFSET_FETCH, 2..=7, request).await
    }

    /// The offsets at a timestamp; −2 is the start of a log and −1 its end.
    pub(super) async fn offsets_at(
        &mut self,
        timestamp: i64,
        partitions: &[Partition],
    ) -> Result<Offsets, ResetError> {
        let partition = |(_, index): &Partition| {
            Struct::new().with("PartitionIndex", *index).with("Timestamp", timestamp).into()
        };
        let request = by_topic(partitions, partition).with("ReplicaId", -1);
        let answer = self.call(ApiKey::LIST_OFFSETS, 1..=7, request).await?;
        offsets(ApiKey::LIST_OFFSETS, &answer, partitions, "Offset")
    }

    /// Commits without a member. The coordinator accepts that only while the group is empty.
    pub(super) async fn commit(&mut self, targets: &Offsets, notes: &Notes) -> Result<(), ResetError> {
        let partitions: Vec<Partition> = targets.keys().cloned().collect();
        let partition = |p: &Partition| {
            let entry = Struct::new().with("PartitionIndex", p.1).with("CommittedOffset", targets[p]);
            entry.with("CommittedMetadata", notes.get(p).map_or("", String::as_str)).into()
        };
        let request = by_topic(&partitions, partition).with("GroupId", self.group);
        let answer =
            self.call(ApiKey::OFFSET_COMMIT, 2..=8, request.with("GenerationIdOrMemberEpoch", -1)).await?;
        offsets(ApiKey::OFFSET_COMMIT, &answer, &partitions, "ErrorCode").map(drop)
    }
}

fn name(key: ApiKey) -> &'static str {
    tables::api(key.0).map_or("a request", |api| api.name)
}

/// Fails if a response, or a part of one, has an error code.
fn check(key: ApiKey, part: &Struct) -> Result<(), ResetError> {
    let code = part.i16("ErrorCode");
    let kind = match code {
        0 => return Ok(()),
        error::TOPIC_AUTHORIZATION_FAILED | GROUP_AUTHORIZATION_FAILED => Code::RefusedByCluster,
        _ => Code::Unavailable,
    };
    let meaning = match code {
        error::UNKNOWN_MEMBER_ID => ": the group has members that were not removed",
        _ if kind == Code::RefusedByCluster => ": Pointsman's user is not authorised",
        _ => "",
    };
    Err(kind.because(format!("{} was answered with error code {code}{meaning}", name(key))))
}

fn described(key: ApiKey, answer: &Struct) -> Result<Group, ResetError> {
    let group = answer
        .structs("Groups")
        .next()
        .ok_or_else(|| Code::Unavailable.because("the group was not described"))?;
    check(key, group)?;
    let protocol = group.str("ProtocolType");
    if !matches!(protocol, "" | "consumer") {
        return Err(
            Code::Unsupported.because(format!("the group has the type {protocol:?}, expected \"consumer\""))
        );
    }
    let member = |m: &Struct| {
        let instance = m.opt_str("GroupInstanceId").or(m.opt_str("InstanceId"));
        (m.str("MemberId").to_owned(), instance.map(str::to_owned))
    };
    let (state, members) =
        (group.str("GroupState").to_owned(), group.structs("Members").map(member).collect());
    Ok(Group { state, members, by_heartbeat: key == CONSUMER_GROUP_DESCRIBE })
}

/// A request with `Topics`, made of sorted partitions.
fn by_topic(partitions: &[Partition], entry: impl Fn(&Partition) -> Value) -> Struct {
    let topic = |same: &[Partition]| {
        Struct::new()
            .with("Name", &*same[0].0)
            .with("Partitions", same.iter().map(&entry).collect::<Vec<_>>())
    };
    Struct::new().with("Topics", partitions.chunk_by(|a, b| a.0 == b.0).map(topic).collect::<Vec<_>>())
}

/// One field of each partition of a response. Fails unless all requested partitions are answered without an error.
fn offsets(
    key: ApiKey,
    answer: &Struct,
    requested: &[Partition],
    field: &str,
) -> Result<Offsets, ResetError> {
    check(key, answer)?;
    let mut found = Offsets::new();
    for topic in answer.structs("Topics") {
        for partition in topic.structs("Partitions") {
            check(key, partition)?;
            found.insert(
                (topic.str("Name").to_owned(), partition.i32("PartitionIndex")),
                partition.int(field),
            );
        }
    }
    if let Some((topic, index)) = requested.iter().find(|partition| !found.contains_key(partition)) {
        return Err(Code::Unavailable.because(format!("the response to {} lacks {topic}:{index}", name(key))));
    }
    found.retain(|_, offset| *offset >= 0);
    found.values_mut().for_each(|offset| *offset = Position::from_client(*offset).number);
    Ok(found)
}
