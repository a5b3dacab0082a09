//! Planned moves that wait for open transactions.

use super::*;

fn switch(force: bool) -> Command {
    Command::Switch { to: "b".into(), seen: None, force }
}

fn world() -> World {
    World::serving_by(FailoverConfig { transaction_wait: 10 * S, ..rules() })
}

#[test]
fn a_planned_move_begins_when_transactions_have_ended_or_their_time_is_over() {
    for ended in [true, false] {
        let mut world = world();
        assert_eq!(world.command(switch(false)), Ok(vec![]));
        assert_eq!((world.active(), world.machine.parting().map(|p| &**p)), (Some("a"), Some("b")));
        assert_eq!(world.machine.heading().map(|h| &**h), Some("b"));
        assert_eq!(world.machine.deadline(), Some(10 * S));
        assert_eq!(world.at(9 * S), vec![]);
        let actions = if ended { world.step(Input::TransactionsEnded) } else { world.at(10 * S) };
        assert!(matches!(actions[..], [Action::Fence { .. }]), "{actions:?}");
        assert_eq!(world.machine.parting(), None);
        world.fenced();
        assert_eq!(world.active(), Some("b"));
    }
}

#[test]
fn transactions_get_their_whole_time_after_groups_are_formed_or_overdue_also_on_a_follower() {
    for formed in [true, false] {
        let (mut world, mut follower) = (world(), world().machine);
        let mut adopted = |world: &World| {
            follower.adopt(&world.machine.saved_for_fleet(), world.now);
            (follower.is_forming(), follower.holds_transactions())
        };
        world.machine.set_forms(true);
        world.command(switch(false)).expect("decided");
        assert_eq!((world.step(Input::TransactionsEnded), adopted(&world)), (vec![], (true, false)));

        let actions =
            if formed { world.step(Input::GroupsFormed) } else { world.at(crate::limits::FORM_WAIT) };

        assert_eq!((actions, adopted(&world)), (vec![], (false, true)));
        assert_eq!(world.machine.deadline(), Some(world.now + 10 * S));
    }
}

#[test]
fn a_failback_waits_too_and_is_not_decided_anew_meanwhile() {
    let mut world = world();
    world.standing("a", Standing::Lost);
    world.fenced();
    assert_eq!(world.active(), Some("b"), "nothing waits when quorum is lost");
    world.standing("a", Standing::Quorum);
    let ripe = world.now + 30 * S;
    assert_eq!(world.at(ripe), vec![]);
    assert_eq!(world.at(ripe + 5 * S), vec![]);
    assert_eq!(world.machine.deadline(), Some(ripe + 10 * S));
    assert!(matches!(world.at(ripe + 10 * S)[..], [Action::Fence { .. }]));
}

#[test]
fn a_cluster_that_loses_quorum_meanwhile_is_left_at_once() {
    let mut world = world();
    world.command(switch(false)).expect("decided");
    assert!(matches!(world.standing("a", Standing::Lost)[..], [Action::Fence { .. }]));
    assert_eq!(world.machine.parting(), None);
}

#[test]
fn meanwhile_only_force_is_obeyed() {
    let mut world = world();
    world.command(switch(false)).expect("decided");
    for command in [switch(false), Command::Failback, Command::Automatic] {
        assert_eq!(world.command(command), Err(Refusal::Switching));
    }
    let actions = world.command(switch(true)).expect("decided");
    assert!(matches!(actions[..], [Action::Fence { .. }]), "{actions:?}");
}

#[test]
fn the_fence_waits_for_produces_until_they_are_answered_time_is_over_or_quorum_is_lost() {
    let ends: [fn(&mut World, u64) -> Vec<Action>; 3] = [
        |world, generation| world.step(Input::Settled { generation }),
        |world, _| world.at(crate::limits::SETTLE_WAIT),
        |world, _| world.standing("a", Standing::Lost),
    ];
    for end in ends {
        let mut world = world();
        world.machine.set_settles(true);
        world.command(switch(false)).expect("decided");
        let [Action::Announce { generation }] = world.step(Input::TransactionsEnded)[..] else {
            panic!("it does not settle")
        };
        assert_eq!(world.step(Input::TransactionsEnded), vec![]);
        assert_eq!(world.step(Input::Settled { generation: generation - 1 }), vec![]);
        assert_eq!((world.active(), world.machine.settling()), (Some("a"), Some(generation)));
        assert!(matches!(end(&mut world, generation)[..], [Action::Fence { .. }]));
        assert_eq!(world.machine.settling(), None);
    }
}
