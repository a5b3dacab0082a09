//! What the judge learns on three sites: the links at each time, the moves of the chain, and what both clusters hold.
//!
//! On a day without sites nothing is noted.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use serde::Deserialize;

use super::super::applications::DELAY;
use super::super::chain_status;
use super::Play;
use crate::judge::{Announcement, Cause, Copied, Move, Network};
use crate::sites::{Links, Node, Site};

/// The present state of the sites.
#[derive(Default)]
pub(super) struct History {
    /// The day's. With the number of its event it gives a scene.
    pub(super) seed: u64,
    /// As the cuts have left them.
    pub(super) links: Links,
    /// Whether a command that moves the chain now has `--force`.
    pub(super) is_forcing: bool,
    /// The nodes that are killed or paused.
    missing: BTreeSet<Node>,
    /// The number of entries in the history of switches that have been read.
    switches: usize,
}

/// A part of a chain's status.
#[derive(Deserialize)]
struct Switches {
    switches_total: usize,
    /// The newest first.
    switches: Vec<Switch>,
}

#[derive(Deserialize)]
struct Switch {
    at_ms: u64,
    to: Option<String>,
    cause: String,
    reason: String,
}

impl Play<'_> {
    /// Begins when the standby has caught up.
    pub(super) fn begin_history(&mut self, seed: u64) -> Result<(), String> {
        if !self.setup.has_sites {
            return Ok(());
        }
        self.stage.wait_following()?;
        let refuses = self.options.keys.iter().any(|(_, value)| value.contains("without_standby: refuse"));
        self.applications.network = Some(Network::new(self.mode(), refuses, self.journal.clock.now()));
        self.history.seed = seed;
        self.note_moves();
        Ok(())
    }

    pub(super) fn note_links(&mut self) {
        let links = self.history.missing.iter().copied().fold(self.history.links.clone(), Links::without);
        if let Some(network) = &mut self.applications.network {
            network.changes.push((self.journal.clock.now(), links));
        }
    }

    pub(super) fn note_missing(&mut self, node: Node, is_missing: bool) {
        let missing = &mut self.history.missing;
        let has_changed = if is_missing { missing.insert(node) } else { missing.remove(&node) };
        if has_changed {
            self.note_links();
        }
    }

    pub(super) fn note_destruction(&mut self) {
        if let Some(network) = &mut self.applications.network {
            network.destructions.push(self.journal.clock.now());
        }
    }

    /// Reads the new entries of the history of switches, which only date the moves. Returns when the last new one began.
    pub(super) fn note_moves(&mut self) -> Option<Duration> {
        self.applications.network.as_ref()?;
        let read = |status| Switches::deserialize(chain_status(&status, 0)).ok();
        let mut views = Vec::from_iter(self.ask_all("/v1/status").into_iter().flatten().filter_map(read));
        // A leader that is cut off may list a switch that etcd never gets. So two instances have to know of it.
        views.sort_by_key(|view| view.switches_total);
        let view = views.into_iter().nth_back(1)?;
        let new = view.switches_total.checked_sub(self.history.switches)?;
        self.history.switches = view.switches_total;
        view.switches.iter().take(new).rev().filter_map(|switch| self.note_move(switch)).max()
    }

    fn note_move(&mut self, switch: &Switch) -> Option<Duration> {
        let at = self.journal.clock.at(switch.at_ms * 1_000_000);
        let to = switch.to.as_deref().unwrap_or("none");
        self.journal.note(&format!("at {at:.1?} the active cluster became {to}: {}", switch.reason));
        if to != self.stage.chains[0][usize::from(self.active_site().opposite().number())].name() {
            return None;
        }
        let cause = match &*switch.cause {
            "quorum_lost" | "quorum_back" => Cause::Failover,
            _ if self.history.is_forcing => Cause::Force,
            "command" => Cause::Command,
            _ => Cause::Failover,
        };
        // The entry has the time of the decision, and the instances follow it.
        self.applications.network.as_mut()?.moves.push(Move { time: at..at + DELAY, cause });
        Some(at)
    }

    pub(super) fn count_moves(&self) -> usize {
        self.applications.network.as_ref().map_or(0, |network| network.moves.len())
    }

    /// As far as the moves have been noted.
    pub(super) fn active_site(&self) -> Site {
        self.applications.network.as_ref().map_or(Site::A, |network| network.active(Duration::MAX))
    }

    /// Notes the records that both clusters hold, whichever is active. What one lacks now, it has lacked `at` that time.
    pub(super) fn sample_copies(&mut self, at: Duration) -> Result<(), String> {
        let mut held = Vec::<HashSet<String>>::new();
        for index in 0..self.stage.chains[0].len() {
            held.push(self.inventory(self.stage.chains[0][index].bootstrap())?.into_iter().collect());
        }
        self.applications.copies.push(Copied::new(at, &held[0] & &held[1]));
        Ok(())
    }

    /// Notes for each topic how much the instances call uncopied.
    pub(super) fn note_announcements(&mut self) {
        let (at, reports) = (self.journal.clock.now(), self.ask_all("/v1/virtual-clusters/main/replication"));
        self.applications.announce(|name| {
            let lag = |report: &Option<serde_json::Value>| {
                let topics = report.as_ref()?["standbys"][0]["topics"].as_array()?;
                let copy = topics.iter().find(|copy| copy["topic"] == name)?;
                copy["lag_records"].as_u64().filter(|_| copy["verdict"] != "unknown")
            };
            Announcement::of(at, &Vec::from_iter(reports.iter().map(lag)))
        });
    }

    /// The answer of each instance that runs.
    fn ask_all(&self, path: &str) -> Vec<Option<serde_json::Value>> {
        let instances = Site::ALL.into_iter().zip(&self.stage.instances);
        let running = instances.filter(|(site, _)| !self.history.missing.contains(&Node::Instance(*site)));
        running.map(|(_, instance)| instance.get(path).ok()).collect()
    }
}
