//! The demo on the sandbox, which needs nothing installed: it judges itself from logs, and its exit code is the verdict.

use pointsman_testkit::process::Process;
use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

const BINARY: &str = env!("CARGO_BIN_EXE_pointsman");
const LIMIT: Duration = Duration::from_secs(180);

/// A demo writes at a fixed rate, which takes half a core without optimisation.
static ALONE: std::sync::Mutex<()> = std::sync::Mutex::new(());

/// The demo in passthrough mode: the brokers advertise Pointsman's ports.
#[test]
fn the_demo_keeps_its_promises_behind_passthrough_too() {
    let _alone = ALONE.lock();
    let arguments = ["demo", "--passthrough", "--headless", "--json"];
    let output = Command::new(BINARY).args(arguments).output().expect("it starts");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}");
    let json: serde_json::Value =
        serde_json::from_slice(&output.stdout).expect("one JSON object, and nothing else");
    assert_eq!((&json["lost"], &json["minority_loss_switched"]), (&0.into(), &false.into()), "{json}");
    assert_eq!(json["acked_by_old_cluster"], 0, "{json}");
    assert!(json.get("history").is_none(), "{json}");
    assert!(json["failover_ms"].is_u64() && json["failback_ms"].is_u64(), "{json}");
}

/// Two of five brokers dead, the third one, all back; output in the form that scripts read.
#[test]
fn the_demo_plays_by_itself_and_keeps_its_promises() {
    let _alone = ALONE.lock();
    let output = Command::new(BINARY).args(["demo", "--headless", "--json"]).output().expect("it starts");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}");
    let json: serde_json::Value =
        serde_json::from_slice(&output.stdout).expect("one JSON object, and nothing else");
    assert_eq!((&json["lost"], &json["minority_loss_switched"]), (&0.into(), &false.into()), "{json}");
    assert!(json["failover_ms"].is_u64() && json["failback_ms"].is_u64(), "{json}");
    assert!(json["history"]["missing"] == 0 && json["history"]["read"].as_u64() > Some(0), "{json}");
    for words in [
        "a new reader, while the primary was down",
        "any Kafka client can join",
        "the web console is at http://127.0.0.1:",
        "primary brokers 1 and 2 killed",
        "0 lost",
    ] {
        assert!(printed.contains(words), "expected {words:?} in\n{printed}");
    }
}

/// One set of credentials for clients, another one for each cluster, and a failover in between.
#[test]
fn the_demo_keeps_its_promises_with_tls_and_logins_too() {
    let _alone = ALONE.lock();
    let output =
        Command::new(BINARY).args(["demo", "--secure", "--headless", "--json"]).output().expect("it starts");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}");
    let json: serde_json::Value =
        serde_json::from_slice(&output.stdout).expect("one JSON object, and nothing else");
    assert_eq!((&json["lost"], &json["app_errors"]), (&0.into(), &0.into()), "{json}");
    assert!(json["failover_ms"].is_u64() && json["failback_ms"].is_u64(), "{json}");
    for words in ["mechanism: SCRAM-SHA-512, username: pointsman", "mechanism: PLAIN, username: api-key"] {
        assert!(printed.contains(words), "expected {words:?} in\n{printed}");
    }
    let (_, file) = printed.split_once("configuration, ").expect("its place is told");
    let file = file.split_once(":\n").expect("and then its text").0;
    assert!(!Path::new(file).exists(), "{file} is left behind");
}

#[test]
fn the_mesh_demo_routes_each_topic_and_one_chain_fails_over_alone() {
    let output =
        Command::new(BINARY).args(["demo", "--mesh", "--headless", "--json"]).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert_eq!((&json["lost"], &json["unread"]), (&0.into(), &0.into()), "{json}");
    for (topic, cluster) in
        [("apples", "c1"), ("apricots", "c2"), ("apricots", "c2-standby"), ("bananas", "c3")]
    {
        assert!(json["topics"][topic][cluster].as_u64() > Some(0), "{topic} on {cluster}: {json}");
    }
}

#[test]
fn the_migration_demo_moves_a_topic_there_and_back() {
    let output =
        Command::new(BINARY).args(["demo", "--migrate", "--headless", "--json"]).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert!(json["consumed"] == json["acked"] && json["clusters"]["new"].as_u64() > Some(0), "{json}");
}

#[test]
fn the_synchronous_demo_loses_a_cluster_and_no_record() {
    let output = Command::new(BINARY).args(["demo", "--synchronous", "--json"]).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert!(json["lost"] == 0 && json["committed"] == 100 && json["acked"].as_u64() >= Some(400), "{json}");
}

/// Passwords and keys are not left behind.
#[test]
fn a_demo_that_is_told_to_end_removes_its_files() {
    let mut command = Command::new(BINARY);
    command.args(["demo", "--secure", "--headless"]).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut demo = Process::spawn("demo", &mut command).expect("it starts");
    let mut printed = BufReader::new(demo.take_stderr().expect("piped")).lines().map_while(Result::ok);
    let place = printed.find_map(|line| Some(line.split_once("configuration, ")?.1.to_owned()));
    let place = place.expect("the place of its configuration is told");
    let dir = Path::new(place.trim_end_matches(':')).parent().expect("a directory");
    assert!(dir.join("server.key").is_file(), "{place}");
    demo.terminate();
    let last = printed.last().unwrap_or_default();
    assert!(last.ends_with("ended by SIGTERM"), "{last}");
    assert!(!demo.wait_exit(LIMIT).expect("it ends").success());
    assert!(!dir.exists(), "{} is left behind", dir.display());
}
