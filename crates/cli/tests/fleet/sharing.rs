//! Limits, circuit breakers and usage of a whole fleet.

use super::*;
use std::time::Instant;

fn until_listed(world: &World, number: usize, list: &str, count: usize) {
    let listed = || world.instances[number].get(&format!("/v1/{list}")).ok()?[list].as_array().map(Vec::len);
    world.until(number, |_| listed() == Some(count));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn commands_reach_all_instances_and_each_reports_the_usage_of_all() {
    let Some(mut world) = World::new("commands_reach_all_instances_and_each_reports_the_usage_of_all").await
    else {
        return;
    };
    world.add(2, "", "    usage: true\n");
    produce(world.client(0), "first", 4).await;
    produce(world.client(1), "second", 5).await;

    world.ask(0, &["limit", "set", "--client-id", "batch-*", "--produce", "5MB/s"]);
    world.ask(1, &["breaker", "open", TOPIC, "--consume", "--for", "1h"]);
    world.add(1, "", "    usage: true\n");

    for (number, own) in [json!(4), json!(5), Value::Null].into_iter().enumerate() {
        until_listed(&world, number, "limits", 1);
        until_listed(&world, number, "breakers", 1);
        let records = |scope: &str| {
            let answer = world.instances[number].get(&format!("/v1/usage?topic={TOPIC}&scope={scope}"));
            answer.expect("an answer")["rows"][0]["records_in"].clone()
        };
        world.until(number, |_| records("fleet") == 9);
        assert_eq!(records("instance"), own);
    }
    world.ask(2, &["limit", "remove", "--client-id", "batch-*"]);
    world.ask(2, &["breaker", "close", TOPIC]);
    until_listed(&world, 0, "limits", 0);
    until_listed(&world, 1, "breakers", 0);
    world.until(0, |s| s["fleet"]["instances"][1].is_object());
    world.etcd[0].kill();
    world.until(0, |s| s["fleet"]["lease"] == "serving_without");
    let refused = world.ask(0, &["usage"]);
    assert!(refused.contains("scope=instance"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn producers_on_two_instances_share_one_rate() {
    let Some(mut world) = World::new("producers_on_two_instances_share_one_rate").await else { return };
    world.add(2, "on_state_loss: fence", "    limits: [{ produce: 500kB/s, burst: 100ms }]\n");
    let send_2_mb = async |instance| {
        let producer = Producer::start(ProducerConfig::new(world.client(instance), TOPIC));
        for _ in 0..100 {
            let record = Record::now(None, Some(vec![7; 20_000].into()));
            producer.queue(0, record).await.expect("queued").await.expect("acknowledged");
        }
    };
    let begun = Instant::now();

    timeout(LIMIT, async { tokio::join!(send_2_mb(0), send_2_mb(1)) }).await.expect("neither starves");

    // One budget needs 8 s, and two would need 4 s.
    println!("4 MB took {:?}", begun.elapsed());
    assert!(begun.elapsed() > Duration::from_secs(5));
}
