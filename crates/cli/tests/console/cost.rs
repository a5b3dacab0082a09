//! What readiness and an open console cost a process with 10,000 topics, 20,000 partitions, 5,000 groups and 1,000 clients, and how fast
//! the pages are.
//!
//! It measures the dist build, or the program that `POINTSMAN_BINARY` names.

use crate::console::{
    stage::{cluster, commit_start, connect, old_consumer, servers},
    workbench::Workbench,
};
use pointsman_testkit::{
    browser, build,
    pointsman::{Place, Pointsman},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement of the dist build, which takes minutes"]
async fn cost_of_an_open_console() {
    let named = std::env::var_os("POINTSMAN_BINARY").map(Into::into);
    let binary = named.unwrap_or_else(|| build::pointsman().expect("the dist build"));
    pointsman_socket::raise_limit().expect("open files");
    let clusters = [cluster("a", 1).await, cluster("b", 1).await];
    for cluster in &clusters {
        (0..10_000).for_each(|n| cluster.create_topic(&format!("topic-{n}"), 1, 1, &[]).expect("a topic"));
        cluster.create_topic("wide", 10_000, 1, &[]).expect("a topic");
    }
    let place = Place::free(&binary, 1).expect("ports");
    let (admin, port, [a, b]) = (place.admin_port, place.ports[0], clusters.each_ref().map(servers));
    let config = format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: none\nreadiness: {{ enabled: false }}\nclusters: {{ a: {a}, b: {b} }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:{port}, chain: [a, b] }} }}\n"
    );
    let proxy = Pointsman::start_with(&place, &config, "console").expect("it starts");
    let _clients: Vec<_> =
        (0..1_000).map(|n| old_consumer(port, &format!("client-{n}"), &format!("topic-{n}"))).collect();
    let mut stream = connect(port);
    (0..5_000).for_each(|n| commit_start(&mut stream, &format!("group-{n}"), &format!("topic-{n}"), 1));
    commit_start(&mut stream, "wide", "wide", 10_000);

    let bench = Workbench::new().expect("npm");
    let mut node = bench.command("node");
    node.envs(browser::chromium().expect("Chromium"));
    node.env("CONFIG", place.dir.join("pointsman.yaml"));
    bench.run(node.args(["test/cost.js", &admin.to_string(), &proxy.pid().to_string()]));
}
