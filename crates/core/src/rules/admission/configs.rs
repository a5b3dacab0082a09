//! Configurations of topics, groups, brokers and metrics subscriptions.

use super::{
    Guard, Ruling,
    echo::{Echo, PLAIN},
};
use crate::{
    access::acl::{
        CLUSTER,
        Operation::{self, AlterConfigs, DescribeConfigs},
        Resource,
    },
    support::error,
};
use pointsman_wire::value::{Struct, Value};

/// Types of configuration resources; all others belong to the cluster.
const TOPIC: i64 = 2;
const GROUP: i64 = 32;

const DESCRIBED: Echo = Echo {
    asked: "Resources",
    answered: "Results",
    copied: &[("ResourceType", "ResourceType"), ("ResourceName", "ResourceName")],
    ..PLAIN
};
const ALTERED: Echo = Echo { answered: "Responses", ..DESCRIBED };

/// DescribeConfigs.
pub(super) fn describe(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    DESCRIBED.sift(request, |resource| refusal(resource, DescribeConfigs, guard))
}

/// AlterConfigs, IncrementalAlterConfigs.
pub(super) fn alter(request: &mut Struct, _: i16, guard: &mut Guard) -> Ruling {
    ALTERED.sift(request, |resource| refusal(resource, AlterConfigs, guard))
}

fn refusal(resource: &Value, operation: Operation, guard: &mut Guard) -> Option<i16> {
    let resource = resource.as_struct()?;
    let name = resource.str("ResourceName");
    let (kind, name, code) = match resource.int("ResourceType") {
        TOPIC => (Resource::Topic, name, error::TOPIC_AUTHORIZATION_FAILED),
        GROUP => (Resource::Group, name, error::GROUP_AUTHORIZATION_FAILED),
        _ => (Resource::Cluster, CLUSTER, error::CLUSTER_AUTHORIZATION_FAILED),
    };
    (!guard.may(operation, kind, name)).then_some(code)
}
