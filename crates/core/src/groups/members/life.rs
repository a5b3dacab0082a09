//! The life of one group member on one cluster. Only this file changes its state.
//!
//! [`Standing`] has the states:
//!
//! ```text
//!  not listed ─┬─ join without an id ──▶ New ───────────────── assign ─────────────────▶ Joined
//!              │                         ▲ │                                             ▲  ▲
//!              │                    join │ │ join without claims                    join │  │
//!              │                         │ ▼                                             │  │
//!              ├─ join without claims ─▶ NewWithoutClaims ── assign ──▶ Unassigned ──────┘  │
//!              ├─ join with an id ──────────────────────────────────────────────────────────┘
//!              └─ heartbeat (KIP-848) ─▶ Heartbeats
//!                                        │
//!                                        └─ postpone ─▶ Postponed ─ stall ─▶ Stalled ─ revoke ─▶ Revoking
//! ```
//!
//! In any standing a member becomes *stale* when traffic leaves its cluster, or when it is recalled. It then has to join again. With one log
//! a stale KIP-848 consumer first gives up its partitions, so that it commits what it has read. That is the last line: its steps can be
//! skipped, and only a join leads back. A member ends when it leaves, or when Pointsman removes it as stale.

use crate::{Now, limits::REVOCATION_DELAY};
use pointsman_wire::ApiKey;
use std::time::Duration;

/// Longest wait for partitions to be given up. Applications commit between two polls, and brokers keep a silent member for 45 s by default.
const REVOCATION_LIMIT: Duration = Duration::from_secs(15);
/// Nobody waits for a member that has been silent this long. Members send a heartbeat every 5 s by default.
const LIVES: Duration = Duration::from_secs(10);

/// A member of a group on one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) id: String,
    /// Generation of the switch that made the cluster active when the member joined.
    pub(super) since: u64,
    /// When it was last known to join, through any instance.
    pub(super) joined_at: Option<Now>,
    standing: Standing,
    /// It has to join again although its cluster was not left.
    is_recalled: bool,
    /// Its group was reset while it was stale. Its last commit would undo that.
    is_reset: bool,
    /// Whether it has partitions, and so perhaps something to commit.
    owns: bool,
    /// When its last heartbeat was accepted.
    last_seen: Now,
}

/// How far a member is with joining the group of its cluster, or with leaving it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It has an id, and no assignment yet.
    New,
    /// As [`New`](Self::New), and Pointsman has removed the partitions that its JoinGroup claimed.
    NewWithoutClaims,
    /// So its first assignment is empty: it gives up what it had on another cluster.
    Unassigned,
    /// It has joined, or the group knew it before.
    Joined,
    /// It has joined by a heartbeat of this API, and will do so again under the same id.
    Heartbeats(ApiKey),
    /// It is stale. Since this time it may keep its partitions, to validate its positions.
    Postponed(Now),
    /// It is stale, and its OffsetFetch was refused. It does not read before it has joined again, so its partitions are of no use to it.
    Stalled,
    /// It is stale, and was asked at this time to give up its partitions.
    Revoking(Now),
}

/// How a member joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Join {
    /// Without a member id.
    WithoutId,
    /// Pointsman has removed the partitions that it claimed.
    WithoutClaims,
    /// With a member id.
    WithId,
    /// By a heartbeat of this API (see `heartbeats.rs`). `owns`: whether it has partitions, if the answer says so.
    Heartbeat { api: ApiKey, owns: Option<bool> },
}

/// What a stale member has to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// Give its partitions up. `is_repeated`: it was already asked to.
    Revoke { is_repeated: bool },
    /// Wait for others.
    Wait,
    /// Join again.
    Rejoin,
}

impl Standing {
    const CONSUMER: Self = Self::Heartbeats(ApiKey::CONSUMER_GROUP_HEARTBEAT);

    /// That of a member that has joined. `api`: that of its heartbeats, unless its group is a classic one.
    pub(super) fn joined_by(api: Option<i16>) -> Self {
        api.map_or(Self::Joined, |api| Self::Heartbeats(ApiKey(api)))
    }
}

// Transitions.
impl Member {
    /// A cluster has accepted a JoinGroup or a heartbeat that joins. `before`: the member with this id until now.
    pub(super) fn join(before: Option<&Self>, id: &str, since: u64, join: Join, now: Now) -> Self {
        let standing = match (before.map(Self::standing), join) {
            (_, Join::Heartbeat { api, .. }) => Standing::Heartbeats(api),
            (_, Join::WithoutClaims) => Standing::NewWithoutClaims,
            (None, Join::WithoutId) | (Some(Standing::New | Standing::NewWithoutClaims), _) => Standing::New,
            _ => Standing::Joined,
        };
        let owns = if let Join::Heartbeat { owns, .. } = join { owns } else { Some(true) };
        let owns = owns.unwrap_or(before.is_none_or(Self::owns));
        Self { owns, last_seen: now, joined_at: Some(now), ..Self::of_other_instance(id, since, standing) }
    }

    /// It has joined through another instance of the fleet, which waits for its partitions.
    pub(super) fn of_other_instance(id: &str, since: u64, standing: Standing) -> Self {
        Self {
            id: id.to_owned(),
            since,
            standing,
            is_recalled: false,
            is_reset: false,
            owns: false,
            last_seen: Now::ZERO,
            joined_at: None,
        }
    }

    /// It has joined through a former process. It is recalled, because the positions that it received are not known.
    pub(super) fn of_former_process(id: &str, since: u64, standing: Standing, owns: bool, now: Now) -> Self {
        Self { is_recalled: true, owns, last_seen: now, ..Self::of_other_instance(id, since, standing) }
    }

    /// It has its assignment.
    pub(super) fn assign(&mut self) {
        let is_empty = self.standing == Standing::NewWithoutClaims;
        self.standing = if is_empty { Standing::Unassigned } else { Standing::Joined };
    }

    /// Another instance has seen it join again, so it has no partitions of another cluster any more.
    pub(super) fn confirm(&mut self, standing: Standing) {
        if self.has_claims() {
            self.standing = standing;
        }
    }

    /// Its cluster has accepted a heartbeat.
    pub(super) fn see(&mut self, now: Now) {
        self.last_seen = now;
    }

    /// It has sent a heartbeat through a peer.
    pub(super) fn see_elsewhere(&mut self, owns: bool, now: Now) {
        (self.owns, self.last_seen) = (owns, now);
    }

    /// It has to join again.
    pub(super) fn recall(&mut self) {
        self.is_recalled = true;
    }

    /// Its group is reset, and no coordinator will refuse its commits for that.
    pub(super) fn reset(&mut self) {
        (self.is_recalled, self.is_reset) = (true, true);
    }

    /// It will commit here no more: a classic member begins to join, or another one has joined elsewhere.
    pub(super) fn give_up(&mut self) {
        self.owns = false;
    }

    /// It sends a heartbeat while it may be validating its positions. Returns whether it keeps its partitions.
    pub(super) fn postpone(&mut self, now: Now) -> bool {
        if self.owns && self.standing == Standing::CONSUMER {
            self.standing = Standing::Postponed(now);
        }
        let keeps = self.owns
            && matches!(self.standing, Standing::Postponed(since) if now < since + REVOCATION_DELAY);
        if keeps {
            // The other members have to wait for it.
            self.see(now);
        }
        keeps
    }

    /// It has asked for its positions in vain.
    pub(super) fn stall(&mut self) {
        if matches!(self.standing, Standing::CONSUMER | Standing::Postponed(_)) {
            self.standing = Standing::Stalled;
        }
    }

    /// It sends a heartbeat, and is asked to give up its partitions. `owns`: whether it has some, if it says so. Returns its next step, and
    /// when it was first asked. The caller ends a [`Step::Wait`] when no other member is awaited.
    pub(super) fn revoke(&mut self, owns: Option<bool>, now: Now) -> (Step, Now) {
        let before = if let Standing::Revoking(at) = self.standing { Some(at) } else { None };
        let asked = before.unwrap_or(now);
        let is_late = now >= asked + REVOCATION_LIMIT;
        (self.standing, self.owns) = (Standing::Revoking(asked), owns.unwrap_or(self.owns) && !is_late);
        let step = match (self.owns, is_late) {
            (true, _) => Step::Revoke { is_repeated: before.is_some() && owns.is_none() },
            (false, false) => Step::Wait,
            (false, true) => Step::Rejoin,
        };
        (step, asked)
    }
}

// What follows from the state.
impl Member {
    pub(super) fn standing(&self) -> Standing {
        self.standing
    }

    /// The API of its heartbeats; `None`: its group is a classic one.
    pub(super) fn heartbeat_api(&self) -> Option<i16> {
        match self.standing {
            Standing::New | Standing::NewWithoutClaims | Standing::Unassigned | Standing::Joined => None,
            Standing::Heartbeats(api) => Some(api.0),
            Standing::Postponed(_) | Standing::Stalled | Standing::Revoking(_) => {
                Some(ApiKey::CONSUMER_GROUP_HEARTBEAT.0)
            }
        }
    }

    pub(super) fn owns(&self) -> bool {
        self.owns
    }

    pub(super) fn is_reset(&self) -> bool {
        self.is_reset
    }

    pub(super) fn is_recalled(&self) -> bool {
        self.is_recalled
    }

    /// Whether it has to join again. `left`: the generation in which its cluster was left last.
    pub(super) fn is_stale(&self, left: u64) -> bool {
        self.is_recalled || self.since < left
    }

    /// Whether Pointsman removes it once it is stale. One that joins by heartbeats keeps its id on the active cluster, and may commit on others.
    pub(super) fn is_removable(&self, is_on_active: bool) -> bool {
        self.heartbeat_api().is_none() || !(is_on_active || self.owns)
    }

    /// Whether it may still have partitions of another cluster.
    pub(super) fn has_claims(&self) -> bool {
        matches!(self.standing, Standing::NewWithoutClaims | Standing::Unassigned)
    }

    /// Whether it has to give its positions up, whatever happens to the logs.
    pub(super) fn must_give_up(&self) -> bool {
        self.is_recalled || self.has_claims()
    }

    /// Whether it has partitions, and was not silent for long at this time.
    pub(super) fn is_reading(&self, at: Now) -> bool {
        self.owns && self.last_seen + LIVES > at
    }
}

#[cfg(test)]
mod tests {
    use super::{Standing::*, *};

    const BEATS: Join = Join::Heartbeat { api: ApiKey::CONSUMER_GROUP_HEARTBEAT, owns: Some(true) };

    #[test]
    fn standings_change_as_drawn() {
        let member = |standing| Member::of_other_instance("m", 1, standing);
        let joins = [
            (None, Join::WithoutId, New),
            (None, Join::WithoutClaims, NewWithoutClaims),
            (None, Join::WithId, Joined),
            (None, BEATS, Heartbeats(ApiKey::CONSUMER_GROUP_HEARTBEAT)),
            (Some(New), Join::WithId, New),
            (Some(New), Join::WithoutClaims, NewWithoutClaims),
            (Some(NewWithoutClaims), Join::WithId, New),
            (Some(Unassigned), Join::WithId, Joined),
            (Some(Joined), Join::WithId, Joined),
            (Some(Revoking(Now::ZERO)), BEATS, Standing::CONSUMER),
        ];
        for (from, join, to) in joins {
            assert_eq!(
                Member::join(from.map(member).as_ref(), "m", 1, join, Now::ZERO).standing,
                to,
                "{from:?}, {join:?}"
            );
        }
        for (from, to) in [(New, Joined), (NewWithoutClaims, Unassigned)] {
            let mut member = member(from);
            member.assign();
            assert_eq!(member.standing, to);
        }
    }

    #[test]
    fn a_refused_offset_fetch_does_not_change_how_other_members_leave() {
        for standing in [Unassigned, Joined, Heartbeats(ApiKey::STREAMS_GROUP_HEARTBEAT)] {
            let mut member = Member::of_other_instance("m", 1, standing);
            member.stall();
            assert_eq!(member.standing, standing);
        }
    }

    #[test]
    fn no_step_of_a_revocation_leads_back() {
        let steps: [fn(&mut Member); 3] = [
            |member| _ = member.postpone(Now::ZERO),
            Member::stall,
            |member| _ = member.revoke(None, Now::ZERO),
        ];
        let states = [Postponed(Now::ZERO), Stalled, Revoking(Now::ZERO)];
        for (one, first) in steps.iter().enumerate() {
            for (other, second) in steps.iter().enumerate() {
                let mut member = Member::join(None, "m", 1, BEATS, Now::ZERO);
                first(&mut member);
                second(&mut member);
                assert_eq!(member.standing, states[one.max(other)]);
                assert_eq!(member.heartbeat_api(), Some(ApiKey::CONSUMER_GROUP_HEARTBEAT.0));
            }
        }
    }
}
