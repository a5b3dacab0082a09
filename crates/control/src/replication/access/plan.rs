//! The changes that give a standby the ACLs and quotas of the active cluster. This is a pure function.
//!
//! No state between two changes allows what neither cluster has allowed, and no change takes a right from Pointsman or a broker.

use crate::{
    access::clusters::{EVERYBODY, LocalPrincipals, QuotaDifference, acl_text, allowed_on_cluster, user},
    kafka::{
        CLIENT,
        admin::access::{Entity, Quota},
    },
};
use pointsman_core::access::acl::{
    ANY, Entry,
    Operation::{self, All, Alter, ClusterAction, Delete, Describe, Read, Write},
    Pattern::{Literal, Prefixed},
    Permission::{Allow, Deny},
    Resource, USER,
};
use std::collections::{BTreeMap, BTreeSet};

/// What was read from one cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct Rules {
    /// `None`: it has no authorizer.
    pub(super) acls: Option<BTreeSet<Entry>>,
    pub(super) quotas: Vec<Quota>,
}

/// Whether the active cluster has been seen with ACLs, and with quotas. One that never had any may have taken over before its first copy.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Seen {
    acls: bool,
    quotas: bool,
}

#[derive(Debug, Default)]
pub(super) struct Plan<'a> {
    /// A step may begin only when all before it have succeeded.
    pub(super) acls: Vec<(Action, Vec<&'a Entry>)>,
    /// Removals come last.
    pub(super) quotas: Vec<QuotaDifference>,
    /// The differences that stay.
    pub(super) withheld: BTreeMap<Reason, Vec<String>>,
    /// For the next plan.
    pub(super) seen: Seen,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Delete,
}

/// Why a difference is left to an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum Reason {
    #[error("only one of the two clusters has an authorizer, or neither")]
    NoAuthorizer,
    #[error(
        "no ACL there allows Pointsman's principal Alter on the cluster; check `principal`, and run pointsman rights"
    )]
    UnknownPrincipal,
    #[error("the active cluster has none at all, and may never have got its copy")]
    EmptySource,
    #[error("they also apply to Pointsman or the brokers")]
    AffectsPointsman,
    #[error("a principal with All on the cluster may be a broker; if so, list it in local_principals")]
    PossibleBroker,
    #[error("they would allow too much while other differences stay")]
    Widens,
    #[error("they belong to a denial that is not copied, so the active cluster may never have got them")]
    NeverCopied,
}

/// `own`: Pointsman's principal on the standby.
pub(super) fn plan<'a>(
    [active, standby]: [&'a Rules; 2],
    own: &str,
    local: &LocalPrincipals,
    seen: Seen,
) -> Plan<'a> {
    let local = local.with_brokers(active.acls.iter().chain(&standby.acls).flatten());
    let is_copied = |entry: &Entry| !local.0.contains(&entry.principal);
    // An administrator's ACLs and those for everybody may be all that a cluster has before its first copy.
    let admins =
        BTreeSet::from_iter(allowed_on_cluster(active.acls.iter().flatten(), All).chain([EVERYBODY]));
    let is_of_application = |entry: &Entry| is_copied(entry) && !admins.contains(entry.principal.as_str());
    let seen = Seen {
        acls: seen.acls || active.acls.iter().flatten().any(is_of_application),
        quotas: seen.quotas || !local.quota_differences(&active.quotas, &[]).is_empty(),
    };
    let (guard, mut plan) = (Guard::new([active, standby], own, seen), Plan { seen, ..Plan::default() });
    if let Some((wanted, found)) = active.acls.as_ref().zip(standby.acls.as_ref()) {
        let created = local.only_in(wanted, found).into_iter().map(|entry| (Action::Create, entry));
        let deleted = local.only_in(found, wanted).into_iter().map(|entry| (Action::Delete, entry));
        let local_denials =
            wanted.difference(found).filter(|entry| !is_copied(entry) && entry.permission == Deny);
        let changes = plan.admit(created.chain(deleted), local_denials.collect(), &guard);
        plan.acls = ordered(changes, &guard);
    } else {
        for entry in active.acls.iter().chain(&standby.acls).flatten().filter(|entry| is_copied(entry)) {
            plan.withhold(Reason::NoAuthorizer, acl_text(entry));
        }
    }
    for difference in local.quota_differences(&active.quotas, &standby.quotas) {
        match guard.check_quota(&difference) {
            Ok(()) => plan.quotas.push(difference),
            Err(reason) => plan.withhold(reason, difference.to_string()),
        }
    }
    plan.quotas.sort_by_key(|difference| difference.wanted.is_none());
    plan
}

type Change<'a> = (Action, &'a Entry);

impl<'a> Plan<'a> {
    /// Returns the changes that are safe, and withholds the others. `missed`: denials that the standby does not get.
    fn admit(
        &mut self,
        changes: impl Iterator<Item = Change<'a>>,
        mut missed: Vec<&'a Entry>,
        guard: &Guard<'_>,
    ) -> Vec<Change<'a>> {
        let (narrowing, widening): (Vec<_>, Vec<_>) = changes.partition(|change| narrows(*change));
        let kept =
            widening.iter().filter(|change| change.0 == Action::Delete && guard.check_acl(**change).is_err());
        let (mut admitted, kept_denials) = (Vec::new(), Vec::from_iter(kept.map(|(_, entry)| *entry)));
        for change @ (_, entry) in narrowing.into_iter().chain(widening) {
            // A new allow needs the denials that limit it, and a denial stays as long as the allows that it limits.
            let is_counterpart = |other: &&Entry| {
                (entry.permission == Deny || other.permission == Deny) && overlap(entry, other)
            };
            // Before a switch this allow was withheld because of such a denial, so no other cluster has it.
            let was_withheld = (change.0, entry.permission) == (Action::Delete, Allow)
                && kept_denials.iter().any(is_counterpart);
            match guard.check_acl(change).and(if was_withheld { Err(Reason::NeverCopied) } else { Ok(()) }) {
                Ok(()) if narrows(change) || !missed.iter().any(is_counterpart) => admitted.push(change),
                Ok(()) => self.withhold(Reason::Widens, acl_text(entry)),
                Err(reason) => {
                    missed.extend(narrows(change).then_some(entry));
                    self.withhold(reason, acl_text(entry));
                }
            }
        }
        admitted
    }

    fn withhold(&mut self, reason: Reason, what: String) {
        self.withheld.entry(reason).or_default().push(what);
    }
}

/// Plain revocations come first, so that a refused creation cannot delay them. An allow that may have a successor goes after that has come:
/// its user keeps the right, and `allow.everyone.if.no.acl.found` opens nothing meanwhile.
fn ordered<'a>(changes: Vec<Change<'a>>, guard: &Guard<'_>) -> Vec<(Action, Vec<&'a Entry>)> {
    let created = changes.iter().filter(|(action, _)| *action == Action::Create);
    let gaining: BTreeSet<&'a str> = created.map(|&(_, entry)| entry.principal.as_str()).collect();
    let is_plain = |entry: &Entry| {
        entry.principal != EVERYBODY
            && !gaining.contains(EVERYBODY)
            && !gaining.contains(entry.principal.as_str())
            && guard.own_acls.iter().any(|own| covers(own, entry))
    };
    let mut steps = BTreeMap::new();
    for (action, entry) in changes {
        let rank = match (action, entry.permission) {
            (Action::Delete, Allow) if is_plain(entry) => 0,
            (Action::Create, Deny) => 1,
            (Action::Create, Allow) => 2,
            (Action::Delete, Allow) => 3,
            (Action::Delete, Deny) => 4,
        };
        steps.entry(rank).or_insert_with(|| (action, Vec::new())).1.push(entry);
    }
    steps.into_values().collect()
}

/// What decides whether a single change is safe.
struct Guard<'a> {
    /// What the standby allows Pointsman by name.
    own_acls: Vec<&'a Entry>,
    /// Pointsman's on the active cluster, and on the standby.
    own_quotas: [Option<&'a Quota>; 2],
    /// Otherwise the brokers may know Pointsman under another name, whose ACLs would be deleted.
    is_confirmed: bool,
    possible_brokers: BTreeSet<&'a str>,
    active_has_authorizer: bool,
    seen: Seen,
}

impl<'a> Guard<'a> {
    fn new([active, standby]: [&'a Rules; 2], own: &str, seen: Seen) -> Self {
        let found = || standby.acls.iter().flatten();
        let own_acls =
            Vec::from_iter(found().filter(|entry| entry.principal == own && entry.permission == Allow));
        let entity = Entity::from([("user".into(), Some(own.strip_prefix(USER).unwrap_or(own).into()))]);
        Self {
            is_confirmed: standby.acls.is_none()
                || own_acls.iter().any(|entry| entry.resource == Resource::Cluster && entry.says_of(Alter)),
            own_acls,
            own_quotas: [active, standby]
                .map(|rules| rules.quotas.iter().find(|quota| quota.entity == entity)),
            possible_brokers: allowed_on_cluster(active.acls.iter().flatten().chain(found()), All).collect(),
            active_has_authorizer: active.acls.is_some(),
            seen,
        }
    }

    fn check_acl(&self, (action, entry): Change<'_>) -> Result<(), Reason> {
        let is_needed = |operation: &Operation| match (action, entry.permission) {
            _ if !entry.says_of(*operation) => false,
            // What is never created is never deleted either, or a switch would remove it from its only cluster.
            (_, Deny) => true,
            (Action::Create, Allow) => *operation == ClusterAction,
            (Action::Delete, Allow) => {
                *operation == ClusterAction
                    || !self.own_acls.iter().any(|own| covers(own, entry) && own.says_of(*operation))
            }
        };
        if !self.is_confirmed {
            Err(Reason::UnknownPrincipal)
        } else if action == Action::Delete && !self.seen.acls {
            Err(Reason::EmptySource)
        } else if self.possible_brokers.contains(entry.principal.as_str()) {
            Err(Reason::PossibleBroker)
        } else if entry.principal == EVERYBODY && used_operations(entry.resource).iter().any(is_needed) {
            Err(Reason::AffectsPointsman)
        } else {
            Ok(())
        }
    }

    fn check_quota(
        &self,
        QuotaDifference { entity, key, wanted, .. }: &QuotaDifference,
    ) -> Result<(), Reason> {
        let client = entity.get("client-id").and_then(Option::as_deref);
        // The quota of a user comes before all defaults. What was withheld from the active cluster is not removed here.
        let limits_copier = user(entity).is_none()
            && client.is_none_or(|client| client == CLIENT)
            && self.own_quotas[usize::from(wanted.is_some())..]
                .iter()
                .any(|own| own.is_none_or(|own| !own.values.contains_key(key)));
        match wanted {
            _ if !self.is_confirmed => Err(Reason::UnknownPrincipal),
            None if !self.active_has_authorizer => Err(Reason::NoAuthorizer),
            None if !self.seen.quotas => Err(Reason::EmptySource),
            _ if limits_copier => Err(Reason::AffectsPointsman),
            _ => Ok(()),
        }
    }
}

fn narrows((action, entry): Change<'_>) -> bool {
    matches!((action, entry.permission), (Action::Create, Deny) | (Action::Delete, Allow))
}

/// What Pointsman or the brokers do with such a resource.
fn used_operations(resource: Resource) -> &'static [Operation] {
    use Operation::{AlterConfigs, DescribeConfigs, IdempotentWrite};
    match resource {
        Resource::Topic => resource.operations(),
        Resource::Cluster => {
            &[Describe, DescribeConfigs, Alter, AlterConfigs, IdempotentWrite, ClusterAction]
        }
        Resource::Group => &[Read, Describe, Delete],
        Resource::TransactionalId => &[Write, Describe],
        Resource::DelegationToken | Resource::User => &[],
    }
}

/// Whether the first ACL names every resource that the second one names.
fn covers(outer: &Entry, inner: &Entry) -> bool {
    outer.resource == inner.resource
        && match outer.pattern {
            Literal => outer.name == ANY || (inner.pattern == Literal && outer.name == inner.name),
            Prefixed => inner.name.starts_with(&outer.name),
        }
}

/// Whether both can apply to one request. Hosts are ignored, because one address has several spellings.
fn overlap(a: &Entry, b: &Entry) -> bool {
    (a.principal == b.principal || a.principal == EVERYBODY || b.principal == EVERYBODY)
        && (covers(a, b) || covers(b, a))
        && a.resource.operations().iter().any(|operation| a.says_of(*operation) && b.says_of(*operation))
}
