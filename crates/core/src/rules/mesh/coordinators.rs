//! Requests that one coordinator serves: those of classic groups and Streams groups, whose members are on the group's home chain.

#![expect(clippy::needless_pass_by_value, reason = "the table has one type of functions")]

use super::{Answers, Asked, Next, Then, renewal, transactions};
use crate::{
    groups::members::{Join, Place},
    rules::{Side, admission, k10_find_coordinator},
    support::error,
};
use pointsman_wire::value::{Struct, Value};

/// Any slot serves any group or transaction, so any chain can name one. The chain that has the first key saves a lookup later.
pub(super) fn find(asked: &Asked, request: Struct) -> Next {
    let key = request.array("CoordinatorKeys").first().and_then(Value::as_str).unwrap_or(request.str("Key"));
    let own = match request.int("KeyType") {
        k10_find_coordinator::TRANSACTION => transactions::of_producer(asked, Some(key)),
        _ => asked.home_of(key),
    };
    Next::Pass(asked.virtual_cluster.live_or_other(own))
}

pub(super) fn at_home(asked: &Asked, request: Struct) -> Next {
    Next::Pass(asked.home_of(request.str("GroupId")))
}

/// A classic member waits while the group has members of another protocol: two coordinators would assign the same partitions.
pub(super) fn join(asked: &Asked, request: Struct) -> Next {
    if asked.state().members.has_live_member(request.str("GroupId"), asked.now) {
        return Next::Answer(Struct::new().with("ErrorCode", error::COORDINATOR_LOAD_IN_PROGRESS));
    }
    at_home(asked, request)
}

/// The Heartbeat of a classic member. One that did not join through this process is noted now: its coordinator knows nothing of other
/// chains, so only Pointsman can make it rejoin when one of them switches.
pub(super) fn heartbeat(asked: &Asked, request: Struct) -> Next {
    let [group, member] = ["GroupId", "MemberId"].map(|name| request.str(name).to_owned());
    let home = asked.home_of(&group);
    let chain = asked.virtual_cluster.chain(home);
    let unknown_in = chain
        .serving(Side::Consume)
        .filter(|term| chain.members.place(&term.cluster.name, &group, &member) == Place::Unknown)
        .cloned();
    if !asked.state().idle_offsets.note_heartbeat(&group, asked.now) && unknown_in.is_none() {
        return Next::Pass(home);
    }
    let (calls, asked) = (vec![asked.call(home, request)], asked.clone());
    let then = move |answers: Answers| match answers.into_iter().flatten().next() {
        Some(accepted) if accepted.int("ErrorCode") == 0 => {
            if let Some(term) = unknown_in {
                asked.virtual_cluster.chain(home).members.joined(
                    &term.cluster.name,
                    &group,
                    &member,
                    term.since,
                    Join::WithId,
                );
            }
            renewal::before(accepted, asked, group)
        }
        refused => {
            Next::Answer(refused.unwrap_or_else(|| Struct::new().with("ErrorCode", error::NOT_COORDINATOR)))
        }
    };
    Next::Ask(calls, Then::new(then))
}

/// The coordinator of a Streams group (KIP-1071) assigns tasks and creates internal topics, so all topics must be on its cluster.
pub(super) fn streams_heartbeat(asked: &Asked, request: Struct) -> Next {
    let home = asked.home_of(request.str("GroupId"));
    let parts =
        || request.nested("Topology").into_iter().flat_map(|topology| topology.structs("Subtopologies"));
    let problem = match parts().flat_map(admission::streams_topics).find(|topic| !asked.shows(home, topic)) {
        Some(topic) => format!(
            "topic {topic:.249} is not on the home chain of this group: add the group to `groups` of the route that has all its topics"
        ),
        None if parts().all(|part| part.array("SourceTopicRegex").is_empty()) => return Next::Pass(home),
        None => "a broker would match the pattern with the topics of one cluster: name the topics".into(),
    };
    let text = format!("{problem}, or set group.protocol=classic");
    Next::Answer(Struct::new().with("ErrorCode", error::INVALID_REQUEST).with("ErrorMessage", text))
}
