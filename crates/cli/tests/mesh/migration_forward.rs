//! Migrations with `sasl: forward`: the job logs in as Pointsman, and clients as themselves.

use super::*;
use pointsman_sandbox::client::Login;

/// Both clusters know `billing`, and only `old` knows `legacy`. `keys`: more of the virtual cluster.
async fn forwarding(keys: &str) -> Ground {
    let start = async |name, users: &[&str]| {
        let users = users.iter().map(|user| ((*user).to_owned(), format!("{user}-secret"))).collect();
        Cluster::start(ClusterSpec { users, ..ClusterSpec::new(name, 2) }).await.expect("a sandbox")
    };
    let primary = start("old", &["pointsman", "billing", "legacy"]).await;
    let secondary = start("new", &["pointsman", "billing"]).await;
    primary.create_topic(TOPIC, PARTITIONS, 2, &[]).expect("a topic");
    let access = "health: { timeout: 20s }, sasl: { mechanism: PLAIN, username: pointsman, password: pointsman-secret }";
    let [old, new] =
        [&primary, &secondary].map(|of| format!("{{ bootstrap_servers: [{}], {access} }}", of.bootstrap()));
    let port = free_ports(1).expect("a port")[0];
    let text = |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters: {{ old: {old}, new: {new} }}\n\
             virtual_clusters:\n  main: {{ listen: 127.0.0.1:{port}, chain: [old], sasl: forward, {keys} }}\n"
        )
    };
    let ground = Ground { primary, secondary, proxy: block_in_place(|| Proxy::start_on(vec![port], text)) };
    ground.proxy.until_quorum(1);
    ground.until_polled(&[0]);
    ground
}

fn client(ground: &Ground, user: &str) -> ClientConfig {
    let login = Login { mechanism: "PLAIN", user: user.to_owned(), password: format!("{user}-secret") };
    ground.client(user).login(Some(login))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_with_a_forwarded_login_reads_every_record_once_there_and_back() {
    for keys in [ROUTES, ""] {
        let ground = forwarding(keys).await;
        let member = || Consumer::start(ConsumerConfig::new(client(&ground, "billing"), "billing", TOPIC));
        let write = async |name| produce(client(&ground, "billing"), name, 6).await;
        let mut first = member();
        read(&mut first, &write("read").await).await;
        first.close(LIMIT).await.expect("it commits");
        let mut unread = write("before").await;

        there(&ground);
        unread.extend(write("there").await);
        back(&ground);
        unread.extend(write("back").await);

        assert_eq!(read(&mut member(), &unread).await.len(), unread.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_that_the_target_lacks_does_not_get_pointsmans_login_there() {
    let ground = forwarding(ROUTES).await;
    produce(client(&ground, "legacy"), "before", 3).await;

    there(&ground);

    let producer = Producer::start(ProducerConfig::new(client(&ground, "legacy"), TOPIC));
    drop(producer.queue(0, Record::now(None, None)).await.expect("queued"));
    ground.proxy.until_logged(&["cluster new does not let legacy in"]);
    let ends = Admin::new(client(&ground, "billing")).end_offsets(TOPIC).await.expect("offsets");
    assert_eq!(ends[&0], 1);
}
