//! `pointsman rights`, and what `check` says of `copy.access`.

use crate::support::{BINARY, Scratch};
use pointsman_testkit::process::run;
use std::{fs, process::Command};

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
