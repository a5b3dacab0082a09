//! The part `racks`: consumers read from the follower in their zone, and go on without an error when it is killed.
//!
//! They read a topic that was filled before: new records would wait until the dead follower has left the in-sync replicas. A limit and
//! small responses keep them reading steadily.

use super::{
    DEADLINE,
    events::{Records, now, window},
    stage::{Proxy, Stage, settings},
    table::Figure,
};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Mode},
    drill::trial::{EXACT, Trial},
    judge::promises::Event,
    kafka::{Cluster, ClusterSpec},
};
use std::{fs, ops::Range, thread, time::Duration};

const TOPIC: &str = "racks";
const BROKERS: usize = 3;
const RECORD_BYTES: u32 = 10_000;
/// Enough for 100 s.
const RECORDS: usize = 5_000;
const KEYS: &str = "usage: true, near_reads: true, limits: [{ client_id: '*', fetch: 500kB/s }]";
const STEADY: Duration = Duration::from_secs(5);
/// The controller fences a dead broker after 9 s.
const AFTER_KILL: Duration = Duration::from_secs(12);
const PAUSE: Duration = Duration::from_secs(1);

pub(super) fn play(stage: &Stage) -> Result<Vec<Figure>, String> {
    let (mut cluster, [near, far], mut trial) = start_cluster(stage)?;
    let in_zone =
        |broker| stage.proxy(&cluster, &format!("{KEYS}, zones: {{ {}: [127.0.0.0/8] }}", rack(broker)));
    // At the second instance `client.rack` has to win over the zone of the address.
    let (by_address, by_setting, own) = (in_zone(near)?, in_zone(far)?, rack(near));
    let mut consumers = Vec::new();
    for kind in [ClientKind::Java, ClientKind::Librdkafka] {
        consumers.push((start_consumer(stage, kind, &by_address, None)?, &by_address));
        consumers.push((start_consumer(stage, kind, &by_setting, Some(&own))?, &by_setting));
    }
    consumers.iter().try_for_each(|(consumer, _)| Records::All.wait_for(consumer, 1))?;
    let mut figures = vec![share_sent(&cluster, near)?];
    for (consumer, proxy) in &consumers {
        figures.push(share_counted(proxy, consumer.client(), &own)?);
    }
    let (killed, since) = (now(), trial.now());
    cluster.kill(&[near]);
    let watched = killed..window(AFTER_KILL).end;
    trial.note(Event::Connections, since);
    for (consumer, _) in &consumers {
        let (name, pause) = (consumer.client(), longest_pause(consumer, &watched)?);
        let line = ("racks, follower killed: longest pause, s", "at most 1");
        figures.push(Figure::new(line, name, &format!("{:.2}", pause.as_secs_f64()), pause <= PAUSE));
        consumer.look(|events| trial.add_sample(name, events));
    }
    figures.extend(trial.judge(EXACT).figures("racks, follower killed", ""));
    Ok(figures)
}

fn rack(broker: usize) -> String {
    format!("rack-{broker}")
}

/// A cluster with a rack for each broker and a filled topic, the two followers of that topic, and its trial.
fn start_cluster(stage: &Stage) -> Result<(Cluster, [usize; 2], Trial), String> {
    let selector = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
    let properties = settings(&[selector, ("broker.rack", "rack-{broker}")]).into_iter().collect();
    let cluster =
        Cluster::start(&stage.kafka, ClusterSpec { properties, ..ClusterSpec::new(TOPIC, BROKERS) })?;
    cluster.create_topic(TOPIC, 1, BROKERS, &[])?;
    cluster.wait_in_sync(TOPIC, DEADLINE)?;
    let writer = DriverSpec::new(Mode::Produce, TOPIC, &cluster.bootstrap(), TOPIC);
    let trial = stage.fill(DriverSpec { partitions: 1, key_bytes: RECORD_BYTES, ..writer }, RECORDS)?;
    let partitions = stage.kafka.admin()?.describe_topic(&cluster.bootstrap(), TOPIC)?;
    let leader = partitions.first().and_then(|partition| usize::try_from(partition.leader).ok());
    let followers: Vec<_> = (0..BROKERS).filter(|broker| Some(cluster.node_id(*broker)) != leader).collect();
    let followers = <[usize; 2]>::try_from(followers).map_err(|_| "the topic has no leader")?;
    Ok((cluster, followers, trial))
}

fn start_consumer(
    stage: &Stage,
    kind: ClientKind,
    proxy: &Proxy,
    rack: Option<&str>,
) -> Result<Driver, String> {
    let name = format!("{}-{}", kind.name(), if rack.is_some() { "with-rack" } else { "without-rack" });
    let mut pairs = vec![("max.partition.fetch.bytes", "21000")];
    pairs.extend(rack.map(|rack| ("client.rack", rack)));
    let reads = DriverSpec::new(Mode::Consume, &name, &proxy.place.bootstrap(), TOPIC);
    stage.driver(kind, &DriverSpec { settings: settings(&pairs), ..reads })
}

/// The follower's share of what all brokers write, by the kernel's counters. It does not rely on Pointsman's word.
fn share_sent(cluster: &Cluster, follower: usize) -> Result<Figure, String> {
    let counters = || (0..BROKERS).map(|broker| written(cluster, broker)).collect::<Result<Vec<_>, _>>();
    let before = counters()?;
    thread::sleep(STEADY);
    let sent: Vec<u64> = counters()?.iter().zip(before).map(|(after, before)| after - before).collect();
    let share = 100 * sent[follower] / sent.iter().sum::<u64>().max(1);
    let line = ("racks: bytes that the broker in the clients' rack sends, % of all brokers", "at least 95");
    Ok(Figure::new(line, "", &share.to_string(), share >= 95))
}

/// The bytes that a broker's process has written to sockets and files.
fn written(cluster: &Cluster, broker: usize) -> Result<u64, String> {
    let path = format!("/proc/{}/io", cluster.pid(broker).ok_or("a broker does not run")?);
    let text = fs::read_to_string(&path).map_err(|e| format!("{path}: {e}"))?;
    let count = text.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse::<u64>().ok());
    count.ok_or_else(|| format!("{path} has no wchar"))
}

fn share_counted(proxy: &Proxy, client: &str, rack: &str) -> Result<Figure, String> {
    let rows = proxy.list(&format!("usage --by broker_zone --client-id {client}"), "rows")?;
    let (mut own, mut all) = (0, 0);
    for row in &rows {
        let bytes = row["bytes_out"].as_u64().unwrap_or(0);
        own += if row["broker_zone"] == rack { bytes } else { 0 };
        all += bytes;
    }
    let share = 100 * own / u64::max(all, 1);
    let line = ("racks: bytes from the client's own rack by usage, %", "at least 95");
    Ok(Figure::new(line, client, &share.to_string(), share >= 95))
}

/// The longest time between two records that overlaps a window.
fn longest_pause(consumer: &Driver, watched: &Range<Duration>) -> Result<Duration, String> {
    Records::All.delay_after(consumer, watched.end)?;
    let times = Records::All.times(consumer);
    let gaps = times.windows(2).filter(|pair| pair[1] >= watched.start && pair[0] <= watched.end);
    Ok(gaps.map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or_default())
}
