//! DeleteGroups and OffsetDelete: first on the active cluster, then on the others. What one of them kept would come back as the group's offset.
//!
//! The active cluster knows whether a group has members, so nothing is deleted elsewhere before it has agreed.

use super::{Next, Then, call, has_only_copies, standbys};
use crate::{
    config::Replication,
    limits::STANDBY_TIMEOUT,
    log::ClusterId,
    rules::{Context, commits},
    snapshot::OneLog,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{collections::BTreeSet, sync::Arc};

/// A DeleteGroups or OffsetDelete that is being carried out.
#[derive(Debug)]
struct Delete {
    key: ApiKey,
    items: Vec<Item>,
    /// The standbys that are not asked for a group: it has direct consumers there, or its coordinator is silent.
    spared: BTreeSet<(ClusterId, Box<str>)>,
}

/// A whole group, or its offset of a partition.
#[derive(Debug)]
struct Item {
    group: Box<str>,
    /// Topic and partition; `None`: the group.
    offset: Option<(Box<str>, i32)>,
    /// The error code from the clusters' responses so far.
    code: Option<i16>,
}

pub(super) fn begin(key: ApiKey, request: &Struct, one_log: Arc<OneLog>, cx: &Context<'_>) -> Next {
    let items = if key == ApiKey::DELETE_GROUPS { groups(request) } else { offsets(request) };
    let (home, is_replicated) = (one_log.clusters.home, cx.chain.replication == Replication::Asynchronous);
    let others: Vec<ClusterId> = one_log.clusters.live().filter(|cluster| *cluster != home).collect();
    Delete { key, items, spared: BTreeSet::new() }.ask(&[home], move |delete, _| match is_replicated {
        true => delete.on_standbys(others, one_log),
        false => delete.ask(&others, Delete::finish),
    })
}

impl Delete {
    /// Leaves to the copier what a standby does not delete now.
    fn on_standbys(mut self, live: Vec<ClusterId>, one_log: Arc<OneLog>) -> Next {
        let left = self.items.iter().filter(|item| item.is_left());
        let asked = BTreeSet::from_iter(
            left.flat_map(|item| live.iter().map(|standby| (*standby, item.group.clone()))),
        );
        let calls = asked.iter().map(|(standby, group)| standbys::inspect(*standby, group)).collect();
        let are_deleted = Vec::from_iter(self.items.iter().map(|item| item.code == Some(0)));
        let then = Then::in_chain(move |answers, cx, _| {
            let logs = || one_log.logs.iter().flat_map(|(_, logs)| &**logs);
            let copies = Vec::from_iter(
                live.iter().filter(|standby| has_only_copies(cx.chain, **standby, logs())).copied(),
            );
            for (pair, answer) in asked.into_iter().zip(answers) {
                let foreign = standbys::foreign(&one_log, pair.0, answer.as_ref());
                if foreign.map_or(copies.contains(&pair.0), |foreign| !foreign.is_empty()) {
                    self.spared.insert(pair);
                }
            }
            self.ask(&live, move |delete, cx| {
                let deleted = delete.items.iter().zip(are_deleted).filter(|(_, is_deleted)| *is_deleted);
                deleted.for_each(|(item, _)| delete.note_missed(item, &one_log));
                delete.finish(cx)
            })
        });
        Next::Ask(calls, then)
    }

    /// For an item that the active cluster has deleted.
    fn note_missed(&self, item: &Item, one_log: &OneLog) {
        for standby in one_log.standbys() {
            let was_asked =
                one_log.clusters.is_live(standby) && !self.spared.contains(&(standby, item.group.clone()));
            if !was_asked || item.code != Some(0) {
                let partition = item.offset.as_ref().map(|(topic, index)| (Arc::from(&**topic), *index));
                one_log.note_missed(standby, &item.group, partition, None);
            }
        }
    }

    fn finish(self, cx: &Context<'_>) -> Next {
        self.items.iter().filter(|item| item.code == Some(0)).for_each(|item| item.forget(cx));
        Next::Answer(self.answer())
    }

    /// Makes one call for each cluster and group of which something is left to delete, and continues with their results.
    fn ask(
        mut self,
        clusters: &[ClusterId],
        next: impl FnOnce(Self, &Context<'_>) -> Next + Send + 'static,
    ) -> Next {
        let (mut calls, mut asked, mut first) = (Vec::new(), Vec::new(), 0);
        for of_group in self.items.chunk_by(|a, b| a.group == b.group) {
            let range = first..first + of_group.len();
            first = range.end;
            let Some(body) = self.body(of_group) else { continue };
            for cluster in
                clusters.iter().filter(|on| !self.spared.contains(&(**on, of_group[0].group.clone())))
            {
                calls.push(call(*cluster, &of_group[0].group, self.key, body.clone(), STANDBY_TIMEOUT));
                asked.push(range.clone());
            }
        }
        let then = Then::in_chain(move |answers, cx, _| {
            for (range, answer) in asked.into_iter().zip(answers) {
                take_codes(&mut self.items[range], answer.as_ref());
            }
            next(self, cx)
        });
        Next::Ask(calls, then)
    }

    /// The request for what is left of one group; `None`: nothing is.
    fn body(&self, of_group: &[Item]) -> Option<Struct> {
        let left: Vec<&Item> = of_group.iter().filter(|item| item.is_left()).collect();
        let group = &*left.first()?.group;
        if self.key == ApiKey::DELETE_GROUPS {
            return Some(Struct::new().with("GroupsNames", vec![Value::from(group)]));
        }
        let offsets = left.iter().filter_map(|item| item.offset.as_ref());
        let offsets = offsets.map(|(topic, index)| (&**topic, Struct::new().with("PartitionIndex", *index)));
        Some(commits::by_topic(offsets)?.with("GroupId", group))
    }

    fn answer(&self) -> Struct {
        let code = |item: &Item| item.code.unwrap_or(0);
        if self.key == ApiKey::DELETE_GROUPS {
            let reported =
                |item: &Item| Struct::new().with("GroupId", &*item.group).with("ErrorCode", code(item));
            return Struct::new().with("Results", self.items.iter().map(reported).collect::<Vec<_>>());
        }
        let first = self.items.first().map_or(0, code);
        if first != 0 && !is_of_partition(first) && self.items.iter().all(|item| code(item) == first) {
            return Struct::new().with("ErrorCode", first);
        }
        let reported = self.items.iter().filter_map(|item| {
            let (topic, index) = item.offset.as_ref()?;
            Some((&**topic, Struct::new().with("PartitionIndex", *index).with("ErrorCode", code(item))))
        });
        commits::by_topic(reported).unwrap_or_default()
    }
}

fn groups(request: &Struct) -> Vec<Item> {
    let names = request.array("GroupsNames").iter().filter_map(Value::as_str);
    names.map(|group| Item { group: group.into(), offset: None, code: None }).collect()
}

fn offsets(request: &Struct) -> Vec<Item> {
    let item = |(topic, partition): (&str, &Struct)| {
        let offset = Some((topic.into(), partition.i32("PartitionIndex")));
        Item { group: request.str("GroupId").into(), offset, code: None }
    };
    commits::partitions(request).map(item).collect()
}

/// Takes in what a cluster says of items of one group; `None`: it did not answer.
fn take_codes(items: &mut [Item], answer: Option<&Struct>) {
    let of_group = answer.map_or(error::NOT_COORDINATOR, |answer| {
        answer.structs("Results").next().unwrap_or(answer).i16("ErrorCode")
    });
    let codes = answer.map(commits::codes).unwrap_or_default();
    for item in items.iter_mut().filter(|item| item.is_left()) {
        let code = match &item.offset {
            Some((topic, index)) if of_group == 0 => codes.get(&(&**topic, *index)).copied(),
            _ => Some(of_group),
        };
        let code = code.unwrap_or(error::NOT_COORDINATOR);
        item.code = Some(item.code.map_or(code, |before| together(before, code)));
    }
}

impl Item {
    /// Whether other clusters have to be asked too.
    fn is_left(&self) -> bool {
        self.code.is_none_or(|code| code == 0 || is_absent(code))
    }

    /// Should it come again, it is new.
    fn forget(&self, cx: &Context<'_>) {
        let (groups, members) = (&cx.chain.groups, &cx.chain.members);
        let offset = self.offset.as_ref().map(|(topic, index)| (&**topic, *index));
        members.forget_reported(&self.group, offset);
        match offset {
            Some((topic, index)) => groups.forget_partition(&self.group, topic, index),
            None => groups.forget(&self.group),
        }
    }
}

/// There was nothing to delete.
fn is_absent(code: i16) -> bool {
    matches!(code, error::GROUP_ID_NOT_FOUND | error::UNKNOWN_TOPIC_OR_PARTITION)
}

/// Whether OffsetDelete has this error for a partition. Others are about the group.
fn is_of_partition(code: i16) -> bool {
    matches!(
        code,
        error::UNKNOWN_TOPIC_OR_PARTITION
            | error::TOPIC_AUTHORIZATION_FAILED
            | error::GROUP_SUBSCRIBED_TO_TOPIC
    )
}

/// What two clusters say: an error, if one has any. One that had nothing does not count.
fn together(one: i16, other: i16) -> i16 {
    if is_absent(one) || (one == 0 && !is_absent(other)) { other } else { one }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_deleted_if_one_cluster_had_it_and_none_refuses() {
        const NONE: i16 = error::GROUP_ID_NOT_FOUND;
        let expected = [
            (0, 0, 0),
            (0, NONE, 0),
            (NONE, 0, 0),
            (NONE, NONE, NONE),
            (0, error::NON_EMPTY_GROUP, error::NON_EMPTY_GROUP),
            (error::NON_EMPTY_GROUP, 0, error::NON_EMPTY_GROUP),
            (NONE, error::NON_EMPTY_GROUP, error::NON_EMPTY_GROUP),
        ];
        for (one, other, both) in expected {
            assert_eq!(together(one, other), both, "{one} and {other}");
        }
    }
}
