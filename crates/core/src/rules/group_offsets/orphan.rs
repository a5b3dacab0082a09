//! The OffsetCommit of a member whose coordinator is lost with its cluster. Its session has checked that it still owns its partitions.

use crate::{config::Replication, rules::Context, snapshot::OneLog, support::error};
use pointsman_wire::Struct;

/// The default of `group.consumer.session.timeout.ms`.
const SESSION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(45);

/// Such a commit goes to the active cluster without its member.
#[derive(Debug, Clone, Copy)]
pub(super) struct Orphan {
    is_classic: bool,
    /// Its coordinator would have given its partitions to others by now. For a classic member that is known.
    is_late: bool,
}

impl Orphan {
    /// Takes the member out of the request; `None`: it is another commit.
    pub(super) fn begin(
        request: &mut Struct,
        one_log: &OneLog,
        cx: &Context<'_>,
        now: crate::Now,
    ) -> Option<Self> {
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
        Some(Self { is_classic, is_late: !is_classic && now > members.switched_at(now) + SESSION_TIMEOUT })
    }

    /// Without a complete copy the member may have passed over records, which its group still has to get.
    pub(super) fn refusal(self, one_log: &OneLog, (topic, index): (&str, i32)) -> Option<i16> {
        let is_copied =
            one_log.logs.get(topic, index).is_some_and(|log| log.is_replicated() && !log.is_scattered());
        (!is_copied || self.is_late).then(|| self.code(error::UNKNOWN_MEMBER_ID))
    }

    /// The code for the client. UNKNOWN_MEMBER_ID would make a cooperative member give up its positions, and so would the error
    /// for the generation of a placeholder.
    pub(super) fn code(self, code: i16) -> i16 {
        let is_refused = matches!(code, error::UNKNOWN_MEMBER_ID | error::ILLEGAL_GENERATION);
        if self.is_classic && is_refused { error::REBALANCE_IN_PROGRESS } else { code }
    }
}
