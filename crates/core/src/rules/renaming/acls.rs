//! Resources of ACLs and of their filters. A client's wildcard is the prefix on the cluster.

use crate::routes::renaming::{Direction, Named, Renaming};
use pointsman_wire::Struct;

pub(super) const ANY: i64 = 1;
const TOPIC: i64 = 2;
const GROUP: i64 = 3;
const TRANSACTIONAL_ID: i64 = 5;
const LITERAL: i64 = 3;
const PREFIXED: i64 = 4;

/// Renames the resource whose name is in `field`. `None`: clients must not see it.
pub(super) fn rename(
    renaming: &Renaming,
    direction: Direction,
    of: &mut Struct,
    field: &'static str,
) -> Option<()> {
    let (kind, pattern) = match (field, direction) {
        ("ResourceNameFilter", _) => ("ResourceTypeFilter", "PatternTypeFilter"),
        (_, Direction::ToCluster) => ("ResourceType", "ResourcePatternType"),
        (_, Direction::ToClient) => ("ResourceType", "PatternType"),
    };
    let Some(name) = of.opt_str(field).filter(|name| !name.is_empty()) else { return Some(()) };
    let (strip, add) = (&*renaming.strip, &*renaming.add);
    let named = match of.int(kind) {
        ANY if name == "kafka-cluster" => return Some(()),
        ANY if name.starts_with(strip) => Named::Topic,
        TOPIC => Named::Topic,
        ANY | GROUP => Named::Group,
        TRANSACTIONAL_ID => Named::Transaction,
        _ => return Some(()),
    };
    let strip = if named == Named::Topic { strip } else { "" };
    let (from, to) = if direction == Direction::ToCluster { (strip, add) } else { (add, strip) };
    let covers_all = match (of.int(pattern) == PREFIXED, direction) {
        (true, Direction::ToCluster) => from.starts_with(name),
        (true, Direction::ToClient) => name == from,
        (false, Direction::ToCluster) => name == "*",
        (false, Direction::ToClient) => name == "*" && from.is_empty(),
    };
    match to {
        _ if !covers_all => of.set(field, renaming.name(direction, named, name)?),
        // Version 0 has no prefixed ACLs.
        _ if !of.has(pattern) => return add.is_empty().then_some(()),
        "" => *of = std::mem::take(of).with(field, "*").with(pattern, LITERAL),
        _ => *of = std::mem::take(of).with(field, to).with(pattern, PREFIXED),
    }
    Some(())
}
