//! The rules of a fleet one by one, and the tables that its instances share. The testkit simulates the protocol as a whole.

use super::*;
use crate::{
    cluster::{
        Peer,
        health::Standing::{Lost, Quorum, Unknown},
    },
    config::{Address, Config, FailoverConfig},
    failover::{Command, Input, Machine, Moment},
    fleet::facts::{Fact, Journal},
    groups::{
        Groups, Place,
        members::{self, Join, Members},
    },
    limits::FLEET_JOURNAL,
    producers::{
        holders::{Holders, Identity, Next},
        order_guard::{OrderGuard, Pass, Producer, Way},
    },
    snapshot::topic_ids::TopicIds,
    support::seeded::Seeded,
};
use std::path::Path;
use uuid::Uuid;

fn ms(ms: u64) -> Now {
    Now::from_millis(ms)
}

/// Instances "0", "1" and so on, with what they have confirmed and say of cluster `a`. The first one leads, in generation 5.
fn view(instances: &[(u64, Standing)]) -> View {
    let report = |(number, &(confirmed, standing)): (usize, &(u64, Standing))| {
        let clusters = [("a".into(), Vote { standing, max_epoch: 0 })].into();
        (number.to_string().into(), Report { confirmed, clusters, ..Report::default() })
    };
    let leader = Some(Leader { instance: "0".into(), election: 9 });
    View {
        leader,
        generation: 5,
        instances: instances.iter().enumerate().map(report).collect(),
        ..View::default()
    }
}

fn first(decide: Decide, instances: &[(u64, Standing)]) -> Member {
    let mut member = Member::new("0".into(), decide, OnStateLoss::Serve, ms(0));
    member.on_view(view(instances), ms(0), ms(100));
    member
}

#[test]
fn a_fence_passes_when_all_have_confirmed_it_or_a_lease_after_it_was_read() {
    let mut member = first(Decide::Majority, &[(5, Quorum), (4, Quorum)]);
    assert_eq!([4, 5].map(|generation| member.has_passed(generation)), [true, false]);
    member.tick(ms(2_099));
    assert!(!member.has_passed(5));
    member.tick(ms(2_100));
    assert_eq!([5, 6].map(|generation| member.has_passed(generation)), [true, false]);
}

#[test]
fn a_standing_changes_only_by_a_majority() {
    for (votes, before, expected) in [
        (&[Lost, Quorum, Quorum][..], Quorum, Quorum),
        (&[Quorum, Lost, Lost], Quorum, Lost),
        (&[Lost, Unknown, Unknown], Quorum, Quorum),
        (&[Lost, Quorum], Quorum, Quorum),
        (&[Lost, Quorum], Lost, Lost),
        (&[Lost, Quorum], Unknown, Quorum),
        (&[Lost], Quorum, Lost),
    ] {
        let instances: Vec<_> = votes.iter().map(|vote| (5, *vote)).collect();
        assert_eq!(
            first(Decide::Majority, &instances).standing("a", votes[0], before),
            expected,
            "{votes:?}"
        );
        assert_eq!(first(Decide::Leader, &instances).standing("a", votes[0], before), votes[0]);
    }
}

#[test]
fn after_a_loss_of_etcd_the_leader_gives_the_others_time_to_come_back() {
    let mut member = first(Decide::Majority, &[(5, Quorum)]);
    [900, 1_800].into_iter().for_each(|at| member.on_failure(ms(at - 10), ms(at)));
    assert_eq!((member.lease(), member.leads()), (Lease::ServingWithout, None));
    let leads = [2_000, 3_999, 4_000].map(|at| {
        member.on_view(view(&[(5, Quorum)]), ms(at), ms(at));
        member.leads()
    });
    assert_eq!(leads, [None, None, Some(9)]);
}

#[test]
fn nobody_leads_while_another_instance_knows_more_than_etcd() {
    assert_eq!(first(Decide::Majority, &[(5, Quorum), (8, Quorum)]).leads(), None);
    assert_eq!(first(Decide::Majority, &[(4, Quorum), (5, Quorum)]).leads(), Some(9));
}

#[test]
fn a_new_instance_serves_nobody_while_others_may_know_more_than_etcd() {
    let mut member = Member::new("0".into(), Decide::Majority, OnStateLoss::Serve, ms(0));
    let leases = [(0, 5), (2_000, 8), (2_500, 5)].map(|(at, confirmed)| {
        member.on_view(View { leader: None, ..view(&[(5, Quorum), (confirmed, Quorum)]) }, ms(at), ms(at));
        member.lease()
    });
    assert_eq!(leases, [Lease::Expired, Lease::Expired, Lease::Held]);
}

#[test]
fn a_reset_replaces_a_higher_commit_that_only_another_instance_knows() {
    let (here, there, journal) = (Groups::default(), Groups::default(), Arc::<Journal>::default());
    here.saw("g", "t", 0, &"a".into(), 2, 100);
    there.saw("g", "t", 0, &"a".into(), 2, 1_000);
    here.share(journal.clone());
    here.share_reset(("g", "t", 0), &"a".into(), 2, 500);
    due(&journal).iter().for_each(|fact| there.learn(fact));
    assert_eq!(there.place("g", "t", 0, "a", 9), Place::Here(500));
}

#[test]
fn a_permit_counts_its_gaps() {
    let permit = Permit::default();
    assert!(permit.set(ms(10), false, || ms(1)));
    assert!(!permit.set(ms(20), false, || ms(9)));
    assert_eq!([19, 20].map(|at| permit.at(ms(at))), [Permission::Serve(1), Permission::Wait]);
    assert!(permit.set(ms(40), true, || ms(25)));
    assert_eq!([39, 40].map(|at| permit.at(ms(at))), [Permission::Serve(2), Permission::Refuse]);
}

#[test]
fn only_a_long_gap_is_a_lost_lease() {
    let permit = Permit::default();
    let losses = [60_000, 63_000, 75_000, 75_500].map(|now| {
        permit.set(ms(now + 2_000), false, || ms(now));
        permit.losses()
    });
    assert_eq!(losses, [0, 0, 1, 1]);
}

#[test]
fn a_leader_stays_when_another_instance_reports_its_new_chain_first() {
    for (confirmed, stays) in [(4, true), (5, false)] {
        let (mut member, mut view) =
            (first(Decide::Majority, &[(4, Quorum); 2]), view(&[(confirmed, Quorum), (5, Quorum)]));
        view.instances.get_mut("1").unwrap().chains.entry("added".into()).or_default();
        member.on_view(view, ms(200), ms(300));
        assert_eq!(member.is_eligible(), stays);
    }
}

#[test]
fn a_follower_is_in_the_phase_of_its_leader_after_any_steps() {
    let chain: Vec<Arc<str>> = vec!["a".into(), "b".into()];
    for seed in 1..=50 {
        let (mut random, mut generation) = (Seeded(seed), 0);
        let [mut leader, mut follower] =
            [(); 2].map(|()| Machine::new(chain.clone(), FailoverConfig::default()));
        leader.set_settles(true);
        for now in (0..200).map(|step| ms(step * 300)) {
            let moment = &mut Moment { now, generation: &mut generation, max_epoch: 3 };
            let (cluster, standing) = (random.pick(&chain), random.pick(&[Quorum, Quorum, Quorum, Lost]));
            match random.below(5) {
                0 => drop(leader.step(Input::Standing { cluster, standing, trouble: None }, moment)),
                1 => {
                    drop(leader.command(
                        Command::Switch { to: cluster, seen: None, force: standing == Lost },
                        moment,
                    ));
                }
                2 => drop(leader.step(Input::Fenced { generation: leader.fence().unwrap_or(0) }, moment)),
                _ => drop(leader.step(random.pick(&[Input::Timer, Input::TransactionsEnded]), moment)),
            }
            leader.hold_fence();
            follower.adopt(&leader.saved_for_fleet(), now);
            let shown =
                |m: &Machine| (m.saved_for_fleet(), m.switching(), m.heading().cloned(), m.epoch_base());
            assert_eq!(
                (shown(&follower), follower.consumers()),
                (shown(&leader), leader.consumers()),
                "seed {seed}"
            );
        }
    }
}

fn due(journal: &Journal) -> Vec<Fact> {
    journal.take(&mut (2 * FLEET_JOURNAL))
}

#[test]
fn new_groups_rewinds_and_deletions_are_shared_at_once_and_other_commits_later() {
    let (here, there, journal) = (Groups::default(), Groups::default(), Arc::<Journal>::default());
    here.share(journal.clone());
    let commit = |offset| here.saw("g", "t", 0, &"a".into(), 2, offset);
    let known = || {
        due(&journal).iter().for_each(|fact| there.learn(fact));
        there.place("g", "t", 0, "a", 9)
    };
    [10, 20, 30].into_iter().for_each(commit);
    assert_eq!(known(), Place::Here(10));
    journal.release(1);
    assert_eq!(known(), Place::Here(30));
    [40, 5].into_iter().for_each(commit);
    journal.release(1);
    assert_eq!(known(), Place::Here(5));
    commit(6);
    here.forget("g");
    journal.release(1);
    assert_eq!(known(), Place::New);
}

#[test]
fn stored_groups_fill_gaps_and_replace_nothing_newer() {
    let (leader, follower) = (Groups::default(), Groups::default());
    (0..2).for_each(|partition| leader.saw("g", "t", partition, &"a".into(), 2, 10));
    follower.saw("g", "t", 0, &"a".into(), 2, 15);
    follower.merge(&leader.saved());
    assert_eq!([0, 1].map(|p| follower.place("g", "t", p, "a", 9)), [Place::Here(15), Place::Here(10)]);
}

#[test]
fn a_full_journal_drops_its_oldest_facts_and_counts_them() {
    let journal = Journal::default();
    let fact = |letter: &str| Fact::GroupDeleted(letter.repeat(FLEET_JOURNAL / 3).into());
    ["a", "b", "c"].into_iter().for_each(|letter| journal.note(fact(letter)));
    assert!(due(&journal) == [fact("b"), fact("c")] && journal.dropped() == 1);
}

#[test]
fn a_member_that_joined_through_another_instance_is_stale_after_a_switch() {
    let (here, there, journal) = (Members::default(), Arc::<Members>::default(), Arc::<Journal>::default());
    let clusters: [Arc<str>; 2] = ["a".into(), "b".into()];
    here.share(journal.clone());
    ["stays", "stays", "leaves"]
        .into_iter()
        .for_each(|id| here.joined(&clusters[0], "g", id, 2, Join::WithId));
    here.left(&clusters[0], "g", "leaves");
    assert_eq!(due(&journal).iter().inspect(|fact| there.learn(fact, ms(1))).count(), 3);
    there.moved(clusters.iter(), 4);
    assert_eq!(there.place(&clusters[1], "g", "stays"), members::Place::Elsewhere);
    let stale = there.take_stale(&clusters[0], "g");
    assert_eq!(stale.iter().map(members::StaleMember::id).collect::<Vec<_>>(), ["stays"]);
}

#[test]
fn the_order_guard_does_not_wait_for_a_batch_that_has_passed_another_instance() {
    for (is_shared, fails_again, expected) in
        [(true, false, Pass::Admitted), (true, true, Pass::Early), (false, false, Pass::Admitted)]
    {
        let (guard, topic) = (OrderGuard::default(), Arc::from("t"));
        if is_shared {
            guard.share(Arc::default());
        }
        let batch = |sequence| Producer { id: 1, epoch: 0, sequence, is_transactional: false };
        let way = Way { session: 1, peer: Peer { since: 2, node: 1, chain: 0 } };
        guard.answered(batch(0), &topic, 0, 6, ms(0));
        assert_eq!(guard.admit(batch(5), &topic, 0, way, ms(5_000)), Pass::Early);
        if fails_again {
            guard.answered(batch(0), &topic, 0, 6, ms(5_100));
        }
        assert_eq!(guard.admit(batch(5), &topic, 0, way, ms(9_000)), expected);
    }
}

#[test]
fn a_migrated_topic_keeps_its_slots_over_the_retries_of_a_later_switch() {
    let guard = OrderGuard::default();
    guard.share(Arc::default());
    guard.keep_migrated_slots("t".into(), [Some(2)].into(), ms(0));

    guard.keep_slots(Arc::default(), ms(29_900));

    let is_kept = |now| {
        guard.release_slots(ms(now));
        guard.migrated_slots().is_some()
    };
    assert_eq!([30_000, 59_900].map(is_kept), [true, false]);
}

#[test]
fn no_transactional_id_is_renewed_in_a_fleet() {
    let (holders, producer) = (Holders::default(), Identity { id: 7, epoch: 0 });
    holders.holds("t", producer, ms(60_000), ms(0));
    holders.share();
    assert_eq!(holders.next(producer, 1, true, true, ms(1)), Next::Lost);
}

#[test]
fn instances_agree_on_a_topic_id_whichever_incarnations_they_have_seen() {
    let cluster = Arc::from("a");
    let see = |ids: &TopicIds, real: &u128| ids.to_virtual(&cluster, "t", Uuid::from_u128(*real));
    let histories: [&[u128]; 4] = [&[1], &[1, 2, 3], &[1, 3], &[3]];
    for (of_leader, of_follower) in histories.into_iter().flat_map(|a| histories.map(|b| (a, b))) {
        let [leader, follower] = [(); 2].map(|()| TopicIds::new("main", []));
        for real in of_follower {
            see(&follower, real);
        }
        for real in of_leader.iter().chain(&[3]) {
            see(&leader, real);
            follower.adopt(&leader.saved().incarnations, &leader.saved().real);
        }
        assert_eq!(see(&follower, &3), see(&leader, &3), "{of_leader:?} {of_follower:?}");
        assert_eq!(follower.name(see(&leader, &3)).as_deref(), Some("t"));
    }
}

#[test]
fn slots_are_dealt_evenly_and_keep_their_ports() {
    let slots: Vec<Address> = (1..=7).map(|port| Address { host: "all".into(), port }).collect();
    assert_eq!(*deal(&slots, &[].into()), *slots);
    let dealt = deal(&slots, &["x", "y", "z"].map(Arc::from).into());
    assert!(dealt.iter().map(|slot| slot.port).eq(1..=7));
    for host in ["x", "y", "z"] {
        assert!((2..=3).contains(&dealt.iter().filter(|slot| *slot.host == *host).count()), "{dealt:?}");
    }
}

#[test]
fn what_a_fleet_cannot_do_is_refused_by_name() {
    const ETCD: &str = "etcd: { endpoints: [e:2379] }";
    for (state, fleet, main, expected) in [
        (ETCD, "{}", "chain: [a], positions: one_log", "give all instances `on_state_loss: fence`"),
        (
            ETCD,
            "{ advertise: h }",
            "chain: [a], mode: passthrough",
            "virtual cluster main: `mode: passthrough` with",
        ),
        (ETCD, "{ advertise: 'h:1' }", "chain: [a]", "without a port"),
        (ETCD, "{ advertise: 'b{slot}.h:1' }", "chain: [a]", "without a port"),
        (ETCD, "{ advertise: 0.0.0.0 }", "chain: [a]", "without a port"),
        (ETCD, "{ instance: a/b }", "chain: [a]", "state.fleet.instance"),
        (ETCD, "{ decide: all }", "chain: [a]", "majority or leader"),
        (ETCD, "{ peer_listen: 9903 }", "chain: [a]", "write peer_listen: 0.0.0.0:9903"),
        (ETCD, "{ peer_listen: '0.0.0.0:9092' }", "chain: [a]", "port 9092 is already used"),
        (ETCD, "{ peer_listen: '[::]:0', peer_advertise: 0.0.0.0 }", "chain: [a]", "instances can reach"),
        (ETCD, "{ peer_listen: '[::]:0', failsafe_timeout: 1s }", "chain: [a]", "nearest allowed is 5s"),
        (ETCD, "{ peer_advertise: h }", "chain: [a]", "needs `peer_listen`"),
        (ETCD, "true", "chain: [a]", "write fleet: {}"),
        ("file: s.json", "{}", "chain: [a]", "a fleet needs its state in etcd"),
    ] {
        let text = format!(
            "state: {{ {state}, fleet: {fleet} }}\nclusters: {{ a: {{ bootstrap_servers: [a:1] }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, {main} }} }}\n"
        );
        let error = Config::parse(&text, "p.yaml", Path::new("")).expect_err(expected).to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}
