//! Spans that are dropped because all clusters of their chain have deleted their records.

use super::{
    chains::{CHAINS, Chains},
    readers::{Entry, Reader, starts},
};
use crate::mesh::{
    migration::{dropped::ALL_DROPPED, expire, shows},
    support::ground::PARTITIONS,
};

/// Deletes the records of each partition before an offset of the cluster.
fn expire_on(chains: &Chains, cluster: &str, before: [i64; PARTITIONS]) {
    (0..).zip(before).for_each(|(partition, before)| expire(chains.cluster(cluster), partition, before));
}

#[track_caller]
fn assert_readable(chains: &Chains, expected: &[Entry]) {
    let mut reader = Reader::new(&chains.ground);
    reader.read(&chains.ground, expected);
    reader.got.assert_entries(expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_cluster_of_a_chain_keeps_its_span_while_it_has_a_record() {
    let mut chains = Chains::start().await;
    let on_standby = chains.write("a").await;
    chains.switch("old-standby");
    let on_active = chains.write("b").await;
    chains.migrate("new");
    let current = chains.write("c").await;

    expire_on(&chains, "old", [1, 2, 2]);
    expire_on(&chains, "old-standby", [2, 1, 2]);

    shows(&chains.ground, "migrate status", "with a dropped span: 3; with a span that is still read: 2");
    let left = vec![on_standby[PARTITIONS].clone(), on_active[PARTITIONS + 1].clone()];
    assert_readable(&chains, &[left, current].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_in_a_dropped_span_count_and_readers_do_not_need_its_chain() {
    let mut chains = Chains::start().await;
    let first = chains.write("a").await;
    chains.migrate("new");
    let deleted = chains.write("b").await;
    chains.switch("new-standby");
    let position = starts(&chains.write("c").await);
    chains.commit("before", &position);
    chains.run("migrate back orders");
    let last = chains.write("d").await;

    for cluster in CHAINS[1] {
        expire_on(&chains, cluster, [2; PARTITIONS]);
    }

    shows(&chains.ground, "migrate status", ALL_DROPPED);
    chains.commit("after", &position);
    assert_eq!(chains.positions("before"), position);
    assert_eq!(chains.positions("after"), position);
    chains.crash();
    for cluster in CHAINS[1] {
        chains.cluster(cluster).kill(0);
    }
    assert_eq!(chains.offsets_at(deleted[0].time), starts(&last));
    assert_readable(&chains, &[first, last].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_returns_to_a_chain_whose_spans_were_dropped() {
    let mut chains = Chains::start().await;
    chains.write("a").await;
    chains.switch("old-standby");
    chains.write("b").await;
    chains.migrate("new");
    let kept = chains.write("c").await;
    chains.delete_before(&starts(&kept));
    shows(&chains.ground, "migrate status", ALL_DROPPED);

    chains.run("migrate back orders");

    let mut all = [kept, chains.write("d").await].concat();
    chains.switch("old");
    all.extend(chains.write("e").await);
    assert_eq!(chains.offsets_at(-2), starts(&all));
    assert_readable(&chains, &all);
}
