//! Users, ACLs, commands, usage and lists of a fleet with `peer_listen`.

use super::*;
use crate::support::{
    raw::{PASSWORD, Raw},
    security::pointsman,
};
use bytes::Bytes;
use pointsman_wire::Struct;
use std::{fs, os::unix::fs::PermissionsExt};

const PEERS: &str = "on_state_loss: fence, peer_listen: 'HOST:0'";
const ACLS: &str = "- { allow: User:bob, operations: READ, topic: orders }\n";

impl World {
    /// Starts an instance with its own copy of the first files, in this mode.
    fn add_secured(&mut self, fleet: &str, mode: u32) {
        let (number, first) = (self.instances.len(), self.scratch.0.join("users"));
        for user in ["admin", "alice", "bob"].into_iter().filter(|_| number == 0) {
            pointsman(&self.scratch, &["users", "add", user, "-f", "users"], PASSWORD);
        }
        for (name, text) in [("users", fs::read_to_string(first).expect("read")), ("acls", ACLS.into())] {
            let path = self.scratch.0.join(format!("{name}{number}"));
            fs::write(&path, text).expect("written");
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("set");
        }
        let lines = format!(
            "    sasl: {{ mechanisms: [PLAIN], users_file: users{number} }}\n    \
             authorization: {{ acls_file: acls{number}, writable: true, super_users: [User:admin] }}\n"
        );
        self.add(1, fleet, &lines);
    }

    fn raw_as(&self, number: usize, user: Option<&str>) -> Raw {
        Raw::new(SocketAddr::new(self.instances[number].admin.ip(), self.ports[0]), user)
    }

    fn call_as_admin(&self, number: usize, (key, version): (i16, i16), request: &Struct) -> Option<Struct> {
        block_in_place(|| self.raw_as(number, Some("admin")).call(key, version, request)).ok()
    }

    /// The users of an instance, and the topics of its ACLs.
    fn access(&self, number: usize) -> Option<String> {
        let users = self.call_as_admin(number, (50, 0), &Struct::new())?;
        let acls = self.call_as_admin(number, (29, 1), &filter(pointsman_wire::Value::Null))?;
        let names = users.structs("Results").map(|user| user.str("User"));
        Some(
            names
                .chain(acls.structs("Resources").map(|of| of.str("ResourceName")))
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    fn until_access(&self, number: usize, expected: &str) {
        self.until(number, |_| self.access(number).as_deref() == Some(expected));
    }

    /// Repeats a request until its instance has this result: on a busy machine etcd can be late.
    fn change_access(&self, number: usize, api: (i16, i16), request: &Struct, expected: &str) {
        self.until(number, |_| {
            self.call_as_admin(number, api, request).is_some()
                && self.access(number).as_deref() == Some(expected)
        });
    }

    fn end_instance(&mut self, number: usize) {
        self.instances[number].process.terminate();
        block_in_place(|| self.instances[number].process.wait_exit(LIMIT)).expect("it ends");
    }

    fn stored_changes(&self) -> usize {
        let all =
            json!({ "key": encoded("/pointsman/changes/"), "range_end": encoded("/pointsman/changes0") });
        self.etcd[0].call("/v3/kv/range", &all).expect("read")["kvs"].as_array().map_or(0, Vec::len)
    }

    fn until_answer(&self, number: usize, path: &str, good: impl Fn(&Value) -> bool) {
        self.until(number, |_| self.instances[number].get(path).is_ok_and(|answer| good(&answer)));
    }
}

fn filter(topic: pointsman_wire::Value) -> Struct {
    let any = ["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"]
        .into_iter()
        .fold(Struct::new(), |all, name| all.with(name, 1));
    any.with("ResourceNameFilter", topic).with("PrincipalFilter", "User:bob").with("HostFilter", "*")
}

fn deletion_of_alice() -> Struct {
    Struct::new().with(
        "Deletions",
        Vec::from([1, 2].map(|code| Struct::new().with("Name", "alice").with("Mechanism", code))),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn changes_by_kafkas_apis_hold_on_all_and_outlast_etcd_a_stop_and_old_files() {
    let Some(mut world) = World::new("changes_by_kafkas_apis_hold_on_all").await else { return };
    world.add_secured(PEERS, 0o600);
    world.add_secured(PEERS, 0o400);
    let carol = Struct::new().with("Name", "carol").with("Mechanism", 1).with("Iterations", 4096);
    let carol =
        carol.with("Salt", Bytes::from_static(b"salt")).with("SaltedPassword", Bytes::from(vec![7; 32]));
    let acl =
        Struct::new().with("ResourceType", 2).with("ResourceName", "bills").with("ResourcePatternType", 3);
    let acl =
        acl.with("Principal", "User:bob").with("Host", "*").with("Operation", 3).with("PermissionType", 3);
    let expected = "admin bob carol bills";

    world.change_access(
        1,
        (51, 0),
        &deletion_of_alice().with("Upsertions", vec![carol]),
        "admin bob carol orders",
    );
    world.change_access(
        1,
        (30, 1),
        &Struct::new().with("Creations", vec![acl]),
        "admin bob carol bills orders",
    );
    world.change_access(0, (31, 1), &Struct::new().with("Filters", vec![filter("orders".into())]), expected);

    world.until_access(1, expected);
    world.until(0, |_| {
        fs::read_to_string(world.scratch.0.join("users0")).is_ok_and(|text| text.contains("carol "))
    });
    let all = json!({ "key": encoded("/pointsman/change"), "range_end": encoded("/pointsman/changf") });
    world.etcd[0].call("/v3/kv/deleterange", &all).expect("deleted");
    world.until(0, |_| world.stored_changes() == 4);
    (0..2).for_each(|number| world.end_instance(number));
    world.add_secured(PEERS, 0o600);
    assert!(block_in_place(|| world.raw_as(2, Some("alice")).offered()).is_err());
    world.until_access(2, expected);
    assert!(world.instances.iter().all(|instance| !instance.log().contains("stored_key")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_edit_of_one_file_holds_on_all_and_a_restored_file_brings_nobody_back() {
    let Some(mut world) = World::new("an_edit_of_one_file_holds_on_all").await else { return };
    (0..2).for_each(|_| world.add_secured(PEERS, 0o600));
    let file = world.scratch.0.join("users1");
    let until_rewritten = || {
        world.until(1, |_| {
            fs::read_to_string(&file).is_ok_and(|text| text.starts_with('#') && !text.contains("alice "))
        })
    };

    pointsman(&world.scratch, &["users", "remove", "alice", "-f", "users0"], "");
    fs::write(world.scratch.0.join("acls0"), format!("\u{feff}{}", ACLS.replace("orders }", "bills }\r")))
        .expect("written");

    world.until_access(1, "admin bob bills");
    until_rewritten();
    fs::copy(world.scratch.0.join("users"), &file).expect("restored");
    until_rewritten();
    world.until(1, |_| world.instances[1].log().contains("the fleet has deleted or replaced it"));
    world.until_access(0, "admin bob bills");
    pointsman(&world.scratch, &["users", "add", "alice", "-f", "users1"], PASSWORD);
    world.until_access(0, "admin alice bob bills");
    world.until(0, |_| world.raw_as(0, Some("alice")).offered().is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn without_peer_listen_no_user_reaches_etcd() {
    let Some(mut world) = World::new("without_peer_listen_no_user_reaches_etcd").await else { return };
    world.add_secured(FENCE, 0o600);

    world.change_access(0, (51, 0), &deletion_of_alice(), "admin bob orders");

    assert_eq!(world.stored_changes(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn commands_and_usage_outlast_a_stop_of_all_and_nothing_counts_twice() {
    let Some(mut world) = World::new("commands_and_usage_outlast_a_stop_of_all").await else { return };
    world.add(1, PEERS, "    usage: { directory: usage }\n    overrides_file: overrides.json\n");
    world.add(1, PEERS, "    usage: true\n");
    produce(world.client(0), "first", 4).await;
    produce(world.client(1), "second", 5).await;
    let count = |answer: &Value| answer["limits"].as_array().map_or(0, Vec::len);
    for id in ["kept", "removed"] {
        world.ask(0, &["limit", "set", "--client-id", id, "--produce", "5MB/s"]);
    }
    world.until_answer(1, "/v1/limits", |answer| count(answer) == 2);
    world.end_instance(0);
    world.ask(1, &["limit", "remove", "--client-id", "removed"]);
    world.ask(1, &["breaker", "open", TOPIC, "--consume", "--for", "1h"]);

    world.end_instance(1);
    world.add(1, PEERS, "    usage: true\n");

    let has_all =
        |answer: &Value, stopped: Value| answer["rows"][0]["records_in"] == 9 && answer["stopped"] == stopped;
    world.until_answer(2, "/v1/usage?topic=orders", |answer| {
        has_all(answer, json!(["127.0.0.2", "127.0.0.3"]))
    });
    block_in_place(|| world.instances[0].restart()).expect("it starts");
    for number in [0, 2] {
        world.until_answer(number, "/v1/usage?topic=orders", |answer| has_all(answer, json!(["127.0.0.3"])));
        world.until_answer(number, "/v1/limits", |answer| {
            count(answer) == 1 && answer["limits"][0]["client_id"] == "kept"
        });
        world.until_answer(number, "/v1/breakers", |answer| {
            answer["breakers"][0]["remaining_ms"].as_u64().is_some_and(|ms| ms < 3_600_000)
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn each_instance_lists_the_clients_connections_and_advice_of_all() {
    let Some(mut world) = World::new("each_instance_lists_the_clients_of_all").await else { return };
    world.add(2, PEERS, "    advice: true\n");
    let clients = std::cell::RefCell::new([0, 1].map(|number| world.raw_as(number, None)));
    let connect = || clients.borrow_mut().iter_mut().all(|client| client.call(3, 4, &Struct::new()).is_ok());

    world.until(0, |_| {
        connect() && world.ask(0, &["clients", "--search", "raw"]).contains("2  127.0.0.2, 127.0.0.3")
    });
    world.until_answer(0, "/v1/clients?scope=instance", |answer| {
        connect() && answer["clients"][0]["connections"] == 1
    });
    world.until(0, |_| {
        drop(clients.borrow_mut()[1].exchange_frame(3, 4, b"GET / HTTP/1.1\r\n\r\n"));
        connect();
        world.ask(0, &["connections"]).contains("\n127.0.0.3")
    });
    world.until_answer(0, "/v1/advice", |answer| {
        (0..30).for_each(|_| drop(clients.borrow_mut()[1].call(3, 4, &Struct::new())));
        answer["findings"].as_array().into_iter().flatten().any(|finding| finding["instance"] == "127.0.0.3")
    });
    world.add_mute();
    world.until(0, |_| world.ask(0, &["advise"]).contains("instance mute is missing: no answer"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_user_is_deleted_for_all_virtual_clusters_with_its_file() {
    let Some(mut world) = World::new("virtual clusters with one file of users").await else { return };
    for user in ["admin", "alice"] {
        pointsman(&world.scratch, &["users", "add", user, "-f", "users"], PASSWORD);
    }
    fs::set_permissions(world.scratch.0.join("users"), fs::Permissions::from_mode(0o400)).expect("set");
    let other = SocketAddr::from((host(1), world.ports[0]));
    let login = "    sasl: { mechanisms: [PLAIN], users_file: users, user_admins: [User:admin] }\n    \
                 authorization: allow_everything\n";
    world.add(1, PEERS, &format!("{login}  other:\n    listen: {other}\n    chain: [secondary]\n{login}"));
    let log_in = || Raw::new(other, Some("alice")).offered();
    world.until(0, |_| log_in().is_ok());

    world.until(0, |_| {
        world.call_as_admin(0, (51, 0), &deletion_of_alice());
        world.stored_changes() > 0
    });

    world.until(0, |_| log_in().is_err_and(|why| why.contains("cannot log in")));
}
