//! A tuned MirrorMaker 2. Unlike the other JVMs of the tests, it has the optimising compiler and the collector of Kafka's start script.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::cache;
use crate::drill::replication::stage::Stage;
use crate::kafka::{Cluster, Kafka};
use crate::process::{Process, java_files};

pub(super) const LOG: &str = "mirrormaker.log";
const JVM: [&str; 5] = ["-Xms256m", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:-UsePerfData"];
const PROPERTIES: &str = "\
clusters=primary,secondary
primary->secondary.enabled=true
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
secondary.producer.compression.type=lz4
secondary.producer.batch.size=262144
primary.consumer.max.poll.records=2000
primary.consumer.receive.buffer.bytes=-1
secondary.producer.send.buffer.bytes=-1
offset.lag.max=10000
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
sync.topic.acls.enabled=false
sync.topic.configs.enabled=false
offset.storage.partitions=1
status.storage.partitions=1
plugin.discovery=service_load
secondary.plugin.discovery=service_load
";
const INTERNAL: [&str; 6] = [
    "checkpoints.topic",
    "heartbeats.topic",
    "offset-syncs.topic",
    "offset.storage",
    "status.storage",
    "config.storage",
];

/// Does not wait for its start.
pub(super) fn start(stage: &Stage, topic: &str) -> Result<Process, String> {
    start_on(&stage.kafka, &stage.clusters, &stage.dir, topic, "")
}

/// `topics` is a pattern. The lines of `properties` replace the usual ones.
pub(super) fn start_on(
    kafka: &Kafka,
    clusters: &[Cluster; 2],
    dir: &Path,
    topics: &str,
    properties: &str,
) -> Result<Process, String> {
    let servers =
        clusters.each_ref().map(|of| format!("{}.bootstrap.servers={}\n", of.name(), of.bootstrap()));
    let replicas = INTERNAL.map(|name| format!("{name}.replication.factor={}\n", clusters[0].size()));
    let (config, log) = (dir.join("mirrormaker.properties"), dir.join(LOG));
    cache::write(
        &config,
        &format!(
            "{PROPERTIES}{}{}primary->secondary.topics={topics}\n{properties}",
            servers.concat(),
            replicas.concat()
        ),
    )?;
    let files = File::create(&log).and_then(|file| Ok((file.try_clone()?, file)));
    let (output, errors) = files.map_err(|e| format!("{}: {e}", log.display()))?;
    let mut java = Command::new("java");
    java.args(JVM).arg(java_files()).args(["-cp", kafka.class_path()]);
    java.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(config);
    Process::spawn("MirrorMaker", java.stdin(Stdio::null()).stdout(output).stderr(errors))
}
