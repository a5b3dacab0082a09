//! The names of what Pointsman keeps on clusters for itself. Clients cannot use them (docs/decisions/0035-reserved-names.md).

/// Begins the topics with copies of the state and with the switches of a fleet.
pub const TOPIC_PREFIX: &str = "__pointsman-";
/// The topic of the canary. The second dash keeps it apart from the state of a virtual cluster named `canary`.
pub const CANARY_TOPIC: &str = "__pointsman--canary";
/// Begins the topics, groups and transactional ids of a rehearsal.
pub const REHEARSAL_PREFIX: &str = "__pointsman--rehearsal-";
/// Begins the groups whose offsets record a reset.
pub const RESET_GROUP_PREFIX: &str = "pointsman-reset-";
/// The group whose offsets are the checkpoints of copied topics.
pub const COPY_GROUP: &str = "pointsman-copy";
/// Begins the stamp of one log in the metadata of a commit.
pub(crate) const LOG_STAMP: &str = "#log:";
/// Begins the stamp of a migrated topic.
pub(crate) const MIGRATION_STAMP: &str = "|pointsman-moved:";
/// Follows a client's metadata that has the beginning of a stamp in it. A stamp ends its text, and never with this.
const ESCAPE: char = '~';

/// Whether a topic is reserved. A name with `.` for `_` is too, because Kafka refuses to create both.
#[inline]
pub fn is_topic(name: impl AsRef<[u8]>) -> bool {
    matches!(name.as_ref(), [b'_' | b'.', b'_' | b'.', rest @ ..] if rest.starts_with(&TOPIC_PREFIX.as_bytes()[2..]))
}

/// Whether a group is reserved.
pub fn is_group(name: impl AsRef<[u8]>) -> bool {
    let name = name.as_ref();
    name.starts_with(RESET_GROUP_PREFIX.as_bytes()) || name == COPY_GROUP.as_bytes() || is_of_rehearsal(name)
}

/// Whether a name belongs to a rehearsal. No other transactional id is reserved.
pub fn is_of_rehearsal(name: impl AsRef<[u8]>) -> bool {
    name.as_ref().starts_with(REHEARSAL_PREFIX.as_bytes())
}

/// What the cluster stores for a client's commit metadata. `None`: the same.
pub(crate) fn escaped(metadata: &str) -> Option<String> {
    resembles_stamp(metadata).then(|| format!("{metadata}{ESCAPE}"))
}

/// The inverse of [`escaped`].
pub(crate) fn unescaped(stored: &str) -> Option<&str> {
    stored.strip_suffix(ESCAPE).filter(|metadata| resembles_stamp(metadata))
}

fn resembles_stamp(metadata: &str) -> bool {
    metadata.contains(LOG_STAMP) || metadata.contains(MIGRATION_STAMP)
}
