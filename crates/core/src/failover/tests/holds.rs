//! Holds of operators and of clean copies.

use super::*;

fn hold() -> Command {
    Command::Holds(HoldChange::Hold(Hold {
        purpose: Purpose::Adopting,
        reason: None,
        caller: None,
        since_ms: 0,
    }))
}

fn begin_copy(attempt: u64, term: u32) -> Command {
    let (since_ms, is_cancelled, progress) = Default::default();
    let copy = CleanCopy { attempt, instance: None, process: 0, term, since_ms, is_cancelled, progress };
    Command::Holds(HoldChange::BeginCopy("table".into(), copy))
}

fn end_copy(attempt: u64) -> Command {
    Command::Holds(HoldChange::EndCopy("table".into(), attempt))
}

const RESUME: Command = Command::Holds(HoldChange::Resume);

#[test]
fn a_lost_cluster_is_left_only_when_the_last_hold_ends() {
    for ends in [[RESUME, end_copy(1)], [end_copy(1), RESUME]] {
        let mut world = World::serving();
        world.command(hold()).unwrap();
        world.command(begin_copy(1, 0)).unwrap();
        world.standing("a", Standing::Lost);

        for end in ends {
            assert_eq!(world.active(), Some("a"));
            world.command(end).unwrap();
        }

        world.fenced();
        assert_eq!(world.active(), Some("b"));
    }
}

#[test]
fn a_hold_stops_the_failback_over_a_restart_and_on_a_follower() {
    let mut world = World::serving();
    world.standing("a", Standing::Lost);
    world.fenced();
    world.command(hold()).unwrap();
    let restarted = Machine::restore(&world.machine.saved(), chain(), rules(), Now::ZERO);
    let mut follower = Machine::new(chain(), rules());
    follower.adopt(&world.machine.saved_for_fleet(), Now::ZERO);

    for machine in [restarted, follower] {
        world.machine = machine;
        world.standing("b", Standing::Quorum);
        world.standing("a", Standing::Quorum);

        assert_eq!((world.at(world.now + 1000 * S), world.active()), (vec![], Some("b")));
    }
}

#[test]
fn a_held_chain_without_a_cluster_waits_for_the_one_that_served_last() {
    let mut world = World::serving();
    for cluster in ["a", "b"] {
        world.standing(cluster, Standing::Lost);
        world.fenced();
    }
    world.command(hold()).unwrap();

    world.standing("a", Standing::Quorum);

    assert_eq!((world.active(), world.machine.heading()), (None, None));
    world.standing("b", Standing::Quorum);
    world.fenced();
    assert_eq!(world.active(), Some("b"));
}

#[test]
fn an_operator_can_switch_under_a_hold_and_needs_force_under_a_clean_copy() {
    let mut world = World::serving();
    world.command(hold()).unwrap();
    world.command(switch("b", false)).unwrap();
    assert_eq!(world.command(begin_copy(1, 0)), Err(Refusal::Switching));
    world.fenced();
    assert_eq!(world.command(begin_copy(1, 0)), Err(Refusal::Switching), "of an ended term");
    world.command(begin_copy(1, 1)).unwrap();

    for command in [switch("a", false), Command::Failback] {
        assert_eq!(world.command(command), Err(Refusal::CleanCopy("table".into())));
    }

    world.command(switch("a", true)).unwrap();
    world.fenced();
    assert_eq!((world.active(), world.machine.holds().clean_copies.len()), (Some("a"), 1));
}

#[test]
fn an_attempt_that_was_taken_over_cannot_open_the_topic() {
    let mut world = World::serving();
    world.command(begin_copy(1, 0)).unwrap();
    world.command(begin_copy(2, 0)).unwrap();

    world.command(end_copy(1)).unwrap();

    assert!(!world.machine.holds().is_empty());
}

#[test]
fn a_later_attempt_keeps_the_progress_and_the_cancellation_and_an_earlier_one_changes_neither() {
    let mut world = World::serving();
    let progress = CopyProgress { is_replacing: true, ..CopyProgress::default() };
    let advance = |progress: CopyProgress| HoldChange::AdvanceCopy("table".into(), 1, progress.into());
    world.command(begin_copy(1, 0)).unwrap();
    world.command(Command::Holds(advance(progress.clone()))).unwrap();
    world.command(Command::Holds(HoldChange::CancelCopy("table".into()))).unwrap();
    world.command(switch("b", true)).unwrap();
    world.fenced();

    world.command(begin_copy(2, 1)).unwrap();
    world.command(Command::Holds(advance(CopyProgress::default()))).unwrap();

    let copy = &world.machine.holds().clean_copies["table"];
    assert_eq!((copy.is_cancelled, &*copy.progress), (true, &CopyProgress { has_moved: true, ..progress }));
}
