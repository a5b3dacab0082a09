//! Every version of every API, with all fields filled or null, gets one response that its client can decode.

use super::groups::group;
use crate::harness::Rig;
use pointsman_core::{limits, observe::metrics::CloseReason, rules};
use pointsman_wire::{
    ApiKey,
    sample::sample,
    schema::{Entity, Message, Type},
    value::{Struct, Value},
};

/// Topics of several chains, and one without a route, in turn.
fn filled(rig: &Rig, message: &'static Message, version: i16, variant: usize, code: i16) -> Struct {
    let mut topics = ["apples", "apricots", "bananas", "cherries"].into_iter().cycle().skip(variant);
    sample(message, version, &mut |_, field| match (field.entity, &field.ty, field.name) {
        _ if variant == 3 && field.nullable.contains(version) => Some(Value::Null),
        (Entity::TopicName, Type::String, _) => topics.next().map(Value::from),
        (Entity::TopicName, ..) => Some(Value::Array(topics.by_ref().take(2).map(Value::from).collect())),
        (Entity::TopicId, Type::Uuid, _) => {
            topics.next().map(|name| rig.virtual_id(name).into_bytes().into())
        }
        (Entity::GroupId, Type::String, _) => Some("g".into()),
        (Entity::GroupId, ..) => Some(vec![Value::from("g")].into()),
        (.., "ErrorCode") => Some(code.into()),
        (.., "MemberEpoch" | "ShareSessionEpoch" | "SessionId") => Some(0.into()),
        (.., "AcknowledgementBatches") => Some(Value::Array(Vec::new())),
        _ => None,
    })
}

#[test]
fn every_request_is_answered_whatever_the_clusters_say() {
    let mut faults = Vec::new();
    // Logins never reach a chain.
    for (key, (oldest, newest)) in rules::ours().apis.into_iter().filter(|(key, _)| ![17, 36].contains(key)) {
        for (version, variant) in
            (oldest..=newest).flat_map(|version| (0..4).map(move |variant| (version, variant)))
        {
            let mut rig = group();
            if variant == 1 {
                rig.change_chain(1, |chain| chain.active = None);
            }
            let request = filled(&rig, ApiKey(key).request(version).expect("offered"), version, variant, 0);
            rig.ask(key, version, &request);
            for _round in 0..8 {
                for sent in rig.sent() {
                    let message = ApiKey(sent.key).response(sent.version).expect("offered");
                    rig.answer(
                        &sent,
                        &filled(&rig, message, sent.version, variant, if variant == 2 { 16 } else { 0 }),
                    );
                }
                rig.wait(limits::LOOKUP_WAIT);
            }
            let has_no_cluster = variant == 1
                && rig.close.as_ref().is_some_and(|close| close.reason == CloseReason::NoCluster);
            if rig.replies().len() != 1 && !has_no_cluster {
                faults.push(format!("api {key} version {version} variant {variant}: {:?}", rig.close));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
