//! The group with which a vendor watches its own cluster. It appears in ListGroups and DescribeGroups, with one member.

use super::Call;
use crate::{client::consumer::protocol::encode_assignment, dialect::Canary, world::Coordinated};
use bytes::Bytes;
use pointsman_wire::{Struct, Value};

const DESCRIBE_GROUPS: i16 = 15;
const LIST_GROUPS: i16 = 16;

/// Adds the group to an answer of its coordinator.
pub(super) fn add(call: &Call<'_>, answer: &mut Struct) {
    let world = call.shared.lock();
    let Some(Canary { group, topic }) = world.spec.dialect.admin().canary else { return };
    if world.serves(call.broker, Coordinated::Groups, group, false).is_err() {
        return;
    }
    let head =
        Struct::new().with("GroupId", group).with("ProtocolType", "consumer").with("GroupState", "Stable");
    let passes = |filter: &str, own: &str| {
        let wanted = call.request.array(filter);
        wanted.is_empty() || wanted.iter().filter_map(Value::as_str).any(|of| of.eq_ignore_ascii_case(own))
    };
    if call.key == LIST_GROUPS && passes("StatesFilter", "Stable") && passes("TypesFilter", "classic") {
        if let Some(groups) = answer.array_mut("Groups") {
            groups.push(Value::Struct(head.with("GroupType", "classic")));
        }
    } else if call.key == DESCRIBE_GROUPS
        && let Some(entry) = answer.structs_mut("Groups").find(|entry| entry.str("GroupId") == group)
    {
        let member = Struct::new()
            .with("MemberId", "canary-1")
            .with("ClientId", "canary")
            .with("ClientHost", "/127.0.0.1")
            .with("MemberMetadata", Bytes::new())
            .with("MemberAssignment", encode_assignment(&[(topic.to_owned(), vec![0])].into()));
        *entry = head.with("ProtocolData", "range").with("Members", vec![member]);
    }
}
