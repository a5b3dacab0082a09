//! MirrorMaker 2 with two flows from the primary to the secondary, and Kafka's own reader of their checkpoints.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use super::options::ALIASES;
use crate::cache;
use crate::drill::bench::Bench;
use crate::process::{Process, last_lines, wait_for};

const START_LIMIT: Duration = Duration::from_secs(180);

/// The properties of both flows. The worker's session outlasts a freeze, and it never waits for a worker that has left.
const PROPERTIES: &str = "\
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
emit.heartbeats.enabled=false
sync.topic.acls.enabled=false
sync.topic.configs.enabled=false
refresh.groups.interval.seconds=2
emit.checkpoints.interval.seconds=1
sync.group.offsets.interval.seconds=1
offset.lag.max=10
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
offset.storage.partitions=1
status.storage.partitions=1
plugin.discovery=service_load
secondary.plugin.discovery=service_load
secondary.scheduled.rebalance.max.delay.ms=0
secondary.session.timeout.ms=300000
secondary.rebalance.timeout.ms=300000
";

/// The offsets on the secondary of all checkpoints so far, by group and partition.
pub(super) type Checkpoints = HashMap<(String, u32), Vec<u64>>;

/// Dropping it ends both processes.
pub(super) struct Replicator {
    mirrormaker: Process,
    reader: Process,
    dir: PathBuf,
}

impl Replicator {
    /// Waits until both flows have created their topics of checkpoints.
    pub(super) fn start(bench: &Bench) -> Result<Self, String> {
        let (dir, secondary) = (bench.place.dir.clone(), bench.secondary.bootstrap());
        let config = dir.join("mirrormaker.properties");
        cache::write(&config, &properties(&bench.primary.bootstrap(), &secondary))?;
        let mut command = bench.kafka.tool("org.apache.kafka.connect.mirror.MirrorMaker");
        // Two workers need more than the heap of a tool.
        command.arg(&config).env("_JAVA_OPTIONS", "-Xmx512m");
        let log = dir.join("mirrormaker.log");
        let mut mirrormaker = spawn("MirrorMaker", &mut command, &log)?;
        let topics = ALIASES.map(|alias| format!("{alias}.checkpoints.internal"));
        let started = wait_for(START_LIMIT, || {
            sleep(Duration::from_millis(500));
            let known = bench.kafka.admin()?.list_topics(&secondary)?;
            let is_over = !mirrormaker.is_alive() || topics.iter().all(|topic| known.contains(topic));
            if is_over {
                Ok(())
            } else {
                Err(format!("MirrorMaker has not created {topics:?}, only {known:?}"))
            }
        });
        started
            .and_then(|()| lives("MirrorMaker", &mut mirrormaker))
            .map_err(|e| format!("{e}\n{}", tail(&log)))?;
        let mut command = bench.kafka.tool("org.apache.kafka.tools.consumer.ConsoleConsumer");
        command.arg("--bootstrap-server").arg(&secondary).arg("--include").arg(topics.join("|"));
        command.args([
            "--from-beginning",
            "--formatter",
            "org.apache.kafka.connect.mirror.formatters.CheckpointFormatter",
        ]);
        let reader = spawn("reader of checkpoints", &mut command, &dir.join("checkpoints.log"))?;
        Ok(Self { mirrormaker, reader, dir })
    }

    /// An error if one of the processes has ended.
    pub(super) fn check(&mut self) -> Result<(), String> {
        lives("MirrorMaker", &mut self.mirrormaker)?;
        lives("the reader of checkpoints", &mut self.reader)
            .map_err(|e| format!("{e}: {}", tail(&self.dir.join("checkpoints.log"))))
    }

    pub(super) fn freeze(&mut self) {
        self.mirrormaker.pause();
    }

    pub(super) fn thaw(&mut self) {
        self.mirrormaker.resume();
    }

    pub(super) fn checkpoints(&self) -> Checkpoints {
        let (text, mut all) =
            (fs::read_to_string(self.dir.join("checkpoints.log")).unwrap_or_default(), Checkpoints::new());
        for (pair, offset) in text.lines().filter_map(checkpoint) {
            all.entry(pair).or_default().push(offset);
        }
        all
    }

    pub(super) fn log_tail(&self) -> String {
        tail(&self.dir.join("mirrormaker.log"))
    }
}

fn properties(primary: &str, secondary: &str) -> String {
    let flow = |alias: &str| {
        let flow = format!("{alias}->secondary");
        format!(
            "{alias}.bootstrap.servers={primary}\n{flow}.enabled=true\n{flow}.topics={alias}-.*\n{flow}.groups={alias}-.*\n\
             {flow}.sync.group.offsets.enabled={}\n",
            alias == ALIASES[0]
        )
    };
    let (aliases, flows) = (ALIASES.join(","), ALIASES.map(flow).concat());
    format!("clusters={aliases},secondary\nsecondary.bootstrap.servers={secondary}\n{flows}{PROPERTIES}")
}

/// A line of `CheckpointFormatter`. One that is still being written lacks the comma behind the offset.
fn checkpoint(line: &str) -> Option<((String, u32), u64)> {
    let field = |name: &str| Some(line.split_once(name)?.1.split_once(',')?.0.to_owned());
    let partition = field("topicPartition=")?.rsplit_once('-')?.1.parse().ok()?;
    Some(((field("consumerGroupId=")?, partition), field("downstreamOffset=")?.parse().ok()?))
}

fn spawn(name: &str, command: &mut Command, log: &Path) -> Result<Process, String> {
    let output = File::create(log).and_then(|file| Ok((file.try_clone()?, file)));
    let (output, errors) = output.map_err(|e| format!("{}: {e}", log.display()))?;
    Process::spawn(name, command.stdin(Stdio::null()).stdout(output).stderr(errors))
}

fn lives(name: &str, process: &mut Process) -> Result<(), String> {
    process.try_exit().map_or(Ok(()), |status| Err(format!("{name} has ended, {status}")))
}

fn tail(log: &Path) -> String {
    last_lines(&fs::read_to_string(log).unwrap_or_default(), 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_line_is_a_checkpoint() {
        let line = "Checkpoint{consumerGroupId=g-1, topicPartition=t-1-2, upstreamOffset=70, downstreamOffset=67, metadata=}";
        assert_eq!(checkpoint(line), Some((("g-1".to_owned(), 2), 67)));
        assert_eq!(checkpoint(line.trim_end_matches("7, metadata=}")), None);
    }
}
