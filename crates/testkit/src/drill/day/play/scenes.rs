//! A scene on three sites: its cuts, what stops meanwhile, and the repair.

use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use super::super::cuts::{Cuts, Trouble};
use super::{Instance, Play, Process, Rng, poll};
use crate::judge::promises::{Event, SERVED_WITHIN};
use crate::sites::{Change, Cut, Links, Node, Site};

/// How often a scene asks for the moves of the chain.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often it reads both clusters.
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// Trouble comes within this time after a cut, while Pointsman reacts to that.
const STRIKES_WITHIN_MS: usize = 12_000;

/// What the faults of a scene have left to repair.
#[derive(Default)]
struct Damage {
    /// The index of the destroyed cluster.
    destroyed: Option<usize>,
    /// The index of the instance that is killed or paused.
    stopped: Option<usize>,
    /// A command for a switch, and when it began.
    command: Option<(Process, Duration)>,
}

impl Play<'_> {
    /// The links are whole afterwards, also after an error.
    pub(super) fn play_scene(&mut self, cuts: Cuts) -> Result<(), String> {
        self.stage.wait_following()?;
        let mut damage = Damage::default();
        let played = self.play_changes(cuts, &mut damage);
        if played.is_err() {
            self.heal(&mut damage).unwrap_or_else(|why| self.journal.note(&why));
        }
        played.and_then(|()| self.stage.wait_complete())
    }

    fn play_changes(&mut self, cuts: Cuts, damage: &mut Damage) -> Result<(), String> {
        let mut rng = Rng::new(self.history.seed.wrapping_mul(1000).wrapping_add(self.step as u64));
        let scene = cuts.scene(&mut rng);
        let last_cut = scene.iter().rposition(|(change, _)| matches!(change, Change::Cut(_)));
        self.note_moves();
        let (written_for, mut moves) = (self.active_site(), self.count_moves());
        for (at, (change, pause)) in scene.into_iter().enumerate() {
            match change {
                Change::Cut(cut) => self.cut(cut.for_active(written_for))?,
                Change::Destroy if self.count_moves() == moves => damage.destroyed = Some(self.destroy()?),
                Change::Destroy => self.journal.note("the chain has moved, so no cluster is destroyed"),
                Change::Heal => {
                    self.heal(damage)?;
                    moves = self.count_moves();
                }
            }
            let end = self.journal.clock.now() + pause;
            if let Cuts::With(trouble) = cuts
                && Some(at) == last_cut
            {
                let lead = rng.ms(0, STRIKES_WITHIN_MS).min(pause);
                self.watch(self.journal.clock.now() + lead, damage)?;
                self.strike(trouble, damage)?;
            }
            self.watch(end, damage)?;
        }
        Ok(())
    }

    fn cut(&mut self, cut: Cut) -> Result<(), String> {
        let way = if cut.is_one_way { "->" } else { "<->" };
        self.journal.note(&format!("{:?}: {:?} {way} {:?}", cut.failure, cut.from, cut.to));
        self.history.links.cut(cut);
        self.set_links()
    }

    fn set_links(&mut self) -> Result<(), String> {
        self.stage.set_links(&self.history.links)?;
        self.note_links();
        Ok(())
    }

    /// Returns the index of the cluster. Its disks are emptied when it is replaced.
    fn destroy(&mut self) -> Result<usize, String> {
        let site = self.active_site();
        let index = usize::from(site.number());
        self.note_announcements();
        self.sample_copies(self.journal.clock.now())?;
        self.note_destruction();
        self.stage.chains[0][index].kill(&Vec::from_iter(0..self.options.brokers));
        self.note_missing(Node::Cluster(site), true);
        self.journal.note(&format!("{} is destroyed", self.stage.chains[0][index].name()));
        Ok(index)
    }

    fn strike(&mut self, trouble: Trouble, damage: &mut Damage) -> Result<(), String> {
        let (chosen, now) = (self.stage.chosen, self.journal.clock.now());
        let site = Site::ALL[chosen];
        self.journal.note(&format!("{trouble:?} in {site:?}"));
        match trouble {
            Trouble::KillInstance | Trouble::PauseInstance => {
                let stop = if trouble == Trouble::KillInstance { Process::kill } else { Process::pause };
                stop(&mut self.instance().process);
                damage.stopped = Some(chosen);
                self.note_missing(Node::Instance(site), true);
            }
            Trouble::KillMember => {
                self.stage.etcd[chosen].kill();
                self.note_missing(Node::Etcd(site), true);
            }
            Trouble::Switch => {
                let standby = &self.stage.chains[0][usize::from(self.active_site().opposite().number())];
                let line = format!("switch --to {}", standby.name());
                let mut command = self.stage.command_at(chosen, &line);
                command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
                damage.command = Some((Process::spawn(&line, &mut command)?, now));
            }
        }
        Ok(())
    }

    /// Gathers evidence until a time.
    fn watch(&mut self, end: Duration, damage: &mut Damage) -> Result<(), String> {
        let clock = self.journal.clock;
        while clock.now() < end {
            let moved = self.note_moves();
            let sampled = self.applications.copies.last().map_or(Duration::ZERO, |copied| copied.at);
            let due = moved
                .filter(|at| *at > sampled)
                .or_else(|| Some(clock.now()).filter(|now| *now >= sampled + SAMPLE_EVERY));
            if let Some(at) = due.filter(|_| damage.destroyed.is_none()) {
                self.sample_copies(at)?;
            }
            if let Some((_, since)) = damage.command.take_if(|(process, _)| !process.is_alive()) {
                self.note(Event::Switch, None, since..clock.now(), None);
            }
            sleep(LOOK_EVERY.min(end.saturating_sub(clock.now())));
        }
        Ok(())
    }

    fn heal(&mut self, damage: &mut Damage) -> Result<(), String> {
        self.journal.note("all links are whole");
        self.history.links = Links::default();
        self.set_links()?;
        self.stage.start_etcd()?;
        Site::ALL.into_iter().for_each(|site| self.note_missing(Node::Etcd(site), false));
        if let Some(index) = damage.stopped.take() {
            self.stage.chosen = index;
            self.instance().process.resume();
            if !self.instance().process.is_alive() {
                self.stage.launch(Instance::restart)?;
            }
            self.note_missing(Node::Instance(Site::ALL[index]), false);
        }
        if let Some((mut process, since)) = damage.command.take() {
            process.wait_exit(self.options.patience)?;
            self.note(Event::Switch, None, since..self.journal.clock.now(), None);
        }
        damage.destroyed.take().map_or(Ok(()), |index| self.replace(index))
    }

    /// A standby that is not in sync does not take over, so the operator forces it to. The judge reports the wait if it had to be in sync.
    fn replace(&mut self, index: usize) -> Result<(), String> {
        let has_left = |play: &mut Self| {
            play.note_moves();
            let has_left = play.active_site() != Site::ALL[index];
            has_left.then_some(()).ok_or_else(|| "the destroyed cluster is still active".to_owned())
        };
        if poll(2 * SERVED_WITHIN, || has_left(self)).is_err() {
            self.journal.note("no failover: the operator forces one");
            self.history.is_forcing = true;
            let line = format!("switch --to {} --force", self.stage.chains[0][1 - index].name());
            let forced =
                self.stage.command(&line).and_then(|()| poll(self.options.patience, || has_left(self)));
            self.history.is_forcing = false;
            forced?;
        }
        let cluster = &mut self.stage.chains[0][index];
        cluster.replace()?;
        cluster.wait_ready()?;
        cluster.add_user()?;
        self.journal.note(&format!("an empty cluster replaces {}", cluster.name()));
        self.note_missing(Node::Cluster(Site::ALL[index]), false);
        Ok(())
    }
}
