//! An evacuation of topics that share transactions.

use super::{Ground, Version, Writer, committed, expect, ground};

const EVACUATE: &str = "evacuate old --to new --create --pause 0";

/// `orders` is the input of a transactional producer, and `results` its output. `payments` lies between them in the alphabet.
fn application(ground: &Ground) -> impl FnMut(i64) + use<> {
    for topic in ["payments", "results"] {
        ground.primary.create_topic(topic, 1, 2, &[]).expect("a topic");
    }
    let mut writer = Writer::start(ground, "app", Version::Two);
    let mut process = move |offset: i64| {
        assert_eq!([writer.send("results", "result"), writer.send_offset(offset), writer.end(true)], [0; 3]);
    };
    // During the first one Pointsman may not know the new topic yet.
    process(1);
    process(2);
    process
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_evacuation_moves_the_topics_of_a_transaction_together_even_past_its_limit() {
    let ground = ground().await;
    let mut process = application(&ground);

    expect(&ground, &format!("{EVACUATE} --limit 1"), 0, "payments stays: the limit is reached");

    expect(&ground, "migrate status", 0, "orders is on new");
    expect(&ground, "migrate status", 0, "results is on new");
    process(3);
    assert_eq!(committed(&ground, "g"), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_evacuation_leaves_all_topics_of_a_transaction_if_one_is_refused() {
    let ground = ground().await;
    let mut process = application(&ground);
    ground.secondary.create_topic("results", 2, 2, &[]).expect("a topic");

    expect(&ground, EVACUATE, 1, "orders stays with the topics that share its transactions: topic results:");

    expect(&ground, "migrate status", 0, "payments is on new");
    // Two are internal.
    expect(&ground, "migrate status --json", 0, r#""topics_total":5,"topics_done":5,"#);
    expect(&ground, EVACUATE, 1, "2 of 2 topics cannot leave old");
    process(3);
}
