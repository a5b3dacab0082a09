//! The rights of Pointsman's user in a cluster, as reported by Metadata (KIP-430), for `check --live`.
//!
//! Requests of clients reach the cluster as this user, so it needs their rights. Metadata does not show topics without
//! the right Describe. `live::coordinated` checks groups and transactional ids.

use crate::kafka::{Admin, CallError};
use pointsman_wire::{ApiKey, Struct, Value};

/// The last version that reports rights on the cluster.
const VERSION: i16 = 10;
/// The numbers of operations in Kafka (`AclOperation`), which are also their bit positions.
const READ: (u32, &str) = (3, "Read");
const WRITE: (u32, &str) = (4, "Write");
const DESCRIBE: (u32, &str) = (8, "Describe");
/// The broker has not reported the rights.
const UNKNOWN: i32 = i32::MIN;
/// Longest list of names in a message.
const NAMED: usize = 5;

/// Messages about missing rights.
///
/// # Errors
/// There was no valid response.
pub(crate) async fn missing(admin: &mut Admin<'_>) -> Result<Vec<String>, CallError> {
    if !admin.offers(ApiKey::METADATA, VERSION..=VERSION) {
        return Ok(Vec::new());
    }
    let request = Struct::new()
        .with("Topics", Value::Null)
        .with("AllowAutoTopicCreation", false)
        .with("IncludeClusterAuthorizedOperations", true)
        .with("IncludeTopicAuthorizedOperations", true);
    Ok(missing_in(&admin.send(ApiKey::METADATA, VERSION..=VERSION, request).await?))
}

fn missing_in(answer: &Struct) -> Vec<String> {
    let lacks =
        |operations: i32, (bit, _): (u32, &str)| operations != UNKNOWN && operations & (1 << bit) == 0;
    let mut missing = Vec::new();
    if lacks(answer.i32("ClusterAuthorizedOperations"), DESCRIBE) {
        missing.push("its user may not Describe the cluster: the metadata quorum cannot be watched".into());
    }
    for operation in [READ, WRITE] {
        let topics = answer.structs("Topics").filter(|topic| !topic.bool("IsInternal"));
        let denied = topics.filter(|topic| lacks(topic.i32("TopicAuthorizedOperations"), operation));
        let names: Vec<&str> = denied.map(|topic| topic.str("Name")).collect();
        missing.extend(lacking(operation.1, "topic", &names));
    }
    missing
}

/// The message about a right that is missing on these names, if there are any.
pub(crate) fn lacking(right: &str, noun: &str, names: &[&str]) -> Option<String> {
    let count = names.len();
    let (plural, more) = (if count == 1 { "" } else { "s" }, if count > NAMED { ", …" } else { "" });
    // Clients choose the names of groups: they may contain control characters.
    let named: Vec<String> = names.iter().take(NAMED).map(|name| name.escape_debug().to_string()).collect();
    let named = named.join(", ");
    (count > 0).then(|| {
        format!("its user may not {right} {count} {noun}{plural}, and so no client can: {named}{more}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(cluster: i32, topics: &[(&str, bool, i32)]) -> Struct {
        let topic = |(name, internal, operations): &(&str, bool, i32)| {
            let topic = Struct::new().with("Name", *name).with("IsInternal", *internal);
            Value::Struct(topic.with("TopicAuthorizedOperations", *operations))
        };
        let topics = Value::Array(topics.iter().map(topic).collect());
        Struct::new().with("ClusterAuthorizedOperations", cluster).with("Topics", topics)
    }

    #[test]
    fn each_missing_right_is_named_with_what_it_is_missing_on() {
        let all = 0x0df8;
        let good = answer(0x37a0, &[("orders", false, all), ("__consumer_offsets", true, 0)]);
        assert_eq!(missing_in(&good), Vec::<String>::new());
        assert_eq!(missing_in(&answer(UNKNOWN, &[("orders", false, UNKNOWN)])), Vec::<String>::new());
        let (reads, names) = (1 << 3 | 1 << 8, ["a", "b", "c", "d", "e", "f"]);
        let topics: Vec<_> = names.iter().map(|name| (*name, false, reads)).collect();
        assert_eq!(
            missing_in(&answer(0, &topics)),
            [
                "its user may not Describe the cluster: the metadata quorum cannot be watched",
                "its user may not Write 6 topics, and so no client can: a, b, c, d, e, …",
            ]
        );
        let one = missing_in(&answer(all, &[("orders", false, 1 << 4)]));
        assert_eq!(one, ["its user may not Read 1 topic, and so no client can: orders"]);
    }
}
