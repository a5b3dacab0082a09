//! Who copies a partition when the follower that has it cannot go on: the leader, for as long as that follower reports the trouble.
//!
//! ```text
//!  follower   is stuck ─▶ reports it ──────────▶ stops copying ─▶ surveys it: well ─▶ withdraws ──────────▶ copies
//!                            │                        ▲                                   │                    ▲
//!  leader                    └─▶ takes it, and reports that ─▶ stores a place, or copies ─┴─▶ releases it ─────┘
//! ```
//!
//! To *survey* a copy is to compare its end with the log on both clusters. A *place* maps offsets of the log to those on the standby, and only
//! the leader may store one. A fault that needs an operator stays with the leader, which meets it too. The leader keeps its own share, stuck or not.
//!
//! Both may copy while a report is on its way. The standby drops a repeated batch by its sequence, and a copier verifies each offset that it gets.
//! None of this takes a standby out of sync. The leader does that for an overdue wait (`inquiry.rs`), or for a copy that has stopped or differs.
//! If that concerns only some topics, it takes only those out.

use super::Remark;

/// One instance's part in that, for one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Custody {
    /// The copy has not got further here since it was stuck.
    is_stuck: bool,
    /// Always `No` on a follower.
    taken: Taken,
    /// What the other instances report. The leader ignores their stops, because it surveys those partitions itself.
    remark: Remark,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Taken {
    #[default]
    No,
    /// The leader has neither copied it nor stored a place since.
    Pending,
    Progressed,
}

/// What an instance does for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// It surveys the copy and continues it.
    Copy,
    /// It surveys the copy, and another instance continues it.
    Survey,
    /// Nothing.
    Leave,
}

/// What holds for all partitions of a copier.
#[derive(Debug, Clone, Copy)]
pub struct Situation {
    /// This instance leads, or is alone.
    pub leads: bool,
    /// It reaches both clusters.
    pub is_up: bool,
    /// A switch has ended the copiers of the followers.
    pub is_fenced: bool,
}

impl Custody {
    /// The copy needs a stored place, or has failed several times in a row.
    pub fn note_stuck(&mut self) {
        self.is_stuck = true;
    }

    /// This instance has copied, has found nothing to copy, or stores a place.
    pub fn note_progress(&mut self) {
        self.is_stuck = false;
        if self.taken == Taken::Pending {
            self.taken = Taken::Progressed;
        }
    }

    /// This instance has left the partition to another one.
    pub fn note_left(&mut self) {
        self.is_stuck = false;
    }

    /// On the leader: it has to survey the partition itself, whoever copies it.
    pub fn take(&mut self) {
        self.taken = Taken::Pending;
    }

    /// Takes what the others report now.
    pub fn hear(&mut self, remark: Remark, leads: bool) {
        self.remark = Remark { stop: remark.stop.filter(|_| !leads), ..remark };
        if !leads {
            self.taken = Taken::No;
        }
    }

    /// What it becomes in this situation; `None`: it stays. `needs_operator`: by this instance's own surveys.
    /// `is_announced`: an instance has sent a trouble as a fact, which has not expired.
    ///
    /// An outage of a cluster is nobody's trouble, or the leader would get all partitions at its end.
    pub fn next(
        &self,
        Situation { leads, is_up, is_fenced }: Situation,
        needs_operator: bool,
        is_announced: bool,
    ) -> Option<Self> {
        let is_asked = leads && is_up && (self.remark.is_troubled || is_announced);
        let taken = match self.taken {
            Taken::No if is_asked => Taken::Pending,
            // The follower still reports the trouble, a fence has stopped its copier, or it would only meet the same fault.
            taken if is_asked || is_fenced || needs_operator => taken,
            // The leader keeps it until it has tried the copy itself. If only the leader is stuck, the follower gets it back.
            Taken::Pending if is_up && !self.is_stuck => Taken::Pending,
            Taken::No | Taken::Pending | Taken::Progressed => Taken::No,
        };
        let is_stuck = self.is_stuck && is_up;
        ((is_stuck, taken) != (self.is_stuck, self.taken)).then(|| Self {
            is_stuck,
            taken,
            remark: self.remark.clone(),
        })
    }

    /// On a follower, for a partition of its share. The leader copies each one that matches the `taken` of its report.
    pub fn duty_of_follower(&self, needs_operator: bool) -> Duty {
        match (self.remark.is_taken, self.is_troubled(needs_operator)) {
            (false, _) => Duty::Copy,
            (true, true) => Duty::Survey,
            (true, false) => Duty::Leave,
        }
    }

    /// See [`CopyReport::troubled`](crate::fleet::CopyReport::troubled).
    pub fn is_troubled(&self, needs_operator: bool) -> bool {
        self.is_stuck || needs_operator || self.taken == Taken::Pending
    }

    /// Whether this instance leads, and copies the partition in the place of another one.
    pub fn is_taken(&self) -> bool {
        self.taken != Taken::No
    }

    /// What the others report.
    pub fn remark(&self) -> &Remark {
        &self.remark
    }
}

#[cfg(test)]
mod tests;
