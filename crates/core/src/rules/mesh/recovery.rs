//! Members of KIP-848 groups that joined through another process: before a restart, or through another instance of a fleet.
//!
//! The coordinators have a member's real epochs and assignments, and a heartbeat with all fields has the rest. So the member is rebuilt from
//! both, and keeps its partitions. A commit that comes first rebuilds what it needs, and stores nothing.
//!
//! The member's sessions run out meanwhile. So a silent chain is waited for only briefly, unless it may have assigned a topic of the request.

use super::{
    Answers, Asked, Call, Hints, Next, Target, Then, former_chains, is_retriable, partitions_by_id,
    table::{Begin, answered},
};
use crate::{
    groups::{
        cross_chain::member::{Member, Partitions},
        members::{Place, Standing},
    },
    limits::MESH_RECOVERY_CALL,
    log::ClusterId,
    rules::{Side, commits},
    snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use uuid::{Uuid, fmt::Hyphenated};

/// The first version of OffsetCommit that such members may use.
const COMMITS_SINCE: i16 = 9;

/// A request of an unknown member.
struct Recovery {
    asked: Asked,
    request: Struct,
    /// The virtual epoch that its client has.
    epoch: i32,
    /// The group on each chain that was asked; `None`: no coordinator could tell.
    groups: BTreeMap<ChainIndex, Option<Struct>>,
}

/// Serves a request by its rule. An unknown member is recovered first.
pub(crate) fn serve(begin: Begin, asked: &Asked, request: Struct) -> Next {
    let Some(epoch) = unknown_epoch(asked, &request) else {
        return former_chains::serve(begin, asked, request);
    };
    let mut recovery = Recovery { asked: asked.clone(), request, epoch, groups: BTreeMap::new() };
    let chains = recovery.chains();
    let call = |chain: &ChainIndex| Call { wait: Some(MESH_RECOVERY_CALL), ..recovery.describe(*chain) };
    let calls = chains.iter().map(call).collect();
    let then = move |answers: Answers| {
        recovery.note_groups(&chains, &answers);
        let silent = chains.into_iter().zip(answers).filter(|(_, answer)| answer.is_none());
        let needed = silent.map(|(chain, _)| chain).filter(|chain| recovery.needs(*chain)).collect();
        recovery.wait_for(needed, begin)
    };
    Next::Ask(calls, Then::new(then))
}

/// The member epoch of a request, if another process has given it.
fn unknown_epoch(asked: &Asked, request: &Struct) -> Option<i32> {
    let may_be_member = || !is_classic(request.str("MemberId"));
    let epoch = request.i32(match asked.key {
        ApiKey::CONSUMER_GROUP_HEARTBEAT => "MemberEpoch",
        ApiKey::OFFSET_COMMIT if asked.version >= COMMITS_SINCE && may_be_member() => {
            "GenerationIdOrMemberEpoch"
        }
        ApiKey::TXN_OFFSET_COMMIT if may_be_member() => "GenerationIdOrMemberEpoch",
        _ => return None,
    });
    let of = &asked.virtual_cluster;
    of.api_versions.newest(ApiKey::CONSUMER_GROUP_DESCRIBE)?;
    let is_outdated = |known: Arc<Member>| epoch > known.epoch && of.home().members.is_shared();
    (epoch > 0 && asked.member(request).is_none_or(is_outdated) && !is_of_streams(asked, request))
        .then_some(epoch)
}

/// The coordinator of a classic group makes a member id of a name, a hyphen and a UUID. Their commits need no description.
fn is_classic(member: &str) -> bool {
    let parts = member.as_bytes().split_last_chunk::<{ Hyphenated::LENGTH }>();
    parts.is_some_and(|(name, uuid)| name.ends_with(b"-") && Uuid::try_parse_ascii(uuid).is_ok())
}

/// A member of a Streams group is on its home chain alone, with its real epoch.
fn is_of_streams(asked: &Asked, request: &Struct) -> bool {
    let (group, member) = (request.str("GroupId"), request.str("MemberId"));
    let home = asked.virtual_cluster.chain(asked.home_of(group));
    let place = home.serving(Side::Consume).map(|term| home.members.place(&term.cluster.name, group, member));
    place == Some(Place::Here(Standing::Heartbeats(ApiKey::STREAMS_GROUP_HEARTBEAT)))
}

fn assignment(member: &Struct) -> Partitions {
    member.nested("Assignment").map(|of| partitions_by_id(of, "TopicPartitions")).unwrap_or_default()
}

fn subscribed(member: &Struct) -> impl Iterator<Item = &str> {
    member.array("SubscribedTopicNames").iter().filter_map(Value::as_str)
}

impl Recovery {
    fn is_heartbeat(&self) -> bool {
        self.asked.key == ApiKey::CONSUMER_GROUP_HEARTBEAT
    }

    /// The chains to ask. A commit does not wait for those of other topics.
    fn chains(&self) -> Vec<ChainIndex> {
        let asked = &self.asked;
        if self.is_heartbeat() {
            return asked.live_chains().collect();
        }
        let names = self.topics();
        asked.chains().filter(|chain| names.iter().any(|name| asked.keeps_offsets(*chain, name))).collect()
    }

    /// The topics that the request commits, owns, or subscribes to by name.
    fn topics(&self) -> Vec<Arc<str>> {
        let topics = self.request.structs("Topics").chain(self.request.structs("TopicPartitions"));
        let names = topics.filter_map(|topic| self.asked.name_of(topic, "Name"));
        names.chain(subscribed(&self.request).map(Arc::from)).collect()
    }

    /// Whether a silent chain may have assigned a topic of the request. A former chain has not, if the member subscribes on the present one.
    fn needs(&self, chain: ChainIndex) -> bool {
        let is_on_present = |name: &str| {
            let present = self.asked.virtual_cluster.chain_of(name);
            let listed = present.and_then(|present| self.listed_on(present));
            listed.is_some_and(|member| subscribed(member).any(|topic| topic == name))
        };
        self.topics().iter().any(|name| self.asked.keeps_offsets(chain, name) && !is_on_present(name))
    }

    /// Asks these chains again, for as long as the request itself would wait. Then serves it.
    fn wait_for(mut self, chains: Vec<ChainIndex>, begin: Begin) -> Next {
        let calls = chains.iter().map(|chain| self.describe(*chain)).collect();
        let then = move |answers: Answers| {
            self.note_groups(&chains, &answers);
            if self.is_heartbeat() { self.heartbeat(begin) } else { self.commit(begin) }
        };
        Next::Ask(calls, Then::new(then))
    }

    fn note_groups(&mut self, chains: &[ChainIndex], answers: &[Option<Struct>]) {
        for (chain, answer) in chains.iter().zip(answers) {
            let mut groups = answer.iter().flat_map(|answer| answer.structs("Groups"));
            let group = groups.find(|group| !is_retriable(group.i16("ErrorCode")));
            self.groups.insert(*chain, group.cloned());
        }
    }

    fn describe(&self, chain: ChainIndex) -> Call {
        let body = Struct::new().with("GroupIds", vec![Value::from(self.request.str("GroupId"))]);
        let on_cluster = self.left_behind(chain).map(|(cluster, _)| cluster);
        let to = Target::Branch(chain, Hints { on_cluster, ..Hints::default() });
        Call { to, ..self.asked.call_api(chain, ApiKey::CONSUMER_GROUP_DESCRIBE, 0, body) }
    }

    /// With one log: the live cluster on which a switch has left the member, and the generation in which it joined there.
    fn left_behind(&self, chain: ChainIndex) -> Option<(ClusterId, u64)> {
        let of = self.asked.virtual_cluster.chain(chain);
        let (one_log, serving) = (of.one_log.as_ref()?, &of.serving(Side::Consume)?.cluster.name);
        let (name, since) =
            of.members.joined_on(serving, self.request.str("GroupId"), self.request.str("MemberId"))?;
        Some((one_log.named(&name).filter(|id| name != *serving && one_log.clusters.is_live(*id))?, since))
    }

    fn is_own(&self, member: &Struct) -> bool {
        member.str("MemberId") == self.request.str("MemberId")
    }

    /// The member in the description of a chain.
    fn listed_on(&self, chain: ChainIndex) -> Option<&Struct> {
        let mut members = self.groups.get(&chain)?.as_ref()?.structs("Members");
        let is_current = !self.asked.virtual_cluster.chain(chain).members.may_list_stale(self.asked.now);
        members.find(|member| is_current && self.is_own(member) && member.i32("MemberEpoch") > 0)
    }

    fn listed(&self) -> impl Iterator<Item = (ChainIndex, &Struct)> {
        self.groups.keys().filter_map(|chain| Some((*chain, self.listed_on(*chain)?)))
    }

    fn is_unanswered(&self, chain: ChainIndex) -> bool {
        self.groups.get(&chain).is_some_and(Option::is_none)
    }

    /// The chain that has assigned a topic. A description omits partitions that are being revoked, but a member subscribes to a migrated
    /// topic on its new chain only after it has released them.
    fn assigned_by(&self, topic: [u8; 16]) -> Option<ChainIndex> {
        let name = self.asked.virtual_cluster.topic_ids.name(Uuid::from_bytes(topic))?;
        let present = self.asked.virtual_cluster.chain_of(&name)?;
        let holders = || self.listed().filter(|(chain, _)| self.asked.keeps_offsets(*chain, &name));
        let reading = holders().find(|(_, member)| subscribed(member).any(|topic| *topic == *name));
        let revoking = || holders().find(|(chain, _)| *chain != present && !self.is_unanswered(present));
        Some(reading.or_else(revoking).map_or(present, |(chain, _)| chain))
    }

    /// The member whose client has these partitions. Those of a chain that does not list it are lost. `None`: a topic has no chain.
    fn member(&self, owned: &Partitions) -> Option<Member> {
        let mut member = Member::default();
        for (chain, listed) in self.listed() {
            member.chains.entry(chain).or_default().topics = subscribed(listed).map(Into::into).collect();
            let term =
                self.left_behind(chain).map_or_else(|| self.asked.consumers_since(chain), |(_, since)| since);
            member.accepted(chain, term, listed.i32("MemberEpoch"), Some(assignment(listed)));
        }
        for topic in owned.iter().map(|(topic, _)| *topic).collect::<BTreeSet<_>>() {
            let held = &mut member.chains.entry(self.assigned_by(topic)?).or_default().held;
            held.extend(owned.range((topic, 0)..=(topic, i32::MAX)));
        }
        Some(member)
    }

    fn heartbeat(self, begin: Begin) -> Next {
        let has = |field: &str| !self.request.get(field).is_null();
        let is_full = self.request.i32("RebalanceTimeoutMs") != -1
            && has("TopicPartitions")
            && (has("SubscribedTopicNames") || has("SubscribedTopicRegex"));
        let refused = |code: i16| Struct::new().with("ErrorCode", code);
        if !is_full && (self.listed().next().is_some() || self.groups.values().any(Option::is_none)) {
            return Next::Answer(refused(self.asked.full_heartbeat_error));
        }
        let member = self.member(&partitions_by_id(&self.request, "TopicPartitions"));
        let lost = || member.iter().flat_map(|member| &member.chains).filter(|(_, on)| on.is_lost());
        let retry = refused(error::COORDINATOR_LOAD_IN_PROGRESS);
        // The wait ends when another chain has given the member's partitions away.
        if lost().next().is_some() && lost().all(|(chain, _)| self.is_unanswered(*chain)) {
            return Next::Answer(retry);
        }
        self.resume(begin, member, retry)
    }

    fn commit(self, begin: Begin) -> Next {
        let retry = commits::retry(self.request.array("Topics"));
        let chains: Vec<_> =
            self.request.structs("Topics").filter_map(|topic| self.asked.chain_of(topic, "Name")).collect();
        if chains.iter().any(|chain| self.is_unanswered(*chain)) {
            return Next::Answer(retry);
        }
        let committed = self.committed();
        let mut member = self.member(&committed);
        if let Some(member) = &mut member {
            for chain in chains.into_iter().filter(|chain| self.listed_on(*chain).is_none()) {
                // Its offsets there are refused: neither dropped, nor written as those of no member.
                member.chains.entry(chain).or_default().held.clear();
            }
            // The virtual epoch alone cannot show that the commit is from before a rebalance.
            let mut all = self.groups.values().flatten().flat_map(|group| group.structs("Members"));
            if all.any(|other| !self.is_own(other) && !assignment(other).is_disjoint(&committed)) {
                member.epoch = self.epoch.saturating_add(1);
            }
        }
        self.resume(begin, member, retry)
    }

    /// The partitions of a commit, of the topics that clients were shown.
    fn committed(&self) -> Partitions {
        let of = &self.asked.virtual_cluster;
        let id = |topic: &Struct| {
            let name = self.asked.name_of(topic, "Name")?;
            of.topic_ids.known(&of.chain(of.chain_of(&name)?).clusters.first()?.name, &name, Uuid::nil())
        };
        let topics =
            self.request.structs("Topics").filter_map(|topic| Some((id(topic)?.into_bytes(), topic)));
        topics
            .flat_map(|(id, topic)| topic.structs("Partitions").map(move |p| (id, p.i32("PartitionIndex"))))
            .collect()
    }

    /// Serves the request. A member that no chain lists stays unknown. `retry`: the answer if no cluster gives one.
    fn resume(mut self, begin: Begin, member: Option<Member>, retry: Struct) -> Next {
        if let Some(mut member) = member.filter(|_| self.listed().next().is_some()) {
            member.resume(self.epoch, self.asked.now);
            self.asked.recovered = Some(Arc::new(member));
        }
        answered(
            |asked, request| former_chains::serve(begin, asked, request),
            &self.asked,
            self.request,
            retry,
        )
    }
}
