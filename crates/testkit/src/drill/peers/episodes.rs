//! The part `partitions`: seeded episodes on real processes.

use super::{
    network::End,
    stage::{BALANCED, LIMIT, Stage, member_host},
};
use crate::{
    drill::day::poll,
    fleet::{self, host},
    partitions::{Action, Episode, INSTANCES, Link, NEWCOMER, Node, Scene},
    process::Process,
    rng::Rng,
};
use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    process::{Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

const LATENCY: Duration = Duration::from_millis(3);
/// The last faults stay for so much longer. Default probes and a real etcd are slower than those of the simulator.
const OVERTIME: Duration = Duration::from_secs(3);
/// Seven scenes, and the three faults of [`kinds`]. Each episode adds one until all have been played.
const KINDS: usize = 10;

/// What an episode has done so far.
struct Play<'a, 'b> {
    stage: &'a mut Stage<'b>,
    standby: Node,
    dropped: BTreeSet<Link>,
    /// The instances that may have ended: those that got a signal, or have started, perhaps without etcd.
    disturbed: BTreeSet<u8>,
    terminated: BTreeSet<u32>,
    commands: Vec<Process>,
}

/// Plays so many episodes. A last switch shows that the fleet decides again.
pub(super) fn play(stage: &mut Stage<'_>, seed: u64, count: usize) -> Result<(), String> {
    let (mut rng, clusters) = (Rng::new(seed), if stage.spec.setup.is_mesh { 4 } else { 2 });
    (0..=NEWCOMER).for_each(|number| stage.add_witness(number));
    let mut covered = BTreeSet::new();
    for number in 1..=count {
        let active = stage.active(rng.below(stage.witnesses.len()))?;
        let episode = loop {
            let (episode, before) = (Episode::draw(&mut rng, clusters, active, LATENCY), covered.len());
            covered.extend(kinds(&episode, active));
            if covered.len() > before || before >= KINDS {
                break episode;
            }
        };
        eprintln!("episode {number}: {:?}; {} is active", episode.scene, Node::Cluster(active));
        let (dropped, disturbed, terminated, commands) = Default::default();
        let mut play =
            Play { stage, standby: Node::Cluster(active ^ 1), dropped, disturbed, terminated, commands };
        play.run(&episode).map_err(|why| format!("episode {number}: {why}"))?;
    }
    eprintln!("{} of {KINDS} kinds of faults: {covered:?}", covered.len());
    fleet::switch(
        stage.spec.binary,
        &[stage.instances[0].admin],
        &Node::Cluster(stage.active(0)? ^ 1).to_string(),
    )?;
    stage.wait_settled()
}

fn kinds(episode: &Episode, active: u8) -> Vec<String> {
    let faults = episode.actions.iter().filter_map(|(_, action)| match action {
        Action::Pause(_) => Some("Pause"),
        Action::Crash(_) => Some("Crash"),
        _ => None,
    });
    let faults = faults.chain(episode.cuts(active).then_some("LostCluster"));
    faults.map(str::to_owned).chain([format!("{:?}", episode.scene)]).collect()
}

impl Play<'_, '_> {
    fn run(&mut self, episode: &Episode) -> Result<(), String> {
        let begun = Instant::now();
        for (at, action) in &episode.actions {
            sleep(at.saturating_sub(begun.elapsed()));
            eprintln!("{:>8.1?}  {action}", self.stage.witnesses[0].now());
            self.apply(action)?;
        }
        sleep(episode.length.saturating_sub(begun.elapsed()) + OVERTIME);
        if episode.scene == Scene::Outage {
            self.wait_served().map_err(|why| format!("traffic has stopped without etcd: {why}"))?;
        }
        eprintln!("{:>8.1?}  Repair", self.stage.witnesses[0].now());
        self.repair().and_then(|()| self.wait_served()).map_err(|why| format!("no recovery: {why}"))
    }

    fn wait_served(&self) -> Result<(), String> {
        (0..INSTANCES).chain([BALANCED]).try_for_each(|number| self.stage.wait_served(number))
    }

    fn apply(&mut self, action: &Action) -> Result<(), String> {
        if let Action::Crash(number) | Action::Terminate(number) | Action::Start(number) = action {
            self.disturbed.insert(*number);
        }
        match action {
            // The router cannot reset connections.
            Action::Drop(links) | Action::Reject(links) => self.set_dropped(links.clone(), true)?,
            Action::Heal(links) => self.set_dropped(links.clone(), false)?,
            Action::Pause(number) => self.process(*number).pause(),
            Action::Resume(number) => self.process(*number).resume(),
            Action::Crash(number) => self.process(*number).kill(),
            Action::Terminate(number) => {
                let id = self.process(*number).id();
                self.terminated.insert(id);
                self.process(*number).terminate();
            }
            Action::Start(number) => self.stage.start_instance(*number)?,
            Action::KillEtcd(member) => self.stage.etcd[usize::from(*member)].kill(),
            Action::StartEtcd(member) => self.stage.start_member(*member)?,
            Action::Switch(number) => {
                let admin = self.stage.instances[usize::from(*number)].admin.to_string();
                let mut command = Command::new(self.stage.spec.binary);
                command.args(["switch", "--to", &self.standby.to_string(), "--admin", &admin]);
                command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
                self.commands.push(Process::spawn("switch", &mut command)?);
            }
        }
        Ok(())
    }

    fn repair(&mut self) -> Result<(), String> {
        self.set_dropped(self.dropped.iter().copied().collect(), false)?;
        self.stage.instances.iter_mut().for_each(|instance| instance.process.resume());
        self.stage.start_etcd()?;
        let terminated = self
            .stage
            .instances
            .iter_mut()
            .map(|of| &mut of.process)
            .filter(|of| self.terminated.contains(&of.id()));
        for process in terminated.chain(&mut self.commands) {
            process.wait_exit(LIMIT)?;
        }
        for &number in &self.disturbed {
            poll(LIMIT, || {
                self.stage.start_instance(number)?;
                self.stage.instances[usize::from(number)].get("/v1/status")
            })?;
        }
        self.stage.wait_settled()?;
        for mut newcomer in self.stage.instances.split_off(NEWCOMER.into()) {
            self.stage.wait_served(NEWCOMER)?;
            newcomer.process.terminate();
            newcomer.process.wait_exit(LIMIT)?;
            fleet::kill_and_check(&mut newcomer).map_or(Ok(()), Err)?;
        }
        self.stage.wait_settled()
    }

    fn set_dropped(&mut self, mut links: Vec<Link>, is_dropped: bool) -> Result<(), String> {
        links.retain(|link| if is_dropped { self.dropped.insert(*link) } else { self.dropped.remove(link) });
        let pairs: Vec<_> = links.into_iter().map(|(from, to)| (self.end(from), self.end(to))).collect();
        self.stage.network.set_dropped(&pairs, is_dropped)
    }

    fn end(&self, node: Node) -> End {
        match node {
            Node::Instance(number) => (host(number), None),
            Node::Etcd(member) => (member_host(member), None),
            Node::Cluster(number) => {
                (Ipv4Addr::LOCALHOST, Some(self.stage.clusters[usize::from(number)].addresses()[0].port()))
            }
        }
    }

    fn process(&mut self, number: u8) -> &mut Process {
        &mut self.stage.instances[usize::from(number)].process
    }
}
