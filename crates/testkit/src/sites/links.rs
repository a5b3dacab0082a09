//! The state of all links, and who reaches what over them.

use super::{Cut, Failure, Node, Nodes, Site};
use std::{collections::BTreeMap, time::Duration};

/// A link with a longer delay counts as failed.
pub(super) const SLOWEST_WORKING: Duration = Duration::from_millis(50);

/// The directions that have failed, by their sender and receiver. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Links(BTreeMap<(Node, Node), Failure>);

impl Links {
    /// Adds a cut. It replaces an earlier failure of the same direction.
    pub fn cut(&mut self, cut: Cut) {
        let pairs = cut.from.iter().flat_map(|from| cut.to.iter().map(move |to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| from.talks_to(*to)) {
            self.0.insert((from, to), cut.failure);
            if !cut.is_one_way {
                self.0.insert((to, from), cut.failure);
            }
        }
    }

    /// The same links with a node that is down, which nobody reaches.
    pub fn without(mut self, node: Node) -> Self {
        let down = Nodes::of(&[node]);
        self.cut(Cut { failure: Failure::Reset, ..Cut::between(down.others(), down) });
        self
    }

    /// Each direction that has failed: its sender, its receiver, and how.
    pub fn failures(&self) -> impl Iterator<Item = (Node, Node, Failure)> {
        self.0.iter().map(|(&(from, to), &failure)| (from, to, failure))
    }

    /// Whether connections that `from` opens to `to` work.
    pub fn reaches(&self, from: Node, to: Node) -> bool {
        let carries = |failure: Option<&Failure>| match failure {
            None => true,
            Some(Failure::Delay(delay)) => *delay <= SLOWEST_WORKING,
            Some(Failure::Silence | Failure::Reset) => false,
        };
        let back = self.0.get(&(to, from)).filter(|failure| **failure != Failure::Reset);
        carries(self.0.get(&(from, to))) && carries(back)
    }

    /// Whether such connections carry anything, however slowly.
    pub fn may_reach(&self, from: Node, to: Node) -> bool {
        let is_blocked = matches!(self.0.get(&(from, to)), Some(Failure::Silence | Failure::Reset));
        !is_blocked && self.0.get(&(to, from)) != Some(&Failure::Silence)
    }

    /// Whether a member of etcd reaches its leader, whichever member that is.
    pub fn has_quorum(&self, member: Site) -> bool {
        let are_linked = |one, other| {
            self.reaches(Node::Etcd(one), Node::Etcd(other))
                && self.reaches(Node::Etcd(other), Node::Etcd(one))
        };
        let is_apart = |site| {
            Site::ALL
                .into_iter()
                .all(|other| other == site || !self.may_reach(Node::Etcd(site), Node::Etcd(other)))
        };
        let others = Vec::from_iter(Site::ALL.into_iter().filter(|other| *other != member));
        others.iter().any(|other| are_linked(member, *other))
            && others.iter().all(|other| are_linked(member, *other) || is_apart(*other))
    }

    /// Whether an instance reaches a member of etcd that has quorum.
    pub fn has_etcd(&self, instance: Site) -> bool {
        let serves =
            |member| self.reaches(Node::Instance(instance), Node::Etcd(member)) && self.has_quorum(member);
        Site::ALL.into_iter().any(serves)
    }

    /// The instances that reach etcd and a cluster. It is empty unless they are a majority.
    pub fn majority(&self, cluster: Site) -> Vec<Site> {
        let can_serve =
            |site: &Site| self.has_etcd(*site) && self.reaches(Node::Instance(*site), Node::Cluster(cluster));
        let instances = Vec::from_iter(Site::ALL.into_iter().filter(can_serve));
        if 2 * instances.len() > Site::ALL.len() { instances } else { Vec::new() }
    }

    /// Whether no instance can reach a majority of etcd, and all else works. Peers then keep each other serving.
    pub fn lacks_only_etcd(&self) -> bool {
        let is_of_etcd =
            |(from, to): &(Node, Node)| matches!((from, to), (Node::Etcd(_), _) | (_, Node::Etcd(_)));
        let may_have_quorum = |member| {
            let mut others = Nodes::ETCD.iter().filter(|other| *other != member);
            others.any(|other| self.may_reach(member, other) || self.may_reach(other, member))
        };
        let may_serve = |member| {
            may_have_quorum(member)
                && Nodes::INSTANCES.iter().any(|instance| self.may_reach(instance, member))
        };
        self.0.keys().all(is_of_etcd) && !Nodes::ETCD.iter().any(may_serve)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Site::{A, B, C};

    fn after(cuts: &[Cut]) -> Links {
        let mut links = Links::default();
        cuts.iter().for_each(|cut| links.cut(*cut));
        links
    }

    fn between(one: Node, other: Node) -> Cut {
        Cut::between(Nodes::of(&[one]), Nodes::of(&[other]))
    }

    #[test]
    fn silence_in_one_direction_stops_connections_of_both_and_a_reset_only_those_of_its_sender() {
        let (one, other) = (Node::Instance(A), Node::Instance(B));
        let reach = |failure| {
            let links = after(&[Cut { is_one_way: true, failure, ..between(one, other) }]);
            [links.reaches(one, other), links.reaches(other, one), links.may_reach(one, other)]
        };

        assert_eq!(reach(Failure::Silence), [false, false, false]);
        assert_eq!(reach(Failure::Reset), [false, true, false]);
        assert_eq!(reach(Failure::Delay(SLOWEST_WORKING)), [true, true, true]);
        assert_eq!(reach(Failure::Delay(SLOWEST_WORKING * 2)), [false, false, true]);
    }

    #[test]
    fn an_isolated_site_leaves_a_majority_with_the_other_cluster() {
        let links = after(&[Cut::between(Nodes::site(A), Nodes::site(A).others())]);

        assert_eq!([links.majority(A), links.majority(B)], [vec![], vec![B, C]]);
        assert!(!links.has_etcd(A) && !links.lacks_only_etcd());
    }

    #[test]
    fn only_the_middle_of_a_row_of_members_surely_has_a_leader() {
        let links = after(&[between(Node::Etcd(A), Node::Etcd(B))]);

        assert_eq!(Site::ALL.map(|member| links.has_quorum(member)), [false, false, true]);
        assert_eq!(links.majority(A), Site::ALL);
    }

    #[test]
    fn the_loss_of_etcd_alone_is_told_from_a_wider_one() {
        let etcd = Cut::between(Nodes::ETCD, Nodes::ETCD);

        assert!(after(&[etcd]).lacks_only_etcd());
        assert!(!after(&[etcd, between(Node::Instance(A), Node::Instance(B))]).lacks_only_etcd());
        assert!(!Links::default().lacks_only_etcd());
    }

    #[test]
    fn a_cut_follows_the_active_cluster() {
        let cut = between(Node::Instance(C), Node::Cluster(B));

        assert_eq!(cut.for_active(A), cut);
        assert_eq!(cut.for_active(B), between(Node::Instance(C), Node::Cluster(A)));
    }
}
