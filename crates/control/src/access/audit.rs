//! The audit log: which user changed what, and from where. It is a file with one JSON object in each line.
//!
//! Without `admin.audit_file` these entries go to the log of the process.

pub(crate) mod clients;
pub(crate) mod recent;

use crate::{clock::Clock, tasks::spawn_blocking};
use pointsman_core::{access::auth::admins::Role, limits, observe::metrics::PROCESS, support::date};
use serde::Serialize;
use serde_json::Value;
use std::{
    collections::HashMap,
    fmt,
    fs::OpenOptions,
    io::{self, Write},
    net::IpAddr,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex as StdMutex, PoisonError},
};
use tokio::{sync::Mutex, time::Instant};

/// The change that a request has made. Routes attach it to their response.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(crate) struct Change {
    /// The parameters of the request.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) asked: Value,
    /// The former value.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) before: Value,
    /// The new value.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) after: Value,
    /// Why nothing was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

/// An entry for a request, or for a change that was made without the admin API.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Entry {
    /// The user; `None`: the API has no users, or the request has no valid credentials.
    pub(crate) user: Option<Arc<str>>,
    pub(crate) role: Option<Role>,
    pub(crate) from: Option<IpAddr>,
    /// The User-Agent header.
    pub(crate) agent: Option<Arc<str>>,
    /// Method and path.
    pub(crate) request: String,
    pub(crate) status: u16,
    #[serde(flatten)]
    pub(crate) change: Change,
}

impl Entry {
    /// An entry for a change that was not requested over HTTP.
    pub(crate) fn of(request: String, change: Change) -> Self {
        let status = if change.error.is_none() { 200 } else { 500 };
        Self { user: None, role: None, from: None, agent: None, request, status, change }
    }

    /// Adds the client that requested the change: a principal of a virtual cluster.
    pub(crate) fn by(self, principal: Arc<str>, host: IpAddr) -> Self {
        Self { user: Some(principal), from: Some(host.to_canonical()), ..self }
    }
}

#[derive(Serialize)]
struct Line {
    at: String,
    #[serde(flatten)]
    entry: Entry,
    /// Of a Kafka client. Refusals that differ only in it share a `count`.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<Arc<str>>,
    /// Number of similar requests that have been refused so far.
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    /// Number of events of this kind that have no line and are in no `count`.
    #[serde(skip_serializing_if = "Option::is_none")]
    suppressed: Option<usize>,
}

impl Line {
    fn new(entry: Entry) -> Self {
        Self { at: date::utc(Clock::unix_ms()), entry, client_id: None, count: None, suppressed: None }
    }
}

/// The text for the log of the process.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { request, status, change, .. } = self;
        write!(f, "admin: {request} by ")?;
        match (&self.user, &self.agent) {
            (Some(user), _) => f.write_str(user)?,
            // Quoted, because clients choose this header: it may look like the name of a user.
            (None, Some(agent)) => write!(f, "{agent:?}")?,
            (None, None) => f.write_str("somebody")?,
        }
        if let Some(from) = self.from {
            write!(f, " from {from}")?;
        }
        match &change.error {
            Some(error) => write!(f, ": {status}: {error}"),
            None => write!(f, ": {status}"),
        }
    }
}

/// Refusals with the same address, user and status, and whether they only read: a refused read must not hide the command that follows it.
type RefusalKey = (Option<IpAddr>, Option<Arc<str>>, u16, bool);

/// The audit log.
#[derive(Debug, Default)]
pub struct Audit {
    /// Locked during a write.
    file: Option<Arc<Mutex<PathBuf>>>,
    refused: StdMutex<HashMap<RefusalKey, (u64, Instant)>>,
    pub(crate) recent: recent::Recent,
}

impl Audit {
    /// Opens the log, and creates the file if it is missing.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        append(path, "")?;
        let audit = Self { file: Some(Arc::new(Mutex::new(path.to_owned()))), ..Self::default() };
        if let Err(error) = audit.recent.load(path) {
            tracing::warn!(
                "the audit log {} cannot be read: {error}; only new entries are listed",
                path.display()
            );
        }
        Ok(audit)
    }

    /// Writes an entry. Returns when it is on the disk, or after a time limit.
    pub(crate) async fn done(&self, entry: &Entry) {
        self.write(&[Line::new(entry.clone())]).await;
    }

    /// Writes an entry for a refused request. Of similar ones only the 1st, 10th, 100th … is written, so that guessing
    /// does not fill the disk.
    pub(crate) async fn refused(&self, entry: &Entry, reads: bool) {
        let count = self.count((entry.from, entry.user.clone(), entry.status, reads), Instant::now());
        if is_power_of_ten(count) {
            self.write(&[Line { count: Some(count), ..Line::new(entry.clone()) }]).await;
        }
    }

    /// Counts a refusal, and returns the number of similar ones so far.
    fn count(&self, key: RefusalKey, now: Instant) -> u64 {
        let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |last: Instant| now.duration_since(last) < limits::AUDIT_MEMORY;
        if refused.len() >= limits::AUDIT_REFUSED && !refused.contains_key(&key) {
            refused.retain(|_, (_, last)| is_recent(*last));
        }
        let full = refused.len() >= limits::AUDIT_REFUSED && !refused.contains_key(&key);
        let key = if full { (None, None, key.2, key.3) } else { key };
        let (count, last) = refused.entry(key).or_insert((0, now));
        *count = if is_recent(*last) { *count + 1 } else { 1 };
        *last = now;
        *count
    }

    async fn write(&self, lines: &[Line]) {
        if lines.is_empty() {
            return;
        }
        lines.iter().for_each(|line| self.recent.add(&serde_json::json!(line)));
        let Some(file) = self.file.clone() else {
            for Line { entry, count, .. } in lines {
                match count {
                    Some(_) => tracing::warn!("{entry}"),
                    None => tracing::info!("{entry}"),
                }
            }
            return;
        };
        let text: String =
            lines.iter().map(|line| serde_json::to_string(line).unwrap_or_default() + "\n").collect();
        let written = async {
            // Locked until the line is written, even if the caller gives up, so that lines never mix.
            let path = file.lock_owned().await;
            spawn_blocking(move || append(&path, &text)).await.map_err(io::Error::other)?
        };
        let written = tokio::time::timeout(limits::AUDIT_WAIT, written).await;
        let error = match written {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("not written within {:?}", limits::AUDIT_WAIT),
        };
        for Line { entry, .. } in lines {
            PROCESS.audit_failures.add(1);
            tracing::error!("the audit log lacks an entry ({error}): {entry}");
        }
    }
}

/// Whether a refusal with this count, from 1 on, is written.
fn is_power_of_ten(count: u64) -> bool {
    count == 10_u64.saturating_pow(count.ilog10())
}

/// Opens the file each time, so that it can be rotated.
fn append(path: &Path, line: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    file.write_all(line.as_bytes())?;
    // Pipes and terminals cannot be synced.
    if file.metadata()?.is_file() { file.sync_data() } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn key(address: u32) -> RefusalKey {
        (Some(IpAddr::from(address.to_be_bytes())), None, 401, false)
    }

    #[test]
    fn whoever_calls_himself_a_user_is_told_from_the_user() {
        let entry = |user: Option<&str>, agent: &str| Entry {
            user: user.map(Arc::from),
            role: None,
            from: None,
            agent: Some(agent.into()),
            request: "POST /v1/config/reload".into(),
            status: 401,
            change: Change::default(),
        };
        let line = entry(None, "alice: 200").to_string();
        assert_eq!(line, "admin: POST /v1/config/reload by \"alice: 200\": 401");
        assert_eq!(entry(Some("alice"), "curl").to_string(), "admin: POST /v1/config/reload by alice: 401");
    }

    #[test]
    fn refusals_are_counted_by_who_is_refused_until_it_has_been_quiet() {
        let (audit, now) = (Audit::default(), Instant::now());
        assert_eq!([1, 1, 2, 1].map(|address| audit.count(key(address), now)), [1, 2, 1, 3]);
        assert_eq!(audit.count(key(1), now + limits::AUDIT_MEMORY), 1);
    }

    #[test]
    fn many_addresses_have_bounded_room_and_share_the_rest() {
        let (audit, now) = (Audit::default(), Instant::now());
        let most = u32::try_from(limits::AUDIT_REFUSED).expect("small");
        (0..most).for_each(|address| assert_eq!(audit.count(key(address), now), 1));
        assert_eq!([most, most + 1, most + 2].map(|address| audit.count(key(address), now)), [1, 2, 3]);
        assert_eq!(audit.count(key(most), now + limits::AUDIT_MEMORY + Duration::from_secs(1)), 1);
        assert_eq!(audit.refused.lock().expect("no panic").len(), 1, "what was quiet is forgotten");
    }
}
