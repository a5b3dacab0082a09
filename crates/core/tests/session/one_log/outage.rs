//! Who passes over the records of the lost primary, and who waits for them.

use super::*;
use crate::{
    bodies::produce,
    group_offsets::{SIDING, World, after_an_outage},
};
use pointsman_core::{
    Now,
    cluster::{CleanupPolicies, LogOffsets},
    fleet::facts::{Fact, Journal},
    groups::Groups,
    limits::READER_RECONNECT,
    log::{Outage, Passed, Topics},
};

const FAILED_OVER: &str = "0:0:0:200;2000000:1:0:";

/// The primary is lost at the time 0, while these groups run.
fn lose(one_log: &mut OneLog, is_table: bool, groups: &[&str]) {
    let outage = Outage::new(Now::ZERO, Now::ZERO, groups.iter().map(|group| (*group).into()).collect());
    one_log.clusters.leave_out(PRIMARY);
    one_log.outages.insert(PRIMARY, Arc::new(outage));
    Arc::make_mut(&mut one_log.topics).set_table(&"orders".into(), is_table);
}

fn passed(rig: &Rig) -> Option<i64> {
    rig.one_log.as_ref().expect("there is one").passed.of(PRIMARY).get("orders", 0)
}

/// Whether a Fetch goes to a cluster. Otherwise it is answered like one without new records, and without an end of the log.
fn goes_on(rig: &mut Rig, position: i64) -> bool {
    rig.ask(FETCH, 12, &fetch_at(ONE, position));
    if let Some(sent) = rig.sent().pop() {
        rig.answer(&sent, &good(&sent));
        rig.reply();
        return true;
    }
    assert!(rig.replies().is_empty(), "the client does not ask again at once");
    rig.wait(600 * MS);
    let reply = rig.reply();
    assert_eq!(
        (errors(FETCH, &reply), each(FETCH, &reply, "HighWatermark")[0].2),
        (vec![code("orders", 0, 0)], -1)
    );
    false
}

#[test]
fn a_reader_that_starts_in_lost_history_waits_and_leaves_nothing_behind() {
    for is_table in [false, true] {
        for (position, after) in [(0, Now::ZERO), (120, READER_RECONNECT + MS)] {
            let mut rig = after_switch(FAILED_OVER);
            change(&mut rig, |one_log| lose(one_log, is_table, &[]));
            rig.wait(after);
            assert_eq!((goes_on(&mut rig, position), passed(&rig)), (false, None), "at {position}");
        }
    }
}

#[test]
fn a_running_reader_goes_on_however_rarely_it_fetches() {
    for is_table in [false, true] {
        let mut rig = after_switch(FAILED_OVER);
        assert!(goes_on(&mut rig, 110));
        change(&mut rig, |one_log| lose(one_log, is_table, &[]));
        rig.wait(2 * READER_RECONNECT);
        assert_eq!((goes_on(&mut rig, 120), passed(&rig)), (true, Some(120)));
    }
}

#[test]
fn after_a_restart_only_what_was_passed_over_before_is_passed_over() {
    let mut rig = after_switch(FAILED_OVER);
    change(&mut rig, |one_log| {
        lose(one_log, true, &[]);
        one_log.outages.insert(PRIMARY, Arc::default());
        one_log.passed.lower(&"orders".into(), 0, PRIMARY, 190);
    });
    assert_eq!([189, 190, 205].map(|position| goes_on(&mut rig, position)), [false, true, true]);
}

#[test]
fn a_reader_of_a_table_passes_over_no_whole_span() {
    for is_table in [false, true] {
        let mut rig = after_switch("0:1:0:50;51:0:0:200;2000000:1:50:");
        change(&mut rig, |one_log| lose(one_log, is_table, &[]));
        assert_eq!(goes_on(&mut rig, 50), !is_table);
    }
}

#[test]
fn a_reader_waits_on_when_the_lost_cluster_returns_with_deleted_records() {
    let mut rig = after_switch(FAILED_OVER);
    change(&mut rig, |one_log| lose(one_log, true, &[]));
    for start in [120, 0] {
        rig.primary.ends.take_starts([(&"orders".into(), 0, start)].into_iter());
        assert_eq!((goes_on(&mut rig, 120), passed(&rig)), (false, None), "from {start}");
    }
}

#[test]
fn nobody_waits_for_deleted_records() {
    let mut rig = after_switch(FAILED_OVER);
    rig.primary.ends.take_starts([(&"orders".into(), 0, 200)].into_iter());
    change(&mut rig, |one_log| lose(one_log, false, &[]));
    assert_eq!((goes_on(&mut rig, 0), passed(&rig)), (true, None));
}

#[test]
fn a_table_whose_end_was_never_known_begins_on_the_lost_cluster() {
    let mut rig = after_switch("0:0:0:0;220000000000000:1:0:");
    change(&mut rig, |one_log| lose(one_log, true, &[]));
    assert_eq!(listed(&mut rig, -2, [(0, -1); 2]).0, 0);
    assert_eq!([0, 7].map(|position| goes_on(&mut rig, position)), [false, true]);
}

#[test]
fn a_reader_of_a_table_waits_before_a_later_span_whose_end_was_never_known() {
    // The second log was in doubt a minute before, so its gap is small.
    for (log, next) in [
        ("0:1:0:50;10051:0:0:0;220000000000000:1:50:", 220_000_000_000_000),
        ("0:1:0:50;10051:0:0:0;60000000:1:50:", 60_000_000),
    ] {
        for is_table in [false, true] {
            let mut rig = after_switch(log);
            change(&mut rig, |one_log| lose(one_log, is_table, &[]));
            let passes = [49, 50, 10_051, 10_058, next].map(|position| goes_on(&mut rig, position));
            assert_eq!(passes, [true, !is_table, !is_table, true, true], "{log} {is_table}");
        }
    }
}

#[test]
fn a_running_group_passes_over_a_table_and_never_goes_back() {
    let mut world = World::new();
    world.switch(FAILED_OVER, |one_log| lose(one_log, true, &["g"]));
    world.rejoin(150);
    assert_eq!((world.position(), passed(&world.rig)), (200, Some(120)));
    assert_eq!(world.commit(2_000_030), 0);

    world.switch_back("0:0:0:205;2000000:1:0:50;2010051:0:205:");
    change(&mut world.rig, |one_log| Arc::make_mut(&mut one_log.topics).set_table(&"orders".into(), true));
    world.rejoin(2_000_040);

    assert_eq!(world.position(), 2_000_040);
}

#[test]
fn a_group_that_starts_in_the_lost_history_of_a_table_stays_at_its_commit() {
    let mut world = World::new();
    world.switch(FAILED_OVER, |one_log| lose(one_log, true, &[]));
    world.join();
    assert_eq!((world.position(), world.commit(120), world.position()), (120, 0, 120));
    assert_eq!(passed(&world.rig), None);
}

/// Java commits its position although it has read nothing.
#[test]
fn a_new_group_still_waits_after_it_has_committed_the_start_of_the_log() {
    let mut world = World::empty();
    world.switch(FAILED_OVER, |one_log| lose(one_log, false, &[]));
    world.join();
    assert_eq!((world.position(), world.commit(0), world.position()), (-1, 0, 0));
    assert_eq!((goes_on(&mut world.rig, 0), passed(&world.rig)), (false, None));
}

#[test]
fn neither_a_monitor_nor_a_reset_leaves_records_behind() {
    let mut world = World::empty();
    assert_eq!(world.commit(120), 0);
    world.switch(FAILED_OVER, |one_log| lose(one_log, false, &[]));
    assert_eq!(world.position(), 120);
    change(&mut world.rig, |one_log| lose(one_log, false, &["g"]));
    assert_eq!((world.commit(0), world.position(), passed(&world.rig)), (0, 0, None));
}

#[test]
fn a_time_before_the_outage_leads_into_the_lost_history_of_a_table() {
    let mut rig = after_switch(FAILED_OVER);
    change(&mut rig, |one_log| lose(one_log, true, &[]));
    assert_eq!([0, 1].map(|offset| listed(&mut rig, 900, [(offset, 1_000); 2]).0), [0, 2_000_001]);
}

#[test]
fn a_running_reader_passes_from_the_start_of_the_log_only_if_it_was_there() {
    for (last, passes) in [(0, true), (200, false)] {
        let mut rig = after_switch(SPANS);
        assert!(goes_on(&mut rig, 0) && goes_on(&mut rig, last));
        change(&mut rig, |one_log| lose(one_log, false, &[]));
        assert_eq!(goes_on(&mut rig, 0), passes);
    }
}

#[test]
fn a_group_does_not_go_back_in_a_table_when_the_cluster_with_its_last_commit_is_lost_too() {
    let mut world = World::new();
    world.switch(FAILED_OVER, |one_log| lose(one_log, true, &["g"]));
    world.rejoin(150);
    assert_eq!((world.position(), world.commit(2_000_030)), (200, 0));

    world.switch_back("0:0:0:205;2000000:1:0:30;4000000:0:205:");
    change(&mut world.rig, |one_log| {
        one_log.clusters.leave_out(SECONDARY);
        Arc::make_mut(&mut one_log.topics).set_table(&"orders".into(), true);
    });
    world.join();

    assert_eq!(world.position(), 2_000_030);
}

/// A member without sidings joins during the outage. Its group has committed 120.
fn without_sidings(outage: impl FnOnce(&mut OneLog)) -> World {
    let mut world = World::new();
    world.switch(FAILED_OVER, outage);
    world.rig.wait(READER_RECONNECT + MS);
    world.rig.introduce("sarama");
    world.join();
    world
}

#[test]
fn a_group_without_sidings_that_starts_in_lost_history_waits_at_its_commit() {
    let mut world = without_sidings(|one_log| lose(one_log, false, &[]));
    assert_eq!((world.position(), world.commit(120), world.position()), (120, 0, 120));
    assert_eq!((goes_on(&mut world.rig, 120), passed(&world.rig)), (false, None));
}

#[test]
fn a_running_group_without_sidings_leaves_its_records_behind_also_after_a_restart() {
    for has_restarted in [false, true] {
        let mut world = without_sidings(|one_log| {
            lose(one_log, false, &["g"]);
            one_log.outages.extend(has_restarted.then(|| (PRIMARY, Arc::default())));
        });
        assert_eq!((world.position(), passed(&world.rig)), (200, Some(120)));
    }
}

#[test]
fn a_running_group_that_has_read_nothing_gets_no_part_of_a_table_and_moves_no_log() {
    for (is_table, is_member, expected) in
        [(true, true, 0), (true, false, 0), (false, false, 0), (false, true, 200)]
    {
        let mut world = World::empty();
        assert_eq!(world.commit(0), 0);
        world.switch(FAILED_OVER, |one_log| lose(one_log, is_table, &["g"]));
        if is_member {
            world.join();
        }
        assert_eq!((world.position(), passed(&world.rig)), (expected, None), "{is_table} {is_member}");
    }
}

#[test]
fn a_running_reader_of_a_table_goes_on_when_it_reconnects_late() {
    let mut rig = after_switch(FAILED_OVER);
    change(&mut rig, |one_log| lose(one_log, true, &[]));
    assert!(goes_on(&mut rig, 110) && goes_on(&mut rig, 120));
    rig.wait(2 * READER_RECONNECT);
    rig.reconnect();
    assert!(goes_on(&mut rig, 120));
}

fn restored(topics: &Topics) -> Arc<Topics> {
    serde_json::from_str(&serde_json::to_string(topics).expect("JSON")).expect("as written")
}

#[test]
fn nobody_waits_for_an_emptied_span_after_a_restart() {
    for (start, is_empty) in [(199, false), (200, true)] {
        let (mut rig, mut starts) = (after_switch(SPANS), LogOffsets::default());
        starts.set(&"orders".into(), 0, start);
        change(&mut rig, |one_log| {
            assert_eq!(one_log.topics.learn_starts(PRIMARY, &starts, &one_log.logs), is_empty);
            one_log.topics = restored(&one_log.topics);
            assert!(!one_log.topics.learn_starts(PRIMARY, &LogOffsets::default(), &one_log.logs));
            lose(one_log, false, &[]);
            one_log.outages.insert(PRIMARY, Arc::default());
        });
        assert_eq!((goes_on(&mut rig, 0), passed(&rig)), (is_empty, None));
    }
}

#[test]
fn a_table_is_stored_before_its_first_switch_and_until_it_is_deleted() {
    let says = |topic: &str, compacts| {
        Arc::new(CleanupPolicies { revision: 1, compacted: [(topic.into(), Some(compacts))].into() })
    };
    let mut topics = Arc::<Topics>::default();
    for (policies, is_table) in [
        ([says("orders", true), says("lines", false)], true),
        ([Arc::default(), says("orders", false)], true),
        ([says("lines", false), says("lines", false)], false),
    ] {
        topics.learn_policies(&policies, &Logs::default());
        topics = restored(&topics);
        assert_eq!(topics.is_table("orders"), is_table);
    }
}

#[test]
fn in_a_fleet_a_group_without_a_commit_has_unread_records_only_while_it_runs() {
    let (here, there, journal) = (Groups::default(), Groups::default(), Arc::<Journal>::default());
    let mut ends = LogOffsets::default();
    ends.set(&"orders".into(), 0, 190);
    here.share(Arc::default());
    there.share(journal.clone());
    for groups in [&here, &there] {
        groups.learn(&Fact::Began(("g".into(), "orders".into(), 0), "log #0".into(), 40));
        groups.set_time(Now::from_secs(60));
    }
    let unread = || here.unread("a", &ends, Some(&|_, _, number| number)).pop().map(|of| of.records);
    assert_eq!(unread(), None);

    (0..3).for_each(|_| there.mark_seen("g", None));

    let facts = journal.take(&mut 10_000);
    here.learn(&facts[0]);
    assert_eq!((facts.len(), unread()), (1, Some(150)));
}

/// No poll had seen a record in the primary's last span: the position before it, and the log.
const UNSEEN: [(i64, &str); 2] = [(0, "0:0:0:0;2000000:1:0:"), (50, "0:1:0:50;1000051:0:0:0;3000000:1:50:")];

#[test]
fn only_a_running_reader_of_a_table_passes_over_a_span_in_which_no_poll_saw_a_record() {
    for (position, log) in UNSEEN {
        let mut rig = after_switch(log);
        assert!(goes_on(&mut rig, position));
        change(&mut rig, |one_log| lose(one_log, true, &[]));
        rig.wait(MS);
        assert!(goes_on(&mut rig, position), "{log}");

        rig.reconnect();

        assert_eq!((listed(&mut rig, -2, [(0, -1); 2]).0, goes_on(&mut rig, position)), (0, false), "{log}");
    }
}

#[test]
fn nobody_waits_for_a_span_that_a_planned_switch_found_empty() {
    let mut rig = after_switch("0:0:0:0;3000003:1:0:");
    change(&mut rig, |one_log| lose(one_log, true, &[]));
    rig.wait(MS);
    assert!(goes_on(&mut rig, 0));
}

#[test]
fn a_commit_takes_no_waiting_group_past_a_span_in_which_no_poll_saw_a_record() {
    let mut world = World::empty();
    world.switch(UNSEEN[0].1, |one_log| lose(one_log, true, &[]));
    assert_eq!((world.commit(0), world.position()), (0, 0));
}

#[test]
fn a_group_does_not_go_back_in_a_table_after_a_restart_between_two_outages() {
    for mut world in [World::new(), World::empty()] {
        world.switch(FAILED_OVER, |one_log| lose(one_log, true, &["g"]));
        // A new process does not know when the secondary was active.
        world.rig.groups.saw("g", "orders", 0, &"secondary".into(), 0, 30);

        world.switch_back("0:0:0:205;2000000:1:0:30;4000000:0:205:");
        change(&mut world.rig, |one_log| {
            one_log.clusters.leave_out(SECONDARY);
            Arc::make_mut(&mut one_log.topics).set_table(&"orders".into(), true);
        });
        world.join();

        assert_eq!(world.position(), 2_000_030);
    }
}

#[test]
fn a_table_has_no_leader_for_clients_until_its_late_records_have_their_place() {
    let mut rig = after_switch("0:1:0:50;2000000:0:0:9;4000000:1:50:50;4000001:1:50:");
    change(&mut rig, |one_log| lose(one_log, true, &[]));
    for (key, version, body) in [(0, 9, produce(ONE, -1, None)), (FETCH, 12, fetch_at(ONE, 4_000_001))] {
        rig.ask(key, version, &body);
        assert!(rig.sent().is_empty(), "API {key}");
        assert_eq!(errors(key, &rig.reply()), [code("orders", 0, 6)]);
    }
}

#[test]
fn a_new_reader_of_a_plain_topic_waits_for_records_that_only_other_readers_have_seen() {
    for read in [0, 7] {
        let mut rig = after_switch(UNSEEN[0].1);
        change(&mut rig, |one_log| lose(one_log, false, &[]));
        assert!(goes_on(&mut rig, read));
        rig.wait(MS);

        rig.reconnect();

        assert_eq!((goes_on(&mut rig, 0), passed(&rig)), (read == 0, Some(read)));
    }
}

#[test]
fn a_reader_passes_over_records_only_when_that_is_stored() {
    let (mut rig, passed) = (after_switch(FAILED_OVER), Arc::new(Passed::restore([].into())));
    change(&mut rig, |one_log| {
        lose(one_log, false, &[]);
        one_log.passed = passed.clone();
    });
    assert!(goes_on(&mut rig, 200), "it leaves nothing behind");
    for position in [150, 120] {
        let older = passed.all();
        assert!(!goes_on(&mut rig, position));
        passed.confirm(&older);
        assert!(!goes_on(&mut rig, position));

        passed.confirm(&passed.all());

        assert!(goes_on(&mut rig, position));
    }
}

#[test]
fn a_running_reader_that_goes_back_to_the_beginning_waits_like_a_new_one() {
    let mut rig = after_switch("0:1:0:50;51:0:0:200;2000000:1:50:");
    assert!(goes_on(&mut rig, 2_000_000));
    change(&mut rig, |one_log| lose(one_log, false, &[]));
    assert_eq!([0, 20, 50].map(|position| goes_on(&mut rig, position)), [true, true, false]);
    assert_eq!(passed(&rig), None);
}

#[test]
fn a_new_reader_of_a_plain_topic_waits_before_a_span_of_unknown_length() {
    let mut rig = after_switch("0:0:0:0;220000000500000:1:0:");
    change(&mut rig, |one_log| lose(one_log, false, &[]));
    assert_eq!((goes_on(&mut rig, 0), passed(&rig)), (false, None));
}

#[test]
fn a_group_gets_a_position_behind_lost_records_only_when_that_is_stored() {
    let (mut world, passed) = (World::new(), Arc::new(Passed::restore([].into())));
    world.switch(FAILED_OVER, |one_log| {
        lose(one_log, false, &["g"]);
        one_log.passed = passed.clone();
    });
    let topic =
        Struct::new().with("Name", "orders").with("PartitionIndexes", vec![pointsman_wire::Value::from(0)]);
    let group = Struct::new().with("GroupId", "g").with("Topics", vec![topic]);

    let reply = world.ask(9, 8, &Struct::new().with("Groups", vec![group]));

    assert_eq!(reply.structs("Groups").next().map(|group| group.i16("ErrorCode")), Some(14));
    passed.confirm(&passed.all());
    assert_eq!(world.position(), 200);
}

#[test]
fn a_member_that_goes_back_does_not_pass_over_what_it_has_committed_on_a_lost_cluster() {
    let mut world = after_an_outage(120);
    change(&mut world.rig, |one_log| one_log.clusters.leave_out(SECONDARY));
    assert_eq!(world.position(), SIDING + 120);
}
