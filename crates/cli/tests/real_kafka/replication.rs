//! Short forms of `cargo xtask drill replication` and `cargo xtask drill synchronous`.

use super::{BINARY, ONE_AT_A_TIME};
use pointsman_testkit::{
    drill::replication::{self, synchronous},
    skip::kafka_or_skip,
};
use std::sync::PoisonError;

#[test]
#[ignore = "needs Apache Kafka"]
fn the_copy_survives_kills_and_the_loss_of_the_primary() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    if kafka_or_skip("the_copy_survives_kills_and_the_loss_of_the_primary").is_none() {
        return;
    }
    let args = "--checks kills,loss --kills 3 --clients java --binary";
    let args: Vec<String> = args.split(' ').chain([BINARY]).map(str::to_owned).collect();
    replication::run(&replication::Options::parse(&args).expect("valid options")).expect("the drill passes");
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_destroyed_cluster_takes_no_acknowledged_record_with_it() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    if kafka_or_skip("a_destroyed_cluster_takes_no_acknowledged_record_with_it").is_none() {
        return;
    }
    let args = "--checks loss --rounds 1 --clients java,librdkafka --binary";
    let args: Vec<String> = args.split(' ').chain([BINARY]).map(str::to_owned).collect();
    synchronous::run(&synchronous::Options::parse(&args).expect("valid options")).expect("the drill passes");
}
