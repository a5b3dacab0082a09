//! The position of a group in a migrated topic while a cluster of a former chain is left out.
//!
//! That cluster may have the group's last commit. Waiting for it would end consumers that have read all its records. So the commits count
//! that Pointsman remembers, as they do within a chain. A migration reads them all before it moves a topic.

use crate::{
    log::{OPEN, Span},
    snapshot::Migrated,
};

/// What is remembered of a group at a partition.
pub(super) enum Remembered {
    /// It has read everything before this number, and perhaps more.
    AtLeast(i64),
    NoCommit,
    /// It may have unknown commits, or its last offset may be that of an aborted transaction.
    InDoubt,
}

pub(super) fn position(migrated: &Migrated, pair: (&str, &str, i32), is_table: bool) -> Remembered {
    let (group, topic, index) = pair;
    let Some((placement, log)) = migrated.get(topic).zip(migrated.placements.former_log(topic, index)) else {
        return Remembered::NoCommit;
    };
    let chains = || placement.holders.keys().filter_map(|holder| Some(migrated.holder(*holder)?.0));
    if !placement.has_known_commits || chains().any(|chain| chain.groups.has_had_pending(group, topic)) {
        return Remembered::InDoubt;
    }
    if !chains().any(|chain| chain.groups.has_committed(pair)) {
        return Remembered::NoCommit;
    }
    let read = |span: &Span| {
        let name = migrated.placements.name(span.cluster);
        let knows = |holder: &&_| {
            **holder == placement.holder_of(span.cluster)
                || migrated.placements.alias(topic, **holder, &name).is_some()
        };
        let chains = placement.holders.keys().filter(knows).filter_map(|holder| migrated.holder(*holder));
        chains.filter_map(|(chain, _)| Some(chain.groups.committed_on(pair, &name)?.0)).max().unwrap_or(0)
    };
    let spans = || log.spans().iter().filter(|span| span.has_records() && span.end != OPEN);
    // No group goes back in a compacted topic.
    let entered = spans().rfind(|span| is_table && read(span) > span.real);
    let span = entered.or_else(|| spans().find(|span| read(span) < span.end)).or_else(|| spans().next_back());
    Remembered::AtLeast(span.map_or(0, |span| span.number(read(span))))
}
