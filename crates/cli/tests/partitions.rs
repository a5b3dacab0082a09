//! A short form of `cargo xtask drill day --setup sites`.

use crate::support::BINARY;
use pointsman_testkit::{drill::day, skip::kafka_or_skip};

#[test]
#[ignore = "needs real brokers, etcd, HAProxy and network namespaces"]
fn a_short_day_on_three_sites_gives_no_wrong_result() {
    if kafka_or_skip("a day on three sites").is_none() {
        return;
    }
    let args = "--setup sites --clients java --length 10 --patience 180 \
                --events all-lose-etcd,switch+pause-instance,kill-leader";
    let args = Vec::from_iter(args.split(' ').chain(["--binary", BINARY]).map(str::to_owned));
    day::run(&day::Options::parse(&args).expect("valid options")).expect("the day passes");
}
