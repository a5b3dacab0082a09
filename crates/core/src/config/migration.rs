//! What a configuration means for migrations.

use super::{Config, FleetConfig, OnStateLoss, Positions, Replication, StateConfig, VirtualClusterConfig};
use crate::refusals::{self, Refusal};

impl Config {
    /// `None`: this is a single instance.
    pub fn fleet(&self) -> Option<&FleetConfig> {
        let StateConfig::Etcd(etcd) = &self.state else { return None };
        etcd.fleet.as_ref()
    }

    /// Why a virtual cluster cannot have migrated topics.
    pub fn migration_refusal(&self, of: &VirtualClusterConfig) -> Option<&'static Refusal> {
        let fleet = self.fleet();
        let rows = [
            (of.mode.passthrough().is_some(), &refusals::PASSTHROUGH),
            (of.routes.is_empty(), &refusals::MIGRATION_WITHOUT_ROUTES),
            (self.state == StateConfig::None, &refusals::MIGRATION_WITHOUT_STATE),
            (fleet.is_some_and(|of| of.on_state_loss == OnStateLoss::Serve), &refusals::SERVING_WITHOUT_ETCD),
            (of.replication == Replication::MirrorMaker2, &refusals::MIGRATION_WITH_MIRRORMAKER),
            (
                fleet.is_some() && of.replication != Replication::None,
                &refusals::MIGRATION_IN_FLEET_WITH_REPLICATION,
            ),
            (
                fleet.is_some() && of.positions == Positions::OneLog,
                &refusals::MIGRATION_IN_FLEET_WITH_ONE_LOG,
            ),
            (of.security.sasl.as_ref().is_some_and(|sasl| sasl.forward), &refusals::MIGRATION_WITH_FORWARD),
        ];
        rows.into_iter().find_map(|(applies, refusal)| applies.then_some(refusal))
    }
}
