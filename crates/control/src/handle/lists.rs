//! Lists of the other instances of a fleet. They travel as usage queries do, with a word in the place of the parameters.

use super::{Handle, UsageAnswers};
use crate::{clock::Clock, packed::unpack};
use pointsman_core::limits::{FLEET_LIST_AGE, FLEET_LIST_RATE};
use serde::de::DeserializeOwned;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::Instant};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum List {
    Clients,
    Connections,
    Advice,
    /// The sources of its usage.
    Sources,
    Audit,
    Rates,
}

/// The last answers for each list, and until when they are used. A caller that polls must not fill etcd.
#[derive(Debug, Default)]
pub(super) struct Recent([Mutex<Option<Kept>>; List::ALL.len()]);

type Kept = (Instant, Arc<UsageAnswers>);

/// What the other instances have answered.
#[derive(Debug, Default)]
pub(crate) struct Others {
    /// The name of this instance; `None`: the others were not asked.
    pub(crate) own: Option<Arc<str>>,
    answers: Arc<UsageAnswers>,
}

impl List {
    pub(crate) const ALL: [Self; 6] =
        [Self::Clients, Self::Connections, Self::Advice, Self::Sources, Self::Audit, Self::Rates];

    pub(crate) fn word(self) -> &'static str {
        ["/clients", "/connections", "/advice", "/sources", "/audit", "/rates"][self as usize]
    }
}

impl Handle {
    /// Asks the other instances. Without `of_fleet` it does so only with `peer_listen`.
    pub(crate) async fn list_of_others(&self, list: List, of_fleet: Option<bool>) -> Others {
        let own = self.instance.clone().filter(|_| of_fleet.unwrap_or(self.archive.is_some()));
        if own.is_none() {
            return Others::default();
        }
        let mut recent = self.recent.0[list as usize].lock().await;
        if list == List::Sources || recent.as_ref().is_none_or(|(until, _)| Instant::now() >= *until) {
            let answers = self.usage_of_others(list.word(), Clock::unix_ms()).await.unwrap_or_default();
            let bytes: usize = answers.iter().flat_map(|(_, text)| text).map(String::len).sum();
            let age = FLEET_LIST_AGE.max(Duration::from_secs((bytes / FLEET_LIST_RATE) as u64));
            *recent = Some((Instant::now() + age, Arc::new(answers)));
        }
        Others { own, answers: recent.as_ref().map(|(_, answers)| answers.clone()).unwrap_or_default() }
    }
}

impl Others {
    /// The list of each instance, and a warning for each that is missing.
    pub(crate) fn lists<T: DeserializeOwned>(&self) -> (Vec<(Arc<str>, T)>, Vec<String>) {
        let (mut lists, mut warnings) = (Vec::new(), Vec::new());
        for (instance, text) in self.answers.iter() {
            if let Some(list) = text.as_deref().and_then(unpack) {
                lists.push((instance.clone(), list));
                continue;
            }
            let why =
                if text.is_some() { "its list is too long, or its release too old" } else { "no answer" };
            warnings.push(format!("instance {instance} is missing: {why}; ask it directly"));
        }
        (lists, warnings)
    }
}

/// The value of the parameter `scope`: whether the whole fleet is meant.
pub(crate) fn parse_scope(value: &str) -> Result<bool, String> {
    match value {
        "fleet" | "instance" => Ok(value == "fleet"),
        _ => Err(format!("scope: expected fleet or instance, found {value:?}")),
    }
}
