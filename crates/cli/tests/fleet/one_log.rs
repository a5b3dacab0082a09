//! One log per partition in a fleet: producers, consumers and commands use different instances.

use super::*;
use pointsman_sandbox::client::Event;
use pointsman_testkit::process::{Process, wait_for};
use std::process::Stdio;
use tokio::task::JoinHandle;

impl World {
    /// Three instances with one log.
    async fn with_one_log(test: &str) -> Option<Self> {
        let mut world = Self::new(test).await?;
        for number in 0..3 {
            world.spawn_with_one_log();
            world.until_active(number, "primary");
            world.until(number, |s| s["clusters"][1]["quorum"] == true);
        }
        Some(world)
    }

    fn spawn_with_one_log(&mut self) {
        self.spawn(FENCE, |text| {
            text.replace("consumer_drain: 20s", "hold: 1s") + "    positions: one_log\n"
        });
    }

    fn until_left_out(&self, number: u8, clusters: &Value) {
        self.until(number.into(), |s| s["virtual_clusters"][0]["one_log"]["left_out"] == *clusters);
    }

    /// Whether the machine was too busy for a deadline. Records may then come twice or late. `switches`: how many were asked for.
    pub(super) fn missed_a_deadline(&self, switches: usize) -> bool {
        let signs = [
            "produces are still in flight",
            "the lease has ended",
            "Clients are refused",
            "did not confirm",
            "stops deciding",
            "consumers pass over this standby",
        ];
        let logs: String = self.instances.iter().map(Instance::log).collect();
        // If the end offsets come too late, a switch in place adds the last records.
        let has_late_records =
            logs.contains("did not follow within") && logs.matches("the logs go on on").count() > switches;
        has_late_records || signs.iter().any(|sign| logs.contains(sign))
    }
}

/// A member of a group that reads all the time.
pub(super) struct Following {
    /// What it got, in order.
    pub(super) got: watch::Receiver<Vec<String>>,
    /// Changes when it gets partitions.
    pub(super) assigned: watch::Receiver<()>,
    task: JoinHandle<()>,
}

impl Following {
    pub(super) fn start(client: ClientConfig) -> Self {
        let (mut member, (to, got)) = (consumer(client, Reset::Earliest), watch::channel(Vec::new()));
        let (joins, assigned) = watch::channel(());
        let task = tokio::spawn(async move {
            loop {
                match member.next().await {
                    Event::Records { records, .. } => {
                        let values = records.into_iter().filter_map(|record| record.record.value);
                        let values = values.map(|v| String::from_utf8_lossy(&v).into_owned());
                        to.send_modify(|all| all.extend(values));
                    }
                    Event::Assigned(partitions) if !partitions.is_empty() => joins.send_replace(()),
                    _ => {}
                }
            }
        });
        Self { got, assigned, task }
    }

    pub(super) async fn until_read(&mut self, wanted: &BTreeSet<String>) {
        let (mut missing, mut checked) = (wanted.clone(), 0);
        let has_all = |all: &Vec<String>| {
            for value in &all[checked..] {
                missing.remove(value);
            }
            checked = all.len();
            missing.is_empty()
        };
        let came = timeout(LIMIT, self.got.wait_for(has_all)).await.is_ok_and(|got| got.is_ok());
        assert!(came, "these records did not come: {missing:?}");
    }

    async fn until_more(&mut self, count: usize) {
        let wanted = self.got.borrow().len() + count;
        let came =
            timeout(LIMIT, self.got.wait_for(|all| all.len() >= wanted)).await.is_ok_and(|got| got.is_ok());
        assert!(came, "fewer than {wanted} records came");
    }

    /// Ends the member without a leave.
    pub(super) async fn end(mut self) {
        self.task.abort();
        drop((&mut self.task).await);
    }

    /// Ends a live producer, and waits for all its records. Returns how many there are.
    pub(super) async fn until_live_read(
        &mut self,
        stop: &watch::Sender<bool>,
        producing: JoinHandle<usize>,
    ) -> usize {
        stop.send_replace(true);
        let count = producing.await.expect("all are acknowledged");
        self.until_read(&(0..count).map(|number| format!("live-{number}")).collect()).await;
        count
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Waits until the group has committed everything, as tools see it.
pub(super) async fn until_committed(client: ClientConfig) {
    let (admin, mut tick) = (Admin::new(client), interval(Duration::from_millis(50)));
    let committed = async {
        loop {
            tick.tick().await;
            let lag = admin.lag("billing", TOPIC).await;
            if lag.is_ok_and(|lag| lag.len() == PARTITIONS && lag.values().all(|l| l.records() == 0)) {
                return;
            }
        }
    };
    timeout(LIMIT, Box::pin(committed)).await.expect("the group commits");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_group_gets_each_record_once_and_in_order_over_planned_switches() {
    for _ in 0..4 {
        let Some(world) = World::with_one_log("a_group_gets_each_record_once_and_in_order").await else {
            return;
        };
        let (count, got) = Box::pin(read_over_three_switches(&world)).await;
        if is_exact(&got, count) {
            return;
        }
        // Such a switch was no planned one, so the run is repeated.
        assert!(world.missed_a_deadline(3), "{count} records were written, and these were read: {got:?}");
    }
    panic!("in each of four runs the fleet missed a deadline, and records were repeated or reordered");
}

/// The number of records that were written, and what the group got.
async fn read_over_three_switches(world: &World) -> (usize, Vec<String>) {
    let mut following = Following::start(world.client(1));
    following.until_read(&produce(world.client(2), "before", 9).await).await;
    until_committed(world.client(0)).await;
    let (stop, stopped) = watch::channel(false);
    let producing = ground::produce_live(world.client(2), stopped);

    for (turn, to) in ["secondary", "primary", "secondary"].into_iter().enumerate() {
        following.assigned.mark_unchanged();
        world.switch(turn, to);
        timeout(LIMIT, following.assigned.changed()).await.expect("it joins again").expect("it reads");
        following.until_read(&produce(world.client(0), &format!("mark{turn}"), PARTITIONS).await).await;
        following.until_more(500).await;
    }

    // Nothing may be missing, however busy the machine is.
    let count = following.until_live_read(&stop, producing).await;
    until_committed(world.client(0)).await;
    (count, following.got.borrow().clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_group_gets_what_it_passed_over_through_another_instance_when_the_cluster_is_back() {
    let Some(world) = World::with_one_log("a_group_gets_what_it_passed_over").await else { return };
    let [leader, first, second] = world.roles();
    let mut following = Following::start(world.client(first));
    following.until_read(&produce(world.client(second), "before", 9).await).await;
    until_committed(world.client(leader)).await;
    following.end().await;
    let unread = produce(world.client(second), "unread", 9).await;
    (0..3).for_each(|broker| world.primary.kill(broker));
    (0..3).for_each(|number| drop(world.until_active(number, "secondary")));
    world.until_left_out(second, &json!(["primary"]));
    let mut following = Following::start(world.client(second));
    following.until_read(&produce(world.client(first), "during", 9).await).await;
    until_committed(world.client(leader)).await;

    for broker in 0..3 {
        world.primary.restart(broker).await.expect("restarts");
    }

    world.until_left_out(first, &json!([]));
    following.until_read(&unread).await;
    following.until_read(&produce(world.client(first), "after", 9).await).await;
    until_committed(world.client(leader)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_next_leader_completes_a_switch_and_nothing_is_skipped() {
    let Some(mut world) = World::with_one_log("the_next_leader_completes_a_switch").await else { return };
    world.add_mute();
    let [leader, first, second] = world.roles();
    let mut following = Following::start(world.client(first));
    following.until_read(&produce(world.client(second), "before", 9).await).await;
    until_committed(world.client(second)).await;
    let (stop, stopped) = watch::channel(false);
    let producing = ground::produce_live(world.client(second), stopped);
    let asked = &world.instances[usize::from(first)];
    let mut command = Command::new(BINARY);
    command.args(["switch", "--to", "secondary", "--admin", &asked.admin.to_string()]);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut switch = Process::spawn("switch", &mut command).expect("it starts");
    let fenced = || {
        // A leader whose lease ends drops the command.
        if !switch.is_alive() {
            switch = Process::spawn("switch", &mut command)?;
        }
        // The lead may have moved to one of them. The other one shows only what etcd has.
        for number in [first, second] {
            let status = world.instances[usize::from(number)].get("/v1/status")?;
            if status["virtual_clusters"][0]["active"] == "primary" {
                return Err(status.to_string());
            }
        }
        Ok(())
    };
    block_in_place(|| wait_for(LIMIT, fenced)).unwrap_or_else(|e| panic!("{e}\n{}", asked.log()));

    world.instances[usize::from(leader)].process.kill();

    world.until_active(first.into(), "secondary");
    following.until_read(&produce(world.client(second), "after", PARTITIONS).await).await;
    assert!(log(&world.secondary, 0).await.contains(&"after-0".into()));
    following.until_live_read(&stop, producing).await;
    // The former leader gets the spans from etcd.
    world.instances[usize::from(leader)].restart().expect("it starts");
    world.until_active(leader.into(), "secondary");
    until_committed(world.client(leader)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn one_log_is_not_turned_on_while_instances_run_without_it() {
    let Some(mut world) = World::new("one_log_is_not_turned_on_while_instances_run_without_it").await else {
        return;
    };
    world.add(1, FENCE, "");
    // An instance without one log whose lease cannot end on a busy machine.
    world.register("x", r#"{ "chains": { "main": {} } }"#);
    let file = world.instances[0].config.clone();
    let text = std::fs::read_to_string(&file).expect("its configuration");
    std::fs::write(&file, text + "    positions: one_log\n").expect("written");

    let refused = world.ask(0, &["reload"]);
    world.spawn(FENCE, |text| text + "    positions: one_log\n");

    assert!(refused.contains("must agree on one_log"), "{refused}");
    let other = &mut world.instances[1];
    let exit = block_in_place(|| other.process.wait_exit(LIMIT)).expect("it ends");
    assert!(exit.code() == Some(1) && other.log().contains("must agree on one_log"), "{}", other.log());
}

/// Switches to the secondary, and waits until that has a copy of the new spans. Then all instances and etcd's data are lost.
async fn switch_and_lose_etcd(world: &mut World) -> [BTreeSet<String>; 2] {
    let before = produce(world.client(0), "before", 9).await;
    world.switch(1, "secondary");
    world.until_active(2, "secondary");
    let after = produce(world.client(2), "after", 9).await;
    let admin = Admin::new(ClientConfig::new(world.secondary.bootstrap().split(',')));
    let mut tick = interval(Duration::from_millis(50));
    let copied = async {
        loop {
            tick.tick().await;
            let mut records = admin.read_partition("__pointsman-main", 0).await.unwrap_or_default();
            let last = records.pop().and_then(|last| last.record.value).unwrap_or_default();
            let text: String = String::from_utf8_lossy(&last).split_whitespace().collect();
            if text.contains(r#""home":1"#) {
                return;
            }
        }
    };
    timeout(LIMIT, Box::pin(copied)).await.expect("the leader writes a copy");
    for instance in &mut world.instances {
        instance.process.kill();
    }
    world.etcd = [block_in_place(|| etcd_or_skip("an empty etcd")).expect("it has started before")];
    [before, after]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_on_an_empty_etcd_gets_the_spans_from_the_clusters() {
    let Some(mut world) = World::with_one_log("a_fleet_on_an_empty_etcd_gets_the_spans").await else {
        return;
    };
    let [before, after] = switch_and_lose_etcd(&mut world).await;

    (0..2).for_each(|_| world.spawn_with_one_log());

    (3..5).for_each(|number| drop(world.until_active(number, "secondary")));
    let mut following = Following::start(world.client(4));
    following.until_read(&before).await;
    following.until_read(&after).await;
    following.until_read(&produce(world.client(3), "restored", 9).await).await;
    // Now etcd decides.
    world.spawn_with_one_log();
    world.until_active(5, "secondary");
    let is_restored = |number: usize| world.instances[number].log().contains("restored from");
    assert!((is_restored(3) || is_restored(4)) && !is_restored(5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_spans_are_restored_if_the_last_instance_that_knows_them_dies_before_it_stores_them() {
    let Some(mut world) = World::with_one_log("the_spans_are_restored_if_the_last_dies").await else {
        return;
    };
    let [before, after] = switch_and_lose_etcd(&mut world).await;
    let lease = world.etcd[0].call("/v3/lease/grant", &json!({ "TTL": "900" })).expect("a lease");
    world.put("/pointsman/fleet/instances/survivor", r#"{ "confirmed": 9 }"#, &lease["ID"]);
    world.spawn_with_one_log();
    let waits = || {
        let log = world.instances[3].log();
        if log.contains("etcd has no state yet") { Ok(()) } else { Err(log) }
    };
    block_in_place(|| wait_for(LIMIT, waits)).unwrap_or_else(|log| panic!("{log}"));

    world.etcd[0].call("/v3/lease/revoke", &json!({ "ID": lease["ID"] })).expect("revoked");

    world.until_active(3, "secondary");
    let mut following = Following::start(world.client(3));
    following.until_read(&before).await;
    following.until_read(&after).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn offsets_jump_if_a_fleet_starts_on_an_empty_etcd_while_a_cluster_is_down() {
    let Some(mut world) = World::with_one_log("offsets_jump_on_an_empty_etcd").await else { return };
    let [before, after] = switch_and_lose_etcd(&mut world).await;
    (0..3).for_each(|broker| world.primary.kill(broker));

    world.spawn_with_one_log();

    world.until_active(3, "secondary");
    world.until_left_out(3, &json!(["primary"]));
    let restored = produce(world.client(3), "restored", 9).await;
    let ends = Admin::new(world.client(3)).end_offsets(TOPIC).await.expect("the end offsets");
    assert!(ends.len() == PARTITIONS && ends.values().all(|end| *end > 1 << 40), "{ends:?}");
    let mut following = Following::start(world.client(3));
    // The log begins on the lost cluster, so a new reader waits for it.
    world.until(3, |s| s["virtual_clusters"][0]["one_log"]["awaited"]["total"] == 1);
    for broker in 0..3 {
        world.primary.restart(broker).await.expect("restarts");
    }
    for records in [before, after, restored] {
        following.until_read(&records).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_group_that_starts_in_the_lost_history_of_a_table_waits_on_a_follower() {
    let Some(mut world) = World::new("a_group_that_starts_in_the_lost_history").await else { return };
    let spec = pointsman_sandbox::ClusterSpec::new("primary", 1);
    world.primary = Cluster::start(spec).await.expect("a sandbox");
    world.primary.create_topic(TOPIC, PARTITIONS, 1, &[("cleanup.policy", "compact")]).expect("a topic");
    produce(ClientConfig::new([world.primary.bootstrap()]), "1-first", 3).await;
    for number in 0..2 {
        world.spawn_with_one_log();
        world.until_active(number, "primary");
        world.until(number, |s| {
            s["clusters"][1]["quorum"] == true && s["clusters"][0]["offsets_age_s"].is_number()
        });
        world.until(number, |s| s["virtual_clusters"][0]["compacted_topics"]["without_copy"]["total"] == 1);
    }
    produce(world.client(0), "2-last", 1).await;
    world.primary.kill(0);
    world.until_left_out(1, &json!(["primary"]));
    let new = produce(world.client(0), "3-new", 1).await;
    let mut following = Following::start(world.client(1));
    world.until(1, |s| s["virtual_clusters"][0]["one_log"]["awaited"]["total"] == 1);

    world.primary.restart(0).await.expect("restarts");

    following.until_read(&new).await;
    let mut got = following.got.borrow().clone();
    let mut seen = BTreeSet::new();
    // A rebalance can repeat records.
    got.retain(|value| value.ends_with("-0") && seen.insert(value.clone()));
    assert_eq!(got, ["1-first-0", "2-last-0", "3-new-0"]);
}
