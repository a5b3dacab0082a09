//! Reads from followers. Broker 2 is the leader, and it prefers broker 3.

use super::*;
use crate::bodies::{each, fetch, of};
use pointsman_core::limits::{FOLLOWER_AGE, FOLLOWER_PAUSE};

const KEYS: &str = "near_reads: true, zones: { near: [10.0.0.0/8] }";

impl Governed {
    fn redirect(&mut self, to: i32) {
        let request = fetch(ORDERS).with("SessionEpoch", 0);
        let (_, response) = self.fetch_with(&request, 100, ("PreferredReadReplica", to));
        assert_eq!(each(1, &response, "PreferredReadReplica"), [of("orders", 1, -1)]);
    }

    /// The broker and the rack of the next Fetch of a client with this rack.
    fn source(&mut self, rack: &str) -> String {
        let (asked, _) = self.fetch(&fetch(ORDERS).with("SessionEpoch", 0).with("RackId", rack), 100);
        format!("{} {}", asked[0].node, asked[0].body.str("RackId"))
    }
}

#[test]
fn the_preferred_replica_is_followed_until_it_expires() {
    each_way(KEYS, |mut client| {
        let in_session = |places| fetch(places).with("SessionId", 77).with("SessionEpoch", 1);
        assert_eq!(client.source(""), "2 near");
        client.redirect(3);
        assert_eq!(client.fetch(&in_session(&[]), 100).1.i16("ErrorCode"), 70);
        assert_eq!(client.source(""), "3 near");
        assert_eq!(client.fetch(&in_session(ORDERS), 100).0[0].node, 3);
        client.wait(FOLLOWER_AGE);
        assert_eq!(client.source("own"), "2 own");
        client.redirect(3);
        client.configure("");
        assert_eq!(client.source("own"), "2 ---");
    });
}

#[test]
fn only_the_leader_may_say_that_an_offset_is_out_of_range() {
    each_way(KEYS, |mut client| {
        client.redirect(3);
        let reported =
            [(); 2].map(|()| codes(1, &client.fetch_with(&fetch(ORDERS), 100, ("ErrorCode", 1)).1)[0]);
        assert_eq!(reported, [6, 1]);
    });
}

#[test]
fn a_lost_or_unknown_follower_leads_back_to_the_leader_for_a_while() {
    each_way(KEYS, |mut client| {
        client.redirect(3);
        client.rig.ask(1, 12, &fetch(ORDERS));
        let follower = client.rig.sent_one().to;
        client.rig.fail_at(follower, 0);
        assert_eq!(codes(1, &client.rig.reply()), [6]);
        assert_eq!(client.source(""), "2 ");
        client.wait(FOLLOWER_PAUSE);
        assert_eq!(client.source(""), "2 near");
        client.redirect(9);
        assert_eq!(client.source(""), "2 ");
    });
}

#[test]
fn followers_of_the_former_cluster_are_forgotten_at_a_switch() {
    let mut client = Governed::new(KEYS);
    client.redirect(3);
    client.rig.switch();
    assert_eq!(client.source(""), "1 near");
}
