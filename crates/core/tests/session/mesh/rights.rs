//! Logins and ACLs in a mesh: the rights of the client's principal apply on every chain.

use super::{mesh, metadata::names};
use crate::{
    authentication::{log_in, realm},
    bodies::{at, code, errors, good, metadata, newest, places, produce},
    harness::Rig,
};
use pointsman_core::access::auth::Mechanism;

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
/// Nothing is allowed to `User:*`, so a chain that does not know the principal refuses everything.
const ACLS: &str = "\
- { allow: 'User:alice', operations: [READ, WRITE], topic: apples }
- { allow: 'User:alice', operations: [READ, WRITE], topic: apricots }
- { allow: 'User:alice', operations: [READ], group: g }
- { allow: 'User:bob', operations: [READ, WRITE], topic: app-x }
- { allow: 'User:bob', operations: [READ, WRITE], topic: bananas }
";

/// The mesh with [`ACLS`], after the login of this user.
pub(super) fn logged_in(mut rig: Rig, user: &str) -> Rig {
    rig.secure_mesh(realm(), ACLS);
    let answer = log_in(&mut rig, Mechanism::Plain, user, "secret").expect("let in");
    assert_eq!(answer.i16("ErrorCode"), 0);
    rig
}

#[test]
fn a_produce_over_two_chains_sends_nothing_of_a_denied_topic() {
    for (allowed, chain, denied) in [("apples", 0, "bananas"), ("apricots", 1, "app-x")] {
        let mut rig = logged_in(mesh(), "alice");
        rig.ask(0, 9, &produce(&[(allowed, &[0]), (denied, &[0])], -1, None));
        let sent = rig.sent_one();
        assert_eq!((sent.to.chain, places(&sent)), (chain, vec![at(allowed, 0)]));
        rig.answer(&sent, &good(&sent));
        let expected = [code(allowed, 0, 0), code(denied, 0, TOPIC_AUTHORIZATION_FAILED)];
        assert_eq!(errors(0, &rig.reply()), expected);
        assert!(rig.sent().is_empty() && rig.close.is_none());
    }
}

#[test]
fn a_list_of_all_topics_hides_the_denied_ones_of_every_chain() {
    for version in [1, newest(3)] {
        let mut rig = logged_in(mesh(), "alice");
        rig.ask(3, version, &metadata());
        assert_eq!(names(&rig.reply()), ["apples", "apricots"]);
        // The snapshot keeps the encoded list for all clients.
        rig.reconnect();
        log_in(&mut rig, Mechanism::Plain, "bob", "secret").expect("let in");
        rig.ask(3, version, &metadata());
        assert_eq!(names(&rig.reply()), ["app-x", "bananas"]);
    }
}
