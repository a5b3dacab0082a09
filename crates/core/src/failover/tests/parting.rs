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

/// `b` serves, and a failback to `a` is due at 30 s.
fn after_a_return() -> World {
    let mut world = world();
    world.standing("a", Standing::Lost);
    world.fenced();
    world.standing("a", Standing::Quorum);
    world
}

#[test]
fn no_failback_begins_while_one_of_its_clusters_is_unsteady() {
    for cluster in ["a", "b"] {
        let mut world = after_a_return();
        world.machine.set_unsteady(vec![cluster.into()]);

        assert_eq!(world.at(30 * S), vec![]);

        assert_eq!((world.machine.parting(), world.machine.deadline()), (None, None));
        world.machine.set_unsteady(Vec::new());
        assert_eq!(world.machine.deadline(), Some(30 * S));
    }
}

#[test]
fn a_failback_whose_target_fails_ends_without_a_fence() {
    for loses_quorum in [true, false] {
        let mut world = after_a_return();
        world.at(30 * S);
        assert!(world.machine.holds_transactions());

        let actions = if loses_quorum {
            world.standing("a", Standing::Lost)
        } else {
            world.machine.set_unsteady(vec!["a".into()]);
            world.step(Input::TransactionsEnded)
        };

        assert!(matches!(actions[..], [Action::Announce { .. }]), "{actions:?}");
        assert_eq!((world.active(), world.machine.parting()), (Some("b"), None));
        world.machine.set_unsteady(Vec::new());
        world.standing("a", Standing::Quorum);
        assert_eq!(world.machine.deadline(), Some(60 * S));
    }
}

#[test]
fn a_command_goes_to_an_unsteady_cluster() {
    let mut world = world();
    world.machine.set_unsteady(vec!["b".into()]);
    world.command(switch(false)).expect("decided");

    let actions = world.step(Input::TransactionsEnded);

    assert!(matches!(actions[..], [Action::Fence { .. }]), "{actions:?}");
}
