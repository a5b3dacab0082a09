//! Several chains behind one address. The clusters have brokers with the same node ids, and each has a topic that no route leads to.
//!
//! | chain | cluster | topics | without a route there |
//! | --- | --- | --- | --- |
//! | 0 | `c1` | `apples`: 1, 2; `app-x`: 3 | `bananas` |
//! | 1 | `c2` | `apricots`: 1, 2 | `apples`, `cherries` |
//! | 2 | `c3` | `bananas`: 1 | |

mod acls;
mod admin;
mod coordinator;
mod groups;
mod links;
mod lists;
mod members;
mod metadata;
mod partitions;
mod rerouting;
mod rights;
mod samples;
mod share;
pub(crate) mod standbys;
mod switches;
mod transactions;
mod zones;

use crate::harness::{Rig, Sent, cluster, topic};
use pointsman_core::{
    cluster::{Cluster, topology::Topic},
    routes::{ChainIndex, Routes, TopicPattern},
};
use std::sync::Arc;

/// Slots for three brokers of three clusters.
const SLOTS: u16 = 9;

fn c1() -> Vec<Topic> {
    vec![topic("apples", 0xa1, &[1, 2], 3), topic("app-x", 0xa2, &[3], 3), topic("bananas", 0xa3, &[1], 3)]
}

fn c2() -> Vec<Topic> {
    vec![
        topic("apricots", 0xb1, &[1, 2], 5),
        topic("apples", 0xb2, &[3, 3], 5),
        topic("cherries", 0xb3, &[1], 5),
    ]
}

fn c3() -> Vec<Topic> {
    vec![topic("bananas", 0xc1, &[1], 7)]
}

pub(crate) fn routes(patterns: &[(&str, usize)]) -> Routes {
    let route = |(pattern, chain): &(&str, usize)| {
        (pattern.parse::<TopicPattern>().expect("a pattern"), ChainIndex(*chain))
    };
    Routes::new(patterns.iter().map(route))
}

fn clusters() -> [Arc<Cluster>; 3] {
    [cluster("c1", Some(c1())), cluster("c2", Some(c2())), cluster("c3", Some(c3()))]
}

/// `app*` is on `c1`, other `a*` on `c2`, `b*` on `c3`, and everything else nowhere.
pub(crate) fn mesh() -> Rig {
    Rig::mesh(&clusters(), routes(&[("app*", 0), ("a*", 1), ("b*", 2)]), SLOTS)
}

/// (chain, node) of each request, in order.
fn places(sent: &[Sent]) -> Vec<(u32, i32)> {
    sent.iter().map(|sent| (sent.to.chain, sent.node)).collect()
}

#[test]
fn a_session_notices_a_new_topology_of_each_chain_and_of_no_other_cluster() {
    let mut rig = mesh();
    for chain in &rig.view.clone().chains {
        cluster("unused", None).topology.start_over("new".into());
        assert!(!rig.session.topology_moved());

        chain.clusters[0].topology.start_over("new".into());

        assert_eq!([rig.session.topology_moved(), rig.session.topology_moved()], [true; 2]);
        rig.tick();
    }
}
