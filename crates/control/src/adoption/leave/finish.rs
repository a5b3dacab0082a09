//! The last step of leaving: removes Pointsman's topics, groups and adaptations from a cluster. No instance may run, because it would make them again.

use super::{checkpoint, unfit};
use crate::{
    kafka::{Admin, CallError, Connection, Fault, Side, within},
    live,
    state::{State, copies},
};
use pointsman_core::{
    access::reserved::{CANARY_TOPIC, COPY_GROUP, RESET_GROUP_PREFIX, is_of_rehearsal},
    config::{Address, ClusterConfig},
    log::{Stamp, settings::is_harmless},
    support::error::GROUP_AUTHORIZATION_FAILED,
};
use pointsman_socket::Dialer;
use serde_json::Value;
use std::{sync::Arc, time::Duration};

const DEADLINE: Duration = Duration::from_secs(30);
/// What follows the name of a chain's topic in those of its others.
const SUFFIXES: [&str; 6] = ["", "-instances", "-journal", "-migrations", "-origins", "-switches"];

/// What Pointsman has left on one cluster.
pub struct Remains {
    /// Its own topics.
    pub topics: Vec<Arc<str>>,
    /// Its own groups, each with its coordinator.
    pub groups: Vec<(String, Address)>,
    /// The overrides that it has set, and no user has.
    pub adaptations: Vec<Adaptation>,
    /// A connection would not outlast a long check of the topics.
    controller: Address,
    side: Side,
}

/// A setting of a topic that differs from what its users have set.
#[derive(Debug)]
pub struct Adaptation {
    /// The topic.
    pub topic: Arc<str>,
    /// The setting.
    pub name: String,
    /// Its value now.
    pub value: String,
    /// The override that a user has set; `None`: the cluster's default applies afterwards.
    pub intent: Option<String>,
    /// Without it the topic could delete or refuse records.
    pub is_needed: bool,
}

/// A line for each topic that is unfit for direct readers. `all`: those of every configured cluster.
///
/// # Errors
/// A partition cannot be read.
pub async fn unfit_topics(all: impl Iterator<Item = &Remains>, state: &State) -> Result<Vec<String>, String> {
    let sides = Vec::from_iter(all.map(|remains| &remains.side));
    Box::pin(unfit::find(&sides, state)).await.map_err(Fault::words)
}

/// Only sessions reserve these names, so a direct application can have one. `protocol`: empty unless the group has had members.
async fn is_own_group(coordinator: &mut Connection, group: &str, protocol: &str) -> Result<bool, CallError> {
    if group == COPY_GROUP && protocol.is_empty() {
        let commits = within(DEADLINE, Admin::Broker(coordinator).committed(group)).await?;
        return Ok(commits.values().all(|commit| commit.offset < 0 || is_checkpoint(&commit.metadata)));
    }
    let is_digest =
        |id: &str| id.len() == 32 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let records_reset = protocol.is_empty() && group.strip_prefix(RESET_GROUP_PREFIX).is_some_and(is_digest);
    Ok(records_reset || is_of_rehearsal(group))
}

/// That of a migration or of a clean copy, or a void one. A copy on a standby has a stamp too.
fn is_checkpoint(metadata: &str) -> bool {
    let mut metadata = metadata.to_owned();
    Stamp::take(&mut metadata);
    serde_json::from_str::<Value>(&metadata)
        .is_ok_and(|value| value.is_null() || value["places"].is_string() || value["restore"].is_object())
}

impl Remains {
    /// Changes nothing.
    ///
    /// # Errors
    /// The cluster does not answer, or has an unfinished clean copy.
    pub async fn find(cluster: &ClusterConfig, state: &State) -> Result<Self, CallError> {
        let dialer = Dialer::default().of(&cluster.name);
        dialer.set_access(cluster.name.clone(), &cluster.access);
        let mut any = Err(CallError::Unanswered("it has no bootstrap server".into()));
        for server in live::servers(cluster).await {
            any = live::open(&dialer, &server, DEADLINE).await.map(|connection| (connection, server));
            if any.is_ok() {
                break;
            }
        }
        let (mut any, server) = any?;
        let seen = within(DEADLINE, Admin::Broker(&mut any).observe(None)).await?;
        let address =
            |node| seen.brokers.iter().find(|(id, ..)| Some(*id) == node).map(|(_, address, _)| address);
        let coordinator = within(DEADLINE, Admin::Broker(&mut any).coordinator(COPY_GROUP)).await;
        // A cluster without this topic has no coordinator, and no checkpoint.
        let has_commits = seen.topics.iter().any(|topic| &*topic.name == "__consumer_offsets");
        if let Some(coordinator) = address(if has_commits { Some(coordinator?) } else { coordinator.ok() }) {
            let mut coordinator = live::open(&dialer, coordinator, DEADLINE).await?;
            let commits = within(DEADLINE, Admin::Broker(&mut coordinator).committed(COPY_GROUP)).await?;
            if let Some((topic, _)) = checkpoint::parse(commits).keys().next() {
                return Err(CallError::Unanswered(format!(
                    "the clean copy of topic {topic} is unfinished: start Pointsman, and run `pointsman leave --clean --topic {topic}`"
                )));
            }
        }
        let controller = address(seen.controller).cloned().unwrap_or(server);
        let is_own = |topic: &Arc<str>| {
            let mut suffixes =
                state.chains.keys().filter_map(|chain| topic.strip_prefix(&*copies::topic(chain)));
            **topic == *CANARY_TOPIC
                || is_of_rehearsal(&**topic)
                || suffixes.any(|suffix| SUFFIXES.contains(&suffix))
        };
        let (topics, others): (_, Vec<_>) =
            seen.topics.iter().map(|topic| topic.name.clone()).partition(is_own);
        let mut groups = Vec::new();
        for (_, address, _) in seen.brokers.iter().filter(|_| has_commits) {
            let mut broker = live::open(&dialer, address, DEADLINE).await?;
            let listed = within(DEADLINE, Admin::Broker(&mut broker).groups()).await?;
            for (group, protocol) in listed {
                if is_own_group(&mut broker, &group, &protocol).await? {
                    groups.push((group, address.clone()));
                }
            }
        }
        let side = unfit::side(&cluster.name, dialer, &seen);
        let mut remains = Self { topics, groups, adaptations: Vec::new(), controller, side };
        for some in others.chunks(live::settings::AT_ONCE) {
            remains.find_adaptations(&mut any, state, some).await?;
        }
        Ok(remains)
    }

    async fn find_adaptations(
        &mut self,
        broker: &mut Connection,
        state: &State,
        topics: &[Arc<str>],
    ) -> Result<(), CallError> {
        for (topic, settings) in
            within(DEADLINE, Admin::Broker(broker).settings_with_defaults(topics)).await?
        {
            let mut chains = state.chains.values().filter_map(|chain| chain.one_log.as_ref());
            let known = chains.find_map(|logs| {
                Some((*logs.ids.get(&self.side.cluster.name)?, logs.topics.ledger(&topic).ok()??))
            });
            let Some((id, ledger)) = known else { continue };
            for setting in settings?.into_iter().filter(|setting| setting.is_own) {
                let Some(value) =
                    setting.value.filter(|value| ledger.is_adapted(id, &setting.name, Some(value)))
                else {
                    continue;
                };
                let intent = ledger.intent(&setting.name).map(String::from);
                let after = intent.as_ref().or(setting.default.as_ref());
                // It was lowered to the number of replicas.
                let is_needed = setting.name == "min.insync.replicas"
                    || after.is_none_or(|after| !is_harmless(&setting.name, &value, after));
                self.adaptations.push(Adaptation {
                    topic: topic.clone(),
                    name: setting.name,
                    value,
                    intent,
                    is_needed,
                });
            }
        }
        Ok(())
    }

    /// Removes the topics, the groups, and the adaptations that are not needed. Returns the groups that its user may not delete.
    ///
    /// # Errors
    /// The cluster refuses, or does not answer. Some may be removed by then.
    pub async fn remove(self) -> Result<Vec<String>, CallError> {
        let mut controller = live::open(&self.side.dialer, &self.controller, DEADLINE).await?;
        let mut admin = Admin::Broker(&mut controller);
        for Adaptation { topic, name, intent, .. } in
            self.adaptations.iter().filter(|adaptation| !adaptation.is_needed)
        {
            within(DEADLINE, admin.alter(topic, &[(name, intent.as_deref())])).await?;
        }
        for topic in &self.topics {
            within(DEADLINE, admin.delete(topic, 20_000)).await?;
        }
        let mut kept = Vec::new();
        for (group, coordinator) in self.groups {
            let mut broker = live::open(&self.side.dialer, &coordinator, DEADLINE).await?;
            match within(DEADLINE, Admin::Broker(&mut broker).delete_group(&group)).await {
                Ok(()) => {}
                Err(CallError::Code { code: GROUP_AUTHORIZATION_FAILED, .. }) => kept.push(group),
                Err(error) => return Err(error),
            }
        }
        Ok(kept)
    }
}

impl std::fmt::Debug for Remains {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Remains").field(&self.topics).field(&self.adaptations).finish()
    }
}
