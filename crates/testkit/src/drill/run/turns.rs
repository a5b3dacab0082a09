//! Failovers in turn under one load: two clusters of three brokers, of which the active one loses two each time.
//!
//! The way back is a failover too. So no client starts again, and no failback is waited for.

use std::thread::sleep;

use super::{
    Bench, DriverSpec, MUST_CATCH_UP, Mode, Options, PARTITIONS, Proxy, Report, SETTLE, SYNC_LIMIT, Side,
    Window, bring_back, clients, finish, judge, make_topics, millis, now_ns, observe, read_logs, take_down,
    write_events,
};
use crate::kafka::Cluster;

const TOPIC: &str = "turns";
/// Of each cluster. With five, brokers alone fill two cores, and the drill measures the machine.
const BROKERS: usize = 3;
/// Records per second of each producer: one for each partition every 0.2 s, which is less than any failover takes.
const RATE: u32 = 30;

/// Runs `options.runs` failovers through a fleet, and then `with_instance` in which an instance dies too. Each is a window of the report.
pub(in crate::drill) fn run(options: &Options, with_instance: usize) -> Result<Report, String> {
    let mut bench = Bench::start(options, "turns-", [BROKERS; 2])?;
    make_topics(&bench, TOPIC)?;
    let Proxy::Fleet(fleet) = Proxy::start(options, &bench, 0)? else {
        return Err("failovers in turn need a fleet".into());
    };
    let clients = clients::start(&bench, &bench.place.bootstrap(), TOPIC, |kind, spec| match spec.mode {
        Mode::Consume => DriverSpec { flush_ms: 2000, settings: options.reset.settings(kind), ..spec },
        _ => DriverSpec { flush_ms: 2000, rate: RATE, ..spec },
    })?;
    clients::wait_steady(&clients, PARTITIONS)?;
    let mut windows = Vec::new();
    for number in 0..options.runs + with_instance {
        fleet.until_healthy()?;
        sleep(SETTLE);
        let on_primary = fleet.until_healthy()? == bench.primary.name();
        let to = if on_primary { Side::Secondary } else { Side::Primary };
        let victims: Vec<usize> = (0..=BROKERS / 2).map(|i| (number + i) % BROKERS).collect();
        let start = take_down(failing(&mut bench, to), options, &victims);
        if number >= options.runs {
            fleet.kill_instance(number);
        }
        observe(&bench, options, &clients, TOPIC, Window { start, end: u64::MAX, to });
        let end = now_ns();
        windows.push(Window { start, end, to });
        fleet.restart_dead()?;
        bring_back(failing(&mut bench, to), options, &victims)?;
        failing(&mut bench, to).wait_in_sync(TOPIC, SYNC_LIMIT)?;
        let (served, back) = (millis(start, end), millis(end, now_ns()));
        eprintln!("failover {number} to {to:?}: watched for {served} ms, brokers back after {back} ms");
    }
    let histories = finish(clients, windows.last().map_or(0, |window| window.end), MUST_CATCH_UP);
    drop(fleet);
    write_events(&bench, 0, &windows, &histories)?;
    let report = judge(&read_logs(&bench, TOPIC)?, &histories, &windows);
    bench.write_line(&report).map(|()| report)
}

/// The cluster that clients leave when they move to this side.
fn failing(bench: &mut Bench, to: Side) -> &mut Cluster {
    match to {
        Side::Primary => &mut bench.secondary,
        Side::Secondary => &mut bench.primary,
    }
}
