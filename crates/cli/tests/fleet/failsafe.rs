//! Instances with `peer_listen`: traffic without etcd, and who may decide afterwards.

use super::{
    one_log::{Following, until_committed},
    store::assert_refused,
    *,
};
use crate::support::{
    raw::Raw,
    transactions::{VERSIONS, Writer},
};
use pointsman_testkit::process::{Process, wait_for};
use std::process::Stdio;
use tokio::io::AsyncWriteExt;

const PEERS: &str = "on_state_loss: fence, peer_listen: 'HOST:0'";
const ONE_LOG: &str = "    positions: one_log\n";

fn until_armed(world: &World, numbers: &[usize]) {
    for number in numbers {
        world.until(*number, |s| {
            let failsafe = &s["fleet"]["failsafe"];
            s["fleet"]["leader"].is_string()
                && failsafe["armed"] == true
                && failsafe["members"].as_array().map(Vec::len) == Some(numbers.len())
        });
    }
}

fn until_lease(world: &World, numbers: &[usize], lease: &str) {
    numbers.iter().for_each(|number| drop(world.until(*number, |s| s["fleet"]["lease"] == lease)));
}

fn until_awaited(world: &World, number: usize, name: &str) {
    let status = world.until(number, |s| {
        s["fleet"]["failsafe"]["awaited"] == json!([name]) && s["fleet"]["lease"] == "held"
    });
    assert_eq!(status["fleet"]["leader"], Value::Null);
}

fn roster_revision(world: &World) -> Value {
    let found = world.etcd[0].call("/v3/kv/range", &json!({ "key": encoded("/pointsman/fleet/roster") }));
    found.expect("read")["kvs"][0]["mod_revision"].take()
}

fn has_format(world: &World, format: u8) -> bool {
    let range = json!({ "key": encoded("/pointsman/chunks/"), "range_end": encoded("/pointsman/chunks0") });
    // These 12 bytes have no padding in base64.
    let head = encoded(&format!("{{\"format\":{format},"));
    world.etcd[0].call("/v3/kv/range", &range).expect("read").to_string().contains(&head)
}

async fn until_beacon(cluster: &Cluster) {
    let (admin, mut polls) =
        (Admin::new(ClientConfig::new(cluster.bootstrap().split(','))), interval(Duration::from_millis(100)));
    let found = async {
        while admin.read_partition("__pointsman-main-instances", 0).await.unwrap_or_default().is_empty() {
            polls.tick().await;
        }
    };
    timeout(LIMIT, found).await.expect("a beacon");
}

fn stop(instance: &mut Instance) {
    instance.process.terminate();
    assert!(block_in_place(|| instance.process.wait_exit(LIMIT)).expect("it ends").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn traffic_outlives_etcd_and_a_stopped_instance_but_not_a_silent_one() {
    let Some(mut world) = World::new("traffic_outlives_etcd_and_a_stopped_instance").await else { return };
    world.add(3, PEERS, ONE_LOG);
    until_armed(&world, &[0, 1, 2]);
    let (end, ended) = watch::channel(false);
    let producing = ground::produce_every(Duration::from_millis(20), world.client(1), ended);

    world.etcd[0].kill();

    until_lease(&world, &[0, 1, 2], "failsafe");
    let mut group = Following::start(world.client(2));
    group.until_read(&produce(world.client(0), "without", 9).await).await;
    // Only the channel can tell it of the group.
    world.until(1, |s| s["virtual_clusters"][0]["groups_seen"] == 1);
    world.until(1, |_| world.ask(1, &["status"]).contains("failover is suspended"));
    assert!(world.ask(1, &["switch", "--to", "secondary", "--force"]).contains("no leader of the fleet"));
    block_in_place(|| world.instances[0].take_over()).expect_err("no process starts without etcd");
    stop(&mut world.instances[0]);
    let count = group.until_live_read(&end, producing).await;
    until_committed(world.client(1)).await;
    assert!(is_exact(&group.got.borrow(), count) || world.missed_a_deadline(0));
    world.instances[2].process.pause();
    until_lease(&world, &[1], "fenced");
    world.instances[2].process.resume();
    until_lease(&world, &[1, 2], "failsafe");
    block_in_place(|| world.etcd[0].restart()).expect("it starts");
    until_armed(&world, &[1, 2]);
    world.switch(1, "secondary");
    group.until_read(&produce(world.client(1), "back", 9).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_newcomer_serves_but_leads_only_when_the_former_members_have_ended() {
    let Some(mut world) = World::new("a_newcomer_serves_but_leads_only_when").await else { return };
    world.add(1, PEERS, ONE_LOG);
    until_armed(&world, &[0]);
    world.instances[0].process.kill();

    world.spawn(PEERS, |text| text + ONE_LOG);

    until_awaited(&world, 1, "127.0.0.2");
    // An admission in flight must fail when its newcomer has stopped.
    let before = roster_revision(&world);
    stop(&mut world.instances[1]);
    assert_ne!(roster_revision(&world), before);
    world.instances[1].restart().expect("it starts");
    until_awaited(&world, 1, "127.0.0.2");
    world.until(1, |_| world.ask(1, &["status"]).contains("failover is suspended for"));
    world.until(1, |_| world.ask(1, &["readiness"]).contains("waits for former instances"));
    produce(world.client(1), "served", 9).await;
    assert_eq!(world.ask(1, &["fleet", "forget"]), "the fleet no longer waits for 127.0.0.2\n");
    until_armed(&world, &[1]);
    // Neither a restart in place nor a stop needs the operator.
    world.instances[1].process.kill();
    world.instances[1].restart().expect("it starts");
    until_armed(&world, &[1]);
    stop(&mut world.instances[1]);
    world.add(1, FENCE, ONE_LOG);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_emptied_etcd_gets_its_roster_from_the_members_and_not_from_a_newcomer() {
    let Some(mut world) = World::new("an_emptied_etcd_gets_its_roster_from_the_members").await else {
        return;
    };
    world.add(2, PEERS, ONE_LOG);
    produce(world.client(0), "before", 9).await;
    world.switch(0, "secondary");
    until_armed(&world, &[0, 1]);
    world.etcd[0].kill();
    until_lease(&world, &[0, 1], "failsafe");

    block_in_place(|| world.etcd[0].restart_empty()).expect("it starts");

    until_armed(&world, &[0, 1]);
    world.until_active(1, "secondary");
    world.instances.iter_mut().for_each(|instance| instance.process.pause());
    block_in_place(|| world.etcd[0].restart_empty()).expect("it starts");
    world.spawn(PEERS, |text| text + ONE_LOG);
    until_awaited(&world, 2, "(unknown)");
    produce(world.client(2), "served", 9).await;
    world.instances[..2].iter_mut().for_each(|instance| instance.process.resume());
    until_armed(&world, &[0, 1, 2]);
    world.until_active(2, "secondary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn peers_are_turned_on_one_by_one_keep_their_port_and_refuse_strangers() {
    let Some(mut world) = World::new("peers_are_turned_on_one_by_one").await else { return };
    world.add(1, FENCE, "");
    world.add(1, "on_state_loss: fence, peer_listen: '0.0.0.0:0'", "");
    let fleet = world.until(1, |s| s["fleet"]["instances"][1].is_object())["fleet"].take();
    assert!(fleet["instances"][1]["peer"].to_string().starts_with("\"127.0.0.1:"), "{fleet}");
    assert_eq!(fleet["failsafe"]["armed"], false);
    let (port, first) = (free_ports(1).expect("a port")[0], &mut world.instances[0]);
    let keys = format!("{FENCE}, peer_listen: '127.0.0.1:{port}', peer_advertise: localhost");
    let text = std::fs::read_to_string(&first.config).expect("its configuration");
    std::fs::write(&first.config, text.replace(FENCE, &keys)).expect("written");

    for _ in 0..2 {
        block_in_place(|| world.instances[0].take_over()).unwrap_or_else(|why| panic!("{why}"));
        until_armed(&world, &[0, 1]);
    }

    let mut stranger = TcpStream::connect(("127.0.0.1", port)).await.expect("it listens");
    stranger.write_all(b"\0\0\0\x07\"fleet\"").await.expect("written");
    world.until(0, |s| s["fleet"]["failsafe"]["refused_total"].as_u64() > Some(0));
    // A member that crashes while etcd works is not needed later.
    world.instances[1].process.kill();
    until_armed(&world, &[0]);
    world.etcd[0].pause();
    until_lease(&world, &[0], "failsafe");
    produce(world.client(0), "alone", 9).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn members_lock_out_old_releases_and_single_instances() {
    let Some(mut world) = World::new("members_lock_out_old_releases_and_single").await else { return };
    world.add(1, PEERS, "");
    until_armed(&world, &[0]);
    assert!(has_format(&world, 8));
    world.instances[0].process.pause();

    world.spawn("", |text| text.replace(", fleet: { instance: 127.0.0.3,  }", ""));

    assert_refused(&mut world.instances[1], "a fleet that may serve without etcd");
    // A rollback begins with one instance without `peer_listen`.
    world.instances[0].process.resume();
    world.add(1, FENCE, "");
    world.until(0, |_| has_format(&world, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn no_newcomer_starts_on_another_etcd_until_the_members_have_stopped() {
    let Some(mut world) = World::new("no_newcomer_starts_on_another_etcd_until").await else { return };
    let other = block_in_place(|| etcd_or_skip("a second etcd")).expect("as the first");
    world.add(1, PEERS, "");
    world.switch(0, "secondary");
    // The drain ends with a fence, which holds clients until etcd has stored its end.
    world.until_active(0, "secondary");
    produce(world.client(0), "moved", 9).await;
    until_armed(&world, &[0]);
    world.etcd = [other];
    until_lease(&world, &[0], "failsafe");
    until_beacon(&world.primary).await;
    until_beacon(&world.secondary).await;

    world.spawn(PEERS, |text| text);

    assert_refused(&mut world.instances[1], "\"127.0.0.2\" serves without etcd");
    produce(world.client(0), "served", 9).await;
    stop(&mut world.instances[0]);
    world.instances[1].restart().expect("it starts");
    until_armed(&world, &[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn nobody_waits_for_members_that_all_stopped_without_etcd() {
    let Some(mut world) = World::new("nobody_waits_for_members_that_all_stopped").await else { return };
    world.add(2, PEERS, "");
    until_armed(&world, &[0, 1]);
    world.etcd[0].kill();
    world.instances.iter_mut().for_each(|instance| instance.process.terminate());
    for instance in &mut world.instances {
        block_in_place(|| instance.process.wait_exit(LIMIT)).expect("it ends");
    }
    block_in_place(|| world.etcd[0].restart()).expect("it starts");

    world.spawn(PEERS, |text| text);

    until_armed(&world, &[2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_switch_that_waits_for_transactions_holds_none_without_etcd() {
    let Some(mut world) = World::new("a_switch_that_waits_for_transactions_holds").await else { return };
    for number in 0..2 {
        world.spawn(PEERS, |text| text.replace("consumer_drain: 20s", "transaction_wait: 30s") + ONE_LOG);
        world.until_active(number, "primary");
    }
    until_armed(&world, &[0, 1]);
    let client = Raw::roaming((0..2).map(|number| (host(number), world.ports[0]).into()).collect());
    let mut writer = Writer::new(client, "payments", VERSIONS[0]);
    assert_eq!(writer.send(TOPIC, "open"), 0);
    let mut command = Command::new(BINARY);
    command.args(["switch", "--to", "secondary", "--admin", &world.instances[0].admin.to_string()]);
    let mut switch =
        Process::spawn("switch", command.stdout(Stdio::null()).stderr(Stdio::null())).expect("it starts");
    let waiting = || {
        if !switch.is_alive() {
            switch = Process::spawn("switch", &mut command)?;
        }
        let other =
            world.instances.iter().map(Instance::log).find(|log| !log.contains("the switch waits for"));
        other.map_or(Ok(()), Err)
    };
    block_in_place(|| wait_for(LIMIT, waiting)).unwrap_or_else(|log| panic!("{log}"));

    world.etcd[0].kill();

    until_lease(&world, &[0, 1], "failsafe");
    assert_eq!(writer.end(true), 0);
    writer.transact("without", true);
    block_in_place(|| world.etcd[0].restart()).expect("it starts");
    (0..2).for_each(|number| drop(world.until_active(number, "secondary")));
    writer.transact("after", true);
}
