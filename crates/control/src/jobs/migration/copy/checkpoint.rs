//! How far the copy of a partition is. A checkpoint is a committed offset on the target, so it ends with the topic there.

use crate::{
    jobs::migration::{job::Stop, requests::Requests},
    kafka::admin::groups::Commit,
};
use pointsman_core::log::Places;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::collections::BTreeMap;

/// The group that commits checkpoints.
pub(in crate::jobs::migration) const GROUP: &str = pointsman_core::access::reserved::COPY_GROUP;

/// The metadata of the commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// The topic's migrations before this one. A checkpoint of an earlier one counts for nothing.
    pub(super) moves: u32,
    /// The topic's ids on the source and on the target.
    pub(super) ids: [String; 2],
    /// The Unix time at which the copy must be complete.
    pub(super) until_ms: u64,
    /// The number at which the copy began.
    pub(super) start: i64,
    /// Where the target has the records. A place is committed before its first batch is written.
    #[serde(serialize_with = "write_places", deserialize_with = "read_places")]
    pub(super) places: Places,
    /// The end of the target. All batches before it have the offsets that they were meant for, or are in no place.
    pub(super) end: i64,
}

/// The checkpoints for a migration, by partition.
pub(super) async fn load(
    target: &mut Requests,
    topic: &str,
    moves: u32,
) -> Result<BTreeMap<i32, Checkpoint>, Stop> {
    let parse = |(index, commit): &(i32, Commit)| {
        let checkpoint: Checkpoint = serde_json::from_str(&commit.metadata).ok()?;
        (checkpoint.moves == moves).then_some((*index, checkpoint))
    };
    Ok(target.committed(GROUP, topic).await?.iter().filter_map(parse).collect())
}

/// Whether a cluster has a part of a copy, for the migration after these.
pub(in crate::jobs::migration) async fn exists(
    target: &mut Requests,
    topic: &str,
    moves: u32,
) -> Result<bool, Stop> {
    Ok(!load(target, topic, moves).await?.is_empty())
}

impl Checkpoint {
    pub(super) fn commit(&self) -> Commit {
        Commit { offset: self.end, metadata: serde_json::to_string(self).unwrap_or_default() }
    }
}

fn write_places<S: Serializer>(places: &Places, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_str(&places.text())
}

fn read_places<'de, D: Deserializer<'de>>(text: D) -> Result<Places, D::Error> {
    Places::parse(&String::deserialize(text)?).ok_or_else(|| D::Error::custom("invalid places"))
}
