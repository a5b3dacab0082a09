//! A group with one member, which has the group's name as its client id.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use super::judge::{self, Expected};
use super::target::{Direction, Reset, TOPIC, Topic};
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::pointsman::Place;
use crate::process::{self, wait_for};

/// Members notice a reset at their next heartbeat, so this keeps the drill short.
pub(super) const HEARTBEAT_MS: &str = "300";
/// Frequent commits also race with the resets.
pub(super) const COMMIT_MS: &str = "200";
const START_LIMIT: Duration = Duration::from_secs(180);
const LIMIT: Duration = Duration::from_secs(45);
/// How long a member may take to follow a reset. After a kill kafkajs can retry for about 10 s, wait as long again before it restarts, and
/// then join as a new member, which waits for the session of its former self (30 s).
const FOLLOW_LIMIT: Duration = Duration::from_secs(120);
/// Further groups of Java and librdkafka: a name and a setting.
const VARIANTS: [(&str, &str, &str); 2] =
    [("kip-848", "group.protocol", "consumer"), ("static", "group.instance.id", "one")];

pub(super) struct Group {
    name: String,
    member: Driver,
    /// The number of its events before the present reset.
    seen: usize,
    /// By direction.
    exact: [usize; 3],
    /// Commands that had sent their request when Pointsman was killed.
    killed_in_flight: usize,
    /// After a fault its position is unknown, so it takes no further part.
    fault: Option<String>,
}

/// Starts the groups of these libraries, and waits until they have committed the whole topic.
pub(super) fn start_all(
    kinds: &[ClientKind],
    place: &Place,
    topic: &Topic<'_>,
) -> Result<Vec<Group>, String> {
    let mut groups = Vec::new();
    for kind in kinds {
        let program = install(*kind)?;
        let variants = VARIANTS.iter().filter(|_| matches!(kind, ClientKind::Java | ClientKind::Librdkafka));
        for variant in [None].into_iter().chain(variants.map(Some)) {
            let name = variant.map_or(kind.name().to_owned(), |(name, ..)| format!("{}-{name}", kind.name()));
            let spec = DriverSpec::new(Mode::Consume, &name, &place.bootstrap(), TOPIC);
            let settings = settings(*kind, variant.map(|(_, key, value)| (*key, *value)));
            let member = Driver::start(&program, &DriverSpec { group: name.clone(), settings, ..spec })?;
            groups.push(Group { name, member, seen: 0, exact: [0; 3], killed_in_flight: 0, fault: None });
        }
    }
    let ends = topic.ends()?;
    let count = usize::try_from(ends.iter().sum::<u64>()).unwrap_or(usize::MAX);
    for group in &groups {
        group.member.wait(START_LIMIT, |events| {
            events.iter().filter(|e| matches!(e, Event::Rec { .. })).count() >= count
        })?;
        wait_for(START_LIMIT, || group.has_committed(topic, &ends))?;
    }
    Ok(groups)
}

fn settings(kind: ClientKind, further: Option<(&str, &str)>) -> BTreeMap<String, String> {
    let mut all = vec![("auto.commit.interval.ms", COMMIT_MS)];
    if further.is_none_or(|(key, _)| key != "group.protocol") {
        all.push(("heartbeat.interval.ms", HEARTBEAT_MS));
    }
    all.extend(further);
    let separator = if matches!(kind, ClientKind::KafkaPython | ClientKind::Aiokafka) { "_" } else { "." };
    all.into_iter().map(|(key, value)| (key.replace('.', separator), value.to_owned())).collect()
}

impl Group {
    pub(super) fn begin(&mut self, freezes: bool) {
        self.seen = self.member.look(<[Event]>::len);
        if freezes {
            self.member.pause();
        }
    }

    pub(super) fn command(&self, place: &Place, reset: &Reset) -> Result<(), String> {
        if self.fault.is_some() {
            return Ok(());
        }
        let mut command = Command::new(&place.binary);
        command.args([
            "reset-offsets",
            self.name.as_str(),
            "--topic",
            TOPIC,
            "--to",
            reset.to.as_str(),
            "--json",
        ]);
        command.arg("--id").arg(format!("{}-{}", self.name, reset.id));
        command.arg("--admin").arg(format!("127.0.0.1:{}", place.admin_port));
        process::run("reset-offsets", &mut command).map(drop)
    }

    /// Repeats a command that a kill has interrupted, and lets a frozen member continue.
    pub(super) fn complete(
        &mut self,
        place: &Place,
        topic: &Topic<'_>,
        reset: &Reset,
        first: Result<(), String>,
    ) {
        // With this exit code the command says that offsets may have changed.
        self.killed_in_flight += usize::from(first.as_ref().is_err_and(|why| why.contains("exit status: 3")));
        if self.fault.is_none() {
            self.fault = self.repeat(place, topic, reset, first).err().map(|why| self.describe(reset, &why));
        }
        if reset.direction == Direction::Forwards {
            self.member.resume();
        }
    }

    /// While the member is frozen, Kafka must have all the old offsets or all the targets.
    fn repeat(
        &self,
        place: &Place,
        topic: &Topic<'_>,
        reset: &Reset,
        first: Result<(), String>,
    ) -> Result<(), String> {
        let is_frozen = reset.direction == Direction::Forwards;
        let (before, targets) = (offsets(reset, |of| of.before), offsets(reset, |of| of.target));
        if first.is_err() && reset.kills {
            if is_frozen {
                self.has_committed(topic, &before).or_else(|_| self.has_committed(topic, &targets))?;
            }
            wait_for(LIMIT, || self.command(place, reset))?;
        } else {
            first?;
        }
        if is_frozen { self.has_committed(topic, &targets) } else { Ok(()) }
    }

    /// Waits until the member has read from the target to the end, and has committed that.
    pub(super) fn judge(&mut self, topic: &Topic<'_>, reset: &Reset) {
        if self.fault.is_some() {
            return;
        }
        let ends = offsets(reset, |of| of.end);
        let check = || judge::check(&reset.partitions, &self.read(ends.len()), reset.kills);
        let verdict = wait_for(FOLLOW_LIMIT, || {
            check()?;
            self.has_committed(topic, &ends)?;
            check()
        });
        let is_fatal = |event: &Event| matches!(event, Event::Err { fatal: true, .. });
        let has_given_up = self.member.look(|events| events[self.seen..].iter().any(is_fatal));
        match verdict {
            // The driver of kafkajs restarts its consumer, but only a kill may make that necessary.
            Ok(()) if has_given_up && !reset.kills => {
                self.fault = Some(self.describe(reset, "the consumer had to be restarted"));
            }
            Ok(()) => self.exact[reset.direction as usize] += 1,
            Err(why) => self.fault = Some(self.describe(reset, &why)),
        }
    }

    /// The offsets of each partition that the member got since the present reset began.
    fn read(&self, partitions: usize) -> Vec<Vec<u64>> {
        self.member.look(|events| judge::offsets(&events[self.seen..], partitions))
    }

    fn has_committed(&self, topic: &Topic<'_>, expected: &[u64]) -> Result<(), String> {
        let found = topic.committed(&self.name)?;
        if found == expected {
            Ok(())
        } else {
            Err(format!("{} has committed {found:?}, expected {expected:?}", self.name))
        }
    }

    fn describe(&self, reset: &Reset, why: &str) -> String {
        let is_error = |event: &&Event| matches!(event, Event::Err { .. });
        let error = self.member.look(|events| events[self.seen..].iter().rfind(is_error).cloned());
        let (name, log) = (&self.name, self.member.log_tail(5));
        format!("{name}, {} to {}: {why}; its last error: {error:?}\n{log}", reset.id, reset.to)
    }

    pub(super) fn fault(&self) -> Option<&str> {
        self.fault.as_deref()
    }

    /// Its row of the table.
    pub(super) fn row(&self) -> String {
        let errors = self.member.look(judge::errors);
        let exact = self.exact.map(|count| count.to_string()).join(" | ");
        let first = errors.first().map_or("", String::as_str);
        format!("| {} | {exact} | {} | {} | {first} |", self.name, self.killed_in_flight, errors.len())
    }
}

fn offsets(reset: &Reset, of: fn(&Expected) -> u64) -> Vec<u64> {
    reset.partitions.iter().map(of).collect()
}
