//! The OffsetCommit of a member whose coordinator is lost with its cluster. Its session has checked that it still owns its partitions.

use crate::{config::Replication, rules::Context, snapshot::OneLog, support::error};
use pointsman_wire::Struct;

/// Such a commit goes to the active cluster without its member.
#[derive(Debug, Clone, Copy)]
pub(super) struct Orphan {
    is_classic: bool,
}

impl Orphan {
    /// Takes the member out of the request; `None`: it is another commit.
    pub(super) fn begin(request: &mut Struct, one_log: &OneLog, cx: &Context<'_>) -> Option<Self> {
        let (members, group, id) = (&cx.chain.members, request.str("GroupId"), request.str("MemberId"));
        if id.is_empty() || one_log.is_whole() || cx.chain.replication != Replication::Asynchronous {
            return None;
        }
        let (cluster, _) = members.joined_on(&cx.active.cluster.name, group, id)?;
        one_log.named(&cluster).filter(|joined| !one_log.clusters.is_live(*joined))?;
        let is_classic = members.owns_since(group, id, None).is_some();
        request.set("MemberId", "");
        request.set("GenerationIdOrMemberEpoch", -1);
        request.remove("GroupInstanceId");
        Some(Self { is_classic })
    }

    /// Without a complete copy the member may have passed over records, which its group still has to get.
    pub(super) fn refusal(self, one_log: &OneLog, (topic, index): (&str, i32)) -> Option<i16> {
        let is_copied =
            one_log.logs.get(topic, index).is_some_and(|log| log.is_replicated() && !log.is_scattered());
        (!is_copied).then(|| self.code(error::UNKNOWN_MEMBER_ID))
    }

    /// The code for the client. UNKNOWN_MEMBER_ID would make a cooperative member give up its positions.
    pub(super) fn code(self, code: i16) -> i16 {
        if self.is_classic && code == error::UNKNOWN_MEMBER_ID { error::REBALANCE_IN_PROGRESS } else { code }
    }
}
