//! Metrics of the fleet. A single instance has no samples of them.

use super::{Family, Input, count, family, flag, number, text::Page};
use pointsman_core::{
    fleet::{Lease, lockstep::Pace},
    observe::status::{FailsafeStatus, FleetStatus},
};

pub(super) const INSTANCES: Family =
    family("pointsman_fleet_instances", "gauge", "Instances with a lease in etcd.", |i, p| {
        sample(i, p, |fleet| count(fleet.instances.len()));
    });
pub(super) const BEHIND: Family = family(
    "pointsman_fleet_instances_behind",
    "gauge",
    "Instances that have not confirmed the newest generation.",
    |i, p| {
        sample(i, p, |fleet| count(fleet.instances.iter().filter(|instance| instance.behind).count()));
    },
);
pub(super) const CUT_OFF: Family = family(
    "pointsman_fleet_instances_cut_off",
    "gauge",
    "Instances that miss a cluster which others reach.",
    |i, p| {
        sample(i, p, |fleet| {
            count(fleet.instances.iter().filter(|one| !one.cut_off_from.is_empty()).count())
        });
    },
);
pub(super) const DIFFERS: Family = family(
    "pointsman_fleet_configuration_differs",
    "gauge",
    "1 for each part in which the configuration of an instance differs from the leader's.",
    |i, p| {
        for instance in i.status.fleet.iter().flat_map(|fleet| &fleet.instances) {
            for differing in &instance.differs {
                let labels = [
                    ("fleet_instance", &*instance.name),
                    ("virtual_cluster", &*differing.virtual_cluster),
                    ("part", &*differing.part),
                ];
                p.sample(&labels, 1.0);
            }
        }
    },
);
pub(super) const ROUTING_PENDING: Family = family(
    "pointsman_fleet_routing_pending",
    "gauge",
    "Virtual clusters for which a file has another routing than the one in force.",
    |i, p| {
        sample(i, p, |fleet| count(fleet.routing.len()));
    },
);
pub(super) const HAS_LEASE: Family =
    family("pointsman_fleet_has_lease", "gauge", "1 while this instance has a lease in etcd.", |i, p| {
        sample(i, p, |fleet| flag(fleet.lease == Lease::Held));
    });
pub(super) const FAILSAFE: Family = family(
    "pointsman_fleet_failsafe",
    "gauge",
    "1 while this instance serves without etcd because its peers vouch for it.",
    |i, p| sample(i, p, |fleet| flag(fleet.lease == Lease::Failsafe)),
);
pub(super) const ARMED: Family = family(
    "pointsman_fleet_failsafe_armed",
    "gauge",
    "1 if this instance would go on serving without etcd.",
    |i, p| of_peers(i, p, |failsafe| flag(failsafe.armed)),
);
pub(super) const IN_STEP: Family = family(
    "pointsman_fleet_in_step",
    "gauge",
    "1 while this instance knows the transactions of all others.",
    |i, p| {
        if let Some(pace) = i.status.fleet.as_ref().and_then(|fleet| fleet.lockstep) {
            p.sample(&[], flag(pace == Pace::InStep));
        }
    },
);
pub(super) const AWAITED: Family = family(
    "pointsman_fleet_instances_awaited",
    "gauge",
    "Former instances that may still serve without etcd.",
    |i, p| of_peers(i, p, |failsafe| count(failsafe.awaited.len())),
);
pub(super) const UNREACHABLE: Family = family(
    "pointsman_fleet_peers_unreachable",
    "gauge",
    "Peers to which this instance has no connection.",
    |i, p| of_peers(i, p, |failsafe| count(failsafe.unreachable.len())),
);
pub(super) const REFUSED: Family = family(
    "pointsman_fleet_peers_refused_total",
    "counter",
    "Connections to the peer port that had no key of the fleet.",
    |i, p| of_peers(i, p, |failsafe| number(failsafe.refused_total)),
);
pub(super) const HAS_LEADER: Family =
    family("pointsman_fleet_has_leader", "gauge", "1 while this instance knows a leader.", |i, p| {
        sample(i, p, |fleet| flag(fleet.leader.is_some()));
    });
pub(super) const IS_LEADER: Family =
    family("pointsman_fleet_is_leader", "gauge", "1 on the leader.", |i, p| {
        sample(i, p, |fleet| flag(fleet.leader.as_ref() == Some(&fleet.instance)));
    });
pub(super) const WAITED_OUT: Family = family(
    "pointsman_fleet_waited_out_total",
    "counter",
    "Instances that did not confirm a fence of this leader.",
    |i, p| {
        sample(i, p, |fleet| number(fleet.waited_out_total));
    },
);
pub(super) const FACTS_DROPPED: Family = family(
    "pointsman_fleet_facts_dropped_total",
    "counter",
    "Facts about groups that other instances did not get.",
    |i, p| {
        sample(i, p, |fleet| number(fleet.facts_dropped_total));
    },
);

fn of_peers(input: &Input<'_>, page: &mut Page, value: fn(&FailsafeStatus) -> f64) {
    if let Some(failsafe) = input.status.fleet.as_ref().and_then(|fleet| fleet.failsafe.as_ref()) {
        page.sample(&[], value(failsafe));
    }
}

fn sample(input: &Input<'_>, page: &mut Page, value: fn(&FleetStatus) -> f64) {
    if let Some(fleet) = &input.status.fleet {
        page.sample(&[], value(fleet));
    }
}
