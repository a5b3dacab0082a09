//! The advice that depends on whether applications are moving to Pointsman, or away from it.

use super::kinds::{
    ACCESS_OF_OTHERS, DIRECT, DIRECT_WITHOUT_HOLD, HASTY, MANUAL, MANUAL_WITH_DIRECT, NO_LOGIN,
    NOT_REHEARSED, QUORUM_ONLY, USERS_OF_OTHERS,
};
use pointsman_core::{
    failover::Purpose,
    observe::{direct::DirectClients, readiness::Finding},
};
use std::sync::Arc;

/// Where a chain is between adopting and leaving.
#[derive(Clone, Copy)]
pub(super) struct Phase<'a> {
    /// That of an operator's hold.
    pub(super) hold: Option<Purpose>,
    /// The value of `failover.automatic`.
    pub(super) is_automatic: bool,
    /// Only a chain that Pointsman copies is searched for direct clients.
    pub(super) is_copied: bool,
    /// `None`: none were found.
    pub(super) direct: Option<&'a DirectClients>,
}

impl Phase<'_> {
    /// `active`: the cluster of the direct clients.
    pub(super) fn findings(self, active: Option<&Arc<str>>) -> impl Iterator<Item = Finding> + use<> {
        let manual = if self.direct.is_some() { MANUAL_WITH_DIRECT } else { MANUAL };
        let manual = (!self.is_automatic).then(|| manual.found(None, "automatic failover is off"));
        let kind = if self.is_automatic && self.hold.is_none() { DIRECT_WITHOUT_HOLD } else { DIRECT };
        let direct =
            self.direct.map(|direct| kind.found(active, &format!("clients bypass Pointsman: {direct}")));
        manual.into_iter().chain(direct).filter(move |_| self.hold != Some(Purpose::Leaving))
    }

    /// Whether a finding of the other checks concerns the operator now.
    pub(super) fn shows(self, finding: &Finding) -> bool {
        if [ACCESS_OF_OTHERS, USERS_OF_OTHERS].iter().any(|kind| kind.includes(finding)) {
            return self.may_use_standby_directly();
        }
        let is_for_staying =
            [NO_LOGIN, HASTY, QUORUM_ONLY, NOT_REHEARSED].iter().any(|kind| kind.includes(finding));
        !(is_for_staying && self.hold == Some(Purpose::Leaving))
    }

    /// While adopting or leaving, direct applications use only the active cluster.
    fn may_use_standby_directly(self) -> bool {
        let is_moving = matches!(self.hold, Some(Purpose::Adopting | Purpose::Leaving));
        !is_moving && (self.direct.is_some() || !self.is_copied)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::kinds::{ACCESS, SHARED_QUOTAS},
        *,
    };
    use Purpose::{Adopting, Leaving, Maintenance};

    const SERVING: Phase<'static> = Phase { hold: None, is_automatic: true, is_copied: true, direct: None };

    #[test]
    fn the_remedy_for_direct_clients_is_the_next_step_of_the_guide() {
        let direct = DirectClients::default();
        let remedies = |hold, is_automatic| {
            let phase = Phase { hold, is_automatic, direct: Some(&direct), ..SERVING };
            Vec::from_iter(phase.findings(None).map(|finding| finding.remedy))
        };

        assert!(remedies(None, true)[0].contains("failover hold --for adopting"));
        assert!(!remedies(Some(Adopting), true)[0].contains("hold"));
        assert!(remedies(None, false)[0].starts_with("Move the applications."));
        assert_eq!(remedies(Some(Leaving), false), [""; 0]);
    }

    #[test]
    fn rights_that_no_client_uses_are_no_finding() {
        let clients = DirectClients::default();
        let direct = Phase { direct: Some(&clients), ..SERVING };
        for (phase, [others, logins]) in [
            (SERVING, [false, true]),
            (Phase { is_copied: false, ..SERVING }, [true, true]),
            (direct, [true, true]),
            (Phase { hold: Some(Maintenance), ..direct }, [true, true]),
            (Phase { hold: Some(Adopting), ..direct }, [false, true]),
            (Phase { hold: Some(Leaving), ..direct }, [false, false]),
        ] {
            let kinds = [ACCESS_OF_OTHERS, USERS_OF_OTHERS, NO_LOGIN, ACCESS, SHARED_QUOTAS];

            let shown = kinds.map(|kind| phase.shows(&kind.found(None, "")));

            assert_eq!(shown, [others, others, logins, true, true], "{:?}", phase.hold);
        }
    }
}
