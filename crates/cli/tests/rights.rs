//! `pointsman rights`, and what `check` says of `copy.access`.

use crate::support::{BINARY, Scratch};
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::process::run;
use std::{fs, process::Command};
use tokio::task::block_in_place;

const LOGIN: &str = "sasl: { mechanism: PLAIN, username: p, password: secret }";
const TOKEN: &str = "sasl: { mechanism: OAUTHBEARER, token: secret }";
const COPIED: &str = "chain: [a, b], replication: asynchronous, copy: { access: true }";

fn pointsman(line: &str, access: &str, keys: &str) -> Result<String, String> {
    let scratch = Scratch::new();
    let clusters = ["a", "b"]
        .map(|name| format!("  {name}: {{ bootstrap_servers: [{name}:9092], {access} }}\n"))
        .concat();
    let text =
        format!("clusters:\n{clusters}virtual_clusters:\n  main: {{ listen: 127.0.0.1:9092, {keys} }}\n");
    fs::write(scratch.0.join("p.yaml"), text).expect("a file");
    run(line, Command::new(BINARY).args(line.split(' ')).args(["-c", "p.yaml"]).current_dir(&scratch.0))
}

/// The arguments that a script passes to `kafka-acls.sh`.
fn calls(script: &str, cluster: &str) -> Result<String, String> {
    run("the script", Command::new("sh").args(["-c", script, "sh", cluster]).env("KAFKA_ACLS", "echo"))
}

#[test]
fn rights_follow_the_features_in_use() {
    let forwarded = "chain: [a, b], sasl: forward, authorization: allow_everything";
    let renamed = "routes: [{ topics: '*', as: 'team.*', chain: [a, b] }]";
    for (line, keys, resource, operation, expected) in [
        ("rights", "chain: [a, b]", "--transactional-id=*", "WRITE", true),
        ("rights", forwarded, "--topic=*", "WRITE", false),
        ("rights", "chain: [a, b]", "--cluster", "ALTER", false),
        ("rights --admin-tools", "chain: [a, b]", "--cluster", "ALTER", true),
        ("rights", COPIED, "--cluster", "ALTER", true),
        ("rights", COPIED, "--group=*", "DELETE", true),
        ("rights", COPIED, "--transactional-id=__pointsman--rehearsal-", "WRITE", true),
        ("rights", "chain: [a]", "--topic=*", "ALTERCONFIGS", true),
        ("rights", renamed, "--topic=team.", "WRITE", true),
        ("rights", renamed, "--topic=*", "DESCRIBE", false),
    ] {
        let calls = calls(&pointsman(line, LOGIN, keys).expect(keys), "b").expect("a script");

        let grants =
            |call: &str| [resource, operation].iter().all(|word| call.split(' ').any(|found| found == *word));
        assert_eq!(calls.lines().any(grants), expected, "{keys}: {operation} {resource}\n{calls}");
    }
}

#[test]
fn a_principal_stays_text_and_the_script_needs_a_cluster() {
    let principal = "User:CN=it's $HOME `echo a`,\nO=b";

    let script =
        pointsman("rights", &format!("{TOKEN}, principal: {principal:?}"), COPIED).expect("a script");

    assert!(calls(&script, "a").expect("a script").contains(&format!("={principal} ")), "{script}");
    assert!(calls(&script, "c").expect_err("no cluster").contains("a, b") && !script.contains("secret"));
}

#[test]
fn an_unknown_or_invalid_principal_is_refused() {
    for (line, access, keys, words) in [
        ("rights", TOKEN, "chain: [a, b]", "clusters.a.principal"),
        ("check", TOKEN, COPIED, "clusters.b.principal"),
        ("check", "principal: p", COPIED, "with its type"),
        ("check", "local_principals: ['User:*']", COPIED, "with its type"),
        ("check", LOGIN, "chain: [a, b], copy: { access: true }", "needs `replication"),
    ] {
        let error = pointsman(line, access, keys).expect_err(words);
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn check_warns_of_a_shared_standby_and_of_clients_that_may_change_acls() {
    let keys = format!("{COPIED} }}\n  second: {{ listen: 127.0.0.1:9093, chain: [b]");

    let printed = pointsman("check", LOGIN, &keys).expect("a valid file");

    for words in ["access true", "b has another chain", "so may every client"] {
        assert!(printed.contains(words), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_runs_the_script_for_each_cluster_and_then_checks_them() {
    let (scratch, users) = (Scratch::new(), vec![("p".to_owned(), "secret".to_owned())]);
    let start = |name| Cluster::start(ClusterSpec { users: users.clone(), ..ClusterSpec::new(name, 1) });
    let clusters = [start("a").await, start("b").await].map(|cluster| cluster.expect("a sandbox"));
    let [a, b] = clusters.each_ref().map(Cluster::bootstrap);
    for (file, login) in [("p.yaml", LOGIN), ("open.yaml", "")] {
        let text = format!(
            "clusters:\n  a: {{ bootstrap_servers: [{a}], {LOGIN} }}\n  b: {{ bootstrap_servers: [{b}], {login} }}\n\
             virtual_clusters:\n  main: {{ listen: 127.0.0.1:9092, chain: [a, b] }}\n"
        );
        fs::write(scratch.0.join(file), text).expect("a file");
    }
    fs::write(scratch.0.join("acls.yaml"), "- { allow: User:billing, operations: [READ], topic: orders }\n")
        .expect("a file");
    let pointsman = |tool: &str, line: &str| {
        let mut command = Command::new(BINARY);
        command.args(line.split(' ')).current_dir(&scratch.0).env("KAFKA_ACLS", tool);
        let output = block_in_place(|| command.output()).expect("the binary");
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    let call = |servers: &str| format!("--bootstrap-server {servers} --command-config login --add");

    for (tool, line, code, expected, absent) in [
        ("echo", "rights -c p.yaml --grant", 0, vec![call(&a), call(&b), "ok: p.yaml".into()], "#!"),
        ("echo", "rights -c p.yaml --grant --cluster b", 0, vec![call(&b)], "a: the rights"),
        ("echo", "rights -c p.yaml --grant --cluster c", 2, vec!["no cluster".into()], "--add"),
        (
            "echo",
            "rights -c p.yaml --revoke",
            0,
            vec![call(&b).replace("--add", "--remove --force")],
            "--add",
        ),
        ("echo", "rights -c open.yaml --grant", 1, vec!["b has no login".into()], "--add"),
        ("false", "rights -c p.yaml --grant", 1, vec![format!("has failed for {a}")], "granted"),
        (
            "echo",
            &*format!("acls export -f acls.yaml --grant-on {b}"),
            0,
            vec![call(&b), "User:billing".into()],
            "#!",
        ),
    ] {
        let (found, printed) = pointsman(tool, &format!("{line} --command-config login"));

        let is_expected = expected.iter().all(|words| printed.contains(words)) && !printed.contains(absent);
        assert!(found == Some(code) && is_expected, "{line}: {found:?}: {printed}");
    }
}
