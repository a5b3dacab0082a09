//! Three clusters and a standby behind one Pointsman. Every cluster has every topic, so a record that takes a wrong route is written, and found.

use super::Options;
use crate::clients::{Driver, DriverSpec, Event, Mode, Program};
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::log::LogRecord;
use crate::pointsman::{Place, Pointsman};

pub(super) const CLUSTERS: [&str; 4] = ["c1", "c2", "c3", "standby"];
pub(super) const STANDBY: usize = 3;
/// Each topic with the cluster that its route leads to, in alphabetical order.
pub(super) const TOPICS: [(&str, usize); 5] =
    [("analogue", 1), ("app-something", 0), ("apples", 0), ("apricots", 1), ("bananas", 2)];
pub(super) const UNROUTED: &str = "cherries";
pub(super) const PARTITIONS: u32 = 6;

/// With their usual small heap, brokers have pauses of 100 ms or more, which clients without a proxy see too.
const RARE_COLLECTIONS: [&str; 4] = ["-Xms1g", "-Xmx1g", "-Xmn800m", "-XX:MetaspaceSize=256m"];

pub(super) struct Stage {
    pub(super) proxy: Pointsman,
    pub(super) place: Place,
    pub(super) clusters: Vec<Cluster>,
    pub(super) kafka: Kafka,
    /// Records per second of each producer.
    rate: u32,
}

impl Stage {
    /// The chain `failing` gets the standby.
    pub(super) fn start(place: Place, options: &Options) -> Result<Self, String> {
        let (&Options { brokers, failing, rate, .. }, is_timed) = (options, options.gap.is_some());
        let kafka = Kafka::install()?;
        let keys = ["consumer.", "consumer.min.", "share.", "share.min."];
        let properties = keys.map(|key| (format!("group.{key}heartbeat.interval.ms"), "1000".to_owned()));
        let jvm_args = if is_timed { RARE_COLLECTIONS.map(String::from).to_vec() } else { Vec::new() };
        let spec = |name| ClusterSpec {
            properties: properties.to_vec(),
            jvm_args: jvm_args.clone(),
            ..ClusterSpec::new(name, brokers)
        };
        let spawned = CLUSTERS.map(|name| Cluster::spawn(&kafka, spec(name)));
        let mut clusters = spawned.into_iter().collect::<Result<Vec<_>, _>>()?;
        let mut config =
            format!("admin: {{ listen: 127.0.0.1:{} }}\nstate: none\nclusters:\n", place.admin_port);
        for cluster in &mut clusters {
            cluster.wait_ready()?;
            for topic in TOPICS.iter().map(|(topic, _)| *topic).chain([UNROUTED]) {
                cluster.create_topic(topic, PARTITIONS as usize, brokers.min(3), &[])?;
            }
            // A busy machine must not count as an outage. Killed brokers refuse connections at once.
            let (name, servers) = (cluster.name(), cluster.bootstrap().replace(',', ", "));
            config +=
                &format!("  {name}: {{ bootstrap_servers: [{servers}], health: {{ timeout: 20s }} }}\n");
        }
        let listen = match place.ports[..] {
            [first, .., last] => format!("{first}-{last}"),
            // Some clients take nodes with the same address for one.
            _ => format!("{}\n    slots: 1", place.ports[0]),
        };
        config += &format!("virtual_clusters:\n  main:\n    listen: 127.0.0.1:{listen}\n    routes:\n");
        for (chain, topics) in ["app*", "a*", "b*"].into_iter().enumerate() {
            let standby = if chain == failing { ", standby" } else { "" };
            config += &format!("      - {{ topics: '{topics}', chain: [{}{standby}] }}\n", CLUSTERS[chain]);
        }
        Ok(Self { proxy: Pointsman::start_with(&place, &config, "mesh.log")?, place, clusters, kafka, rate })
    }

    /// A producer or consumer of one topic, through Pointsman.
    pub(super) fn driver(
        &self,
        program: &Program,
        mode: Mode,
        name: &str,
        topic: &str,
    ) -> Result<Driver, String> {
        let spec = DriverSpec::new(mode, &format!("{name}-{topic}"), &self.place.bootstrap(), topic);
        Driver::start(program, &DriverSpec { rate: self.rate, partitions: PARTITIONS, ..spec })
    }

    /// A producer that writes to a cluster without Pointsman.
    pub(super) fn direct_producer(&self, program: &Program, cluster: usize) -> Result<Driver, String> {
        let (name, servers) = (format!("direct-{}", CLUSTERS[cluster]), self.clusters[cluster].bootstrap());
        let spec = DriverSpec::new(Mode::Produce, &name, &servers, UNROUTED);
        Driver::start(program, &DriverSpec { rate: self.rate, partitions: PARTITIONS, ..spec })
    }

    /// The records of a topic, read from the cluster itself.
    pub(super) fn log(&self, cluster: usize, topic: &str) -> Result<Vec<LogRecord>, String> {
        self.kafka.admin()?.read_topic(&self.clusters[cluster].bootstrap(), topic)
    }
}

/// The time and value of each acknowledgement.
pub(super) fn acknowledged(producer: &Driver) -> Vec<(u64, String)> {
    let ack = |event: &Event| match event {
        Event::Ack { t, seq, .. } => Some((*t, format!("{}-{seq}", producer.client()))),
        _ => None,
    };
    producer.look(|events| events.iter().filter_map(ack).collect())
}
