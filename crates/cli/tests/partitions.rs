//! A short form of `cargo xtask drill peers`.

use crate::support::BINARY;
use pointsman_testkit::drill::peers;

#[test]
#[ignore = "needs etcd, HAProxy and network namespaces"]
fn no_two_clusters_acknowledge_one_partition_in_a_divided_network() {
    let args = ["--parts", "partitions", "--episodes", "1", "--binary", BINARY].map(str::to_owned);
    peers::run(&peers::Options::parse(&args).expect("valid options")).expect("the drill passes");
}
