//! The part `breakers`: each library goes through `hold`, `slow` and `refuse`.
//!
//! It has a producer of two topics and a consumer of the first. That topic gets one and a half times what `slow` lets through. The consumer
//! is slowed at the same time, to half of the producer's limit.

use super::{
    DEADLINE, LIBRARIES, WARM_UP,
    events::{Records, errors, flush, now, window},
    side_by_side,
    stage::{Proxy, Stage, settings, spec, trial},
    table::Figure,
};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Mode},
    drill::trial::{EXACT, Trial, is_idempotent},
    process::wait_for,
};
use std::{thread, time::Duration};

/// Records per second for each topic.
const RATE: u32 = 25;
const OTHER: &str = "other";
/// librdkafka runs a second time under this name, with idempotence.
const IDEMPOTENT: &str = "librdkafka-idempotent";
const RECOVERY: Duration = Duration::from_secs(2);
/// How long usage may lag: the records of a large response are counted at the next Fetch.
const COUNTING: Duration = Duration::from_secs(5);

/// The drill of one library.
struct Run<'a> {
    stage: &'a Stage,
    proxy: &'a Proxy,
    kind: ClientKind,
    /// The name of its clients, its first topic and its breakers.
    name: &'static str,
    writes: DriverSpec,
    producer: Driver,
    consumer: Driver,
    figures: Vec<Figure>,
}

pub(super) fn play(stage: &Stage) -> Result<Vec<Figure>, String> {
    let mut libraries = Vec::new();
    for kind in stage.options.clients.as_deref().unwrap_or(&LIBRARIES) {
        libraries.push((*kind, kind.name()));
        libraries.extend((*kind == ClientKind::Librdkafka).then_some((*kind, IDEMPOTENT)));
    }
    libraries.iter().map(|(_, name)| *name).chain([OTHER]).try_for_each(|name| stage.create_topic(name))?;
    let proxy = stage.proxy(&stage.cluster, "usage: true")?;
    side_by_side(libraries.into_iter(), |(kind, name)| {
        let mut run = Run::start(stage, &proxy, kind, name)?;
        if let Err(why) = run.play() {
            run.figures.push(Figure::failure("breakers", name, &why));
        }
        Ok(run.figures)
    })
}

impl<'a> Run<'a> {
    fn start(
        stage: &'a Stage,
        proxy: &'a Proxy,
        kind: ClientKind,
        name: &'static str,
    ) -> Result<Self, String> {
        let address = proxy.place.bootstrap();
        let mut writes = DriverSpec {
            rate: 2 * RATE,
            key_bytes: stage.options.slow / RATE * 3 / 2,
            other_topic: OTHER.into(),
            flush_ms: 60_000,
            ..spec(Mode::Produce, name, &address, name)
        };
        if name == IDEMPOTENT {
            writes.settings = settings(&[("enable.idempotence", "true")]);
        }
        let producer = stage.driver(kind, &writes)?;
        let consumer = stage.driver(kind, &spec(Mode::Consume, name, &address, name))?;
        Ok(Self { stage, proxy, kind, name, writes, producer, consumer, figures: Vec::new() })
    }

    fn play(&mut self) -> Result<(), String> {
        let trial = trial();
        self.hold(Mode::Produce)?;
        self.hold(Mode::Consume)?;
        self.slow()?;
        flush(&mut self.producer)?;
        self.judge(trial);
        self.compare_usage()?;
        self.refuse()
    }

    fn note(&mut self, line: (&str, &str), measured: &str, is_reached: bool) {
        self.figures.push(Figure::new(line, self.name, measured, is_reached));
    }

    /// The client of a side, its name in the table, and the option of its breaker.
    fn side(&self, mode: Mode) -> (&Driver, &'static str, &'static str) {
        match mode {
            Mode::Produce => (&self.producer, "producer", "--produce"),
            _ => (&self.consumer, "consumer", "--consume"),
        }
    }

    fn open(&self, options: &str) -> Result<(), String> {
        self.proxy.command(&format!("breaker open {} {options}", self.name)).map(drop)
    }

    /// Closes the breakers, and measures the time until the next record of these sides.
    fn close(&mut self, state: &str, sides: &[Mode]) -> Result<(), String> {
        self.proxy.command(&format!("breaker close {}", self.name))?;
        let closed = now();
        for mode in sides {
            let (driver, side, _) = self.side(*mode);
            let delay = Records::First.delay_after(driver, closed)?;
            let line = format!("{state}: {side} recovers, s");
            self.note((&line, "at most 2"), &format!("{:.1}", delay.as_secs_f64()), delay <= RECOVERY);
        }
        Ok(())
    }

    fn catch_up(&self) -> Result<(), String> {
        Records::First.wait_for(&self.consumer, Records::First.count(&self.producer) + RATE as usize)
    }

    fn hold(&mut self, mode: Mode) -> Result<(), String> {
        self.catch_up()?;
        let (driver, side, option) = self.side(mode);
        self.open(option)?;
        // What was in flight arrives in the first half.
        let [half, end] = [(); 2].map(|()| {
            thread::sleep(self.stage.options.hold / 2);
            Records::First.count(driver)
        });
        let line = format!("hold: records of the {side} in its second half");
        self.note((&line, "0"), &(end - half).to_string(), end == half);
        self.close("hold", &[mode])
    }

    fn slow(&mut self) -> Result<(), String> {
        self.catch_up()?;
        let limits = [(Mode::Produce, self.stage.options.slow), (Mode::Consume, self.stage.options.slow / 2)];
        for (mode, limit) in limits {
            self.open(&format!("{} --limit {limit}B/s", self.side(mode).2))?;
        }
        thread::sleep(WARM_UP);
        let measured = window(self.stage.options.lasting);
        for (mode, limit) in limits {
            let (driver, side, _) = self.side(mode);
            let bytes = Records::First.rate(driver, &measured) * f64::from(self.writes.key_bytes);
            let share = 100.0 * bytes / f64::from(limit);
            let line = format!("slow: rate of the {side}, % of the limit");
            self.note((&line, "above 0, at most 110"), &format!("{share:.0}"), share > 0.0 && share <= 110.0);
        }
        let kept = 100.0 * Records::Other.rate(&self.producer, &measured) / f64::from(RATE);
        let figure = self.other_topic(kept);
        self.figures.push(figure);
        self.close("slow", &[Mode::Produce, Mode::Consume])
    }

    fn other_topic(&self, kept: f64) -> Figure {
        let (line, measured) = ("slow: other topic, % of its rate", format!("{kept:.0}"));
        let judged = |line: &str| Figure::new((line, "at least 95"), self.name, &measured, kept >= 95.0);
        match self.kind {
            ClientKind::Sarama | ClientKind::Kafkajs => {
                Figure::without_goal(&format!("{line}, with few retries"), self.name, &measured)
            }
            ClientKind::Librdkafka if self.name != IDEMPOTENT => {
                judged(&format!("{line}, without idempotence"))
            }
            _ => judged(line),
        }
    }

    /// Judges the records of the first topic, and all errors so far.
    fn judge(&mut self, mut trial: Trial) {
        // The verdict names what stays missing.
        let _ = Records::First.wait_for(&self.consumer, Records::First.count(&self.producer));
        let is_idempotent = self.name == IDEMPOTENT || is_idempotent(self.kind);
        self.producer.look(|events| trial.add_producer(self.name, is_idempotent, events));
        for writer in &mut trial.topic.writers {
            // Records with odd numbers go to the other topic.
            writer.writes = writer.writes.drain(..).step_by(2).collect();
        }
        trial.add_group(self.name, &self.consumer.look(<[_]>::to_vec));
        self.figures.extend(trial.judge(EXACT).figures("hold and slow", self.name));
    }

    fn compare_usage(&mut self) -> Result<(), String> {
        let (name, written) = (self.name, Records::First.count(&self.producer) as u64);
        let counted = self.proxy.used("records_in", &format!("--topic {name}"))?;
        let fetched = || self.proxy.used("records_out", &format!("--topic {name} --group {name}-{name}"));
        let _ = wait_for(COUNTING, || (fetched()? >= written).then_some(()).ok_or_else(String::new));
        let fetched = fetched()?;
        let line = ("usage: records in / acknowledged", "equal");
        self.note(line, &format!("{counted}/{written}"), counted == written);
        // A library may fetch records again that it has dropped.
        let line = ("usage: records out to the group / acknowledged", "at least equal");
        self.note(line, &format!("{fetched}/{written}"), fetched >= written);
        Ok(())
    }

    fn refuse(&mut self) -> Result<(), String> {
        let known = errors(&self.consumer).len();
        self.open("--mode refuse")?;
        self.open("--mode refuse --consume")?;
        self.producer = self.stage.driver(self.kind, &self.writes)?;
        for (mode, known, goal, word) in [
            (Mode::Produce, 0, "POLICY_VIOLATION", "policy"),
            (Mode::Consume, known, "TOPIC_AUTHORIZATION_FAILED", "authoriz"),
        ] {
            let (driver, side, _) = self.side(mode);
            let error = wait_for(DEADLINE / 4, || {
                errors(driver).into_iter().nth(known).ok_or_else(|| format!("the {side} has no error"))
            })?;
            let line = format!("refuse: error of the {side}");
            self.note((&line, goal), &format!("`{error:.70}`"), error.to_lowercase().contains(word));
        }
        Ok(())
    }
}
