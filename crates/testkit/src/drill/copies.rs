//! What Pointsman reports about the copies of `replication: asynchronous`.

use std::time::{Duration, Instant};

use serde::Deserialize;

use crate::fleet::Instance;

/// A report can be this old: ends are polled each second, and the lag is measured each second.
pub(super) const REPORT_AGE: Duration = Duration::from_millis(2500);

/// The copies on all standbys.
#[derive(Debug, Deserialize)]
pub(super) struct Copies {
    pub(super) standbys: Vec<Standby>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Standby {
    pub(super) commits_age_seconds: Option<u64>,
    pub(super) ready: bool,
    topics: Vec<Topic>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Topic {
    pub(super) topic: String,
    state: String,
    pub(super) lag_records: u64,
    reason: Option<String>,
}

impl Copies {
    pub(super) fn read(instance: &Instance) -> Result<Self, String> {
        let answer = instance.get("/v1/virtual-clusters/main/replication")?;
        Self::deserialize(&answer).map_err(|e| format!("the report of replication: {e}: {answer}"))
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.standbys.iter().flat_map(|standby| &standby.topics)
    }

    pub(super) fn topic(&self, name: &str) -> Result<&Topic, String> {
        self.topics().find(|of| of.topic == name).ok_or_else(|| format!("no copy of {name} is reported"))
    }

    /// Fails unless the commits from before `since` are reported as copied.
    pub(super) fn check_commits(&self, since: Instant) -> Result<(), String> {
        match self.standbys.first().and_then(|of| of.commits_age_seconds) {
            Some(age) if Duration::from_secs(age) + REPORT_AGE <= since.elapsed() => Ok(()),
            age => Err(format!("the age of the copied commits in seconds is {age:?}")),
        }
    }

    /// Fails unless there are copies, and each of them follows and is close enough.
    pub(super) fn check(&self, is_close: impl Fn(&Topic) -> bool) -> Result<(), String> {
        self.topics().next().ok_or("no copy is reported")?;
        let Some(behind) = self.topics().find(|of| of.state != "following" || !is_close(of)) else {
            return Ok(());
        };
        let Topic { topic, state, lag_records, reason, .. } = behind;
        let reason = reason.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        Err(format!("the copy of {topic} ({state}) lacks {lag_records} records{reason}"))
    }
}
