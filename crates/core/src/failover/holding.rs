//! How the machine takes and ends holds.

use super::{HoldChange, Holds, Machine, Refusal};
use std::sync::Arc;

impl Machine {
    /// What holds the chain.
    pub fn holds(&self) -> &Holds {
        &self.holds
    }

    /// Whether the chain leaves a lost cluster by itself.
    pub fn fails_over(&self) -> bool {
        self.rules.automatic && self.holds.is_empty()
    }

    /// No hold begins amid a move, because that would go on.
    pub(super) fn change_holds(&mut self, change: HoldChange) -> Result<(), Refusal> {
        match change {
            HoldChange::Hold(hold) => {
                self.check_phase()?;
                self.holds.operator = Some(hold);
            }
            HoldChange::Resume => self.holds.operator = None,
            HoldChange::BeginCopy(topic, mut copy) => {
                self.check_phase()?;
                if self.active().is_none() || copy.term != self.term {
                    return Err(Refusal::Switching);
                }
                if let Some(earlier) = self.holds.clean_copies.remove(&topic) {
                    (copy.since_ms, copy.is_cancelled) = (earlier.since_ms, earlier.is_cancelled);
                    copy.progress = earlier.progress;
                    Arc::make_mut(&mut copy.progress).has_moved |= earlier.term != copy.term;
                }
                self.holds.clean_copies.insert(topic, copy);
            }
            HoldChange::AdvanceCopy(topic, attempt, progress) => {
                if let Some(copy) = self.holds.clean_copies.get_mut(&topic).filter(|of| of.attempt == attempt)
                {
                    copy.progress = progress;
                }
            }
            HoldChange::CancelCopy(topic) => {
                if let Some(copy) = self.holds.clean_copies.get_mut(&topic) {
                    copy.is_cancelled = true;
                }
            }
            HoldChange::EndCopy(topic, attempt) | HoldChange::GiveUpCopy(topic, attempt) => {
                self.holds.clean_copies.retain(|name, copy| *name != topic || copy.attempt != attempt);
            }
        }
        Ok(())
    }

    /// A topic whose clean copy a move would set back. One of an earlier term has not gone on here yet, so it is no reason to stay.
    pub fn clean_copy(&self) -> Option<&Arc<str>> {
        self.holds.clean_copies.iter().find(|(_, copy)| copy.term == self.term).map(|(topic, _)| topic)
    }
}
