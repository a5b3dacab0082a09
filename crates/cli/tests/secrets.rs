//! No secret leaves the process but to those it is for: one word is planted wherever a secret may stand, and searched in everything that
//! people and programs can read.

mod support;

use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use std::{
    fmt::Write as _,
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};
use support::{BINARY, Proxy};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
/// The password of everybody.
const WORD: &str = "hunter2";
/// `alice:hunter2`.
const LOGIN: &str = "YWxpY2U6aHVudGVyMg==";
/// Everything, of every library.
const LOG: (&str, &str) = ("RUST_LOG", "trace");

/// Runs a command in this directory; everything that it says.
fn run(directory: &Path, args: &[&str], variables: &[(&str, &str)], input: &str) -> String {
    let mut command = Command::new(BINARY);
    command.args(args).envs(variables.iter().copied()).current_dir(directory);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("written");
    let output = child.wait_with_output().expect("an end");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// The answer of an admin API to alice.
fn get(admin: u16, path: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", admin)).expect("the port is open");
    stream.set_read_timeout(Some(LIMIT)).expect("a socket");
    let host = format!("Host: 127.0.0.1:{admin}\r\nConnection: close");
    write!(stream, "GET {path} HTTP/1.1\r\n{host}\r\nAuthorization: Basic {LOGIN}\r\n\r\n").expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{path}: {answer}");
    answer
}

/// What anybody may read of a process. It stops the process, so that the log is complete.
fn everything(mut proxy: Proxy) -> String {
    let mut all = String::new();
    for path in ["/v1/status", "/v1/config", "/v1/connections?state=closed", "/metrics"] {
        all += &get(proxy.admin, path);
    }
    let arguments = fs::read(format!("/proc/{}/cmdline", proxy.process.id())).expect("its arguments");
    all + &String::from_utf8_lossy(&arguments) + &proxy.final_log()
}

/// Fails when the word is there, with its surroundings.
fn assert_silent(what: &str, text: &str) {
    assert!(!text.is_empty(), "{what} says nothing");
    for secret in [WORD, LOGIN] {
        if let Some(at) = text.find(secret) {
            let (before, after) = (text[..at].chars().rev().take(300), text[at..].chars().take(100));
            let before: String = before.collect::<Vec<char>>().into_iter().rev().collect();
            panic!("{what} has a secret: …{before}{}…", after.collect::<String>());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_planted_secret_is_nowhere_to_be_read() {
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let bootstrap = cluster.bootstrap();
    block_in_place(|| look_everywhere(&bootstrap));
}

fn look_everywhere(bootstrap: &str) {
    let prepare = |directory: &Path| {
        run(directory, &["users", "add", "billing", "-f", "users.scram"], &[], WORD);
        run(directory, &["admins", "add", "alice", "--role", "operator", "-f", "admin.users"], &[], WORD);
    };
    let admin = |port: u16, dir: &Path| {
        let dir = dir.display();
        format!(
            "admin: {{ listen: 127.0.0.1:{port}, users_file: {dir}/admin.users, audit_file: {dir}/audit.log }}\n"
        )
    };
    // It checks passwords of clients.
    let port = free_ports(1).expect("a port")[0];
    let inner = Proxy::start_with(&[LOG], vec![port], |own, dir| {
        prepare(dir);
        format!(
            "{}clusters: {{ primary: {{ bootstrap_servers: [{bootstrap}] }} }}\nvirtual_clusters:\n  main:\n    \
             listen: 127.0.0.1:{port}\n    chain: [primary]\n    authorization: allow_everything\n    \
             sasl: {{ mechanisms: [PLAIN, SCRAM-SHA-256], users_file: {}/users.scram }}\n",
            admin(own, dir),
            dir.display()
        )
    });
    // It has passwords from every source, one of them a wrong one.
    let sources = [
        ("text", WORD.to_owned()),
        ("variable", "{ env: PLANTED }".into()),
        ("file", "{ file: planted }".into()),
        ("program", format!("{{ exec: [printf, {WORD}-{WORD}] }}")),
    ];
    let servers = inner.bootstrap();
    let listen = free_ports(1).expect("a port")[0];
    let mut configuration = String::new();
    let outer = Proxy::start_with(&[LOG, ("PLANTED", WORD)], vec![listen], |own, dir| {
        prepare(dir);
        fs::write(dir.join("planted"), WORD).expect("a writable directory");
        configuration = format!("# {WORD}\n{}clusters:\n", admin(own, dir));
        for (number, (name, source)) in sources.iter().enumerate() {
            let mechanism = ["PLAIN", "SCRAM-SHA-256"][number % 2];
            let sasl = format!("{{ mechanism: {mechanism}, username: billing, password: {source} }}");
            writeln!(configuration, "  {name}: {{ bootstrap_servers: [{servers}], sasl: {sasl} }}")
                .expect("text");
        }
        let names = sources.each_ref().map(|(name, _)| *name).join(", ");
        let outer = format!("{{ listen: 127.0.0.1:{listen}, chain: [{names}] }}");
        writeln!(configuration, "virtual_clusters: {{ outer: {outer} }}").expect("text");
        configuration.clone()
    });
    let logged_in = || {
        let status = get(outer.admin, "/v1/status");
        let body = status.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        let status: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
        let good = (0..3).all(|at| status["clusters"][at]["quorum"] == true);
        let refused = status["clusters"][3].to_string().contains("refuses the SCRAM-SHA-256 credentials");
        if good && refused { Ok(()) } else { Err(status["clusters"].to_string()) }
    };
    wait_for(LIMIT, logged_in).unwrap_or_else(|e| panic!("{e}"));

    let dir = &outer.scratch.0;
    let address = format!("127.0.0.1:{}", outer.admin);
    let alice = [("POINTSMAN_ADMIN", &*address), ("POINTSMAN_USER", "alice"), ("PLANTED", WORD)];
    let command = |args: &[&str], password: &str| {
        run(dir, args, &[&alice[..], &[("POINTSMAN_PASSWORD", password)]].concat(), "")
    };
    assert_silent("a refused login", &command(&["reload"], &format!("{WORD}-{WORD}")));
    assert_silent("a check", &command(&["check", "-c", "pointsman.yaml"], WORD));
    assert_silent("a live check", &command(&["check", "-c", "pointsman.yaml", "--live"], WORD));
    // Mistakes that people make with secrets.
    let sasl = |end: &str| format!("sasl: {{ mechanism: PLAIN, username: billing, {end}}}");
    let right = sasl(&format!("password: {WORD} "));
    assert!(configuration.contains(&right), "{configuration}");
    for mistake in [
        format!("sasl: {WORD}"),
        sasl(&format!("password: [{WORD}] ")),
        sasl(&format!("password: {{ text: {WORD} }} ")),
        sasl(&format!("password: {{ file: planted, text: {WORD} }} ")),
        sasl(&format!("passwort: {WORD} ")),
        sasl(&format!("password: {WORD}, password: {WORD} ")),
        sasl(&format!("password: {WORD}, token: {WORD} ")),
        sasl(&format!("password: !secret {WORD} ")),
        sasl(&format!("password: '{WORD} ")),
    ] {
        fs::write(dir.join("pointsman.yaml"), configuration.replace(&right, &mistake))
            .expect("a writable file");
        assert_silent(&mistake, &command(&["check", "-c", "pointsman.yaml"], WORD));
        let refused = command(&["reload"], WORD);
        assert!(refused.contains("nothing was applied"), "{mistake}: {refused}");
        assert_silent(&mistake, &refused);
    }

    assert!(get(outer.admin, "/v1/config").contains("[secret]"));
    assert_silent("the audit log", &fs::read_to_string(dir.join("audit.log")).expect("an audit log"));
    assert_silent("the outer process", &everything(outer));
    assert_silent("the inner process", &everything(inner));
}
