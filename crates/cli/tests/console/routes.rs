//! The console's routes against what happened on the stage, and against the OpenAPI description. This needs no browser.

use crate::console::{
    schema,
    stage::{ODD_NAMES, Stage, UNREAD, request, until_as},
    support::{ground::LIMIT, spawn},
};
use pointsman_control::api::generate_openapi;
use pointsman_testkit::process::wait_for;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};

pub(crate) fn check(stage: &Stage) {
    lists(stage);
    details(stage);
    rights(stage);
    timeline(stage);
    events(stage);
    for (query, expected) in
        [("limit=x", "limit: expected 0 to 1000"), ("virtual_cluster=x", "name one of main")]
    {
        let answer = described("Error", stage.until(&format!("/v1/topics?{query}"), |_| true));
        assert!(answer.to_string().contains(expected), "{answer}");
    }
    let is_busy = |page: &Value| page["virtual_clusters"][0]["produce_p99_s"].is_number();
    let rates = described("Rates", stage.until("/v1/rates?virtual_cluster=main", is_busy));
    assert_eq!((&rates["instances"], &rates["virtual_clusters"][1]), (&json!([]), &Value::Null));
    let session = described("Session", stage.until("/v1/session", |_| true));
    assert_eq!(session, json!({ "user": "victor", "role": "viewer", "commands": false }));
    for path in ["topics", "groups", "clients", "timelines", "events", "session", "users", "acls", "audit"] {
        assert!(stage.proxy.get(&format!("/v1/{path}")).expect("an answer").contains("log in"), "{path}");
    }
}

/// An open event stream does not keep the process from ending, and time lines and audit entries outlive it.
pub(crate) fn check_restart(stage: &mut Stage) {
    let before = failover(stage);
    let mut stream = BufReader::new(request(&stage.proxy, "/v1/events"));
    stream.read_line(&mut String::new()).expect("an answer");
    stage.applications.abort_all();
    stage.old_clients.clear();
    stage.proxy.process.terminate();
    assert!(stage.proxy.process.wait_exit(LIMIT).expect("an end").success());

    let directory = &stage.proxy.scratch.0;
    stage.proxy.process = spawn(&directory.join("pointsman.yaml"), directory);
    wait_for(LIMIT, || stage.proxy.get("/healthz")).expect("a start");

    let after = failover(stage);
    assert_eq!((&after["steps"], &after["samples"][0]), (&before["steps"], &before["samples"][0]));
    assert_eq!(after["recording"], false);
    let audit = described("Audit", as_operator(stage, "/v1/audit?search=GET+/v1/topics"));
    assert_eq!(column(&audit["entries"], "status"), [401]);
}

fn described(name: &str, answer: Value) -> Value {
    let document: Value = serde_json::from_str(&generate_openapi()).expect("JSON");
    let faults = schema::faults(&document, &document["components"]["schemas"][name], &answer);
    assert!(faults.is_empty(), "{name}: {faults:#?}");
    answer
}

fn column(rows: &Value, field: &str) -> Vec<Value> {
    rows.as_array().expect("rows").iter().map(|row| row[field].clone()).collect()
}

fn lists(stage: &Stage) {
    let in_use = |topic: &Value| {
        topic["records_per_s"].as_f64() > Some(0.0) && topic["producers"] == 1 && topic["consumers"] == 1
    };
    let topics =
        described("Topics", stage.until("/v1/topics?topic=orders", |page| in_use(&page["topics"][0])));
    assert_eq!(topics["topics"][0]["active"], "secondary");
    assert_eq!(column(&topics["topics"][0]["clusters"], "partitions"), [3, 3]);
    let page = stage.until("/v1/topics?search=SENSOR&offset=998", |_| true);
    assert_eq!(column(&page["topics"], "topic"), ["sensor-998", "sensor-999"]);

    let groups =
        stage.until("/v1/groups?group=%3Dcmd()", |page| page["groups"][0]["unread_elsewhere"] == UNREAD);
    assert_eq!(column(&described("Groups", groups)["groups"][0]["positions"], "lag"), [UNREAD, 0]);

    let clients = described("Clients", stage.until("/v1/clients?sort=old&limit=2", |_| true));
    assert_eq!(clients["old_total"], 2, "{clients}");
    assert_eq!(column(&clients["clients"], "client_id"), ODD_NAMES);
    stage.until("/v1/clients?group=billing", |page| column(&page["clients"], "client_id") == ["billing-1"]);
    stage.until("/v1/clients?search=loader", |page| page["total"] == 0);
}

fn details(stage: &Stage) {
    let main = |path: &str| format!("/v1/virtual-clusters/main/{path}");
    let has_answered = |page: &Value| page["chains"][0]["problem"].is_null();
    let topic = described("TopicDetails", stage.until(&main("topics/%3Dcmd()?limit=1"), has_answered));
    let (chain, partition) = (&topic["chains"][0], &topic["chains"][0]["partitions"][0]);
    assert_eq!((&chain["total"], column(&chain["partitions"], "partition")), (&json!(3), vec![json!(0)]));
    assert!(column(&chain["settings"], "name").contains(&json!("cleanup.policy")), "{topic}");
    assert!(stage.servers(1).contains(partition["broker"].as_str().expect("a leader")), "{topic}");
    assert_eq!(partition["replicas"].as_array().map(Vec::len), Some(3));
    assert_eq!(column(&partition["ranges"], "role"), ["separate", "served"]);
    assert_eq!(column(&partition["ranges"], "end"), [UNREAD, 0]);
    assert_eq!(stage.until(&main("topics/none"), |_| true)["error"], "there is no topic \"none\"");

    let all = json!([{ "topic": "orders", "partitions": [0, 1, 2] }]);
    described(
        "Members",
        stage.until(&main("groups/billing/members"), |page| page["members"][0]["assignment"] == all),
    );
    stage.until(&main("groups/none/members"), |page| page["state"] == "Dead");
}

fn as_operator(stage: &Stage, path: &str) -> Value {
    until_as("operator", &stage.proxy, path, |_| true)
}

fn rights(stage: &Stage) {
    for path in ["users", "acls?search=a", "audit", "virtual-clusters/partners/acls/check"] {
        let refusal = stage.until(&format!("/v1/{path}"), |_| true);
        assert_eq!(refusal["error"], "refused: this needs the role operator", "{path}");
    }
    let users = described("Users", as_operator(stage, "/v1/users"));
    assert_eq!(
        column(&users["users"], "role"),
        ["operator", "viewer", "client", "client", "client", "super_user"]
    );
    assert_eq!(described("Acls", as_operator(stage, "/v1/acls?search=ACME"))["total"], 3);
    let check = |of: &str, more: &str| {
        let usual = "principal=acme&operation=write&resource_type=topic&resource=acme.prices";
        as_operator(stage, &format!("/v1/virtual-clusters/{of}/acls/check?{usual}&{more}"))
    };
    for (of, more, allowed, reason) in [
        ("partners", "", true, "an ACL allows it"),
        ("partners", "host=192.0.2.7", false, "an ACL denies it"),
        ("partners", "resource=other", false, "no ACL allows it"),
        ("partners", "principal=User:root&host=192.0.2.7", true, "it is a super user"),
        ("main", "", true, "the virtual cluster has no ACLs"),
        ("main", "resource=__pointsman-main", false, "the name is reserved for Pointsman"),
    ] {
        let verdict = described("AclVerdict", check(of, more));
        assert!(verdict["allowed"] == allowed && verdict["reason"] == reason, "{more}: {verdict}");
    }
    for (more, error) in [
        ("host=x", "host: expected an IP"),
        ("principal=", "missing parameter principal"),
        ("resource_type=group", "operation: expected one of READ, DESCRIBE"),
        ("resource=%ff", "UTF-8"),
        ("topic=x", "unknown parameter"),
    ] {
        assert!(check("partners", more)["error"].to_string().contains(error), "{more}");
    }
}

/// The first time line, when all six partitions were written to and consumers have fetched.
fn failover(stage: &Stage) -> Value {
    let all = stage.until("/v1/timelines", |page| page["total"].as_u64() > Some(0));
    let first = column(&all["timelines"], "switch").pop().expect("a switch");
    let complete = |page: &Value| {
        let line = &page["timelines"][0];
        let sampled = line["samples"]
            .as_array()
            .and_then(|all| all.last())
            .is_some_and(|last| last[1] != 0 && last[2] != 0);
        sampled && line["partitions"] == 6 && line["steps"].to_string().contains("first_fetch")
    };
    let page = stage.until(&format!("/v1/timelines?generation={}", first["generation"]), complete);
    described("Timelines", page)["timelines"][0].take()
}

fn timeline(stage: &Stage) {
    let line = failover(stage);
    let mut steps = column(&line["steps"], "step");
    steps.retain(|step| step != "first_fetch");
    assert_eq!(steps, ["signal", "verdict", "fence", "active", "first_acknowledged", "last_acknowledged"]);
    assert_eq!(line["switch"]["cause"], "quorum_lost");
    let samples: Vec<[u64; 6]> = serde_json::from_value(line["samples"].clone()).expect("samples");
    assert!((0..6).all(|column| samples.is_sorted_by_key(|sample| sample[column])), "{samples:?}");
}

fn events(stage: &Stage) {
    let mut lines =
        BufReader::new(request(&stage.proxy, "/v1/events")).lines().map(|line| line.expect("a line"));
    let mut next = |name: &str| -> Value {
        lines.find(|line| *line == format!("event: {name}")).expect("an event");
        serde_json::from_str(lines.next().expect("its data").trim_start_matches("data: ")).expect("JSON")
    };
    assert_eq!(next("status")["virtual_clusters"][0]["active"], "secondary");
    let seconds = [next("traffic"), next("traffic")].map(|event| {
        let samples = described("TrafficEvent", event)["virtual_clusters"][0]["samples"].take();
        serde_json::from_value::<Vec<[u64; 6]>>(samples).expect("samples")
    });
    assert!(!seconds[0].is_empty() && seconds.concat().is_sorted_by(|a, b| a[0] < b[0]), "{seconds:?}");
}
