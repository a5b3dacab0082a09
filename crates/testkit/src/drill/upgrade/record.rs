//! `drill upgrade --record`: makes cases of stored data with the binary of a release (`crates/cli/tests/released/README.md`).

use super::{
    LIMIT, Setup, TOPICS,
    broker::Broker,
    stage::{
        Fleet, Stage,
        Step::{Lose, Migrate, Return, Switch, Verify},
    },
};
use crate::{cache, process::wait_for};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use std::{fs, path::Path};

const GROUP: &str = "billing";
/// The fewest with which a state is amended.
const WIDE_PARTITIONS: usize = 1_001;
/// Only an amendment that takes logs from its base has this word.
const AMENDED: &str = "expected_logs";
const WIDE: &str = "replication: asynchronous, chain: [a1, a2], copy: { exclude: [wide] }";

/// What follows the steps of a case. It saves the state, and what clients get.
type Ending = fn(&mut Recorder<'_>) -> Result<(), String>;

#[rustfmt::skip]
const CASES: [(Setup, Ending); 7] = [
    (Setup { name: "migration-unrouted", fleet: Fleet::None, keys: "chain: [a1]", steps: &[Migrate("b1")] }, stop),
    (Setup { name: "migration-flat-log", fleet: Fleet::None,
        keys: "positions: one_log, chain: [a1, a2], routes: [{ topics: 'b-*', chain: [b1] }]", steps: &[Switch("a2"), Migrate("b1")] }, stop),
    (Setup { name: "synchronous-switched", fleet: Fleet::None, keys: super::SYNCHRONOUS, steps: &[Verify, Switch("a2"), Verify] }, stop),
    (Setup { name: "amended-cluster-lost", fleet: Fleet::None, keys: WIDE, steps: &[Verify] }, amend),
    (Setup { name: "fleet-amended-cluster-lost", fleet: Fleet::Fence, keys: WIDE, steps: &[Verify] }, amend),
    (Setup { name: "fleet-peers-stopped", fleet: Fleet::Peers, keys: super::COPY, steps: &[Verify, Switch("a2"), Migrate("b1")] }, stop_without_etcd),
    (Setup { name: "fleet-missed-switch", fleet: Fleet::Serve, keys: "chain: [a1, a2]", steps: &[] }, switch_unseen),
];

struct Recorder<'a> {
    stage: Stage,
    binary: &'a Path,
    case: &'a Path,
    /// How often clients have written.
    rounds: usize,
}

/// Makes each case that this directory lacks.
pub(super) fn run(binary: &Path, directory: &Path) -> Result<(), String> {
    for (setup, ending) in CASES.iter().filter(|(setup, _)| !directory.join(setup.name).exists()) {
        let case = directory.join(setup.name);
        fs::create_dir_all(&case).map_err(|e| format!("{}: {e}", case.display()))?;
        if let Err(why) = record(setup, *ending, binary, &case) {
            drop(fs::remove_dir_all(&case));
            return Err(format!("{why}\n{}", setup.failure()));
        }
        println!("{}", case.display());
    }
    Ok(())
}

fn record(setup: &Setup, ending: Ending, binary: &Path, case: &Path) -> Result<(), String> {
    let runtime = tokio::runtime::Runtime::new().map_err(|e| e.to_string())?;
    let _entered = runtime.enter();
    let mut recorder =
        Recorder { stage: runtime.block_on(Stage::start(setup, binary))?, binary, case, rounds: 0 };
    recorder.write()?;
    for step in setup.steps {
        recorder.stage.take(*step, binary)?;
        if *step != Verify {
            recorder.write()?;
        }
    }
    ending(&mut recorder)?;
    recorder.save_clusters()?;
    recorder.save("pointsman.yaml", &read(&recorder.stage.instances[0].config)?)
}

fn stop(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.save_clients()?;
    recorder.stage.stop()?;
    recorder.save_state("")
}

/// Saves what a crash just after a prepared failover would leave.
fn amend(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.stage.clusters["a1"].create_topic("wide", WIDE_PARTITIONS, 1, &[])?;
    // The expected logs are a text within the state, so their quotes are escaped.
    recorder.until_stored("a2", "__pointsman-main", r#"\"wide\""#)?;
    recorder.stage.take(Lose("a1"), recorder.binary)?;
    recorder.save_state(AMENDED)?;
    recorder.until_stored("a2", "__pointsman-main", AMENDED)?;
    recorder.write()?;
    recorder.save_clients()?;
    recorder.stage.stop()?;
    recorder.stage.take(Return("a1"), recorder.binary)
}

/// Only the beacons tell that the members of the stored roster have ended.
fn stop_without_etcd(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.stage.take(Verify, recorder.binary)?;
    recorder.save_clients()?;
    recorder.save_state("")?;
    recorder.stage.etcd[0].kill();
    recorder.stage.stop()
}

/// The clusters list a switch that the saved state lacks.
fn switch_unseen(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.save_clients()?;
    recorder.save_state("")?;
    recorder.stage.take(Switch("a2"), recorder.binary)?;
    ["a1", "a2"]
        .iter()
        .try_for_each(|cluster| recorder.until_stored(cluster, "__pointsman-main-switches", "],["))
}

impl Recorder<'_> {
    /// Three records for each topic. The group stops before the last one.
    fn write(&mut self) -> Result<(), String> {
        self.rounds += 1;
        let (client, values) =
            (self.stage.client(), ["a", "b", "c"].map(|letter| format!("{letter}{}", self.rounds)));
        client.write(TOPICS[1], &values)?;
        client.commit(GROUP, TOPICS[0], client.write(TOPICS[0], &values)? + 2)
    }

    fn until_stored(&self, cluster: &str, topic: &str, words: &str) -> Result<(), String> {
        wait_for(LIMIT, || {
            let is_stored =
                values(&self.stage.direct(cluster), topic)?.iter().any(|value| value.contains(words));
            is_stored.then_some(()).ok_or_else(|| format!("no {words} in {topic} on {cluster}"))
        })
    }

    /// Saves the file or etcd's keys as soon as they have these words.
    fn save_state(&self, words: &str) -> Result<(), String> {
        wait_for(LIMIT, || {
            let (name, text) = if self.stage.etcd.is_empty() {
                ("state.json", read(&self.stage.instances[0].config.with_file_name("state.json"))?)
            } else {
                ("etcd.json", format!("{:#}\n", self.keys()?))
            };
            if text.contains(words) && text.ends_with('\n') {
                self.save(name, &text)
            } else {
                Err(format!("no {words} in the state"))
            }
        })
    }

    fn keys(&self) -> Result<Value, String> {
        let range =
            json!({ "key": STANDARD.encode("/pointsman/"), "range_end": STANDARD.encode("/pointsman0") });
        let answer = self.stage.etcd[0].call("/v3/kv/range", &range)?;
        let decoded =
            |field: &Value| text(&STANDARD.decode(field.as_str().unwrap_or_default()).unwrap_or_default());
        let lasting = answer["kvs"].as_array().into_iter().flatten().filter(|entry| entry["lease"].is_null());
        Ok(lasting.map(|entry| json!({ "key": decoded(&entry["key"]), "leased": false, "value": decoded(&entry["value"]) })).collect())
    }

    fn save_clients(&self) -> Result<(), String> {
        let (client, mut records, mut transcript) = (self.stage.client(), Vec::new(), String::new());
        for topic in TOPICS {
            // The high watermark in a Fetch of an older span can lack the newest records.
            let all = wait_for(LIMIT, || match client.records(topic, 0)? {
                all if all.len() == 3 * self.rounds => Ok(all),
                found => Err(format!("{topic} has {} records after {} rounds", found.len(), self.rounds)),
            })?;
            for stored in all {
                records.push(json!([topic, stored.offset, null, stored.record.value.as_deref().map(text)]));
            }
            // The command refuses a topic that has no spans.
            if let Ok(output) = super::stage::ask(&self.stage.instances[0], &["offsets", topic]) {
                transcript += &format!("$ pointsman offsets {topic}\n{output}");
            }
        }
        self.save("expected.txt", &transcript)?;
        self.save(
            "clients.json",
            &format!("{}\n", json!({ "commit_of_billing": commit(&client)?, "records": records })),
        )
    }

    fn save_clusters(&self) -> Result<(), String> {
        let mut clusters = json!({});
        for name in self.stage.clusters.keys() {
            clusters[*name] = content(&self.stage.direct(name), self.stage.etcd.is_empty())?;
        }
        self.save("clusters.json", &format!("{clusters:#}\n"))
    }

    fn save(&self, name: &str, text: &str) -> Result<(), String> {
        cache::write(&self.case.join(name), text)
    }
}

/// What a cluster holds. Copies of the state are large, and those of a fleet add no format.
fn content(broker: &Broker, keeps_copies: bool) -> Result<Value, String> {
    let (metadata, mut topics, mut own) = (broker.metadata()?, json!({}), Vec::new());
    for topic in metadata.structs("Topics") {
        let name = topic.str("Name");
        if name.starts_with("__pointsman-") {
            let values = values(broker, name)?;
            let kept = needed(name, &values)
                .into_iter()
                .filter(|value| keeps_copies || !value.contains("\"checksum\""));
            own.extend(kept.map(|value| json!({ "topic": name, "value": value })));
        } else if !name.starts_with("__") {
            topics[name] = json!({
                "id": STANDARD.encode(topic.uuid("TopicId")),
                "partitions": topic.structs("Partitions").count(),
                "batches": [STANDARD.encode(broker.batches(name)?)],
            });
        }
    }
    Ok(
        json!({ "cluster_id": metadata.str("ClusterId"), "commit_of_billing": commit(broker)?, "topics": topics, "last_records": own }),
    )
}

/// The records of one of Pointsman's topics that a case keeps: all beacons, an amendment with its base, or else the last one.
fn needed<'a>(topic: &str, values: &'a [String]) -> Vec<&'a String> {
    if topic.ends_with("-instances") {
        return values.iter().collect();
    }
    let amendment = values.iter().position(|value| value.contains(AMENDED));
    let before = &values[..amendment.unwrap_or(values.len())];
    let whole = before.iter().rfind(|value| !value.contains("\"amendment\":"));
    whole.into_iter().chain(amendment.map(|at| &values[at])).collect()
}

fn commit(broker: &Broker) -> Result<Value, String> {
    let found = broker.committed(GROUP, TOPICS[0])?;
    Ok(match found.int("CommittedOffset") {
        ..0 => Value::Null,
        offset => json!({ "offset": offset, "metadata": found.str("Metadata") }),
    })
}

fn values(broker: &Broker, topic: &str) -> Result<Vec<String>, String> {
    Ok(broker
        .records(topic, 0)?
        .iter()
        .filter_map(|stored| stored.record.value.as_deref().map(text))
        .collect())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into()
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))
}
