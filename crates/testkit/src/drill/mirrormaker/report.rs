//! Compares what Pointsman has reported of a round with the logs of both clusters and with what the consumers got. It excuses nothing.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::replicator::Checkpoints;
use super::round::{Outcome, PARTITIONS, RATE};
use crate::drill::bench::Bench;
use crate::drill::traffic::table::Figure;
use crate::history::{ClientHistory, Consumed};
use crate::log::ClusterLog;

/// Pointsman polls end offsets every second, so it cannot know the last records of a cluster. This is the traffic of 1.5 s.
const LOSS_ERROR: u64 = RATE as u64 * 3 / 2;

const RESUMED: &str = "partitions not resumed at the synced offset or the checkpoint";
const WRONG: &str = "groups whose `at_least` is not the number of committed records read again, or that read more again than `at_most`";
const AGAIN: &str = "read again by all groups: at_least ≤ real ≤ at_most";

/// A round, and the primary's log after it.
struct Facts<'a> {
    outcome: &'a Outcome,
    primary: ClusterLog,
    checkpoints: &'a Checkpoints,
    /// Records that the producer has written to the secondary itself.
    direct: HashSet<&'a str>,
}

pub(super) fn figures(
    bench: &Bench,
    checkpoints: &Checkpoints,
    outcome: &Outcome,
) -> Result<Vec<Figure>, String> {
    let (topic, report) = (outcome.plan.topic(), &outcome.status["one_log"]["after_switch"]);
    let primary = ClusterLog::read(&bench.kafka, &bench.primary, &topic)?;
    let direct =
        outcome.producer.acks.iter().filter(|ack| !primary.holds(ack.partition, ack.offset, &ack.value));
    let direct = direct.map(|ack| ack.value.as_str()).collect();
    let facts = Facts { outcome, primary, checkpoints, direct };
    let (mut resumed, mut wrong, mut again) = (Vec::new(), Vec::new(), 0);
    for consumer in &outcome.consumers {
        let group = &consumer.client;
        let committed = bench.kafka.admin()?.committed(&bench.primary.bootstrap(), &topic, group)?;
        let (real_committed, real) = facts.read_again(consumer, &committed);
        let reported = report["groups"].as_array().into_iter().flatten().find(|of| of["group"] == *group);
        let reported = reported.unwrap_or(&Value::Null);
        let source = if outcome.plan.is_synced() { "synced" } else { "checkpoint" };
        let line =
            format!("{group} read {real} again, {real_committed} of them committed; reported: {reported}");
        eprintln!("{line}");
        let is_right = reported["at_least"] == real_committed && reported["at_most"].as_u64() >= Some(real);
        wrong.extend((!is_right || reported["resumed_at"] != source).then_some(line));
        resumed.extend((0..PARTITIONS).filter_map(|partition| facts.resumed(consumer, partition).err()));
        again += real;
    }
    let [least, most] = ["read_again_at_least", "read_again_at_most"].map(|field| &report[field]);
    let is_within =
        least.as_u64().zip(most.as_u64()).is_some_and(|(least, most)| (least..=most).contains(&again));
    let figures = vec![
        Figure::none_of(RESUMED, &topic, &resumed),
        Figure::none_of(WRONG, &topic, &wrong),
        Figure::new((AGAIN, "holds"), &topic, &format!("{least} ≤ {again} ≤ {most}"), is_within),
        facts.loss(report),
    ];
    Ok(figures)
}

impl Facts<'_> {
    /// After the switch clients see offsets above those of the primary.
    fn is_of_primary(&self, record: &Consumed) -> bool {
        self.primary.holds(record.partition, record.offset, &record.value)
    }

    /// The first record from the secondary must lie between the offset that MirrorMaker had translated before the switch and its last one.
    fn resumed(&self, consumer: &ClientHistory, partition: u32) -> Result<(), String> {
        let pair = (consumer.client.clone(), partition);
        let first = consumer
            .consumed
            .iter()
            .find(|record| record.partition == partition && !self.is_of_primary(record));
        let first = first.ok_or_else(|| format!("{pair:?} read nothing after the switch"))?;
        let floor = self.outcome.floors.get(&pair).copied().unwrap_or(u64::MAX);
        let newest = self.checkpoints.get(&pair).and_then(|all| all.iter().max()).copied().unwrap_or(0);
        match self.offset_of(first) {
            Some(offset) if (floor..=newest).contains(&offset) => Ok(()),
            offset => Err(format!("{pair:?} resumed at {offset:?}, expected {floor} to {newest}")),
        }
    }

    /// Where the secondary has a record first.
    fn offset_of(&self, record: &Consumed) -> Option<u64> {
        let same = self
            .outcome
            .secondary
            .records()
            .filter(|(p, _, value)| *p == record.partition && *value == record.value);
        same.map(|(_, offset, _)| offset).min()
    }

    /// The copies that a consumer got: those of records below its commits on the primary, and those that it had got before.
    fn read_again(&self, consumer: &ClientHistory, committed: &HashMap<u32, u64>) -> (u64, u64) {
        let (before, after): (Vec<&Consumed>, Vec<&Consumed>) =
            consumer.consumed.iter().partition(|record| self.is_of_primary(record));
        let before: HashSet<&str> = before.iter().map(|record| record.value.as_str()).collect();
        let below = self
            .primary
            .records()
            .filter(|(p, offset, _)| committed.get(p).is_some_and(|commit| offset < commit));
        let below: HashSet<&str> = below.map(|(.., value)| value).collect();
        let copies =
            || after.iter().map(|record| record.value.as_str()).filter(|value| !self.direct.contains(value));
        let among = |values: &HashSet<&str>| copies().filter(|value| values.contains(value)).count() as u64;
        (among(&below), among(&before))
    }

    fn loss(&self, report: &Value) -> Figure {
        let (plan, reported) = (self.outcome.plan, &report["lost"]);
        // A record that the producer has resent is on the secondary without having been copied.
        let is_lost =
            |value: &&str| self.outcome.secondary.copies(value) <= usize::from(self.direct.contains(value));
        let real = self.primary.values().filter(is_lost).count() as u64;
        let measured = format!("{reported} / {real}");
        if !plan.is_failover {
            let line = ("planned: not copied, reported / real", "0 / 0");
            return Figure::new(line, &plan.topic(), &measured, *reported == 0 && real == 0);
        }
        let is_near = reported.as_u64().is_some_and(|reported| reported.abs_diff(real) <= LOSS_ERROR);
        let goal = format!("within {LOSS_ERROR} (1.5 s of traffic), and of the primary");
        let line = ("failover: lost, reported / real", goal.as_str());
        Figure::new(line, &plan.topic(), &measured, is_near && report["from"] == plan.alias())
    }
}
