//! ACLs: the same answers as Apache Kafka gives under the same ones, and their file under a running process.

mod cases;
mod live;

use crate::support;
use crate::support::{
    BINARY, Listen, Proxy, Scratch,
    raw::{PASSWORD, Raw},
    servers,
};
use cases::{ACLS, TOPICS};
use pointsman_core::config::acls;
use pointsman_sandbox::ClusterSpec as SandboxSpec;
use pointsman_testkit::{
    kafka::{Cluster, ClusterSpec, Kafka, free_ports},
    process::wait_for,
    skip::kafka_or_skip,
};
use pointsman_wire::{Struct, Value};
use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    io::Write,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
/// Answers that differ at first may do so because a coordinator was not there yet.
const SETTLED: Duration = Duration::from_secs(60);

/// Runs the binary with this as its input, and returns what it says.
fn pointsman(directory: &Path, args: &[&str], input: &str) -> String {
    let mut command = Command::new(BINARY);
    command.args(args).current_dir(directory).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).spawn().expect("the binary");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("written");
    let output = child.wait_with_output().expect("an end");
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Lines of a virtual cluster in which these users log in, and `acls.yaml` says what they may do.
fn ruled(files: &Scratch, users: &[&str]) -> String {
    for user in users {
        pointsman(&files.0, &["users", "add", user, "-f", "users.scram"], PASSWORD);
    }
    let directory = files.0.display();
    format!(
        "    sasl: {{ mechanisms: [PLAIN], users_file: {directory}/users.scram }}\n    authorization: \
         {{ acls_file: {directory}/acls.yaml, super_users: [User:admin], writable: true }}\n"
    )
}

fn port(of: u16) -> SocketAddr {
    ([127, 0, 0, 1], of).into()
}

/// A broker whose second listener asks for a login. Whoever comes by the first one may do everything.
fn authorizing(kafka: &Kafka) -> Cluster {
    const FRONT: &str = "listener.name.front";
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let mut spec = ClusterSpec::new("authorizing", 1);
    spec.advertised = vec![format!("127.0.0.1:{}", free_ports(1).expect("a port")[0])];
    spec.properties = [
        (
            "listener.security.protocol.map".into(),
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FRONT:SASL_PLAINTEXT".into(),
        ),
        (format!("{FRONT}.sasl.enabled.mechanisms"), "PLAIN".into()),
        (
            format!("{FRONT}.plain.sasl.jaas.config"),
            format!("{login} user_none=\"{PASSWORD}\" user_some=\"{PASSWORD}\";"),
        ),
        ("authorizer.class.name".into(), "org.apache.kafka.metadata.authorizer.StandardAuthorizer".into()),
        ("super.users".into(), "User:ANONYMOUS".into()),
    ]
    .into();
    Cluster::start(kafka, spec).expect("a cluster")
}

/// Gives a cluster the ACLs of a file.
fn rule(cluster: &Cluster, text: &str) {
    let rule = |entry: pointsman_core::access::acl::Entry| {
        Struct::new()
            .with("ResourceType", entry.resource.code())
            .with("ResourceName", entry.name)
            .with("ResourcePatternType", entry.pattern.code())
            .with("Principal", entry.principal)
            .with("Host", entry.host)
            .with("Operation", entry.operation.code())
            .with("PermissionType", entry.permission.code())
    };
    let rules: Vec<Struct> = acls::parse(text, "acls.yaml").expect("ACLs").into_iter().map(rule).collect();
    let mut admin = Raw::new(cluster.address(0), None);
    let answer = admin.call(30, 3, &Struct::new().with("Creations", rules)).expect("an answer");
    assert!(answer.structs("Results").all(|result| result.i16("ErrorCode") == 0), "{answer:?}");
}

/// The output of `kafka-acls.sh`.
fn kafka_acls(kafka: &Kafka, arguments: &[&str]) -> String {
    let mut tool = kafka.tool("org.apache.kafka.tools.AclCommand");
    let output = tool.args(arguments).output().expect("it starts");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn sorted(listing: &str) -> BTreeSet<&str> {
    listing.lines().map(str::trim).filter(|line| !line.is_empty()).collect()
}

#[test]
#[ignore = "needs Apache Kafka"]
fn rights_are_those_of_apache_kafka_under_the_same_acls() {
    let Some(kafka) = kafka_or_skip("rights_are_those_of_apache_kafka_under_the_same_acls") else { return };
    let cluster = authorizing(&kafka);
    TOPICS.iter().for_each(|topic| cluster.create_topic(topic, 1, 1, &[]).expect("a topic"));
    rule(&cluster, ACLS);
    let files = Scratch::new();
    let listing = kafka_acls(&kafka, &["--bootstrap-server", &cluster.bootstrap(), "--list"]);
    let reported = pointsman(&files.0, &["acls", "import", "-f", "acls.yaml"], &listing);
    assert!(reported.contains("11 ACLs are new"), "{reported}\n{listing}");

    let virtual_cluster = ruled(&files, &["none", "some", "admin"]);
    let proxy = Proxy::start(&[("a", servers(&cluster))], &Listen::One, &virtual_cluster);
    proxy.wait_active("a", LIMIT);
    let mut differences = String::new();
    let mut apis = BTreeSet::new();
    for user in ["none", "some"] {
        let mut direct = Raw::new(cluster.front()[0], Some(user));
        let mut through = Raw::new(port(proxy.ports[0]), Some(user));
        let offered = through.offered().expect("an offer");
        let filled = offered.iter().filter(|(key, _)| !matches!(key, 17 | 18 | 36) && user == "none");
        let known = direct.offered().expect("an offer");
        // Before version 3 of Produce batches have another format.
        let oldest = |key: i16| known.get(&key).map_or(0, |(min, _)| *min).max(if key == 0 { 3 } else { 0 });
        let filled = filled.flat_map(|(key, (min, max))| {
            (oldest(*key).max(*min)..=*max).map(|version| (*key, version, cases::filled(*key, version)))
        });
        for (key, version, body) in filled.chain(cases::mixed()) {
            apis.insert(key);
            let ask = |of: &mut Raw| of.call(key, version, &body).map(|answer| cases::reported(&answer));
            let mut compare = || {
                let (expected, found) = (ask(&mut direct), ask(&mut through));
                // Why a connection ended is said in other words.
                let same = expected == found || (expected.is_err() && found.is_err());
                if same { Ok(()) } else { Err(format!("Kafka: {expected:?}\n  here: {found:?}")) }
            };
            let limit = if differences.is_empty() { SETTLED } else { Duration::from_secs(1) };
            if let Err(difference) = wait_for(limit, &mut compare) {
                let _ = writeln!(differences, "{user}, api {key} version {version}\n  {difference}");
            }
        }
    }
    assert!(differences.is_empty(), "{differences}");
    assert!(apis.len() >= 50, "only {apis:?} were compared");

    // The tool of Kafka sees and changes the same ACLs here.
    let login = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.\
         PlainLoginModule required username=\"admin\" password=\"{PASSWORD}\";\n"
    );
    let config = files.0.join("admin.properties");
    fs::write(&config, login).expect("a writable file");
    let (servers, config) = (proxy.bootstrap(), config.display().to_string());
    let here = ["--bootstrap-server", &servers, "--command-config", &config];
    let add = ["--add", "--allow-principal", "User:new", "--operation", "Read", "--topic", "seen"];
    kafka_acls(&kafka, &[&here[..], &add].concat());
    let listed = kafka_acls(&kafka, &[&here[..], &["--list"]].concat());
    let new: Vec<&str> = sorted(&listed).difference(&sorted(&listing)).copied().collect();
    assert_eq!(
        new,
        ["(principal=User:new, host=*, operation=READ, permissionType=ALLOW)"],
        "{listed}\n{listing}"
    );
}

/// The error of a topic, as a user sees it.
fn error_of(client: &mut Raw, topic: &str) -> i16 {
    let asked = vec![Struct::new().with("Name", topic)];
    let answer = client.call(3, 9, &Struct::new().with("Topics", asked)).expect("an answer");
    answer.structs("Topics").next().expect("the topic").i16("ErrorCode")
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_change_under_open_connections() {
    let cluster = pointsman_sandbox::Cluster::start(SandboxSpec::new("a", 1)).await.expect("a cluster");
    cluster.create_topic("orders", 1, 1, &[]).expect("a topic");
    let files = Scratch::new();
    let file = files.0.join("acls.yaml");
    fs::write(&file, "# who may what\n[]\n").expect("a writable file");
    let servers = format!("{{ bootstrap_servers: [{}] }}", cluster.bootstrap());
    block_in_place(|| {
        let proxy = Proxy::start(&[("a", servers)], &Listen::One, &ruled(&files, &["admin", "billing"]));
        proxy.wait_active("a", LIMIT);
        let client = |user| Raw::new(port(proxy.ports[0]), Some(user));
        let (mut admin, mut billing) = (client("admin"), client("billing"));
        let until = |client: &mut Raw, expected: i16| {
            let look = || match error_of(client, "orders") {
                code if code == expected => Ok(()),
                code => Err(format!("error {code}, expected {expected}")),
            };
            wait_for(LIMIT, look).unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
        };
        let fault = || proxy.status()["virtual_clusters"][0]["acls"]["fault"].clone();
        until(&mut admin, 0);
        until(&mut billing, 29);

        // A client changes them: the file has it, and it counts at once.
        let rule = Struct::new()
            .with("ResourceType", 2)
            .with("ResourceName", "orders")
            .with("ResourcePatternType", 3);
        let rule = rule
            .with("Principal", "User:billing")
            .with("Host", "*")
            .with("Operation", 3)
            .with("PermissionType", 3);
        let created = admin.call(30, 3, &Struct::new().with("Creations", vec![rule])).expect("an answer");
        assert_eq!(created.structs("Results").next().expect("one").i16("ErrorCode"), 0, "{created:?}");
        assert_eq!(error_of(&mut billing, "orders"), 0);
        let written = fs::read_to_string(&file).expect("the file");
        assert_eq!(
            written,
            "# who may what\n- { allow: \"User:billing\", operations: [READ], topic: \"orders\" }\n"
        );

        let audited = "admin: ACLs of virtual cluster main by User:admin from 127.0.0.1: 200";
        proxy.until_logged(&[audited]);

        // A broken file changes nothing, and the status says so.
        fs::write(&file, "- { allow: billing }\n").expect("a writable file");
        let reported = || {
            if fault().as_str().is_some_and(|f| f.contains("acls.yaml:1:")) { Ok(()) } else { Err(fault()) }
        };
        wait_for(LIMIT, || reported().map_err(|f| f.to_string())).expect("the fault is in the status");
        assert_eq!(error_of(&mut billing, "orders"), 0);
        fs::write(&file, "[]\n").expect("a writable file");
        until(&mut billing, 29);
        proxy.until(|| if fault().is_null() { Ok(()) } else { Err(fault().to_string()) });

        let metrics = proxy.get("/metrics").expect("metrics");
        let line = "pointsman_denials_total{virtual_cluster=\"main\",resource=\"topic\"} ";
        assert!(metrics.lines().any(|l| l.strip_prefix(line).is_some_and(|count| count != "0")), "{metrics}");
        let denied = "User:billing from 127.0.0.1 has no right to DESCRIBE on TOPIC orders";
        proxy.until_logged(&[denied]);
        // Everybody may ask for nothing at all.
        let none = billing.call(3, 9, &Struct::new().with("Topics", Value::Null)).expect("an answer");
        assert_eq!(none.structs("Topics").count(), 0);
    });
}
