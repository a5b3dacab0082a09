//! Days on three sites. A writer in each sends a record every second, and the first cut comes at 10 s.

use super::*;
use crate::judge::{Class, Outcome};
use crate::sites::{
    Cut,
    Node::{Cluster, Instance},
    Nodes,
    Site::{A, B, C},
};

const LENGTH: u64 = 120;
const CUT_AT: u64 = 10;
const HEALED_AT: u64 = 60;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn day(mode: Mode, cut: Cut) -> Day {
    let mut links = Links::default();
    links.cut(cut);
    let changes = vec![(seconds(CUT_AT), links), (seconds(HEALED_AT), Links::default())];
    let write = |site, second| Write {
        id: format!("{site:?}#{second}"),
        sent: seconds(second),
        outcome: Outcome::Acknowledged(seconds(second)),
        ..Write::default()
    };
    let writer = |site| Writer {
        name: format!("{site:?}"),
        site: Some(site),
        is_idempotent: true,
        writes: (0..LENGTH).map(|second| write(site, second)).collect(),
        ..Writer::default()
    };
    Day {
        topics: vec![Topic { writers: Site::ALL.map(writer).to_vec(), ..Topic::default() }],
        delay: Duration::from_millis(500),
        settling: seconds(3),
        network: Some(Network { changes, ..Network::new(mode, false, Duration::ZERO) }),
        ..Day::default()
    }
}

fn isolated(site: Site) -> Cut {
    Cut::between(Nodes::site(site), Nodes::site(site).others())
}

fn one_loses_standby() -> Cut {
    Cut::between(Nodes::of(&[Instance(C)]), Nodes::of(&[Cluster(B)]))
}

fn network(day: &mut Day) -> &mut Network {
    day.network.as_mut().unwrap()
}

/// The writer of a site gets no acknowledgement from the cut until this second.
fn silence(day: &mut Day, site: Site, until: u64) {
    for write in &mut day.topics[0].writers[usize::from(site.number())].writes {
        if (seconds(CUT_AT)..seconds(until)).contains(&write.sent) {
            write.outcome = Outcome::Acknowledged(seconds(until));
        }
    }
}

/// At a second, the standby has the records from before another.
fn look(day: &mut Day, at: u64, copied_until: u64) {
    let topic = &mut day.topics[0];
    let writes = topic.writers.iter().flat_map(|writer| &writer.writes);
    let ids =
        writes.filter(|write| write.sent < seconds(copied_until)).map(|write| write.id.clone()).collect();
    topic.copies.push(Copied::new(seconds(at), ids));
}

/// The clients that have this fault.
fn with(day: &Day, kind: Kind) -> Vec<String> {
    assert_eq!(kind.class(), Class::Fault);
    let verdicts = day.judge().into_iter().filter(|verdict| verdict.findings.contains_key(&kind));
    verdicts.map(|verdict| verdict.client).collect()
}

#[test]
fn a_majority_with_a_standby_in_sync_serves_after_20_s_and_an_isolated_site_may_wait() {
    let mut day = day(Mode::Synchronous, isolated(A));
    silence(&mut day, A, HEALED_AT + 20);
    silence(&mut day, B, CUT_AT + 20);
    silence(&mut day, C, CUT_AT + 25);

    assert_eq!(with(&day, Kind::Unserved), ["C"]);
}

#[test]
fn an_answered_abort_shows_service_only_for_its_own_time() {
    let mut day = day(Mode::Synchronous, isolated(A));
    for (site, until) in [(B, CUT_AT + 25), (C, CUT_AT + 27)] {
        silence(&mut day, site, until);
        day.topics[0].writers[usize::from(site.number())].chosen_aborts.push(seconds(CUT_AT + 22));
    }

    assert_eq!(with(&day, Kind::Unserved), ["C"]);
}

#[test]
fn a_standby_that_nobody_reached_need_not_take_over_unless_it_is_asynchronous() {
    for (mode, unserved) in [(Mode::Synchronous, 0), (Mode::Asynchronous, 1)] {
        let mut day = day(mode, isolated(B));
        let mut links = Links::default();
        links.cut(isolated(A));
        network(&mut day).changes.insert(1, (seconds(CUT_AT + 10), links));
        silence(&mut day, C, HEALED_AT);

        assert_eq!(with(&day, Kind::Unserved).len(), unserved, "{mode:?}");
    }
}

#[test]
fn one_topic_may_wait_after_a_failover_only_if_the_standby_need_not_have_been_in_sync() {
    for (was_cut_off, others_wait, unserved) in [(true, false, 0), (false, false, 3), (true, true, 6)] {
        let mut day = day(Mode::Synchronous, Cut::between(Nodes::of(&[Cluster(A)]), Nodes::INSTANCES));
        let mut without_standby = Links::default();
        without_standby.cut(isolated(B));
        let earlier = [(seconds(2), without_standby), (seconds(6), Links::default())];
        network(&mut day).changes.splice(..0, earlier.into_iter().filter(|_| was_cut_off));
        network(&mut day)
            .moves
            .push(Move { time: seconds(CUT_AT)..seconds(CUT_AT + 1), cause: Cause::Failover });
        let mut other = day.topics[0].clone();
        Site::ALL.into_iter().for_each(|site| silence(&mut day, site, HEALED_AT + 1));
        other = if others_wait { day.topics[0].clone() } else { other };
        other.writers.iter_mut().for_each(|writer| writer.name.push('2'));
        day.topics.push(other);

        assert_eq!(with(&day, Kind::Unserved).len(), unserved, "{was_cut_off}, {others_wait}");
    }
}

#[test]
fn refuse_owes_writes_only_20_s_after_the_standby_is_reachable_again() {
    let mut day = day(Mode::Synchronous, isolated(B));
    network(&mut day).refuses_without_standby = true;
    silence(&mut day, A, HEALED_AT + 20);
    silence(&mut day, C, HEALED_AT + 25);

    assert_eq!(with(&day, Kind::Unserved), ["C"]);
}

#[test]
fn the_copy_goes_on_within_15_s_only_where_an_instance_reaches_both_clusters() {
    for (cut, at, stalled) in
        [(one_loses_standby(), 25, 0), (one_loses_standby(), 26, 3), (isolated(B), 50, 0)]
    {
        let mut day = day(Mode::Asynchronous, cut);
        look(&mut day, at, CUT_AT);

        assert_eq!(with(&day, Kind::CopyStalled).len(), stalled, "{cut:?} at {at}");
    }
}

#[test]
fn a_standby_in_sync_stays_so_while_an_instance_reaches_both_clusters() {
    for (cut, unprotected) in [(one_loses_standby(), 3), (isolated(B), 0)] {
        let mut day = day(Mode::Synchronous, cut);
        look(&mut day, CUT_AT + 5, CUT_AT + 2);

        assert_eq!(with(&day, Kind::Unprotected).len(), unprotected, "{cut:?}");
    }
}

#[test]
fn a_failover_needs_a_reason_in_the_links() {
    for (cut, needless) in
        [(isolated(A), 0), (isolated(C), 1), (Cut::between(Nodes::INSTANCES, Nodes::ETCD), 1)]
    {
        let mut day = day(Mode::Asynchronous, cut);
        network(&mut day).moves.push(Move { time: seconds(19)..seconds(20), cause: Cause::Failover });

        assert_eq!(with(&day, Kind::NeedlessFailover).len(), needless, "{cut:?}");
    }
}

#[test]
fn the_reason_for_a_failover_is_none_for_the_way_back() {
    let mut day = day(Mode::Asynchronous, isolated(A));
    let at = |second| Move { time: seconds(second)..seconds(second + 1), cause: Cause::Failover };
    network(&mut day).moves = vec![at(19), at(25)];

    assert_eq!(with(&day, Kind::NeedlessFailover), ["the fleet"]);
}

#[test]
fn a_destroyed_cluster_takes_no_more_than_was_announced() {
    // Each writer has 16 records from the cut until 4.5 s before the announcement.
    for (isolated_site, lags, unannounced) in [
        (B, [Some(48), None], 0),
        (B, [Some(47), None], 3),
        (B, [None, None], 3),
        (A, [Some(47), Some(0)], 3),
        // No majority has reached the active cluster.
        (A, [Some(47), None], 0),
    ] {
        let mut day = day(Mode::Asynchronous, isolated(isolated_site));
        look(&mut day, 30, CUT_AT);
        day.topics[0].announcements.push(Announcement::of(seconds(30), &lags));
        network(&mut day).destructions.push(seconds(30));

        assert_eq!(with(&day, Kind::Unannounced).len(), unannounced, "{isolated_site:?}, {lags:?}");
    }
}
