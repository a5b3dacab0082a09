//! Who passes over the records of the lost primary, and who waits for them.

use super::*;
use crate::group_offsets::World;
use pointsman_core::{Now, limits::READER_RECONNECT, one_log::Outage};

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
