//! What was refused to whom, put together, so that a client that tries again all the time has a line in the log now and then.

use super::{Operation, Resource};
use crate::{Now, limits};
use std::{
    collections::HashMap,
    fmt,
    net::IpAddr,
    sync::{Mutex, PoisonError},
};

/// A right that somebody lacked.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Denial {
    /// What he wanted to do.
    pub operation: Operation,
    /// With which kind of resource.
    pub resource: Resource,
    /// The resource's name, or the beginning of a long one.
    pub name: Box<str>,
}

/// The refusals of one client and right that have not been logged yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusals {
    /// Who lacked it, with the type.
    pub principal: Box<str>,
    /// What he lacked.
    pub denial: Denial,
    /// Where the last one came from.
    pub host: IpAddr,
    /// How many there were.
    pub times: u64,
}

impl fmt::Display for Refusals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, denial: Denial { operation, resource, name }, host, times } = self;
        // Names are the client's: a line break in one would make a line of its own.
        let (principal, name) = (principal.escape_debug(), name.escape_debug());
        write!(f, "{principal} from {host} has no right to {operation} on {resource} {name}")?;
        if *times > 1 { write!(f, " (refused {times} times)") } else { Ok(()) }
    }
}

/// Refusals by client and right.
#[derive(Debug, Default)]
pub struct Denials(Mutex<HashMap<(Box<str>, Denial), Count>>);

#[derive(Debug)]
struct Count {
    host: IpAddr,
    suppressed: u64,
    logged: Option<Now>,
}

impl Denials {
    /// Notes a refusal. Beyond [`limits::DENIALS`] different ones at a time, further ones are only counted in the metrics.
    pub fn note(&self, principal: &str, host: IpAddr, denial: Denial) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (principal.into(), denial);
        if counts.len() >= limits::DENIALS && !counts.contains_key(&key) {
            return;
        }
        let count = counts.entry(key).or_insert(Count { host, suppressed: 0, logged: None });
        (count.host, count.suppressed) = (host, count.suppressed + 1);
    }

    /// The refusals to log now, at most [`limits::DENIAL_LINES`]: new ones, and those that have recurred since they were
    /// logged [`limits::LOG_INTERVAL`] ago.
    pub fn due(&self, now: Now) -> Vec<Refusals> {
        let mut due = Vec::new();
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counts.retain(|(principal, denial), count| {
            let logged_lately = count.logged.is_some_and(|logged| now < logged + limits::LOG_INTERVAL);
            if logged_lately || due.len() >= limits::DENIAL_LINES {
                return true;
            }
            let times = std::mem::take(&mut count.suppressed);
            if times > 0 {
                let (principal, denial) = (principal.clone(), denial.clone());
                due.push(Refusals { principal, denial, host: count.host, times });
            }
            count.logged = Some(now);
            times > 0
        });
        due.sort_by(|a, b| (&a.principal, &a.denial.name).cmp(&(&b.principal, &b.denial.name)));
        due
    }
}
