//! Answers that show where a group without a commit begins (`positions: one_log`, and in a mesh): OffsetFetch, and the ListOffsets that follows.
//!
//! ListOffsets is read as the client gets it, so its offsets are the client's numbers. In a mesh that happens in front of the branches,
//! because a topic may migrate between the two requests. No answer is changed here.

use crate::{
    config::Positions,
    rules::Side,
    session::{
        Session,
        pipeline::exchange::{Exchange, State},
        stages::{Request, Whole},
    },
    snapshot::{Chain, VirtualCluster},
};
use pointsman_wire::{
    ApiKey, header,
    value::{self, Struct, Value},
};
use std::sync::Arc;
use uuid::Uuid;

/// Bytes of a client id that tell it from others. It is kept for each partition.
const CLIENT_ID: usize = 128;

impl Session {
    /// Keeps the client id of a request whose answer has to be read.
    pub(crate) fn watch_beginnings<E>(&mut self, request: &Request<'_, Whole>) -> Result<(), E> {
        let has_one_log = || self.virtual_cluster.home().positions == Positions::OneLog;
        // A migration job gets the offsets of one cluster, and not those that clients see.
        let sees_one_of_several = || self.client.is_branch || self.virtual_cluster.migrated().is_some();
        let is_read = match request.key {
            ApiKey::OFFSET_FETCH => self.mesh.is_none() && (self.client.is_branch || has_one_log()),
            ApiKey::LIST_OFFSETS => self.mesh.is_some() || (has_one_log() && !sees_one_of_several()),
            _ => false,
        };
        if is_read && let Some(exchange) = self.exchange(request.id) {
            let client = header::client_id(&request.form.frame[4..]).unwrap_or_default();
            let client = String::from_utf8_lossy(&client[..client.len().min(CLIENT_ID)]);
            exchange.scan.client_id = Some(client.into());
        }
        Ok(())
    }

    /// Takes an exchange whose answer leaves now.
    #[inline]
    pub(crate) fn note_beginnings(&self, done: &Exchange) {
        let (Some(client), State::Ready(frame)) = (&done.scan.client_id, &done.state) else { return };
        let is_list = done.rule.key == ApiKey::LIST_OFFSETS;
        if is_list && !self.virtual_cluster.chains.iter().any(|chain| chain.groups.awaits_beginnings()) {
            return;
        }
        let Ok((_, body)) = value::decode_response(done.rule.key.0, done.version, &frame.slice(4..)) else {
            return;
        };
        if is_list {
            self.note_listed(client, &body);
        } else if body.has("Groups") {
            body.structs("Groups")
                .for_each(|group| self.note_no_commits(client, group.str("GroupId"), group));
        } else {
            self.note_no_commits(client, done.scan.keys.first().unwrap_or_default(), &body);
        }
    }

    fn note_no_commits(&self, client: &str, group: &str, answer: &Struct) {
        let home = self.virtual_cluster.home();
        // In a fleet the join may not be known here yet.
        let may_run = home.members.is_shared()
            || home.members.is_running(group)
            || self.virtual_cluster.runs_elsewhere(group);
        if !may_run || answer.i16("ErrorCode") != 0 {
            return;
        }
        for topic in answer.structs("Topics") {
            let name: Option<Arc<str>> = match topic.get("TopicId") {
                Value::Uuid(id) => self.virtual_cluster.topic_ids.name(Uuid::from_bytes(*id)),
                _ => topic.opt_str("Name").map(Into::into),
            };
            let Some(name) = name else { continue };
            for partition in answered(topic).filter(|partition| partition.int("CommittedOffset") < 0) {
                home.groups.found_no_commit(client, (group, &*name, partition.i32("PartitionIndex")));
            }
        }
    }

    fn note_listed(&self, client: &str, answer: &Struct) {
        let of = &*self.virtual_cluster;
        for topic in answer.structs("Topics") {
            let name = topic.str("Name");
            let (log, chains) = ((of.topic_ids.incarnation(name), only_cluster(of, name)), holders(of, name));
            for partition in answered(topic) {
                let old_style = || partition.array("OldStyleOffsets").first()?.as_int();
                let number = partition.get("Offset").as_int().or_else(old_style);
                if let Some(number) = number.filter(|number| *number >= 0) {
                    for chain in &chains {
                        chain.groups.listed(client, (name, partition.i32("PartitionIndex")), log, number);
                    }
                }
            }
        }
    }
}

/// The chain of a topic, and its former ones: it may have migrated since the OffsetFetch.
fn holders<'a>(of: &'a VirtualCluster, topic: &str) -> Vec<&'a Chain> {
    let mut chains: Vec<_> = of.chain_of(topic).into_iter().collect();
    if let Some(migrated) = of.migrated()
        && let Some(placement) = migrated.get(topic)
    {
        chains.extend(placement.former().filter_map(|cluster| migrated.chain_of(cluster)));
    }
    chains.into_iter().map(|chain| of.chain(chain)).collect()
}

/// The cluster whose offsets consumers of a topic see; `None`: their numbers hold on all clusters.
fn only_cluster<'a>(of: &'a VirtualCluster, topic: &str) -> Option<&'a str> {
    let chain = of.chain(of.chain_of(topic)?);
    let is_migrated = of.migrated().is_some_and(|all| all.get(topic).is_some());
    if is_migrated || chain.positions == Positions::OneLog || chain.replication.keeps_offsets() {
        return None;
    }
    Some(chain.serving(Side::Consume).or(chain.last.as_ref()).map_or("", |term| &*term.cluster.name))
}

/// The partitions of a topic that have no error.
fn answered(topic: &Struct) -> impl Iterator<Item = &Struct> {
    topic.structs("Partitions").filter(|partition| partition.i16("ErrorCode") == 0)
}
