//! Groups that members join by heartbeats, on real Apache Kafka with its own client: consumers with `group.protocol=consumer` (KIP-848)
//! and share consumers (KIP-932), over switches, the restart of a broker, and behind one port. Skipped, and counted, where there is no
//! Java.

use crate::support::{BINARY, Listen, Proxy, patient};
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, Program, install, share_consumer},
    kafka::{Cluster, ClusterSpec},
    process::wait_for,
    skip::kafka_or_skip,
};
use std::{collections::HashSet, process::Command, time::Duration};

/// A cluster's first share group takes some 20 s to begin, more on a machine that does other things too.
const LIMIT: Duration = Duration::from_secs(150);

fn values(events: &[Event]) -> HashSet<String> {
    let value = |e: &Event| match e {
        Event::Rec { v, .. } => Some(v.clone()),
        _ => None,
    };
    events.iter().filter_map(value).collect()
}

fn errors(events: &[Event]) -> Vec<String> {
    events.iter().filter(|e| matches!(e, Event::Err { .. })).map(|e| format!("{e:?}")).collect()
}

/// Writes so many records or some more directly to a cluster, and returns their values.
fn written(
    program: &Program,
    cluster: &Cluster,
    client: &str,
    topic: &str,
    partitions: u32,
    least: usize,
) -> HashSet<String> {
    let spec = DriverSpec {
        partitions,
        rate: 500,
        ..DriverSpec::new(Mode::Produce, client, &cluster.bootstrap(), topic)
    };
    let producer = Driver::start(program, &spec).expect("a producer");
    producer.wait(LIMIT, |events| events.len() >= least).expect("records are acknowledged");
    let events = producer.finish(LIMIT);
    let sequences =
        events.iter().filter_map(|e| if let Event::Ack { seq, .. } = e { Some(seq) } else { None });
    sequences.map(|seq| format!("{client}-{seq}")).collect()
}

fn wait_read(consumers: &[&Driver], expected: &HashSet<String>, when: &str) {
    let read = |of: &&Driver| of.look(values);
    wait_for(LIMIT, || {
        let all: HashSet<String> = consumers.iter().flat_map(read).collect();
        let missing = expected.difference(&all).count();
        if missing == 0 { Ok(()) } else { Err(format!("{when}: {missing} of {} not read", expected.len())) }
    })
    .unwrap_or_else(|e| {
        let state = |of: &&Driver| {
            format!("{}: {}\n", of.client(), of.look(|e| format!("{} events, last {:?}", e.len(), e.last())))
        };
        panic!("{e}\n{}", consumers.iter().map(state).collect::<String>())
    });
}

/// Moves clients, as soon as the switch before is over.
fn switch(proxy: &Proxy, to: &str) {
    let admin = format!("127.0.0.1:{}", proxy.admin);
    wait_for(LIMIT, || {
        let output = Command::new(BINARY).args(["switch", "--to", to, "--admin", &admin]).output();
        let output = output.map_err(|e| e.to_string())?;
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() { Ok(()) } else { Err(printed) }
    })
    .unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
}

/// Two members of a share group that reads the topic `six`.
fn share_consumers(program: &Program, group: &str, bootstrap: &str, clusters: [&Cluster; 2]) -> [Driver; 2] {
    let clusters = clusters.map(Cluster::bootstrap).join(" ");
    ["one", "two"].map(|member| {
        let client = format!("{group}-{member}");
        let settings = [("earliest.at".to_owned(), clusters.clone())].into();
        let group = group.to_owned();
        let spec =
            DriverSpec { group, settings, ..DriverSpec::new(Mode::Consume, &client, bootstrap, "six") };
        Driver::start(program, &spec).expect("a share consumer")
    })
}

#[test]
#[ignore = "needs Apache Kafka"]
fn members_by_heartbeat_read_everything_over_switches_restarts_and_one_port() {
    let test = "members_by_heartbeat_read_everything_over_switches_restarts_and_one_port";
    let Some(kafka) = kafka_or_skip(test) else { return };
    let producer = install(ClientKind::Java).expect("the Java client");
    let sharer = share_consumer().expect("a share consumer");
    let mut a = Cluster::spawn(&kafka, ClusterSpec::new("a", 3)).expect("a cluster");
    let mut b = Cluster::spawn(&kafka, ClusterSpec::new("b", 1)).expect("a cluster");
    a.wait_ready().expect("a is ready");
    b.wait_ready().expect("b is ready");
    for cluster in [&a, &b] {
        cluster.create_topic("one", 1, 1, &[]).expect("a topic");
        cluster.create_topic("six", 6, cluster.size(), &[]).expect("a topic");
    }
    let clusters = [("a", patient(&a)), ("b", patient(&b))];
    let ports = Proxy::start(&clusters, &Listen::Range, "");
    let port = Proxy::start(&clusters, &Listen::One, "    slots: 1\n");
    ports.wait_active("a", LIMIT);
    port.wait_active("a", LIMIT);

    let settings = [("group.protocol".to_owned(), "consumer".to_owned())].into();
    let spec = DriverSpec { settings, ..DriverSpec::new(Mode::Consume, "next", &ports.bootstrap(), "one") };
    let consumer = Driver::start(&producer, &spec).expect("a consumer");
    let sharers = share_consumers(&sharer, "ports", &ports.bootstrap(), [&a, &b]);
    let behind_one = share_consumers(&sharer, "port", &port.bootstrap(), [&a, &b]);

    // Away and back within the session timeout. In the end the log is longer than the other one, at whose end the consumer was.
    let one = written(&producer, &a, "first", "one", 1, 20);
    let six = written(&producer, &a, "first", "six", 6, 300);
    wait_read(&[&consumer], &one, "at the beginning");
    wait_read(&sharers.each_ref(), &six, "at the beginning");
    wait_read(&behind_one.each_ref(), &six, "behind one port");
    switch(&ports, "b");
    let one = written(&producer, &b, "second", "one", 1, one.len() + 300);
    let six = written(&producer, &b, "second", "six", 6, 300);
    wait_read(&[&consumer], &one, "on a cluster without the group");
    let back = written(&producer, &a, "third", "one", 1, 2 * one.len() + 300);
    switch(&ports, "a");
    wait_read(&[&consumer], &back, "back on the first cluster");
    switch(&ports, "b");
    wait_read(&sharers.each_ref(), &six, "on a cluster without the share group");
    switch(&ports, "a");

    // A broker stops in order and comes back; the others lead its partitions.
    a.stop(0);
    a.wait_stopped(0, LIMIT).expect("it stops");
    let meanwhile = written(&producer, &a, "meanwhile", "six", 6, 300);
    a.restart(&[0]).expect("it starts");
    a.wait_ready().expect("a is ready");
    a.wait_in_sync("six", LIMIT).expect("its replicas catch up");
    for (members, how) in [(&sharers, "a port for each slot"), (&behind_one, "one port")] {
        wait_read(&members.each_ref(), &meanwhile, how);
    }
    let before = sharers.iter().chain(&behind_one).map(|m| m.look(<[Event]>::len)).collect::<Vec<_>>();
    let after = written(&producer, &a, "after", "six", 6, 300);
    wait_read(&sharers.each_ref(), &after, "a port for each slot");
    wait_read(&behind_one.each_ref(), &after, "one port");
    for (member, before) in sharers.into_iter().chain(behind_one).zip(before) {
        let events = member.finish(LIMIT);
        assert_eq!(errors(&events[before..]), Vec::<String>::new(), "acknowledgements after the restart");
    }
}
