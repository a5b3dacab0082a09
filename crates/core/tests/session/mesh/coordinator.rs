//! A model of the coordinator of one KIP-848 group, with the rules of Kafka's: a partition moves only after its owner has released it, and a
//! member's epoch grows when it has nothing left to release.

use pointsman_core::cluster::topology::Topic;
use pointsman_wire::value::{Struct, Value};
use std::collections::{BTreeMap, BTreeSet};

pub(super) type Partitions = BTreeSet<([u8; 16], i64)>;

#[derive(Debug, Default)]
pub(super) struct Coordinator {
    pub(super) topics: Vec<Topic>,
    pub(super) epoch: i32,
    pub(super) members: BTreeMap<String, Member>,
    /// The answer to everything, unless it is 0.
    pub(super) error: i16,
}

#[derive(Debug, Default)]
pub(super) struct Member {
    pub(super) epoch: i32,
    pub(super) topics: Vec<Value>,
    assigned: Partitions,
    revoked: Partitions,
}

pub(super) fn decode(of: &Struct) -> Partitions {
    let topics = of.structs("TopicPartitions");
    topics
        .flat_map(|t| t.array("Partitions").iter().filter_map(|i| Some((t.uuid("TopicId"), i.as_int()?))))
        .collect()
}

pub(super) fn encode(partitions: &Partitions) -> Vec<Struct> {
    partitions
        .iter()
        .map(|(id, index)| Struct::new().with("TopicId", *id).with("Partitions", vec![Value::Int(*index)]))
        .collect()
}

impl Coordinator {
    pub(super) fn heartbeat(&mut self, request: &Struct) -> Struct {
        let (id, epoch, owned) = (request.str("MemberId"), request.i32("MemberEpoch"), decode(request));
        assert!(
            request.get("SubscribedTopicRegex").is_null() && (epoch != 0 || owned.is_empty()),
            "{request:?}"
        );
        let code = match self.members.get(id) {
            _ if self.error != 0 => self.error,
            None if epoch != 0 => 25,
            Some(member) if epoch >= 0 && epoch != member.epoch => 110,
            _ => 0,
        };
        let answer =
            Struct::new().with("ErrorCode", code).with("MemberId", id).with("HeartbeatIntervalMs", 3_000);
        if code != 0 {
            return answer;
        }
        let mut member = self.members.remove(id).unwrap_or_default();
        self.epoch += i32::from(member.topics != request.array("SubscribedTopicNames"));
        if epoch < 0 {
            return answer.with("MemberEpoch", epoch);
        }
        member.topics = request.array("SubscribedTopicNames").to_vec();
        let target = self.target(id, &member);
        member.revoked.extend(member.assigned.difference(&target));
        member.revoked.retain(|partition| owned.contains(partition));
        member.assigned.retain(|partition| target.contains(partition));
        if member.revoked.is_empty() {
            let is_free =
                |p: &_| self.members.values().all(|m| !m.assigned.contains(p) && !m.revoked.contains(p));
            (member.epoch, member.assigned) = (self.epoch, target.into_iter().filter(is_free).collect());
        }
        let assignment = Struct::new().with("TopicPartitions", encode(&member.assigned));
        let answer = answer.with("MemberEpoch", member.epoch).with("Assignment", assignment);
        self.members.insert(id.into(), member);
        answer
    }

    /// The answer to ConsumerGroupDescribe.
    pub(super) fn describe(&self) -> Struct {
        let member = |(id, member): (&String, &Member)| {
            let mut topics = encode(&member.assigned);
            for topic in &mut topics {
                let known = self.topics.iter().find(|known| known.id.into_bytes() == topic.uuid("TopicId"));
                topic.set("TopicName", &*known.expect("a topic").name);
            }
            Struct::new()
                .with("MemberId", &**id)
                .with("MemberEpoch", member.epoch)
                .with("SubscribedTopicNames", member.topics.clone())
                .with("Assignment", Struct::new().with("TopicPartitions", topics))
        };
        let members: Vec<Struct> = self.members.iter().filter(|_| self.error == 0).map(member).collect();
        let group = Struct::new().with("GroupId", "g").with("ErrorCode", self.error).with("Members", members);
        Struct::new().with("Groups", vec![group])
    }

    /// Round robin. The member itself is not in the map.
    fn target(&self, id: &str, member: &Member) -> Partitions {
        let place = self.members.keys().filter(|other| other.as_str() < id).count();
        let topics = self.topics.iter().filter(|topic| member.topics.contains(&Value::from(&*topic.name)));
        let all = topics
            .flat_map(|topic| (0..).zip(&topic.partitions).map(|(index, _)| (topic.id.into_bytes(), index)));
        all.skip(place).step_by(self.members.len() + 1).collect()
    }
}
