//! What happens in each scene, and what it allows.

use super::{
    load::{Allowed, Load},
    site::{LIMIT, Shape, Site},
};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, install},
    fleet::Instance,
    judge::{Kind, promises::Event as Promised},
    process::{run_dir, wait_for},
};
use serde_json::json;
use std::{collections::HashSet, fs, thread, time::Duration};

const ORDERS: &str = "orders";
const STALL: Duration = Duration::from_secs(3);
/// Longer than `unavailable_after` and Kafka's own wait for a broker together.
const WATCHED_S: u64 = 35;
const NOTHING: Allowed = Allowed { pause: Duration::from_secs(60), errors: false, rereads: false, log: &[] };
/// Libraries report broken connections.
const ERRORS: Allowed = Allowed { errors: true, ..NOTHING };
const REREADS: Allowed = Allowed { rereads: true, ..ERRORS };

type Play = fn(&mut Site) -> Result<(), String>;

pub(super) struct Scene {
    pub(super) name: &'static str,
    pub(super) shape: Shape,
    pub(super) play: Play,
}

pub(super) const SCENES: [Scene; 11] = [
    Scene { name: "below-minimum", shape: asynchronous([5, 3]), play: below_minimum },
    Scene { name: "leaderless", shape: synchronous([3, 1]), play: leaderless },
    Scene { name: "command", shape: synchronous([3, 1]), play: command },
    Scene { name: "append-time", shape: synchronous([1, 1]), play: append_time },
    Scene { name: "stopped-copy", shape: synchronous([1, 1]), play: stopped_copy },
    Scene { name: "no-produce", shape: Shape { has_relays: true, ..asynchronous([3, 1]) }, play: no_produce },
    Scene { name: "stalls", shape: asynchronous([1, 1]), play: stalls },
    Scene { name: "failover", shape: synchronous([1, 1]), play: failover },
    Scene { name: "switch", shape: synchronous([1, 1]), play: switch },
    Scene { name: "silent-site", shape: synchronous([1, 1]), play: silent_site },
    Scene { name: "maintenance", shape: asynchronous([4, 3]), play: maintenance },
];

const fn asynchronous(brokers: [usize; 2]) -> Shape {
    Shape { brokers, is_synchronous: false, has_relays: false }
}

const fn synchronous(brokers: [usize; 2]) -> Shape {
    Shape { is_synchronous: true, ..asynchronous(brokers) }
}

fn orders(site: &Site, partitions: u16, replicas: usize, settings: &[(&str, &str)]) -> Result<Load, String> {
    site.kafka.admin()?.create_topic(&site.bootstrap(), ORDERS, partitions.into(), replicas, settings)?;
    let load = Load::start(site, site.bootstrap(), (ORDERS, partitions), true)?;
    site.until_ready().map(|()| load)
}

/// Carries out an event that moves the chain. It lasts until all clients work on the secondary.
fn leave_primary(site: &mut Site, load: &mut Load, event: Promised, act: Play) -> Result<(), String> {
    let begun = load.trial.now();
    act(site)?;
    site.until(|main| main["active"] == "secondary").and_then(|()| load.work(0))?;
    match event {
        Promised::Failover => load.trial.note_failover(begun),
        _ => load.trial.note(event, begun),
    }
    Ok(())
}

fn kill(site: &mut Site, brokers: &[usize]) -> Result<(), String> {
    site.clusters[0].kill(brokers);
    Ok(())
}

fn judge_move(site: &Site, load: Load, allowed: Allowed) -> Result<(), String> {
    load.judge(site, allowed).and(site.expect_moves(1))
}

/// A new leader below the minimum keeps an old high watermark, and shows the last acknowledged records to nobody.
fn below_minimum(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 20, 3, &[])?;
    leave_primary(site, &mut load, Promised::PartialOutage, |site| kill(site, &[0, 1]))?;
    // For the partitions that have lost their leader, the move was a failover.
    load.trial.note_failover(load.trial.now());
    load.work(3)?;
    let mut hidden = load.acknowledged();
    load.log(site)?.iter().for_each(|record| _ = hidden.remove(&record.value));
    println!("{} acknowledged records wait for their brokers", hidden.len());
    let restarted = load.trial.now();
    site.clusters[0].restart(&[0, 1])?;
    site.clusters[0].wait_in_sync(ORDERS, LIMIT).and_then(|()| site.until_ready())?;
    load.trial.note_return(restarted, true);
    load.judge(site, Allowed { log: &[Kind::Late], ..REREADS })
}

fn leaderless(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 1, &[("min.insync.replicas", "1")])?;
    leave_primary(site, &mut load, Promised::PartialOutage, |site| kill(site, &[1]))?;
    judge_move(site, load, REREADS)
}

fn command(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 1, &[("min.insync.replicas", "1")])?;
    leave_primary(site, &mut load, Promised::PartialOutage, |site| {
        site.clusters[0].kill(&[1]);
        for instance in &site.instances {
            instance
                .until(|status| status["clusters"][0]["unavailable"].to_string().contains("leaderless"))?;
        }
        println!("{}", site.command("switch --to secondary")?);
        Ok(())
    })?;
    judge_move(site, load, REREADS)
}

fn append_time(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 1, &[("message.timestamp.type", "LogAppendTime")])?;
    let times = |site: &Site| {
        let records = site.kafka.admin()?.read_timed(&site.bootstrap(), ORDERS)?;
        Ok::<HashSet<_>, String>(
            records.into_iter().map(|of| (of.partition, of.offset, of.timestamp)).collect(),
        )
    };
    let before = times(site)?;
    leave_primary(site, &mut load, Promised::Failover, |site| kill(site, &[0]))?;
    judge_move(site, load, ERRORS)?;
    before.is_subset(&times(site)?).then_some(()).ok_or("timestamps have changed".into())
}

fn stopped_copy(site: &mut Site) -> Result<(), String> {
    site.kafka.admin()?.create_topic(&site.bootstrap(), "stopped", 6, 1, &[])?;
    let mut load = orders(site, 6, 1, &[])?;
    for servers in [site.bootstrap(), site.clusters[1].bootstrap()] {
        let producer = Driver::start(
            &install(ClientKind::Java)?,
            &DriverSpec::new(Mode::Produce, "stray", &servers, "stopped"),
        )?;
        producer.wait(LIMIT, |events| events.iter().any(|event| matches!(event, Event::Ack { .. })))?;
    }
    site.until(|main| main["one_log"]["synchronous"]["unprotected_topics"] == json!(["stopped"]))?;
    leave_primary(site, &mut load, Promised::Failover, |site| kill(site, &[0]))?;
    judge_move(site, load, ERRORS)?;
    site.until(|main| main["one_log"]["synchronous"]["waiting_topics"] == json!(["stopped"]))
}

fn no_produce(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 3, &[])?;
    leave_primary(site, &mut load, Promised::PartialOutage, |site| {
        site.mutes[1].send_replace(true);
        Ok(())
    })?;
    judge_move(site, load, REREADS)
}

/// The control has no Pointsman.
fn stalls(site: &mut Site) -> Result<(), String> {
    site.clusters[0].create_topic("control", 6, 1, &[])?;
    let mut control = Load::start(site, site.clusters[0].bootstrap(), ("control", 6), true)?;
    let mut load = orders(site, 6, 1, &[])?;
    for _ in 0..3 {
        let begun = [&load, &control].map(|of| of.trial.now());
        site.clusters[0].pause(&[0]);
        thread::sleep(STALL);
        site.clusters[0].resume(&[0]);
        load.trial.note(Promised::Stall, begun[0]);
        control.trial.note(Promised::Stall, begun[1]);
        load.work(5)?;
    }
    load.judge(site, NOTHING).and(control.judge(site, NOTHING)).and(site.expect_moves(0))
}

fn failover(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 1, &[])?;
    leave_primary(site, &mut load, Promised::Failover, |site| kill(site, &[0]))?;
    judge_move(site, load, ERRORS)
}

fn switch(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 1, &[])?;
    leave_primary(site, &mut load, Promised::Switch, |site| site.command("switch --to secondary").map(drop))?;
    judge_move(site, load, NOTHING)
}

/// The primary, the leader of the fleet and that of etcd freeze. The instance wakes when its clients have gone on elsewhere.
fn silent_site(site: &mut Site) -> Result<(), String> {
    site.clusters[0].create_topic(ORDERS, 6, 1, &[])?;
    let mut load = Load::start(site, site.bootstrap(), (ORDERS, 6), false)?;
    site.until_ready()?;
    let mut states = site.etcd.iter().map(|member| member.call("/v3/maintenance/status", &json!({})));
    let member = states.position(|state| state.is_ok_and(|of| of["leader"] == of["header"]["member_id"]));
    let (member, leader) =
        member.zip(site.instances.iter().position(Instance::leads)).ok_or("a leader is missing")?;
    let (mut frozen, silenced) = (site.instances.remove(leader), load.trial.now());
    site.clusters[0].pause(&[0]);
    site.etcd[member].pause();
    frozen.process.pause();
    let begun = std::time::Instant::now();
    site.until(|main| main["active"] == "secondary")?;
    println!("the fleet has failed over in {} ms", begun.elapsed().as_millis());
    load.trial.note_failover(silenced);
    load.work(0).and_then(|()| load.work(5))?;
    let (old, ends) = (load.acknowledged(), site.kafka.admin()?.end_offsets(&site.bootstrap(), ORDERS)?);
    site.etcd[member].resume();
    frozen.process.resume();
    site.instances.push(frozen);
    site.until(|main| main["active"] == "secondary").and_then(|()| load.work(5))?;
    load.trial.note(Promised::Instance, silenced);
    let stale = load
        .log(site)?
        .into_iter()
        .filter(|of| of.offset >= ends[of.partition as usize] && old.contains(&of.value))
        .count();
    // Clients of the frozen instance wait for their own timeouts.
    judge_move(
        site,
        load,
        Allowed { log: &[Kind::Repeated, Kind::RetryOutOfOrder], pause: LIMIT, ..REREADS },
    )?;
    if stale == 0 {
        Ok(())
    } else {
        Err(format!("the instance has written {stale} old records when it woke"))
    }
}

/// Rolling restarts, a crash, a reassignment and a quota.
fn maintenance(site: &mut Site) -> Result<(), String> {
    let mut load = orders(site, 6, 3, &[])?;
    let restart = |cluster: &mut crate::kafka::Cluster, broker| {
        cluster.restart(&[broker]).and_then(|()| cluster.wait_ready())?;
        [ORDERS, "__consumer_offsets"].iter().try_for_each(|topic| cluster.wait_in_sync(topic, LIMIT))
    };
    let begun = load.trial.now();
    for cluster in &mut site.clusters {
        for broker in 0..cluster.size() {
            cluster.stop(broker);
            cluster.wait_stopped(broker, LIMIT).and_then(|()| restart(cluster, broker))?;
        }
    }
    site.clusters[0].kill(&[0]);
    load.work(WATCHED_S).and_then(|()| restart(&mut site.clusters[0], 0))?;
    reassign(site)?;
    load.trial.note(Promised::Connections, begun);
    let quota = |change| {
        site.tool(
            "kafka.admin.ConfigCommand",
            &format!("--alter --entity-type clients --entity-default {change}"),
        )
    };
    let throttled = load.trial.now();
    quota("--add-config producer_byte_rate=300")?;
    load.work(WATCHED_S)?;
    quota("--delete-config producer_byte_rate")?;
    load.trial.note(Promised::Stall, throttled);
    load.judge(site, REREADS).and(site.expect_moves(0))
}

/// Each partition loses its leader, and gets the broker that it has lacked.
fn reassign(site: &Site) -> Result<(), String> {
    let describe = || site.kafka.admin()?.describe_topic(&site.clusters[0].bootstrap(), ORDERS);
    let (before, file) = (describe()?, run_dir().join("reassignment.json"));
    let partitions = Vec::from_iter(before.iter().map(|of| {
        json!({ "topic": ORDERS, "partition": of.partition, "replicas": Vec::from_iter((1..=4).filter(|node| *node != of.leader)) })
    }));
    fs::write(&file, json!({ "version": 1, "partitions": partitions }).to_string())
        .map_err(|error| error.to_string())?;
    site.tool(
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
        &format!("--execute --reassignment-json-file {}", file.display()),
    )?;
    wait_for(LIMIT, || {
        let has_moved =
            describe()?.iter().zip(&before).all(|(now, then)| !now.replicas.contains(&then.leader));
        has_moved.then_some(()).ok_or("the reassignment runs".into())
    })
}
