//! Members that have yet to rejoin after a consumer drain (see `session/groups/validation.rs`).

use super::Members;
use crate::limits::REJOIN_AFTER_DRAIN;

impl Members {
    /// Records that the switch of this generation has a consumer drain.
    pub(crate) fn note_drain(&self, generation: u64) {
        let mut table = self.table();
        table.drained = table.drained.max(Some(generation));
    }

    /// Whether consumers have just followed the switch of this generation after a drain, and members with this client id may still have
    /// their former partitions. Kafka begins the id of a dynamic member with its client id and a hyphen.
    pub(crate) fn awaits_rejoin(&self, generation: u64, client: &[u8]) -> bool {
        let table = self.table();
        let is_recent = table.switched.is_none_or(|switched| table.now < switched + REJOIN_AFTER_DRAIN);
        if table.drained != Some(generation) || !is_recent {
            return false;
        }
        let is_own = |id: &str| id.as_bytes().strip_prefix(client).is_some_and(|rest| rest.starts_with(b"-"));
        let (mut stale, mut joined) = (0_usize, 0_usize);
        for ((cluster, _), group) in table.groups.iter() {
            for member in group.members.iter().filter(|member| is_own(&member.id)) {
                if member.is_over(table.left(cluster)) {
                    stale += 1;
                } else if member.standing.has_claims() {
                    return true;
                } else {
                    joined += 1;
                }
            }
        }
        stale > joined
    }
}
