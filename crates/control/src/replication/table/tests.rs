//! The tables of a leader and a follower, which exchange reports without any I/O.

use super::*;
use crate::{
    kafka::Fault,
    replication::partition::{LaneEvent, SurveyEvent},
};
use pointsman_core::{
    fleet::{CopyId, Report},
    log::copy::Cursor,
};

const NOW: Now = Now::ZERO;
const CURSOR: Cursor = Cursor { offset: 0, run: None, shift: 0 };

fn orders() -> TopicPartition {
    ("orders".into(), 0)
}

fn table(leads: bool) -> Partitions {
    let table = Partitions::new(ClusterId(1), Others::default(), leads);
    table.list([&orders().0].into_iter(), |_| 1, true, NOW);
    table
}

/// `to` reads the report of `from`.
fn pass(from: &Partitions, to: &Partitions) {
    let (name, leads) = (Arc::from("other"), to.lock().leads);
    let copiers = [("main".into(), [("west".into(), Arc::new(from.report(1)))].into())].into();
    let report = Report { copies: Some(vec!["main".into()]), copiers: Some(copiers), ..Report::default() };
    let (copy, leader) =
        (CopyId { chain: "main", standby: "west", term: 1 }, if leads { "own" } else { "other" });
    let others = Others::of([(&name, &report)].into_iter(), copy, Some(leader), std::slice::from_ref(&name));
    to.hear(&others, leads, NOW);
}

#[test]
fn a_follower_doubts_a_topic_until_the_leader_has_audited_it() {
    let (leader, follower) = (table(true), table(false));
    follower.doubt(&orders().0, NOW);
    pass(&follower, &leader);
    pass(&leader, &follower);
    assert!(leader.read()[&orders()].memory.needs_audit && follower.read().is_unaudited("orders"));

    leader.send(&orders(), Event::Audited(true), NOW);
    pass(&follower, &leader);
    pass(&leader, &follower);

    assert!(!leader.read()[&orders()].memory.needs_audit && !follower.read().is_unaudited("orders"));
}

#[test]
fn a_leader_that_steps_down_passes_its_audits_on() {
    let (former, next) = (table(true), table(true));
    former.doubt(&orders().0, NOW);

    former.hear(&Others::default(), false, NOW);
    pass(&former, &next);

    assert!(next.read()[&orders()].memory.needs_audit && former.read().is_unaudited("orders"));
}

#[test]
fn so_does_one_that_has_met_a_hole() {
    let (former, next) = (table(true), table(true));
    former.send(&orders(), Event::Lane(LaneEvent::MetHole), NOW);

    former.hear(&Others::default(), false, NOW);
    pass(&former, &next);

    assert!(next.read()[&orders()].memory.needs_audit && !former.read()[&orders()].memory.is_in_doubt());
}

#[test]
fn a_new_copier_knows_a_stop_from_its_first_report_and_for_as_long_as_it_lasts() {
    let (leader, follower) = (table(true), table(false));
    leader.send(&orders(), Event::Returned(Err(Fault::lasting("give it Write"))), NOW);

    pass(&leader, &follower);

    let reason = || follower.read_alarms().and_then(|all| all[&orders()].reason());
    assert_eq!(reason().as_deref(), Some("give it Write"));
    leader.send(&orders(), Event::Lane(LaneEvent::Advanced(CURSOR)), NOW);
    pass(&leader, &follower);
    assert_eq!(reason(), None);
}

#[test]
fn the_leader_is_informed_only_when_it_has_tried_what_a_follower_cannot_copy() {
    let (leader, follower) = (table(true), table(false));
    leader.send(&orders(), Event::Survey(SurveyEvent::Left), NOW);
    let is_informed = || {
        pass(&follower, &leader);
        leader.read().are_all_tried()
    };
    assert!(!is_informed());
    follower.send(&orders(), Event::Returned(Err(Fault::lasting("give it Write"))), NOW);
    assert!(!is_informed());

    leader.send(&orders(), Event::Survey(SurveyEvent::Claimed), NOW);
    leader.send(&orders(), Event::Returned(Err(Fault::lasting("give it Write"))), NOW);

    assert!(is_informed());
}

#[test]
fn the_leader_has_each_partition_that_a_follower_leaves_to_it_however_many_it_takes() {
    let (leader, follower) = (table(true), table(false));
    for table in [&leader, &follower] {
        table.list([&orders().0].into_iter(), |_| 2_000, true, NOW);
    }
    leader.review(NOW, |(_, index), _| (*index < 600).then_some(Event::Fleet(FleetEvent::Taken)));

    pass(&leader, &follower);
    pass(&follower, &leader);

    let taken = |table: &Partitions| {
        let all = table.read();
        Vec::from_iter(all.iter().filter(|(_, known)| known.custody.remark().is_taken).map(|(log, _)| log.1))
    };
    assert!(taken(&follower).len() > 600);
    assert_eq!(taken(&leader), taken(&follower));
}

#[test]
fn only_news_of_its_own_partitions_raise_the_revision_of_a_topic() {
    let (table, other) = (table(true), (Arc::from("other"), 0));
    table.list([&other.0].into_iter(), |_| 1, true, NOW);
    let raises = |log: &TopicPartition, event| {
        let before = table.revisions()["orders"];
        table.send(log, event, NOW);
        table.revisions()["orders"] > before
    };

    assert!(!raises(&other, Event::Cut));
    assert!(!raises(&orders(), Event::Lane(LaneEvent::Advanced(CURSOR))));
    assert!(!raises(&orders(), Event::Measured(Default::default(), Now::from_secs(3))));
    assert!(!raises(&orders(), Event::Fleet(FleetEvent::Heard(Remark::default(), true))));
    assert!(raises(&orders(), Event::Cut));
}

#[test]
fn a_topic_keeps_its_revision_until_its_last_partition_has_left_its_task() {
    let table = table(true);
    let is_known_without_topic = || {
        table.list([&orders().0].into_iter(), |_| 0, true, NOW);
        table.revisions().contains_key("orders")
    };
    table.send(&orders(), Event::Survey(SurveyEvent::Audits), NOW);
    assert!(is_known_without_topic());

    table.send(&orders(), Event::Returned(Ok(())), NOW);

    assert!(!is_known_without_topic() && table.read().is_empty());
}
