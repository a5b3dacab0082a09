//! The actions of an episode on the simulated servers, and their repair.

use super::{Stage, process};
use crate::{setup, sys::network};
use pointsman_control::StartError;
use pointsman_testkit::{
    partitions::{Action, Link, MEMBERS, Node},
    sites::{self, Failure, Links, Site},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// What is broken.
#[derive(Default)]
pub(super) struct Faults {
    links: BTreeMap<Link, Failure>,
    /// The members of etcd that are down.
    members: BTreeSet<u8>,
}

impl Stage {
    /// `standby`: the target of a switch, with its chain.
    pub(crate) fn act(&mut self, action: &Action, (chain, standby): (usize, &str)) -> Result<(), String> {
        self.remove_ended()?;
        match action {
            Action::Drop(links) => {
                self.faults.links.extend(links.iter().map(|link| (*link, Failure::Silence)));
            }
            Action::Reject(links) => {
                self.faults.links.extend(links.iter().map(|link| (*link, Failure::Reset)));
            }
            Action::Heal(links) => self.faults.links.retain(|link, _| !links.contains(link)),
            &Action::Pause(number) => self.machine.freeze(&process(number.into()), Duration::MAX),
            &Action::Resume(number) => self.machine.freeze(&process(number.into()), Duration::ZERO),
            &Action::Crash(number) => self.remove(number.into()),
            &Action::Terminate(number) => {
                self.instances.get(&number.into()).into_iter().for_each(|(signal, _)| signal.cancel());
            }
            &Action::Start(number) => self.supervise(number.into()).map(drop)?,
            &Action::KillEtcd(member) => {
                self.faults.members.insert(member);
                self.machine.kill(&Node::Etcd(member).to_string());
            }
            Action::StartEtcd(member) => {
                self.faults.members.take(member).into_iter().for_each(|down| self.start_member(down));
            }
            &Action::Switch(number) => self.try_switch(number.into(), chain, standby),
        }
        if matches!(
            action,
            Action::Drop(_)
                | Action::Reject(_)
                | Action::Heal(_)
                | Action::KillEtcd(_)
                | Action::StartEtcd(_)
        ) {
            self.update_network();
        }
        Ok(())
    }

    /// Repairs the network and etcd, and ends all pauses.
    pub(crate) fn repair(&mut self) {
        std::mem::take(&mut self.faults).members.into_iter().for_each(|member| self.start_member(member));
        self.update_network();
        self.instances.keys().for_each(|instance| self.machine.freeze(&process(*instance), Duration::ZERO));
    }

    /// Gives the links between three sites this state.
    pub(crate) fn set_links(&self, links: &Links) {
        let host = |node| match node {
            sites::Node::Clients(site) => format!("{site:?}"),
            sites::Node::Instance(site) => process(site.number().into()),
            sites::Node::Etcd(site) => Node::Etcd(site.number()).to_string(),
            sites::Node::Cluster(site) => Node::Cluster(site.number()).to_string(),
        };
        network::set_failures(links.failures().map(|(from, to, failure)| (host(from), host(to), failure)));
        self.etcd.set_quorum(
            Site::ALL.into_iter().filter(|site| links.has_quorum(*site)).map(Site::number).collect(),
        );
    }

    /// Starts an instance that does not run, as systemd does. Returns false if it is still shutting down.
    pub(crate) fn supervise(&mut self, instance: usize) -> Result<bool, String> {
        self.remove_ended()?;
        if !self.instances.contains_key(&instance) {
            self.start_instance(instance);
        }
        Ok(!self.instances[&instance].0.is_cancelled())
    }

    /// Stops an instance for good.
    pub(crate) fn retire(&mut self, instance: usize) -> Result<(), String> {
        self.terminate(instance).map(|()| self.remove(instance))
    }

    pub(super) fn start_member(&mut self, member: u8) {
        self.machine
            .spawn(&Node::Etcd(member).to_string(), self.etcd.clone().serve(member, setup::etcd(member)));
    }

    /// A start may fail during faults. An instance that has started may end only at its signal.
    fn remove_ended(&mut self) -> Result<(), String> {
        let ended = self
            .instances
            .iter_mut()
            .filter_map(|(instance, (_, exit))| Some((*instance, exit.try_recv().ok()?)));
        for (instance, exit) in ended.collect::<Vec<_>>() {
            self.remove(instance);
            match exit {
                Err(why) if why.is::<StartError>() => {
                    crate::log::note(&format!("i{instance} does not start: {why}"));
                }
                exit => exit.map_err(|why| format!("i{instance} has ended: {why}"))?,
            }
        }
        Ok(())
    }

    fn remove(&mut self, instance: usize) {
        self.instances.remove(&instance);
        self.machine.kill(&process(instance));
    }

    /// One further member makes a majority of three.
    fn update_network(&self) {
        let Faults { links, members } = &self.faults;
        network::set_failures(links.iter().map(|((from, to), how)| (from.to_string(), to.to_string(), *how)));
        let sends = |from, to| {
            from != to && !members.contains(&from) && !links.contains_key(&(Node::Etcd(from), Node::Etcd(to)))
        };
        self.etcd.set_quorum(
            (0..MEMBERS)
                .filter(|one| (0..MEMBERS).any(|other| sends(*one, other) && sends(other, *one)))
                .collect(),
        );
    }
}
