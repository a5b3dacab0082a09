//! What migrated topics change in the other rules of a mesh. Their offsets are translated in the branch of their chain, like all others.

use super::{Asked, Next, former_settings as settings, table::Begin, uncommitted};
use crate::{
    log::Position,
    rules::commits::{self, groups},
    snapshot::Migrated,
    support::error::POLICY_VIOLATION,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::sync::Arc;

const DESCRIBE_TOPIC_PARTITIONS: ApiKey = ApiKey(75);
const NOT_RETIRED: &str =
    "a topic of this request is still on a former cluster too: run `pointsman migrate retire` first";

/// Serves a request by its rule.
pub(super) fn serve(begin: Begin, asked: &Asked, request: Struct) -> Next {
    let Some(migrated) = asked.virtual_cluster.migrated().cloned() else { return begin(asked, request) };
    let has_former = |topic: Arc<str>| migrated.get(&topic).is_some_and(|of| of.former().next().is_some());
    let of = asked.clone();
    match asked.key {
        ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT => {
            end_former_sidings(asked, &migrated, &request);
            begin(asked, request)
        }
        ApiKey::OFFSET_FETCH if groups(&request).any(|group| asked.names_migrated(group)) => {
            // The control plane notes a migration only at its next tick.
            asked.state().note_placements(&migrated.placements, asked.now);
            uncommitted::fetch(begin, of, migrated, request)
        }
        ApiKey::METADATA | DESCRIBE_TOPIC_PARTITIONS => {
            begin(asked, request).map_answer(move |answer| of.with_shifted_epochs(answer))
        }
        settings::ALTER_CONFIGS | settings::INCREMENTAL_ALTER_CONFIGS
            if settings::reaches_former(&migrated, &request) =>
        {
            settings::alter(begin, of, migrated, request)
        }
        // What a former cluster has would come back.
        ApiKey::OFFSET_DELETE if names(asked, &request).any(has_former) => {
            Next::Answer(commits::refusal(request.array("Topics"), POLICY_VIOLATION))
        }
        ApiKey::DELETE_TOPICS if names(asked, &request).any(has_former) => {
            let named =
                request.array("TopicNames").iter().map(|name| Struct::new().with("Name", name.clone()));
            let topics = request.structs("Topics").cloned().chain(named);
            let refused = topics
                .map(|topic| topic.with("ErrorCode", POLICY_VIOLATION).with("ErrorMessage", NOT_RETIRED));
            Next::Answer(Struct::new().with("Responses", refused.collect::<Vec<_>>()))
        }
        _ => begin(asked, request),
    }
}

fn names<'a>(asked: &'a Asked, of: &'a Struct) -> impl Iterator<Item = Arc<str>> {
    let plain = of.array("TopicNames").iter().filter_map(Value::as_str).map(Arc::from);
    of.structs("Topics").filter_map(|topic| asked.name_of(topic, "Name")).chain(plain)
}

/// Makes a member join again that commits on a siding of a former chain. Nobody would tell it where to go on at its end.
fn end_former_sidings(asked: &Asked, migrated: &Migrated, request: &Struct) {
    let is_former = |topic: &Struct, partition: &Struct| {
        let at = Some(Position::from_client(partition.int("CommittedOffset"))).filter(|at| at.siding)?;
        let name = asked.name_of(topic, "Name")?;
        let (_, logs) = migrated.holder(migrated.get(&name)?.on)?;
        Some(logs.logs.get(&name, partition.i32("PartitionIndex"))?.is_foreign_at(at.number))
    };
    let has_one = |topic: &Struct| topic.structs("Partitions").any(|of| is_former(topic, of) == Some(true));
    let group = request.str("GroupId");
    let home = asked.virtual_cluster.chain(asked.home_of(group));
    if let Some(term) = home.active.as_ref().filter(|_| request.structs("Topics").any(has_one)) {
        home.members.recall(&term.cluster.name, group, request.str("MemberId"));
    }
}
