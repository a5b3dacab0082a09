//! Clients whose every request passes another instance of a fleet with peers.

use super::*;
use crate::support::{
    raw::Raw,
    transactions::{VERSIONS, Writer, read_committed_until, until},
};

const PEERS: &str = "on_state_loss: fence, peer_listen: 'HOST:0'";
const ONE_LOG: &str = "chain: [primary, secondary]\n    positions: one_log";

async fn fleet_with(test: &str, chains: &str) -> Option<World> {
    let mut world = World::new(test).await?;
    for number in 0..3 {
        world.spawn(PEERS, |text| text.replace("chain: [primary, secondary]", chains));
        world.until_active(number, "primary");
    }
    world.until_in_step();
    Some(world)
}

impl World {
    fn until_in_step(&self) {
        for number in 0..3 {
            self.until(number, |s| s["fleet"]["lockstep"] == "in_step");
        }
    }

    fn roaming(&self) -> Raw {
        Raw::roaming((0..3).map(|number| (host(number), self.ports[0]).into()).collect())
    }

    fn end_offset(&self) -> i64 {
        let mut end = None;
        until(|| self.roaming().poll_position(TOPIC, &mut end));
        end.expect("it is listed")
    }

    /// Repeats a command until it prints a text.
    fn order(&self, words: &str, expected: &str) {
        let words: Vec<&str> = words.split(' ').collect();
        until(|| match self.ask(1, &words) {
            text if text.contains(expected) => Ok(()),
            text => Err(text),
        });
    }
}

/// A producer of each transaction version, and what they have committed.
struct Application([Writer; 2], Vec<String>);

impl Application {
    fn start(world: &World) -> Self {
        let mut started = Self(
            VERSIONS.map(|version| Writer::new(world.roaming(), &format!("{version:?}"), version)),
            Vec::new(),
        );
        started.transact();
        started
    }

    /// Each producer aborts one transaction, and commits one of three records, without an error.
    #[track_caller]
    fn transact(&mut self) {
        let Self(writers, committed) = self;
        for writer in writers {
            writer.transact("aborted", false);
            for _ in 0..3 {
                let value = committed.len().to_string();
                assert_eq!(writer.send(TOPIC, &value), 0, "{value} with {:?}", writer.version);
                committed.push(value);
            }
            assert_eq!(writer.end(true), 0, "{:?}", writer.version);
        }
    }

    fn check(&self, world: &World) {
        assert_eq!(read_committed_until(world.roaming(), world.end_offset()), self.1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn neither_switches_nor_crashes_abort_a_transaction() {
    let Some(mut world) = fleet_with("transactions over switches with peers", ONE_LOG).await else { return };
    let mut application = Application::start(&world);

    for (number, to) in ["secondary", "primary", "secondary"].into_iter().enumerate() {
        world.switch(number, to);
        application.transact();
        world.instances[number].process.kill();
        block_in_place(|| world.instances[number].restart()).expect("it starts");
        world.until_active(number, to);
        world.until_in_step();
        application.transact();
    }

    application.check(&world);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn transactions_need_no_rule_and_migrate_with_their_topic() {
    let chains = "chain: [primary]\n    routes: [{ topics: orders, chain: [secondary] }]";
    let Some(world) = fleet_with("transactions in a mesh with peers", chains).await else { return };
    let mut application = Application::start(&world);

    for to in ["primary", "secondary"] {
        world.order(&format!("migrate orders --to {to}"), "already");
        application.transact();
    }

    application.check(&world);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_consumer_without_a_group_is_reset_whichever_instance_it_asks() {
    let Some(world) = fleet_with("a reset by client id with peers", ONE_LOG).await else { return };
    produce(world.client(0), "a", 10 * PARTITIONS).await;
    let (mut consumer, mut position) = (world.roaming(), Some(world.end_offset()));
    let words = ["reset-offsets", "--client-id", "raw", "--topic", "orders:0", "--to", "earliest", "--admin"];
    let mut command = Command::new(BINARY);
    command.args(words).arg(world.instances[1].admin.to_string());

    let reset = std::thread::spawn(move || command.output().expect("it starts"));

    until(|| {
        let was_told = position.is_none();
        consumer.poll_position(TOPIC, &mut position)?;
        assert!(!was_told || position == Some(0), "it would skip records from {position:?}");
        if reset.is_finished() { Ok(()) } else { Err(format!("at {position:?}")) }
    });
    let output = reset.join().expect("it ends");
    assert!(output.status.success() && position == Some(0), "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_status_says_when_the_fleet_is_out_of_step() {
    let Some(mut world) = World::new("the status of lockstep").await else { return };
    world.add(1, PEERS, "");
    world.until(0, |_| world.ask(0, &["status"]).contains("transactions are shared"));

    world.register("old", r#"{ "version": "0.1.0" }"#);

    world.until(0, |_| world.ask(0, &["status"]).contains("out of step: a switch aborts transactions"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_new_route_aborts_no_open_transaction() {
    let Some(world) = fleet_with("transactions over a change of routes", ONE_LOG).await else { return };
    world.secondary.create_topic("new", 1, 3, &[]).expect("a topic");
    let routed = format!("{ONE_LOG}\n    routes: [{{ topics: 'new*', chain: [secondary] }}]");
    let mut application = Application::start(&world);

    for (from, to) in [(ONE_LOG, &*routed), ("new*", "ne*")] {
        application.0.iter_mut().for_each(|writer| assert_eq!(writer.send(TOPIC, "before"), 0));
        (0..3).for_each(|number| drop(world.reload_with(number, from, to)));
        (0..3).for_each(|number| drop(world.until_agreed(number)));

        for writer in &mut application.0 {
            writer.transact("after", true);
            assert_eq!([writer.send("new", "there"), writer.end(true)], [0, 0], "{:?}", writer.version);
        }
        application.1.extend(["before", "before", "after", "after"].map(String::from));
    }

    application.check(&world);
}
