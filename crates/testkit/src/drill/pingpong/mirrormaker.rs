//! One move to a secondary that MirrorMaker 2 fills. With identical topic names it can copy in one direction only.

use std::collections::HashSet;
use std::fs::File;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use serde::Serialize;

use super::super::Options as Base;
use super::super::bench::{Bench, now_ns};
use super::super::proxy::Proxy;
use super::run::{self, Ended, TOPIC};
use super::{Move, Options};
use crate::cache;
use crate::log::ClusterLog;
use crate::process::{Process, wait_for};

const START_LIMIT: Duration = Duration::from_secs(240);
/// Clients commit every 5 s. Then MirrorMaker has to find their groups, and to sync the commits.
const SYNC: Duration = Duration::from_secs(25);

/// The whole drill.
#[derive(Debug, Serialize)]
pub(super) struct Summary {
    /// Acknowledged records that the secondary does not have.
    uncopied: usize,
    consumers: Vec<Consumer>,
}

#[derive(Debug, Serialize)]
struct Consumer {
    client: String,
    /// Records that it got before the move.
    before: usize,
    /// Those of them that came again.
    again: usize,
    /// Acknowledged records of the secondary that it never got.
    skipped: usize,
    /// Whether the producer of its library went on.
    recovered: bool,
}

pub(super) fn run(bench: &mut Bench, base: &Base, options: &Options, how: Move) -> Result<Summary, String> {
    run::create_topics(bench)?;
    let _mirrormaker = start(bench)?;
    let proxy = Proxy::start(base, bench, 0)?;
    let clients = run::start_clients(bench, &proxy.bootstrap(&bench.place, &bench.primary), options)?;
    run::wait_steady(&clients)?;
    let steady_at = now_ns();
    wait_for(START_LIMIT, || {
        sleep(Duration::from_secs(1));
        let ends = bench.kafka.admin()?.end_offsets(&bench.secondary.bootstrap(), TOPIC)?;
        if ends.contains(&0) { Err("nothing is copied: see mirrormaker.log".to_owned()) } else { Ok(()) }
    })?;
    sleep(SYNC);
    let moved_at = now_ns();
    match how {
        Move::Planned => bench.place.switch("secondary")?,
        Move::Failover => bench.primary.kill(&Vec::from_iter(0..options.brokers)),
    }
    // Members learn of the move by a heartbeat.
    sleep(options.observe / 2);
    let observed_at = now_ns();
    let _ = wait_for(options.observe, || {
        clients.iter().try_for_each(|client| run::recovered(client, observed_at))
    });
    let ends = run::finish(clients);
    run::write_events(bench, &moved_at, &ends)?;
    let log = ClusterLog::read(&bench.kafka, &bench.secondary, TOPIC)?;
    let acks = ends.iter().flat_map(|end| &end.producer.acks).filter(|ack| ack.at >= steady_at);
    let (copied, uncopied): (Vec<_>, Vec<_>) =
        acks.map(|ack| &ack.value).partition(|value| log.copies(value) > 0);
    let consumer = |end: &Ended| {
        let got = |early| end.consumer.consumed.iter().filter(move |record| (record.at < moved_at) == early);
        let [before, after] =
            [true, false].map(|early| got(early).map(|record| &record.value).collect::<HashSet<_>>());
        Consumer {
            client: end.consumer.client.clone(),
            before: before.len(),
            again: before.intersection(&after).count(),
            skipped: copied
                .iter()
                .filter(|value| !before.contains(*value) && !after.contains(*value))
                .count(),
            recovered: run::is_back(&end.producer, end.closed, observed_at),
        }
    };
    Ok(Summary { uncopied: uncopied.len(), consumers: ends.iter().map(consumer).collect() })
}

fn start(bench: &Bench) -> Result<Process, String> {
    let (primary, secondary) = (bench.primary.bootstrap(), bench.secondary.bootstrap());
    let own = [
        "checkpoints.topic",
        "heartbeats.topic",
        "offset-syncs.topic",
        "offset.storage",
        "status.storage",
        "config.storage",
    ];
    let own =
        own.map(|topic| format!("{topic}.replication.factor={}\n", bench.secondary.size().min(3))).concat();
    let often = ["refresh.groups", "emit.checkpoints", "sync.group.offsets"]
        .map(|job| format!("{job}.interval.seconds=2\n"))
        .concat();
    let text = format!(
        "clusters=a,b\na.bootstrap.servers={primary}\nb.bootstrap.servers={secondary}\na->b.enabled=true\ntopics={TOPIC}\n\
         replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy\nsync.group.offsets.enabled=true\n\
         emit.heartbeats.enabled=false\nsync.topic.acls.enabled=false\noffset.lag.max=10\nb.plugin.discovery=service_load\n\
         offset.storage.partitions=1\nstatus.storage.partitions=1\n{own}{often}"
    );
    let (config, log) =
        (bench.place.dir.join("mirrormaker.properties"), bench.place.dir.join("mirrormaker.log"));
    cache::write(&config, &text)?;
    let output = File::create(&log).and_then(|file| Ok((file.try_clone()?, file)));
    let (output, errors) = output.map_err(|e| format!("{}: {e}", log.display()))?;
    let mut command = bench.kafka.tool("org.apache.kafka.connect.mirror.MirrorMaker");
    Process::spawn("MirrorMaker", command.arg(&config).stdin(Stdio::null()).stdout(output).stderr(errors))
}

impl Summary {
    /// Whether every promise held; an error names those that did not.
    pub(super) fn verdict(&self, how: Move) -> Result<(), String> {
        let is_lossy = how == Move::Planned && self.uncopied > 0;
        let mut broken = Vec::from_iter(is_lossy.then(|| format!("{} records not copied", self.uncopied)));
        for c in &self.consumers {
            let faults = [
                (c.skipped > 0, "copied records skipped"),
                (c.again >= c.before, "not resumed at a synced offset"),
                (!c.recovered, "not every partition came back"),
            ];
            broken
                .extend(faults.iter().filter(|(is, _)| *is).map(|(_, what)| format!("{}: {what}", c.client)));
        }
        if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
    }

    /// In Markdown.
    pub(super) fn table(&self) -> String {
        let row = |c: &Consumer| format!("| {} | {} | {} | {} |", c.client, c.before, c.again, c.skipped);
        format!(
            "{} acknowledged records were not copied\n\n| consumer | read before the move | read again | skipped |\n| --- | --- | --- | --- |\n{}",
            self.uncopied,
            self.consumers.iter().map(row).collect::<Vec<_>>().join("\n")
        )
    }
}
