//! One run: steady traffic, the fault, the failover, the recovery, the failback, the verdict.

use std::collections::HashSet;
use std::fs::File;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::bench::{Bench, now_ns, write_json};
use super::clients::{self, Client};
use super::day::poll;
use super::hangs::Hangs;
use super::proxy::Proxy;
use super::readers::{Commits, Groupless, ReaderReport, locate_retried};
use super::trial::{Judgement, Trial};
use super::verdict::{self, Lines, until_stop};
use super::{Fault, Options, PRIMARY_BROKERS, Via, filler};
use crate::clients::{DriverSpec, Event, Mode, Reset};
use crate::history::{ClientHistory, Input, Report, Side, Window, check, of_events};
use crate::judge::promises;
use crate::kafka::Cluster;
use crate::log::ClusterLog;
use crate::process::wait_for;

const PARTITIONS: u32 = 6;
const SYNC_LIMIT: Duration = Duration::from_secs(180);
/// Undisturbed traffic before a fault, and after each move.
const SETTLE: Duration = Duration::from_secs(2);
/// How long two dead brokers are watched before the third goes.
const MINORITY: Duration = Duration::from_secs(6);
/// In the first seconds after a fault the machine belongs to the clients: no log is read.
const HANDS_OFF: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(500);
/// How long consumers may take to read the rest. Behind Pointsman they must; behind others records may be missing, and waiting is of no use.
const MUST_CATCH_UP: Duration = Duration::from_secs(60);
const MAY_CATCH_UP: Duration = Duration::from_secs(5);
/// Clients that do not close by then, all together, are killed.
const CLOSE_LIMIT: Duration = Duration::from_secs(4);

/// The outcome of one run.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RunRecord {
    /// Number of the run.
    pub run: usize,
    /// The brokers that were taken down.
    pub victims: Vec<usize>,
    /// From the restart of the brokers until all of them answered, in milliseconds.
    pub recovery_ms: u64,
    /// How long each part of the run took, in milliseconds, to keep a drill of many runs short.
    pub phases: Vec<(String, u64)>,
    /// The measurements. The windows are the failover, from the fault, and the failback, from the restart: it holds
    /// the recovery of the brokers too, so that the silence is what tells how a client fared.
    pub report: Report,
    /// The findings that the table of promises does not allow.
    #[serde(default)]
    pub faults: Vec<String>,
    /// Those that it allows.
    #[serde(default)]
    pub effects: Vec<String>,
    /// With one log: what each consumer missed or read again, those without a group included.
    #[serde(default)]
    pub readers: Vec<ReaderReport>,
}

/// Notes how long each part takes.
struct Phases {
    since: u64,
    done: Vec<(String, u64)>,
}

impl Phases {
    fn new() -> Self {
        Self { since: now_ns(), done: Vec::new() }
    }

    /// Ends a part; the next begins now.
    fn end(&mut self, name: &str) -> u64 {
        let now = now_ns();
        self.done.push((name.to_owned(), millis(self.since, now)));
        self.since = now;
        now
    }
}

fn millis(from: u64, to: u64) -> u64 {
    to.saturating_sub(from) / 1_000_000
}

pub(super) fn run(bench: &mut Bench, options: &Options, number: usize) -> Result<RunRecord, String> {
    let (mut phases, mut trial) = (Phases::new(), Trial::new(verdict::mode(options)));
    let topic = format!("drill-{number}");
    prepare_fillers(bench, options, number)?;
    make_topics(bench, &topic)?;
    bench.prepare_groups(&topic, options.reset)?;
    phases.end("topics");
    let proxy = Proxy::start(options, bench, number)?;
    let watched = [&bench.primary, &bench.secondary].map(Hangs::watch);
    let bootstrap = proxy.bootstrap(&bench.place, &bench.primary);
    let clients = clients::start(bench, &bootstrap, &topic, |kind, spec| match spec.mode {
        Mode::Consume => DriverSpec { flush_ms: 2000, settings: options.reset.settings(kind), ..spec },
        _ => DriverSpec { flush_ms: 2000, rate: options.rate, ..spec },
    })?;
    let groupless = if options.assign {
        Groupless::start(bench, &bootstrap, &topic, options.reset)?
    } else {
        Groupless::default()
    };
    clients::wait_steady(&clients, PARTITIONS)?;
    groupless.wait_steady(PARTITIONS)?;
    let steady_at = now_ns();
    // With `latest`, waiting would hide what a group skips if the fault comes before its first commit.
    if options.goals && options.reset != Reset::Latest {
        Commits::wait(bench, Side::Primary, &topic, PARTITIONS);
    }
    sleep(SETTLE);
    let mut commits = Vec::new();
    if options.one_log {
        commits.push(Commits::read(bench, Side::Primary, &topic)?);
    }
    let ends = bench.kafka.admin()?.end_offsets(&bench.primary.bootstrap(), &topic)?;
    phases.end("steady");

    let victims: Vec<usize> = (0..3).map(|i| (number + i) % PRIMARY_BROKERS).collect();
    let failed_at = take_down(&mut bench.primary, options, &victims, &mut trial);
    observe(
        bench,
        options,
        &clients,
        &topic,
        Window { start: failed_at, end: u64::MAX, to: Side::Secondary },
    );
    trial.note_failover(trial.clock.at(failed_at));
    if verdict::mode(options) == promises::Mode::SwitchPoint {
        outgrow(bench, &topic, &ends, options.observe);
    }
    if options.goals {
        // Java first commits 5 s after it has joined. Only committed records can be judged at the failback.
        Commits::wait(bench, Side::Secondary, &topic, PARTITIONS);
    }
    if options.one_log {
        commits.push(Commits::read(bench, Side::Secondary, &topic)?);
    }
    if options.one_log && options.partitions.is_some() {
        filler::print_state(&bench.place.state_file());
    }
    let restarted_at = phases.end("failover");

    bring_back(&mut bench.primary, options, &victims)?;
    let recovered_at = phases.end("recovery");
    trial.note_return(trial.clock.at(restarted_at), true);
    observe(
        bench,
        options,
        &clients,
        &topic,
        Window { start: recovered_at, end: u64::MAX, to: Side::Primary },
    );
    let ended_at = phases.end("failback");
    trial.note(promises::Event::Switch, trial.clock.at(restarted_at));

    let catch_up = if options.via.is_pointsman() { MUST_CATCH_UP } else { MAY_CATCH_UP };
    let lines = finish(clients, if options.one_log { steady_at } else { recovered_at }, catch_up);
    verdict::add_clients(&mut trial, options, &lines, steady_at);
    let mut histories = Vec::from_iter(lines.iter().map(Lines::history));
    let mut assigned = Vec::new();
    for (name, events) in groupless.finish(&histories, steady_at, catch_up) {
        trial.add_consumer(&name, &events);
        assigned.push(of_events(&name, &[], &events));
    }
    let [mut hangs, on_secondary] = watched.map(Hangs::finish);
    hangs.retain(|hang| !(failed_at..recovered_at).contains(&hang.start));
    hangs.extend(on_secondary.into_iter().filter(|hang| hang.end > failed_at));
    drop(proxy);
    phases.end("finish");
    bench.primary.wait_in_sync(&topic, SYNC_LIMIT)?;
    let windows = [
        Window { start: failed_at, end: restarted_at, to: Side::Secondary },
        Window { start: restarted_at, end: ended_at, to: Side::Primary },
    ];
    let logs = read_logs(bench, &topic)?;
    let mut readers = Vec::new();
    if options.one_log {
        locate_retried(&mut histories, &logs, restarted_at);
        let reader = |consumer| ReaderReport::new(consumer, (&histories, steady_at), &commits, &logs);
        readers.extend(histories.iter().chain(&assigned).map(reader));
    }
    let report = measure(&logs, &histories, &windows);
    let Judgement { faults, effects, .. } = verdict::judge(trial, options, &logs, &hangs);
    histories.extend(assigned);
    write_events(bench, number, &windows, &histories)?;
    delete_topics(bench, &topic)?;
    phases.end("verdict");
    let recovery_ms = millis(restarted_at, recovered_at);
    Ok(RunRecord { run: number, victims, recovery_ms, phases: phases.done, report, faults, effects, readers })
}

/// The filler topics live through all runs.
fn prepare_fillers(bench: &Bench, options: &Options, run: usize) -> Result<(), String> {
    let Some(partitions) = options.partitions else { return Ok(()) };
    let fillers = partitions.saturating_sub(PARTITIONS as usize);
    if run > 0 {
        return filler::wait_for_leaders(&bench.primary, fillers);
    }
    filler::fill(&bench.primary, fillers)?;
    filler::fill(&bench.secondary, fillers)
}

fn make_topics(bench: &Bench, topic: &str) -> Result<(), String> {
    for cluster in [&bench.primary, &bench.secondary] {
        cluster.create_topic(topic, PARTITIONS as usize, 3, &[("min.insync.replicas", "2")])?;
        cluster.wait_in_sync(topic, SYNC_LIMIT)?;
    }
    Ok(())
}

fn delete_topics(bench: &Bench, topic: &str) -> Result<(), String> {
    let admin = bench.kafka.admin()?;
    admin.delete_topic(&bench.primary.bootstrap(), topic)?;
    admin.delete_topic(&bench.secondary.bootstrap(), topic)
}

/// Takes the victims down and returns when the quorum was lost.
fn take_down(primary: &mut Cluster, options: &Options, victims: &[usize], trial: &mut Trial) -> u64 {
    let strike = |primary: &mut Cluster, some: &[usize]| {
        let at = now_ns();
        match options.fault {
            Fault::Kill => primary.kill(some),
            Fault::Pause => primary.pause(some),
        }
        at
    };
    if options.minority {
        let since = strike(primary, &victims[..2]);
        sleep(MINORITY);
        trial.note(promises::Event::Connections, trial.clock.at(since));
        return strike(primary, &victims[2..]);
    }
    strike(primary, victims)
}

/// Waits until no log is shorter on the secondary than the primary's `ends`. Otherwise the failback meets the known fault
/// `switch-points-fail-over-and-back`, and a member reads old records at its position from the secondary.
fn outgrow(bench: &Bench, topic: &str, ends: &[u64], limit: Duration) {
    // Producers that have not moved are a result.
    let _ = poll(limit, || {
        let now = bench.kafka.admin()?.end_offsets(&bench.secondary.bootstrap(), topic)?;
        now.iter().zip(ends).all(|(now, end)| now >= end).then_some(()).ok_or_else(String::new)
    });
}

fn bring_back(primary: &mut Cluster, options: &Options, victims: &[usize]) -> Result<(), String> {
    match options.fault {
        Fault::Kill => primary.restart(victims)?,
        Fault::Pause => primary.resume(victims),
    }
    if options.partitions.is_some() {
        primary.wait_ready_within(filler::RECOVERY_LIMIT)
    } else {
        primary.wait_ready()
    }
}

/// Waits until every client is served by the right cluster on every partition, both ways, or `--observe` is
/// over; then a little longer, so that what comes late is seen too. With no proxy nothing moves.
fn observe(bench: &Bench, options: &Options, clients: &[Client], topic: &str, window: Window) {
    sleep(HANDS_OFF);
    if options.via != Via::Direct {
        let target = match window.to {
            Side::Primary => &bench.primary,
            Side::Secondary => &bench.secondary,
        };
        // Not moved in time is a result, which the checker reports; it is not a failure of the drill.
        let _ = wait_for(options.observe.saturating_sub(HANDS_OFF), || {
            sleep(POLL);
            let log = ClusterLog::read(&bench.kafka, target, topic)?;
            clients.iter().try_for_each(|client| served(client, &log, window.start))
        });
    }
    sleep(SETTLE);
}

/// Whether each partition has an acknowledgement from this log, and a record of this log consumed, since then.
fn served(client: &Client, log: &ClusterLog, since: u64) -> Result<(), String> {
    let acked = client.producer.look(|events| {
        distinct(events, |event| match event {
            Event::Ack { t, p, seq, .. }
                if *t >= since && log.copies(&format!("{}-{seq}", client.name)) > 0 =>
            {
                Some(*p)
            }
            _ => None,
        })
    });
    let read = client.consumer.look(|events| {
        distinct(events, |event| match event {
            Event::Rec { t, p, v, .. } if *t >= since && log.copies(v) > 0 => Some(*p),
            _ => None,
        })
    });
    if acked + read == 2 * PARTITIONS as usize {
        return Ok(());
    }
    Err(format!("{}: {acked} partitions acknowledged, {read} consumed", client.name))
}

fn distinct(events: &[Event], partition: impl Fn(&Event) -> Option<u32>) -> usize {
    events.iter().filter_map(partition).collect::<HashSet<u32>>().len()
}

/// Stops the producers, lets the consumers catch up, and collects what everybody saw.
fn finish(mut clients: Vec<Client>, since: u64, catch_up: Duration) -> Vec<Lines> {
    let stopped_at = now_ns();
    for client in &mut clients {
        client.producer.stop();
    }
    // Acknowledgements come until a producer has flushed.
    let is_done = |events: &[Event]| events.iter().any(|event| matches!(event, Event::Done { .. }));
    clients.iter().for_each(|client| drop(client.producer.wait(CLOSE_LIMIT, is_done)));
    // A consumer that does not catch up is a result too.
    let _ = wait_for(catch_up, || caught_up(&clients, since));
    for client in &mut clients {
        client.consumer.stop();
    }
    let deadline = Instant::now() + CLOSE_LIMIT;
    let left = || deadline.saturating_duration_since(Instant::now());
    let lines = |client: Client| Lines {
        library: client.library,
        produced: until_stop(client.producer.finish(left()), stopped_at),
        consumed: until_stop(client.consumer.finish(left()), stopped_at),
    };
    clients.into_iter().map(lines).collect()
}

fn caught_up(clients: &[Client], since: u64) -> Result<(), String> {
    let acked: HashSet<String> = clients.iter().flat_map(|client| acked_since(client, since)).collect();
    for client in clients {
        let missing = client.consumer.look(|events| {
            let got: HashSet<&String> = events
                .iter()
                .filter_map(|e| if let Event::Rec { v, .. } = e { Some(v) } else { None })
                .collect();
            acked.iter().filter(|v| !got.contains(v)).count()
        });
        if missing > 0 {
            return Err(format!("{}: {missing} records not consumed", client.name));
        }
    }
    Ok(())
}

fn acked_since(client: &Client, since: u64) -> Vec<String> {
    let value = |event: &Event| match event {
        Event::Ack { t, seq, .. } if *t >= since => Some(format!("{}-{seq}", client.name)),
        _ => None,
    };
    client.producer.look(|events| events.iter().filter_map(value).collect())
}

/// The logs of the primary and of the secondary.
fn read_logs(bench: &Bench, topic: &str) -> Result<[ClusterLog; 2], String> {
    let read = |cluster: &Cluster| ClusterLog::read(&bench.kafka, cluster, topic);
    Ok([read(&bench.primary)?, read(&bench.secondary)?])
}

fn measure([primary, secondary]: &[ClusterLog; 2], clients: &[ClientHistory], windows: &[Window]) -> Report {
    check(&Input { partitions: PARTITIONS, clients, primary, secondary, windows })
}

/// Keeps what the clients saw, for a look at a run that went wrong; a later drill overwrites it.
fn write_events(
    bench: &Bench,
    number: usize,
    windows: &[Window],
    histories: &[ClientHistory],
) -> Result<(), String> {
    let path = bench.place.dir.join(format!("run-{number}-events.jsonl"));
    let file = File::create(&path).map_err(|e| format!("{}: {e}", path.display()))?;
    write_json(file.try_clone().map_err(|e| e.to_string())?, &windows)?;
    histories.iter().try_for_each(|history| write_json(file.try_clone().map_err(|e| e.to_string())?, history))
}
