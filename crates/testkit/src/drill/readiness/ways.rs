//! Ways of breaking the standby of one tenant, each with the remedy that its finding gives.

use super::requests::{Operation, Resource};
use super::tenant::{Ground, Tenant};
use crate::security::{Files, PASSWORD};

pub(super) struct Way {
    pub(super) name: &'static str,
    /// The check of the expected blocker, and words of its problem.
    pub(super) finding: [&'static str; 2],
    /// Breaks with true, and repairs with false.
    pub(super) set: fn(&Tenant, &Ground, bool) -> Result<(), String>,
}

pub(super) const WAYS: [Way; 10] = [
    Way {
        name: "Write on a topic is denied",
        finding: ["rights", "may not Write 1 topic"],
        set: |of, on, is_broken| deny(of, on, is_broken, Resource::Topic, Operation::Write),
    },
    Way {
        name: "Read on a group is denied",
        finding: ["rights", "may not Read 1 group"],
        set: |of, on, is_broken| deny(of, on, is_broken, Resource::Group, Operation::Read),
    },
    Way {
        name: "Write on a transactional id is denied",
        finding: ["rights", "may not Write 1 transactional id"],
        set: |of, on, is_broken| deny(of, on, is_broken, Resource::TransactionalId, Operation::Write),
    },
    Way {
        name: "DescribeConfigs is denied",
        finding: ["rights", "hides the settings"],
        set: |of, on, is_broken| deny(of, on, is_broken, Resource::Topic, Operation::DescribeConfigs),
    },
    Way {
        name: "the password is changed",
        finding: ["credentials", "refuses the SCRAM-SHA-512 credentials"],
        set: |of, on, is_broken| {
            on.kafka.admin()?.add_user(
                &on.clusters[1].bootstrap(),
                &of.name,
                if is_broken { "another" } else { PASSWORD },
            )
        },
    },
    Way {
        name: "its CA is no longer trusted",
        finding: ["certificates", "TLS"],
        set: |of, on, is_broken| match is_broken {
            true => of.trust("secondary", &Files::make(&on.binary, &of.place.dir.join("other"))?),
            false => of.trust("secondary", &on.files),
        },
    },
    Way {
        name: "a topic gets more partitions",
        finding: ["topics", "2 partitions, expected 1"],
        set: |of, on, is_broken| on.server(is_broken.into()).grow(&of.name, 2),
    },
    Way {
        name: "a topic is deleted, and Create is denied",
        finding: ["copy", "app-"],
        set: |of, on, is_broken| {
            deny(of, on, is_broken, Resource::Topic, Operation::Create)?;
            if is_broken { delete(of, on) } else { Ok(()) }
        },
    },
    Way {
        name: "max.message.bytes is lowered, and AlterConfigs is denied",
        finding: ["settings", "max.message.bytes 1000,"],
        set: |of, on, is_broken| {
            deny(of, on, is_broken, Resource::Topic, Operation::AlterConfigs)?;
            if is_broken { on.server(1).set(&of.name, "max.message.bytes", "1000") } else { Ok(()) }
        },
    },
    Way {
        name: "an application writes to it",
        finding: ["copy", "has stopped"],
        set: |of, on, is_broken| if is_broken { on.server(1).produce(&of.name) } else { delete(of, on) },
    },
];

fn deny(
    Tenant { name, .. }: &Tenant,
    on: &Ground,
    is_denied: bool,
    resource: Resource,
    operation: Operation,
) -> Result<(), String> {
    let standby = on.server(1);
    if is_denied {
        standby.add_acls(name, false, &[(resource, name, operation)])
    } else {
        standby.remove_denials(name)
    }
}

fn delete(of: &Tenant, on: &Ground) -> Result<(), String> {
    on.kafka.admin()?.delete_topic(&on.clusters[1].bootstrap(), &of.name)
}
