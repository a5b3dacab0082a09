//! The copier's cost in the production set-up, on embedded brokers with TLS.
//!
//! The generator writes directly to the active cluster, so the fleet does nothing but copy.

use std::path::Path;
use std::time::Instant;

use pointsman_sandbox::client::batch::Stamp;
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_wire::Struct;

use super::deployment::{CLUSTERS, Deployment};
use crate::bench::client::{Client, check};
use crate::bench::frames::{self, PRODUCE};
use crate::bench::options::Options;
use crate::bench::sink::{FETCH_TOPIC, PARTITIONS, PRODUCE_TOPIC};
use crate::bench::stats::{interval, median};
use crate::bench::tls::Tls;

const LIST_OFFSETS: (i16, i16) = (2, 7);
const LATEST: i64 = -1;
const BATCH: usize = 16 << 10;
const RECORD: usize = 1024;
/// Requests after which the generator waits for the copy. A partition holds twice as much, so no record expires uncopied.
const BURST: usize = 128;

struct Load {
    deployment: Deployment,
    active: Client,
    standby: Client,
    request: Vec<u8>,
}

/// Measures, and returns a line.
pub(super) fn run(options: &Options, binary: &Path, tls: &Tls) -> Result<String, String> {
    let runtime = tokio::runtime::Runtime::new().map_err(|e| format!("runtime: {e}"))?;
    let _entered = runtime.enter();
    let clusters = runtime.block_on(clusters(tls))?;
    let brokers: Vec<_> = clusters.iter().flat_map(Cluster::addresses).collect();
    let deployment = Deployment::start(options, binary, tls, &brokers, "replication: asynchronous")?;
    let (standby, mut active) = (Client::to(brokers[2], Some(tls))?, Client::to(brokers[3], Some(tls))?);
    let batch = frames::batch(BATCH, RECORD, Stamp::NONE);
    let request = frames::produce(active.greet(PRODUCE_TOPIC.0)?, PARTITIONS, &batch)?;
    let mut load = Load { deployment, active, standby, request };
    load.burst()?;
    let costs: Vec<f64> = (0..options.rounds).map(|_| load.cpu_per_gb(options)).collect::<Result<_, _>>()?;
    let (cost, (low, high)) = median(&costs).zip(interval(&costs)).ok_or("nothing was measured")?;
    Ok(format!(
        "the copier of replication: asynchronous adds {cost:.3} [{low:.3}–{high:.3}] CPU s per GB produced"
    ))
}

async fn clusters(tls: &Tls) -> Result<Vec<Cluster>, String> {
    let keystore = std::fs::read_to_string(&tls.keystore).map_err(|e| format!("the keystore: {e}"))?;
    let mut clusters = Vec::new();
    for name in CLUSTERS {
        let (keystores, partition_bytes) = (vec![keystore.clone()], 2 * BURST * BATCH);
        let spec = ClusterSpec { keystores, partition_bytes, ..ClusterSpec::new(name, 1) };
        clusters.push(Cluster::start(spec).await.map_err(|e| format!("{name}: {e}"))?);
    }
    for cluster in &clusters[2..] {
        for (topic, _) in [PRODUCE_TOPIC, FETCH_TOPIC] {
            cluster.create_topic(topic, PARTITIONS.unsigned_abs() as usize, 1, &[])?;
        }
    }
    Ok(clusters)
}

impl Load {
    fn cpu_per_gb(&mut self, options: &Options) -> Result<f64, String> {
        let (before, begun) = (self.deployment.cpu()?, Instant::now());
        let mut bytes = self.burst()?;
        while begun.elapsed() < options.seconds {
            bytes += self.burst()?;
        }
        Ok((self.deployment.cpu()? - before) * 1e9 / bytes as f64)
    }

    /// Returns the bytes that it has written, once the standby has them.
    fn burst(&mut self) -> Result<usize, String> {
        for _ in 0..BURST {
            self.active.send(&self.request)?;
            check(&self.active.receive_whole(PRODUCE)?)?;
        }
        let written = records(&mut self.active)?;
        self.deployment.wait(|| match records(&mut self.standby)? {
            copied if copied >= written && written > 0 => Ok(BURST * self.request.len()),
            copied => Err(format!("the standby has {copied} of {written} records")),
        })
    }
}

fn records(broker: &mut Client) -> Result<i64, String> {
    let partition = |index| {
        Struct::new().with("PartitionIndex", index).with("CurrentLeaderEpoch", -1).with("Timestamp", LATEST)
    };
    let partitions = Vec::from_iter((0..PARTITIONS).map(partition));
    let topic = Struct::new().with("Name", PRODUCE_TOPIC.0).with("Partitions", partitions);
    let answer =
        broker.call(LIST_OFFSETS, &Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]))?;
    Ok(answer
        .structs("Topics")
        .flat_map(|topic| topic.structs("Partitions"))
        .map(|of| of.int("Offset"))
        .sum())
}
