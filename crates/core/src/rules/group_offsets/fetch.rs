//! OffsetFetch: what a group has read on each live cluster becomes the place where it goes on.
//!
//! Members receive their next position, perhaps on a siding, and that is remembered for their commits. A request is a member's if it
//! names partitions and its group has members. Others receive what was committed last: tools, and consumers that never join.

use super::{
    Call, Next, Request, Then, answered, call, changed, entries, former, generation, has_only_copies,
    is_unavailable, last_commit::LastCommit, name_of, replicated, standbys, uncommitted,
};
use crate::{
    Now,
    config::Replication,
    groups::{Place, members, reported::Reported},
    limits::STANDBY_WAIT,
    log::{ClusterId, Entry, Log, Member, Position, Standing},
    observe::signal::Signal,
    rules::{
        Context,
        commits::{self, fetched, indexes, is_all},
    },
    snapshot::OneLog,
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};
use std::{
    collections::{BTreeMap, BTreeSet},
    iter::once,
    sync::Arc,
};

/// An OffsetFetch that is being answered.
#[derive(Debug)]
struct Fetch {
    version: i16,
    one_log: Arc<OneLog>,
    /// The clusters that are asked, the active one first.
    clusters: Vec<ClusterId>,
    /// What is asked of each group. Topics have their names, if these are known.
    groups: Vec<Struct>,
    gives_sidings: bool,
}

/// The partitions that clusters returned, each with the clusters that did.
type Found<'a> = BTreeMap<(&'a str, i32), Vec<(ClusterId, &'a Struct)>>;

/// The answers of a round are being taken.
struct Taking<'a> {
    cx: &'a Context<'a>,
    now: Now,
    /// The entries that clusters lack, by cluster and group.
    missing: BTreeMap<(ClusterId, &'a str), Vec<(&'a str, Struct)>>,
    /// Clusters whose coordinators are not available.
    silent: Vec<ClusterId>,
    /// Which of them tools can do without.
    copies: BTreeMap<ClusterId, bool>,
    /// A standby cluster without which a group could not be answered.
    blocked_by: Option<ClusterId>,
    /// The group at hand passes over records, and that is not stored yet.
    awaits_store: bool,
}

/// Asks all clusters about all groups.
pub(super) fn begin(request: &Request, one_log: Arc<OneLog>, cx: &Context<'_>) -> Next {
    let home = one_log.clusters.home;
    let clusters = once(home).chain(one_log.clusters.live().filter(|cluster| *cluster != home)).collect();
    let mut groups: Vec<Struct> = commits::groups(&request.body).cloned().collect();
    for topic in groups.iter_mut().flat_map(|group| group.structs_mut("Topics")) {
        topic.set("Name", name_of(topic, cx).as_deref());
    }
    let fetch =
        Fetch { version: request.version, one_log, clusters, groups, gives_sidings: request.takes_sidings };
    let pairs =
        fetch.groups.iter().flat_map(|group| fetch.clusters.iter().map(move |cluster| (group, *cluster)));
    let calls = pairs
        .map(|(group, cluster)| fetch.call(group, cluster, request.body.bool("RequireStable")))
        .collect();
    let former = former::Lookup::new(&fetch.one_log, &fetch.clusters, &fetch.groups, &request.body, cx);
    let answer = Then::in_chain(move |answers, cx, now| fetch.answer(answers, cx, now));
    Next::Ask(
        calls,
        match former {
            Some(former) => former.before(answer),
            None => answer,
        },
    )
}

impl Fetch {
    fn call(&self, group: &Struct, cluster: ClusterId, require_stable: bool) -> Call {
        let mut asked = group.clone();
        if let Some(topics) = asked.array_mut("Topics") {
            topics.retain(|topic| topic.as_struct().is_some_and(|topic| topic.opt_str("Name").is_some()));
        }
        if cluster != self.one_log.clusters.home {
            // The member is not known there.
            asked.remove("MemberId");
            asked.remove("MemberEpoch");
        }
        let body = commits::of_groups(vec![asked]).with("RequireStable", require_stable);
        call(cluster, group.str("GroupId"), ApiKey::OFFSET_FETCH, body, STANDBY_WAIT)
    }

    /// Writes the entries that clusters lack, and answers. One that cannot be written is written with the first commit.
    fn answer(&self, answers: &[Option<Struct>], cx: &Context<'_>, now: Now) -> Next {
        let mut taking = Taking {
            cx,
            now,
            missing: BTreeMap::new(),
            silent: Vec::new(),
            copies: BTreeMap::new(),
            blocked_by: None,
            awaits_store: false,
        };
        let each = self.groups.iter().zip(answers.chunks(self.clusters.len()));
        let answer = commits::of_groups(
            each.map(|(group, answers)| self.group(group, answers, &mut taking)).collect(),
        );
        let missing = taking.missing.into_iter().filter(|((cluster, _), _)| !taking.silent.contains(cluster));
        let calls =
            missing.filter_map(|((cluster, group), all)| entries::write(cluster, group, all, cx)).collect();
        let next = match taking.blocked_by.and_then(|cluster| cx.on_cluster(cluster)) {
            Some(on) => Next::Refuse(
                answer,
                Box::new(Signal::GroupBlocked { cluster: on.active.cluster.name.clone() }),
            ),
            None => Next::Answer(answer),
        };
        Next::Ask(calls, Then::new(|_| next))
    }

    /// The answer about one group.
    fn group<'a>(&'a self, asked: &'a Struct, answers: &[Option<Struct>], taking: &mut Taking<'a>) -> Struct {
        let (id, cx) = (asked.str("GroupId"), taking.cx);
        let refused = |code| commits::failed_group(id, asked.array("Topics"), code, self.version);
        let place = |member| cx.chain.members.place(&cx.active.cluster.name, id, member);
        if asked.opt_str("MemberId").map(place) == Some(members::Place::Elsewhere) {
            // It retries until it has joined again. Java would pass the coordinator's UNKNOWN_MEMBER_ID on to its application.
            cx.chain.members.stall(&cx.active.cluster.name, id, asked.str("MemberId"));
            return refused(error::COORDINATOR_LOAD_IN_PROGRESS);
        }
        let answers = standbys::corrected(&self.one_log, id, &self.clusters, answers);
        let mut found = Found::new();
        for (cluster, answer) in self.clusters.iter().zip(&*answers) {
            let reported = answer.as_ref().map(|answer| answer.structs("Groups").next().unwrap_or(answer));
            let code = reported.map_or(error::NOT_COORDINATOR, |reported| reported.i16("ErrorCode"));
            if is_unavailable(code) && *cluster != self.one_log.clusters.home {
                taking.silent.push(*cluster);
                // Only tools ask for all topics, and their requests never take a standby out of the chain.
                let is_consumer = !is_all(asked);
                let is_dispensable = match is_consumer {
                    true => self.is_conclusive(&found),
                    false => *taking.copies.entry(*cluster).or_insert_with(|| self.is_copy(*cluster, cx)),
                };
                if is_dispensable {
                    continue;
                }
                // The group could be sent past what it has not read there.
                taking.blocked_by = taking.blocked_by.or(is_consumer.then_some(*cluster));
            }
            if code != 0 {
                return refused(code);
            }
            for (topic, partition) in reported.into_iter().flat_map(commits::partitions) {
                let is_stale = |(entry, _)| self.one_log.topics.is_stale(topic, *cluster, &entry);
                if !entries::read(partition).is_some_and(is_stale) {
                    found
                        .entry((topic, partition.i32("PartitionIndex")))
                        .or_default()
                        .push((*cluster, partition));
                }
            }
        }
        for ((topic, index), on) in &mut found {
            standbys::drop_void(&self.one_log, (id, topic, *index), on, cx);
        }
        let lacks_commit =
            || found.values().flatten().any(|(_, partition)| entries::read(partition).is_none());
        if replicated::must_wait(&self.one_log, cx) && lacks_commit() {
            return refused(error::COORDINATOR_LOAD_IN_PROGRESS);
        }
        let topics = if is_all(asked) {
            self.all(id, &found, cx)
        } else {
            let is_member =
                asked.opt_str("MemberId").is_some() || cx.chain.members.has_some(&cx.active.cluster.name, id);
            asked.structs("Topics").map(|topic| self.named((id, is_member), topic, &found, taking)).collect()
        };
        if std::mem::take(&mut taking.awaits_store) {
            return refused(error::COORDINATOR_LOAD_IN_PROGRESS);
        }
        Struct::new().with("GroupId", id).with("Topics", topics)
    }

    fn is_copy(&self, cluster: ClusterId, cx: &Context<'_>) -> bool {
        cx.virtual_cluster.migrated().is_none_or(|of| !of.awaits_copies)
            && has_only_copies(cx.chain, cluster, self.one_log.logs.iter().flat_map(|(_, logs)| &**logs))
    }

    /// Whether the answer of the active cluster is enough for all partitions.
    fn is_conclusive(&self, found: &Found<'_>) -> bool {
        found.iter().all(|((topic, index), on)| {
            let Some(log) = changed(&self.one_log, topic, *index) else { return true };
            let own = on.iter().find(|(cluster, _)| *cluster == self.one_log.clusters.home);
            let own = own.and_then(|(_, partition)| entries::read(partition));
            own.is_some_and(|(entry, _)| {
                self.is_current(topic, &entry) && Log::is_conclusive(&entry, generation(&self.one_log, log))
            })
        })
    }

    /// Whether an entry was written since the last migration of its topic, if there was any.
    fn is_current(&self, topic: &str, entry: &Entry) -> bool {
        self.one_log.migrated.get(topic).is_none_or(|placement| entry.moves() >= placement.moves)
    }

    /// A topic that the client named.
    fn topic(&self, asked: &Struct, cx: &Context<'_>) -> Struct {
        let unknown = || Struct::new().with("TopicId", asked.get("TopicId").clone());
        asked.opt_str("Name").map_or_else(unknown, |name| answered(name, self.version, cx))
    }

    fn named<'a>(
        &'a self,
        (group, is_member): (&'a str, bool),
        asked: &'a Struct,
        found: &Found<'_>,
        taking: &mut Taking<'a>,
    ) -> Struct {
        let mut partition = |index| {
            let Some(name) = asked.opt_str("Name") else {
                return fetched(index, -1, "").with("ErrorCode", error::UNKNOWN_TOPIC_ID);
            };
            let (place, on) = ((name, index), found.get(&(name, index)).map_or(&[][..], Vec::as_slice));
            match changed(&self.one_log, name, index) {
                Some(log) if is_member => {
                    self.failed(place, on).unwrap_or_else(|| self.resume(group, place, log, on, taking))
                }
                Some(log) => {
                    self.leave_behind((group, name, index), log, &entries_of(on, taking.cx).0, taking.cx);
                    // After a crash the records before its position would not be offered again.
                    let is_unstored =
                        |on: &ClusterId| self.one_log.passed.is_unstored(&name.into(), index, *on);
                    taking.awaits_store |=
                        !self.one_log.topics.is_table(name) && self.one_log.outages.keys().any(is_unstored);
                    let last = self.position(group, place, on, taking.cx);
                    match self.left_by_member(place, log, on, taking.cx) {
                        Some(first) if first < last.int("CommittedOffset") => {
                            last.with("CommittedOffset", first)
                        }
                        _ => last,
                    }
                }
                None => self.position(group, place, on, taking.cx),
            }
        };
        let partitions: Vec<Struct> = indexes(asked).map(&mut partition).collect();
        self.topic(asked, taking.cx).with("Partitions", partitions)
    }

    /// The first record that a group has to go back for, if the request may be that of a member. It can have joined through another instance or a
    /// former process, and would skip that record at its last commit.
    fn left_by_member(
        &self,
        (topic, index): (&str, i32),
        log: &Log,
        found: &[(ClusterId, &Struct)],
        cx: &Context<'_>,
    ) -> Option<i64> {
        let (one_log, members) = (&*self.one_log, &cx.chain.members);
        if one_log.topics.is_table(topic) || !(members.is_shared() || members.may_inherit()) {
            return None;
        }
        let standing = log.standing(&one_log.clusters, &entries_of(found, cx).0)?;
        let standing = standing.skipping(|cluster, offset| one_log.tails.skip(topic, index, cluster, offset));
        let next = log.resume(&standing, i64::MAX, |cluster| one_log.start(cluster, topic, index));
        next.siding.then_some(next.number)
    }

    /// Everything that the group has committed.
    fn all(&self, group: &str, found: &Found<'_>, cx: &Context<'_>) -> Vec<Struct> {
        let places: BTreeSet<(&str, i32)> = found.keys().copied().collect();
        let names: BTreeSet<&str> = places.iter().map(|(name, _)| *name).collect();
        let topic = |name: &str| {
            let of_topic = places.range((name, i32::MIN)..=(name, i32::MAX));
            let positions = of_topic.map(|place| {
                let on = found.get(place).map_or(&[][..], Vec::as_slice);
                self.position(group, *place, on, cx)
            });
            let known = positions.filter(|p| p.int("CommittedOffset") >= 0 || p.i16("ErrorCode") != 0);
            answered(name, self.version, cx).with("Partitions", known.collect::<Vec<_>>())
        };
        names.into_iter().map(topic).filter(|topic| !topic.array("Partitions").is_empty()).collect()
    }

    /// The answer for a partition for which a cluster returned an error.
    fn failed(&self, (topic, index): (&str, i32), found: &[(ClusterId, &Struct)]) -> Option<Struct> {
        let changed = changed(&self.one_log, topic, index).is_some();
        let counts = |cluster: ClusterId| changed || cluster == self.one_log.clusters.home;
        let codes = found.iter().filter(|(cluster, _)| counts(*cluster)).map(|(_, p)| p.i16("ErrorCode"));
        let code = codes.into_iter().find(|code| *code != 0)?;
        Some(fetched(index, -1, "").with("ErrorCode", code))
    }

    /// What was committed last.
    fn position(
        &self,
        group: &str,
        (topic, index): (&str, i32),
        found: &[(ClusterId, &Struct)],
        cx: &Context<'_>,
    ) -> Struct {
        if let Some(failed) = self.failed((topic, index), found) {
            return failed;
        }
        self.note(group, (topic, index), found, cx);
        let began = || uncommitted::of_running(group, (topic, index), cx);
        let Some(log) = changed(&self.one_log, topic, index) else {
            let own = found.iter().find(|(cluster, _)| *cluster == self.one_log.clusters.home);
            let Some((own, (entry, metadata))) = own.and_then(|(_, own)| Some((own, entries::read(own)?)))
            else {
                return fetched(index, began().unwrap_or(-1), "");
            };
            if let Some(stamp) = entry.stamp.filter(|_| self.one_log.migrated.get(topic).is_some()) {
                return fetched(index, stamp.at.number, &metadata);
            }
            let epoch = cx.virtual_epoch(entries::epoch(own));
            return fetched(index, entry.offset, &metadata).with("CommittedLeaderEpoch", epoch);
        };
        let (entries, metadata) = entries_of(found, cx);
        let last = self.last_commit((group, topic, index), log, cx).position(&entries, began());
        let last = last.map(|(number, _)| number);
        let last = last.or_else(|| {
            let standing = self.standing(group, (topic, index), log, &entries, cx)?;
            Some(self.next_of(log, (topic, index), &standing).number)
        });
        let epoch = last.and_then(|number| self.epoch_at(Position::main(number), (topic, log), found));
        fetched(index, last.or_else(began).unwrap_or(-1), &metadata)
            .with("CommittedLeaderEpoch", cx.virtual_epoch(epoch.unwrap_or(-1)))
    }

    /// The leader epoch of a commit that has reached this position. In the open span that is an epoch of the active cluster.
    fn epoch_at(
        &self,
        at: Position,
        (topic, log): (&str, &Log),
        found: &[(ClusterId, &Struct)],
    ) -> Option<i32> {
        let epochs = found.iter().filter(|_| entries::has_epoch(log, at)).filter_map(|(cluster, stored)| {
            let (entry, _) = entries::read(stored)?;
            let direct = (*cluster == self.one_log.clusters.home).then(|| log.open().number(entry.offset));
            let committed = entry.stamp.map(|stamp| stamp.at.number).or(direct)?;
            (at.number <= committed).then(|| entries::epoch(stored))
        });
        Some(
            epochs
                .max()
                .filter(|epoch| *epoch >= 0)?
                .saturating_add(entries::epoch_shift(&self.one_log, topic)),
        )
    }

    fn last_commit<'a>(
        &'a self,
        pair: (&'a str, &'a str, i32),
        log: &'a Log,
        cx: &'a Context<'_>,
    ) -> LastCommit<'a> {
        let runs_elsewhere = cx.virtual_cluster.runs_elsewhere(pair.0);
        LastCommit { one_log: &self.one_log, groups: &cx.chain.groups, pair, log, runs_elsewhere }
    }

    /// The position of a consumer by its last commit. It may lie behind what cannot be read now. No Fetch passes over these records then, so
    /// they are noted here.
    fn leave_behind(
        &self,
        (group, topic, index): (&str, &str, i32),
        log: &Log,
        entries: &[(ClusterId, Entry)],
        cx: &Context<'_>,
    ) -> Option<i64> {
        let began = uncommitted::of_running(group, (topic, index), cx);
        let (number, reading) = self.last_commit((group, topic, index), log, cx).position(entries, began)?;
        if let Some(reading) = reading {
            self.one_log.passed.add(&topic.into(), index, &reading);
        }
        Some(number)
    }

    /// Where a member goes on.
    fn resume<'a>(
        &self,
        group: &'a str,
        (topic, index): (&'a str, i32),
        log: &Log,
        found: &[(ClusterId, &Struct)],
        taking: &mut Taking<'a>,
    ) -> Struct {
        let (one_log, cx) = (&*self.one_log, taking.cx);
        let clusters = &one_log.clusters;
        self.note(group, (topic, index), found, cx);
        let is_table = one_log.topics.is_table(topic);
        let (entries, metadata) = entries_of(found, cx);
        let held = if is_table {
            None
        } else if self.gives_sidings {
            self.last_commit((group, topic, index), log, cx).held_at_start(&entries)
        } else {
            let commit = self.last_commit((group, topic, index), log, cx);
            commit.leave_uncommitted();
            commit.held(&entries, uncommitted::of_member(group, (topic, index), cx))
        };
        let began = || Some(log.standing_since(clusters, uncommitted::of_member(group, (topic, index), cx)?));
        let standing = self.standing(group, (topic, index), log, &entries, cx);
        // An entry would look like a commit, and the group would never follow its own policy again.
        // And a former chain may still get the commit of a member that releases the partition.
        let is_inherited =
            !entries.is_empty() && !entries.iter().any(|(_, entry)| self.is_current(topic, entry));
        // The entries of a replicated log are left to the copier.
        let needs_entries = standing.is_some() && !is_inherited && !log.is_replicated();
        // What a group has passed over in a compacted topic is older than what it has read since, so it does not go back.
        let last = is_table.then(|| self.leave_behind((group, topic, index), log, &entries, cx)).flatten();
        let standing = last.map(|number| log.standing_since(clusters, number)).or(standing).or_else(began);
        let member = Member {
            generation: generation(one_log, log),
            home: clusters.home,
            read_at_home: standing.as_ref().and_then(|standing| standing.on(clusters.home)).unwrap_or(0),
            began: standing.as_ref().map_or_else(|| one_log.latest(log, topic, index), |s| s.began),
            entered: None,
        };
        let at = last.map(Position::main).or_else(|| {
            let next = self.next_of(log, (topic, index), standing.as_ref()?);
            // Its Fetch would pass over these records, which moves them for all readers.
            let stops = self.gives_sidings
                && self.last_commit((group, topic, index), log, cx).has_read_lost_after(next.number);
            Some(Position { siding: next.siding || stops, ..next })
        });
        let at = at.map(|at| held.filter(|number| *number < at.number).map_or(at, Position::main));
        let now = Reported { member, is_new: standing.is_none(), written: taking.now, at };
        let (cluster, members) = (&cx.active.cluster.name, &cx.chain.members);
        // A member that asks again has begun where it did.
        let same =
            |known: &Reported| known.is_new && now.is_new && known.member.generation == now.member.generation;
        if members.reported(cluster, group, topic, index).filter(same).is_none() {
            members.set_reported(cluster, group, &topic.into(), index, now);
        }
        let Some((standing, at)) = standing.zip(at) else { return fetched(index, -1, "") };
        replicated::report(one_log, (group, topic, index), log, (at, !entries.is_empty()), cx);
        let repairs = log.repairs(&standing, at, &member, &entries, clusters);
        // On the coordinator only members can write. The first commit does.
        for (cluster, entry) in
            repairs.into_iter().filter(|(cluster, _)| needs_entries && *cluster != clusters.home)
        {
            let partition = entries::new(one_log, (topic, index), &entry, &metadata);
            taking.missing.entry((cluster, group)).or_default().push((topic, partition));
        }
        let epoch = self.epoch_at(at, (topic, log), found).unwrap_or(-1);
        fetched(index, at.to_client(), &metadata).with("CommittedLeaderEpoch", cx.virtual_epoch(epoch))
    }

    /// What the group has read; `None`: it is new.
    fn standing(
        &self,
        group: &str,
        (topic, index): (&str, i32),
        log: &Log,
        entries: &[(ClusterId, Entry)],
        cx: &Context<'_>,
    ) -> Option<Standing> {
        let clusters = &self.one_log.clusters;
        let standing = log.standing(clusters, entries).or_else(|| {
            // A group of before the first switch has committed on one cluster only, and that may be down.
            let (cluster, since) = (&cx.active.cluster.name, cx.active.since);
            let place = cx.chain.groups.place(group, topic, index, cluster, since);
            let began = || replicated::position(&self.one_log, (group, topic, index), log, cx);
            matches!(place, Place::Elsewhere | Place::Here(_)).then(|| log.standing_since(clusters, began()))
        })?;
        let tails = &self.one_log.tails;
        Some(standing.skipping(|cluster, offset| tails.skip(topic, index, cluster, offset)))
    }

    /// The first place that the group has not read.
    fn next_of(&self, log: &Log, (topic, index): (&str, i32), standing: &Standing) -> Position {
        let latest = self.one_log.latest(log, topic, index);
        let next = log.resume(standing, latest, |cluster| self.one_log.start(cluster, topic, index));
        Position { siding: next.siding && self.gives_sidings, ..next }
    }

    /// Takes note of where the group is on each cluster.
    fn note(
        &self,
        group: &str,
        (topic, index): (&str, i32),
        found: &[(ClusterId, &Struct)],
        cx: &Context<'_>,
    ) {
        // Without one log the session has noted what the cluster answered.
        for (cluster, partition) in found.iter().filter(|_| cx.chain.one_log.is_some()) {
            let offset = partition.int("CommittedOffset");
            if offset >= 0 {
                self.one_log.note(&cx.chain.groups, group, (topic, index), *cluster, offset);
            }
        }
    }
}

/// The entries of all clusters, and what the client wrote with the newest.
fn entries_of(found: &[(ClusterId, &Struct)], cx: &Context<'_>) -> (Vec<(ClusterId, Entry)>, String) {
    let mut read: Vec<_> = found
        .iter()
        .filter_map(|(cluster, p)| entries::read(p).map(|(e, text)| (*cluster, e, text)))
        .collect();
    if cx.chain.replication == Replication::MirrorMaker2 {
        // The replication translates the offset of a commit, and copies its stamp unchanged. Those of migrated topics are corrected by now.
        read.iter_mut()
            .for_each(|(_, entry, _)| entry.stamp = entry.stamp.filter(|stamp| stamp.moves.is_some()));
    }
    read.sort_by_key(|(_, entry, _)| entry.stamp.map(|stamp| (stamp.generation, stamp.home)));
    let metadata = read.last().map(|(.., text)| text.clone()).unwrap_or_default();
    (read.into_iter().map(|(cluster, entry, _)| (cluster, entry)).collect(), metadata)
}
