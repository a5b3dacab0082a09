//! The run: steady traffic, switches, the end, the verdict.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::super::Options as Base;
use super::super::bench::{Bench, now_ns, write_json};
use super::super::fleet::Fleet;
use super::super::proxy::Proxy;
use super::super::summary::Figure;
use super::crashes::Crashes;
use serde::Serialize;

use super::{
    ConsumerReport, Options, ProducerReport, StateFile, Summary, SwitchRecord, migrate, one_log,
    producer_settings, tally,
};
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, Reset};
use crate::history::{
    ClientHistory, SequenceInput, Side, Visit, check_sequence, of_events, out_of_order, silences, unread,
};
use crate::kafka::Cluster;
use crate::log::ClusterLog;
use crate::pointsman::Place;
use crate::process::wait_for;
use crate::rng::Rng;

pub(super) const TOPIC: &str = "pingpong";
const PARTITIONS: u32 = 6;
const STEADY_LIMIT: Duration = Duration::from_secs(180);
const SYNC_LIMIT: Duration = Duration::from_secs(180);
const CATCH_UP: Duration = Duration::from_secs(30);
/// Producers have as long to deliver what they have: a record given up too early would be an error of the drill.
const FLUSH: Duration = Duration::from_secs(15);
/// A coordinator waits for a member that is gone until its session has ended, by default for 45 s.
const REJOIN_LIMIT: Duration = Duration::from_secs(90);
/// Time after a crash until clients have forgotten it. librdkafka resets its back-off 10 s after its last connection attempt
/// (`reconnect.backoff.max.ms`). And a consumer reads on for a heartbeat interval before it rejoins, so earlier records prove nothing.
const AFTER_CRASH: Duration = Duration::from_secs(12);
const CLOSE_LIMIT: Duration = Duration::from_secs(20);

pub(super) struct Client {
    name: &'static str,
    producer: Driver,
    consumer: Driver,
}

pub(super) fn run(bench: &Bench, base: &Base, options: &Options) -> Result<Summary, String> {
    create_topics(bench)?;
    let mut proxy = if options.migrate {
        Proxy::Pointsman(migrate::start(bench)?)
    } else {
        Proxy::start(base, bench, 0)?
    };
    let command = if options.migrate { migrate::command } else { Place::switch };
    let clients = start_clients(bench, &proxy.bootstrap(&bench.place, &bench.primary), options)?;
    wait_steady(&clients)?;
    let more = super::producers::Producers::start(bench, TOPIC, options)?;
    let steady_at = now_ns();
    let mut visits = vec![visit(bench, Side::Primary)?];
    (visits[0].begun, visits[0].starts) = (0, vec![0; PARTITIONS as usize]);
    let old_state = match options.fleet {
        Some(_) => Vec::new(),
        None => std::fs::read(bench.place.state_file()).map_err(|e| format!("the state file: {e}"))?,
    };
    let (mut switches, mut left) = (Vec::new(), Vec::new());
    let (mut rng, mut crashes) = (Rng::new(options.seed), Crashes::new());
    for number in 0..options.switches {
        let pause = rng.ms(options.pause.0, options.pause.1);
        sleep(pause);
        let side = if number % 2 == 0 { Side::Secondary } else { Side::Primary };
        visits.push(visit(bench, side)?);
        let switch = match (options.crash, &mut proxy) {
            (Some(state), Proxy::Pointsman(pointsman)) => timed(bench, side, pause, |to| {
                one_log::crash(
                    (pointsman, &bench.place),
                    &|place| command(place, to),
                    crashes.delay(&mut rng),
                    (state, &old_state),
                )
                .map(|kill| crashes.note(kill))
            }),
            (_, Proxy::Fleet(fleet)) if fleet.has_faults_at_switches() => {
                switch_under_fault(bench, fleet, side, pause, &mut left)?
            }
            _ if options.migrate => timed(bench, side, pause, |to| command(&bench.place, to)),
            _ => switch(bench, side, pause),
        };
        print_switch(number, &switch);
        if switch.failure.is_some() {
            // Nothing moved: what follows still belongs to the visit before.
            visits.pop();
        }
        switches.push(switch);
        if options.crash.is_some_and(|state| state != StateFile::Kept) {
            wait_until_served(&clients, options.observe);
        }
    }
    proxy.end_faults()?;
    let fleet = match &mut proxy {
        Proxy::Fleet(fleet) => Some(fleet.conclude(&bench.place, &bench.primary.bootstrap())?),
        _ => None,
    };
    let switched_at = now_ns();
    // A producer that does not come back is a result, which the report names.
    let _ =
        wait_for(options.observe, || clients.iter().try_for_each(|client| recovered(client, switched_at)));
    if fleet.is_some() || options.crash.is_some() {
        // A consumer that waits for its coordinator looks like one that has read everything. The verdict names one that stays silent.
        let _ = wait_for(REJOIN_LIMIT, || clients.iter().try_for_each(|client| reads(client, switched_at)));
    }
    let more = more.finish()?;
    let mut end = finish(clients);
    drop(proxy);
    let logs =
        [&bench.primary, &bench.secondary].map(|cluster| ClusterLog::read(&bench.kafka, cluster, TOPIC));
    let [primary, secondary] = logs;
    let (primary, secondary) = (primary?, secondary?);
    write_events(bench, &visits, &end)?;
    let producers: Vec<ClientHistory> =
        end.iter_mut().map(|e| std::mem::take(&mut e.producer)).chain(more).collect();
    let input =
        SequenceInput { producers: &producers, primary: &primary, secondary: &secondary, visits: &visits };
    let stale_acks = (!left.is_empty()).then(|| tally::stale_acks(&input, &left));
    let closed = end.iter().map(|end| end.closed).chain(std::iter::repeat(true));
    let sequences = check_sequence(&input).into_iter().zip(&producers).zip(closed);
    let producer = |((sequence, history), closed): ((_, &ClientHistory), bool)| ProducerReport {
        sequence,
        silence_ms: silence(history),
        silences: per_switch(history, &visits),
        silences_ms: silences_ms(history, &visits),
        recovered: is_back(history, closed, switched_at),
    };
    let producer_reports = sequences.map(producer).collect();
    let on_primary = visits.last().is_some_and(|visit| visit.side == Side::Primary);
    let logs = if on_primary { [&primary, &secondary] } else { [&secondary, &primary] };
    let mut expected = producers.clone();
    if options.reset == Reset::Latest {
        // A new group begins at the end: what was there before it is not for it.
        expected.iter_mut().for_each(|producer| producer.acks.retain(|ack| ack.at >= steady_at));
    }
    let standby = if on_primary { &bench.secondary } else { &bench.primary }.bootstrap();
    let consumer = |end: &Ended| {
        let committed = bench.kafka.admin()?.committed(&standby, TOPIC, &group(&end.consumer.client))?;
        Ok(consumer_report(&end.consumer, &expected, logs, &committed, &visits))
    };
    let consumers = end.iter().map(consumer).collect::<Result<_, String>>()?;
    let crashes = crashes.report(&producers, end.iter().map(|end| &end.consumer));
    Ok(Summary {
        seed: options.seed,
        switches,
        producers: producer_reports,
        consumers,
        stale_acks,
        fleet,
        crashes,
    })
}

pub(super) fn create_topics(bench: &Bench) -> Result<(), String> {
    for cluster in [&bench.primary, &bench.secondary] {
        cluster.create_topic(TOPIC, PARTITIONS as usize, cluster.size().min(3), &[])?;
        cluster.wait_in_sync(TOPIC, SYNC_LIMIT)?;
    }
    Ok(())
}

pub(super) fn print_switch(number: usize, switch: &SwitchRecord) {
    let failure = switch.failure.as_deref().unwrap_or("");
    eprintln!("switch {number} to {}: {} ms {failure}", switch.to, switch.took_ms);
}

/// The group of a client's consumer.
pub(super) fn group(client: &str) -> String {
    format!("{TOPIC}-{client}")
}

fn cluster(bench: &Bench, side: Side) -> &Cluster {
    match side {
        Side::Primary => &bench.primary,
        Side::Secondary => &bench.secondary,
    }
}

/// A visit that is about to begin.
fn visit(bench: &Bench, side: Side) -> Result<Visit, String> {
    let bootstrap = cluster(bench, side).bootstrap();
    let starts = bench.kafka.admin()?.end_offsets(&bootstrap, TOPIC)?;
    Ok(Visit { side, begun: now_ns(), starts })
}

pub(super) fn switch(bench: &Bench, side: Side, pause: Duration) -> SwitchRecord {
    timed(bench, side, pause, |to| bench.switch(to))
}

/// Adds the end offsets that the old cluster has right after the switch to `left`. A fleet that does not recover ends the drill.
fn switch_under_fault(
    bench: &Bench,
    fleet: &mut Fleet,
    side: Side,
    pause: Duration,
    left: &mut Vec<Vec<u64>>,
) -> Result<SwitchRecord, String> {
    let old = if side == Side::Primary { &bench.secondary } else { &bench.primary };
    let ends = || bench.kafka.admin()?.end_offsets(&old.bootstrap(), TOPIC);
    let switch = timed(bench, side, pause, |to| {
        fleet.switch_under_fault(&bench.place, to, ends).map(|ends| left.push(ends))
    });
    switch.failure.clone().map_or(Ok(switch), Err)
}

fn timed(
    bench: &Bench,
    side: Side,
    pause: Duration,
    switch: impl FnOnce(&str) -> Result<(), String>,
) -> SwitchRecord {
    let to = cluster(bench, side).name().to_owned();
    let begun = Instant::now();
    let failure = switch(&to).err();
    SwitchRecord { to, pause_ms: millis(pause), took_ms: millis(begun.elapsed()), failure }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn start_clients(
    bench: &Bench,
    bootstrap: &str,
    options: &Options,
) -> Result<Vec<Client>, String> {
    bench.prepare_groups(TOPIC, options.reset)?;
    let start = |kind: &ClientKind, mode| {
        let mut settings = if mode == Mode::Produce {
            producer_settings(*kind, options)
        } else {
            options.reset.settings(*kind)
        };
        if options.kip_848
            && mode == Mode::Consume
            && matches!(kind, ClientKind::Java | ClientKind::Librdkafka)
        {
            settings.insert("group.protocol".to_owned(), "consumer".to_owned());
        }
        let spec = DriverSpec {
            rate: options.rate,
            settings,
            flush_ms: millis(FLUSH),
            group: group(kind.name()),
            ..DriverSpec::new(mode, kind.name(), bootstrap, TOPIC)
        };
        Driver::start(&bench.programs[kind], &spec)
    };
    let client = |kind: &ClientKind| {
        Ok(Client {
            name: kind.name(),
            producer: start(kind, Mode::Produce)?,
            consumer: start(kind, Mode::Consume)?,
        })
    };
    bench.programs.keys().map(client).collect()
}

pub(super) fn wait_steady(clients: &[Client]) -> Result<(), String> {
    for client in clients {
        for driver in [&client.producer, &client.consumer] {
            let all = |events: &[Event]| partitions(events, 0).len() == PARTITIONS as usize;
            driver.wait(STEADY_LIMIT, all).map_err(|e| format!("no steady state: {e}"))?;
        }
    }
    Ok(())
}

fn partitions(events: &[Event], since: u64) -> HashSet<u32> {
    let of = |event: &Event| match event {
        Event::Ack { t, p, .. } | Event::Rec { t, p, .. } if *t >= since => Some(*p),
        _ => None,
    };
    events.iter().filter_map(of).collect()
}

pub(super) fn recovered(client: &Client, since: u64) -> Result<(), String> {
    let acked = client.producer.look(|events| partitions(events, since).len());
    if acked == PARTITIONS as usize { Ok(()) } else { Err(format!("{}: {acked} partitions", client.name)) }
}

fn reads(client: &Client, since: u64) -> Result<(), String> {
    let read = client.consumer.look(|events| partitions(events, since).len());
    if read == PARTITIONS as usize { Ok(()) } else { Err(format!("{}: {read} partitions", client.name)) }
}

/// Waits until every client has written and read every partition, so that each crash is measured by itself. One that does not is a result.
fn wait_until_served(clients: &[Client], limit: Duration) {
    sleep(AFTER_CRASH);
    let since = now_ns();
    let _ = wait_for(limit, || {
        sleep(Duration::from_millis(250));
        clients.iter().try_for_each(|client| recovered(client, since).and_then(|()| reads(client, since)))
    });
}

fn acked_partitions(history: &ClientHistory, since: u64) -> usize {
    history.acks.iter().filter(|a| a.at >= since).map(|a| a.partition).collect::<HashSet<u32>>().len()
}

/// Whether a producer was acknowledged on every partition since a moment, and ended by itself.
pub(super) fn is_back(history: &ClientHistory, closed: bool, since: u64) -> bool {
    acked_partitions(history, since) == PARTITIONS as usize && closed
}

/// What is left of a client.
pub(super) struct Ended {
    pub(super) producer: ClientHistory,
    pub(super) consumer: ClientHistory,
    /// Whether the producer delivered everything and ended by itself.
    pub(super) closed: bool,
}

/// Stops the producers, lets the consumers catch up, and collects what everybody saw.
pub(super) fn finish(mut clients: Vec<Client>) -> Vec<Ended> {
    for client in &mut clients {
        client.producer.stop();
    }
    let done = |client: &Client| {
        let done = client.producer.look(|events| events.iter().any(|e| matches!(e, Event::Done { .. })));
        if done { Ok(()) } else { Err(client.name.to_owned()) }
    };
    // Who is not done by then is reported.
    let _ = wait_for(CLOSE_LIMIT, || clients.iter().try_for_each(done));
    sleep_until_still(&clients);
    for client in &mut clients {
        client.consumer.stop();
    }
    let end = |client: Client| {
        let (produced, consumed) =
            (client.producer.finish(Duration::from_secs(1)), client.consumer.finish(CLOSE_LIMIT));
        Ended {
            closed: produced.iter().any(|e| matches!(e, Event::Done { .. })),
            producer: of_events(client.name, &produced, &[]),
            consumer: of_events(client.name, &[], &consumed),
        }
    };
    clients.into_iter().map(end).collect()
}

/// Waits until no consumer has got anything for longer than it takes to join a group: some have to wait for a heartbeat, 3 s.
fn sleep_until_still(clients: &[Client]) {
    let still = Duration::from_secs(5).as_nanos();
    let newest = |client: &Client| {
        client.consumer.look(|events| {
            events.iter().rev().find_map(|e| if let Event::Rec { t, .. } = e { Some(*t) } else { None })
        })
    };
    let _ = wait_for(CATCH_UP, || {
        let newest = clients.iter().filter_map(newest).max().unwrap_or(0);
        if u128::from(now_ns().saturating_sub(newest)) > still {
            Ok(())
        } else {
            Err("records arrive".to_owned())
        }
    });
}

fn silence(history: &ClientHistory) -> u64 {
    let longest = |partition: u32| {
        let mut times: Vec<u64> =
            history.acks.iter().filter(|a| a.partition == partition).map(|a| a.at).collect();
        times.sort_unstable();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
    };
    (0..PARTITIONS).map(longest).max().unwrap_or(0) / 1_000_000
}

fn per_switch(history: &ClientHistory, visits: &[Visit]) -> Figure {
    Figure::of(silences_ms(history, visits).into_iter().map(Some))
}

fn silences_ms(history: &ClientHistory, visits: &[Visit]) -> Vec<u64> {
    let begun: Vec<u64> = visits[1..].iter().map(|visit| visit.begun).collect();
    silences(history, &begun)
}

/// `logs`: of the cluster that serves at the end, and of the other one. `committed`: the offsets of its group on the other one.
fn consumer_report(
    consumer: &ClientHistory,
    producers: &[ClientHistory],
    [serving, other]: [&ClusterLog; 2],
    committed: &HashMap<u32, u64>,
    visits: &[Visit],
) -> ConsumerReport {
    let got: HashSet<&str> = consumer.consumed.iter().map(|c| c.value.as_str()).collect();
    let acks = producers.iter().flat_map(|p| &p.acks);
    ConsumerReport {
        client: consumer.client.clone(),
        consumed: got.len(),
        not_consumed: acks.filter(|a| !got.contains(a.value.as_str())).count(),
        served: unread(consumer, producers, serving, other, &HashMap::new()),
        elsewhere: unread(consumer, producers, other, serving, committed),
        consumed_again: consumer.consumed.len() - got.len(),
        out_of_order: out_of_order(consumer),
        silences: per_switch(consumer, visits),
        first_error: consumer.errors.first().map(|error| error.message.clone()),
        app_errors: consumer.errors.len(),
        fatal_errors: consumer.errors.iter().filter(|e| e.fatal).count(),
    }
}

/// Keeps what the clients saw, for a look at a run that went wrong; a later drill overwrites it.
pub(super) fn write_events(bench: &Bench, visits: &impl Serialize, ends: &[Ended]) -> Result<(), String> {
    let path = bench.place.dir.join("pingpong-events.jsonl");
    let file = || File::options().append(true).open(&path).map_err(|e| format!("{}: {e}", path.display()));
    File::create(&path).map_err(|e| format!("{}: {e}", path.display()))?;
    write_json(file()?, visits)?;
    ends.iter().try_for_each(|end| {
        write_json(file()?, &end.producer)?;
        write_json(file()?, &end.consumer)
    })
}
