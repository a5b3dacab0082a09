//! Groups read all topics while their members join and leave. In the middle they rest, and one cluster is killed under load.

use std::{collections::HashSet, fs, ops::Range, path::PathBuf, thread, time::Duration};

use super::super::bench::now_ns;
use super::groups::{Kind, Ownership, Protocol};
use super::stage::{CLUSTERS, PARTITIONS, STANDBY, Stage, TOPICS, acknowledged, consumed, errors, unread};
use super::{LIMIT, Options, print};
use crate::clients::{ClientKind, Driver, Mode, install};
use crate::process::wait_for;

/// A group is stable after so long without a change: two heartbeats of a classic member.
const STABLE_NS: u64 = 6_000_000_000;

/// Gaps between acknowledgements are compared over this time, with and without a failover. Groups rejoin within it.
const GAP_WINDOW: Duration = Duration::from_secs(8);

struct Run {
    /// By topic.
    producers: Vec<Driver>,
    groups: Vec<(&'static Kind, Driver)>,
    /// Producers that write to the other chains' clusters without Pointsman. Their gaps are those of the machine and the brokers.
    direct: Vec<Driver>,
    churn_file: PathBuf,
    failing: usize,
}

/// Returns the promises that did not hold.
pub(super) fn run(stage: &mut Stage, options: &Options) -> Result<Vec<String>, String> {
    let run = Run::start(stage, options)?;
    run.wait_read(&run.acknowledged_after_load()?.concat())?;
    run.churn(options.lasting / 2)?;
    run.wait_read(&run.acknowledged_after_load()?.concat())?;

    eprintln!("killing {}", CLUSTERS[options.failing]);
    let killed = now_ns();
    stage.clusters[options.failing].kill(&(0..options.brokers).collect::<Vec<_>>());
    let dead = now_ns();
    let after_kill = killed..idle().end;
    run.wait_read(&run.readable(stage, dead)?.0)?;
    run.wait_stable()?;
    let failover = killed..now_ns();
    let calm = idle();

    run.churn(options.lasting / 2)?;
    let (readable, on_killed) = run.readable(stage, dead)?;
    // The table counts what is missing.
    let _ = run.wait_read(&readable);
    print(
        "| group | restarts | acknowledged | skipped | stranded | duplicates | two owners | other chains' partitions released | errors |",
    )?;
    print(&format!("|{}", " --- |".repeat(9)))?;
    let mut faults: Vec<String> = run.producers.iter().flat_map(|producer| producer.look(errors)).collect();
    for (kind, group) in &run.groups {
        faults.extend(run.judge(kind, group, [&readable, &on_killed], &failover)?);
    }
    let windows = [after_kill, calm];
    let [during, without] = windows.each_ref().map(|time| longest_gap_ms(run.other_producers(), time));
    let [direct_during, direct_without] = windows.each_ref().map(|time| longest_gap_ms(&run.direct, time));
    print(&format!(
        "Longest gap between acknowledgements on other chains: {during} ms in the failover, {without} ms without one. \
         Directly on their clusters: {direct_during} and {direct_without} ms."
    ))?;
    if let Some(percent) = options.gap.filter(|percent| during * 100 > without * *percent as u64) {
        faults.push(format!("the gap of {during} ms is more than {percent} % of {without} ms"));
    }
    Ok(faults)
}

/// Lets [`GAP_WINDOW`] pass. The drill does nothing meanwhile, because reading logs and events would take CPU time from the brokers.
fn idle() -> Range<u64> {
    let begun = now_ns();
    thread::sleep(GAP_WINDOW);
    begun..now_ns()
}

impl Run {
    fn start(stage: &Stage, options: &Options) -> Result<Self, String> {
        let (program, churn_file) = (install(ClientKind::Franz)?, stage.place.dir.join("churn"));
        let groups = options.groups.iter().map(|kind| Ok((*kind, kind.start(stage, &churn_file)?)));
        let groups = groups.collect::<Result<_, String>>()?;
        let producers = TOPICS.iter().map(|(topic, _)| stage.driver(&program, Mode::Produce, "load", topic));
        let others = (0..STANDBY).filter(|cluster| *cluster != options.failing);
        Ok(Self {
            direct: others
                .map(|cluster| stage.direct_producer(&program, cluster))
                .collect::<Result<_, _>>()?,
            producers: producers.collect::<Result<_, _>>()?,
            groups,
            churn_file,
            failing: options.failing,
        })
    }

    /// All acknowledged values by topic, once each partition has got further ones.
    fn acknowledged_after_load(&self) -> Result<Vec<Vec<String>>, String> {
        let since = now_ns();
        let values = |producer: &Driver| {
            producer.wait(LIMIT, |events| {
                super::super::clients::partitions_since(events, since).len() == PARTITIONS as usize
            })?;
            Ok(acknowledged(producer).into_iter().map(|(_, value)| value).collect())
        };
        self.producers.iter().map(values).collect()
    }

    /// The acknowledged values that groups can read, and those that the cluster took before it was `dead`.
    fn readable(&self, stage: &Stage, dead: u64) -> Result<(Vec<String>, Vec<String>), String> {
        // A response may reach its application a little later.
        const IN_FLIGHT_NS: u64 = 2_000_000_000;
        self.acknowledged_after_load()?;
        let (mut readable, mut on_killed) = (Vec::new(), Vec::new());
        for ((topic, chain), producer) in TOPICS.iter().zip(&self.producers) {
            let acks = acknowledged(producer);
            let standby = (*chain == self.failing).then(|| stage.log(STANDBY, topic)).transpose()?;
            for (at, value) in acks {
                let is_on_killed =
                    at < dead + IN_FLIGHT_NS && standby.as_ref().is_some_and(|log| !log.contains(&value));
                if is_on_killed { &mut on_killed } else { &mut readable }.push(value);
            }
        }
        Ok((readable, on_killed))
    }

    fn wait_read(&self, values: &[String]) -> Result<(), String> {
        self.wait_all(|group| match &group.look(|events| unread(events, values))[..] {
            [] => Ok(()),
            missing => Err(format!("{} records are unread, first {}", missing.len(), missing[0])),
        })
    }

    fn wait_stable(&self) -> Result<(), String> {
        self.wait_all(|group| {
            let now = group.look(Ownership::of);
            let is_stable = now.is_complete() && now.last_change + STABLE_NS < now_ns();
            if is_stable { Ok(()) } else { Err(format!("not stable: {:?}", now.owners)) }
        })
    }

    fn wait_all(&self, check: impl Fn(&Driver) -> Result<(), String>) -> Result<(), String> {
        self.groups.iter().try_for_each(|(kind, group)| {
            wait_for(LIMIT, || check(group)).map_err(|why| {
                format!(
                    "{}: {why}; last error: {:?}\n{}",
                    kind.name,
                    group.look(errors).pop(),
                    group.log_tail(10)
                )
            })
        })
    }

    fn churn(&self, lasting: Duration) -> Result<(), String> {
        eprintln!("members join and leave for {lasting:?}");
        let failed = |e| format!("{}: {e}", self.churn_file.display());
        fs::write(&self.churn_file, "").map_err(failed)?;
        thread::sleep(lasting);
        fs::remove_file(&self.churn_file).map_err(failed)?;
        self.wait_stable()
    }

    /// Prints the row of a group, and returns its faults.
    fn judge(
        &self,
        kind: &Kind,
        group: &Driver,
        [readable, on_killed]: [&[String]; 2],
        failover: &Range<u64>,
    ) -> Result<Vec<String>, String> {
        let events = group.look(<[_]>::to_vec);
        let (ownership, errors) = (Ownership::of(&events), errors(&events));
        let [skipped, stranded] = [readable, on_killed].map(|values| unread(&events, values));
        let duplicates = consumed(&events).count() - consumed(&events).collect::<HashSet<_>>().len();
        let chain = |partition: &str| {
            TOPICS.iter().find(|(topic, _)| partition.starts_with(topic)).map(|(_, chain)| *chain)
        };
        let released = ownership
            .releases
            .iter()
            .filter(|(at, p)| failover.contains(at) && chain(p) != Some(self.failing));
        let mut released: Vec<String> = released.map(|(_, partition)| partition.clone()).collect();
        let counts = [
            ownership.restarts,
            readable.len() + on_killed.len(),
            skipped.len(),
            stranded.len(),
            duplicates,
            ownership.overlaps.len(),
            released.len(),
            errors.len(),
        ];
        print(&format!("| {} | {} |", kind.name, counts.map(|count| count.to_string()).join(" | ")))?;
        let mut overlaps = ownership.overlaps;
        if matches!(kind.protocol, Protocol::Classic(_)) {
            // All members rejoin. A new coordinator does not wait for those that have not noticed yet, as without a mesh.
            released.clear();
            overlaps.retain(|(at, _)| self.failing != 0 || !failover.contains(at));
        }
        let faults = [
            ("records skipped", skipped),
            ("partitions with two owners", overlaps.into_iter().map(|(_, partition)| partition).collect()),
            ("partitions of other chains released in the failover", released),
            (
                "partitions without a route assigned",
                ownership.owners.into_keys().filter(|p| chain(p).is_none()).collect(),
            ),
            ("application errors", errors),
        ];
        let words = |(what, all): &(&str, Vec<String>)| {
            Some(format!("{}: {} {what}, first {}", kind.name, all.len(), all.first()?))
        };
        Ok(faults.iter().filter_map(words).collect())
    }

    /// The producers whose chains do not fail.
    fn other_producers(&self) -> impl Iterator<Item = &Driver> {
        let others = TOPICS.iter().zip(&self.producers).filter(|((_, chain), _)| *chain != self.failing);
        others.map(|(_, producer)| producer)
    }
}

fn longest_gap_ms<'a>(producers: impl IntoIterator<Item = &'a Driver>, time: &Range<u64>) -> u64 {
    let longest = producers.into_iter().filter_map(|producer| {
        let acks = acknowledged(producer);
        let within = acks.windows(2).filter(|pair| time.contains(&pair[1].0));
        within.map(|pair| pair[1].0.saturating_sub(pair[0].0)).max()
    });
    longest.max().unwrap_or(0) / 1_000_000
}
