//! A short form of `cargo xtask drill replication`.

use super::{BINARY, ONE_AT_A_TIME};
use pointsman_testkit::{drill::replication, skip::kafka_or_skip};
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
