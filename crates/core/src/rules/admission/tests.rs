//! Every api that is offered has its check, and every refusal can be written.

use super::{
    table::{check, judge},
    *,
};
use crate::{
    access::acl::{AclsCell, Rights},
    rules,
    snapshot::topic_ids::TopicIds,
    support::error,
};
use pointsman_wire::{sample::sample, tables, value::Pieces};
use std::sync::Arc;

#[test]
fn every_offered_api_is_known_here() {
    let unknown: Vec<i16> = rules::ours().apis.into_keys().filter(|key| check(*key).is_none()).collect();
    assert!(unknown.is_empty(), "nobody may use {unknown:?}");
}

/// In every version: a field that an answer lacks would be a refusal that says nothing.
#[test]
fn a_refusal_says_so_in_every_version() {
    for (key, (min, max)) in rules::ours().apis {
        for version in min..=max {
            let message = tables::request(key, version).expect("offered");
            let mut body = sample(message, version, &mut |_, _| None);
            let (rights, ids) = (Arc::new(Rights::default()), Arc::new(TopicIds::new("main", [])));
            let mut guard = Guard::new(Arc::<AclsCell>::default(), rights, Arc::default(), ids);
            let Ruling::Answer(answer) = judge(key, version, &mut body, &mut guard) else { continue };
            if key == 35 && version < 3 {
                // Brokers show no directories then, and say nothing either.
                continue;
            }
            let response = tables::response(key, version).expect("offered");
            let bytes = Pieces::new(response, version).whole(&answer).expect("can be written");
            let refusals = [
                error::TOPIC_AUTHORIZATION_FAILED,
                error::GROUP_AUTHORIZATION_FAILED,
                error::CLUSTER_AUTHORIZATION_FAILED,
                error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            ];
            let refusals = refusals
                .iter()
                .chain(&[error::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, error::UNKNOWN_TOPIC_ID]);
            let mut codes = refusals.map(|code| code.to_be_bytes());
            assert!(
                codes.any(|code| bytes.windows(2).any(|at| at == code)),
                "{} version {version}: {answer:?}",
                message.name
            );
        }
    }
}
