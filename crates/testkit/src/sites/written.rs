//! Scenes with a name. The simulator's cases and the drill `day` share them.

use super::{
    Change, Cut,
    Node::{Cluster, Instance},
    Nodes,
    Site::{A, B, C},
};
use std::time::Duration;

/// A [`Scene`](super::Scene) that is a constant.
pub type Written = &'static [(Change, Duration)];

const ACTIVE: Nodes = Nodes::of(&[Cluster(A)]);
const STANDBY: Nodes = Nodes::of(&[Cluster(B)]);
const HEAL: (Change, Duration) = (Change::Heal, Duration::from_secs(30));

/// The instance in C loses the standby, and later the active cluster is destroyed.
pub const ONE_LOSES_STANDBY: Written =
    &[cut(Nodes::of(&[Instance(C)]), STANDBY, 25), (Change::Destroy, Duration::from_secs(12)), HEAL];
/// The instance in C loses the active cluster.
pub const ONE_LOSES_ACTIVE: Written = &[cut(Nodes::of(&[Instance(C)]), ACTIVE, 30), HEAL];
/// All instances lose the active cluster.
pub const ALL_LOSE_ACTIVE: Written = &[cut(Nodes::INSTANCES, ACTIVE, 35), HEAL];
/// The instances in B and C lose the active cluster.
pub const TWO_LOSE_ACTIVE: Written = &[cut(Nodes::of(&[Instance(B), Instance(C)]), ACTIVE, 32), HEAL];
/// All instances lose the active cluster, and the one in A the standby too.
pub const ONE_LOSES_BOTH: Written =
    &[cut(Nodes::INSTANCES, ACTIVE, 0), cut(Nodes::of(&[Instance(A)]), STANDBY, 32), HEAL];
/// No packet reaches the site of the active cluster, but its own packets arrive.
pub const ACTIVE_SITE_IS_DEAF: Written = &[
    (
        Change::Cut(Cut { is_one_way: true, ..Cut::between(Nodes::site(A).others(), Nodes::site(A)) }),
        Duration::from_secs(20),
    ),
    HEAL,
];
/// The instances in B and C lose each other.
pub const PEERS_LOSE_EACH_OTHER: Written =
    &[cut(Nodes::of(&[Instance(B)]), Nodes::of(&[Instance(C)]), 14), HEAL];
/// All instances lose the standby.
pub const ALL_LOSE_STANDBY: Written =
    &[cut(Nodes::INSTANCES, STANDBY, 12), (Change::Heal, Duration::from_secs(35))];
/// All instances lose etcd.
pub const ALL_LOSE_ETCD: Written = &[cut(Nodes::INSTANCES, Nodes::ETCD, 35), HEAL];

/// Each with its name.
pub const ALL: [(&str, Written); 9] = [
    ("one-loses-standby", ONE_LOSES_STANDBY),
    ("one-loses-active", ONE_LOSES_ACTIVE),
    ("all-lose-active", ALL_LOSE_ACTIVE),
    ("two-lose-active", TWO_LOSE_ACTIVE),
    ("one-loses-both", ONE_LOSES_BOTH),
    ("active-site-is-deaf", ACTIVE_SITE_IS_DEAF),
    ("peers-lose-each-other", PEERS_LOSE_EACH_OTHER),
    ("all-lose-standby", ALL_LOSE_STANDBY),
    ("all-lose-etcd", ALL_LOSE_ETCD),
];

const fn cut(from: Nodes, to: Nodes, seconds: u64) -> (Change, Duration) {
    (Change::Cut(Cut::between(from, to)), Duration::from_secs(seconds))
}
