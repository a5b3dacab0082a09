//! `drill upgrade --record`: makes cases of stored data with the binary of a release (`crates/cli/tests/released/README.md`).

use super::{
    LIMIT, Setup, TOPICS,
    content::{self, AMENDED, GROUP, JOURNAL, TABLE},
    stage::{
        Fleet, Stage,
        Step::{Lose, Migrate, Return, Switch, Verify},
        ask,
    },
    transaction::Producer,
};
use crate::{
    cache,
    process::{Process, wait_for},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use pointsman_sandbox::{Action, Injected};
use pointsman_wire::ApiKey;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

/// The fewest with which a state is amended.
const WIDE_PARTITIONS: usize = 1_001;
const WIDE: &str = "replication: asynchronous, chain: [a1, a2], copy: { exclude: [wide] }";
/// On a busy machine its standby stays in sync.
const PATIENT: &str = "replication: synchronous, chain: [a1, a2], copy: { synchronous: { timeout: 15s } }";
/// The first line of a state with an unprotected or a waiting topic has this.
const FORMAT_10: &str = "\"format\":10,";
/// A batch of a clean copy then has only a few of the table's records.
const TABLE_SETTINGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("max.message.bytes", "320")];
const TABLE_VALUE_BYTES: usize = 64;

/// What follows the steps of a case. It saves the state, and what clients get.
type Ending = fn(&mut Recorder<'_>) -> Result<(), String>;

#[rustfmt::skip]
const CASES: [(Setup, Ending); 12] = [
    (Setup { name: "migration-unrouted", fleet: Fleet::None, keys: "chain: [a1]", steps: &[Migrate("b1")] }, stop),
    (Setup { name: "migration-flat-log", fleet: Fleet::None,
        keys: "positions: one_log, chain: [a1, a2], routes: [{ topics: 'b-*', chain: [b1] }]", steps: &[Switch("a2"), Migrate("b1")] }, stop),
    (Setup { name: "synchronous-switched", fleet: Fleet::None, keys: super::SYNCHRONOUS, steps: &[Verify, Switch("a2"), Verify] }, stop),
    (Setup { name: "amended-cluster-lost", fleet: Fleet::None, keys: WIDE, steps: &[Verify] }, amend),
    (Setup { name: "fleet-amended-cluster-lost", fleet: Fleet::Fence, keys: WIDE, steps: &[Verify] }, amend),
    (Setup { name: "fleet-peers-stopped", fleet: Fleet::Peers, keys: super::COPY, steps: &[Verify, Switch("a2"), Migrate("b1")] }, stop_without_etcd),
    (Setup { name: "fleet-missed-switch", fleet: Fleet::Serve, keys: "chain: [a1, a2]", steps: &[] }, switch_unseen),
    (Setup { name: "topic-unprotected", fleet: Fleet::None, keys: PATIENT, steps: &[Verify] }, stop_unprotected),
    (Setup { name: "topic-waiting-cluster-lost", fleet: Fleet::None, keys: PATIENT, steps: &[Verify] }, stop_waiting),
    (Setup { name: "synchronous-transactions-open", fleet: Fleet::None, keys: PATIENT, steps: &[Verify, Switch("a2"), Verify] }, kill_amid_transactions),
    (Setup { name: "asynchronous-transactions-open", fleet: Fleet::None, keys: super::COPY, steps: &[Verify, Switch("a2"), Verify] }, kill_amid_transactions),
    (Setup { name: "clean-copy-unfinished", fleet: Fleet::None, keys: super::COPY, steps: &[Verify] }, kill_amid_clean_copy),
];

struct Recorder<'a> {
    stage: Stage,
    binary: &'a Path,
    case: &'a Path,
    /// How often clients have written.
    rounds: usize,
}

/// Makes each of the `wanted` cases that this directory lacks. An empty list stands for all.
pub(super) fn run(binary: &Path, directory: &Path, wanted: &[String]) -> Result<(), String> {
    let names = CASES.each_ref().map(|(setup, _)| setup.name);
    if let Some(unknown) = wanted.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(format!("unknown case {unknown}: expected one of {}", names.join(", ")));
    }
    let is_wanted = |name: &str| wanted.is_empty() || wanted.iter().any(|one| one == name);
    let is_due = |name: &str| is_wanted(name) && !directory.join(name).exists();
    for (setup, ending) in CASES.iter().filter(|(setup, _)| is_due(setup.name)) {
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

fn stop_unprotected(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.unprotect()?;
    recorder.stage.stop()?;
    recorder.save_state(FORMAT_10)
}

fn stop_waiting(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.unprotect()?;
    recorder.stage.take(Lose("a1"), recorder.binary)?;
    recorder.until_listed("waiting_topics")?;
    recorder.save_transcript()?;
    recorder.stage.stop()?;
    recorder.save_state(FORMAT_10)?;
    recorder.stage.take(Return("a1"), recorder.binary)
}

/// Two transactions are open, and a plain record follows them. The first one has both topics and an offset of the group.
fn kill_amid_transactions(recorder: &mut Recorder<'_>) -> Result<(), String> {
    recorder.save_clients()?;
    recorder.stage.await_commits()?;
    let (client, [orders, bills]) = (recorder.stage.client(), TOPICS);
    let mut first = Producer::new(recorder.stage.client(), "first")?;
    let mut second = Producer::new(recorder.stage.client(), "second")?;
    let send = |producer: &mut Producer, topic: &'static str| {
        let offset = producer.send(topic, "k", producer.name)?;
        recorder.until_sealed(topic).map(|()| json!([topic, offset, "k", producer.name]))
    };
    // A seal is recognised by its end, so the log that stays shorter comes first.
    let of_first = [send(&mut first, bills)?, send(&mut first, orders)?];
    let of_second = [send(&mut second, orders)?];
    let (position, metadata) =
        (client.committed(GROUP, orders)?.int("CommittedOffset") + 1, "in-transaction");
    first.send_offset((GROUP, orders), position, metadata)?;
    let behind = client.write(orders, &["behind".into()])?;
    recorder.until_sealed(orders)?;
    recorder.stage.instances[0].process.kill();
    recorder.save_state("")?;
    let commit = json!({ "offset": position, "metadata": metadata });
    let open = json!({
        "transactions": [
            { "name": first.name, "producer": first.identity, "records": of_first, "commit_of_billing": commit },
            { "name": second.name, "producer": second.identity, "records": of_second },
        ],
        "behind": [orders, behind, null, "behind"],
    });
    recorder.save("transactions.json", &format!("{open}\n"))
}

/// Both clusters have the first batch of a table's clean copy, which has only old values.
fn kill_amid_clean_copy(recorder: &mut Recorder<'_>) -> Result<(), String> {
    let (records, unread) = recorder.load_table()?;
    recorder.stage.take(Switch("a2"), recorder.binary)?;
    recorder.write()?;
    let instance = &recorder.stage.instances[0];
    let config = read(&instance.config)?.replace("failback: manual", "automatic: false, failback: manual");
    cache::write(&instance.config, &config)?;
    ask(instance, &["reload"])?;
    let mut command = Command::new(recorder.binary);
    command.args(["leave", "--clean", "--topic", TABLE, "--admin", &instance.admin.to_string()]);
    recorder.stage.take(Verify, recorder.binary)?;
    recorder.save_clients()?;

    let (active, before) =
        (&recorder.stage.clusters["a2"], ["a1", "a2"].map(|name| recorder.end(name, TABLE)));
    let action = Action::Delay(Duration::from_secs(5));
    active.inject(Injected { api: ApiKey::PRODUCE.0, broker: None, times: usize::MAX, action });
    let _step = Process::spawn("leave", command.stdin(Stdio::null()).stdout(Stdio::null()))?;
    wait_for(LIMIT, || {
        (recorder.end("a1", TABLE) > before[0]).then_some(()).ok_or_else(|| "a1 has no clean copy".to_owned())
    })?;
    recorder.stage.instances[0].process.kill();
    if usize::try_from(recorder.end("a2", TABLE) - before[1]).is_ok_and(|copied| copied >= records.len()) {
        return Err("the clean copy was not interrupted in time".into());
    }
    recorder.save_state("")?;
    let settings = BTreeMap::from(TABLE_SETTINGS);
    let table = json!({ "topic": TABLE, "settings": settings, "records": records, "unread": unread });
    recorder.save("clean-copy.json", &format!("{table}\n"))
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

    /// The standby refuses the second topic, and lacks an acknowledged record of it.
    fn unprotect(&self) -> Result<(), String> {
        let (topic, value) = (TOPICS[1], "late");
        self.save_clients()?;
        self.stage.clusters["a2"].refuse_produces(Some(topic));
        let offset = self.stage.client().write(topic, &[value.into()])?;
        self.until_listed("unprotected_topics")?;
        self.save("unprotected.json", &format!("{}\n", json!([topic, offset, null, value])))
    }

    /// Waits until this list of the status has just the second topic.
    fn until_listed(&self, list: &str) -> Result<(), String> {
        let is_listed = |status: &Value| {
            status["virtual_clusters"][0]["one_log"]["synchronous"][list] == json!([TOPICS[1]])
        };
        self.stage.instances[0].until(is_listed).map(drop)
    }

    /// Two transactions write the same keys, so the copy has fillers. Returns all records, and those that the group has not read.
    fn load_table(&self) -> Result<(Vec<Value>, Vec<Value>), String> {
        self.stage.clusters["a1"].create_topic(TABLE, 1, 1, &TABLE_SETTINGS)?;
        let mut producer = Producer::new(self.stage.client(), "loader")?;
        let (mut records, mut last) = (Vec::new(), 0);
        for age in ["old", "new"] {
            for key in ["k0", "k1", "k2"] {
                let value = format!("{:.<TABLE_VALUE_BYTES$}", format!("{key} {age}"));
                last = producer.send(TABLE, key, &value)?;
                records.push(json!([key, value]));
            }
            producer.commit()?;
        }
        self.stage.client().commit(GROUP, TABLE, last)?;
        self.until_stored("a2", TABLE, "k2 new")?;
        let unread = Vec::from_iter(records.last().cloned());
        Ok((records, unread))
    }

    fn end(&self, cluster: &str, topic: &str) -> i64 {
        self.stage.clusters[cluster].offsets(topic, 0).map_or(0, |offsets| offsets.end)
    }

    /// Waits until the journal on `a1` has all that `a2` has of a topic.
    fn until_sealed(&self, topic: &str) -> Result<(), String> {
        self.until_stored("a1", JOURNAL, &format!("\"end\":{}}},\"epoch\"", self.end("a2", topic)))
    }

    fn until_stored(&self, cluster: &str, topic: &str, words: &str) -> Result<(), String> {
        wait_for(LIMIT, || {
            let is_stored =
                self.stage.direct(cluster).values(topic)?.iter().any(|value| value.contains(words));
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
        let (client, mut records) = (self.stage.client(), Vec::new());
        for topic in TOPICS {
            // The high watermark in a Fetch of an older span can lack the newest records.
            let all = wait_for(LIMIT, || match client.records(topic, 0)? {
                all if all.len() == 3 * self.rounds => Ok(all),
                found => Err(format!("{topic} has {} records after {} rounds", found.len(), self.rounds)),
            })?;
            for stored in all {
                records.push(json!([topic, stored.offset, null, stored.record.value.as_deref().map(text)]));
            }
        }
        let commit = content::commit(&client, GROUP, TOPICS[0])?;
        self.save(
            "clients.json",
            &format!("{}\n", json!({ "commit_of_billing": commit, "records": records })),
        )?;
        self.save_transcript()
    }

    fn save_transcript(&self) -> Result<(), String> {
        let mut transcript = String::new();
        for topic in TOPICS {
            // The command refuses a topic that has no spans.
            if let Ok(output) = ask(&self.stage.instances[0], &["offsets", topic]) {
                transcript += &format!("$ pointsman offsets {topic}\n{output}");
            }
        }
        self.save("expected.txt", &transcript)
    }

    fn save_clusters(&self) -> Result<(), String> {
        let mut clusters = json!({});
        for (name, cluster) in &self.stage.clusters {
            clusters[*name] = content::of(cluster, self.stage.etcd.is_empty())?;
        }
        self.save("clusters.json", &format!("{clusters:#}\n"))
    }

    fn save(&self, name: &str, text: &str) -> Result<(), String> {
        cache::write(&self.case.join(name), text)
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into()
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))
}
