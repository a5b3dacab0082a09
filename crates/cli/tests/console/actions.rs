//! What operators do in the console, on one instance and on a fleet. `test/actions.js` has the steps.

use crate::{
    console::{
        stage::{
            ODD_NAMES, cluster, connect, produce_with_weak_acks, run_application, servers, until,
            write_admins,
        },
        workbench::Workbench,
    },
    support::{BINARY, Proxy},
};
use pointsman_testkit::{
    browser,
    etcd::{Etcd, etcd_or_skip},
    kafka::free_ports,
    skip::skipped,
};
use std::{ffi::OsString, path::Path};
use tokio::task::{JoinSet, block_in_place};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs npm, Chromium and etcd"]
async fn operators_act_on_a_fleet() {
    let Some(etcd) = etcd_or_skip("the console's actions on a fleet") else { return };
    match (Workbench::new(), browser::chromium()) {
        (Ok(bench), Ok(chromium)) => act(&bench, &chromium, Some(etcd), None).await,
        (Err(why), _) | (_, Err(why)) => skipped("the console's actions on a fleet", &why),
    }
}

/// Runs the steps on the last instance, which has an application. With an etcd it follows in a fleet, which then loses that etcd.
pub(crate) async fn act(
    bench: &Workbench,
    chromium: &[(&str, OsString)],
    mut etcd: Option<Etcd>,
    screenshots: Option<&Path>,
) {
    let clusters = [cluster("old", 3).await, cluster("new", 3).await];
    for topic in ["invoices", "orders", "payments"] {
        clusters[0].create_topic(topic, 3, 3, &[("retention.ms", "86400000")]).expect("a topic");
    }
    let addresses = clusters.each_ref().map(servers);
    let fleet = "fleet: { on_state_loss: fence, peer_listen: '127.0.0.1:0' }";
    let (instances, state) = match &etcd {
        Some(etcd) => {
            (2, format!("state: {{ etcd: {{ endpoints: ['http://{}'] }}, {fleet} }}", etcd.address()))
        }
        None => (1, String::new()),
    };
    let proxies: Vec<Proxy> = (0..instances).map(|_| start(&addresses, &state)).collect();
    let (mut applications, last) = (JoinSet::new(), &proxies[instances - 1]);
    run_application(&mut applications, last, ["orders", "checkout", "billing"]);
    run_application(&mut applications, last, ["payments", ODD_NAMES[0], ODD_NAMES[0]]);
    until(last, "/v1/groups", |page| page["total"] == 2);
    produce_with_weak_acks(&mut connect(last.ports[0]), "careless");

    let ports: Vec<String> = proxies.iter().rev().map(|proxy| proxy.admin.to_string()).collect();
    let mut node = bench.command("node");
    node.arg("test/actions.js").envs(chromium.to_vec()).envs(screenshots.map(|path| ("SCREENSHOTS", path)));
    node.env("ADMIN_PORTS", ports.join(",")).env("BINARY", BINARY).env("FILES", &last.scratch.0);
    block_in_place(|| bench.run(&mut node));

    let Some(etcd) = &mut etcd else { return };
    for proxy in &proxies {
        until(proxy, "/v1/status", |status| status["fleet"]["failsafe"]["armed"] == true);
    }
    etcd.kill();
    let mut node = bench.command("node");
    node.arg("test/failsafe.js").envs(chromium.to_vec()).env("ADMIN_PORT", &ports[0]);
    block_in_place(|| bench.run(&mut node));
}

fn start([old, new]: &[String; 2], state: &str) -> Proxy {
    let port = free_ports(1).expect("a port")[0];
    let proxy = Proxy::start_prepared(vec![port], |admin, directory| {
        write_admins(directory);
        format!(
            "admin: {{ listen: 127.0.0.1:{admin}, users_file: admin.users, audit_file: audit.log }}
{state}
clusters: {{ old: {old}, new: {new} }}
virtual_clusters:
  main:
    listen: 127.0.0.1:{port}
    chain: [old]
    advice: true
    routes: [{{ topics: 'new-*', chain: [new] }}]
    limits: [{{ topic: orders, produce: 5MB/s }}]
"
        )
    });
    until(&proxy, "/readyz", |answer| answer["ready"] == true);
    proxy
}
