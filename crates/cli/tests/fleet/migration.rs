//! `pointsman migrate` and `evacuate` in a fleet.

mod standbys;

use super::{support::raw::Raw, *};
use pointsman_testkit::process::wait_for;
use pointsman_wire::Struct;
use std::time::Instant;
use tokio::task::JoinHandle;

const MIGRATIONS: &str = "/v1/virtual-clusters/main/migrations";

impl World {
    /// Starts instances with a chain for each cluster. The topic is on the primary, and the secondary has an empty one.
    fn add_mesh(&mut self, count: usize, fleet: &str) {
        let chains = "chain: [primary]\n    routes: [{ topics: 'new-*', chain: [secondary] }]";
        for _ in 0..count {
            let number = self.add_with_chains(fleet, chains);
            self.until(number, |s| s["virtual_clusters"][0]["further_chains"][0]["active"] == "secondary");
        }
    }

    /// Starts an instance that has these lines in the place of the usual chain, and returns its number.
    fn add_with_chains(&mut self, fleet: &str, chains: &str) -> usize {
        let number = self.instances.len();
        self.spawn(fleet, |text| text.replace("chain: [primary, secondary]", chains));
        self.until_active(number, "primary");
        number
    }

    /// Repeats a command until it prints a text. On a busy machine a job can fail.
    fn until_prints(&self, number: usize, words: &str, expected: &str) {
        let words: Vec<&str> = words.split(' ').collect();
        let attempt = || {
            let text = self.ask(number, &words);
            if text.contains(expected) { Ok(()) } else { Err(format!("{words:?}: {text}")) }
        };
        block_in_place(|| wait_for(LIMIT, attempt))
            .unwrap_or_else(|e| panic!("{e}\n{}", self.instances[number].log()));
    }

    /// Starts a migration to the secondary. The task returns whether the command has succeeded.
    fn begin_migration(&self, number: usize) -> JoinHandle<bool> {
        let mut command = Command::new(BINARY);
        command.args(["migrate", TOPIC, "--to", "secondary", "--admin"]);
        command.arg(self.instances[number].admin.to_string());
        tokio::task::spawn_blocking(move || command.output().expect("it starts").status.success())
    }

    /// Where an instance has the topic.
    fn cluster_of_topic(&self, number: usize) -> String {
        let status = self.instances[number].get(MIGRATIONS).expect("an answer");
        status["topics"][0]["cluster"].as_str().unwrap_or("primary").to_owned()
    }

    /// Whether the state in etcd holds produces.
    fn has_stored_hold(&self) -> bool {
        let mut command = Command::new(BINARY);
        command.args(["state", "export", "-c"]).arg(&self.instances[0].config);
        String::from_utf8_lossy(&command.output().expect("it starts").stdout).contains("\"produces\"")
    }
}

/// A producer and a group that run until they are checked.
struct Traffic {
    client: ClientConfig,
    stop: watch::Sender<bool>,
    producing: JoinHandle<usize>,
    reading: JoinHandle<Vec<String>>,
}

impl Traffic {
    fn start(world: &World, producer: u8, group: u8) -> Self {
        let (client, (stop, stopped)) = (world.client(producer), watch::channel(false));
        let mut member = consumer(world.client(group), Reset::Earliest);
        let ends = (0..PARTITIONS).map(|number| format!("end-{number}")).collect();
        let reading = tokio::spawn(async move { read(&mut member, &ends).await });
        Self { producing: ground::produce_live(client.clone(), stopped), client, stop, reading }
    }

    /// The group gets every record, in the order of its partition. Only an instance that loses its lease may repeat some.
    async fn check(self, world: &World) {
        self.stop.send_replace(true);
        let count = self.producing.await.expect("all are acknowledged");
        produce(self.client, "end", PARTITIONS).await;
        let received = self.reading.await.expect("it reads");
        let mut numbers: Vec<usize> =
            received.iter().filter_map(|value| value.strip_prefix("live-")?.parse().ok()).collect();
        if world.instances.iter().any(|instance| instance.log().contains("the lease has ended")) {
            let mut seen = BTreeSet::new();
            numbers.retain(|number| seen.insert(*number));
        }
        let mut expected: Vec<usize> = (0..count).collect();
        numbers.sort_by_key(|number| number % PARTITIONS);
        expected.sort_by_key(|number| number % PARTITIONS);
        assert_eq!(numbers, expected);
    }
}

/// Three instances and a stalled one that has this report, their roles, and traffic through the two that do not lead.
async fn with_stalled_instance(test: &str, report: &str) -> Option<(World, [u8; 3], Traffic)> {
    let mut world = World::new(test).await?;
    world.add_mesh(3, FENCE);
    world.register("stalled", report);
    let roles = world.roles();
    let traffic = Traffic::start(&world, roles[1], roles[2]);
    grows(&world.primary).await;
    Some((world, roles, traffic))
}

/// Waits until a cluster has got further records.
async fn grows(cluster: &Cluster) {
    let admin = Admin::new(ClientConfig::new(cluster.bootstrap().split(',')));
    let records = async || admin.end_offsets(TOPIC).await.expect("the end offsets").values().sum::<i64>();
    let (goal, mut looks) = (records().await + 10, interval(Duration::from_millis(50)));
    let grown = async {
        while records().await < goal {
            looks.tick().await;
        }
    };
    timeout(LIMIT, Box::pin(grown)).await.expect("records arrive");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_topic_moves_there_and_back_under_clients_of_different_instances() {
    let Some(mut world) =
        World::new("a_topic_moves_there_and_back_under_clients_of_different_instances").await
    else {
        return;
    };
    world.add_mesh(3, FENCE);
    let traffic = Traffic::start(&world, 1, 2);
    grows(&world.primary).await;

    for (through, words, to) in [
        (1, "migrate orders --to secondary", "secondary"),
        (2, "migrate orders --to primary", "primary"),
        (0, "evacuate primary --to secondary --pause 0", "secondary"),
    ] {
        world.until_prints(through, words, "done");
        (0..3).for_each(|number| world.until_prints(number, "migrate status", &format!("orders is on {to}")));
        grows(if to == "primary" { &world.primary } else { &world.secondary }).await;
    }

    traffic.check(&world).await;
    world.until_prints(1, "migrate retire orders", "primary still has");
    world.add_mesh(1, FENCE);
    assert_eq!(world.cluster_of_topic(3), "secondary");
    world.until_prints(3, "migrate retire orders --force", "done");
    world.until_prints(1, "migrate status", "it may be deleted on its former clusters");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_emptied_span_is_dropped_for_all_instances_and_for_one_that_joins() {
    let Some(mut world) = World::new("an_emptied_span_is_dropped_for_all_instances").await else { return };
    world.add_mesh(2, FENCE);
    produce(world.client(0), "gone", 1).await;
    world.until_prints(0, "migrate orders --to secondary", "done");
    let kept = produce(world.client(1), "kept", PARTITIONS).await;
    let topic = Struct::new().with("Name", TOPIC).with("Partitions", vec![Struct::new().with("Offset", -1)]);
    let leader = world.primary.leader(TOPIC, 0).expect("a leader");
    let (mut direct, deletion) =
        (Raw::new(world.primary.addresses()[leader], None), Struct::new().with("Topics", vec![topic]));

    block_in_place(|| direct.call(21, 1, &deletion)).expect("an answer");

    world.until_prints(0, "migrate status", "all its spans were dropped");
    world.until_prints(1, "migrate status", "all its spans were dropped");
    world.add_mesh(1, FENCE);
    world.until_prints(2, "migrate status", "all its spans were dropped");
    assert_eq!(read(&mut consumer(world.client(2), Reset::Earliest), &kept).await.len(), PARTITIONS);
    world.until_prints(1, "migrate back orders --dry-run", "orders can move from secondary to primary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_leader_that_is_killed_while_produces_are_held_leaves_the_topic_on_the_old_cluster() {
    // The stalled instance never confirms the hold.
    let started = with_stalled_instance("a_leader_that_is_killed_while_produces_are_held", "no report");
    let Some((mut world, [leader, first, second], traffic)) = started.await else { return };
    let command = world.begin_migration(first.into());
    world.until(first.into(), |_| world.has_stored_hold() || command.is_finished());

    world.instances[usize::from(leader)].process.kill();

    assert!(!command.await.expect("it ends"));
    grows(&world.primary).await;
    traffic.check(&world).await;
    assert_eq!([first, second].map(|number| world.cluster_of_topic(number.into())), ["primary"; 2]);
    assert_eq!(log(&world.secondary, 0).await.len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_leader_that_is_killed_after_it_has_stored_the_placement_leaves_the_topic_on_the_new_cluster() {
    // The stalled instance passes each hold and confirms no generation, so the hold outlasts the placement by a lease.
    let report = json!({ "passed_barrier": u64::MAX }).to_string();
    let started = with_stalled_instance("a_leader_that_is_killed_after_it_has_stored_the_placement", &report);
    let Some((mut world, [leader, first, second], traffic)) = started.await else { return };
    let has_moved = || world.cluster_of_topic(second.into()) == "secondary";
    for _ in 0..5 {
        let command = world.begin_migration(first.into());
        world.until(first.into(), |_| has_moved() || command.is_finished());
        if has_moved() {
            break;
        }
    }
    assert!(has_moved(), "{}", world.instances[usize::from(leader)].log());

    world.instances[usize::from(leader)].process.kill();

    grows(&world.secondary).await;
    traffic.check(&world).await;
    world.until_prints(first.into(), "migrate status", "orders is on secondary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_stopped_instance_is_waited_out_and_writes_to_the_new_cluster_when_it_goes_on() {
    let Some(mut world) = World::new("a_stopped_instance_is_waited_out_by_a_migration").await else { return };
    world.add_mesh(2, FENCE);
    let producer = Producer::start(ProducerConfig::new(world.client(1), TOPIC));
    let record = |value: &'static str| Record::now(None, Some(value.into()));
    producer.queue(0, record("before")).await.expect("queued").await.expect("acknowledged");
    world.instances[1].process.pause();
    let delivery = producer.queue(0, record("meanwhile")).await.expect("queued");
    world.until_prints(0, "migrate orders --to secondary", "done");

    world.instances[1].process.resume();

    timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
    assert_eq!([log(&world.primary, 0).await, log(&world.secondary, 0).await], [["before"], ["meanwhile"]]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_table_is_copied_there_and_back_once_all_instances_can_serve_it() {
    let Some(mut world) =
        World::new("a_table_is_copied_there_and_back_once_all_instances_can_serve_it").await
    else {
        return;
    };
    for cluster in [&world.primary, &world.secondary] {
        Admin::new(ClientConfig::new(cluster.bootstrap().split(',')))
            .delete_topic(TOPIC)
            .await
            .expect("deleted");
        cluster.create_topic(TOPIC, PARTITIONS, 3, &[("cleanup.policy", "compact")]).expect("a topic");
    }
    world.add_mesh(3, FENCE);
    let lease = world.register("older", r#"{ "version": "0.1.0" }"#);
    world.until_prints(
        1,
        "migrate orders --to secondary --copy --dry-run",
        "instance older runs a release that cannot serve copied",
    );
    world.etcd[0].call("/v3/lease/revoke", &json!({ "ID": lease })).expect("revoked");
    let traffic = Traffic::start(&world, 1, 2);
    grows(&world.primary).await;

    for (name, cluster) in [("secondary", &world.secondary), ("primary", &world.primary)] {
        world.until_prints(1, &format!("migrate orders --to {name} --copy"), "already");
        grows(cluster).await;
    }

    traffic.check(&world).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_refuses_instances_that_serve_without_etcd() {
    let Some(mut world) = World::new("a_fleet_refuses_instances_that_serve_without_etcd").await else {
        return;
    };
    world.add_mesh(2, FENCE);

    world.add_mesh(1, "");
    world.until(0, |s| s["fleet"]["instances"][2]["version"].as_str().is_some_and(|text| !text.is_empty()));
    world.until_prints(1, "migrate orders --to secondary", "`on_state_loss: fence`");

    assert_eq!(world.cluster_of_topic(0), "primary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn nothing_migrates_while_instances_have_different_routes() {
    let Some(mut world) = World::new("nothing_migrates_while_instances_have_different_routes").await else {
        return;
    };
    world.add_mesh(1, FENCE);
    let chains = "chain: [primary]\n    routes: [{ topics: 'other-*', chain: [secondary] }]";
    world.add_with_chains(FENCE, chains);
    (0..2).for_each(|number| world.until_prints(number, "status", "differs from the leader in routes"));

    world.until_prints(0, "migrate orders --to secondary", "give all instances the same configuration");

    assert_eq!(world.cluster_of_topic(0), "primary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_that_cannot_serve_a_migrated_topic_refuses_clients() {
    let Some(mut world) = World::new("an_instance_that_cannot_serve_a_migrated_topic").await else { return };
    world.add_mesh(1, FENCE);
    world.add_mesh(1, "");
    // Its `on_state_loss` leaves etcd with its lease.
    world.instances[1].process.pause();
    world.until_prints(0, "migrate orders --to secondary", "done");

    world.instances[1].process.resume();

    world.until(1, |s| s["fleet"]["problem"].as_str().is_some_and(|why| why.contains("has migrated topics")));
    let mut client = Raw::new(SocketAddr::from((host(1), world.ports[0])), None);
    assert!(block_in_place(|| client.call(3, 3, &Struct::new())).is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_migrated_topic_keeps_its_slots_on_all_instances() {
    let Some(mut world) = World::new("a_migrated_topic_keeps_its_slots_on_all_instances").await else {
        return;
    };
    world.add_mesh(2, FENCE);
    let leaders = async |number: u8| {
        let topic = Admin::new(world.client(number)).describe(TOPIC).await.expect("metadata");
        topic.partitions.iter().map(|partition| partition.leader.node).collect::<Vec<_>>()
    };
    let before = [leaders(0).await, leaders(1).await];

    let begun = Instant::now();
    world.until_prints(1, "migrate orders --to secondary", "done");

    let after = [leaders(0).await, leaders(1).await];
    assert!(after == before || begun.elapsed() > Duration::from_secs(29), "{before:?} {after:?}");
}

/// Sends a request until its answer has no error. `part` finds the error code.
fn succeed(client: &mut Raw, key: i16, request: &Struct, part: impl Fn(&Struct) -> Option<i64>) -> Struct {
    let attempt = || {
        let answer = client.call(key, 3, request)?;
        if part(&answer) == Some(0) { Ok(answer) } else { Err(format!("{answer:?}")) }
    };
    block_in_place(|| wait_for(LIMIT, attempt)).expect("no error")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_topic_with_a_transactional_producer_of_another_instance_is_refused() {
    let Some(mut world) = World::new("a_topic_with_a_transactional_producer_of_another_instance").await
    else {
        return;
    };
    world.add_mesh(2, FENCE);
    let mut client = Raw::new(SocketAddr::from((host(1), world.ports[0])), None);
    let code = |answer: &Struct| Some(answer.int("ErrorCode"));
    let named = Struct::new().with("TransactionalId", "billing");
    let given = succeed(&mut client, 22, &named.clone().with("TransactionTimeoutMs", 600_000), code);
    let (id, epoch) = (given.int("ProducerId"), given.i16("ProducerEpoch"));
    let topic = Struct::new().with("Name", TOPIC).with("Partitions", vec![pointsman_wire::Value::from(0)]);
    let add = Struct::new()
        .with("V3AndBelowTransactionalId", "billing")
        .with("V3AndBelowProducerId", id)
        .with("V3AndBelowProducerEpoch", epoch)
        .with("V3AndBelowTopics", vec![topic]);
    succeed(&mut client, 24, &add, |answer| {
        let topic = answer.structs("ResultsByTopicV3AndBelow").next()?;
        Some(topic.structs("ResultsByPartition").next()?.int("PartitionErrorCode"))
    });
    let end = named.with("ProducerId", id).with("ProducerEpoch", epoch).with("Committed", true);
    succeed(&mut client, 26, &end, code);

    world.until_prints(0, "migrate orders --to secondary", "set `state.fleet.peer_listen`");

    assert_eq!(world.cluster_of_topic(0), "primary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_on_an_empty_etcd_gets_its_migrations_from_the_clusters() {
    let Some(mut world) = World::new("a_fleet_on_an_empty_etcd_gets_its_migrations").await else { return };
    world.add_mesh(1, FENCE);
    world.until_prints(0, "migrate orders --to secondary", "done");
    let admin = Admin::new(ClientConfig::new(world.secondary.bootstrap().split(',')));
    let mut looks = tokio::time::interval(Duration::from_millis(50));
    let copied = async {
        while admin.read_partition("__pointsman-main-migrations", 0).await.unwrap_or_default().is_empty() {
            looks.tick().await;
        }
    };
    timeout(LIMIT, Box::pin(copied)).await.expect("the leader writes a copy");
    world.instances[0].process.kill();
    world.etcd = [block_in_place(|| etcd_or_skip("an empty etcd")).expect("it has started before")];

    world.add_mesh(1, FENCE);

    world.until_prints(1, "migrate status", "orders is on secondary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn all_instances_add_the_chain_of_a_target_without_a_route() {
    migrate_without_a_route("all_instances_add_the_chain_of_a_target_without_a_route", "chain: [primary]")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_with_one_log_migrates_to_a_target_without_a_route() {
    let chains = "chain: [primary]\n    positions: one_log";
    migrate_without_a_route("a_fleet_with_one_log_migrates_to_a_target_without_a_route", chains).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_next_leader_finishes_a_migration_whose_chain_was_just_added() {
    let Some(mut world) = World::new("the_next_leader_finishes_a_migration").await else { return };
    (0..3).for_each(|_| _ = world.add_with_chains(FENCE, "chain: [primary]"));
    let [leader, first, second] = world.roles();
    let traffic = Traffic::start(&world, first, second);
    grows(&world.primary).await;
    let command = world.begin_migration(first.into());
    for number in [first, second].map(usize::from) {
        let waits = || {
            world.instances[number]
                .get(MIGRATIONS)
                .is_ok_and(|all| all.to_string().contains("clients reconnect"))
        };
        world.until(number, |_| waits() || command.is_finished());
    }

    world.instances[usize::from(leader)].process.kill();

    assert!(command.await.expect("it ends"), "{}", world.instances[usize::from(first)].log());
    grows(&world.secondary).await;
    traffic.check(&world).await;
}

async fn migrate_without_a_route(test: &str, chains: &str) {
    let Some(mut world) = World::new(test).await else { return };
    (0..2).for_each(|_| _ = world.add_with_chains(FENCE, chains));
    let traffic = Traffic::start(&world, 0, 1);
    grows(&world.primary).await;

    world.until_prints(1, "migrate orders --to secondary", "done");
    grows(&world.secondary).await;
    let joined = world.add_with_chains(FENCE, chains);
    assert_eq!([0, 1, joined].map(|number| world.cluster_of_topic(number)), ["secondary"; 3]);
    let late = produce(world.client(2), "late", PARTITIONS).await;
    world.until_prints(joined, "migrate back orders", "done");
    grows(&world.primary).await;

    traffic.check(&world).await;
    assert_eq!(log(&world.secondary, 0).await.iter().filter(|value| late.contains(*value)).count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn no_chain_is_added_while_an_instance_could_not_read_it() {
    let Some(mut world) = World::new("no_chain_is_added_while_an_instance_could_not_read_it").await else {
        return;
    };
    world.add_with_chains(FENCE, "chain: [primary]");
    world.register("older", "{}");
    world.until(0, |s| s["fleet"]["instances"][1].is_object());

    world.until_prints(0, "migrate orders --to secondary", "instance older needs a route to the target");

    assert_eq!(world.cluster_of_topic(0), "primary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn one_log_is_not_turned_on_while_an_instance_could_not_read_the_migrated_topics() {
    let Some(mut world) = World::new("one_log_is_not_turned_on_for_migrated_topics").await else { return };
    world.add_mesh(1, FENCE);
    world.until_prints(0, "migrate orders --to secondary", "done");
    world.instances[0].process.kill();
    let key = encoded(&format!("/pointsman/fleet/instances/{}", host(0)));
    world.etcd[0].call("/v3/kv/deleterange", &json!({ "key": key })).expect("deleted");
    // It serves only other virtual clusters, so it does not disagree on `positions`.
    let lease = world.register("older", r#"{ "version": "0.1.0" }"#);
    let chains =
        "chain: [primary]\n    routes: [{ topics: 'new-*', chain: [secondary] }]\n    positions: one_log";

    world.spawn(FENCE, |text| text.replace("chain: [primary, secondary]", chains));

    let new = &mut world.instances[1];
    let exit = block_in_place(|| new.process.wait_exit(LIMIT)).expect("it ends");
    assert!(exit.code() == Some(1) && new.log().contains("instance older cannot read"), "{}", new.log());
    world.etcd[0].call("/v3/lease/revoke", &json!({ "ID": lease })).expect("revoked");
    let next = world.add_with_chains(FENCE, chains);
    assert_eq!(world.cluster_of_topic(next), "secondary");
}
