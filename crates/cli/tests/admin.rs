//! The admin API with users and TLS, as an operator uses it: files, commands, and what the audit log says afterwards.

use crate::support::{BINARY, Proxy, Scratch};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use std::{
    fs,
    io::Write,
    process::{Command, Output, Stdio},
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(180);
const PASSWORD: &str = "correct horse";

/// Files with users and certificates, and what reads them.
struct Office {
    files: Scratch,
    proxy: Proxy,
}

fn run(files: &Scratch, args: &[&str], variables: &[(&str, &str)], input: &str) -> Output {
    let mut command = Command::new(BINARY);
    command.args(args).envs(variables.iter().copied()).current_dir(&files.0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("written");
    child.wait_with_output().expect("an end")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Office {
    fn open() -> Self {
        let files = Scratch::new();
        let made = |args: &[&str], input: &str| {
            let output = run(&files, args, &[], input);
            assert!(output.status.success(), "{args:?}: {}", text(&output.stderr));
            text(&output.stdout)
        };
        made(&["certs", "--broker", "127.0.0.1", "--proxy", "localhost", "--out", "."], "");
        made(
            &["admins", "add", "alice", "--role", "operator", "-f", "admin.users"],
            &format!("{PASSWORD}\r\n"),
        );
        let token =
            made(&["admins", "add", "grafana", "--role", "viewer", "--token", "-f", "admin.users"], "");
        fs::write(files.0.join("token"), token).expect("a writable directory");
        assert_eq!(
            made(&["admins", "list", "-f", "admin.users"], ""),
            "alice: operator, password\ngrafana: viewer, token\n"
        );
        let ports = free_ports(2).expect("ports");
        let (dir, broker) = (files.0.display().to_string(), ports[1]);
        let proxy = Proxy::start_on(vec![ports[0]], |admin| {
            format!(
                "admin:\n  listen: 127.0.0.1:{admin}\n  tls: {{ cert_file: {dir}/127.0.0.1.pem, key_file: {dir}/127.0.0.1.key }}\n  \
                 users_file: {dir}/admin.users\n  audit_file: {dir}/audit.log\n\
                 clusters: {{ a: {{ bootstrap_servers: [127.0.0.1:{broker}] }} }}\n\
                 virtual_clusters: {{ main: {{ listen: 127.0.0.1:{}, chain: [a] }} }}\n",
                ports[0]
            )
        });
        Self { files, proxy }
    }

    /// Runs a command against the API; whether it succeeded, and everything it said.
    fn ask(&self, scheme: &str, args: &[&str], variables: &[(&str, &str)]) -> (bool, String) {
        let address = format!("{scheme}://127.0.0.1:{}", self.proxy.admin);
        let args = [args, &["--admin", &address]].concat();
        let output = run(&self.files, &args, variables, "");
        (output.status.success(), text(&output.stdout) + &text(&output.stderr))
    }
}

#[test]
fn operators_command_over_tls_viewers_look_and_the_audit_log_names_both() {
    let office = Office::open();
    let viewer = ["--ca-file", "ca.pem", "--token-file", "token"];
    let alice =
        [("POINTSMAN_CA_FILE", "ca.pem"), ("POINTSMAN_USER", "alice"), ("POINTSMAN_PASSWORD", PASSWORD)];

    let (done, printed) = office.ask("https", &[&["status"], &viewer[..]].concat(), &[]);
    assert!(done && printed.contains("virtual cluster main"), "{printed}");
    let (done, printed) = office.ask("https", &[&["reload"], &viewer[..]].concat(), &[]);
    assert!(!done && printed.contains("this needs the role operator"), "{printed}");
    // A token in the environment comes before a user there, and an option before both.
    let token = fs::read_to_string(office.files.0.join("token")).expect("a token");
    let both = [&alice[..], &[("POINTSMAN_TOKEN", &*token)]].concat();
    assert!(office.ask("https", &["reload"], &both).1.contains("this needs the role operator"));
    assert!(office.ask("https", &["reload", "--user", "alice"], &both).0);
    let (done, printed) = office.ask("https", &["reload"], &alice);
    assert!(done && printed == "nothing has changed\n", "{printed}");

    let log = fs::read_to_string(office.files.0.join("audit.log")).expect("an audit log");
    let entries: Vec<serde_json::Value> =
        log.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let of = |user: &str| {
        let entry =
            entries.iter().find(|entry| entry["user"] == user).unwrap_or_else(|| panic!("{user}: {log}"));
        (entry["request"].as_str().unwrap_or_default().to_owned(), entry["status"].clone())
    };
    assert_eq!(of("grafana"), ("POST /v1/config/reload".into(), 403.into()));
    assert_eq!(of("alice"), ("POST /v1/config/reload".into(), 200.into()));
}

#[test]
fn a_command_with_a_refused_login_is_audited_under_its_own_route() {
    let reset = ["reset-offsets", "billing", "--topic", "orders", "--to", "earliest"];
    for (command, route) in [(&["switch", "--to", "a"][..], "switch"), (&reset[..], "groups/billing/reset")] {
        let office = Office::open();
        let login =
            [("POINTSMAN_CA_FILE", "ca.pem"), ("POINTSMAN_USER", "alice"), ("POINTSMAN_PASSWORD", "wrong")];

        let (done, printed) = office.ask("https", command, &login);

        assert!(!done && printed.contains("refuses this login") && !printed.contains("changed"), "{printed}");
        let log = fs::read_to_string(office.files.0.join("audit.log")).expect("an audit log");
        let entry = format!(r#""request":"POST /v1/virtual-clusters/-/{route}","status":401"#);
        assert!(log.contains(&entry), "{log}");
    }
}

#[test]
fn a_reset_that_names_its_virtual_cluster_tries_a_wrong_password_once() {
    let office = Office::open();
    let reset = ["reset-offsets", "g", "--topic", "orders", "--to", "earliest", "--virtual-cluster", "eu"];
    let login =
        [("POINTSMAN_CA_FILE", "ca.pem"), ("POINTSMAN_USER", "alice"), ("POINTSMAN_PASSWORD", "wrong")];

    let (done, printed) = office.ask("https", &reset, &login);

    assert!(!done && printed.contains("refuses this login"), "{printed}");
    let log = fs::read_to_string(office.files.0.join("audit.log")).expect("an audit log");
    assert_eq!(log.matches(r#""status":401"#).count(), 1, "{log}");
    assert!(log.contains("POST /v1/virtual-clusters/eu/groups/g/reset"), "{log}");
}

#[test]
fn the_audit_log_has_reloads_by_signal_too() {
    let Office { files, mut proxy } = Office::open();
    let entry = |status: u64| {
        let log = fs::read_to_string(files.0.join("audit.log")).unwrap_or_default();
        let entries = log.lines().filter_map(|line| serde_json::from_str(line).ok());
        let mut of_signals = entries.filter(|entry: &serde_json::Value| entry["request"] == "SIGHUP");
        of_signals.find(|entry| entry["status"] == status).ok_or(log)
    };
    proxy.process.hang_up();
    let done = wait_for(LIMIT, || entry(200)).expect("an entry in time");
    assert!(done["after"]["hash"].is_string() && done["after"]["changes"] == serde_json::json!([]), "{done}");

    fs::write(proxy.scratch.0.join("pointsman.yaml"), "clusters: {}\n").expect("a writable file");
    proxy.process.hang_up();
    let refused = wait_for(LIMIT, || entry(500)).expect("an entry in time");
    assert!(refused["error"].as_str().is_some_and(|why| why.contains("virtual_clusters")), "{refused}");
}

#[test]
fn what_is_missing_or_wrong_is_said_with_what_to_do() {
    let office = Office::open();
    fs::write(office.files.0.join("other"), "pointsman_0").expect("a writable directory");
    let status = |scheme, more: &[&str]| office.ask(scheme, &[&["status"], more].concat(), &[]).1;

    for (printed, expected) in [
        (status("https", &["--ca-file", "ca.pem"]), "add --user NAME or --token-file FILE"),
        (status("http", &[]), "this port speaks HTTPS"),
        (status("https", &["--token-file", "token"]), "compare https:// in --admin, and --ca-file"),
        (status("https", &["--ca-file", "token"]), "--ca-file: token has no certificate"),
        (status("https", &["--ca-file", "ca.pem", "--token-file", "ca.pem"]), "ca.pem has no token"),
        (status("https", &["--ca-file", "ca.pem", "--token-file", "other"]), "refuses this login"),
    ] {
        assert!(printed.contains(expected), "expected {expected:?} in {printed}");
    }
    // A user who is removed is out within a second.
    let removed = run(&office.files, &["admins", "remove", "grafana", "-f", "admin.users"], &[], "");
    assert!(removed.status.success(), "{}", text(&removed.stderr));
    let refused = || {
        let printed = status("https", &["--ca-file", "ca.pem", "--token-file", "token"]);
        if printed.contains("refuses this login") { Ok(()) } else { Err(printed) }
    };
    wait_for(LIMIT, refused).expect("refused in time");
}
