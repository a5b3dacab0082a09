//! A real cooperative consumer over planned switches. It never commits, so if it lost a partition it would read that again from the start.

use crate::one_log::{
    support::{
        ground::{Ground, LIMIT, TOPIC},
        raw::Raw,
    },
    switch,
};
use pointsman_sandbox::Cluster;
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, install},
    process::wait_for,
    skip::skipped,
};
use pointsman_wire::{Struct, Value};
use std::collections::BTreeSet;
use tokio::task::block_in_place;

const DESCRIBE_GROUPS: i16 = 15;
const GROUP: &str = "cooperative";

/// Waits until a cluster's group is stable with a member that is not among `former`, and returns its id.
fn next_member(cluster: &Cluster, former: &[String]) -> Result<String, String> {
    let mut brokers: Vec<Raw> =
        cluster.addresses().into_iter().map(|address| Raw::new(address, None)).collect();
    let request = Struct::new().with("Groups", vec![Value::from(GROUP)]);
    wait_for(LIMIT, || {
        let answers = brokers.iter_mut().map(|broker| broker.call(DESCRIBE_GROUPS, 4, &request));
        let answers = answers.collect::<Result<Vec<_>, _>>()?;
        let groups = answers.iter().flat_map(|answer| answer.structs("Groups"));
        let stable = groups.filter(|group| group.str("GroupState") == "Stable");
        let members = stable.flat_map(|group| group.structs("Members"));
        let new = members.map(|member| member.str("MemberId").to_owned()).find(|id| !former.contains(id));
        new.ok_or_else(|| format!("no new member: {answers:?}"))
    })
}

/// The values of all consumed records, sorted.
fn values(events: &[Event]) -> Vec<String> {
    let value = |event: &Event| if let Event::Rec { v, .. } = event { Some(v.clone()) } else { None };
    let mut values: Vec<String> = events.iter().filter_map(value).collect();
    values.sort();
    values
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs client libraries"]
async fn librdkafka_reads_each_record_once_over_planned_switches_without_a_commit() {
    let program = match block_in_place(|| install(ClientKind::Librdkafka)) {
        Ok(program) => program,
        Err(reason) => return skipped("librdkafka_reads_each_record_once_over_planned_switches", &reason),
    };
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual }\n").await;
    let mut spec = DriverSpec::new(Mode::Consume, GROUP, &ground.proxy.bootstrap(), TOPIC);
    GROUP.clone_into(&mut spec.group);
    let settings = [
        ("partition.assignment.strategy", "cooperative-sticky"),
        ("enable.auto.commit", "false"),
        ("heartbeat.interval.ms", "200"),
    ];
    spec.settings.extend(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let consumer = Driver::start(&program, &spec).expect("it starts");
    let (mut written, mut members) = (BTreeSet::<String>::new(), Vec::<String>::new());

    let terms = [("primary", &ground.primary), ("secondary", &ground.secondary)];
    for (term, (name, cluster)) in terms.into_iter().cycle().take(4).enumerate() {
        if term > 0 {
            ground.until_polled(&[0, 1]);
            block_in_place(|| switch(&ground, name));
        }
        written.extend(ground.produce(&format!("joining-{term}"), 30).await);
        let member = block_in_place(|| next_member(cluster, &members));
        members.push(member.unwrap_or_else(|state| panic!("{state}\n{}", ground.proxy.log())));
        // In each partition these come after any record that is read again.
        written.extend(ground.produce(&format!("joined-{term}"), 30).await);
        let has_all = |events: &[Event]| written.is_subset(&values(events).into_iter().collect());
        let read = block_in_place(|| consumer.wait(LIMIT, has_all));
        read.unwrap_or_else(|state| panic!("{state}\n{}", ground.proxy.log()));
    }

    let events = block_in_place(|| consumer.finish(LIMIT));
    assert_eq!(values(&events), Vec::from_iter(written), "{}", ground.proxy.log());
    assert!(!events.iter().any(|event| matches!(event, Event::Err { .. })), "{events:?}");
}
