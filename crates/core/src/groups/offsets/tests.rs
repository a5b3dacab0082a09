//! What is remembered of groups over switches, and its limits.

use super::*;

fn clusters() -> (Groups, Arc<str>, Arc<str>) {
    (Groups::default(), "a".into(), "b".into())
}

fn point(cluster: &str, generation: u64, end: i64) -> SwitchPoint {
    let mut point = SwitchPoint { generation, cluster: cluster.into(), ..Default::default() };
    point.ends.set(&"t".into(), 0, end);
    point
}

#[test]
fn a_group_is_new_until_it_was_seen_and_known_on_the_other_cluster_from_then_on() {
    let (groups, a, b) = clusters();
    assert_eq!(groups.place("g", "t", 0, &b, 3), Place::New);
    groups.saw("g", "t", 0, &a, 1, 100);
    assert_eq!(groups.place("g", "t", 0, &b, 3), Place::Elsewhere);
    assert_eq!(groups.place("g", "t", 1, &b, 3), Place::New, "another partition");
    assert_eq!(groups.place("h", "t", 0, &b, 3), Place::New, "another group");
}

#[test]
fn an_offset_of_a_transaction_marks_its_group_as_seen_and_skips_nothing_should_it_be_aborted() {
    let (groups, a, b) = clusters();
    groups.saw_pending("g", "t", 0, &a, 1, 100);
    assert_eq!(groups.place("g", "t", 0, &b, 3), Place::Elsewhere);
    assert_eq!(groups.place("g", "t", 0, &a, 5), Place::Here(0), "aborted, as far as is known");
    groups.saw_pending("g", "t", 0, &a, 1, 200);
    assert_eq!(groups.place("g", "t", 0, &a, 5), Place::Here(200));
    groups.saw_pending("g", "t", 0, &a, 5, 300);
    assert_eq!(groups.place("g", "t", 0, &a, 7), Place::Here(200));
}

#[test]
fn only_groups_that_live_are_waited_for() {
    let (groups, a, b) = clusters();
    let second = Duration::from_secs(1);
    groups.saw("dead", "t", 0, &a, 1, 10);
    groups.saw("live", "t", 0, &a, 1, 90);
    groups.saw("elsewhere", "t", 0, &b, 1, 0);
    groups.set_time(20 * second);
    let ends = point("a", 1, 100).ends;
    assert_eq!(groups.uncommitted("a", 1, &ends), 0);
    groups.mark_seen("live", Some("member"));
    groups.mark_seen("unheard of", None);
    assert_eq!(groups.uncommitted("a", 1, &ends), 10);
    groups.saw("live", "t", 0, &a, 1, 100);
    assert_eq!(groups.uncommitted("a", 1, &ends), 0);
    assert_eq!(groups.len(), 3);
}

#[test]
fn members_count_until_they_leave_or_fall_silent() {
    let (groups, ..) = clusters();
    groups.mark_seen("g", Some("made up"));
    ["one", "other"].iter().for_each(|member| groups.member_lives("g", member));
    assert_eq!(groups.members(), 2);
    groups.member_gone("g", "one");
    groups.member_gone("h", "other");
    assert_eq!(groups.members(), 1);
    groups.set_time(LIVES / 2);
    groups.mark_seen("g", Some("other"));
    groups.set_time(LIVES);
    assert_eq!(groups.members(), 1);
    groups.set_time(LIVES * 2);
    assert_eq!(groups.members(), 0);
}

#[test]
fn a_commit_that_the_cluster_forgot_while_traffic_was_elsewhere_is_remembered() {
    let (groups, a, b) = clusters();
    groups.saw("g", "t", 0, &a, 1, 100);
    groups.saw("g", "t", 0, &b, 3, 7);
    assert_eq!(groups.place("g", "t", 0, &a, 5), Place::Here(100));
    assert_eq!(groups.place("g", "t", 0, &b, 3), Place::Gone, "deleted in this stay, by whatever");
}

#[test]
fn a_commit_that_may_not_have_been_copied_yet_is_the_last_one_if_it_was_made_lately_and_elsewhere() {
    let (groups, a, b) = clusters();
    let lately = |cluster, since| groups.committed_lately("g", "t", 0, cluster, since);
    assert_eq!(lately("b", 3), None, "nothing was seen");
    groups.saw("g", "t", 0, &a, 1, 100);
    assert_eq!((lately("a", 1), lately("b", 3)), (None, Some(100)));
    assert_eq!(lately("a", 3), None, "the cluster lost quorum and came back: its own offsets are right");
    groups.set_time(LATELY);
    assert_eq!(lately("b", 3), Some(100));
    groups.saw("g", "t", 0, &b, 3, 70);
    assert_eq!((lately("b", 3), lately("a", 5)), (None, Some(70)), "the last one, not the furthest");
    groups.set_time(LATELY * 2 + Duration::from_secs(2));
    assert_eq!(lately("a", 5), None, "copied long since, or lost");
}

#[test]
fn a_group_that_missed_a_whole_stay_begins_where_that_stay_began() {
    let (groups, a, b) = clusters();
    groups.saw("g", "t", 0, &a, 1, 100);
    groups.keep(&point("b", 3, 40));
    groups.keep(&point("a", 5, 500));
    groups.keep(&point("b", 7, 90));
    assert_eq!(groups.place("g", "t", 0, &b, 7), Place::Here(40));
    assert_eq!(groups.place("g", "t", 0, &a, 5), Place::Here(100), "its own commit");
}

#[test]
fn a_deleted_group_or_offset_is_new_again() {
    let (groups, a, b) = clusters();
    groups.saw("g", "t", 0, &a, 1, 100);
    groups.saw("g", "t", 1, &a, 1, 100);
    groups.forget_partition("g", "t", 0);
    assert_eq!(groups.place("g", "t", 0, &b, 3), Place::New);
    assert_eq!(groups.place("g", "t", 1, &b, 3), Place::Elsewhere);
    groups.forget("g");
    assert_eq!(groups.place("g", "t", 1, &b, 3), Place::New);
    assert_eq!(groups.usages()[0].bytes.value(), 0, "all room is given back");
}

#[test]
fn the_backlog_is_that_of_the_known_group_with_most_left() {
    let (groups, a, _) = clusters();
    groups.saw("slow", "t", 0, &a, 5, 10);
    groups.saw("fast", "t", 0, &a, 5, 90);
    let mut ends = LogOffsets::default();
    ends.set(&"t".into(), 0, 100);
    ends.set(&"u".into(), 0, 1_000);
    let backlog = groups.backlog("a", &ends, None);
    assert_eq!(backlog, [Backlog { topic: "t".into(), group: "slow".into(), records: 90 }]);
    groups.saw("slow", "t", 0, &a, 9, 120);
    assert_eq!(groups.backlog("a", &ends, None)[0].records, 10, "the fast one's");
    groups.saw("fast", "t", 0, &a, 9, 120);
    assert_eq!(groups.backlog("a", &ends, None)[0].records, 0);
}

#[test]
fn a_group_that_was_away_counts_from_its_last_commit_or_from_the_switch_point() {
    let (groups, a, b) = clusters();
    groups.saw("away", "t", 0, &a, 1, 60);
    groups.keep(&point("b", 3, 40));
    let ends = point("b", 3, 3_537).ends;
    assert_eq!(groups.backlog("b", &ends, None)[0].records, 3_497, "it never came");
    groups.saw("away", "t", 0, &b, 3, 537);
    assert_eq!(groups.backlog("b", &ends, None)[0].records, 3_000, "it came in an earlier stay");
    assert_eq!(groups.uncommitted("b", 7, &ends), 0, "a drain does not wait for it");
}

#[test]
fn when_there_are_too_many_groups_new_ones_are_seen_and_those_that_were_silent_for_longest_forgotten() {
    let (groups, a, b) = clusters();
    let place = |name: &str| groups.place(name, "t", 0, &b, 3);
    groups.saw("silent", "t", 0, &a, 1, 1);
    for number in 0..200_000 {
        groups.saw(&number.to_string(), "t", 0, &a, 1, 1);
        assert_eq!(place(&number.to_string()), Place::Elsewhere);
        groups.saw("commits", "t", 0, &a, 1, number);
    }
    assert_eq!((place("silent"), place("commits")), (Place::New, Place::Elsewhere));
    let usage = &groups.usages()[0];
    assert!(usage.bytes.value() <= limits::GROUP_POSITIONS.bytes as u64 && usage.evicted.value() > 0);
    groups.saw("hostile", "t", i32::MAX, &a, 1, 1);
    assert_eq!(place("commits"), Place::Elsewhere);
}

#[test]
fn a_switch_pushes_no_group_out() {
    let (groups, a, _) = clusters();
    while groups.table().groups.has_room(1_000) {
        groups.saw(&groups.len().to_string(), "t", 0, &a, 1, 1);
    }
    let known = groups.len();
    groups.keep(&point("b", 3, 40));
    assert_eq!((groups.len(), groups.usages()[0].evicted.value()), (known, 0));
}
