//! The documentation's commands, run as its readers run them, against a Pointsman with two clusters. Those that cannot run here stand in
//! `documented/elsewhere.txt` with the reason.

use crate::support::{
    BINARY, Scratch,
    files::read,
    ground::{Ground, LIMIT},
};
use pointsman_testkit::{
    docs::{self, Documented},
    process::{Process, wait_for},
    skip::skipped,
};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    path::Path,
    process::{Command, Stdio},
};
use tokio::task::block_in_place;

const ELSEWHERE: &str = include_str!("documented/elsewhere.txt");
/// What commands read besides the configuration: a name, and where it comes from.
const FILES: [(&str, &str); 4] = [
    ("acls.yaml", "crates/cli/tests/documented/acls.yaml"),
    ("cluster-config.yaml", "crates/cli/tests/documented/cluster-config.yaml"),
    ("envoy.yaml", "examples/redpanda-envoy/envoy.yaml"),
    ("proxy-config.yaml", "crates/cli/tests/documented/proxy-config.yaml"),
];
/// The admin API in the documentation; here it has another port.
const ADMIN: &str = "127.0.0.1:9901";
/// A curl that fails where the answer is an error.
const SHELL: &str = "set -o pipefail; curl() { command curl --fail-with-body \"$@\"; }; ";

/// How such a command begins; each has a reason.
fn elsewhere() -> Vec<&'static str> {
    let lines = ELSEWHERE.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_once(": ").expect("a command, and why").0).collect()
}

struct Reader {
    ground: Ground,
    /// Has the program under its name.
    programs: Scratch,
}

impl Reader {
    async fn new() -> Self {
        let programs = Scratch::new();
        std::os::unix::fs::symlink(BINARY, programs.0.join("pointsman")).expect("a writable directory");
        let ground = Ground::new("").await;
        ground.until("a standby with quorum", |status| status["clusters"][1]["quorum"] == true);
        Self { ground, programs }
    }

    /// A reader's shell, in a directory with the files that the documentation speaks of.
    fn shell(&self, line: &str, directory: &Path) -> Command {
        let proxy = &self.ground.proxy;
        fs::create_dir_all(directory.join(".config/fish/completions")).expect("a directory");
        let made = |name: &str| line.contains(&format!("-o {name}"));
        if !made("pointsman.yaml") {
            fs::copy(proxy.scratch.0.join("pointsman.yaml"), directory.join("pointsman.yaml"))
                .expect("a file");
        }
        FILES.iter().for_each(|(name, from)| fs::write(directory.join(name), read(from)).expect("a file"));
        let admin = format!("127.0.0.1:{}", proxy.admin);
        let mut shell = Command::new("bash");
        shell.arg("-c").arg(format!("{SHELL}{}", line.replace(ADMIN, &admin))).current_dir(directory);
        let path = std::env::var("PATH").unwrap_or_default();
        shell.env("PATH", format!("{}:{path}", self.programs.0.display())).env("HOME", directory);
        shell
            .env("POINTSMAN_ADMIN", admin)
            .env("POINTSMAN_CONFIG", "pointsman.yaml")
            .env("STATE_DIRECTORY", directory);
        shell
    }

    /// Commands that give the decision back need a cluster that a command holds, all others the first one.
    fn prepare(&self, line: &str) {
        self.move_to("primary");
        if line.contains("automatic") {
            self.move_to("secondary");
        }
    }

    /// Another move may begin between a look and the command: then it is given again.
    fn move_to(&self, to: &str) {
        let proxy = &self.ground.proxy;
        let there = || {
            let main = proxy.status()["virtual_clusters"][0].clone();
            let moves = !main["draining"].is_null() || !main["switching_to"].is_null();
            if moves || main["active"].is_null() {
                return Err(main.to_string());
            }
            if main["active"] == to {
                return Ok(());
            }
            let args = ["switch", "--to", to, "--admin", &format!("127.0.0.1:{}", proxy.admin)];
            Err(format!("{:?}", Command::new(BINARY).args(args).output()))
        };
        wait_for(LIMIT, there).unwrap_or_else(|e| panic!("{to} does not serve: {e}"));
    }

    fn run(&self, Documented { place, line }: &Documented) {
        self.prepare(line);
        let directory = Scratch::new();
        let (input, log) = (directory.0.join("input"), directory.0.join("log"));
        fs::write(&input, "a password that is asked for\n").expect("a file");
        let mut shell = self.shell(line, &directory.0);
        shell.stdin(File::open(input).expect("a file"));
        let output = File::create(&log).expect("a file");
        shell.stdout(output.try_clone().expect("a file")).stderr(output);
        let printed = || fs::read_to_string(&log).unwrap_or_default();
        let mut process = Process::spawn(line, &mut shell).expect("bash starts");
        if line.contains("--watch") {
            // It goes on until it is interrupted.
            let shown = || if printed().is_empty() { Err(format!("{line} shows nothing")) } else { Ok(()) };
            wait_for(LIMIT, shown).unwrap_or_else(|e| panic!("{place}: {e}"));
            return;
        }
        let exit = process.wait_exit(LIMIT).unwrap_or_else(|e| panic!("{place}: {e}"));
        assert!(exit.success(), "{place}: {line}: {exit}\n{}", printed());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs curl"]
async fn the_commands_of_the_documentation_work() {
    let test = "the_commands_of_the_documentation_work";
    let curl = Command::new("curl").arg("--version").stdout(Stdio::null()).status().is_ok();
    if !curl {
        skipped(test, "curl is not installed: its commands");
    }
    let elsewhere = elsewhere();
    let here = |line: &str| !elsewhere.iter().any(|begin| line.starts_with(begin));
    // The same command stands on several pages.
    let mut seen = BTreeSet::new();
    let commands = docs::commands().expect("the pages").into_iter().filter(|c| here(&c.line));
    let commands: Vec<Documented> =
        commands.filter(|c| seen.insert(c.line.clone()) && (curl || !c.line.starts_with("curl"))).collect();
    assert!(commands.len() > 15, "{commands:?}");
    for Documented { place, line } in commands.iter().filter(|c| c.line.contains("curl")) {
        assert!(line.contains(ADMIN), "{place}: {line} asks another machine: name it in elsewhere.txt");
    }
    let reader = Reader::new().await;
    block_in_place(|| commands.iter().for_each(|command| reader.run(command)));
}

#[test]
fn what_runs_elsewhere_is_named_once_and_has_the_syntax_of_a_shell() {
    let commands = docs::commands().expect("the pages");
    for begin in elsewhere() {
        assert!(commands.iter().any(|c| c.line.starts_with(begin)), "{begin}: no page has such a command");
    }
    let script: String = commands.iter().map(|c| format!("{}\n", c.line)).collect();
    let file = Scratch::new();
    fs::write(file.0.join("all.sh"), script).expect("a file");
    let output = Command::new("bash").arg("-n").arg("all.sh").current_dir(&file.0).output().expect("bash");
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
