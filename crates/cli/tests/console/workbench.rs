//! A copy of the console's directory with its npm packages, so that scripts write nothing into the source tree.

use crate::support::{Scratch, files::root};
use pointsman_control::api::generate_openapi;
use pointsman_testkit::{
    browser,
    process::{Process, run},
};
use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    process::Command,
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(900);

pub(crate) struct Workbench(Scratch);

impl Workbench {
    pub(crate) fn new() -> Result<Self, String> {
        let (control, scratch) = (root().join("crates/control"), Scratch::new());
        let (source, copy) = (control.join("console"), scratch.0.join("console"));
        let modules = browser::node_modules(&source)?;
        fs::create_dir(&copy).expect("a writable directory");
        let parts = ["src", "test", "tools", "package.json", "tsconfig.json", "biome.json"];
        run("cp", Command::new("cp").current_dir(source).arg("-R").args(parts).arg(&copy)).expect("a copy");
        symlink(modules, copy.join("node_modules")).expect("a link");
        let api = scratch.0.join("src/api");
        fs::create_dir_all(&api).expect("a writable directory");
        fs::write(api.join("openapi.json"), generate_openapi()).expect("a writable directory");
        Ok(Self(scratch))
    }

    /// A program that keeps its files in the copy.
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.0.0.join("console")).env("npm_config_update_notifier", "false");
        command.envs(["XDG_CONFIG_HOME", "XDG_CACHE_HOME"].map(|name| (name, &self.0.0)));
        command
    }

    /// Runs a script, which must succeed, and prints its output.
    pub(crate) fn run(&self, command: &mut Command) {
        let path = self.0.0.join("log");
        let log = File::create(&path).expect("a writable directory");
        command.stdout(log.try_clone().expect("a file")).stderr(log);
        let exit = Process::spawn("node", command).and_then(|mut node| node.wait_exit(LIMIT));
        let output = fs::read_to_string(path).expect("text");
        assert!(exit.as_ref().is_ok_and(std::process::ExitStatus::success), "{exit:?}\n{output}");
        println!("{output}");
    }
}
