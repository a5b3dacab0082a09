//! `copy.access`: the leader gives a standby the ACLs and client quotas of the active cluster.
//!
//! Each turn reads both clusters, and changes nothing unless all reads succeed. `plan.rs` decides.

mod plan;

use super::link::{Fault, Link};
use crate::{
    access::clusters::{LocalPrincipals, QuotaDifference, acl_text},
    kafka::{Brokers, admin::ANY},
    live::rights::listed,
};
use plan::{Action, Rules, Seen};
use pointsman_core::access::acl::Entry;
use pointsman_wire::ApiKey;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// Time between two turns.
const PAUSE: Duration = Duration::from_secs(5);
/// ACLs in one request. A controller takes 10,000, but compares each deletion with all of its ACLs.
const AT_ONCE: usize = 200;

struct AccessCopier<'a> {
    link: &'a Link,
    source: Brokers,
    target: Brokers,
    seen: Seen,
}

pub(super) async fn run(link: Arc<Link>) {
    let (cluster, mut copier, mut reported) = (&*link.target.cluster.name, None, Vec::new());
    loop {
        if is_due(&link) {
            let turn = copier.get_or_insert_with(|| AccessCopier::new(&link)).turn().await;
            let problems = turn.unwrap_or_else(|fault| vec![failure(fault)]);
            for problem in problems.iter().filter(|problem| !reported.contains(*problem)) {
                tracing::warn!(cluster, "copy.access: {problem}");
            }
            reported = problems;
        } else {
            // A cluster may return empty, so what was seen of it no longer counts.
            copier = None;
        }
        sleep(PAUSE).await;
    }
}

impl<'a> AccessCopier<'a> {
    fn new(link: &'a Link) -> Self {
        Self {
            link,
            source: Brokers::new(&link.source),
            target: Brokers::new(&link.target),
            seen: Seen::default(),
        }
    }

    /// Returns a message for each kind of difference that stays.
    async fn turn(&mut self) -> Result<Vec<String>, Fault> {
        principals(self.link)?;
        let (standby, active) = (read(&mut self.target).await?, read(&mut self.source).await?);
        let (own, local) = principals(self.link)?;
        let plan = plan::plan([&active, &standby], &own, &local, self.seen);
        self.seen = plan.seen;
        let outcomes = [self.change_acls(&plan.acls).await, self.change_quotas(&plan.quotas).await];
        let withheld = plan.withheld.iter().map(|(reason, all)| {
            let names = listed(&Vec::from_iter(all.iter().map(String::as_str)));
            format!("differences stay ({} in all): {names}; {reason}", all.len())
        });
        Ok(withheld.chain(outcomes.into_iter().filter_map(Result::err).map(failure)).collect())
    }

    async fn change_acls(&mut self, steps: &[(Action, Vec<&Entry>)]) -> Result<(), Fault> {
        for (action, entries) in steps {
            for entries in entries.chunks(AT_ONCE) {
                let (side, mut admin) = self.target.controller().await?;
                check_permit(self.link)?;
                let verb = match action {
                    Action::Create => side.ask(admin.create_acls(entries)).await.map(|()| "created"),
                    Action::Delete => side.ask(admin.delete_acls(entries)).await.map(|()| "deleted"),
                }?;
                let acls = Vec::from_iter(entries.iter().copied().map(acl_text));
                tracing::info!(cluster = &*side.cluster.name, "copy.access has {verb} ACLs: {acls:?}");
            }
        }
        Ok(())
    }

    /// A value that the standby refuses does not hold up other values, but it does hold up removals.
    async fn change_quotas(&mut self, differences: &[QuotaDifference]) -> Result<(), Fault> {
        let mut outcome = Ok(());
        for difference @ QuotaDifference { entity, key, wanted, .. } in differences {
            if wanted.is_none() && outcome.is_err() {
                break;
            }
            let (side, mut admin) = self.target.controller().await?;
            check_permit(self.link)?;
            match side.ask(async { Ok(admin.set_quota(entity, key, *wanted).await) }).await? {
                Ok(()) => {
                    let quota = difference.to_string();
                    tracing::info!(
                        cluster = &*side.cluster.name,
                        "copy.access has corrected the quota {quota:?}"
                    );
                }
                Err(error) => outcome = outcome.and(Err(side.fault(&error))),
            }
        }
        outcome
    }
}

fn is_due(link: &Link) -> bool {
    link.is_up() && {
        let view = link.view();
        view.copy.access && view.share.leads
    }
}

/// These writes move no offset, so a switch does not wait for them.
fn check_permit(link: &Link) -> Result<(), Fault> {
    if is_due(link) && !link.writes.is_closed() && (link.around.has_permit)() {
        principals(link).map(drop)
    } else {
        Err(link.target.transient("this instance no longer copies to it"))
    }
}

/// Pointsman's principal on the standby, and those that are not copied. Fails if the standby must not be changed.
fn principals(link: &Link) -> Result<(String, LocalPrincipals), Fault> {
    let view = link.view();
    // A prefix hides the denials that reach beyond it.
    if !view.exclusive.contains(&link.target.id) || link.target.dialer.renaming().is_some() {
        return Err(Fault::lasting("the standby has another chain or `as`; set them there yourself"));
    }
    let own = |id| view.access.iter().find(|(known, _)| *known == id)?.1.own_principal();
    let own = own(link.source.id).and(own(link.target.id)).ok_or_else(|| {
        Fault::lasting("Pointsman's principal is unknown; set `principal` of both clusters")
    })?;
    Ok((own, LocalPrincipals::configured(&Vec::from_iter(view.access.iter().map(|(_, access)| access)))))
}

async fn read(brokers: &mut Brokers) -> Result<Rules, Fault> {
    let (side, mut admin) = brokers.controller().await?;
    let mut rules = Rules { acls: side.ask(admin.acls()).await?, quotas: Vec::new() };
    if admin.offers(ApiKey::DESCRIBE_CLIENT_QUOTAS, ANY) {
        rules.quotas = side.ask(admin.quotas()).await?;
    }
    Ok(rules)
}

fn failure(fault: Fault) -> String {
    let why = fault.words();
    format!("ACLs or quotas are not copied: {why}")
}

#[cfg(test)]
mod tests;
