//! The page `docs/reference/coverage.md`: written from the rules, the tables, and from what the translation really changes.

use crate::{
    identifiers::{Face, differ},
    world::{World, offered},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind,
    rules::{self, Fail, Route, Rule},
};
use pointsman_wire::{
    tables,
    value::{self, Struct, Value},
};
use std::{collections::BTreeSet, fs, path::Path};

const HEAD: &str = "# Protocol coverage\n
What Pointsman does with each Kafka API in `mode: kafka`: which versions it offers, where it sends requests, and which fields it rewrites.
`cargo xtask coverage` generates this page from the rules and the schema tables, by sending every field of every version through a
session.

**Which versions clients get.** Clients are offered the versions that Pointsman (this table) **and every broker of every cluster of the
chain** support. A feature has the lowest level that any of these clusters has. After an upgrade of a cluster new connections get the new
versions, and open connections keep the old ones. A request in a version that is not offered closes the connection.

- **how**: *Pass*: forwarded unchanged. *Edit*: identifiers are rewritten. *Split*: the request may go to several brokers, and their
  answers are merged. *Local*: Pointsman answers.
- **fields rewritten**: node ids ([slots](glossary.md#slot) for clients), addresses, topic ids, leader epochs, producer ids, the cluster
  id. In the [first term](glossary.md#term) leader epochs and producer ids are the same for clients and brokers.
- **at a switch**: the answer to a request in flight. A request gets the same answer when its broker is lost, except that group membership
  requests then get 16 `NOT_COORDINATOR`.

| key | api | versions | how | goes to | fields rewritten in requests | fields rewritten in responses | at a switch |
| --- | --- | --- | --- | --- | --- | --- | --- |
";

const TAIL: &str = "
## Special cases

### Brokers and slots

- A node id that is not a slot is sent to brokers as −1, never as the id of a real broker.
- A broker keeps its slot as long as it is known (`forget_after`), also over a restart with the state file. A new broker takes the lowest
  free place.
- If there are more brokers than slots, several brokers share a slot. A slot in a request then means the first of them, and ListGroups and
  ListTransactions ask all of them. If there are more slots than brokers, only one slot lists the groups of a broker.
- DescribeLogDirs and AlterReplicaLogDirs go to the broker behind the slot that the client is connected to. One port for all slots does not
  say which slot that is, so with several brokers or in a mesh the answer is 42 `INVALID_REQUEST`.
- DescribeQuorum numbers controllers that are not brokers above the slots, and hides their listeners.
- In configurations addresses are null, `node.id` and `broker.id` are the slot, and brokers in
  `leader.` and `follower.replication.throttled.replicas` are translated in both directions.
- Fetch hides the consumer's rack, so that the leader answers, unless `near_reads` is on.
- Endpoints (KIP-951, KIP-932) in responses that are too large to be collected are removed. Clients then request metadata.

### Topics and records

- A topic that is deleted and recreated gets another topic id, as on a broker, also while Pointsman is not running. The state file has room
  for 40,000 topic ids that clients have seen.
- Pointsman rewrites leader epochs in fetched batches, and producer ids with their checksum in produced ones. It never reads records.
- Topic ids in keys of share coordinators are for brokers only. FindCoordinator with key type 2 is answered with 31
  `CLUSTER_AUTHORIZATION_FAILED`.

### Others

- WriteTxnMarkers ends a hanging transaction (`kafka-transactions.sh abort`). It needs the producer id that DescribeProducers shows while
  the cluster with the transaction is active. A marker with an id of another term is answered with 59 `UNKNOWN_PRODUCER_ID`.
- ThrottleTimeMs passes unchanged; a split request has the longest one.
- A delegation token is valid on the cluster that issued it. Requests about tokens go to the active cluster.
- Telemetry can go to any broker. After a switch clients request a new subscription.
- ApiVersions 5 (KIP-1242): a client that expects another cluster id gets 129 `REBOOTSTRAP_REQUIRED`. The node id is not checked, because any
  slot serves any request.
- TxnOffsetCommit 6 (topic ids, KIP-1319) is not offered. Clients use version 5.
- The text of an error passes only if it names no address, node id or topic id of the real cluster.

## Not offered

| key | api | why |
| --- | --- | --- |
";

/// Why apis of a broker's listener are not offered.
const NOT_OFFERED: [(&[i16], &str); 2] = [
    (&[83, 84, 85, 86, 87], "between brokers: the state of share groups"),
    (&[80, 81, 94], "changes the metadata quorum of one cluster"),
];

#[derive(Default)]
struct Changed {
    requests: BTreeSet<String>,
    responses: BTreeSet<String>,
}

/// The names of fields that differ.
fn changes(one: &Struct, other: &Struct, found: &mut BTreeSet<String>) {
    for (name, value) in one.fields() {
        change(name, value, other.get(name), found);
    }
}

fn change(name: &str, one: &Value, other: &Value, found: &mut BTreeSet<String>) {
    match (one, other) {
        (Value::Struct(one), Value::Struct(other)) => changes(one, other, found),
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            one.iter().zip(other).for_each(|(one, other)| change(name, one, other, found));
        }
        _ if differ(other, one, name).is_none() => {}
        _ => drop(found.insert(format!("`{name}`"))),
    }
}

/// What changes in an api over all its versions.
fn changed(key: i16) -> Changed {
    let mut changed = Changed::default();
    for (_, version) in offered().into_iter().filter(|(k, _)| *k == key) {
        let mut world = World::new();
        let asked = world.request(key, version, Face::Asked);
        let sent = world.ask(key, version);
        let (.., got) = value::decode_request(&sent.frame.slice(4..)).expect("a broker can decode it");
        changes(&asked, &got, &mut changed.requests);
        let reported = world.response(key, version, Face::Real);
        let shown = world.respond(key, version, &sent, &reported);
        changes(&reported, &shown, &mut changed.responses);
    }
    changed
}

fn how(rule: &Rule, changed: &Changed) -> &'static str {
    match rule.route {
        Route::Local => "Local",
        Route::Leaders(_) | Route::Coordinators(..) | Route::All(_) => "Split",
        _ if changed.requests.is_empty() && changed.responses.is_empty() => "Pass",
        _ => "Edit",
    }
}

fn goes_to(route: Route) -> &'static str {
    match route {
        Route::Local => "nobody",
        Route::Any => "any broker",
        Route::Slot(_) => "the slot's broker",
        Route::Controller => "the controller",
        Route::Leaders(_) => "the leader of each partition",
        Route::Coordinator(CoordinatorKind::Group) => "the group's coordinator",
        Route::Coordinator(CoordinatorKind::Transaction) => "the transaction's coordinator",
        Route::Coordinators(CoordinatorKind::Group, _) => "the coordinator of each group",
        Route::Coordinators(CoordinatorKind::Transaction, _) => "the coordinator of each transaction",
        Route::All(_) => "every broker behind the slot",
        Route::ConfigResources => "the broker named, or any",
        Route::ShareSession(_) => "the leader of each partition, within the share session",
    }
}

fn at_a_switch(rule: &Rule) -> String {
    let name = |code: i16| match code {
        6 => "6 `NOT_LEADER_OR_FOLLOWER`",
        14 => "14 `COORDINATOR_LOAD_IN_PROGRESS`",
        16 => "16 `NOT_COORDINATOR`",
        25 => "25 `UNKNOWN_MEMBER_ID`",
        117 => "117 `UNKNOWN_SUBSCRIPTION_ID`",
        122 => "122 `SHARE_SESSION_NOT_FOUND`",
        code => panic!("error {code} has no name here"),
    };
    match rule.fail {
        _ if matches!(rule.route, Route::Local) => "nothing to answer".into(),
        Fail::Replay => "resent to the new cluster".into(),
        Fail::Partitions(_, code) => format!("{}, each partition", name(code)),
        Fail::Keys(_, code) => format!("{}, each key", name(code)),
        Fail::TopLevel(_, code) => name(code).into(),
        Fail::Close => "the connection is closed".into(),
    }
}

fn page() -> String {
    let mut page = String::from(HEAD);
    let list = |names: &BTreeSet<String>| match names.is_empty() {
        true => "–".into(),
        false => names.iter().cloned().collect::<Vec<_>>().join(", "),
    };
    for (key, (min, max)) in rules::ours().apis {
        let (rule, api) = (rules::rule(key).expect("offered"), tables::api(key).expect("known"));
        let changed = changed(key);
        let versions = if min == max { min.to_string() } else { format!("{min}–{max}") };
        page += &format!(
            "| {key} | {} | {versions} | {} | {} | {} | {} | {} |\n",
            api.name,
            how(rule, &changed),
            goes_to(rule.route),
            list(&changed.requests),
            list(&changed.responses),
            at_a_switch(rule)
        );
    }
    page += TAIL;
    for api in tables::apis().iter().filter(|api| api.broker && rules::rule(api.key).is_none()) {
        let reason = NOT_OFFERED.iter().find(|(keys, _)| keys.contains(&api.key));
        let (_, reason) =
            reason.unwrap_or_else(|| panic!("say why api {} ({}) is not offered", api.key, api.name));
        page += &format!("| {} | {} | {reason} |\n", api.key, api.name);
    }
    page
}

#[test]
fn the_page_is_what_would_be_written_now() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/coverage.md");
    let page = page();
    if std::env::var_os("UPDATE_PAGES").is_some() {
        fs::write(&path, &page).expect("the page can be written");
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == page,
        "docs/reference/coverage.md is not what the rules say; write it with: cargo xtask coverage"
    );
}
