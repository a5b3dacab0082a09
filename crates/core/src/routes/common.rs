//! What two sets of routes have in common. An instance serves with that while it cannot know which of them is in force.

use super::{Routes, Target};

impl Routes {
    /// These routes without the topics that `rival` leads to another chain. `None`: the two disagree on groups, transactions or zones.
    pub fn common_with(self, rival: Self) -> Option<Self> {
        let [own, other] = [&self, &rival]
            .map(|of| (&of.groups.0, &of.transactions.0, of.zoned.as_ref().map(|zoned| &zoned.zones)));
        (own == other).then(|| Self { rival: Some(rival.into()), ..self })
    }

    #[cold]
    pub(super) fn disagrees(&self, rival: &Self, topic: &str, own: Target) -> bool {
        match (own, rival.target_of(topic), self.zoned.as_ref().zip(rival.zoned.as_ref())) {
            (Target::ByZone(own), Some(Target::ByZone(other)), Some((ours, theirs))) => {
                ours.chains.iter().zip(&theirs.chains).any(|(ours, theirs)| ours[own] != theirs[other])
            }
            // Nobody writes a topic elsewhere that the rival only hides.
            (_, other, _) => other.is_some_and(|other| other != own),
        }
    }
}
