//! The combinations of features that Pointsman refuses. Each such refusal takes its message from a row here.
//!
//! Keys that contradict each other, and topics whose settings do not fit a target, are no combinations. The rows generate
//! `docs/reference/combinations.md`: `UPDATE_GOLDEN=1 cargo test -p pointsman-core --lib refusals` writes it.

use std::fmt;

/// A combination of features that is refused.
#[derive(Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The combination.
    pub what: &'static str,
    /// The reason.
    pub why: &'static str,
    /// What the user can do.
    pub remedy: &'static str,
}

impl Refusal {
    /// What is refused and why, for errors that have a field of their own for the remedy.
    pub fn problem(&self) -> String {
        format!("{} is not possible: {}", self.what, self.why)
    }

    /// The message, after the fact that has caused it.
    pub fn after(&self, fact: impl fmt::Display) -> String {
        format!("{fact}, and {self}")
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.problem(), self.remedy)
    }
}

/// Makes a constant of each row, and lists it on the page.
macro_rules! table {
    ($($name:ident { what: $what:literal, why: $why:literal, remedy: $remedy:literal, })*) => {
        $(
            #[doc = $what]
            pub const $name: Refusal = Refusal { what: $what, why: $why, remedy: $remedy };
        )*
        #[cfg(test)]
        const ALL: &[Refusal] = &[$($name),*];
    };
}

table! {
    PASSTHROUGH {
        what: "`mode: passthrough` with a feature that reads or changes requests",
        why: "clients speak with the brokers, and Pointsman only moves their bytes",
        remedy: "do without that feature, or remove `mode: passthrough`",
    }
    FORWARDED_PROOF {
        what: "`sasl: forward` with SCRAM or GSSAPI",
        why: "the client's proof is valid for one connection or one host, so no broker takes it from Pointsman",
        remedy: "use `mode: passthrough`, or let clients log in to Pointsman with `users_file`, and keep them apart with `credentials`",
    }
    SERVING_WITHOUT_STATE {
        what: "a migration with `state: none`, or one log or a migration with `on_state_loss: serve`",
        why: "an instance that serves without the state does not know where a log continues, and could give one offset to two records",
        remedy: "keep the state in a file or in etcd, and in a fleet give all instances `on_state_loss: fence`",
    }
    COORDINATOR_OVER_CHAINS {
        what: "a transaction over several chains, or a migration under a share group or a Streams group (KIP-1071)",
        why: "its coordinator keeps its state, and knows no partition of another cluster",
        remedy: "route or migrate a transaction's topics to one chain; stop and delete such a group first",
    }
    TRANSACTION_WITH_IDENTICAL_OFFSETS {
        what: "a transaction with `replication: identical_offsets`",
        why: "each cluster assigns its own producer ids, so two producers could share one in the copied log",
        remedy: "use `replication: none`",
    }
    MIGRATION_WITH_OTHER_OFFSETS {
        what: "a migration on a chain whose offsets change at a switch",
        why: "the offsets that continue the topic would mean other records on the standby",
        remedy: "set `positions: one_log`, or `replication: identical_offsets` if the standby has them",
    }
    COPY_WITH_APPEND_TIME {
        what: "`--copy` with `LogAppendTime`",
        why: "a copy would get new timestamps",
        remedy: "set message.timestamp.type to CreateTime until the topic has moved",
    }
    COPY_WITH_MIRRORMAKER {
        what: "`--copy` to a chain with a standby and `replication: mirrormaker2`",
        why: "a broker accepts no holes, so a copy has fillers, and MirrorMaker turns them into records like any other",
        remedy: "use `replication: asynchronous`",
    }
    ZONE_LOGS_AS_ONE {
        what: "a migration of a topic with a log in each zone, or its reset by a client id of no zone",
        why: "the command would treat the logs as one, but an offset stands for another record in each",
        remedy: "to move a zone's log, add the new cluster to its chain and switch, with `positions: one_log`; for a reset, use a client id in the zone's `client_ids`",
    }
    MIGRATION_WITH_SHARED_CLUSTER {
        what: "a migration between chains that share a cluster, with an outside replication or with `--copy` onto that cluster",
        why: "a cluster has one log of a partition, which cannot mirror two others, and in which compaction would remove the original for its copy",
        remedy: "use `replication: asynchronous`, or give each chain clusters of its own; for `--copy`, first switch the target to a cluster of its own",
    }
    FLEET_WITHOUT_PEERS {
        what: "a migration of transactional producers, or a reset by client id, in a fleet whose instances do not reach each other",
        why: "the client's next request can pass an instance that does not know of its last one",
        remedy: "set `state.fleet.peer_listen` on all instances, and let them connect to each other",
    }
    RENUMBERED_COPY {
        what: "a fleet or a standby for a renumbered copy that is not retired",
        why: "its offsets change at a deadline, on one cluster and by the clock of one instance",
        remedy: "run `pointsman migrate retire` first",
    }
}

#[cfg(test)]
mod tests {
    use super::{ALL, Refusal};
    use std::{env, fs};

    const INTRODUCTION: &str = "\
<!-- Generated from crates/core/src/config/refusals.rs. -->

# Refused combinations

Pointsman refuses these combinations of features, with the reason and the remedy below. `pointsman check` finds those of a configuration, and
`--dry-run` those of a command. [APIs in a mesh](mesh-apis.md) lists the requests that a mesh refuses.

## Not possible

The reason lies in Kafka, or in logic.

| combination | why | what to do |
| --- | --- | --- |
";

    #[test]
    fn the_page_lists_all_refusals() {
        let row = |of: &Refusal| format!("| {} | {} | {} |\n", of.what, of.why, of.remedy);
        let page = INTRODUCTION.to_owned() + &ALL.iter().map(row).collect::<String>();
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/combinations.md");
        if env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(file, &page).unwrap();
        }
        assert!(fs::read_to_string(file).unwrap() == page, "{file} is stale (UPDATE_GOLDEN=1 writes it)");
    }
}
