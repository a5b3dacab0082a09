//! Before a planned switch the old cluster answers the produces in flight.

use crate::{
    bodies::{errors, fetch, good, produce},
    harness::Rig,
};
use pointsman_core::session::Output;
use std::sync::Arc;

const ONE: &[(&str, &[i32])] = &[("orders", &[0])];

#[test]
fn produces_in_flight_are_answered_and_no_other_request_begins() {
    // given a produce, and a fetch behind it that may wait for long
    let mut rig = Rig::new();
    rig.ask(0, 9, &produce(ONE, -1, None));
    let written = rig.sent_one();
    rig.ask(1, 12, &fetch(ONE));
    rig.sent();

    // when
    let mut settling = rig.seen(rig.view.home().active.clone(), true);
    settling.chains[0].settling = true;
    let mut out = Output::default();
    rig.session.adopt(Arc::new(settling), rig.now, &mut out);

    // then
    assert!(!rig.session.accepts() && !rig.session.is_settled());
    assert!(out.replies.is_empty() && out.drop_links.is_empty() && out.close.is_none());
    rig.answer(&written, &good(&written));
    assert_eq!(errors(0, &rig.reply())[0].2, 0, "the old cluster's own answer");
    assert!(rig.session.is_settled(), "the fetch does not count");
    assert!(!rig.session.accepts(), "the switch is still to come");
    rig.fence();
    rig.switch();
    assert!(rig.session.accepts());
}

#[test]
fn a_produce_that_a_fence_has_cut_is_refused_when_the_same_term_goes_on() {
    let mut rig = Rig::new();
    let before = rig.seen(rig.view.home().active.clone(), false);
    rig.ask(0, 9, &produce(ONE, -1, None));
    rig.sent_one();
    rig.fence();

    let mut out = Output::default();
    rig.session.adopt(Arc::new(before), rig.now, &mut out);

    assert!(!out.replies.is_empty() && out.close.is_none());
    assert_eq!(rig.session.in_flight(), 0);
}
