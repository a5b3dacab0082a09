//! Short forms of `cargo xtask drill replication` and `cargo xtask drill synchronous`, alone and in a fleet with peers.

use super::drill_or_skip;
use pointsman_testkit::{
    clients::{ClientKind, install},
    drill::replication::{self, synchronous},
    tools,
};

const KILLS_AND_LOSS: &str = "--checks kills,loss --kills 3 --clients java";
const ONE_LOSS: &str = "--checks loss --rounds 1 --clients java,librdkafka";

fn asynchronous(args: &[String]) -> Result<(), String> {
    replication::run(&replication::Options::parse(args)?)
}

fn synchronous(args: &[String]) -> Result<(), String> {
    synchronous::run(&synchronous::Options::parse(args)?)
}

#[test]
#[ignore = "needs Apache Kafka"]
fn the_copy_survives_kills_and_the_loss_of_the_primary() {
    drill_or_skip("kills and a loss", || Ok(()), asynchronous, KILLS_AND_LOSS);
}

#[test]
#[ignore = "needs Apache Kafka and etcd"]
fn the_copy_of_a_fleet_survives_kills_and_the_loss_of_the_primary() {
    drill_or_skip(
        "kills and a loss in a fleet",
        tools::etcd,
        asynchronous,
        &format!("{KILLS_AND_LOSS} --fleet"),
    );
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_destroyed_cluster_takes_no_acknowledged_record_with_it() {
    drill_or_skip("a synchronous loss", || install(ClientKind::Librdkafka), synchronous, ONE_LOSS);
}

#[test]
#[ignore = "needs Apache Kafka and etcd"]
fn a_fleet_loses_no_acknowledged_record_with_a_destroyed_cluster() {
    let tools = || tools::etcd().and(install(ClientKind::Librdkafka));
    drill_or_skip("a synchronous loss in a fleet", tools, synchronous, &format!("{ONE_LOSS} --fleet"));
}
