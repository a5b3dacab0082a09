//! The cases of `stored/` in which a release has left something unfinished: open transactions, an uncopied record, or a clean copy.

use super::{
    admin::serving_status,
    clients::{CLEAN_COPY, Resumed, TRANSACTIONS, UNPROTECTED, each_of, of_topic, records, stage_of_store},
    json, read,
    stage::{GROUP, ORDERS, identity, list, text},
    stored::cases,
};
use crate::{
    replication::client::Client,
    support::{
        raw::Raw,
        transactions::{Version, Writer},
    },
};
use serde_json::{Value, json};
use std::path::Path;

#[test]
fn open_transactions_end_on_their_cluster_and_outlast_it() {
    each_of(&cases(&[TRANSACTIONS]), |case| {
        let mut resumed = resume(case, None);
        resumed.assert_same_spans();

        let errors = end_transactions(&mut resumed);

        assert_eq!(errors, [0, 0]);
        resumed.assert_serves();
        resumed.assert_goes_on();
    });
}

#[test]
fn after_a_failover_open_transactions_are_whole_or_absent_and_synchronous_ones_go_on() {
    each_of(&cases(&[TRANSACTIONS]), |case| {
        let mut resumed = resume(case, Some("a2"));
        resumed.until_status("/virtual_clusters/0/active", &json!("a1"));

        let errors = end_transactions(&mut resumed);

        // An asynchronous one needs its manifest, which has ended with the process.
        assert!(errors == [0, 0] || case.ends_with("asynchronous-transactions-open"), "{errors:?}");
        resumed.assert_serves();
    });
}

#[test]
fn an_unprotected_topic_waits_for_its_lost_cluster_and_loses_nothing() {
    each_of(&cases(&[UNPROTECTED]), |case| {
        let uncopied = json(&read(&case.join(UNPROTECTED)));
        let topic = text(&uncopied[0]);

        let mut resumed = resume(case, Some("a1"));

        resumed.until_status("/virtual_clusters/0/active", &json!("a2"));
        resumed.until_status("/virtual_clusters/0/one_log/synchronous/waiting_topics", &json!([topic]));
        assert_eq!(records(&resumed.client, ORDERS.0), of_topic(&resumed.records, ORDERS.0));
        assert_ne!(resumed.client.try_write((topic, 0), "early"), 0);
        if case.ends_with("topic-waiting-cluster-lost") {
            resumed.assert_same_spans();
        }
        resumed.stage.revive();
        expect_last(&mut resumed, topic, text(&uncopied[3]));
        resumed.assert_serves();
        resumed.write();
    });
}

#[test]
fn an_unprotected_topic_catches_up_and_outlasts_its_cluster() {
    let mut all = cases(&[UNPROTECTED]);
    all.retain(|case| case.ends_with("topic-unprotected"));
    each_of(&all, |case| {
        let mut resumed = resume(case, None);

        resumed.records.push(json(&read(&case.join(UNPROTECTED))));

        resumed.assert_same_spans();
        resumed.assert_serves();
        resumed.assert_goes_on();
    });
}

/// The manual says to repeat the step before any application starts. What the table gives until then is not promised, nor are its offsets.
#[test]
fn an_unfinished_clean_copy_is_found_and_can_be_repeated_and_loses_nothing() {
    each_of(&cases(&[CLEAN_COPY]), |case| {
        let (resumed, table) = (resume(case, None), json(&read(&case.join(CLEAN_COPY))));
        resumed.assert_same_spans();
        resumed.assert_serves();
        resumed.proxy.until(|| {
            let readiness = serving_status(&resumed.proxy)["readiness"].to_string();
            if readiness.contains("have an unfinished clean copy") { Ok(()) } else { Err(readiness) }
        });

        resumed.command(&format!("leave --clean --topic {}", text(&table["topic"])));

        assert_table(&resumed.client, &table);
        assert_table(&Client::new(resumed.stage.cluster("a2").addresses()[0]), &table);
        resumed.command("switch --to a1");
        assert_table(&resumed.client, &table);
        resumed.assert_serves();
    });
}

/// `lost`: a cluster that is down from the start.
fn resume(case: &Path, lost: Option<&str>) -> Resumed {
    let stage = stage_of_store(case);
    if let Some(cluster) = lost {
        stage.cluster(cluster).kill(0);
    }
    Resumed::new(stage.start(&[]), stage)
}

/// The first producer writes once more and commits, and the second one aborts. Returns their error codes.
///
/// From then on clients must get all of the first transaction if it has succeeded, and nothing of it otherwise.
fn end_transactions(resumed: &mut Resumed) -> [i16; 2] {
    let open = json(&read(&resumed.stage.case.join(TRANSACTIONS)));
    let [first, second] = list(&open["transactions"]) else { panic!("expected two transactions") };
    let mut committer = producer(resumed, first);
    let committed = match committer.send(ORDERS.0, "more") {
        0 => committer.end(true),
        code => code,
    };
    let aborted = producer(resumed, second).end(false);
    resumed.records.push(open["behind"].clone());
    if committed == 0 {
        resumed.records.extend_from_slice(list(&first["records"]));
        resumed.commit = first["commit_of_billing"].clone();
        resumed.until_eq(|| json!(resumed.client.committed(GROUP, ORDERS)), &resumed.commit["offset"]);
        expect_last(resumed, ORDERS.0, "more");
    }
    [committed, aborted]
}

/// It has outlived the release's process, and continues its sequence numbers.
fn producer(resumed: &Resumed, open: &Value) -> Writer {
    let (id, epoch) = identity(open);
    let sent = of_topic(list(&open["records"]), ORDERS.0).len().try_into().expect("few");
    Writer {
        client: Raw::new(resumed.proxy.bootstrap().parse().expect("an address"), None),
        name: text(&open["name"]).into(),
        version: Version::One,
        id,
        epoch,
        sequences: [(ORDERS.0, sent)].into(),
    }
}

/// Waits until a topic ends with this value. Clients must go on getting it at the offset that it has got.
fn expect_last(resumed: &mut Resumed, topic: &str, value: &str) {
    let last = resumed.proxy.until(|| match records(&resumed.client, topic).pop() {
        Some(last) if last[3] == value => Ok(last),
        last => Err(format!("{topic} ends with {last:?}, expected {value}")),
    });
    resumed.records.push(last);
}

/// It has each record once and in order, the group has the same ones ahead, and its settings are back.
fn assert_table(client: &Client, table: &Value) {
    let topic = text(&table["topic"]);
    let (all, position) = (records(client, topic), client.committed(GROUP, (topic, 0)));
    let from = |offset: i64| {
        let ahead = all.iter().filter(|record| record[1].as_i64() >= Some(offset));
        Value::from_iter(ahead.map(|record| json!([record[2], record[3]])))
    };
    assert_eq!(from(0), table["records"]);
    assert_eq!(from(position), table["unread"]);
    let settings = table["settings"].as_object().expect("settings");
    let mut words = Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}={}", text(value))));
    words.sort();
    assert_eq!(client.overrides(topic), words.join(" "));
}
