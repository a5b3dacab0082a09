//! `run --takeover` under load.

use super::*;

/// Replaces each instance while clients produce through it and connect to it.
async fn replace_under_load(world: &mut World, active: fn(&World) -> &Cluster) {
    let (stop, stopped) = watch::channel(false);
    let hosts: Vec<_> = world.instances.iter().map(|instance| instance.admin.ip()).collect();
    let (port, mut tick) = (world.ports[1], interval(Duration::from_millis(20)));
    let producing = ground::produce_live(world.client(0), stopped.clone());
    let connecting = tokio::spawn(async move {
        for host in hosts.iter().cycle().take_while(|_| !*stopped.borrow()) {
            TcpStream::connect((*host, port)).await.expect("no connection is refused");
            tick.tick().await;
        }
    });
    let mut member = consumer(world.client(0), Reset::Earliest);
    // The first one twice: a process that has taken over can be taken over.
    for (turn, number) in (0..world.instances.len()).chain([0]).enumerate() {
        read(&mut member, &produce(world.client(0), &format!("turn{turn}"), PARTITIONS).await).await;
        block_in_place(|| world.instances[number].take_over()).unwrap_or_else(|why| panic!("{why}"));
        world.until(number, |_| true);
    }
    read(&mut member, &produce(world.client(0), "last", PARTITIONS).await).await;
    stop.send_replace(true);
    connecting.await.expect("all connect");
    let count = producing.await.expect("all are acknowledged");
    for (partition, first) in (0..).zip(0..PARTITIONS) {
        let mut values = log(active(world), partition).await;
        values.retain(|value| value.starts_with("live-"));
        assert_eq!(values, Vec::from_iter((first..count).step_by(PARTITIONS).map(|n| format!("live-{n}"))));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_takeover_refuses_no_connection_loses_no_record_and_keeps_the_active_cluster() {
    let Some(mut world) =
        World::new("a_takeover_refuses_no_connection_loses_no_record_and_keeps_the_active_cluster").await
    else {
        return;
    };
    world.add_single();
    world.switch(0, "secondary");
    replace_under_load(&mut world, |world| &world.secondary).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_rolling_takeover_of_three_instances_refuses_no_connection_and_loses_no_record() {
    let Some(mut world) =
        World::new("a_rolling_takeover_of_three_instances_refuses_no_connection_and_loses_no_record").await
    else {
        return;
    };
    world.add(3, "advertise: HOST", "");
    replace_under_load(&mut world, |world| &world.primary).await;
    assert_eq!(world.until_active(0, "primary")["switches_total"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_running_process_goes_on_when_a_takeover_cannot_start() {
    let Some(mut world) = World::new("the_running_process_goes_on_when_a_takeover_cannot_start").await else {
        return;
    };
    world.add_single();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken_address = taken.local_addr().expect("bound").to_string();
    let instance = &mut world.instances[0];
    let text = std::fs::read_to_string(&instance.config).expect("its configuration");
    for (text, expected) in [
        (format!("{text}metrics: {{ listen: {taken_address} }}\n"), "metrics cannot be served"),
        (text.replace("state.json", "other.json"), "use the same `state`"),
        (text.replace(&instance.admin.to_string(), &taken_address), "start without --takeover"),
    ] {
        std::fs::write(&instance.config, text).expect("written");
        let why = block_in_place(|| instance.take_over()).expect_err(expected);
        assert!(why.contains(expected) && instance.process.is_alive(), "{why}");
    }
    world.add(1, "", "");
    world.etcd[0].kill();
    block_in_place(|| world.instances[1].take_over()).expect_err("the state cannot be read");
    produce(world.client(1), "without-etcd", 9).await;
    produce(world.client(0), "served", 9).await;
}
