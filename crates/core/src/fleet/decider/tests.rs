//! Three instances and two clusters, in drawn orders of probes, reads and writes, for every way in which links can fail.

use super::*;
use crate::{Now, fleet::ChainReport, limits::CHECK_WAIT, support::seeded::Seeded};
use std::time::Duration;

const INSTANCES: [&str; 3] = ["x", "y", "z"];
const CLUSTERS: [&str; 2] = ["active", "standby"];
/// Enough for every check to end.
const STEPS: usize = 600;
const ORDERS: u64 = 2;

type Reports = BTreeMap<Arc<str>, Report>;

/// Whether each instance reaches each cluster.
#[derive(Debug, Clone, Copy)]
struct Links([[bool; 2]; 3]);

struct Instance {
    checkers: [Checker; 2],
    /// By cluster: the start and the result of the probe in flight, and of the last one that has ended.
    in_flight: [Option<(Now, bool)>; 2],
    probed: [(Now, bool); 2],
    view: Reports,
}

struct World {
    links: Links,
    instances: [Instance; 3],
    etcd: Reports,
    leader: Option<usize>,
    /// The leader's.
    inquiry: Option<Inquiry>,
    now: Now,
    order: Seeded,
}

impl Links {
    const WHOLE: Self = Self([[true; 2]; 3]);

    fn all() -> impl Iterator<Item = Self> {
        (0..64).map(|bits| Self([0, 2, 4].map(|at| [bits >> at & 1 == 1, bits >> at & 2 == 2])))
    }

    fn reached_by(self, cluster: usize) -> usize {
        self.0.iter().filter(|links| links[cluster]).count()
    }

    fn has_both(self, instance: &str) -> bool {
        INSTANCES.iter().zip(self.0).any(|(name, links)| *name == instance && links == [true; 2])
    }

    fn has_copier(self) -> bool {
        self.0.contains(&[true; 2])
    }
}

impl World {
    /// With whole links, and `x` as the leader.
    fn new(seed: u64) -> Self {
        let instance = |_| Instance {
            checkers: CLUSTERS.map(|name| Checker::new(name.into())),
            in_flight: [None; 2],
            probed: [(Now::ZERO, true); 2],
            view: Reports::new(),
        };
        let (links, instances, order) = (Links::WHOLE, INSTANCES.map(instance), Seeded(seed + 1));
        let mut world = Self {
            links,
            instances,
            etcd: Reports::new(),
            leader: Some(0),
            inquiry: None,
            now: Now::ZERO,
            order,
        };
        (0..3).for_each(|at| world.round(at));
        (0..3).for_each(|at| world.write(at));
        (0..3).for_each(|at| world.instances[at].view = world.etcd.clone());
        world
    }

    fn run(&mut self, steps: usize) {
        (0..steps).for_each(|_| self.step());
    }

    fn step(&mut self) {
        self.now += Duration::from_millis(1);
        let (at, cluster) = (self.order.below(3), self.order.below(2));
        let instance = &mut self.instances[at];
        match self.order.below(4) {
            0 => instance.view = self.etcd.clone(),
            1 => return self.write(at),
            _ => match instance.in_flight[cluster].take() {
                Some(ended) => instance.probed[cluster] = ended,
                None => instance.in_flight[cluster] = Some((self.now, self.links.0[at][cluster])),
            },
        }
        self.round(at);
    }

    fn round(&mut self, at: usize) {
        let Instance { checkers, probed, view, .. } = &mut self.instances[at];
        let reach = reach(view, self.leader);
        match (self.leader, reach.has_better_leader(INSTANCES[at], |_| true)) {
            (None, false) => self.leader = Some(at),
            (Some(leader), true) if leader == at => (self.leader, self.inquiry) = (None, None),
            _ => {}
        }
        let wanted = self.inquiry.as_ref().map_or([0; 2], |inquiry| [inquiry.active.1, inquiry.standby.1]);
        for ((checker, (started, result)), wanted) in checkers.iter_mut().zip(*probed).zip(wanted) {
            match self.leader == Some(at) {
                true => checker.lead(reach, wanted, self.now),
                false => checker.follow(reach, self.now),
            };
            checker.note_probes(|since| (started >= since).then_some(result));
        }
    }

    fn write(&mut self, at: usize) {
        let checkers = CLUSTERS.iter().zip(&self.instances[at].checkers);
        let contacts =
            checkers.filter_map(|(name, own)| Some(((*name).into(), own.contact(*name == "active")?)));
        let chains = [("main".into(), ChainReport::default())].into();
        self.etcd.insert(
            INSTANCES[at].into(),
            Report { contacts: Some(contacts.collect()), chains, ..Report::default() },
        );
    }

    fn reach(&self) -> Reach<'_> {
        reach(&self.etcd, self.leader)
    }

    /// As an instance sees them.
    fn copiers(&self, at: usize) -> Vec<Arc<str>> {
        let idle = reach(&self.instances[at].view, self.leader).idle(CLUSTERS.map(Arc::from).each_ref());
        INSTANCES.into_iter().map(Arc::from).filter(|name| !idle.contains(name)).collect()
    }

    /// The leader's verdict on a complaint that is repeated all the time, with the copiers that it has judged.
    fn hear_complaint(&mut self) -> Option<(Verdict, Vec<Arc<str>>)> {
        let leader = self.leader?;
        let (copiers, Instance { checkers, view, .. }) = (self.copiers(leader), &self.instances[leader]);
        let [active, standby] = [0, 1].map(|at| (CLUSTERS[at].into(), checkers[at].next_check()));
        let case = Case { copiers: &copiers, had_time: true };
        let verdict =
            self.inquiry.get_or_insert(Inquiry { active, standby }).verdict(reach(view, self.leader), case);
        self.inquiry.take_if(|_| verdict != Verdict::Open).map(|_| (verdict, copiers))
    }
}

fn reach(view: &Reports, leader: Option<usize>) -> Reach<'_> {
    Reach::of(view, leader.map(|leader| INSTANCES[leader]), Decide::Majority).expect("one release")
}

fn each_cut(mut check: impl FnMut(World)) {
    for (links, seed) in Links::all().flat_map(|links| (0..ORDERS).map(move |seed| (links, seed))) {
        check(World { links, ..World::new(seed) });
    }
}

#[test]
fn the_lead_and_the_copy_go_to_instances_that_reach_both_clusters_and_come_back() {
    each_cut(|mut world| {
        world.run(STEPS);

        let (links, leader, copiers) = (world.links, world.leader.expect("a leader"), world.copiers(0));
        assert!((1..3).all(|at| world.copiers(at) == copiers), "{links:?}");
        assert!(copiers.contains(&INSTANCES[leader].into()), "{links:?}");
        if links.has_copier() {
            let able =
                Vec::from_iter(INSTANCES.into_iter().filter(|name| links.has_both(name)).map(Arc::from));
            assert_eq!(copiers, able, "{links:?}");
        }
        let next_active = if links.reached_by(0) < 2 && links.reached_by(1) >= 2 { 1 } else { 0 };
        assert!(links.0[leader][next_active] || links.reached_by(next_active) < 2, "{links:?}");

        world.links = Links::WHOLE;
        world.run(STEPS);
        assert_eq!(world.copiers(0).len(), 3, "{links:?}");
    });
}

#[test]
fn a_standby_is_blamed_only_if_it_is_the_cause_or_nobody_can_copy_while_the_active_cluster_serves() {
    each_cut(|mut world| {
        let (links, mut last) = (world.links, None);
        for _ in 0..2 * STEPS {
            world.step();
            let Some((verdict, copiers)) = world.hear_complaint() else { continue };
            let is_right = match verdict {
                Verdict::TooSlow => copiers.iter().all(|copier| links.has_both(copier)),
                Verdict::Unreachable => !links.has_copier(),
                _ => true,
            };
            assert!(
                is_right && (!verdict.is_upheld() || links.reached_by(0) >= 2),
                "{verdict:?} for {links:?}"
            );
            last = Some(verdict);
        }
        let expected = match (links.reached_by(0) >= 2, links.has_copier()) {
            (false, _) => Verdict::ActiveIsLost,
            (true, false) => Verdict::Unreachable,
            (true, true) => Verdict::TooSlow,
        };
        assert_eq!(last, Some(expected), "{links:?}");
    });
}

#[test]
fn a_cluster_that_fails_for_all_and_returns_moves_no_work() {
    for (seed, cluster) in (0..25).flat_map(|seed| [(seed, 0), (seed, 1)]) {
        let mut world = World::new(seed);
        for is_up in [false, true] {
            world.links.0.iter_mut().for_each(|links| links[cluster] = is_up);
            for _ in 0..STEPS {
                world.step();
                assert!(world.reach().found(CLUSTERS[cluster]).is_empty(), "seed {seed}");
            }
        }
        assert_eq!(world.leader, Some(0));
    }
}

#[test]
fn no_check_is_asked_while_nothing_changes() {
    each_cut(|mut world| {
        world.run(STEPS);
        let before = world.etcd.clone();

        world.run(STEPS / 4);

        assert_eq!(world.etcd, before, "{:?}", world.links);
    });
}

#[test]
fn an_instance_has_a_substitute_only_in_one_that_lacks_nothing() {
    let needed = CLUSTERS.map(Arc::<str>::from);
    for (third, expected) in [([true, true], true), ([false, true], false)] {
        let mut world = World { links: Links([[true, false], [false, true], third]), ..World::new(0) };

        world.run(STEPS);

        assert_eq!(world.reach().has_substitute("x", &needed.each_ref()), expected);
    }
}

#[test]
fn nothing_is_decided_beside_an_instance_that_copies_without_a_decider() {
    let mut reports = World::new(0).etcd;
    reports.insert("new".into(), Report::default());
    assert!(Reach::of(&reports, None, Decide::Majority).is_some(), "it has only registered");

    reports.insert("old".into(), Report { copies: Some(Vec::new()), ..Report::default() });

    assert!(Reach::of(&reports, None, Decide::Majority).is_none());
}

#[test]
fn a_leader_whose_probes_alone_count_keeps_the_lead_without_the_active_cluster() {
    let mut world = World { links: Links([[false, true], [true; 2], [true; 2]]), ..World::new(0) };
    world.run(STEPS);

    let found = [Decide::Majority, Decide::Leader].map(|decide| {
        let reach = Reach::of(&world.etcd, Some("x"), decide).expect("one release");
        (reach.has_better_leader("x", |_| true), reach.is_about_to_be_left("active"))
    });

    assert_eq!(found, [(true, false), (false, true)]);
}

#[test]
fn an_instance_whose_probes_do_not_end_answers_that_it_misses_the_cluster() {
    let (reports, mut checker) = (Reports::new(), Checker::new("active".into()));
    let asked_at = Now::ZERO + Duration::from_secs(1);
    let mut answer = |after: Duration, probed_at: Now| {
        checker.lead(reach(&reports, Some(0)), 1, asked_at + after);
        checker.note_probes(|since| (probed_at >= since).then_some(true));
        checker.contact(true).map(|contact| (contact.answered, contact.reaches))
    };

    assert_eq!(answer(Duration::ZERO, Now::ZERO), Some((0, true)));
    assert_eq!(answer(CHECK_WAIT / 2, Now::ZERO), Some((0, true)));
    assert_eq!(answer(CHECK_WAIT, Now::ZERO), Some((1, false)));
    assert_eq!(answer(2 * CHECK_WAIT, asked_at), Some((1, true)));
}
