//! No secret leaves the process but to those it is for: one word is planted wherever a secret may stand, and searched in everything that
//! people and programs can read.

use crate::support::{
    BINARY, Proxy,
    provider::{CLIENT, Provider},
    raw::{PASSWORD, Raw},
};
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use pointsman_wire::Struct;
use std::{
    fmt::Write as _,
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
/// The password of everybody.
const WORD: &str = "hunter2";
/// `alice:hunter2`.
const LOGIN: &str = "YWxpY2U6aHVudGVyMg==";
/// `pointsman:hunter2`, as a token endpoint gets it.
const PROVIDER_LOGIN: &str = "cG9pbnRzbWFuOmh1bnRlcjI=";
/// `https://kafka.e`, the start of a token for Amazon MSK. The token contains the session token.
const AWS_TOKEN: &str = "aHR0cHM6Ly9rYWZrYS5l";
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
    for secret in [WORD, LOGIN, PROVIDER_LOGIN, AWS_TOKEN] {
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

/// Writes the users `billing` and `alice`. Returns the configuration of the admin API.
fn prepare(admin: u16, dir: &Path, password_of_billing: &str) -> String {
    run(dir, &["users", "add", "billing", "-f", "users.scram"], &[], password_of_billing);
    run(dir, &["admins", "add", "alice", "--role", "operator", "-f", "admin.users"], &[], WORD);
    let dir = dir.display();
    format!(
        "admin: {{ listen: 127.0.0.1:{admin}, users_file: {dir}/admin.users, audit_file: {dir}/audit.log }}\n"
    )
}

/// A process that checks the logins of clients. `sasl`: keys of its `sasl`.
fn start_inner(bootstrap: &str, sasl: &str) -> Proxy {
    let port = free_ports(1).expect("a port")[0];
    Proxy::start_with(&[LOG], vec![port], |own, dir| {
        format!(
            "{}clusters: {{ primary: {{ bootstrap_servers: [{bootstrap}], health: {{ timeout: 20s }} }} }}\n\
             virtual_clusters:\n  main:\n    \
             listen: 127.0.0.1:{port}\n    chain: [primary]\n    authorization: allow_everything\n    \
             sasl: {{ {sasl}, users_file: {}/users.scram }}\n",
            prepare(own, dir, WORD),
            dir.display()
        )
    })
}

/// The clusters in the status.
fn clusters(proxy: &Proxy) -> serde_json::Value {
    let status = get(proxy.admin, "/v1/status");
    let body = status.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    serde_json::from_str::<serde_json::Value>(body).unwrap_or_default()["clusters"].clone()
}

fn look_everywhere(bootstrap: &str) {
    let inner = start_inner(bootstrap, "mechanisms: [PLAIN, SCRAM-SHA-256]");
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
        fs::write(dir.join("planted"), WORD).expect("a writable directory");
        configuration = format!("# {WORD}\n{}clusters:\n", prepare(own, dir, WORD));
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
        let clusters = clusters(&outer);
        let good = (0..3).all(|at| clusters[at]["quorum"] == true);
        let refused = clusters[3].to_string().contains("refuses the SCRAM-SHA-256 credentials");
        if good && refused { Ok(()) } else { Err(clusters.to_string()) }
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

#[tokio::test(flavor = "multi_thread")]
async fn planted_tokens_aws_keys_and_credentials_of_principals_are_nowhere_to_be_read() {
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let bootstrap = cluster.bootstrap();
    block_in_place(|| look_for_other_secrets(&bootstrap));
}

/// A process with the word in every secret of a cluster. Only the first cluster accepts its login.
fn start_with_other_secrets(inner: &Proxy, provider: &Provider, variables: &[(&str, &str)]) -> Proxy {
    let listen = free_ports(1).expect("a port")[0];
    let servers = format!("bootstrap_servers: [{}], health: {{ timeout: 20s }}", inner.bootstrap());
    let plain = format!("sasl: {{ mechanism: PLAIN, username: billing, password: {WORD} }}");
    let bearer = format!("{servers}, sasl: {{ mechanism: OAUTHBEARER");
    let endpoint = format!("url: 'http://127.0.0.1:{}/token', client_id: {CLIENT}", provider.port);
    Proxy::start_with(variables, vec![listen], |own, dir| {
        let keys = format!(
            "[default]\naws_access_key_id = AKIDEXAMPLE\naws_secret_access_key = {WORD}\naws_session_token = {WORD}\n"
        );
        fs::write(dir.join("aws"), keys).expect("a writable directory");
        format!(
            "{}clusters:
  plain: {{ {servers}, {plain}, credentials: {{ 'User:billing': {{ username: audit, password: {WORD} }} }} }}
  token: {{ {bearer}, token: {WORD} }} }}
  endpoint: {{ {bearer}, token_endpoint: {{ {endpoint}, client_secret: {WORD} }} }} }}
  aws-file: {{ {bearer}, aws_msk_iam: {{ region: eu-west-1, credentials: {{ file: aws }} }} }} }}
  aws-variables: {{ {bearer}, aws_msk_iam: {{ region: eu-west-1 }} }} }}
virtual_clusters:
  outer:
    listen: 127.0.0.1:{listen}
    chain: [plain, token, endpoint, aws-file, aws-variables]
    authorization: allow_everything
    sasl: {{ mechanisms: [PLAIN], users_file: users.scram }}
",
            prepare(own, dir, PASSWORD)
        )
    })
}

fn look_for_other_secrets(bootstrap: &str) {
    let provider = Provider::start(Duration::from_secs(600));
    let keys = format!("jwks_url: 'http://127.0.0.1:{}/keys', expected_audience: kafka", provider.port);
    let inner =
        start_inner(bootstrap, &format!("mechanisms: [PLAIN, OAUTHBEARER], oauthbearer: {{ {keys} }}"));
    let aws =
        [("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE"), ("AWS_SECRET_ACCESS_KEY", WORD), ("AWS_SESSION_TOKEN", WORD)];
    let outer = start_with_other_secrets(&inner, &provider, &[&aws[..], &[LOG]].concat());

    // Each secret is used and refused.
    let refused = "refuses the OAUTHBEARER credentials";
    outer.until(|| {
        let clusters = clusters(&outer);
        let mut reasons = [refused, "HTTP status 401", refused, refused].into_iter().zip(1_usize..);
        let used = reasons.all(|(reason, at)| clusters[at].to_string().contains(reason));
        if used && clusters[0]["quorum"] == true { Ok(()) } else { Err(clusters.to_string()) }
    });
    outer.until(|| {
        let mut billing = Raw::new(outer.bootstrap().parse().expect("an address"), Some("billing"));
        let answer = billing.call(3, 9, &Struct::new());
        if outer.log().contains("does not let billing in") { Ok(()) } else { Err(format!("{answer:?}")) }
    });

    let (dir, address) = (&outer.scratch.0, format!("127.0.0.1:{}", outer.admin));
    let alice = [("POINTSMAN_ADMIN", &*address), ("POINTSMAN_USER", "alice"), ("POINTSMAN_PASSWORD", WORD)];
    let command = |args: &[&str]| run(dir, args, &[alice, aws].concat(), "");
    assert_silent("a check", &command(&["check", "-c", "pointsman.yaml"]));
    assert_silent("a live check", &command(&["check", "-c", "pointsman.yaml", "--live"]));
    let configuration = fs::read_to_string(dir.join("pointsman.yaml")).expect("the configuration");
    fs::write(dir.join("pointsman.yaml"), configuration.replace(WORD, &format!("{WORD}-{WORD}")))
        .expect("a writable file");
    assert_silent("a reload with other secrets", &command(&["reload"]));
    // An answer waits for its entry only for `limits::AUDIT_WAIT`.
    let audit = outer.until(|| {
        let text = fs::read_to_string(dir.join("audit.log")).expect("an audit log");
        if text.contains("/v1/config/reload") { Ok(text) } else { Err(format!("no reload in {text:?}")) }
    });
    assert_silent("the audit log", &audit);
    assert_silent("the outer process", &everything(outer));
    assert_silent("the inner process", &everything(inner));
}
