//! Routes and chains change under a connection.

use super::{mesh, places, routes};
use crate::{
    bodies::{code, errors, good, produce},
    harness::{Rig, Sent},
};
use pointsman_core::snapshot::{Chain, ChainIndex};

fn send(rig: &mut Rig, topic: &str, acks: i16) -> Sent {
    rig.ask(0, 9, &produce(&[(topic, &[0])], acks, None));
    rig.sent_one()
}

fn acknowledge(rig: &mut Rig, topic: &str, sent: &Sent) {
    rig.answer(sent, &good(sent));
    assert_eq!(errors(0, &rig.reply()), [code(topic, 0, 0)]);
    assert!(rig.close.is_none(), "{:?}", rig.close);
}

#[test]
fn a_request_in_flight_is_answered_when_a_chain_is_added_and_an_idle_one_is_removed() {
    let mut rig = mesh();
    let (idle, sent) = (send(&mut rig, "bananas", 0), send(&mut rig, "apricots", 1));
    let mut chains = rig.view.chains.clone();
    chains.insert(2, Chain::default());

    rig.adopt_mesh(chains, Some(routes(&[("a*", 1), ("b*", 3)]).into()));

    acknowledge(&mut rig, "apricots", &sent);
    assert_eq!(rig.ended, [idle.to]);
    assert_eq!(places(&[send(&mut rig, "bananas", 1)]), [(3, 1)]);
}

#[test]
fn a_producer_keeps_its_broker_when_the_last_route_goes_and_the_first_one_comes() {
    let mut rig = mesh();
    let (first, routes) = (send(&mut rig, "apples", 0), rig.view.routes.clone());

    for routes in [None, routes] {
        rig.change_routes(routes);

        let sent = send(&mut rig, "apples", 1);
        acknowledge(&mut rig, "apples", &sent);
        assert!(sent.to == first.to && rig.ended.is_empty());
    }
}

#[test]
fn a_fence_that_comes_with_the_first_route_ends_the_link_to_the_old_cluster() {
    let mut rig = mesh();
    let (mut chains, routes) = (rig.view.chains.clone(), rig.view.routes.clone());
    rig.change_routes(None);
    let sent = send(&mut rig, "apples", 0);
    (chains[0].active, chains[0].switching) = (None, true);

    rig.adopt_mesh(chains, routes);

    assert_eq!(rig.ended, [sent.to]);
}

#[test]
fn a_connection_ends_if_its_request_would_lose_its_chain() {
    let changes: [fn(&mut Rig); 3] = [
        |rig| rig.change_routes(None),
        |rig| rig.change_chain(1, |chain| *chain = Chain::default()),
        |rig| {
            let mut next = routes(&[("a*", 0)]);
            next.moved = 7;
            rig.change_routes(Some(next.into()));
        },
    ];
    for change in changes {
        let mut rig = mesh();
        send(&mut rig, "apricots", 1);

        change(&mut rig);

        assert!(rig.close.is_some());
    }
}

#[test]
fn no_request_is_routed_while_all_chains_settle() {
    let mut rig = mesh();
    for number in 0..3 {
        assert!(rig.session.accepts());
        rig.change_chain(number, |chain| chain.settling = true);
    }
    assert!(!rig.session.accepts());
}

#[test]
fn undecided_routes_serve_only_what_neither_leads_elsewhere() {
    let (old, mut new) = (routes(&[("a*", 0), ("b*", 1)]), routes(&[("apr*", 2), ("a*", 0), ("c*", 2)]));

    let common = old.clone().common_with(new.clone()).expect("the same rules");

    let chains = ["apples", "apricots", "bananas", "cherries"].map(|topic| Some(common.chain_of(topic)?.0));
    assert_eq!(chains, [Some(0), None, Some(1), None]);
    new.groups.0.push(("g*".parse().expect("a pattern"), ChainIndex(2)));
    assert!(old.common_with(new).is_none());
}
