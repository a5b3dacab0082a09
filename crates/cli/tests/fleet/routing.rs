//! Chains, routes and zones that change while a fleet runs.

mod live;

use super::*;
use crate::support::raw::Raw;
use pointsman_wire::Struct;

const BOTH: &str = "chain: [primary, secondary]";
const ALONE: &str = "chain: [primary]";
/// Shows the topic `new`, which only the secondary has.
const ROUTED: &str = "chain: [primary]\n    routes: [{ topics: 'new*', chain: [secondary] }]";

impl World {
    async fn routed(test: &str, count: usize, chains: &str) -> Option<Self> {
        let mut world = Self::new(test).await?;
        world.secondary.create_topic("new", 1, 3, &[]).expect("a topic");
        for number in 0..count {
            world.spawn(FENCE, |text| text.replace(BOTH, chains));
            world.until_active(number, "primary");
        }
        (0..count).for_each(|number| world.until_reported(number, count));
        Some(world)
    }

    fn until_reported(&self, number: usize, count: usize) {
        self.until(number, |s| {
            (0..count).all(|at| s["fleet"]["instances"][at]["confirmed"].as_u64() > Some(0))
        });
    }

    fn edit_file(&self, number: usize, from: &str, to: &str) {
        let file = &self.instances[number].config;
        let text = std::fs::read_to_string(file).expect("read");
        assert!(text.contains(from), "{text}");
        std::fs::write(file, text.replace(from, to)).expect("written");
    }

    pub(super) fn reload_with(&self, number: usize, from: &str, to: &str) -> String {
        self.edit_file(number, from, to);
        self.ask(number, &["reload"])
    }

    fn restart_with(&mut self, number: usize, from: &str, to: &str) {
        self.edit_file(number, from, to);
        self.instances[number].process.terminate();
        block_in_place(|| self.instances[number].restart()).expect("it starts");
        self.until(number, |s| s["fleet"]["lease"] == "held");
    }

    /// Whether clients of an instance see a topic; `None`: they get no answer.
    fn shows(&self, number: usize, topic: &str) -> Option<bool> {
        let mut client = Raw::new(SocketAddr::new(self.instances[number].admin.ip(), self.ports[0]), None);
        let request = Struct::new()
            .with("Topics", vec![Struct::new().with("Name", topic)])
            .with("AllowAutoTopicCreation", false);
        let answer = block_in_place(|| client.call(3, 4, &request)).ok()?;
        answer.structs("Topics").next().map(|topic| topic.i16("ErrorCode") == 0)
    }

    fn until_shown(&self, number: usize, topic: &str, is_shown: bool) {
        self.until(number, |_| self.shows(number, topic) == Some(is_shown));
    }

    fn until_pending(&self, number: usize, words: &str) {
        self.until(number, |s| {
            s["fleet"]["routing"][0]["message"].as_str().is_some_and(|text| text.contains(words))
        });
    }

    pub(super) fn until_agreed(&self, number: usize) -> Value {
        self.until(number, |s| s["fleet"]["routing"] == json!([]))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_route_comes_and_goes_under_traffic_when_the_last_instance_has_the_file() {
    let old = "positions: one_log\n    chain: [primary, secondary]";
    let new = format!("{old}\n    routes: [{{ topics: 'new*', chain: [secondary] }}]");
    let Some(mut world) = World::routed("a_route_comes_and_goes_under_traffic", 3, old).await else { return };
    let (stop, stopped) = watch::channel(false);
    let producing = ground::produce_live(world.client(2), stopped);
    let mut member = consumer(world.client(1), Reset::Earliest);
    let ends = (0..PARTITIONS).map(|number| format!("end-{number}")).collect();
    let reading = tokio::spawn(async move { read(&mut member, &ends).await });

    let answer = world.reload_with(1, old, &new);
    assert!(answer.contains("the new routing waits for") && answer.contains("127.0.0.4"), "{answer}");
    world.restart_with(0, old, &new);
    world.until(2, |_| {
        world.ask(2, &["status"]).contains("main: the new routing waits for 127.0.0.4 (has another file)")
    });
    (0..3).for_each(|number| world.until_shown(number, "new", false));
    world.reload_with(2, old, &new);
    (0..3).for_each(|number| world.until_shown(number, "new", true));
    (0..3).for_each(|number| {
        drop(world.reload_with(
            number,
            &new,
            &format!("{old}\n    routes: [{{ topics: x, chain: [primary], name: x }}]"),
        ));
    });
    assert!(world.ask(0, &["reload"]).contains("new would move"));
    (0..3).for_each(|number| {
        drop(world.reload_with(
            number,
            "chain: [primary, secondary]\n    routes: [",
            "routes: [{ topics: orders, chain: [primary, secondary] }, ",
        ));
    });
    (0..3).for_each(|number| world.until_shown(number, "new", false));
    // It has to find the places of the chains in the state.
    world.restart_with(0, "name: x", "name: x");
    world.switch(1, "secondary");

    stop.send_replace(true);
    let count = producing.await.expect("all are acknowledged");
    produce(world.client(0), "end", PARTITIONS).await;
    let (mut got, mut seen) = (reading.await.expect("it reads"), BTreeSet::new());
    if world.instances.iter().any(|instance| instance.log().contains("the lease has ended")) {
        got.retain(|value| seen.insert(value.clone()));
    }
    assert!(is_exact(&got, count), "{got:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_standby_is_added_and_a_topic_that_appears_during_a_rollout_stays_where_it_is() {
    let Some(world) = World::routed("a_standby_is_added", 2, ALONE).await else { return };
    let lease = world.register("old", r#"{ "version": "0.1.0" }"#);
    (0..2).for_each(|number| drop(world.until(number, |s| s["fleet"]["instances"][2]["name"] == "old")));
    (0..2).for_each(|number| drop(world.reload_with(number, ALONE, ROUTED)));
    world.until_pending(1, "waits for old (needs an upgrade)");
    world.primary.create_topic("news", 1, 3, &[]).expect("a topic");

    world.put("/pointsman/fleet/instances/old", r#"{ "version": "9", "routing": {} }"#, &lease);

    (0..2).for_each(|number| world.until_pending(number, "news would move"));
    world.until_shown(1, "news", true);
    (0..2).for_each(|number| drop(world.reload_with(number, ROUTED, BOTH)));
    world.until_agreed(1);
    world.switch(1, "secondary");
    world.until_shown(0, "new", true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_next_leader_completes_a_change_and_an_instance_with_the_old_file_follows() {
    let Some(mut world) = World::routed("the_next_leader_completes_a_change", 2, ALONE).await else { return };
    // It confirms nothing, so the fence lasts for a lease.
    world.register("slow", r#"{ "version": "9", "routing": {} }"#);
    (0..2).for_each(|number| drop(world.reload_with(number, ALONE, ROUTED)));
    let fencing = |world: &World| {
        world.instances.iter().position(|of| of.log().contains("the change of the routing begins"))
    };
    world.until(0, |_| fencing(&world).is_some());
    let leader = fencing(&world).expect("one of them");

    world.instances[leader].process.kill();

    world.until_shown(1 - leader, "new", true);
    world.spawn(FENCE, |text| text.replace(BOTH, ALONE));
    world.until_shown(2, "new", true);
    produce(world.client(2), "after", 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_paused_straggler_follows_the_change_and_does_not_undo_it() {
    let Some(mut world) = World::routed("a_paused_straggler_follows_the_change", 2, ALONE).await else {
        return;
    };
    world.instances[1].process.pause();
    world.reload_with(0, ALONE, ROUTED);
    world.until_shown(0, "new", true);
    world.instances[0].process.kill();

    world.instances[1].process.resume();

    world.until(1, |s| s["fleet"]["leader"] == "127.0.0.3");
    world.until_pending(1, "is newer than the file of 127.0.0.3");
    world.until_shown(1, "new", true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn rolling_restarts_change_the_home_chain_the_zones_and_the_renaming() {
    let Some(mut world) = World::routed("rolling_restarts_change_the_home_chain", 2, ROUTED).await else {
        return;
    };
    world.secondary.create_topic("team.own", 1, 3, &[]).expect("a topic");
    let swapped = "chain: [secondary]\n    zones: { here: [127.0.0.0/8] }\n    routes: [{ topics: orders, chains: { here: [primary] } }]";
    let renamed = "routes: [{ topics: '*', chain: [secondary], as: 'team.*' }]";

    (0..2).for_each(|number| world.restart_with(number, ROUTED, swapped));
    (0..2).for_each(|number| world.until_shown(number, "team.own", true));
    produce(world.client(0), "zoned", 1).await;
    assert_eq!(log(&world.primary, 0).await, ["zoned-0"]);
    world.restart_with(0, swapped, renamed);
    world.until_shown(0, "team.own", true);
    world.restart_with(1, swapped, renamed);

    (0..2).for_each(|number| world.until_shown(number, "own", true));
    world.until_agreed(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_without_a_used_cluster_refuses_clients_until_all_have_its_file() {
    let Some(mut world) = World::routed("an_instance_without_a_used_cluster", 2, ROUTED).await else {
        return;
    };

    world.restart_with(1, "secondary", "other");

    world.until(1, |_| world.ask(1, &["status", "--ready"]).contains("needs the cluster secondary"));
    assert_eq!(world.shows(1, TOPIC), None);
    world.instances[0].process.kill();
    world.until_pending(1, "127.0.0.2 has failed with another file");
    world.restart_with(0, "secondary", "other");
    (0..2).for_each(|number| world.until_shown(number, "new", true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn after_a_stop_of_all_no_record_goes_by_the_former_routes() {
    let Some(mut world) = World::routed("after_a_stop_of_all_no_record", 1, ALONE).await else { return };
    world.instances[0].process.kill();
    world.edit_file(0, ALONE, &ROUTED.replace("new*", TOPIC));

    block_in_place(|| world.instances[0].restart()).expect("it starts");

    produce(world.client(0), "first", 1).await;
    assert_eq!(log(&world.secondary, 0).await, ["first-0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_newcomer_with_other_routes_than_an_older_release_refuses_clients() {
    let Some(mut world) = World::new("a_newcomer_with_other_routes").await else { return };
    world.register("old", r#"{ "version": "0.1.0", "digests": { "main": { "routes": "0" } } }"#);

    world.spawn(FENCE, |text| text);

    world.until(0, |s| s["fleet"]["problem"].to_string().contains("instance old has other routes"));
    assert_eq!(world.shows(0, TOPIC), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_with_an_old_file_moves_no_topic_when_the_others_fail() {
    let Some(mut world) = World::routed("an_instance_with_an_old_file_moves_no_topic", 1, ROUTED).await
    else {
        return;
    };
    world.spawn(FENCE, |text| text.replace(BOTH, ALONE));
    world.until_pending(0, "Warning: virtual cluster main: routes: new would move");
    world.until_shown(1, "new", true);

    world.instances[0].process.kill();

    world.until_pending(1, "127.0.0.2 has failed with another file");
    world.until_shown(1, "new", true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn one_rolling_restart_replaces_an_unused_standby() {
    let Some(mut world) = World::routed("one_rolling_restart_replaces_an_unused_standby", 2, BOTH).await
    else {
        return;
    };

    world.restart_with(1, "secondary", "other");
    world.until_shown(1, TOPIC, true);
    world.restart_with(0, "secondary", "other");

    (0..2).for_each(|number| drop(world.until_agreed(number)));
    world.switch(1, "other");
    world.until_shown(0, "new", true);
}
