//! A day of `pointsman leave --clean`: a log and a table get their clean copies, and one or two events strike at any step.
//!
//! Afterwards the log has each record once and in order, the table has its last values, and the group continues at the same record.
//! That has to hold on both clusters.

use crate::{
    client::{Client, Entry},
    log,
    operator::items,
    plan::Fault,
    requests::Request,
    setup::{CleanCopies, PARTITIONS, Setup},
    stage::{PATIENCE, Stage},
    sys,
};
use pointsman_testkit::rng::Rng;
use serde_json::{Value, json};
use std::{collections::BTreeMap, mem::ManuallyDrop, time::Duration};

const LOG: &str = "orders";
const TABLE: &str = "prices";
const TOPICS: [&str; 2] = [LOG, TABLE];
const LEAVE: &str = "/v1/virtual-clusters/main/leave";
/// `max.message.bytes`. So the copy of a partition has several batches.
const BATCH_BYTES: &str = "200";

#[derive(Clone, Copy, Debug)]
enum Event {
    Crash,
    Cancel,
    /// It is refused while a copy is unfinished.
    Switch,
    ForcedSwitch,
    Loss {
        hangs: bool,
    },
}

const EVENTS: [Event; 6] = [
    Event::Crash,
    Event::Cancel,
    Event::Switch,
    Event::ForcedSwitch,
    Event::Loss { hangs: false },
    Event::Loss { hangs: true },
];

/// What a partition has before its copy.
struct Before {
    topic: &'static str,
    index: i32,
    records: Vec<Entry>,
    /// The group has read so many.
    read: usize,
}

struct Day {
    stage: Stage,
    partitions: Vec<Before>,
    has_lost: bool,
}

/// Returns a summary. Each fault ends the day.
pub(crate) fn play(setup: &Setup, rng: Rng) -> Result<(String, Vec<String>), String> {
    // The process ends next, which frees everything faster.
    let mut day =
        ManuallyDrop::new(Day { stage: Stage::new(setup, rng)?, partitions: Vec::new(), has_lost: false });
    day.fill()?;
    let events = day.copy_amid_events()?;
    day.check("after the events")?;
    if day.has_lost {
        if day.stage.rng.chance(30) { day.stage.replace_lost() } else { day.stage.bring_back() }?;
    }
    day.stage.settle()?;
    day.check("with both clusters")?;
    day.stage.switch_and_settle()?;
    day.check("after a switch")?;
    day.clean_rest()?;
    day.check("after the last copy")?;
    day.check_active()?;
    Ok((format!("{:.0?}, {events:?}, digest {:016x}", sys::now(), sys::digest()), Vec::new()))
}

impl Day {
    /// The markers of transactions are fillers on the cluster that is active afterwards.
    fn fill(&mut self) -> Result<(), String> {
        let stage = &mut self.stage;
        TOPICS.iter().try_for_each(|topic| stage.create_topic(0, topic, PARTITIONS, *topic == TABLE))?;
        (0..stage.setup.instances).for_each(|instance| stage.start_instance(instance));
        let (servers, mut written) = (stage.setup.bootstrap(), 0);
        for topic in TOPICS {
            stage.ask(&servers, &Request::set(Some(topic), "max.message.bytes", BATCH_BYTES))?;
        }
        for round in 0..8 {
            if round == 6 {
                self.stage.settle()?;
                self.stage.switch_and_settle()?;
            }
            let is_transaction = round == 1 || self.stage.rng.chance(25);
            for topic in TOPICS {
                self.proxy().write(topic, is_transaction, &mut written, 0)?;
            }
        }
        for (topic, index) in
            TOPICS.into_iter().flat_map(|topic| (0..PARTITIONS).map(move |at| (topic, at.into())))
        {
            let records = self.proxy().read(topic, index)?;
            let read = self.stage.rng.below(records.len() + 1);
            self.proxy().commit(topic, index, records[..read].last().map_or(0, |last| last.offset + 1))?;
            self.partitions.push(Before { topic, index, records, read });
        }
        self.stage.settle()?;
        // An asynchronous failover may lose the commits of the last 2 s.
        self.stage.machine.run_for(Duration::from_secs(3));
        Ok(())
    }

    /// Returns when the copies that have begun have ended, without a further command.
    fn copy_amid_events(&mut self) -> Result<Vec<Event>, String> {
        let instance = self.stage.rng.below(self.stage.setup.instances);
        let step = self.order(instance, json!({ "clean": true, "topics": TOPICS }))?;
        let mut events = Vec::new();
        for _ in 0..=usize::from(self.stage.rng.chance(35)) {
            self.await_moment()?;
            let possible = match self.stage.setup.clean_copies {
                _ if self.has_lost => 2,
                Some(CleanCopies::Moved) => EVENTS.len(),
                _ => 3,
            };
            let event = EVENTS[self.stage.rng.below(possible)];
            log::note(&format!("event: {event:?}"));
            self.strike(event, instance)?;
            events.push(event);
        }
        // A process that has crashed has no report.
        self.stage.poll(|stage| match stage.get(instance, &step) {
            Ok(report) if report["state"] == "running" => Err("the step runs".into()),
            report => {
                log::note(&format!("the step has ended: {}", report.unwrap_or_default()["error"]));
                Ok(())
            }
        })?;
        self.await_open().map(|()| events)
    }

    /// Any time, or shortly after one of the topics has got further copies or lost its originals.
    fn await_moment(&mut self) -> Result<(), String> {
        let stage = &mut self.stage;
        let active = stage.active(0)?;
        let (cluster, topic) = (stage.cluster(active).clone(), TOPICS[stage.rng.below(TOPICS.len())]);
        let offsets = move || {
            (0..PARTITIONS).filter_map(|index| cluster.offsets(topic, index.into())).collect::<Vec<_>>()
        };
        let ends = || offsets().iter().map(|of| of.end).sum::<i64>();
        let (before, copies) = (ends(), i64::try_from(stage.rng.below(30)).unwrap_or(0));
        let limit = Duration::from_secs(12);
        let pause = match stage.rng.below(6) {
            0 => stage.rng.ms(0, 8_000),
            1 => {
                stage.machine.run_until(limit, || offsets().iter().any(|of| of.start > 0));
                stage.rng.ms(0, 1_500)
            }
            2 => {
                stage.machine.run_until(limit, || ends() > before + copies);
                stage.rng.ms(0, 1_000)
            }
            _ => {
                stage.machine.run_until(limit, || ends() > before + copies);
                Duration::ZERO
            }
        };
        stage.machine.run_for(pause);
        Ok(())
    }

    /// `copying`: the instance that has got the command.
    fn strike(&mut self, event: Event, copying: usize) -> Result<(), String> {
        let stage = &mut self.stage;
        let (other, down) = (stage.rng.below(stage.setup.instances), stage.rng.ms(0, 4_000));
        let clusters = stage.setup.chains[0];
        let active =
            if matches!(event, Event::Crash | Event::Cancel) { clusters[0] } else { stage.active(0)? };
        let standby = stage.setup.standby(0, active);
        match event {
            Event::Crash => {
                let instance = if stage.rng.chance(70) { copying } else { other };
                return stage.strike(Fault::Crash { instance, down });
            }
            Event::Cancel => {
                for topic in TOPICS {
                    stage.send(other, LEAVE, Some(json!({ "cancel": true, "topics": [topic] })));
                }
                return Ok(());
            }
            Event::Switch => {
                stage.try_switch(other, 0, standby);
                stage.machine.run_for(Duration::from_secs(1));
                return stage.await_switch(0).map(drop);
            }
            Event::ForcedSwitch => {}
            Event::Loss { hangs } => {
                stage.lose(active, hangs);
                self.has_lost = true;
                stage.machine.run_for(down);
            }
        }
        let command = stage.begin_forced_switch(standby);
        stage.complete(command)?;
        stage.await_switch(0).map(drop)
    }

    /// Returns the path of the report.
    fn order(&mut self, instance: usize, order: Value) -> Result<String, String> {
        let mut answer = self.stage.send(instance, LEAVE, Some(order));
        Ok(format!("{LEAVE}/{}", self.stage.answer(&mut answer)?["id"]))
    }

    fn await_open(&mut self) -> Result<(), String> {
        self.stage.poll(|stage| {
            (0..stage.setup.instances).try_for_each(|instance| {
                let chain = stage.get(instance, "/v1/status")?["virtual_clusters"][0].take();
                let is_open = chain["active"].is_string() && chain["holds"].is_null();
                is_open.then_some(()).ok_or_else(|| format!("a topic is closed: {}", chain["holds"]))
            })
        })
    }

    /// Without an event one command makes both topics fit.
    fn clean_rest(&mut self) -> Result<(), String> {
        let step = self.order(0, json!({ "clean": true, "topics": TOPICS }))?;
        let report = self.stage.poll(|stage| {
            Some(stage.get(0, &step)?).filter(|report| report["state"] != "running").ok_or("it runs".into())
        })?;
        let is_fit = report["state"] == "ready" && items(&report["topics"]).count() == TOPICS.len();
        is_fit.then_some(()).ok_or_else(|| format!("the last copy has failed: {report}"))
    }

    fn proxy(&mut self) -> Client<'_> {
        let servers = self.stage.setup.bootstrap();
        Client { stage: &mut self.stage, servers }
    }

    /// Compaction gets its turn first.
    fn check(&mut self, when: &str) -> Result<(), String> {
        self.stage.machine.run_for(PATIENCE / 60);
        let servers = self.stage.setup.bootstrap();
        self.check_at(servers).map_err(|why| format!("{when}: {why}"))
    }

    /// A direct reader gets the same, and retention and compaction are on again.
    fn check_active(&mut self) -> Result<(), String> {
        let active = self.stage.active(0)?;
        let servers = self.stage.setup.servers(active);
        self.check_at(servers.clone()).map_err(|why| format!("on {active}: {why}"))?;
        let mut direct = Client { stage: &mut self.stage, servers };
        let found = [direct.setting(TABLE, "cleanup.policy")?, direct.setting(LOG, "retention.ms")?];
        (found[0] == "compact" && found[1] != "-1")
            .then_some(())
            .ok_or_else(|| format!("{active} has the settings {found:?}"))
    }

    fn check_at(&mut self, servers: Vec<String>) -> Result<(), String> {
        let mut client = Client { stage: &mut self.stage, servers };
        for before @ Before { topic, index, .. } in &self.partitions {
            let (records, commit) = (client.read(topic, *index)?, client.committed(topic, *index)?);
            let read = records.partition_point(|record| record.offset < commit);
            let is_right =
                if *topic == TABLE { before.is_table(&records, read) } else { before.is_log(&records, read) };
            if !is_right {
                let (now, then) = ((values(&records), read), (values(&before.records), before.read));
                return Err(format!(
                    "{topic}:{index} has the values and the position {now:?}, expected {then:?}"
                ));
            }
        }
        Ok(())
    }
}

impl Before {
    fn is_log(&self, records: &[Entry], read: usize) -> bool {
        (values(records), read) == (values(&self.records), self.read)
    }

    /// Each cluster has compacted other values away. Values grow in the order of their writes.
    fn is_table(&self, records: &[Entry], read: usize) -> bool {
        let last =
            |all: &[Entry]| BTreeMap::from_iter(all.iter().map(|of| (of.key.clone(), of.value.clone())));
        let is_before = |earlier: &[Entry], later: &[Entry]| {
            earlier.last().zip(later.first()).is_none_or(|(earlier, later)| earlier.value < later.value)
        };
        last(records) == last(&self.records)
            && records.is_sorted_by(|one, next| one.value < next.value)
            && is_before(&records[..read], &self.records[self.read..])
            && is_before(&self.records[..self.read], &records[read..])
    }
}

fn values(records: &[Entry]) -> Vec<String> {
    records.iter().map(|record| record.value.clone()).collect()
}
