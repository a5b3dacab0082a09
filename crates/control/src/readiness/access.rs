//! The check `access`: the clusters' own ACLs, quotas and SCRAM users.
//!
//! It has its own connections and deadline. Hosted clusters often refuse these requests, and that is at most a warning.

use super::{
    kinds::{
        ACCESS, ACCESS_NOT_COPIED, ACCESS_OF_OTHERS, EXTERNAL_RIGHTS, NO_LOGIN, NOT_VISIBLE, SHARED_QUOTAS,
        UNENFORCED, USERS, USERS_OF_OTHERS,
    },
    scope::{ComparedAccess, Member, Scope},
};
use crate::{
    access::{
        clusters::{EVERYBODY, LocalPrincipals, acl_text, user},
        one_user::{shared_quotas, users_with_acls},
    },
    kafka::{Admin, CallError, admin::access::Quota},
    live::{self, rights},
    tasks::spawn_blocking,
};
use pointsman_core::{
    access::acl::{ANY, Entry, USER},
    cluster::api_versions::ApiVersions,
    config::{ClusterSasl, Login, Replication, TokenSource},
    limits::{READINESS_ACCESS, READINESS_UNUSED_ACCESS},
    observe::readiness::Finding,
};
use pointsman_wire::ApiKey;
use std::{collections::BTreeSet, sync::Arc};
use tokio::{task::JoinSet, time::timeout};

/// What one cluster has said, or why it has not.
struct Answers {
    /// `None`: it has no authorizer.
    acls: Result<Option<BTreeSet<Entry>>, String>,
    /// It lists ACLs, and nothing shows that they have an effect.
    may_ignore_acls: bool,
    quotas: Result<Vec<Quota>, String>,
    users: Result<BTreeSet<String>, String>,
}

/// The principals under which clients of Pointsman reach the clusters, apart from its own.
enum Clients {
    Any,
    Only(BTreeSet<String>),
}

/// The active cluster and one standby.
struct Comparison<'a> {
    scope: &'a Scope,
    standby: &'a Member,
    clients: &'a Clients,
    local: LocalPrincipals,
    found: Vec<Finding>,
}

/// `offered`: by the active cluster. `standbys`: the indexes of those that have answered in this round.
pub(super) async fn check(scope: &Arc<Scope>, offered: &ApiVersions, standbys: Vec<usize>) -> Vec<Finding> {
    if standbys.is_empty() || !(offered.apis.contains_key(&ApiKey::DESCRIBE_ACLS.0) || is_copied(scope)) {
        return Vec::new();
    }
    let (clients, last) = (Clients::of(scope), scope.active.memory.lock().await.access.take());
    let compared = match last {
        Some(last) if !matters(scope, &clients) && scope.now < last.at + READINESS_UNUSED_ACCESS => last,
        _ => read_and_compare(scope, clients, standbys).await,
    };
    let found = compared.found.iter().cloned().chain(without_login(scope, &compared.users)).collect();
    scope.active.memory.lock().await.access = Some(compared);
    found
}

async fn read_and_compare(scope: &Arc<Scope>, clients: Clients, standbys: Vec<usize>) -> ComparedAccess {
    let mut reads = JoinSet::new();
    for at in standbys {
        let scope = scope.clone();
        reads.spawn(async move { (at, read(&scope.standbys[at]).await) });
    }
    let (active, standbys, shared) = (read(&scope.active).await, reads.join_all().await, scope.clone());
    let compared = spawn_blocking(move || {
        let mut found = Vec::from_iter(quotas_of_one_user(&shared, &shared.active, &active));
        for (at, answers) in &standbys {
            let standby = &shared.standbys[*at];
            found.extend(quotas_of_one_user(&shared, standby, answers));
            found.extend(compare(&shared, standby, &clients, [&active, answers]));
        }
        (found, applications(&shared, &active))
    });
    let (found, users) = compared.await.unwrap_or_else(|error| {
        (vec![NOT_VISIBLE.found(None, &format!("ACLs are not compared: {error}"))], BTreeSet::new())
    });
    ComparedAccess { at: scope.now, found, users }
}

fn quotas_of_one_user(scope: &Scope, member: &Member, answers: &Answers) -> Option<Finding> {
    if scope.is_passthrough || scope.forwards_logins {
        return None;
    }
    let problem = shared_quotas(&member.config, answers.quotas.as_ref().ok()?, member.servers.first()?)?;
    Some(SHARED_QUOTAS.found(&member.config.name, &problem))
}

/// The users with ACLs on the active cluster. On a cluster that another chain has too, they may be that chain's.
fn applications(scope: &Scope, active: &Answers) -> BTreeSet<String> {
    let chain =
        Vec::from_iter(scope.standbys.iter().chain([&scope.active]).map(|member| &member.config.access));
    match &active.acls {
        Ok(Some(acls)) if scope.active.is_exclusive => users_with_acls(acls, &chain),
        _ => BTreeSet::new(),
    }
}

fn without_login(scope: &Scope, users: &BTreeSet<String>) -> Option<Finding> {
    let ((file, realm), name) = (scope.logins.as_ref()?, &scope.active.config.name);
    let what = format!("users have ACLs on {name}, and no login in {}", file.display());
    NO_LOGIN.naming(name, &what, users.iter().filter(|user| !realm.users.0.contains_key(*user)))
}

/// The clusters on which IAM policies decide, and no ACL.
pub(super) fn policies(scope: &Scope) -> Option<Finding> {
    let has_iam = |member: &&Member| {
        let mut logins = member.config.access.sasl.iter().chain(member.config.access.credentials.values());
        logins.any(|sasl| matches!(sasl.login, Login::Token { source: TokenSource::AwsMskIam(_), .. }))
    };
    let names = scope.standbys.iter().chain([&scope.active]).filter(has_iam).map(|of| &of.config.name);
    EXTERNAL_RIGHTS.naming(None, "the IAM policies of clusters are neither copied nor compared", names)
}

async fn read(member: &Member) -> Answers {
    let text = |error: CallError| format!("{}: {}", member.config.name, error.with_api());
    let failed = |why: String| Answers {
        acls: Err(why.clone()),
        may_ignore_acls: false,
        quotas: Err(why.clone()),
        users: Err(why),
    };
    let mut answers = failed(text(CallError::late(READINESS_ACCESS)));
    let asked = async {
        for server in &member.servers {
            match live::open(&member.dialer, server, READINESS_ACCESS).await {
                Ok(mut connection) => {
                    let mut admin = Admin::Broker(&mut connection);
                    answers.acls = admin.acls().await.map_err(text);
                    answers.quotas = admin.quotas().await.map_err(text);
                    answers.users = admin.scram_users().await.map_err(text);
                    if matches!(&answers.acls, Ok(Some(acls)) if !acls.is_empty()) {
                        answers.may_ignore_acls = matches!(rights::are_enforced(&mut admin).await, Ok(false));
                    }
                    return;
                }
                Err(error) => answers = failed(text(error)),
            }
        }
    };
    let _ = timeout(READINESS_ACCESS, Box::pin(asked)).await;
    answers
}

fn compare(scope: &Scope, standby: &Member, clients: &Clients, both: [&Answers; 2]) -> Vec<Finding> {
    let acls = both.into_iter().flat_map(|answers| answers.acls.iter().flatten().flatten());
    let local = scope.local_principals.with_brokers(acls);
    let mut comparison = Comparison { scope, standby, clients, local, found: Vec::new() };
    if let Some([wanted, found]) = comparison.visible("ACLs", both.map(|answers| &answers.acls)) {
        comparison.acls(wanted.as_ref(), found.as_ref());
        if let Some(wanted) = wanted.as_ref().filter(|wanted| !wanted.is_empty()) {
            comparison.unproved(wanted, both[1].may_ignore_acls);
        }
    }
    if let Some([wanted, found]) = comparison.visible("quotas", both.map(|answers| &answers.quotas)) {
        comparison.quotas(wanted, found);
    }
    if let Some([wanted, found]) = comparison.visible("SCRAM users", both.map(|answers| &answers.users)) {
        comparison.users(wanted, found);
    }
    comparison.found
}

impl Comparison<'_> {
    fn visible<'a, T>(&mut self, what: &str, both: [&'a Result<T, String>; 2]) -> Option<[&'a T; 2]> {
        match both {
            [Ok(wanted), Ok(found)] => return Some([wanted, found]),
            [Err(why), _] | [_, Err(why)] if matters(self.scope, self.clients) => {
                self.found.push(
                    NOT_VISIBLE.found(&self.standby.config.name, &format!("{what} are not compared: {why}")),
                );
            }
            _ => {}
        }
        None
    }

    fn acls(&mut self, wanted: Option<&BTreeSet<Entry>>, found: Option<&BTreeSet<Entry>>) {
        let (from, to) = (&self.scope.active.config.name, &self.standby.config.name);
        let only_in = |one, other| {
            let entries = self.local.only_in(one, other).into_iter();
            Vec::from_iter(entries.map(|entry| (entry.principal.clone(), acl_text(entry))))
        };
        match (wanted, found) {
            (Some(wanted), Some(found)) => {
                let (missing, further) = (only_in(wanted, found), only_in(found, wanted));
                self.note(&format!("{to} lacks ACLs of {from}"), missing);
                if self.standby.is_exclusive {
                    self.note(&format!("{to} has ACLs that {from} lacks"), further);
                }
            }
            (Some(_), None) => {
                self.note("the standby has no authorizer", [(EVERYBODY.into(), to.to_string())]);
            }
            (None, Some(_)) if matters(self.scope, self.clients) => {
                self.note("only the standby has an authorizer", [(EVERYBODY.into(), to.to_string())]);
            }
            (None, _) => {}
        }
    }

    /// What equal ACLs do not prove.
    fn unproved(&mut self, wanted: &BTreeSet<Entry>, may_ignore_acls: bool) {
        let name = &self.standby.config.name;
        if may_ignore_acls {
            self.found.push(UNENFORCED.found(name, &format!("nothing shows that {name} enforces its ACLs")));
        }
        let principals = wanted.iter().map(|entry| &entry.principal);
        let roles = principals.filter(|of| !of.starts_with(USER) && !self.local.0.contains(*of));
        let what = "the members of roles and groups are neither copied nor compared";
        self.found.extend(EXTERNAL_RIGHTS.naming(name, what, BTreeSet::from_iter(roles)));
    }

    fn quotas(&mut self, wanted: &[Quota], found: &[Quota]) {
        let mut all = self.local.quota_differences(wanted, found);
        all.retain(|quota| quota.wanted.is_some() || self.standby.is_exclusive);
        let (name, what) =
            (&self.standby.config.name, format!("quotas differ on {}", self.standby.config.name));
        if !matters(self.scope, self.clients) {
            // The quota of a client id also applies to Pointsman's user.
            let of_ids = all.extract_if(.., |quota| !quota.entity.contains_key("user"));
            self.found.extend(ACCESS.blocking_if(false).naming(
                name,
                &what,
                of_ids.map(|quota| quota.to_string()),
            ));
        }
        let named = all
            .iter()
            .map(|quota| (format!("{USER}{}", user(&quota.entity).unwrap_or(ANY)), quota.to_string()));
        self.note(&what, named);
    }

    fn users(&mut self, wanted: &BTreeSet<String>, found: &BTreeSet<String>) {
        let (from, to) = (&self.scope.active.config.name, &self.standby.config.name);
        // The logins of `credentials` are tried, and may have another mechanism there.
        let blocks = self.scope.is_passthrough || self.scope.forwards_logins;
        let is_used =
            |name: &&String| is_copied(self.scope) || self.clients.include(&format!("{USER}{name}"));
        let mut sides = vec![(format!("{to} lacks SCRAM users of {from}"), wanted.difference(found), blocks)];
        if self.standby.is_exclusive {
            sides.push((format!("{to} has SCRAM users that {from} lacks"), found.difference(wanted), false));
        }
        for (what, names, blocks) in sides {
            let (used, others): (Vec<_>, Vec<_>) =
                names.filter(|name| !self.local.has_user(name)).partition(is_used);
            self.found.extend(USERS.blocking_if(blocks).naming(to, &what, used));
            self.found.extend(USERS_OF_OTHERS.naming(to, &what, others));
        }
    }

    /// `differences`: each with its principal.
    fn note(&mut self, what: &str, differences: impl IntoIterator<Item = (String, String)>) {
        let (blocking, others): (Vec<_>, Vec<_>) =
            differences.into_iter().partition(|(principal, _)| self.clients.include(principal));
        for (blocks, differences) in [(true, blocking), (false, others)] {
            let kind = match (is_copied(self.scope), blocks) {
                (true, _) => ACCESS_NOT_COPIED.blocking_if(blocks),
                (false, true) => ACCESS,
                (false, false) => ACCESS_OF_OTHERS,
            };
            self.found.extend(kind.naming(
                &self.standby.config.name,
                what,
                differences.iter().map(|(_, text)| text),
            ));
        }
    }
}

impl Clients {
    fn of(scope: &Scope) -> Self {
        if scope.is_passthrough || scope.forwards_logins {
            return Self::Any;
        }
        let members = scope.standbys.iter().chain([&scope.active]);
        let logins = members.flat_map(|member| member.config.access.credentials.values());
        // A token can stand for any principal.
        logins.map(ClusterSasl::principal).collect::<Option<_>>().map_or(Self::Any, Self::Only)
    }

    fn include(&self, principal: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Only(all) => all.contains(principal) || (principal == EVERYBODY && !all.is_empty()),
        }
    }
}

fn is_copied(scope: &Scope) -> bool {
    scope.copy.access && scope.replication == Replication::Asynchronous
}

/// Otherwise differences concern only applications that bypass Pointsman.
fn matters(scope: &Scope, clients: &Clients) -> bool {
    is_copied(scope) || clients.include(EVERYBODY)
}
