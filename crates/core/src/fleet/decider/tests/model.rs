//! Three instances and two clusters, with the real [`Checker`], [`Reach`] and [`Inquiry`]. `rules.rs` says what has to hold.
//!
//! Two orders that differ only in events which do not see each other count as one. So an instance acts on a view when it reads it, and a probe
//! is the moment at which it tries its link. A view or a probe that arrives late equals an early one whose report is written late.

use super::{
    super::*,
    CLUSTERS, INSTANCES, Reports, reach, report,
    rules::{self, Links, Unrest},
};
use crate::{Now, support::search::Next};
use std::{collections::HashMap, rc::Rc};

/// How often each of these may still happen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bounds {
    pub(super) link_changes: u8,
    /// The leader loses its election, or dies.
    pub(super) leader_changes: u8,
    pub(super) complaints: u8,
    /// Whether those come only when the fleet is at rest after the last change of links.
    pub(super) complains_at_rest: bool,
    /// A report waits for any number of other events. All others are written at once.
    pub(super) late_reports: u8,
}

/// How an instance probes the two clusters.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Probes {
    #[default]
    Apart,
    /// Both probes end at once, which leaves far fewer orders.
    Together,
}

/// Whether a probe has reached each cluster; `None`: it has not tried that one.
type Results = [Option<bool>; 2];

/// A mistake in the use of the decider, which the search has to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mistake {
    /// A probe from before a question counts as its answer.
    OldProbeAnswers,
    /// A complaint is judged by the last check.
    InquiryAsksNothing,
    /// The leader is not told which checks an inquiry waits for.
    InquiryIsNotAsked,
}

/// Instances are indices of [`INSTANCES`].
#[derive(Debug, Clone, Copy)]
#[expect(dead_code, reason = "the fields are printed in the way to a broken rule")]
pub(super) enum Event {
    Links(Links),
    Probe(usize, Results),
    Read(usize),
    /// The same events, without the write of the report.
    ProbeUnreported(usize, Results),
    ReadUnreported(usize),
    Report(usize),
    Complaint,
    LeaderIsDeposed,
    LeaderDies,
}

/// A [`Checker`] by its index in [`Model::checkers`], so that states are quick to copy and compare.
type CheckerId = usize;

/// All that the instances know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Fleet {
    /// By instance and cluster; `None`: it is dead.
    checkers: [Option<[CheckerId; 2]>; 3],
    /// The same when it last wrote its report.
    etcd: [Option<[CheckerId; 2]>; 3],
    leader: Option<usize>,
    /// The leader's, as its check of each cluster.
    inquiry: Option<[u64; 2]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct World {
    /// By its index in [`Model::fleets`].
    fleet: usize,
    links: Links,
    left: Bounds,
    /// Links have changed, or an instance has died, while the fleet was not at rest.
    has_overlap: bool,
    unrest: Unrest,
}

/// What follows from a [`Fleet`], whatever the links are.
struct Moves {
    local: Vec<Move>,
    summary: rules::Summary,
}

/// One instance does something that changes the fleet.
struct Move {
    instance: usize,
    action: Action,
    /// The fleet with the instance's report written, and without; `None`: its earlier report is still due.
    reported: Option<usize>,
    unreported: usize,
    verdict: Option<Verdict>,
    /// The instances and clusters that the leader has newly found cut off.
    found: Vec<(usize, usize)>,
}

#[derive(Clone, Copy)]
enum Action {
    Read,
    Probe(Results),
    Report,
}

#[derive(Default)]
pub(super) struct Model {
    /// What links can change to.
    changes: Vec<Links>,
    probes: Probes,
    mistake: Option<Mistake>,
    /// Each value once, and the index of each.
    checkers: Vec<Checker>,
    checker_ids: BTreeMap<Checker, CheckerId>,
    fleets: Vec<Fleet>,
    fleet_ids: HashMap<Fleet, usize>,
    /// What a probe that fails or succeeds makes of a checker.
    probed: HashMap<(CheckerId, bool), CheckerId>,
    /// By fleet.
    moves: HashMap<usize, Rc<Moves>>,
}

impl Model {
    pub(super) fn new(changes: Vec<Links>, probes: Probes, mistake: Option<Mistake>) -> Self {
        Self { changes, probes, mistake, ..Self::default() }
    }

    /// All have reached both clusters, and `x` leads.
    pub(super) fn first(&mut self, left: Bounds) -> World {
        let own = CLUSTERS.map(|name| {
            let id = self.checker_id(Checker::new(name.into()));
            self.probe(id, true)
        });
        let fleet = Fleet { checkers: [Some(own); 3], etcd: [Some(own); 3], leader: Some(0), inquiry: None };
        let fleet = self.fleet_id(fleet);
        World { fleet, links: Links::WHOLE, left, has_overlap: false, unrest: Unrest::None }
    }

    /// Checks a state, and returns its successors. The goal is a fleet at rest.
    pub(super) fn next(&mut self, world: &World) -> Result<Next<World, Event>, String> {
        let (moves, mut steps) = (self.moves(world.fleet)?, Vec::new());
        let (links, summary) = (world.links, &moves.summary);
        for next in moves.local.iter().filter(|next| next.is_possible(links)) {
            if !world.has_overlap {
                next.found
                    .iter()
                    .try_for_each(|(at, cluster)| summary.check_finding(links, *at, *cluster))?;
            }
            next.verdict.map_or(Ok(()), |verdict| summary.check_verdict(links, verdict, world.unrest))?;
            self.add_steps(world, next, &mut steps);
        }
        let is_at_rest = steps.is_empty();
        if is_at_rest {
            summary.check_rest(links)?;
        }
        let is_goal = is_at_rest && self.fleets[world.fleet].inquiry.is_none();
        Ok(Next { is_goal, steps, faults: self.faults(world, is_at_rest) })
    }

    fn add_steps(&self, world: &World, next: &Move, steps: &mut Vec<(Event, World)>) {
        let at = next.instance;
        let [event, late_event] = match next.action {
            Action::Read => [Event::Read(at), Event::ReadUnreported(at)],
            Action::Probe(results) => [Event::Probe(at, results), Event::ProbeUnreported(at, results)],
            Action::Report => [Event::Report(at); 2],
        };
        let after = |fleet: usize, left| {
            let unrest = if self.fleets[fleet].inquiry.is_some() { world.unrest } else { Unrest::None };
            World { fleet, left, unrest, ..*world }
        };
        let Some(reported) = next.reported else {
            return steps.push((late_event, after(next.unreported, world.left)));
        };
        steps.push((event, after(reported, world.left)));
        if let Some(late_reports) =
            world.left.late_reports.checked_sub(1).filter(|_| next.unreported != reported)
        {
            steps.push((late_event, after(next.unreported, Bounds { late_reports, ..world.left })));
        }
    }

    fn faults(&mut self, world: &World, is_at_rest: bool) -> Vec<(Event, World)> {
        let (fleet, left, mut faults) = (self.fleets[world.fleet], world.left, Vec::new());
        let has_overlap = world.has_overlap || !is_at_rest;
        if let Some(link_changes) = left.link_changes.checked_sub(1) {
            let unrest = if fleet.inquiry.is_some() { Unrest::Since } else { Unrest::None };
            let changed = World { left: Bounds { link_changes, ..left }, has_overlap, unrest, ..*world };
            let others = self.changes.iter().copied().filter(|links| *links != world.links);
            faults.extend(others.map(|links| (Event::Links(links), World { links, ..changed })));
        }
        let Some((leader, own)) = fleet.leader.and_then(|at| Some((at, fleet.checkers[at]?))) else {
            return faults;
        };
        let may_complain =
            fleet.inquiry.is_none() && (!left.complains_at_rest || (is_at_rest && left.link_changes == 0));
        if let Some(complaints) = left.complaints.checked_sub(1).filter(|_| may_complain) {
            let skipped = u64::from(self.mistake == Some(Mistake::InquiryAsksNothing));
            let inquiry = Some(own.map(|id| self.checkers[id].next_check() - skipped));
            let (fleet, left) = (self.fleet_id(Fleet { inquiry, ..fleet }), Bounds { complaints, ..left });
            let unrest = if is_at_rest { Unrest::None } else { Unrest::Before };
            faults.push((Event::Complaint, World { fleet, left, unrest, ..*world }));
        }
        if let Some(leader_changes) = left.leader_changes.checked_sub(1) {
            let changed = World { left: Bounds { leader_changes, ..left }, unrest: Unrest::None, ..*world };
            let mut rest = Fleet { leader: None, inquiry: None, ..fleet };
            faults.push((Event::LeaderIsDeposed, World { fleet: self.fleet_id(rest), ..changed }));
            // etcd needs two of three sites.
            if rest.checkers.iter().all(Option::is_some) {
                (rest.checkers[leader], rest.etcd[leader]) = (None, None);
                faults
                    .push((Event::LeaderDies, World { fleet: self.fleet_id(rest), has_overlap, ..changed }));
            }
        }
        faults
    }

    fn moves(&mut self, index: usize) -> Result<Rc<Moves>, String> {
        if let Some(known) = self.moves.get(&index) {
            return Ok(known.clone());
        }
        let fleet = self.fleets[index];
        let view = Reports::from_iter(INSTANCES.into_iter().zip(fleet.etcd).filter_map(|(name, written)| {
            Some((name.into(), report(written?.map(|id| &self.checkers[id]))))
        }));
        let (summary, mut local) = (rules::Summary::of(reach(&view, fleet.leader))?, Vec::new());
        for (at, own) in fleet.checkers.into_iter().enumerate().filter_map(|(at, own)| Some((at, own?))) {
            let mut actions = vec![(Action::Read, self.read(fleet, at, own, &view, &summary))];
            for results in self.probes.results() {
                let mut after = fleet;
                let probed = |cluster: usize| {
                    results[cluster].map_or(own[cluster], |reaches| self.probe(own[cluster], reaches))
                };
                after.checkers[at] = Some([0, 1].map(probed));
                actions.push((Action::Probe(results), (after, None)));
            }
            let mut written = fleet;
            written.etcd[at] = Some(own);
            actions.push((Action::Report, (written, None)));
            for (action, (after, verdict)) in actions.into_iter().filter(|(_, (after, _))| *after != fleet) {
                local.push(Move { verdict, ..self.as_move(at, action, [fleet, after]) });
            }
        }
        Ok(self.moves.entry(index).or_insert(Rc::new(Moves { local, summary })).clone())
    }

    fn as_move(&mut self, instance: usize, action: Action, [before, after]: [Fleet; 2]) -> Move {
        let mut written = after;
        written.etcd[instance] = after.checkers[instance];
        let is_due = before.etcd[instance] != before.checkers[instance];
        let has = |fleet: Fleet, (at, cluster): (usize, usize)| {
            let own = fleet.checkers[instance].map(|own| &self.checkers[own[cluster]]);
            own.is_some_and(|checker| checker.cut_off().contains(INSTANCES[at]))
        };
        let pairs = (0..6).filter(|_| after.leader == Some(instance)).map(|pair| (pair / 2, pair % 2));
        let found = pairs.filter(|pair| has(after, *pair) && !has(before, *pair)).collect();
        let reported = (!is_due).then(|| self.fleet_id(written));
        Move { instance, action, reported, unreported: self.fleet_id(after), verdict: None, found }
    }

    /// One round of an instance, as in `control/src/reconcile/fleet/reach.rs`.
    fn read(
        &mut self,
        mut fleet: Fleet,
        at: usize,
        own: [CheckerId; 2],
        view: &Reports,
        summary: &rules::Summary,
    ) -> (Fleet, Option<Verdict>) {
        match (fleet.leader, summary.gives_way[at]) {
            (None, false) => fleet.leader = Some(at),
            (Some(leader), true) if leader == at => (fleet.leader, fleet.inquiry) = (None, None),
            _ => {}
        }
        let (reach, leads) = (reach(view, fleet.leader), fleet.leader == Some(at));
        let wanted =
            fleet.inquiry.filter(|_| self.mistake != Some(Mistake::InquiryIsNotAsked)).unwrap_or_default();
        fleet.checkers[at] = Some([0, 1].map(|cluster| {
            let mut checker = self.checkers[own[cluster]].clone();
            let (last, now) = (checker.contact(false).expect("it has probed"), clock(checker.next_check()));
            match leads {
                true => checker.lead(reach, wanted[cluster], now),
                false => checker.follow(reach, now),
            };
            let counts =
                |since| clock(last.answered) >= since || self.mistake == Some(Mistake::OldProbeAnswers);
            checker.note_probes(|since| counts(since).then_some(last.reaches));
            self.checker_id(checker)
        }));
        let Some(checks) = fleet.inquiry.filter(|_| leads) else { return (fleet, None) };
        let [active, standby] = [0, 1].map(|cluster| (CLUSTERS[cluster].into(), checks[cluster]));
        let copiers = Vec::from_iter(summary.copiers.iter().map(|at| INSTANCES[*at].into()));
        let case = Case { copiers: &copiers, had_time: true };
        match (Inquiry { active, standby }).verdict(reach, case) {
            Verdict::Open => (fleet, None),
            verdict => (Fleet { inquiry: None, ..fleet }, Some(verdict)),
        }
    }

    fn probe(&mut self, id: CheckerId, reaches: bool) -> CheckerId {
        if let Some(known) = self.probed.get(&(id, reaches)) {
            return *known;
        }
        let mut checker = self.checkers[id].clone();
        let now = clock(checker.next_check() - 1);
        checker.note_probes(|since| (now >= since).then_some(reaches));
        let after = self.checker_id(checker);
        *self.probed.entry((id, reaches)).or_insert(after)
    }

    fn checker_id(&mut self, checker: Checker) -> CheckerId {
        *self.checker_ids.entry(checker).or_insert_with_key(|checker| {
            self.checkers.push(checker.clone());
            self.checkers.len() - 1
        })
    }

    fn fleet_id(&mut self, fleet: Fleet) -> usize {
        *self.fleet_ids.entry(fleet).or_insert_with(|| {
            self.fleets.push(fleet);
            self.fleets.len() - 1
        })
    }
}

impl Probes {
    fn results(self) -> [Results; 4] {
        let (yes, no) = (Some(true), Some(false));
        match self {
            Self::Apart => [[yes, None], [no, None], [None, yes], [None, no]],
            Self::Together => [[yes, yes], [yes, no], [no, yes], [no, no]],
        }
    }
}

impl Move {
    fn is_possible(&self, links: Links) -> bool {
        match self.action {
            Action::Probe(results) => {
                (0..2).all(|cluster| results[cluster] != Some(!links.reaches(self.instance, cluster)))
            }
            Action::Read | Action::Report => true,
        }
    }
}

/// An instance's time moves only with its checks, so that it does not tell equal states apart.
fn clock(check: u64) -> Now {
    Now::from_millis(check)
}
