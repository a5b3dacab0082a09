//! What only the leader knows of each chain. It travels in the leader's report, so that the status of every instance has it.

use super::super::{chain::Chain, context::Local, membership::Fleet};
use crate::state::chain_id::ChainId;
use pointsman_core::{fleet::ChainVerdict, limits::READINESS_PROBLEM, observe::replication::Protection};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Time between two looks at the chains. Copiers measure no more often.
const INTERVAL: Duration = Duration::from_secs(1);
/// Least time between two wordings of the same faults. A reason can change with each retry, and each change is a write to etcd.
const REWORDING: Duration = Duration::from_secs(10);

impl Fleet {
    /// In each round, before the report.
    pub(super) fn update_verdicts(&mut self, local: &Local<'_>) {
        if self.follows() {
            self.verdicts = Default::default();
            return;
        }
        let (now, notes) = (local.now(), &mut self.verdicts);
        if now < notes.due {
            return;
        }
        notes.due = now + INTERVAL;
        let chains = local.chains.iter().filter_map(|chain| Some((chain.id.name().into(), verdict(chain)?)));
        let present: BTreeMap<Arc<str>, ChainVerdict> = chains.collect();
        let has_same_faults = present.keys().eq(notes.reported.keys())
            && present.values().zip(notes.reported.values()).all(|(new, old)| new.has_same_faults(old));
        if present != notes.reported && (!has_same_faults || now >= notes.changed + REWORDING) {
            (notes.reported, notes.changed) = (present, now);
        }
    }

    /// `None`: this instance leads, knows no leader, or has one whose release reports no verdicts.
    pub(in super::super) fn leaders_verdict(&self, chain: &ChainId) -> Option<&ChainVerdict> {
        let leader = self.member.leader().filter(|leader| leader.instance != *self.member.name())?;
        self.member.view().instances.get(&leader.instance)?.verdicts.get(chain.name())
    }
}

fn verdict(chain: &Chain) -> Option<ChainVerdict> {
    let copiers = &chain.one_log.as_ref()?.copiers.running;
    let journal_errors = copiers.iter().filter_map(|copier| {
        let error = copier.progress().journal_error?;
        Some((copier.clusters()[1].name.clone(), shortened(&error)))
    });
    let Protection { protected, unprotected_topics, standbys, .. } = chain.protection(0).unwrap_or_default();
    let reasons = standbys
        .iter()
        .filter_map(|standby| Some((standby.cluster.clone(), shortened(standby.reason.as_ref()?))));
    // Followers read that in the state.
    let is_in_sync = standbys.iter().any(|standby| standby.in_sync) && unprotected_topics.is_empty();
    Some(ChainVerdict {
        reasons: reasons.collect(),
        doubts_protection: is_in_sync && !protected,
        journal_errors: journal_errors.collect(),
        switch_fault: chain.logs_fault().map(|why| shortened(why)),
        defers_failback: chain.machine.may_fail_back() && chain.machine.failback().is_none(),
    })
}

/// A reason can quote a broker, and every instance reads the report in every round.
fn shortened(text: &str) -> String {
    text.chars().take(READINESS_PROBLEM).collect()
}
