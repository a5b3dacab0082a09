//! Reloads the configuration file: read → parse → plan → apply, as a whole or not at all.
//!
//! SIGHUP and `POST /v1/config/reload` start a reload. If it fails, the old configuration stays in force.

mod fleet;
pub mod in_force;
mod parts;

use crate::{
    access::{
        audit::{Audit, Change, Entry},
        certificates, security_files,
    },
    clock::Clock,
    handle::{Applied, Handle, ShuttingDown},
    reload::in_force::InForce,
    tasks::spawn_blocking,
    text_file, warnings,
    watch::discovery,
};
use pointsman_core::{
    config::{Config, ConfigError, ConfigErrors, Shown, shown},
    observe::metrics::PROCESS,
};
use serde_json::json;
use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex as StdMutex, PoisonError, atomic::Ordering},
};
use tokio::{signal::unix::Signal, sync::Mutex};
use tokio_util::sync::CancellationToken;

/// Why a configuration file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The file cannot be read.
    #[error("{0}: the configuration file cannot be read: {1}")]
    Unreadable(PathBuf, io::Error),
    /// The file has faults.
    #[error("{0}")]
    Invalid(ConfigErrors),
    /// The file is valid, but files that it names have faults or are missing.
    #[error("{0}")]
    Unusable(ConfigErrors),
}

/// Reads a configuration file, and checks the files with certificates, users and ACLs that it names.
///
/// # Errors
/// The file cannot be read, or has faults.
pub fn load(path: &Path) -> Result<Config, LoadError> {
    load_shown(path).map(|(config, _)| config)
}

/// As [`load`], with the content that may be shown.
///
/// # Errors
/// As [`load`].
pub fn load_shown(path: &Path) -> Result<(Config, Shown), LoadError> {
    load_with(path, security_files::faults)
}

/// As [`load`], and also checks lists of brokers, and the dates and names of certificates. A running process tolerates
/// faults in these.
///
/// # Errors
/// As [`load`], and faults in the lists and certificates.
pub fn check(path: &Path) -> Result<Config, LoadError> {
    load_with(path, |config, text, name| {
        let mut faults = security_files::faults(config, text, name);
        faults.extend(certificates::faults(config, text, name, certificates::now()));
        faults.extend(discovery::faults(config, text, name));
        faults.sort_by_key(|fault| (fault.line, fault.column));
        faults
    })
    .map(|(config, _)| config)
}

fn load_with(
    path: &Path,
    faults: impl FnOnce(&Config, &str, &str) -> Vec<ConfigError>,
) -> Result<(Config, Shown), LoadError> {
    let text = text_file::read(path).map_err(|error| LoadError::Unreadable(path.to_owned(), error))?;
    let base_dir = path.parent().unwrap_or(Path::new(""));
    let name = path.display().to_string();
    let environment = |name: &str| std::env::var(name).ok();
    let config = Config::parse_with(&text, &name, base_dir, &environment).map_err(LoadError::Invalid)?;
    match faults(&config, &text, &name) {
        faults if faults.is_empty() => Ok((config, shown(&text))),
        faults => Err(LoadError::Unusable(ConfigErrors(faults))),
    }
}

/// The error for changes that need a restart.
pub(crate) const NEEDS_RESTART: &str = "nothing was applied: these changes need a restart";

/// The result of a reload.
#[derive(Debug)]
pub enum Outcome {
    /// The file is in force. Each line describes a change; none: nothing has changed.
    Changed(Vec<String>),
    /// Nothing was applied, because these changes need a restart.
    Refused(Vec<String>),
    /// Nothing was applied, because the file has faults or cannot be read.
    Failed(LoadError),
    /// Nothing was applied, because the process shuts down.
    ShuttingDown,
}

/// Reloads the configuration file. It is cheap to clone. Reloads run one after the other, so the latest file wins.
#[derive(Debug, Clone)]
pub struct Reloader {
    path: PathBuf,
    handle: Handle,
    turn: Arc<Mutex<()>>,
    in_force: Arc<StdMutex<InForce>>,
}

impl Reloader {
    /// For the configuration file of the process.
    pub fn new(path: PathBuf, handle: Handle) -> Self {
        Self::showing(path, handle, Shown::default())
    }

    /// For the configuration file of the process, with its present content.
    pub fn showing(path: PathBuf, handle: Handle, shown: Shown) -> Self {
        let file = Some(path.display().to_string()).filter(|file| !file.is_empty());
        handle.file.send_replace(parts::digests(&shown));
        let in_force = InForce { file, since_ms: Clock::unix_ms(), shown, last_reload: None };
        Self { path, handle, turn: Arc::default(), in_force: Arc::new(StdMutex::new(in_force)) }
    }

    /// The configuration in force.
    pub fn in_force(&self) -> InForce {
        self.in_force.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reloads once, and logs the result.
    pub async fn reload(&self) -> Outcome {
        let _turn = self.turn.lock().await;
        let path = self.path.clone();
        let mut read = None;
        let outcome = match spawn_blocking(move || load_shown(&path)).await {
            Ok(Ok((config, shown))) => {
                read = Some(shown);
                warnings(&config).iter().for_each(|warning| tracing::warn!("reload: {warning}"));
                self.apply(config).await
            }
            Ok(Err(error)) => Outcome::Failed(error),
            Err(_) => Outcome::ShuttingDown,
        };
        let is_applied = matches!(outcome, Outcome::Changed(_));
        PROCESS.reload_failed.store(!is_applied, Ordering::Relaxed);
        if let Some((word, details)) = outcome.summary() {
            let mut in_force = self.in_force.lock().unwrap_or_else(PoisonError::into_inner);
            in_force.record(word, details, read.filter(|_| is_applied));
            self.handle.file.send_replace(parts::digests(&in_force.shown));
        }
        outcome.log();
        outcome
    }

    /// Reloads, and returns the change for the audit log too.
    pub(crate) async fn reload_for_audit(&self) -> (Outcome, Change) {
        let hash = || self.in_force().shown.hash;
        let mut change = Change { before: json!({ "hash": hash() }), ..Change::default() };
        let outcome = self.reload().await;
        match &outcome {
            Outcome::Changed(changes) => change.after = json!({ "hash": hash(), "changes": changes }),
            Outcome::Refused(refused) => {
                change.error = Some(format!("{NEEDS_RESTART}: {}", refused.join("; ")));
            }
            Outcome::Failed(error) => change.error = Some(error.to_string()),
            Outcome::ShuttingDown => change.error = Some(ShuttingDown.to_string()),
        }
        (outcome, change)
    }

    async fn apply(&self, config: Config) -> Outcome {
        match self.handle.apply(config).await {
            Ok(Applied::Changed(changes)) => Outcome::Changed(changes),
            Ok(Applied::Refused(changes)) => Outcome::Refused(changes),
            Err(ShuttingDown) => Outcome::ShuttingDown,
        }
    }

    /// Reloads at each `hangup` until `stop`.
    pub async fn on_hangup(self, mut hangup: Signal, audit: Arc<Audit>, stop: CancellationToken) {
        while let Some(Some(())) = stop.run_until_cancelled(hangup.recv()).await {
            let (_, change) = self.reload_for_audit().await;
            audit.done(&Entry::of("SIGHUP".into(), change)).await;
        }
    }
}

impl Outcome {
    /// The outcome and the details in `GET /v1/config`.
    fn summary(&self) -> Option<(&'static str, Vec<String>)> {
        match self {
            Self::Changed(changes) if changes.is_empty() => Some(("unchanged", Vec::new())),
            Self::Changed(changes) => Some(("changed", changes.clone())),
            Self::Refused(changes) => Some(("refused", changes.clone())),
            Self::Failed(error) => Some(("failed", error.to_string().lines().map(str::to_owned).collect())),
            Self::ShuttingDown => None,
        }
    }

    fn log(&self) {
        match self {
            Self::Changed(changes) if changes.is_empty() => {
                tracing::info!("reload: the configuration has not changed");
            }
            Self::Changed(changes) => {
                changes.iter().for_each(|change| tracing::info!("reload: {change}"));
            }
            Self::Refused(changes) => {
                changes
                    .iter()
                    .for_each(|change| tracing::error!("reload refused, nothing applied: {change}"));
            }
            Self::Failed(LoadError::Invalid(errors) | LoadError::Unusable(errors)) => {
                errors.0.iter().for_each(|error| tracing::error!("reload refused, nothing applied: {error}"));
            }
            Self::Failed(error) => tracing::error!("reload refused, nothing applied: {error}"),
            Self::ShuttingDown => tracing::warn!("reload: the process is shutting down"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handle::Request;
    use pointsman_testkit::process::run_dir;
    use std::time::Duration;
    use tokio::{
        signal::unix::{SignalKind, signal},
        sync::mpsc,
        time::timeout,
    };

    const VALID: &str = "clusters: { p: { bootstrap_servers: [k:1] } }\n\
                         virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [p] } }\n";

    /// A file, its reloader, and the configurations that the reconcile loop gets. The loop accepts all of them.
    fn given(name: &str, text: &str) -> (PathBuf, Reloader, mpsc::UnboundedReceiver<Config>) {
        let path = run_dir().join(format!("{name}.yaml"));
        std::fs::write(&path, text).expect("a writable directory");
        let (handle, mut requests) = Handle::new();
        let (accepted, accepts) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(Request::Apply(config, reply)) = requests.recv().await {
                accepted.send(*config).expect("the test listens");
                reply.send(Applied::Changed(vec!["cluster p: added".into()])).expect("somebody waits");
            }
        });
        (path.clone(), Reloader::new(path, handle), accepts)
    }

    #[tokio::test]
    async fn a_valid_file_is_applied_and_an_invalid_one_is_not() {
        let (path, reloader, mut accepted) = given("reload", VALID);

        let first = reloader.reload().await;
        std::fs::write(&path, "clusters: {}").expect("a writable directory");
        let second = reloader.reload().await;
        std::fs::remove_file(&path).expect("the file");
        let third = reloader.reload().await;

        assert!(matches!(first, Outcome::Changed(changes) if changes == ["cluster p: added"]));
        let InForce { shown: in_force, last_reload, .. } = reloader.in_force();
        assert_eq!(in_force, shown(VALID), "what was applied last");
        let last_reload = last_reload.expect("a reload");
        assert_eq!((last_reload.outcome, last_reload.details.len()), ("failed", 1));
        let Outcome::Failed(LoadError::Invalid(errors)) = second else { panic!("{second:?}") };
        assert_eq!(errors.0.len(), 2, "{errors}");
        assert!(matches!(third, Outcome::Failed(LoadError::Unreadable(..))), "{third:?}");
        drop(reloader);
        assert!(accepted.recv().await.is_some(), "the valid file");
        assert!(accepted.recv().await.is_none(), "nothing else reaches the loop");
    }

    #[tokio::test]
    async fn a_hangup_reloads_even_one_before_anybody_waits_for_it() {
        let hangup = signal(SignalKind::hangup()).expect("a signal handler");
        let (path, reloader, mut accepted) = given("hangup", VALID);
        let pid = std::process::id().to_string();
        let sent = std::process::Command::new("kill").args(["-HUP", &pid]).status().expect("kill");
        assert!(sent.success());

        let stop = CancellationToken::new();
        let task = tokio::spawn(reloader.on_hangup(hangup, Arc::default(), stop.clone()));
        let config = timeout(Duration::from_secs(120), accepted.recv()).await.expect("a reload in time");

        assert_eq!(config.map(|c| c.clusters.len()), Some(1));
        stop.cancel();
        task.await.expect("no panic");
        std::fs::remove_file(path).expect("the file");
    }
}
