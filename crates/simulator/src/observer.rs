//! The process that asks an instance for its verdict each second, and gives that to the judge with what the brokers hold at that moment.

use crate::{
    applications::{Applications, SharedDay},
    http,
    operator::{REPLICATION, items},
    setup::{self, Setup},
    stage::{Stage, ids, journaled_ids},
    sys,
};
use pointsman_sandbox::{BrokerState, Cluster};
use pointsman_testkit::judge::{Claim, Holding};
use serde_json::Value;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::{sleep, timeout};

const PROCESS: &str = "observer";
const INTERVAL: Duration = Duration::from_secs(1);
/// A later answer is too old to be compared with the brokers.
const ANSWER_WITHIN: Duration = Duration::from_millis(300);

struct Observer {
    setup: Setup,
    day: SharedDay,
    /// The names of the day's topics, for clients and on the clusters.
    topics: Vec<(String, String)>,
    /// A destroyed cluster has to free its ports.
    clusters: Vec<(String, Weak<Cluster>)>,
}

/// Starts it anew for the present topics and clusters, if the day has the world.
pub(crate) fn restart(stage: &mut Stage, applications: &Applications) {
    if !stage.setup.has_world {
        return;
    }
    let cluster = |name| (stage.setup.shown(name), Arc::downgrade(stage.cluster(name)));
    let observer = Observer {
        setup: stage.setup.clone(),
        day: applications.shared_day(),
        topics: applications.names().iter().map(|name| (name.clone(), stage.real(name))).collect(),
        clusters: stage.setup.clusters().map(cluster).collect(),
    };
    stage.machine.kill(PROCESS);
    stage.machine.spawn(PROCESS, observer.run());
}

impl Observer {
    async fn run(self) {
        for instance in (0..self.setup.instances).cycle() {
            let report = get(instance, REPLICATION).await;
            let is_protected = self.setup.synchronous.is_some()
                && get(instance, "/v1/status").await["virtual_clusters"][0]["one_log"]["synchronous"]["protected"]
                    == true;
            self.sample(&report["standbys"][0], is_protected);
            sleep(INTERVAL).await;
        }
    }

    fn sample(&self, standby: &Value, is_protected: bool) {
        for (topic, (name, real)) in self.day.lock().topics.iter_mut().zip(&self.topics) {
            let is_ready = standby["ready"] == true
                || items(&standby["topics"]).any(|copy| copy["topic"] == *name && copy["verdict"] == "ready");
            let holdings = self.clusters.iter().filter_map(|(shown, cluster)| {
                let cluster = cluster.upgrade()?;
                let claim = match is_ready {
                    _ if is_protected && standby["cluster"] == *shown => Claim::InSync,
                    true => Claim::Ready,
                    false => Claim::Nothing,
                };
                let (is_up, mut ids) = (cluster.states().contains(&BrokerState::Up), ids(&cluster, real));
                if claim == Claim::InSync {
                    ids.extend(journaled_ids(&cluster, name));
                }
                tracing::debug!("{shown} has {} records of {name}: {claim:?}", ids.len());
                Some(Holding { cluster: shown.clone(), is_up, claim, ids })
            });
            topic.custody.observe(sys::now(), holdings.collect());
        }
    }
}

/// An instance that does not answer claims nothing.
async fn get(instance: usize, path: &str) -> Value {
    let answer = timeout(ANSWER_WITHIN, http::call(setup::admin(instance), path.to_owned(), None)).await;
    answer.ok().and_then(Result::ok).unwrap_or_default()
}
