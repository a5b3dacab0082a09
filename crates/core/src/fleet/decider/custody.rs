//! Who copies a partition when its own copier cannot go on: the leader, until both have reported that the trouble is over.
//!
//! ```text
//!  follower   is stuck ─▶ reports it ──────────▶ stops copying ─▶ checks it again: well ─▶ withdraws ──────────▶ copies
//!                            │                        ▲                                        │                    ▲
//!  leader                    └─▶ takes it, and reports that ─▶ stores a place, or copies ──────┴─▶ releases it ─────┘
//! ```
//!
//! So only the leader's own checks decide about a copy. A fault that needs an operator stays with the leader, which meets it too.
//! Both may copy while a report is on its way. Sequences and the check of each offset cover that.

use super::Remark;

/// One instance's part in that, for one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Custody {
    /// The copy has not got further here since it was stuck.
    is_stuck: bool,
    /// Always `No` on a follower.
    taken: Taken,
    /// What the other instances report. The leader keeps no stop of theirs.
    remark: Remark,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Taken {
    #[default]
    No,
    /// The leader has neither copied it nor stored a place since.
    Unchecked,
    Checked,
}

/// What an instance does for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// It checks the copy and continues it.
    Copy,
    /// It checks the copy, and another instance continues it.
    Check,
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
        if self.taken == Taken::Unchecked {
            self.taken = Taken::Checked;
        }
    }

    /// This instance has left the partition to another one.
    pub fn note_left(&mut self) {
        self.is_stuck = false;
    }

    /// On the leader: it has to check the partition itself, whoever copies it.
    pub fn take(&mut self) {
        self.taken = Taken::Unchecked;
    }

    /// Takes what the others report now.
    pub fn hear(&mut self, remark: Remark, leads: bool) {
        self.remark = Remark { stop: remark.stop.filter(|_| !leads), ..remark };
        if !leads {
            self.taken = Taken::No;
        }
    }

    /// What it becomes in this situation; `None`: it stays. `needs_operator`: by this instance's own checks.
    ///
    /// An outage of a cluster is nobody's trouble, or the leader would get all partitions at its end.
    pub fn next(
        &self,
        Situation { leads, is_up, is_fenced }: Situation,
        needs_operator: bool,
    ) -> Option<Self> {
        let is_asked = leads && is_up && self.remark.is_troubled;
        let taken = match self.taken {
            Taken::No if is_asked => Taken::Unchecked,
            taken if is_asked || is_fenced || needs_operator => taken,
            Taken::Unchecked if is_up => Taken::Unchecked,
            Taken::No | Taken::Unchecked | Taken::Checked => Taken::No,
        };
        let is_stuck = self.is_stuck && is_up;
        ((is_stuck, taken) != (self.is_stuck, self.taken)).then(|| Self {
            is_stuck,
            taken,
            remark: self.remark.clone(),
        })
    }

    /// On a follower, for a partition of its share. The leader copies all that it [has taken](Self::is_taken).
    pub fn duty_of_follower(&self, needs_operator: bool) -> Duty {
        match (self.remark.is_taken, self.is_troubled(needs_operator)) {
            (false, _) => Duty::Copy,
            (true, true) => Duty::Check,
            (true, false) => Duty::Leave,
        }
    }

    /// See [`CopyReport::troubled`](crate::fleet::CopyReport::troubled).
    pub fn is_troubled(&self, needs_operator: bool) -> bool {
        self.is_stuck || needs_operator || self.taken == Taken::Unchecked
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
