//! Groups read all topics while their members join and leave. In the middle they rest, and one cluster is killed under load.

use std::{collections::HashSet, fs, ops::Range, path::PathBuf, thread, time::Duration};

use super::super::bench::now_ns;
use super::super::trial::{Judgement, Trial, consumed, errors};
use super::groups::{Kind, Ownership, Protocol};
use super::stage::{CLUSTERS, PARTITIONS, STANDBY, Stage, TOPICS, acknowledged};
use super::{LIMIT, Options, print};
use crate::clients::{ClientKind, Driver, Event, Mode, install};
use crate::judge::{self, promises};
use crate::log::ClusterLog;
use crate::process::wait_for;

/// A group is stable after so long without a change: two heartbeats of a classic member.
const STABLE_NS: u64 = 6_000_000_000;

/// Gaps between acknowledgements are compared over this time, with and without a failover. Groups rejoin within it.
const GAP_WINDOW: Duration = Duration::from_secs(8);

/// The rows allow errors too, which this drill refuses.
const ACCEPTED: &[judge::Kind] = &[judge::Kind::Stranded, judge::Kind::Repeated];
/// The chain that coordinates the groups.
const HOME: usize = 0;

struct Run {
    /// By topic.
    producers: Vec<Driver>,
    groups: Vec<(&'static Kind, Driver)>,
    /// Producers that write to the other chains' clusters without Pointsman. Their gaps are those of the machine and the brokers.
    direct: Vec<Driver>,
    churn_file: PathBuf,
    failing: usize,
}

/// Returns the promises that did not hold. `trials`: those of the topics.
pub(super) fn run(stage: &mut Stage, options: &Options, trials: &mut [Trial]) -> Result<Vec<String>, String> {
    let mut run = Run::start(stage, options)?;
    run.wait_read(&run.acknowledged_after_load()?.concat())?;
    run.churn(options.lasting / 2, trials)?;
    run.wait_read(&run.acknowledged_after_load()?.concat())?;

    eprintln!("killing {}", CLUSTERS[options.failing]);
    let killed = now_ns();
    stage.clusters[options.failing].kill(&(0..options.brokers).collect::<Vec<_>>());
    run.note_kill(killed, trials);
    let after_kill = killed..idle().end;
    run.acknowledged_after_load()?;
    run.wait_read(&run.readable(stage)?)?;
    run.wait_stable()?;
    let failover = killed..now_ns();
    let calm = idle();

    run.churn(options.lasting / 2, trials)?;
    run.acknowledged_after_load()?;
    run.stop_producers()?;
    // The verdict names what stays missing.
    let _ = run.wait_read(&run.readable(stage)?);
    let judgements = run.judge(stage, trials)?;
    print(
        "| group | restarts | acknowledged | skipped | stranded | duplicates | two owners | other chains' partitions released | errors |",
    )?;
    print(&format!("|{}", " --- |".repeat(9)))?;
    let mut faults = Vec::new();
    for ((topic, _), judgement) in TOPICS.iter().zip(&judgements) {
        faults.extend(judgement.faults.iter().map(|fault| format!("{topic}: {fault}")));
    }
    let records = trials.iter().map(Trial::acknowledged).sum();
    for (kind, group) in &run.groups {
        let [skipped, stranded] = [judge::Kind::Unconsumed, judge::Kind::Stranded]
            .map(|found| judgements.iter().map(|of| of.count(&format!("group {}", kind.name), found)).sum());
        faults.extend(run.check_owners(kind, group, [records, skipped, stranded], &failover)?);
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

    /// The values that groups can read after the failover. It is for waiting, and no verdict.
    fn readable(&self, stage: &Stage) -> Result<Vec<String>, String> {
        let mut values = Vec::new();
        for ((topic, chain), producer) in TOPICS.iter().zip(&self.producers) {
            if *chain == self.failing {
                values.extend(stage.log(STANDBY, topic)?.into_iter().map(|record| record.value));
            } else {
                values.extend(acknowledged(producer).into_iter().map(|(_, value)| value));
            }
        }
        Ok(values)
    }

    fn wait_read(&self, values: &[String]) -> Result<(), String> {
        let check = |events: &[Event]| {
            let read: HashSet<&str> = consumed(events).into_iter().collect();
            let unread = values.iter().find(|value| !read.contains(value.as_str()));
            unread.map_or(Ok(()), |value| Err(format!("{value} is unread")))
        };
        self.wait_all(|group| group.look(check))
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

    fn churn(&self, lasting: Duration, trials: &mut [Trial]) -> Result<(), String> {
        eprintln!("members join and leave for {lasting:?}");
        let begun = now_ns();
        let failed = |e| format!("{}: {e}", self.churn_file.display());
        fs::write(&self.churn_file, "").map_err(failed)?;
        thread::sleep(lasting);
        fs::remove_file(&self.churn_file).map_err(failed)?;
        self.wait_stable()?;
        trials.iter_mut().for_each(|trial| trial.note(promises::Event::Rebalance, trial.clock.at(begun)));
        Ok(())
    }

    /// The event ends when the cluster is dead. So no later acknowledgement counts as one of its own.
    fn note_kill(&self, killed: u64, trials: &mut [Trial]) {
        for ((_, chain), trial) in TOPICS.iter().zip(trials) {
            if *chain == self.failing {
                trial.note_failover(trial.clock.at(killed));
            } else if self.failing == HOME {
                trial.note(promises::Event::HomeChain, trial.clock.at(killed));
            }
        }
    }

    fn stop_producers(&mut self) -> Result<(), String> {
        self.producers.iter_mut().for_each(Driver::stop);
        let is_done = |events: &[Event]| events.iter().any(|event| matches!(event, Event::Done { .. }));
        self.producers.iter().try_for_each(|producer| producer.wait(LIMIT, is_done))
    }

    /// The verdict of the table of promises on each topic.
    fn judge(&self, stage: &Stage, trials: &mut [Trial]) -> Result<Vec<Judgement>, String> {
        for (index, (trial, producer)) in trials.iter_mut().zip(&self.producers).enumerate() {
            producer.look(|events| trial.add_producer(producer.client(), true, events));
            for (kind, group) in &self.groups {
                let mut events = group.look(<[Event]>::to_vec);
                events.retain(|event| topic_of(event) == index);
                trial.add_group(kind.name, &events);
            }
            let (topic, chain) = TOPICS[index];
            if chain == self.failing {
                let standby = ClusterLog::from_iter(stage.log(STANDBY, topic)?);
                trial.note_last_cluster(&standby);
                trial.note_second_cluster(&standby);
            }
            for ((kind, _), reader) in self.groups.iter().zip(&mut trial.topic.readers) {
                if kind.protocol == Protocol::Share {
                    // Its members read one partition side by side, so it has no order.
                    reader.reads.sort_by_key(|read| (read.epoch, read.offset));
                }
            }
        }
        Ok(trials.iter().map(|trial| trial.judge(ACCEPTED)).collect())
    }

    /// Prints the row of a group, and returns the faults of its assignments.
    fn check_owners(
        &self,
        kind: &Kind,
        group: &Driver,
        [records, skipped, stranded]: [usize; 3],
        failover: &Range<u64>,
    ) -> Result<Vec<String>, String> {
        let events = group.look(<[_]>::to_vec);
        let (ownership, values) = (Ownership::of(&events), consumed(&events));
        let duplicates = values.len() - values.iter().collect::<HashSet<_>>().len();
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
            records,
            skipped,
            stranded,
            duplicates,
            ownership.overlaps.len(),
            released.len(),
            errors(&events).len(),
        ];
        print(&format!("| {} | {} |", kind.name, counts.map(|count| count.to_string()).join(" | ")))?;
        let mut overlaps = ownership.overlaps;
        if matches!(kind.protocol, Protocol::Classic(_)) {
            // All members rejoin. A new coordinator does not wait for those that have not noticed yet, as without a mesh.
            released.clear();
            overlaps.retain(|(at, _)| self.failing != HOME || !failover.contains(at));
        }
        let faults = [
            ("partitions with two owners", overlaps.into_iter().map(|(_, partition)| partition).collect()),
            ("partitions of other chains released in the failover", released),
            (
                "partitions without a route assigned",
                ownership.owners.into_keys().filter(|p| chain(p).is_none()).collect(),
            ),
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

/// The index of a record's topic, which ends the name of its producer. Errors, and records of no such producer, count for the first.
fn topic_of(event: &Event) -> usize {
    let Event::Rec { v, .. } = event else { return 0 };
    let producer = v.rsplit_once('-').map_or("", |(producer, _)| producer);
    TOPICS.iter().position(|(topic, _)| producer.ends_with(topic)).unwrap_or(0)
}

fn longest_gap_ms<'a>(producers: impl IntoIterator<Item = &'a Driver>, time: &Range<u64>) -> u64 {
    let longest = producers.into_iter().filter_map(|producer| {
        let acks = acknowledged(producer);
        let within = acks.windows(2).filter(|pair| time.contains(&pair[1].0));
        within.map(|pair| pair[1].0.saturating_sub(pair[0].0)).max()
    });
    longest.max().unwrap_or(0) / 1_000_000
}
