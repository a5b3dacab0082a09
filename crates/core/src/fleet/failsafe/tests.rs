//! The rules that concern progress, or that the testkit's simulation seldom meets.

use crate::{
    Now,
    cluster::health::Standing::{Lost, Quorum},
    config::{Decide, OnStateLoss},
    fleet::{
        Leader, Lease, Member, Peer, PeerId, Report, Roster, View,
        channel::{Ask, Versions},
    },
};

const ASK: Ask = Ask { sent: Now::ZERO, versions: Versions { roster: 1, generation: 5 } };

fn peer(id: u64) -> Peer {
    let failsafe_timeout = Some(Now::from_secs(16));
    Peer { name: id.to_string().into(), id: PeerId(id), failsafe_timeout, ..Peer::default() }
}

/// The roster has the processes 0 and 1. The first of those that are registered has the leader's key.
fn read(member: &mut Member, registered: &[u64], second: u64) {
    let report =
        |id: &u64| (peer(*id).name, Report { peer: Some(peer(*id)), confirmed: 5, ..Report::default() });
    let view = View {
        leader: Some(Leader { instance: peer(registered[0]).name, election: 9 }),
        generation: 5,
        instances: registered.iter().map(report).collect(),
        roster: Roster { version: 1, members: vec![peer(0), peer(1)], unknown: None },
        ..View::default()
    };
    member.on_view(view, Now::from_secs(second), Now::from_secs(second));
}

fn first_of(registered: &[u64]) -> Member {
    let own = peer(registered[0]);
    let mut member =
        Member::new(own.name.clone(), Decide::Majority, OnStateLoss::Fence, Now::ZERO).with_peer(Some(own));
    read(&mut member, registered, 0);
    member
}

#[test]
fn only_an_instance_that_misses_etcd_vouches() {
    let mut member = first_of(&[0, 1]);
    assert!(!member.failsafe.vouch(PeerId(1), ASK));
    member.tick(Now::from_secs(1));
    assert!(member.failsafe.vouch(PeerId(1), ASK));
}

#[test]
fn a_member_that_does_not_return_with_etcd_keeps_its_place_for_some_seconds() {
    let mut member = first_of(&[0, 1]);
    member.tick(Now::from_secs(10));
    for second in 10..=17 {
        member.failsafe.vouch(PeerId(1), ASK);
        read(&mut member, &[0], second);
        let goes_on =
            [member.leads().is_some(), member.failsafe.change().is_some(), member.peers().all.len() == 1];
        assert_eq!(goes_on, [second >= 16; 3], "{second}");
    }
}

#[test]
fn a_member_that_has_seen_a_newcomer_does_not_ask() {
    let mut member = first_of(&[0, 1]);
    member.tick(Now::from_secs(1));
    assert!(member.failsafe.ask().is_some());
    read(&mut member, &[0, 1, 2], 2);
    member.tick(Now::from_secs(5));
    assert_eq!((member.failsafe.change().is_some(), member.failsafe.ask()), (false, None));
}

#[test]
fn a_newcomer_waits_longer_than_members_serve_and_does_not_serve_beside_one() {
    let mut newcomer = first_of(&[2]);
    newcomer.failsafe.on_alive(PeerId(0));
    for (second, lease, replaces) in
        [(3, Lease::Expired, false), (18, Lease::Held, false), (19, Lease::Held, true)]
    {
        read(&mut newcomer, &[2], second);
        assert_eq!(
            (newcomer.lease(), newcomer.failsafe.change().is_some(), newcomer.leads()),
            (lease, replaces, None)
        );
    }
}

#[test]
fn a_member_on_a_restored_etcd_admits_the_instance_that_has_the_newer_state() {
    let mut member = first_of(&[0, 1]);
    let (mut view, now) = (member.view().clone(), Now::from_secs(3));
    view.instances.insert(peer(2).name, Report { peer: Some(peer(2)), confirmed: 9, ..Report::default() });

    member.on_view(view, now, now);

    assert_eq!(member.lease(), Lease::Expired);
    assert!(member.failsafe.change().is_some_and(|change| change.roster.has(PeerId(2))));
}

#[test]
fn a_roster_that_is_written_again_does_not_restart_the_wait() {
    let mut newcomer = first_of(&[2]);
    let (mut view, now) = (newcomer.view().clone(), Now::from_secs(10));
    view.basis.roster += 1;

    newcomer.on_view(view, now, now);

    assert_eq!(newcomer.failsafe.remaining(), Some(Now::from_secs(9)));
}

#[test]
fn a_member_does_not_ask_while_an_old_release_could_lead() {
    let mut member = first_of(&[0, 1]);
    member.on_view(View { admits_old_releases: true, ..member.view().clone() }, Now::ZERO, Now::ZERO);

    member.tick(Now::from_secs(1));

    assert_eq!(member.failsafe.ask(), None);
}

#[test]
fn a_vote_over_the_channel_counts_briefly_and_only_beside_the_own_one() {
    let mut member = first_of(&[0, 1, 2]);

    (1..=2).for_each(|id| member.on_lost(PeerId(id), vec!["a".into()]));

    let standings =
        [("a", Lost), ("a", Quorum), ("b", Lost)].map(|(name, own)| member.standing(name, own, Quorum));
    assert_eq!(standings, [Lost, Quorum, Quorum]);
    member.tick(Now::from_secs(2));
    assert_eq!(member.standing("a", Lost, Quorum), Quorum);
}
