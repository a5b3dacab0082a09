//! `cargo xtask installed`: installs this checkout as users do, from a repository, and runs the demo outside of the checkout.
//!
//! The repository is made for this. That of the checkout may be a shallow clone or belong to another user, and cargo reads neither.

use crate::{
    command::{Priority, cargo},
    tidy,
};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus},
};

/// The file with cargo's account of what it has built.
const MESSAGES: &str = "messages.json";

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    if let Some(word) = args.first() {
        return Err(format!("expected nothing after `installed`, got {word}"));
    }
    Installation::begin(Priority::Normal)?.finish()
}

/// An installation in a directory of its own. When it is dropped, cargo is ended and the directory removed.
pub(crate) struct Installation {
    away: PathBuf,
    cargo: Child,
}

impl Installation {
    /// Starts cargo.
    pub(crate) fn begin(priority: Priority) -> Result<Self, String> {
        let away = std::env::temp_dir().join(format!("pointsman-installed-{}", std::process::id()));
        fs::create_dir_all(&away).map_err(|error| format!("{}: {error}", away.display()))?;
        let target = tidy::root().join("target/installed");
        let repository = repository(&target)?;
        forget_own_crates(&target)?;
        let messages =
            fs::File::create(away.join(MESSAGES)).map_err(|error| format!("{MESSAGES}: {error}"))?;
        let cargo = install(&away, &repository, &target, priority)
            .stdout(messages)
            .spawn()
            .map_err(|error| format!("cargo install: {error}"))?;
        Ok(Self { away, cargo })
    }

    /// Waits for cargo, and plays the demo, which judges itself.
    pub(crate) fn finish(mut self) -> Result<(), String> {
        done("cargo install", self.cargo.wait())?;
        let messages = fs::read_to_string(self.away.join(MESSAGES)).unwrap_or_default();
        let mut messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let is_data_plane =
            |built: &Value| built["target"]["name"] == "pointsman_net" && built["fresh"] == false;
        if !messages.any(|built| is_data_plane(&built) && built["profile"]["opt_level"] == "3") {
            return Err("cargo install built no optimised data plane".into());
        }
        let mut demo = Command::new(self.away.join("bin/pointsman"));
        done("pointsman demo", demo.args(["demo", "--headless"]).current_dir(&self.away).status())
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.cargo.kill().and_then(|()| self.cargo.wait());
        drop(fs::remove_dir_all(&self.away));
    }
}

/// A repository whose last commit is this checkout as it is now. Its place is always the same, so cargo keeps only one copy.
fn repository(target: &Path) -> Result<PathBuf, String> {
    let repository = target.join("source.git");
    fs::create_dir_all(&repository).map_err(|error| format!("{}: {error}", repository.display()))?;
    let commit = "-c user.name=Pointsman -c user.email=pointsman@localhost -c commit.gpgsign=false -c core.hooksPath=/dev/null \
                  commit --quiet --allow-empty --message Checkout";
    for words in ["init --quiet", "add --all", commit] {
        let mut git = Command::new("git");
        git.args(words.split_whitespace()).env("GIT_DIR", &repository).env("GIT_WORK_TREE", tidy::root());
        done(&format!("git {words}"), git.current_dir(tidy::root()).status())?;
    }
    Ok(repository)
}

/// Cargo takes the files of a Git checkout for unchanged. So it would install what an earlier run has built from another commit.
fn forget_own_crates(target: &Path) -> Result<(), String> {
    let built = fs::read_dir(target.join("release/.fingerprint")).into_iter().flatten().flatten();
    let mut own = built.filter(|entry| entry.file_name().to_string_lossy().starts_with("pointsman-"));
    own.try_for_each(|entry| {
        fs::remove_dir_all(entry.path()).map_err(|error| format!("{}: {error}", entry.path().display()))
    })
}

fn install(away: &Path, repository: &Path, target: &Path, priority: Priority) -> Command {
    let mut install = cargo("install --quiet --locked --message-format json-render-diagnostics", priority);
    let repository = format!("file://{}", repository.display());
    install.args(["--git", &repository, "pointsman", "--root"]);
    // Elsewhere, cargo would read this project's own settings. The next installation finds the crates of others built.
    install.arg(away).current_dir(away).env("CARGO_TARGET_DIR", target);
    install
}

fn done(what: &str, ended: std::io::Result<ExitStatus>) -> Result<(), String> {
    match ended {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{what}: {status}")),
        Err(error) => Err(format!("{what}: {error}")),
    }
}
