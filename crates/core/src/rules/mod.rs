//! One rule per api: where its requests go, how they are split and merged, and what answers them when no broker can.
//!
//! The files `kNN_name.rs` are the rules; their listing is the coverage matrix. What all apis share is translated by entity, in
//! [`request`] (virtual to real) and [`response`] (real to virtual), from the marks in the schema tables, so that a rule only
//! says what is special about its api. An api without a rule is not offered to clients.

mod acknowledgement;
mod adaptations;
pub mod admission;
pub(crate) mod commits;
mod configs;
mod context;
pub(crate) mod error_text;
pub(crate) mod group_offsets;
mod intake;
mod kept_slots;
pub(crate) mod named_ends;
pub(crate) mod numbers;
mod recent_topics;
pub mod renaming;
pub mod request;
pub mod response;
pub(crate) mod round;
mod shape;
pub(crate) mod side;
mod table;
pub mod texts;
pub mod transactions;
pub(crate) mod unknown_groups;

pub(crate) mod mesh;

mod k00_produce;
mod k01_fetch;
mod k02_list_offsets;
pub(crate) mod k03_metadata;
mod k08_offset_commit;
mod k09_offset_fetch;
pub(crate) mod k10_find_coordinator;
pub(crate) mod k11_join_group;
mod k15_describe_groups;
mod k16_list_groups;
pub(crate) mod k18_api_versions;
mod k19_create_topics;
mod k21_delete_records;
mod k22_init_producer_id;
pub(crate) mod k23_offset_for_leader_epoch;
mod k24_add_partitions_to_txn;
mod k27_write_txn_markers;
mod k28_txn_offset_commit;
pub(crate) mod k32_describe_configs;
mod k34_alter_replica_log_dirs;
mod k35_describe_log_dirs;
mod k42_delete_groups;
mod k55_describe_quorum;
mod k60_describe_cluster;
mod k61_describe_producers;
mod k65_describe_transactions;
mod k66_list_transactions;
mod k69_consumer_group_describe;
mod k77_share_group_describe;
mod k78_share_fetch;
mod k79_share_acknowledge;
mod k89_streams_group_describe;
mod k90_describe_share_group_offsets;

use crate::cluster::{api_versions::ApiVersions, topology::CoordinatorKind};
pub use crate::snapshot::Side;
pub use context::{Context, View, Views};
pub use intake::Intake;
pub use k03_metadata::observe;
pub(crate) use k03_metadata::without_leaders;
pub use numbers::Asked;
use pointsman_wire::{ApiKey, tables, value::Struct};
pub use shape::{Keys, PartitionIds, Partitions};
pub use table::rule;

/// Which broker a request is for.
#[derive(Debug, Clone, Copy)]
pub enum Route {
    /// Answered by Pointsman.
    Local,
    /// Any broker.
    Any,
    /// The broker that the addressed slot stands for: the answer is about that broker. Where all slots share a port, it is not known
    /// which of several brokers is meant, and the request is answered with what the function makes of it and of an error. So it is when that
    /// broker cannot be reached.
    Slot(fn(&Struct, i16) -> Struct),
    /// The controller (any broker forwards to it, but before KRaft it had to be the controller itself).
    Controller,
    /// The leader of each partition.
    Leaders(&'static Partitions),
    /// The coordinator of the group or transactional id; without one in the request, any broker.
    Coordinator(CoordinatorKind),
    /// The coordinator of each of several groups or transactional ids.
    Coordinators(CoordinatorKind, &'static Keys),
    /// Every broker that the addressed slot stands for; the named arrays are put together.
    All(&'static str),
    /// The broker named in the request's first BROKER resource, else any.
    ConfigResources,
    /// The leader of each partition of this connection's share session.
    ShareSession(&'static Partitions),
}

/// What answers a request that no broker will.
#[derive(Debug, Clone, Copy)]
pub enum Fail {
    /// Ask another broker: the request changes nothing, or doing it twice is harmless.
    Replay,
    /// This error at each partition of the request.
    Partitions(&'static Partitions, i16),
    /// This error at each key of the request.
    Keys(&'static Keys, i16),
    /// This error at the top of the response; the second one after a switch.
    TopLevel(i16, i16),
    /// Nothing in the response could say it: close the connection, the client asks again.
    Close,
}

/// How one api is handled.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// The api key.
    pub key: ApiKey,
    /// Where its requests go.
    pub route: Route,
    /// What answers when no broker can.
    pub fail: Fail,
    /// Special editing of the request, before it is routed: virtual to real.
    pub edit_request: Option<fn(&mut Struct, &Context<'_>)>,
    /// Special editing of the response, after the translation by entity.
    pub edit_response: Option<fn(&mut Struct, &Context<'_>)>,
    /// The response has an array `Brokers` of structures with this field for their id: clients see the slots in it.
    pub brokers: Option<&'static str>,
}

impl Rule {
    /// A rule without special editing.
    pub const fn new(key: i16, route: Route, fail: Fail) -> Self {
        Self { key: ApiKey(key), route, fail, edit_request: None, edit_response: None, brokers: None }
    }
}

/// What Pointsman itself can speak: every api that has a rule, in the versions of the tables.
pub fn ours() -> ApiVersions {
    let known = tables::apis().iter().filter(|api| rule(api.key).is_some());
    let newest =
        |key, max| if ApiKey(key) == ApiKey::TXN_OFFSET_COMMIT { k28_txn_offset_commit::NEWEST } else { max };
    // Features are the clusters' own: whatever they have is spoken by the apis that pass through.
    ApiVersions {
        apis: known.map(|a| (a.key, (a.versions.min, newest(a.key, a.versions.max)))).collect(),
        ..ApiVersions::default()
    }
}
