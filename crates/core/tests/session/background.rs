//! Costly requests: the session hands their work to an executor, one job at a time, and bounds it.

use crate::{
    authorization::codes,
    harness::{Rig, cluster, primary_topics},
    mesh::routes,
};
use pointsman_core::{
    access::acl::Entry,
    cluster::topology::CoordinatorKind,
    limits,
    session::Session,
    support::work::{Executor, Work},
};
use pointsman_wire::value::{Struct, Value};
use std::{
    sync::{Arc, Mutex},
    task::Waker,
};

const ADMIN: &str = "- { allow: User:ANONYMOUS, operations: ALTER, cluster: kafka-cluster }";

#[derive(Debug, Default)]
struct Queue(Mutex<Vec<Work<()>>>);

impl Executor for Queue {
    fn submit(&self, job: Work<()>) {
        self.0.lock().expect("no panic").push(job);
    }
}

/// Sends a request on a new connection, and returns its job.
fn job_of(rig: &mut Rig, (key, version): (i16, i16), request: &Struct) -> Work<()> {
    let queue = Arc::new(Queue::default());
    rig.session = Session::new(rig.view.clone(), Some(0), Arc::default()).with_executor(queue.clone());
    rig.ask(key, version, request);
    assert!(rig.replies().is_empty() && rig.sent().is_empty() && !rig.session.accepts());
    queue.0.lock().expect("no panic").pop().expect("a job")
}

fn wake(rig: &mut Rig) {
    assert!(rig.session.poll_news(Waker::noop()));
    rig.tick();
}

fn any_acl() -> Struct {
    let codes = ["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"];
    let filter = codes.into_iter().fold(Struct::new(), |filter, field| filter.with(field, 1));
    ["ResourceNameFilter", "PrincipalFilter", "HostFilter"]
        .into_iter()
        .fold(filter, |of, field| of.with(field, Value::Null))
}

fn search(pattern: &str) -> (Rig, Work<()>) {
    let primary = cluster("primary", Some(primary_topics()));
    primary.topology.set_coordinator(CoordinatorKind::Group, "g", Some(1));
    let mut rig = Rig::mesh(&[primary], routes(&[("*", 0)]), 3);
    let join = Struct::new().with("GroupId", "g").with("MemberId", "m").with("SubscribedTopicRegex", pattern);
    let job = job_of(&mut rig, (68, 1), &join);
    (rig, job)
}

#[test]
fn acls_are_described_by_a_job_also_over_a_switch() {
    let mut rig = Rig::ruled(ADMIN);
    let job = job_of(&mut rig, (29, 3), &any_acl());
    rig.switch();
    job.run(&|| false);
    wake(&mut rig);
    assert_eq!(rig.reply().array("Resources").len(), 1);
    assert!(rig.session.accepts());
}

#[test]
fn a_pattern_is_expanded_by_a_job() {
    let (mut rig, job) = search("o.*");
    job.run(&|| false);
    wake(&mut rig);
    assert_eq!(rig.sent_one().body.array("SubscribedTopicNames"), [Value::from("orders")]);
    assert!(rig.session.accepts());
}

#[test]
fn an_overdue_search_ends_with_an_error_that_clients_retry() {
    let (mut rig, job) = search("o.*");
    job.run(&|| true);
    wake(&mut rig);
    assert_eq!(codes(&rig.reply()), [14]);
}

#[test]
fn a_pattern_with_unicode_classes_is_refused_before_it_is_compiled() {
    let (mut rig, job) = search(&format!("(?iu){}", r"[\x{0}-\x{10FFFF}]".repeat(1_800)));
    job.run(&|| false);
    wake(&mut rig);
    assert!(rig.reply().str("ErrorMessage").ends_with("the flag `u` is not supported"));
}

#[test]
fn a_job_that_is_dropped_closes_its_connection() {
    let (mut rig, job) = search("o.*");
    drop(job);
    wake(&mut rig);
    assert!(rig.close.is_some());
}

#[test]
fn the_job_of_a_closed_connection_does_nothing() {
    let (rig, job) = search("o.*");
    drop(rig);
    job.run(&|| panic!("it searches"));
}

#[test]
fn repeated_filters_of_a_deletion_list_a_bounded_number_of_matches() {
    let (mut rig, changes) = Rig::ruled_and_changed(ADMIN);
    let first = rig.acls().load().entries.first().cloned().expect("an entry");
    let mut entries = (0..1_000).map(|n| Entry { principal: format!("User:{n}"), ..first.clone() }).collect();
    rig.ask(31, 3, &Struct::new().with("Filters", vec![any_acl(); 150]));
    let mut change = changes.lock().expect("no panic").remove(0);
    change.make(&mut entries);
    change.done(Ok(()));
    rig.tick();
    let reply = rig.reply();
    let listed: usize = reply.structs("FilterResults").map(|result| result.array("MatchingAcls").len()).sum();
    assert_eq!((listed, codes(&reply).pop(), entries.len()), (limits::ACLS + 1_000, Some(42), 0));
}
