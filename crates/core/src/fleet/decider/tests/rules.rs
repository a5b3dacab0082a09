//! What has to hold in each view, for each finding and verdict, and at rest. The links are the truth that instances only learn by probes.

use super::{super::*, CLUSTERS, INSTANCES};
use std::fmt;

const ACTIVE: usize = 0;
const STANDBY: usize = 1;
/// No search needs so many checks of a cluster, unless they never end.
const CHECKS: u64 = 16;

/// A bit for each instance and cluster whose link has failed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Links(u8);

/// What has happened around an inquiry, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unrest {
    None,
    /// Its complaint has met work in progress.
    Before,
    /// Links have changed since its complaint.
    Since,
}

/// What follows from a view. Instances are indices of [`INSTANCES`].
pub(super) struct Summary {
    live: Vec<usize>,
    leader: Option<usize>,
    pub(super) copiers: Vec<usize>,
    /// Whether each instance leaves the lead to another.
    pub(super) gives_way: [bool; 3],
    /// By cluster.
    cut_off: [Vec<usize>; 2],
    all_miss_standby: bool,
}

impl Links {
    pub(super) const WHOLE: Self = Self(0);

    /// The instances that miss the active cluster, and those that miss the standby.
    pub(super) fn without(missing: [&str; 2]) -> Self {
        let has_failed = |bit: &usize| missing[bit % 2].contains(INSTANCES[bit / 2]);
        Self((0..6).filter(has_failed).map(|bit| 1 << bit).sum())
    }

    pub(super) fn all() -> impl Iterator<Item = Self> {
        (0..64).map(Self)
    }

    /// Whether the links of `y` and `z` are in order. Those instances begin alike, so a first change needs only these.
    pub(super) fn is_sorted(&self) -> bool {
        self.0 >> 2 & 3 <= self.0 >> 4
    }

    pub(super) fn failures(self) -> u32 {
        self.0.count_ones()
    }

    pub(super) fn reaches(self, instance: usize, cluster: usize) -> bool {
        self.0 >> (2 * instance + cluster) & 1 == 0
    }

    fn has_both(self, instance: usize) -> bool {
        self.reaches(instance, ACTIVE) && self.reaches(instance, STANDBY)
    }
}

impl fmt::Debug for Links {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missing = |cluster| {
            String::from_iter((0..3).filter(|at| !self.reaches(*at, cluster)).map(|at| INSTANCES[at]))
        };
        write!(formatter, "without({:?})", [ACTIVE, STANDBY].map(missing))
    }
}

impl Summary {
    /// Fails unless somebody copies, may lead, and keeps its clients.
    pub(super) fn of(reach: Reach<'_>) -> Result<Self, String> {
        let live = Vec::from_iter((0..3).filter(|at| reach.reports.contains_key(INSTANCES[*at])));
        let those = |is_one: &dyn Fn(&str) -> bool| {
            Vec::from_iter(live.iter().copied().filter(|at| is_one(INSTANCES[*at])))
        };
        let clusters = CLUSTERS.map(Arc::<str>::from);
        let idle = reach.idle(clusters.each_ref());
        let copiers = those(&|name| idle.iter().all(|idle| ***idle != *name));
        let gives_way = INSTANCES.map(|name| reach.has_better_leader(name, |_| true));
        let cut_off = CLUSTERS.map(|cluster| those(&|name| reach.is_cut_off(name, cluster)));
        let may_step_aside = |at: &usize| {
            cut_off.iter().any(|found| found.contains(at))
                && reach.has_substitute(INSTANCES[*at], &clusters.each_ref())
        };
        require(!copiers.is_empty(), "nobody copies")?;
        require(!live.iter().all(|at| gives_way[*at]), "nobody may lead")?;
        require(!live.iter().all(may_step_aside), "all step aside")?;
        let mut contacts = CLUSTERS.into_iter().flat_map(|cluster| reach.contacts(cluster));
        require(contacts.all(|(_, contact)| contact.asked < CHECKS), "the checks do not end")?;
        let leader = INSTANCES.into_iter().position(|name| Some(name) == reach.leader);
        let all_miss_standby = reach.count(CLUSTERS[STANDBY], true) == 0;
        Ok(Self { live, leader, copiers, gives_way, cut_off, all_miss_standby })
    }

    /// For a finding whose probes have all met the same links. So a cluster that fails for all moves no work.
    pub(super) fn check_finding(&self, links: Links, instance: usize, cluster: usize) -> Result<(), String> {
        require(
            self.truly_cut_off(links, cluster).contains(&instance),
            "an instance is wrongly found cut off",
        )
    }

    /// A standby is blamed only if it is the cause, or if nobody can copy while the active cluster serves.
    pub(super) fn check_verdict(&self, links: Links, verdict: Verdict, unrest: Unrest) -> Result<(), String> {
        let is_lost = 2 * self.reached_by(links, ACTIVE) < self.live.len();
        let able = self.able(links);
        let is_right = match verdict {
            _ if unrest == Unrest::Since => true,
            Verdict::ActiveIsLost => is_lost,
            _ if is_lost => false,
            Verdict::TooSlow => self.copiers == able,
            // Their last probes of the standby count, although they may be older than the complaint.
            Verdict::Unreachable => able.is_empty() || self.all_miss_standby,
            Verdict::WorkMoves | Verdict::Open => unrest != Unrest::None,
        };
        is_right.then_some(()).ok_or_else(|| format!("the verdict {verdict:?} is wrong"))
    }

    /// When nothing is left to do, the findings are true, and the work is where it can be done.
    pub(super) fn check_rest(&self, links: Links) -> Result<(), String> {
        let (leader, able) = (self.leader.ok_or("nobody leads at rest")?, self.able(links));
        let truth = [ACTIVE, STANDBY].map(|cluster| self.truly_cut_off(links, cluster));
        require(self.cut_off == truth, "a finding is wrong at rest")?;
        require(
            able.is_empty() || self.copiers == able,
            "the copiers are not those that reach both clusters",
        )?;
        require(self.copiers.contains(&leader), "the leader does not copy")?;
        let is_reached_by_most = |cluster: &usize| 2 * self.reached_by(links, *cluster) > self.live.len();
        let stays = 2 * self.reached_by(links, ACTIVE) >= self.live.len();
        let next_active = if stays { Some(ACTIVE) } else { Some(STANDBY).filter(is_reached_by_most) };
        require(
            next_active.is_none_or(|cluster| links.reaches(leader, cluster)),
            "the leader lacks its cluster",
        )
    }

    fn reached_by(&self, links: Links, cluster: usize) -> usize {
        self.live.iter().filter(|at| links.reaches(**at, cluster)).count()
    }

    /// The instances that could copy.
    fn able(&self, links: Links) -> Vec<usize> {
        self.live.iter().copied().filter(|at| links.has_both(*at)).collect()
    }

    fn truly_cut_off(&self, links: Links, cluster: usize) -> Vec<usize> {
        let is_reached = self.reached_by(links, cluster) > 0;
        self.live.iter().copied().filter(|at| is_reached && !links.reaches(*at, cluster)).collect()
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| otherwise.into())
}
