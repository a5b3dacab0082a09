//! A short form of `cargo xtask drill day`.

use super::{BINARY, ONE_AT_A_TIME};
use pointsman_testkit::{drill::day, skip::kafka_or_skip};
use std::sync::PoisonError;

#[test]
#[ignore = "needs Apache Kafka"]
fn a_short_day_in_a_mesh_gives_no_wrong_result() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    if kafka_or_skip("a_short_day_in_a_mesh_gives_no_wrong_result").is_none() {
        return;
    }
    let args = "--setup mesh --clients java --length 25 --patience 180 \
                --events lose,return,switch,migrate,switch-b,restart,reset,grow --binary";
    let args: Vec<String> = args.split(' ').chain([BINARY]).map(str::to_owned).collect();
    day::run(&day::Options::parse(&args).expect("valid options")).expect("the day passes");
}
