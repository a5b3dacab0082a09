//! The first place of a copy.

use super::{
    facts::{Asked, Condition, Facts, Role},
    probe::Origin,
    step::{Halt, Step},
};
use crate::log::{OPEN, Places, Rule};

impl Facts {
    /// The standby must have no records that somebody may want, other than those of the log.
    pub(super) fn begin(&self) -> Asked<Step> {
        let (standby, kept) = (self.standby, self.kept());
        if self.has_former_chain {
            self.confirm(Condition::FormerChains)?;
        }
        if self.log.end_on(standby).is_none() && self.is_occupied()? {
            return Ok(Step::Halt(Halt::Occupied));
        }
        let policy = self.current_policy()?;
        if self.log.is_scattered() && !self.log.is_replicated() && Rule::ScatteredGroups.holds() {
            self.confirm(Condition::Settled)?;
        }
        if policy.tombstones.is_none()
            || kept.enclosed(standby).next().is_none()
            || !Rule::ScatteredTable.holds()
        {
            return Ok(self.store(self.first_places(&kept.leading(standby)), None));
        } else if self.places().is_none() {
            return Ok(self.store(Places::none(standby), None));
        }
        // The current values among the standby's records are produced again, so that the table needs none of them.
        let start = |cluster| if cluster == standby { self.target.start } else { OPEN };
        let place = kept.rest_from(self.memory.delivered.end, start);
        if place.cluster == standby {
            return Ok(Step::Deliver { place, tail: None, is_table: true });
        }
        let released = Self { log: self.log.trimmed(standby, &(0..0)), ..self.clone() };
        Ok(Step::Store {
            former: Vec::new(),
            places: Some(released.first_places(&Places::none(standby))),
            kept: 0..0,
            cause: None,
        })
    }

    fn is_occupied(&self) -> Asked<bool> {
        if self.target.is_empty() {
            return self.confirm(Condition::NoFormerTopic).map(|()| false);
        } else if self.has_former_chain
            && let Some(Origin::Copy(_)) = self.probe(Role::Standby, self.target.end - 1)?.origin(None)
        {
            return Ok(false);
        }
        // A lane may have written there before it learnt that the topic was created again.
        Ok(!matches!(self.probe(Role::Standby, self.target.start)?.origin(None), Some(Origin::Misplaced(_))))
    }

    /// The places of a copy that begins behind these spans.
    fn first_places(&self, leading: &Places) -> Places {
        let valid = leading.end(self.target.end);
        let rest = self.rest(valid);
        Places { is_whole: self.is_near_end(&rest), ..leading.continued(valid, rest.first, &self.target) }
    }
}
