//! `pointsman demo --synchronous`: the primary is lost for good under traffic, and the records are counted.
//!
//! The verdict compares what the clients were told with what a new reader finds on the secondary.

use super::{
    ground::Ground,
    migrate::{TOPIC, Tally, flow, start_clients, start_pointsman, until},
    print_line, say,
};
use crate::run::Running;
use bytes::Bytes;
use pointsman_core::{log::synchronous::Synchronous, snapshot::Snapshot};
use pointsman_sandbox::{
    client::{Admin, ClientConfig, ConsumerConfig, batch::Record, transaction::Transaction},
    local::kafka::free_ports,
};
use serde_json::json;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

/// The topic of the transaction, and the number of its records.
const INVOICES: &str = "invoices";
const FLUSHED: usize = 100;
const IN_SYNC: Duration = Duration::from_secs(120);

/// Returns whether the promises held.
pub(super) async fn run(real: bool, as_json: bool) -> Result<bool, String> {
    say("starting two clusters: primary, secondary ...");
    let ground = Ground::start_plain(real, &["primary", "secondary"], 1).await?;
    for topic in [TOPIC, INVOICES] {
        Admin::new(ClientConfig::new(ground.bootstrap(0)))
            .create_topic(topic, 2, 1, &[])
            .await
            .map_err(|e| e.to_string())?;
    }
    let (admin, port) = (free_ports(1)?[0], free_ports(1)?[0]);
    let [primary, secondary] = [0, 1].map(|cluster| ground.bootstrap(cluster).join(", "));
    let text = format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters:\n  \
         primary: {{ bootstrap_servers: [{primary}], health: {{ timeout: 20s }} }}\n  \
         secondary: {{ bootstrap_servers: [{secondary}], health: {{ timeout: 20s }} }}\n\
         virtual_clusters:\n  main:\n    listen: 127.0.0.1:{port}\n    chain: [primary, secondary]\n    \
         replication: synchronous\n    copy: {{ synchronous: {{ timeout: 20s }} }}\n"
    );
    let running = start_pointsman(&text).await?;
    let client = ClientConfig::new([format!("127.0.0.1:{port}")]);
    let kept = async { judge(play(&ground, &running, &client).await?, &client, as_json).await }.await;
    running.stop().await;
    kept
}

fn synchronous(snapshot: &Snapshot) -> Option<&Synchronous> {
    snapshot.virtual_clusters.first()?.home().one_log.as_ref()?.synchronous.as_deref()
}

async fn play(ground: &Ground, running: &Running, client: &ClientConfig) -> Result<Tally, String> {
    let mut snapshots = running.snapshots();
    let in_sync = snapshots.wait_for(|now| synchronous(now).is_some_and(|of| !of.in_sync.is_empty()));
    timeout(IN_SYNC, in_sync).await.map(drop).map_err(|_| "the secondary has not come into sync")?;
    say("the secondary is in sync; two producers and a consumer start");
    let (tally, [producers, _consumer]) =
        start_clients(client, ConsumerConfig::new(client.clone(), "billing", TOPIC));
    let before: u64 = flow(&tally).await?.acknowledged.iter().sum();
    let wait = synchronous(&snapshots.borrow()).and_then(|of| of.waits.recent()).unwrap_or_default();
    say(&format!(
        "{before} records are acknowledged, each after a wait of about {wait:.1?} for the secondary"
    ));
    let records =
        Vec::from_iter((0..FLUSHED).map(|number| Record::now(None, Some(number.to_string().into()))));
    let open = Transaction::flush(&client.bootstrap[0], INVOICES, &records).await?;
    say(&format!("a transaction has written {FLUSHED} records, and is still open"));
    say("the primary is killed, and never returns");
    ground.kill(0, vec![0]).await?;
    flow(&tally).await?;
    open.commit().await?;
    say("the secondary serves, and has committed the transaction; a new reader counts the records");
    tally.send_modify(|tally| tally.stopping = true);
    producers.join_all().await;
    until(&tally, |now| (0..2).all(|at| now.consumed[at] >= now.acknowledged[at])).await
}

/// Each value is the number of its record in its partition, so it must equal its offset.
async fn judge(
    Tally { acknowledged, errors, .. }: Tally,
    client: &ClientConfig,
    as_json: bool,
) -> Result<bool, String> {
    let (reader, [mut lost, mut duplicated, mut moved]) = (Admin::new(client.clone()), [0; 3]);
    for (partition, count) in (0..).zip(acknowledged) {
        let log = reader.read_partition(TOPIC, partition).await.map_err(|e| e.to_string())?;
        let values = BTreeSet::from_iter(log.iter().filter_map(|stored| stored.record.value.as_deref()));
        lost += (0..count).filter(|number| !values.contains(number.to_string().as_bytes())).count();
        duplicated += log.len() - values.len();
        moved += log.iter().filter(|of| of.record.value != Some(Bytes::from(of.offset.to_string()))).count();
    }
    let committed = reader.read_partition(INVOICES, 0).await.map_err(|e| e.to_string())?.len();
    say(&format!("{committed} of the transaction's {FLUSHED} records are there"));
    let acked: u64 = acknowledged.iter().sum();
    let line = format!(
        "{acked} records acknowledged, {lost} lost, {duplicated} duplicated, {moved} at another offset, {errors} application errors"
    );
    if as_json {
        say(&line);
        let summary = json!({ "acked": acked, "lost": lost, "duplicated": duplicated, "misplaced": moved, "app_errors": errors, "committed": committed });
        print_line(&summary.to_string());
    } else {
        print_line(&line);
    }
    Ok(lost + duplicated + moved == 0 && errors == 0 && committed == FLUSHED)
}
