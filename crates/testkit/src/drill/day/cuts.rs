//! The events that cut links between sites, and the scene of each.

use std::time::Duration;

use crate::rng::Rng;
use crate::sites::{self, Change, Failure, Scene, written::Written};

/// From the first cut until the last healing. At their defaults, transactional producers give up after 60 s without an answer.
const LONGEST: Duration = Duration::from_secs(45);

/// Where a scene comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cuts {
    Drawn,
    /// Drawn, and the active cluster is destroyed meanwhile.
    Destroying,
    /// Drawn, and something else happens meanwhile.
    With(Trouble),
    Written(Written),
}

/// It begins during the last cut of a scene, in one site. What it stops stays down until the links heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    KillInstance,
    PauseInstance,
    KillMember,
    /// An operator asks the instance for a switch, which may be refused.
    Switch,
}

impl Cuts {
    pub(super) fn scene(self, rng: &mut Rng) -> Scene {
        if let Self::Written(scene) = self {
            return scene.to_vec();
        }
        loop {
            let scene = sites::draw(rng);
            let destroys = scene.iter().any(|(change, _)| *change == Change::Destroy);
            if destroys == (self == Self::Destroying) && is_playable(&scene) {
                return scene;
            }
        }
    }
}

/// nftables cannot delay packets.
fn is_playable(scene: &Scene) -> bool {
    let has_delay = scene
        .iter()
        .any(|(change, _)| matches!(change, Change::Cut(cut) if matches!(cut.failure, Failure::Delay(_))));
    let length: Duration = scene.iter().rev().skip(1).map(|(_, pause)| *pause).sum();
    !has_delay && length <= LONGEST
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn drawn_scenes_have_silence_and_resets_in_one_direction_and_in_both() {
        for cuts in [Cuts::Drawn, Cuts::Destroying] {
            let mut seen = BTreeSet::new();
            for scene in (0..200).map(|seed| cuts.scene(&mut Rng::new(seed))) {
                let destroys = scene.iter().any(|(change, _)| *change == Change::Destroy);
                assert_eq!(destroys, cuts == Cuts::Destroying);
                seen.extend(scene.iter().filter_map(|(change, _)| match change {
                    Change::Cut(cut) => Some(format!("{:?} {}", cut.failure, cut.is_one_way)),
                    Change::Destroy | Change::Heal => None,
                }));
            }
            assert_eq!(Vec::from_iter(seen), ["Reset false", "Reset true", "Silence false", "Silence true"]);
        }
    }

    #[test]
    fn each_written_scene_can_be_played() {
        for (name, scene) in sites::written::ALL {
            assert!(is_playable(&scene.to_vec()), "{name}");
        }
    }
}
