//! The cases of `stored/` that have `clients.json`: clients get those records and that commit, and the copy goes on.

use super::{
    admin::{assert_same_labels, assert_same_status, serving_status},
    json, read,
    stage::{Copies, GROUP, ORDERS, Stage, list, printed, text, use_stored_topic_ids},
    stored::{assert_prints, cases, transcript},
};
use crate::{replication::client::Client, support::Proxy};
use pointsman_testkit::etcd::etcd_or_skip;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fmt::Debug,
    path::{Path, PathBuf},
    thread,
};
use tokio::runtime::{Builder, Handle};

/// Its `etcd.json` and `expected.txt` are of one run, and its `clusters.json` and `clients.json` of another with the same records.
/// Only that second run has migrated `orders`, at this offset.
const TWO_RUNS: (&str, i64) = ("c0147fae/stored/fleet-peers-migrated", 6);

/// A case with one of these files is played by `unfinished.rs`.
pub(super) const TRANSACTIONS: &str = "transactions.json";
pub(super) const UNPROTECTED: &str = "unprotected.json";
pub(super) const CLEAN_COPY: &str = "clean-copy.json";

/// A case with a running Pointsman.
pub(super) struct Resumed {
    pub(super) proxy: Proxy,
    pub(super) stage: Stage,
    pub(super) client: Client,
    /// Topic, offset, key and value of each record that clients must get.
    pub(super) records: Vec<Value>,
    pub(super) commit: Value,
}

#[test]
fn a_state_file_gives_the_same_records_and_the_copy_goes_on() {
    each_case("state.json", |case| {
        let stage = stage_of_store(case);
        let mut resumed = Resumed::new(stage.start(&[]), stage);

        resumed.assert_same_spans();
        resumed.assert_serves();
        if case.ends_with("synchronous") {
            assert_same_status(&resumed.proxy, &case.join("../../admin/status.json"));
            assert_same_labels(
                &resumed.proxy,
                &[case.join("../../admin/metrics.tsv")],
                &["pointsman_replication_", "pointsman_failover_ready"],
            );
        }
        resumed.assert_goes_on();
    });
}

#[test]
fn the_copies_on_the_clusters_give_the_same_records_without_the_state_file() {
    each_case("state.json", |case| {
        if read(&case.join("clusters.json")).contains("__pointsman-") {
            let stage = Handle::current().block_on(Stage::new(case));
            // A cluster that is down may have a newer copy, so offsets would jump.
            stage.revive();
            let mut resumed = Resumed::new(stage.start(&[("state.json", "lost.json")]), stage);

            resumed.assert_same_spans();
            resumed.await_late_records();
            resumed.assert_serves();
            resumed.assert_goes_on();
        }
    });
}

#[test]
#[ignore = "needs etcd"]
fn the_keys_of_a_fleet_give_the_same_records_and_the_copy_goes_on() {
    each_case("etcd.json", |case| {
        let Some(mut etcd) = etcd_or_skip("the_keys_of_a_fleet_give_the_same_records") else { return };
        let stage = stage_of_store(case);
        let mut resumed = Resumed::new(stage.start_fleet(&etcd), stage);

        resumed.assert_serves();
        if case.ends_with("fleet-peers-migrated") {
            resumed.until_status("/fleet/failsafe/awaited", &json!(["i0", "i1"]));
            resumed.command("fleet forget");
            resumed.until_status("/fleet/failsafe/armed", &json!(true));
            resumed.until_status("/virtual_clusters/0/open_breakers/0/name", &json!("ledger"));
            assert_same_status(&resumed.proxy, &case.join("../../admin/status-fleet.json"));
            assert_same_labels(
                &resumed.proxy,
                &[case.join("../../admin/metrics.tsv")],
                &["pointsman_fleet_", "pointsman_breaker_"],
            );
            resumed.command("breaker close ledger");
        }
        // In `fleet-peers-stopped` it leads only because it has read the beacons of the former instances.
        resumed.until_status("/fleet/leader", &resumed.proxy.status()["fleet"]["instance"]);
        resumed.assert_same_spans();
        resumed.assert_goes_on();
        if case.ends_with("fleet-missed-switch") {
            etcd.kill();
            resumed.proxy.until_logged(&["the fleet has switched", "without this instance"]);
        }
    });
}

/// The cases with this file in which nothing is unfinished.
fn each_case(store: &str, check: impl Fn(&Path) + Sync) {
    let mut all = cases(&["clients.json", store]);
    all.retain(|case| [TRANSACTIONS, UNPROTECTED, CLEAN_COPY].iter().all(|file| !case.join(file).exists()));
    each_of(&all, check);
}

/// Runs cases two at a time, because they mostly wait. Each thread has the names of its release and its case.
pub(super) fn each_of(cases: &[PathBuf], check: impl Fn(&Path) + Sync) {
    let run = |case: &Path| {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
        let _entered = runtime.enter();
        check(case);
    };
    for pair in cases.chunks(2) {
        thread::scope(|scope| {
            for case in pair {
                let name =
                    PathBuf::from_iter(case.iter().skip(case.iter().count() - 3)).display().to_string();
                thread::Builder::new().name(name).spawn_scoped(scope, || run(case)).expect("a thread");
            }
        });
    }
}

/// Clusters without copies of the state, which would hide a store that is not understood.
pub(super) fn stage_of_store(case: &Path) -> Stage {
    let mut kafka = json(&read(&case.join("clusters.json")));
    if case.ends_with(TWO_RUNS.0) {
        use_stored_topic_ids(&mut kafka, case);
    }
    Handle::current().block_on(Stage::with(case, kafka, Copies::Deleted))
}

impl Resumed {
    pub(super) fn new(proxy: Proxy, stage: Stage) -> Self {
        let mut clients = json(&read(&stage.case.join("clients.json")));
        let (mut records, mut commit) =
            (list(&clients["records"]).to_vec(), clients["commit_of_billing"].take());
        if stage.case.ends_with(TWO_RUNS.0) {
            records.retain(|record| record[0] != ORDERS.0 || record[1].as_i64() < Some(TWO_RUNS.1));
            commit["offset"] = (TWO_RUNS.1 - 1).into();
        }
        Self {
            client: Client::new(proxy.bootstrap().parse().expect("an address")),
            proxy,
            stage,
            records,
            commit,
        }
    }

    fn topics(&self) -> BTreeSet<String> {
        self.records.iter().map(|record| text(&record[0]).into()).collect()
    }

    pub(super) fn assert_same_spans(&self) {
        assert_prints(&self.proxy, &self.stage.case, transcript(&self.stage.case), &[]);
    }

    /// The first answers without an error count.
    pub(super) fn assert_serves(&self) {
        for topic in self.topics() {
            assert_eq!(records(&self.client, &topic), of_topic(&self.records, &topic));
        }
        assert_eq!(self.client.committed(GROUP, ORDERS), self.commit["offset"]);
        assert_eq!(self.client.metadata(GROUP, ORDERS), text(&self.commit["metadata"]));
    }

    /// Clients write. With replication the standby gets just that, and serves everything when the active cluster is lost.
    pub(super) fn assert_goes_on(&mut self) {
        if !self.stage.is_replicated() {
            return self.write();
        }
        self.stage.revive();
        self.await_late_records();
        let main = serving_status(&self.proxy)["virtual_clusters"][0].take();
        let standby = list(&main["chain"]).iter().find(|name| **name != main["active"]).expect("a standby");
        self.write();
        self.await_copy(text(&main["active"]), text(standby));
        if main["replication"] == "synchronous" {
            // The standby joins again to get its journal.
            self.until_status(
                "/virtual_clusters/0/one_log/synchronous/not_covered",
                &json!(pointsman_core::observe::replication::not_covered(true)),
            );
            self.until_status("/virtual_clusters/0/one_log/synchronous/protected", &json!(true));
        }
        self.proxy.until_polled(&[0, 1]);
        self.stage.cluster(text(&main["active"])).kill(0);
        self.until_status("/virtual_clusters/0/active", standby);
        self.assert_serves();
    }

    /// They arrive as they did with the release, which the next case shows.
    fn await_late_records(&mut self) {
        if self.stage.case.ends_with("asynchronous-cluster-lost") {
            let back = json(&read(&self.stage.case.with_file_name("asynchronous-cluster-back/clients.json")));
            let is_late = |record: &&Value| text(&record[3]).starts_with("late");
            self.records.retain(|record| !is_late(&record));
            self.records.extend(list(&back["records"]).iter().filter(is_late).cloned());
            for topic in self.topics() {
                self.until_eq(|| records(&self.client, &topic), &of_topic(&self.records, &topic));
            }
        }
    }

    pub(super) fn write(&mut self) {
        for topic in self.topics() {
            let offset = self.client.write((&topic, 0), "k=new");
            self.records.push(json!([topic, offset, "k", "new"]));
        }
        self.assert_serves();
    }

    /// The copy must continue: one that began anew would have a record twice, or a topic with another id.
    fn await_copy(&self, active: &str, standby: &str) {
        let [source, target] =
            [active, standby].map(|name| Client::new(self.stage.cluster(name).addresses()[0]));
        let values = |client: &Client, topic: &str| {
            let values = records(client, topic).into_iter().map(|record| text(&record[3]).to_owned());
            // A cluster that was lost also keeps the originals of its late records.
            Vec::from_iter(values.filter(|value| !value.is_empty() && !value.starts_with("late")))
        };
        for topic in self.topics() {
            self.until_eq(|| values(&target, &topic), &values(&source, &topic));
            assert_eq!(target.topic_id(&topic), self.stage.topic_id(standby, &topic), "{topic}");
        }
        self.until_status("/virtual_clusters/0/one_log/standbys/0/state", &json!("following"));
        self.command("replication verify");
    }

    pub(super) fn command(&self, words: &str) {
        self.proxy.until(|| {
            let output =
                printed(&self.proxy.scratch, &format!("{words} --admin 127.0.0.1:{}", self.proxy.admin), &[]);
            if output.contains("[exit ") { Err(format!("{words}: {output}")) } else { Ok(()) }
        });
    }

    pub(super) fn until_status(&self, field: &str, expected: &Value) {
        self.until_eq(
            || (field, self.proxy.status().pointer(field).cloned()),
            &(field, Some(expected.clone())),
        );
    }

    pub(super) fn until_eq<T: PartialEq + Debug>(&self, look: impl Fn() -> T, expected: &T) {
        self.proxy.until(|| match look() {
            found if found == *expected => Ok(()),
            found => Err(format!("found {found:?}, expected {expected:?}")),
        });
    }
}

impl Drop for Resumed {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("{}", self.proxy.log());
        }
    }
}

/// What a new `read_committed` consumer gets, in the form of `clients.json`.
pub(super) fn records(client: &Client, topic: &str) -> Vec<Value> {
    let all = client.records((topic, 0)).into_iter().map(|stored| {
        let [key, value] = [&stored.record.key, &stored.record.value]
            .map(|bytes| bytes.as_deref().map(String::from_utf8_lossy));
        json!([topic, stored.offset, key, value])
    });
    all.collect()
}

/// In the order of their offsets.
pub(super) fn of_topic(records: &[Value], topic: &str) -> Vec<Value> {
    let mut own = Vec::from_iter(records.iter().filter(|record| record[0] == topic).cloned());
    own.sort_by_key(|record| record[1].as_i64());
    own
}
