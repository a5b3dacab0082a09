//! Migrations in a fleet whose chains switch and fail over. Producers, consumers and commands use different instances.

use super::{
    super::one_log::{Following, until_committed},
    *,
};
use pointsman_sandbox::{
    ClusterSpec,
    client::{Mirror, MirrorConfig},
};

const ONE_LOG: &str = "failover: { failback: manual, hold: 1s }\n    positions: one_log";
const IDENTICAL: &str = "failover: { failback: manual, catch_up: 20s }\n    replication: identical_offsets";
/// Between two records. Tests with several instances last long, and read everything again at their end.
const PACE: Duration = Duration::from_millis(40);
const NAMES: [&str; 4] = ["primary", "secondary", "primary-b", "secondary-b"];

/// A fleet with the chains `[primary, primary-b]` and `[secondary, secondary-b]`. Each cluster has one broker and the topic.
struct Chains {
    world: World,
    standbys: [Cluster; 2],
    /// The lines of the virtual cluster that say what its standbys are.
    keys: &'static str,
}

impl Chains {
    async fn new(test: &str, keys: &'static str, instances: usize) -> Option<Self> {
        let start = async |name| {
            let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
            cluster.create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
            cluster
        };
        let mut world = World::new(test).await?;
        (world.primary, world.secondary) = (start(NAMES[0]).await, start(NAMES[1]).await);
        let mut chains = Self { world, standbys: [start(NAMES[2]).await, start(NAMES[3]).await], keys };
        (0..instances).for_each(|_| chains.add());
        Some(chains)
    }

    /// Starts an instance, and waits until it has polled all clusters.
    fn add(&mut self) {
        let line = |name: &&str| {
            format!(
                "  {name}: {{ bootstrap_servers: [{}], health: {{ timeout: 30s }} }}\n",
                self.cluster(name).bootstrap()
            )
        };
        let clusters = NAMES[2..].iter().map(line).collect::<String>() + "virtual_clusters:";
        let chains =
            "[primary, primary-b]\n    routes: [{ topics: 'new-*', chain: [secondary, secondary-b] }]";
        self.world.spawn(FENCE, |text| {
            text.replace("virtual_clusters:", &clusters)
                .replace("[primary, secondary]", chains)
                .replace("failover: { failback: manual, consumer_drain: 20s }", self.keys)
        });
        self.world.until(self.world.instances.len() - 1, |s| {
            let is_known = |of: &Value| of["quorum"] == true && of["offsets_age_s"].is_number();
            s["clusters"].as_array().is_some_and(|all| all.iter().all(is_known))
                && of_chains(s).iter().all(|chain| chain["active"].is_string())
        });
    }

    fn cluster(&self, name: &str) -> &Cluster {
        let all = [&self.world.primary, &self.world.secondary, &self.standbys[0], &self.standbys[1]];
        all[NAMES.iter().position(|other| *other == name).expect("a cluster of the chains")]
    }

    fn migrate(&self, through: u8, to: &str) {
        self.world.until_prints(through.into(), &format!("migrate orders --to {to}"), "done");
    }

    /// Kills a cluster, and waits until an instance serves both chains without it.
    fn kill(&self, name: &str, through: u8) {
        self.cluster(name).kill(0);
        self.world.until(through.into(), |s| {
            let is_left_out = |chain: &&Value| chain["one_log"]["left_out"] == json!([name]);
            of_chains(s).iter().all(|chain| chain["active"].as_str().is_some_and(|active| active != name))
                && (self.keys != ONE_LOG || of_chains(s).iter().any(is_left_out))
        });
    }

    async fn bring_back(&self, name: &str, through: u8) {
        self.cluster(name).restart(0).await.expect("its port");
        self.world.until(through.into(), |s| {
            of_chains(s).iter().all(|chain| chain["one_log"]["left_out"] == json!([]))
        });
    }

    async fn mirror(&self, from: &str, to: &str, groups: &[&str]) -> Mirror {
        let [from, to] = [from, to].map(|name| ClientConfig::new([self.cluster(name).bootstrap()]));
        let groups = groups.iter().map(|group| (*group).to_owned()).collect();
        let config = MirrorConfig { from, to, topic: TOPIC.into(), groups, pipeline: 16 };
        Box::pin(Mirror::start(config)).await.expect("a mirror")
    }

    /// Reads the topic from its beginning in a new group, until these records have come.
    async fn read_all(&self, through: u8, wanted: &BTreeSet<String>) -> Vec<String> {
        let config = ConsumerConfig::new(self.world.client(through), "all", TOPIC);
        read(&mut Consumer::start(ConsumerConfig { reset: Reset::Earliest, ..config }), wanted).await
    }
}

fn of_chains(status: &Value) -> [&Value; 2] {
    let main = &status["virtual_clusters"][0];
    [main, &main["further_chains"][0]]
}

/// A producer and a group that run all the time.
struct Load {
    stop: watch::Sender<bool>,
    producing: JoinHandle<usize>,
    following: Following,
}

impl Load {
    async fn start(world: &World, producer: u8, group: u8) -> Self {
        let ((stop, stopped), mut following) = (watch::channel(false), Following::start(world.client(group)));
        following.until_read(&produce(world.client(producer), "before", PARTITIONS).await).await;
        until_committed(world.client(producer)).await;
        Self { stop, producing: ground::produce_every(PACE, world.client(producer), stopped), following }
    }

    /// Waits until the group has every record. Returns their number, and what it got.
    async fn end(mut self) -> (usize, Vec<String>) {
        let count = self.following.until_live_read(&self.stop, self.producing).await;
        (count, self.following.got.borrow().clone())
    }
}

fn live(count: usize) -> BTreeSet<String> {
    (0..count).map(|number| format!("live-{number}")).collect()
}

/// The values of partition 0 that `produce` has written.
fn of_first_partition(got: &[String]) -> Vec<&str> {
    got.iter().map(String::as_str).filter(|value| value.ends_with("-0")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn with_one_log_a_group_gets_each_record_once_and_in_order_over_migrations_and_switches() {
    for _ in 0..4 {
        let Some(chains) = Chains::new("with_one_log_a_group_gets_each_record_once", ONE_LOG, 3).await else {
            return;
        };
        let (world, mut load) = (&chains.world, Load::start(&chains.world, 1, 2).await);

        for (turn, (is_switch, to, written)) in (0_u8..).zip([
            (true, "primary-b", "primary-b"),
            (false, "secondary", "secondary"),
            (true, "secondary-b", "secondary-b"),
            (true, "primary", "secondary-b"),
            (false, "primary", "primary"),
            (true, "primary-b", "primary-b"),
        ]) {
            if is_switch {
                world.switch((turn % 3).into(), to);
            } else {
                chains.migrate(turn % 3, to);
            }
            grows(chains.cluster(written)).await;
            load.following
                .until_read(&produce(world.client(0), &format!("mark{turn}"), PARTITIONS).await)
                .await;
        }

        let (count, got) = load.end().await;
        let all = chains.read_all(0, &live(count)).await;
        if is_exact(&got, count) && is_exact(&all, count) {
            return;
        }
        // Such a switch was no planned one, so the run is repeated.
        assert!(
            world.missed_a_deadline(4),
            "{count} records were written, and these were read: {got:?}\n{all:?}"
        );
    }
    panic!("in each of four runs the fleet missed a deadline, and records were repeated or reordered");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn with_one_log_nothing_is_skipped_when_clusters_are_lost_before_during_and_after_a_migration() {
    let Some(chains) =
        Chains::new("with_one_log_nothing_is_skipped_when_clusters_are_lost", ONE_LOG, 3).await
    else {
        return;
    };
    let load = Load::start(&chains.world, 1, 2).await;
    chains.kill("primary", 1);
    grows(chains.cluster("primary-b")).await;
    chains.bring_back("primary", 1).await;

    // The command succeeds or not, whichever comes first.
    let command = chains.world.begin_migration(2);
    chains.world.until(0, |_| chains.world.has_stored_hold() || command.is_finished());
    chains.kill("primary-b", 1);
    chains.bring_back("primary-b", 1).await;
    command.await.expect("it ends");
    chains.migrate(1, "secondary");
    grows(chains.cluster("secondary")).await;
    chains.kill("secondary", 1);
    grows(chains.cluster("secondary-b")).await;
    chains.bring_back("secondary", 1).await;
    chains.migrate(0, "primary");

    grows(chains.cluster("primary")).await;
    let (count, _) = load.end().await;
    chains.read_all(1, &live(count)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn on_a_follower_a_group_waits_for_a_lost_cluster_of_the_former_chain() {
    let Some(chains) = Chains::new("on_a_follower_a_group_waits_for_a_lost_cluster", ONE_LOG, 3).await else {
        return;
    };
    let (world, [leader, first, second]) = (&chains.world, chains.world.roles());
    let mut following = Following::start(world.client(first));
    following.until_read(&produce(world.client(second), "read", PARTITIONS).await).await;
    until_committed(world.client(leader)).await;
    following.end().await;
    produce(world.client(second), "on-lost", PARTITIONS).await;
    world.switch(first.into(), "primary-b");
    produce(world.client(second), "on-standby", PARTITIONS).await;
    chains.migrate(first, "secondary");

    chains.kill("primary", first);

    let mut following = Following::start(world.client(first));
    timeout(LIMIT, following.assigned.changed()).await.expect("it joins").expect("it reads");
    let last = produce(world.client(second), "on-target", PARTITIONS).await;
    chains.bring_back("primary", first).await;
    following.until_read(&last).await;
    let (got, mut seen) = (following.got.borrow().clone(), BTreeSet::new());
    // A rebalance can repeat records.
    let firsts: Vec<_> = of_first_partition(&got).into_iter().filter(|value| seen.insert(*value)).collect();
    assert_eq!(firsts, ["on-lost-0", "on-standby-0", "on-target-0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_next_leader_ends_the_hold_and_switches_both_chains() {
    // The stalled instance passes no hold, or passes each and confirms no generation.
    for (passed, expected) in [(0, "primary"), (u64::MAX, "secondary")] {
        let Some(mut chains) = Chains::new("the_next_leader_ends_the_hold_and_switches", ONE_LOG, 3).await
        else {
            return;
        };
        let [leader, first, second] = chains.world.roles();
        let load = Load::start(&chains.world, first, second).await;
        let world = &mut chains.world;
        let lease = world.register("stalled", &json!({ "passed_barrier": passed }).to_string());
        let is_midway = || world.has_stored_hold() && world.cluster_of_topic(second.into()) == expected;
        let command = world.begin_migration(first.into());
        world.until(first.into(), |_| is_midway() || command.is_finished());

        world.instances[usize::from(leader)].process.kill();

        command.await.expect("it ends");
        world.etcd[0].call("/v3/lease/revoke", &json!({ "ID": lease })).expect("revoked");
        // On a busy machine the job can have lost its leader earlier.
        let on = world.cluster_of_topic(second.into());
        assert!(on == expected || (on == "primary" && world.missed_a_deadline(0)), "the topic is on {on}");
        grows(chains.cluster(&on)).await;
        ["primary-b", "secondary-b"].into_iter().for_each(|to| chains.world.switch(first.into(), to));
        grows(chains.cluster(&format!("{on}-b"))).await;
        let (count, _) = load.end().await;
        chains.add();
        chains.read_all(3, &live(count)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_stopped_instance_misses_a_migration_and_two_switches_and_writes_behind_them() {
    let Some(mut chains) = Chains::new("a_stopped_instance_misses_a_migration", ONE_LOG, 2).await else {
        return;
    };
    let producer = Producer::start(ProducerConfig::new(chains.world.client(1), TOPIC));
    let record = |value: &'static str| Record::now(None, Some(value.into()));
    producer.queue(0, record("before-0")).await.expect("queued").await.expect("acknowledged");
    chains.world.instances[1].process.pause();
    let delivery = producer.queue(0, record("meanwhile-0")).await.expect("queued");
    chains.migrate(0, "secondary");
    let mut all = produce(chains.world.client(0), "moved", 1).await;
    ["primary-b", "secondary-b"].into_iter().for_each(|to| chains.world.switch(0, to));

    chains.world.instances[1].process.resume();

    timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
    assert_eq!(log(chains.cluster("secondary-b"), 0).await, ["meanwhile-0"]);
    all.insert("meanwhile-0".into());
    assert_eq!(chains.read_all(1, &all).await, ["before-0", "moved-0", "meanwhile-0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_with_one_log_on_an_empty_etcd_gets_its_migrations_from_the_clusters() {
    let Some(mut chains) = Chains::new("a_fleet_with_one_log_on_an_empty_etcd", ONE_LOG, 1).await else {
        return;
    };
    produce(chains.world.client(0), "a", 1).await;
    chains.world.switch(0, "primary-b");
    produce(chains.world.client(0), "b", 1).await;
    chains.migrate(0, "secondary");
    produce(chains.world.client(0), "c", 1).await;
    chains.world.instances[0].process.kill();
    chains.world.etcd = [block_in_place(|| etcd_or_skip("an empty etcd")).expect("it has started before")];

    chains.add();

    let last = produce(chains.world.client(1), "d", 1).await;
    assert_eq!(chains.read_all(1, &last).await, ["a-0", "b-0", "c-0", "d-0"]);
    assert_eq!(log(chains.cluster("secondary"), 0).await, ["c-0", "d-0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn nothing_migrates_between_standbys_until_all_instances_are_upgraded() {
    for keys in [ONE_LOG, IDENTICAL] {
        let Some(chains) = Chains::new("nothing_migrates_until_all_are_upgraded", keys, 1).await else {
            return;
        };
        let world = &chains.world;
        let lease = world.register("older", r#"{ "version": "0.1.0" }"#);
        world.until(0, |s| s["fleet"]["instances"][1]["name"] == "older");

        world.until_prints(
            0,
            "migrate orders --to secondary",
            "instance older runs a release that cannot serve",
        );

        assert_eq!(world.cluster_of_topic(0), "primary");
        world.etcd[0].call("/v3/lease/revoke", &json!({ "ID": lease })).expect("revoked");
        chains.migrate(0, "secondary");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn with_identical_offsets_each_record_is_written_once_over_migrations_and_switches() {
    let Some(chains) = Chains::new("with_identical_offsets_each_record_is_written_once", IDENTICAL, 3).await
    else {
        return;
    };
    let load = Load::start(&chains.world, 1, 2).await;
    let mut mirrors = Vec::new();

    for (through, (chain, standby), next) in
        [(1, ("primary", "primary-b"), "secondary"), (2, ("secondary", "secondary-b"), "primary")]
    {
        let mirror = chains.mirror(chain, standby, &[]).await;
        grows(chains.cluster(standby)).await;
        chains.world.switch(through.into(), standby);
        drop(mirror);
        mirrors.push(chains.mirror(standby, chain, &[]).await);
        grows(chains.cluster(chain)).await;
        chains.migrate(through, next);
    }
    grows(chains.cluster("primary")).await;
    ["primary", "secondary"].into_iter().for_each(|to| chains.world.switch(0, to));

    let (count, _) = load.end().await;
    let all = chains.read_all(0, &live(count)).await;
    assert!(is_exact(&all, count), "{count} records were written, and these were read: {all:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn with_identical_offsets_records_and_commits_outlast_the_leader_and_both_active_clusters() {
    let Some(mut chains) = Chains::new("with_identical_offsets_records_outlast", IDENTICAL, 3).await else {
        return;
    };
    let [leader, first, second] = chains.world.roles();
    let mut member = consumer(chains.world.client(first), Reset::Earliest);
    read(&mut member, &produce(chains.world.client(second), "read", PARTITIONS).await).await;
    drop(timeout(Duration::from_millis(100), member.next()).await);
    member.close(LIMIT).await.expect("it commits");
    produce(chains.world.client(second), "a", PARTITIONS).await;
    chains.migrate(first, "secondary");
    produce(chains.world.client(second), "b", PARTITIONS).await;
    for (from, to) in [("primary", "primary-b"), ("secondary", "secondary-b")] {
        let mirror = chains.mirror(from, to, &["billing"]).await;
        Box::pin(mirror.wait_equal(LIMIT)).await.expect("equal logs");
        mirror.stop().await.expect("the commits are copied");
    }

    chains.world.instances[usize::from(leader)].process.kill();
    ["primary", "secondary"].into_iter().for_each(|name| chains.kill(name, first));

    let last = produce(chains.world.client(first), "c", PARTITIONS).await;
    let got = read(&mut consumer(chains.world.client(second), Reset::Latest), &last).await;
    assert_eq!(of_first_partition(&got), ["a-0", "b-0", "c-0"]);
    assert_eq!(of_first_partition(&chains.read_all(first, &last).await), ["read-0", "a-0", "b-0", "c-0"]);
}
