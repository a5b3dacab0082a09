//! Limits on the age of a record. They belong to one cluster, and are lifted there while they refuse copies or late records.

use super::{
    ledger::Lifted,
    observed::Observed,
    verdict::{Verdict, Verdicts},
};

const UNLIMITED: &str = "9223372036854775807";

impl Lifted {
    /// Adds the verdicts on the limits of one cluster.
    pub(super) fn judge(&mut self, topic: &Observed, has_refused: bool, verdicts: &mut Verdicts) {
        let mut lifted = self.0.remove(&topic.cluster).unwrap_or_default();
        for (name, value) in &topic.age_limits {
            if has_refused && value.effective() != UNLIMITED {
                lifted.insert(name.clone(), value.own().map(Into::into));
                verdicts.0.insert(name.clone(), Verdict::Adapt(UNLIMITED.into()));
            } else if value.own() != Some(UNLIMITED) {
                lifted.remove(name);
            } else if let Some(own) = lifted.get(name).filter(|_| !has_refused) {
                verdicts.0.insert(name.clone(), Verdict::Follow(own.clone()));
            }
        }
        self.0.extend((!lifted.is_empty()).then_some((topic.cluster, lifted)));
    }
}
