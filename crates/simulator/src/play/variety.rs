//! What the [variety](crate::variety) of a day adds to its start and to each step.

use super::Play;
use crate::{
    applications::{IDLE_TOPIC, Topic},
    change::{At, Change, SHORT},
    known,
    plan::{Ending, Event, Step},
    setup::Synchronous,
    stage::Stage,
    sys::clock::{self, Clocks},
    variety::Idle,
};
use pointsman_testkit::{
    rng::Rng,
    sites::{self, Node, written::Written},
};

impl Play {
    /// Before the instances start.
    pub(super) fn prepare_variety(&mut self, steps: &[Step]) -> Result<(), String> {
        let may_return = steps.iter().filter(|step| matches!(step.event, Event::Outgrow { .. })).count() > 1;
        if may_return && known::avoids("switch-points-fail-over-and-back") {
            // An idle partition cannot outgrow its log on the former cluster.
            self.stage.setup.variety.idle.iter_mut().for_each(|kinds| *kinds = [Idle::Never; 2]);
        }
        let has = |change| steps.iter().any(|step| step.event == Event::World(change));
        let expires = has(Change::Retention(At::Active, SHORT)) || has(Change::Defaults(SHORT));
        let deletions = [
            Change::DeleteRecords(At::Standby),
            Change::Retention(At::Standby, SHORT),
            Change::StandbyDefault,
        ];
        if expires && deletions.into_iter().any(has) && known::avoids("deleted-copies-and-a-fast-clock") {
            self.stage.setup.variety.clocks = Clocks::default();
        }
        let variety = self.stage.setup.variety;
        // The status gives the time of a failback by the clock of the leader, and does not say who that was.
        clock::set(Clocks { instances_agree: self.stage.setup.fails_back, ..variety.clocks });
        self.applications.hand_over(variety.skews_ms[0]);
        if variety.idle.is_some() {
            self.stage.create_topic(self.stage.setup.chains.len() - 1, IDLE_TOPIC, 2, false)?;
            self.idle = Some(self.applications.add_topic(IDLE_TOPIC, 2, false));
        }
        Ok(())
    }

    /// After the usual applications have started.
    pub(super) fn start_variety(&mut self, steps: &[Step]) {
        let has_table = self.followed.iter().any(|topic| topic.is_table);
        if self.stage.setup.variety.has_handovers() && self.prices.is_table && !has_table {
            self.open(&self.prices.clone());
            self.followed.insert(0, self.prices.clone());
        }
        if let Some(topic) = self.idle.clone() {
            self.write_idle(Idle::AtStart);
            self.applications.start_reader(&mut self.stage.machine, &topic, 1);
            self.start_end_readers(&topic);
        }
        // They know no leader epochs, so they skip records after an unclean election, as they do without Pointsman.
        let has_election = steps.iter().any(|step| {
            matches!(step.event, Event::World(Change::UncleanElection(At::Active) | Change::DeepElection))
        });
        if !has_election {
            self.start_end_readers(&self.followed[0].clone());
        }
    }

    pub(super) fn begin_step(&mut self, step: &Step) {
        self.is_disturbed |= !keeps_ceilings(step);
        if self.is_disturbed && self.may_leave_records(step.event) {
            self.applications.expect_gap();
        }
    }

    pub(super) fn end_step(&mut self, step: &Step) {
        if self.may_fail_over(step.event) {
            self.write_idle(Idle::AfterFailover);
        }
        if self.may_fail_over(step.event) || matches!(step.event, Event::Switch { .. }) {
            self.hand_over();
        }
    }

    /// Only a copy keeps the offsets that they store readable through an outage.
    fn start_end_readers(&mut self, topic: &Topic) {
        let Stage { machine, rng, setup, .. } = &mut self.stage;
        for kind in setup.variety.end_readers.into_iter().flatten().filter(|_| setup.is_replicated) {
            self.applications.start_end_reader(machine, topic, kind, Rng::new(rng.bits()));
        }
    }

    /// Gives their records to the partitions of this kind that have none.
    fn write_idle(&mut self, when: Idle) {
        let Some((topic, kinds)) = self.idle.as_ref().zip(self.stage.setup.variety.idle.as_mut()) else {
            return;
        };
        for (kind, partition) in kinds.iter_mut().zip(0..).filter(|(kind, _)| **kind == when) {
            self.applications.write_once(&mut self.stage.machine, topic, partition);
            *kind = Idle::Never;
        }
    }

    /// The other producer of each writer takes over. That of the table begins with the keys whose last value has no copy.
    fn hand_over(&self) {
        let (variety, former) = (self.stage.setup.variety, self.applications.skew_ms());
        let Some(next) = variety.skews_ms.into_iter().find(|skew| *skew != former) else { return };
        self.applications.hand_over(next);
        self.applications.rewrite_uncopied(&self.prices);
    }

    /// Whether an event may have a failover that leaves acknowledged records without a copy.
    fn may_leave_records(&self, event: Event) -> bool {
        let setup = &self.stage.setup;
        let destroys = |scene: Written| scene.iter().any(|(change, _)| *change == sites::Change::Destroy);
        // The operator forces it if a cut has taken the standby out of sync.
        let may_be_forced = matches!(event, Event::Scene(scene) if destroys(scene))
            && cuts(event, |node| matches!(node, Node::Cluster(_)));
        let is_clean = setup.synchronous == Some(Synchronous::Clean) && !may_be_forced;
        setup.is_replicated && !is_clean && self.may_fail_over(event)
    }

    fn may_fail_over(&self, event: Event) -> bool {
        match event {
            Event::LoseStandby { .. } => self.stage.setup.shares_clusters(),
            Event::Switch { .. }
            | Event::Return
            | Event::Migrate
            | Event::Reset
            | Event::Replicate
            | Event::Exclude => false,
            _ => !leaves_groups_alone(event),
        }
    }
}

/// Whether all instances live on and read all ends, so that a failover knows which offsets clients have seen.
fn keeps_ceilings(step: &Step) -> bool {
    step.fault.is_none()
        && match step.event {
            Event::Lose { ending, .. } => !matches!(ending, Ending::Overslept | Ending::SilentSite),
            Event::Quiet | Event::Switch { .. } | Event::Return | Event::LoseStandby { .. } => true,
            _ => false,
        }
}

fn leaves_groups_alone(event: Event) -> bool {
    matches!(
        event,
        Event::Quiet
            | Event::Create
            | Event::Join
            | Event::Grow
            | Event::Outgrow { .. }
            | Event::Sleep(..)
            | Event::World(_)
    )
}

/// Whether an event cuts a link of such a node.
fn cuts(event: Event, is_meant: impl Fn(Node) -> bool) -> bool {
    let Event::Scene(scene) = event else { return false };
    scene.iter().any(|(change, _)| match change {
        sites::Change::Cut(cut) => cut.from.iter().chain(cut.to.iter()).any(&is_meant),
        sites::Change::Destroy | sites::Change::Heal => false,
    })
}
