//! The script of the mesh demo, and its verdict from the clients' counts and the clusters' logs.

use super::{
    stage::{CLUSTERS, FAILING, STANDBY, Stage, TOPICS, UNROUTED},
    traffic::PARTITIONS,
};
use crate::demo::say;
use pointsman_sandbox::client::{Admin, ClientConfig};
use serde_json::{Map, Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long each step may take.
const LIMIT: Duration = Duration::from_secs(120);
/// Records of each topic that a step waits for.
const RECORDS: u64 = 30;

pub(super) struct Verdict {
    pub(super) kept: bool,
    pub(super) lines: Vec<String>,
    pub(super) json: Value,
}

pub(super) async fn play(stage: &mut Stage) -> Result<Verdict, String> {
    let others = |stage: &Stage| [0, 2].map(|chain| stage.active(chain));
    flows_on(stage, FAILING).await?;
    let before = others(stage);
    say(&format!("killing {}", CLUSTERS[FAILING]));
    stage.kill(FAILING).await?;
    flows_on(stage, STANDBY).await?;
    say(&format!("starting {} again", CLUSTERS[FAILING]));
    stage.restart(FAILING).await?;
    flows_on(stage, FAILING).await?;
    for traffic in &mut stage.traffic {
        traffic.stop_producing().await;
    }
    // The verdict counts what stays unread.
    until(&|| stage.traffic.iter().all(|traffic| traffic.tally.borrow().unread() == 0)).await;
    judge(stage, others(stage) != before).await
}

/// Waits until a cluster serves the chain that fails over, and new records of every topic were consumed.
async fn flows_on(stage: &Stage, cluster: usize) -> Result<(), String> {
    let name = CLUSTERS[cluster];
    if !until(&|| stage.active(FAILING).is_some_and(|(active, _)| *active == *name)).await {
        return Err(format!("{name} was not active after {LIMIT:?}"));
    }
    let goals: Vec<u64> =
        stage.traffic.iter().map(|traffic| traffic.tally.borrow().acknowledged + RECORDS).collect();
    for ((traffic, goal), (topic, _)) in stage.traffic.iter().zip(goals).zip(TOPICS) {
        if !until(&|| traffic.tally.borrow().reached >= goal).await {
            return Err(format!("{topic} stood still for {LIMIT:?}: {:?}", *traffic.tally.borrow()));
        }
    }
    say(&format!("records flow through one port to c1, {name} and c3"));
    Ok(())
}

async fn until(holds: &dyn Fn() -> bool) -> bool {
    let deadline = Instant::now() + LIMIT;
    while !holds() && Instant::now() < deadline {
        sleep(Duration::from_millis(20)).await;
    }
    holds()
}

async fn judge(stage: &Stage, others_switched: bool) -> Result<Verdict, String> {
    let (mut lines, mut topics) = (Vec::new(), Map::new());
    let [mut acked, mut lost, mut unread, mut duplicates, mut errors] = [0; 5];
    for ((topic, chain), traffic) in TOPICS.into_iter().zip(&stage.traffic) {
        let mut missing: Vec<u64> = (0..traffic.tally.borrow().acknowledged).collect();
        let mut found = Map::new();
        for cluster in std::iter::once(chain).chain((chain == FAILING).then_some(STANDBY)) {
            let log = stage.ground.log(cluster, topic, PARTITIONS.into()).await?;
            let count = missing.extract_if(.., |value| log.copies(&value.to_string()) > 0).count();
            found.insert(CLUSTERS[cluster].into(), count.into());
        }
        let places: Vec<String> =
            found.iter().map(|(cluster, count)| format!("{count} records on {cluster}")).collect();
        lines.push(format!("{topic:14} {}", places.join(", ")));
        topics.insert(topic.into(), found.into());
        let tally = traffic.tally.borrow();
        acked += tally.acknowledged;
        lost += missing.len() as u64;
        unread += tally.unread();
        duplicates += tally.duplicates;
        errors += tally.errors;
    }
    let visible = Admin::new(ClientConfig::new([stage.address.clone()])).describe(UNROUTED).await.is_ok();
    lines.push(format!(
        "{UNROUTED:14} exists on c3 without a route: {}",
        if visible { "visible" } else { "hidden" }
    ));
    lines.push(format!("{acked} records acknowledged, {lost} lost, {unread} unread, {duplicates} read twice, {errors} application errors"));
    let faults = [
        (lost > 0, "acknowledged records are not on the clusters of their route"),
        (unread > 0, "acknowledged records were not consumed"),
        (visible, "clients see a topic without a route"),
        (others_switched, "a chain switched although its cluster was healthy"),
    ];
    let broken = faults.into_iter().find_map(|(is_broken, words)| is_broken.then_some(words));
    lines.extend(broken.map(|words| format!("a promise was broken: {words}")));
    let json = json!({
        "acked": acked, "lost": lost, "unread": unread, "duplicates": duplicates, "app_errors": errors,
        "topics": topics, "unrouted_topic_visible": visible, "other_chains_switched": others_switched,
    });
    Ok(Verdict { kept: broken.is_none(), lines, json })
}
