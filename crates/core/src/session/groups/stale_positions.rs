//! Whether kafka-python still holds positions that are no longer valid.
//!
//! It drops its positions only if it knows *before* a rebalance that it has lost its membership, or if it applies an assignment without
//! these partitions. It discards an assignment that arrives between two polls and joins again, so sending an empty one proves nothing.
//! A heartbeat or commit of the new member is the proof: it sends neither before it has applied an assignment.

use crate::session::Session;
use pointsman_wire::ApiKey;

/// What has happened since the last accepted heartbeat of a connection.
#[derive(Debug, Default)]
pub(crate) struct SinceHeartbeat {
    /// The member has begun a rebalance with positions.
    rebalances: bool,
    /// The group's last interrupted rebalance at that heartbeat.
    interruption: u64,
}

impl Session {
    /// Records that the member is not in a rebalance.
    pub(super) fn note_stable(&mut self, group: &str) {
        if !self.client.quirks.hides_positions {
            return;
        }
        let interruption = self.members().last_interruption(group);
        self.member.since_heartbeat = SinceHeartbeat { rebalances: false, interruption };
    }

    /// Records that the coordinator has asked the member to join again.
    pub(super) fn note_rebalance(&mut self) {
        self.member.since_heartbeat.rebalances = true;
    }

    /// Records that the answer to this API ends the membership. Any commit may be the first step of a rebalance.
    pub(crate) fn note_removed(&mut self, key: ApiKey, group: &str) {
        if matches!(key, ApiKey::JOIN_GROUP | ApiKey::SYNC_GROUP | ApiKey::OFFSET_COMMIT) {
            self.note_interruption(group);
        }
    }

    /// Records that the member loses its membership during a rebalance. The group records it too, because the member may look for its
    /// coordinator and continue on another connection.
    pub(crate) fn note_interruption(&mut self, group: &str) {
        if self.client.quirks.hides_positions {
            self.note_rebalance();
            self.members().interrupt(group);
        }
    }

    /// Whether a joining member may hold positions that it does not report.
    pub(super) fn hides_positions(&self, group: &str) -> bool {
        let since = &self.member.since_heartbeat;
        self.client.quirks.hides_positions
            && (since.rebalances || self.members().last_interruption(group) > since.interruption)
    }
}
