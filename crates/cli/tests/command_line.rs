//! The binary as a user calls it: exit codes, and what goes to which output.

use pointsman_testkit::{kafka::free_ports, process::run_dir};
use std::{
    path::PathBuf,
    process::{Command, Output},
};

fn pointsman(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_pointsman")).args(args).output().expect("the binary")
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).expect("text")
}

/// A configuration file that is removed at the end.
struct File(PathBuf);

impl File {
    fn new(name: &str, text: impl AsRef<[u8]>) -> Self {
        let path = run_dir().join(format!("cli-{name}.yaml"));
        std::fs::write(&path, text).expect("a writable directory");
        Self(path)
    }

    fn path(&self) -> &str {
        self.0.to_str().expect("text")
    }
}

impl Drop for File {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

#[test]
fn check_of_a_valid_file_prints_a_summary_and_exits_with_0() {
    let file = File::new(
        "valid",
        "clusters: { p: { bootstrap_servers: [k:1] } }\n\
         virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [p] } }\n",
    );

    let output = pointsman(&["check", "-c", file.path()]);

    assert_eq!(output.status.code(), Some(0));
    assert!(text(&output.stdout).starts_with(&format!("ok: {}\n", file.path())), "{output:?}");
    assert!(output.stderr.is_empty(), "{output:?}");
}

#[test]
fn check_warns_of_a_chain_that_fails_over_and_copies_nothing() {
    for (keys, warned) in [
        ("chain: [a, b]", Some("a → b")),
        ("chain: [a]", None),
        ("chain: [a, b], failover: { automatic: false }", None),
        ("chain: [a, b], mode: passthrough", None),
        ("chain: [a, b], replication: none", None),
        ("chain: [a, b], replication: asynchronous", None),
        ("chain: [a, b], positions: switch_point", None),
        ("chain: [a], routes: [{ topics: x, chain: [c, d] }]", Some("c → d")),
        ("chain: [a], routes: [{ topics: x, chain: [c, d], replication: none }]", None),
        ("chain: [a, b], routes: [{ topics: x, chain: [c, d], replication: asynchronous }]", Some("a → b")),
    ] {
        let clusters = ["a", "b", "c", "d"]
            .map(|name| format!("  {name}: {{ bootstrap_servers: [{name}:1] }}\n"))
            .concat();
        let main = format!("virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, {keys} }} }}\n");
        let file = File::new("uncopied", format!("clusters:\n{clusters}{main}"));

        let output = pointsman(&["check", "-c", file.path()]);

        let printed = text(&output.stdout);
        let chains = printed.lines().filter_map(|line| {
            Some(
                line.strip_prefix("warning: virtual_clusters.main: chain ")?
                    .split_once(" fails over and copies nothing")?
                    .0,
            )
        });
        assert_eq!(
            (output.status.code(), Vec::from_iter(chains)),
            (Some(0), Vec::from_iter(warned)),
            "{keys}: {output:?}"
        );
    }
}

#[test]
fn files_are_read_as_windows_writes_them() {
    let utf16 = |text: &str| -> Vec<u8> {
        format!("\u{feff}{text}").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let list = File::new("list", utf16("# ours\nk:1\n"));
    let config = format!(
        "clusters: {{ p: {{ bootstrap_servers: {{ file: {} }} }} }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [p] }} }}\n",
        list.path()
    );
    let file = File::new("utf16", utf16(&config));
    let envoy = include_str!("envoy/direct.json");
    let envoy = [File::new("envoy8", envoy), File::new("envoy16", utf16(envoy))];

    let checked = pointsman(&["check", "-c", file.path()]);
    let [one, other] = envoy.each_ref().map(|file| pointsman(&["convert", "envoy", file.path()]));

    assert_eq!(checked.status.code(), Some(0), "{checked:?}");
    assert_eq!((one.status.code(), other.status.code()), (Some(0), Some(0)), "{other:?}");
    let made =
        |output: &Output| text(&output.stdout).split_once("\nclusters:").expect("clusters").1.to_owned();
    assert_eq!(made(&one), made(&other));
}

#[test]
fn check_of_a_faulty_file_prints_every_fault_and_exits_with_1() {
    let file = File::new("faulty", "clusters: {}\nadmin: { listen: 0.0.0.0:1 }\n");

    let output = pointsman(&["check", "-c", file.path()]);

    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty(), "{output:?}");
    let lines: Vec<&str> = text(&output.stderr).lines().collect();
    assert_eq!(lines.len(), 3, "{lines:?}");
    assert!(lines.iter().all(|line| line.starts_with(&format!("pointsman: {}:", file.path()))), "{lines:?}");
}

#[test]
fn check_of_a_missing_file_names_it_and_exits_with_1() {
    let output = pointsman(&["check", "-c", "no-such-file.yaml"]);

    assert_eq!(output.status.code(), Some(1));
    let expected =
        "pointsman: no-such-file.yaml: the configuration file cannot be read: No such file or directory";
    assert!(text(&output.stderr).starts_with(expected), "{output:?}");
}

#[test]
fn the_environment_names_the_configuration_and_the_admin_api() {
    let file = File::new(
        "environment",
        "clusters: { p: { bootstrap_servers: [{ env: PRIMARY }] } }\n\
         virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [p] } }\n",
    );
    let run = |args: &[&str], variables: &[(&str, &str)]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pointsman"));
        command.args(args).env_remove("PRIMARY").envs(variables.iter().copied()).output().expect("the binary")
    };
    let named = ("POINTSMAN_CONFIG", file.path());

    let output = run(&["check"], &[named, ("PRIMARY", "k:1")]);
    assert!(text(&output.stdout).starts_with(&format!("ok: {}\n", file.path())), "{output:?}");
    let output = run(&["check"], &[named]);
    assert!(text(&output.stderr).contains("found the value of PRIMARY, which is not set"), "{output:?}");
    let output = run(&["check", "-c", "no-such-file.yaml"], &[named]);
    assert!(text(&output.stderr).contains("no-such-file.yaml"), "an option goes first: {output:?}");

    let output = run(&["status"], &[("POINTSMAN_ADMIN", "http://127.0.0.1:1/")]);
    assert!(text(&output.stderr).contains("no admin API at 127.0.0.1:1"), "{output:?}");
    let output = run(&["status"], &[("POINTSMAN_ADMIN", "nowhere")]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).starts_with("pointsman: POINTSMAN_ADMIN: expected"), "{output:?}");
}

#[test]
fn a_bad_rust_log_is_named() {
    let faulty = File::new("level", "clusters: {}\n");
    let run = |level: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pointsman"));
        command.args(["run", "-c", faulty.path()]).env("RUST_LOG", level).output().expect("the binary")
    };
    let named = "pointsman: RUST_LOG: `debgu` is neither a level (off, error, warn, info, debug, trace) nor";
    assert!(text(&run("debgu").stderr).starts_with(named), "{:?}", run("debgu"));
    assert!(!text(&run("debug").stderr).contains("RUST_LOG"));
}

#[test]
fn a_command_without_a_process_says_so_and_exits_with_1() {
    let nobody = format!("127.0.0.1:{}", free_ports(1).expect("a port")[0]);
    for line in [
        "status",
        "switch --to b",
        "reload",
        "offsets t",
        "usage",
        "limit",
        "breaker open t",
        "advise",
        "clients",
        "connections",
        "migrate t --to b --copy --rate 5MB/s",
        "evacuate a --to b --pause 2m",
        "reset-offsets g --topic t --to time 2026-12-27T15:00:00.000+01:00",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_pointsman"));
        // An empty variable is not set.
        command.envs(["POINTSMAN_CA_FILE", "POINTSMAN_USER", "POINTSMAN_TOKEN"].map(|name| (name, "")));

        let output = command.args(line.split(' ')).args(["--admin", &nobody]).output().expect("the binary");

        assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
        assert!(text(&output.stderr).contains(&format!("no admin API at {nobody}")), "{line}: {output:?}");
    }
}

#[test]
fn check_warns_of_a_shadowed_limit() {
    let file = File::new(
        "shadowed",
        "clusters: { p: { bootstrap_servers: [k:1] } }\n\
         virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [p], \
         limits: [{ principal: '*', fetch: 2MB/s }, { client_id: a, fetch: 1MB/s }] } }\n",
    );

    let output = pointsman(&["check", "-c", file.path()]);

    let warning = "virtual_clusters.main.limits: `fetch` of the limit client_id=a has no effect";
    assert!(output.status.success() && text(&output.stdout).contains(warning), "{output:?}");
}

#[test]
fn a_principal_without_a_type_is_a_user() {
    let file = File::new(
        "acls",
        "- { allow: ['User:billing', 'User:arn:a', 'Team:b'], operations: READ, topic: t }",
    );
    for (principal, is_allowed) in
        [("User:billing", true), ("billing", true), ("arn:a", true), ("Team:b", true), ("b", false)]
    {
        let [check, list] = ["check", "list"].map(|action| {
            pointsman(&[
                "acls",
                action,
                "-f",
                file.path(),
                "--principal",
                principal,
                "--operation=READ",
                "--topic=t",
            ])
        });
        assert_eq!(check.status.code(), Some(i32::from(!is_allowed)), "{check:?}");
        assert_eq!(text(&list.stdout).contains("READ"), is_allowed, "{list:?}");
    }
}

/// Exit code 3 would say that offsets may have changed.
#[test]
fn a_reset_without_a_process_says_so_and_exits_with_1() {
    let nobody = format!("127.0.0.1:{}", free_ports(1).expect("a port")[0]);
    let reset = ["reset-offsets", "g", "--topic", "orders", "--to", "earliest", "--admin", &nobody];
    for named in [&[][..], &["--virtual-cluster", "eu"]] {
        let output = pointsman(&[&reset[..], named].concat());

        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(text(&output.stderr).contains(&format!("no admin API at {nobody}")), "{output:?}");
    }
}

#[test]
fn wrong_usage_exits_with_2_and_help_with_0() {
    assert_eq!(pointsman(&[]).status.code(), Some(2));
    assert_eq!(pointsman(&["check", "file"]).status.code(), Some(2));
    assert_eq!(pointsman(&["acls", "list"]).status.code(), Some(2));
    assert_eq!(pointsman(&["fly"]).status.code(), Some(2));
    assert_eq!(pointsman(&["run", "--help"]).status.code(), Some(0));
    let version = pointsman(&["--version"]);
    assert_eq!(
        text(&version.stdout),
        concat!("pointsman ", env!("CARGO_PKG_VERSION"), "\n"),
        "a debug build has no commit"
    );
}
