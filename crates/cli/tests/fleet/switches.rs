//! Switches with requests in flight, without etcd, after restarts, and of one chain among several.

use super::*;
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::process::{Process, wait_for};
use std::process::Stdio;
use tokio::{io::copy_bidirectional, net::TcpListener, task::JoinSet};

/// Switches while the old cluster has written a batch and not yet answered.
async fn switch_with_batch_in_flight(world: &World, instance: u8, [from, to]: [&Cluster; 2], name: &str) {
    let value = format!("to-{name}-0");
    let broker = from.leader(TOPIC, 0);
    from.inject(Injected { api: 0, broker, times: 2, action: Action::Delay(Duration::from_millis(700)) });
    let (client, prefix) = (world.client(instance), format!("to-{name}"));
    let producing = tokio::spawn(async move { produce(client, &prefix, 1).await });
    timeout(LIMIT, async { while !log(from, 0).await.contains(&value) {} }).await.expect("written");

    world.switch(instance.into(), name);

    producing.await.expect("acknowledged");
    if log(to, 0).await.contains(&value) {
        // Only on a machine that is too busy for the deadline.
        world.until(0, |_| world.instances.iter().any(|i| i.log().contains("produces are still in flight")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_planned_switch_duplicates_no_batch_in_a_fleet_or_on_a_single_instance() {
    let Some(mut world) =
        World::new("a_planned_switch_duplicates_no_batch_in_a_fleet_or_on_a_single_instance").await
    else {
        return;
    };
    world.add(2, "on_state_loss: fence", "");
    switch_with_batch_in_flight(&world, 1, [&world.primary, &world.secondary], "secondary").await;
    world.add_single();
    world.switch(2, "secondary");
    switch_with_batch_in_flight(&world, 2, [&world.secondary, &world.primary], "primary").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn traffic_goes_on_when_etcd_fails_at_the_fence_and_moves_when_it_is_back() {
    let Some(mut world) =
        World::new("traffic_goes_on_when_etcd_fails_at_the_fence_and_moves_when_it_is_back").await
    else {
        return;
    };
    world.add(1, "", "");
    world.until(0, |s| s["clusters"][1]["quorum"] == true);
    world.add_mute();
    let (stop, stopped) = watch::channel(false);
    let producing = ground::produce_live(world.client(0), stopped);
    let mut member = consumer(world.client(0), Reset::Earliest);
    read(&mut member, &produce(world.client(0), "before", 9).await).await;
    let mut command = Command::new(BINARY);
    command.args(["switch", "--to", "secondary", "--admin", &world.instances[0].admin.to_string()]);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut switch = Process::spawn("switch", &mut command).expect("it starts");
    let fenced = || {
        // A leader whose lease ends drops the command.
        if !switch.is_alive() {
            switch = Process::spawn("switch", &mut command)?;
        }
        let status = world.instances[0].get("/v1/status")?;
        if status["virtual_clusters"][0]["active"] == "primary" { Err(status.to_string()) } else { Ok(()) }
    };
    block_in_place(|| wait_for(LIMIT, fenced))
        .unwrap_or_else(|e| panic!("{e}\n{}", world.instances[0].log()));

    world.etcd[0].kill();

    read(&mut member, &produce(world.client(0), "meanwhile", 9).await).await;
    block_in_place(|| world.etcd[0].restart()).expect("it starts");
    world.until(0, |s| s["virtual_clusters"][0]["active"] == "secondary");
    read(&mut member, &produce(world.client(0), "after", 9).await).await;
    assert!(log(&world.secondary, 0).await.contains(&"after-0".into()));
    stop.send_replace(true);
    producing.await.expect("all are acknowledged");
}

/// Forwards connections while `is_open` says so.
async fn relay(listener: TcpListener, to: String, mut is_open: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Ok((mut client, _)) = listener.accept() => if *is_open.borrow() {
                let to = to.clone();
                connections.spawn(async move { copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?).await });
            },
            Ok(()) = is_open.changed() => connections.abort_all(),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_that_is_cut_off_from_etcd_serves_until_the_others_switch() {
    let Some(mut world) =
        World::new("an_instance_that_is_cut_off_from_etcd_serves_until_the_others_switch").await
    else {
        return;
    };
    world.add(1, "", "");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (etcd, relayed) = (world.etcd[0].address(), listener.local_addr().expect("bound").to_string());
    let (open, is_open) = watch::channel(true);
    tokio::spawn(relay(listener, etcd.clone(), is_open));
    world.spawn("", |text| text.replace(&etcd, &relayed));
    world.until_active(1, "primary");
    open.send_replace(false);
    world.until(1, |s| s["fleet"]["lease"] == "serving_without");
    produce(world.client(1), "alone", 9).await;

    world.switch(0, "secondary");

    world.until(1, |s| s["fleet"]["lease"] == "fenced");
    open.send_replace(true);
    world.until_active(1, "secondary");
    produce(world.client(1), "back", 1).await;
    assert_eq!(log(&world.secondary, 0).await, ["back-0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_new_instance_removes_stale_members_that_joined_before_its_start() {
    let Some(mut world) =
        World::new("a_new_instance_removes_stale_members_that_joined_before_its_start").await
    else {
        return;
    };
    world.add(1, "", "");
    let config = ConsumerConfig::new(world.client(0), "billing", TOPIC);
    let mut stale = Consumer::start(ConsumerConfig {
        session_timeout: 3 * LIMIT,
        rebalance_timeout: 3 * LIMIT,
        ..config
    });
    read(&mut stale, &produce(world.client(0), "before", 9).await).await;
    world.until(0, |s| {
        world.ask(0, &["switch", "--to", "secondary", "--force"]);
        s["virtual_clusters"][0]["active"] == "secondary"
    });
    drop(stale);
    // As when they have expired.
    let facts =
        json!({ "key": encoded("/pointsman/fleet/facts/"), "range_end": encoded("/pointsman/fleet/facts0") });
    world.etcd[0].call("/v3/kv/deleterange", &facts).expect("deleted");
    world.spawn("", |text| text);
    world.until_active(1, "secondary");

    world.until(1, |s| {
        world.ask(1, &["switch", "--to", "primary", "--force"]);
        s["virtual_clusters"][0]["active"] == "primary"
    });

    read(&mut consumer(world.client(1), Reset::Earliest), &produce(world.client(1), "after", 9).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn one_chain_of_a_mesh_switches_on_all_instances_and_its_group_skips_nothing() {
    let Some(mut world) =
        World::new("one_chain_of_a_mesh_switches_on_all_instances_and_its_group_skips_nothing").await
    else {
        return;
    };
    let routes = format!("    routes: [{{ topics: {TOPIC}, chain: [secondary, primary], name: sales }}]\n");
    world.add(2, "", &routes);
    let mut member = consumer(world.client(0), Reset::Earliest);
    read(&mut member, &produce(world.client(1), "before", PARTITIONS).await).await;
    let after = (0..PARTITIONS).map(|number| format!("after-{number}")).collect();
    let reading = tokio::spawn(async move { read(&mut member, &after).await });

    world.until(1, |_| {
        world.ask(1, &["switch", "--chain", "sales", "--to", "primary"]).contains("is active already")
    });

    produce(world.client(0), "after", PARTITIONS).await;
    reading.await.expect("it reads all");
    produce(world.client(1), "last", 1).await;
    assert_eq!(log(&world.secondary, 0).await, ["before-0"]);
    assert_eq!(log(&world.primary, 0).await, ["after-0", "last-0"]);
    assert_eq!(world.until_active(1, "primary")["switches_total"], 1, "the home chain has not moved");
    let file = &world.instances[1].config;
    let text = std::fs::read_to_string(file).expect("its configuration");
    std::fs::write(file, text.replace("sales }", "sales }, { topics: new, chain: [secondary] }"))
        .expect("written");
    let answer = world.ask(1, &["reload"]);
    assert!(answer.contains("the new routing waits for 127.0.0.2"), "{answer}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_that_is_cut_off_from_etcd_serves_until_the_others_change_the_routes() {
    let Some(mut world) = World::new("cut off from etcd at a change of routes").await else { return };
    let alone = |text: String| text.replace("[primary, secondary]", "[primary]");
    let routed = "[primary]\n    routes: [{ topics: 'new*', chain: [secondary] }]";
    world.spawn("", alone);
    world.until_active(0, "primary");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (etcd, relayed) = (world.etcd[0].address(), listener.local_addr().expect("bound").to_string());
    let (open, is_open) = watch::channel(true);
    tokio::spawn(relay(listener, etcd.clone(), is_open));
    world.spawn("", |text| alone(text).replace(&etcd, &relayed));
    world.until_active(1, "primary");
    world.reload_with(1, "[primary]", routed);
    world.until(0, |s| s["fleet"]["routing"][0].is_object());
    open.send_replace(false);
    world.until(1, |s| s["fleet"]["lease"] == "serving_without");
    produce(world.client(1), "alone", 1).await;

    world.reload_with(0, "[primary]", routed);

    world.until(1, |s| s["fleet"]["lease"] == "fenced");
    open.send_replace(true);
    world.until_agreed(1);
    produce(world.client(1), "back", 1).await;
}
