//! A member id whose response is lost delays the second join of a member only for a short time.

use super::{
    JOIN_GROUP, MEMBER_ID_REQUIRED, UNKNOWN_MEMBER_ID, exchange, franz_go, given, join, subscribed,
    subscription,
};
use crate::harness::Rig;
use pointsman_wire::value::Struct;

const INVALID_SESSION_TIMEOUT: i16 = 26;

fn with_session(id: &str, claims: bool) -> Struct {
    join(id, claims).with("SessionTimeoutMs", 45_000)
}

fn switched() -> Rig {
    let mut rig = franz_go();
    rig.switch();
    rig
}

#[test]
fn only_the_request_for_an_id_has_a_short_session_timeout() {
    let mut rig = switched();

    let timeouts =
        [("", true, MEMBER_ID_REQUIRED), ("new", true, 0), ("new", false, 0)].map(|(id, claims, code)| {
            let sent = exchange(&mut rig, JOIN_GROUP, &with_session(id, claims), &given("new", code));
            sent.body.i32("SessionTimeoutMs")
        });

    assert_eq!(timeouts, [6_000, 45_000, 45_000]);
}

#[test]
fn members_that_join_at_once_or_only_once_keep_their_session_timeout() {
    for (case, api, request, expected) in [
        ("static", JOIN_GROUP, with_session("", true).with("GroupInstanceId", "instance"), 45_000),
        ("before KIP-394", (JOIN_GROUP.0, 3), with_session("", true), 45_000),
        ("no claims", JOIN_GROUP, with_session("", false), 45_000),
        ("shorter", JOIN_GROUP, join("", true).with("SessionTimeoutMs", 1_000), 1_000),
    ] {
        let sent = exchange(&mut switched(), api, &request, &given("new", 0));
        assert_eq!(sent.body.i32("SessionTimeoutMs"), expected, "{case}");
    }
}

#[test]
fn a_cluster_that_refuses_the_short_timeout_is_asked_with_that_of_the_client() {
    let (mut rig, refused) = (switched(), given("", INVALID_SESSION_TIMEOUT));
    rig.ask(JOIN_GROUP.0, JOIN_GROUP.1, &with_session("", true));
    let sent = rig.sent_one();

    rig.answer(&sent, &refused);

    assert_eq!(rig.reply().i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    // The refusal of its own timeout reaches the client.
    let again = exchange(&mut rig, JOIN_GROUP, &with_session("", true), &refused);
    assert_eq!(again.body.i32("SessionTimeoutMs"), 45_000);
    assert_ne!(subscribed(&again), subscription(true));
}
