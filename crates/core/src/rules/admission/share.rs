//! ShareFetch and ShareAcknowledge (KIP-932).

use super::{
    Guard, Ruling,
    echo::{Echo, PARTITIONS, TOPICS},
};
use crate::{
    access::acl::{
        Operation::Read,
        Resource::{Group, Topic},
    },
    support::error,
};
use pointsman_wire::value::Struct;

const READ: Echo = Echo { answered: "Responses", within: Some(&PARTITIONS), ..TOPICS };

/// For who may read the group; the session gets only the topics that he may read.
pub(super) fn read(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    if !guard.may(Read, Group, request.str("GroupId")) {
        return Ruling::refused(error::GROUP_AUTHORIZATION_FAILED);
    }
    let (refused, _) = READ.take(request, |topic| {
        let Some(name) = guard.topic_of(topic.as_struct()?, "") else { return Some(error::UNKNOWN_TOPIC_ID) };
        (!guard.may(Read, Topic, &name)).then_some(error::TOPIC_AUTHORIZATION_FAILED)
    });
    // What is left may be nothing, and is still a request of the session.
    Ruling::parts("Responses", refused, true)
}
