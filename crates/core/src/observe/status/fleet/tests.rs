//! What every instance shows of its fleet.

use super::Reaches;
use crate::{
    cluster::health::Standing,
    config::Decide,
    fleet::{ChainVerdict, Contact, Finding, Reach, Report, Vote},
    observe::replication::{Protection, SyncStandby},
};
use std::{collections::BTreeMap, sync::Arc};

#[test]
fn a_finding_counts_before_a_contact_and_that_before_a_vote() {
    let vote = Vote { standing: Standing::Quorum, max_epoch: 0 };
    let missed = Contact::default();
    let found = Contact { finding: Finding { check: 1, cut_off: ["a".into()].into() }, ..Contact::default() };
    let report = Report {
        clusters: [("found".into(), vote), ("missed".into(), vote), ("voted".into(), vote)].into(),
        contacts: Some([("found".into(), found), ("missed".into(), missed)].into()),
        ..Report::default()
    };
    let reports: BTreeMap<Arc<str>, Report> = [("a".into(), report)].into();

    let row = Reaches::row("a", &reports["a"], Reach::of(&reports, None, Decide::Majority));

    assert_eq!(Vec::from_iter(row.into_values()), [Reaches::CutOff, Reaches::No, Reaches::Yes]);
}

#[test]
fn a_follower_gives_the_leaders_reason_and_claims_no_protection_that_the_leader_doubts() {
    let standby = |cluster: &str, reason: Option<&str>| SyncStandby {
        cluster: cluster.into(),
        in_sync: reason.is_none(),
        reason: reason.map(String::from),
    };
    let standbys = vec![standby("behind", Some("it has not caught up")), standby("joined", None)];
    let mut protection = Protection { protected: true, standbys, ..Protection::default() };
    let reasons = [("behind".into(), "too slow".to_owned()), ("joined".into(), "outdated".to_owned())].into();

    protection.adopt(&ChainVerdict { reasons, doubts_protection: true, ..ChainVerdict::default() });

    assert_eq!(protection.standbys, [standby("behind", Some("too slow")), standby("joined", None)]);
    assert!(!protection.protected);
}
