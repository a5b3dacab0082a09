//! Plans, judged by Pointsman's own authorizer.

use super::plan::{Action, Plan, Reason, Rules, Seen, plan};
use crate::{access::clusters::LocalPrincipals, kafka::admin::access::Quota};
use pointsman_core::access::acl::{Acls, Entry, Operation, Pattern, Permission, Resource};
use std::{collections::BTreeSet, net::Ipv4Addr};

const OWN: &str = "allow own Alter cluster kafka-cluster";
const COMMON: &str = "allow carol Read group g";

fn acl(line: &str) -> Entry {
    let words = Vec::from_iter(line.split(' '));
    let prefix = words[4].strip_suffix('*').filter(|prefix| !prefix.is_empty());
    Entry {
        permission: Permission::named(words[0]).unwrap(),
        principal: format!("User:{}", words[1]),
        operation: Operation::named(words[2]).unwrap(),
        resource: Resource::named(words[3]).unwrap(),
        pattern: if prefix.is_some() { Pattern::Prefixed } else { Pattern::Literal },
        name: prefix.unwrap_or(words[4]).into(),
        host: "*".into(),
    }
}

/// `users`: those with a quota; `None`: the default.
fn rules(acls: &[&str], users: &[Option<&str>]) -> Rules {
    let quota = |user: &Option<&str>| Quota {
        entity: [("user".to_owned(), user.map(str::to_owned))].into(),
        values: [("producer_byte_rate".to_owned(), 1000.0)].into(),
    };
    Rules { acls: Some(acls.iter().copied().map(acl).collect()), quotas: users.iter().map(quota).collect() }
}

fn planned<'a>(active: &'a Rules, standby: &'a Rules, seen: Seen) -> Plan<'a> {
    let local = LocalPrincipals(["User:own", "User:other"].map(String::from).into());
    plan([active, standby], "User:own", &local, seen)
}

/// The number of changes, and why others are withheld.
fn outcome(active: &Rules, standby: &Rules) -> (usize, Vec<Reason>) {
    let plan = planned(active, standby, Seen::default());
    let acls: usize = plan.acls.iter().map(|(_, entries)| entries.len()).sum();
    (acls + plan.quotas.len(), plan.withheld.into_keys().collect())
}

fn allowed(entries: &BTreeSet<Entry>, open: bool) -> BTreeSet<(&'static str, &'static str)> {
    let acls = Acls { entries: entries.clone(), open, ..Acls::default() };
    let mut all = BTreeSet::new();
    for user in ["User:alice", "User:bob"] {
        let rights = acls.rights(user, Ipv4Addr::LOCALHOST.into());
        let topics =
            ["ab", "ac"].into_iter().filter(|topic| rights.allows(Operation::Read, Resource::Topic, topic));
        all.extend(topics.map(|topic| (user, topic)));
    }
    all
}

#[test]
fn no_moment_allows_what_neither_cluster_allows() {
    let pool = [
        "allow alice Read topic ab",
        "allow alice All topic a*",
        "allow * Read topic *",
        "deny alice Read topic a*",
        "deny * Read topic ab",
    ];
    for (own, open) in [(OWN, false), ("allow own All topic *", false), ("allow own All topic *", true)] {
        let subset = |bits: usize| {
            let chosen = (0..pool.len()).filter(|at| (bits >> at) & 1 == 1).map(|at| pool[at]);
            rules(&Vec::from_iter(chosen.chain([OWN, COMMON, own])), &[])
        };
        for bits in 0..1_usize << (2 * pool.len()) {
            let (active, standby) = (subset(bits), subset(bits >> pool.len()));
            let (wanted, mut state) = (active.acls.clone().unwrap(), standby.acls.clone().unwrap());
            let most = &allowed(&wanted, open) | &allowed(&state, open);

            let plan = planned(&active, &standby, Seen::default());

            for (action, entries) in &plan.acls {
                for &entry in entries {
                    assert!(if *action == Action::Create {
                        state.insert(entry.clone())
                    } else {
                        state.remove(entry)
                    });
                    assert!(allowed(&state, open).is_subset(&most), "{entry:?} in {plan:?}");
                }
            }
            assert_eq!(state == wanted, plan.withheld.is_empty(), "{plan:?}");
        }
    }
}

#[test]
fn a_revocation_comes_first_and_a_replaced_allow_after_its_successor() {
    let [revoked, new, old] =
        ["allow bob Read topic b", "allow alice Read topic a*", "allow alice Read topic a"];
    let (active, standby) = (rules(&[new], &[]), rules(&[OWN, "allow own All topic *", revoked, old], &[]));

    let plan = planned(&active, &standby, Seen::default());

    let found = Vec::from_iter(plan.acls.iter().map(|(_, entries)| entries[0].clone()));
    assert_eq!(found, [revoked, new, old].map(acl));
}

#[test]
fn pointsman_and_brokers_keep_their_own_acls_and_quotas() {
    let active = rules(&[COMMON, "deny own Read topic a", "allow other Read topic a"], &[Some("other")]);
    let standby = rules(
        &[COMMON, OWN, "allow broker ClusterAction cluster kafka-cluster", "allow broker Read topic *"],
        &[Some("own"), Some("broker")],
    );

    assert_eq!(outcome(&active, &standby), (0, vec![]));
}

#[test]
fn a_change_that_could_lock_out_pointsman_or_a_broker_is_withheld() {
    for (wanted, found, reason) in [
        ("deny * Write topic a", COMMON, Reason::AffectsPointsman),
        (COMMON, "deny * Write topic a", Reason::AffectsPointsman),
        (COMMON, "allow * Write topic a", Reason::AffectsPointsman),
        (COMMON, "allow * ClusterAction cluster kafka-cluster", Reason::AffectsPointsman),
        (COMMON, "allow kafka All cluster kafka-cluster", Reason::PossibleBroker),
    ] {
        let (active, standby) = (rules(&[COMMON, wanted], &[]), rules(&[OWN, COMMON, found], &[]));
        assert_eq!(outcome(&active, &standby), (0, vec![reason]), "{wanted}, {found}");
    }
}

#[test]
fn a_standby_that_knows_pointsman_under_another_name_is_not_changed() {
    let standby = rules(&["allow CN=own Alter cluster kafka-cluster"], &[Some("CN=own")]);

    assert_eq!(outcome(&rules(&[COMMON], &[Some("alice")]), &standby), (0, vec![Reason::UnknownPrincipal]));
}

#[test]
fn an_active_cluster_without_rules_deletes_only_if_it_had_some() {
    let (empty, full) = (rules(&[OWN], &[]), rules(&[OWN, COMMON], &[Some("alice")]));
    assert_eq!(outcome(&empty, &full), (0, vec![Reason::EmptySource]));
    assert_eq!(outcome(&Rules::default(), &full), (0, vec![Reason::NoAuthorizer]));

    let plan = planned(&empty, &full, planned(&full, &full, Seen::default()).seen);

    assert_eq!((plan.acls.len(), plan.quotas.len()), (1, 1));
}

#[test]
fn a_default_quota_is_copied_only_if_pointsman_has_its_own() {
    let active = rules(&[], &[None]);

    assert_eq!(outcome(&active, &rules(&[OWN], &[])), (0, vec![Reason::AffectsPointsman]));
    assert_eq!(outcome(&active, &rules(&[OWN], &[Some("own")])), (1, vec![]));
}

#[test]
fn what_the_active_cluster_has_never_got_is_not_deleted_after_a_switch() {
    let admin = "allow admin All cluster kafka-cluster";
    assert_eq!(
        outcome(&rules(&[admin], &[]), &rules(&[OWN, admin, COMMON], &[])),
        (0, vec![Reason::EmptySource])
    );
    let former = rules(&[OWN, COMMON, "deny * Read topic ab", "allow alice Read topic a*"], &[]);
    assert_eq!(
        outcome(&rules(&[COMMON], &[]), &former),
        (0, vec![Reason::AffectsPointsman, Reason::NeverCopied])
    );
}

#[test]
fn the_denial_of_a_local_principal_holds_back_an_allow_for_everybody() {
    let active = rules(&["allow * Read topic *", "deny other Read topic a"], &[]);
    assert_eq!(outcome(&active, &rules(&[OWN], &[])), (0, vec![Reason::Widens]));
}
