//! A topic of a mesh's second chain that is deleted and created again through one instance.

use super::*;
use pointsman_testkit::process::wait_for;

impl World {
    /// Two instances with one log. The topic is on the second chain: the secondary, and the returned cluster.
    async fn add_second_chain(&mut self) -> Cluster {
        let third = ground::start("third").await;
        let cluster = format!(
            "  third: {{ bootstrap_servers: [{}], health: {{ timeout: 30s }} }}\n",
            third.bootstrap()
        );
        let chains = "chain: [primary]\n    routes: [{ topics: orders, chain: [secondary, third] }]\n    positions: one_log";
        for number in 0..2 {
            self.spawn(FENCE, |text| {
                let text = text.replace("virtual_clusters:", &format!("{cluster}virtual_clusters:"));
                text.replace("chain: [primary, secondary]", chains).replace("consumer_drain: 20s", "hold: 1s")
            });
            self.until_second_chain(number, "secondary");
        }
        third
    }

    fn until_second_chain(&self, number: usize, cluster: &str) {
        self.until(number, |s| s["virtual_clusters"][0]["further_chains"][0]["active"] == cluster);
    }

    /// First offset and cluster of each span of the first partition.
    fn spans(&self, number: usize) -> Result<Value, String> {
        let offsets =
            block_in_place(|| self.instances[number].get("/v1/virtual-clusters/main/offsets/orders"))?;
        let spans = offsets["partitions"][0]["spans"].as_array().ok_or_else(|| offsets.to_string())?;
        Ok(spans.iter().map(|span| json!([span["first"], span["cluster"]])).collect())
    }

    fn until_spans(&self, number: usize, good: impl Fn(&Result<Value, String>) -> bool) {
        let look = || {
            let spans = self.spans(number);
            if good(&spans) { Ok(()) } else { Err(format!("instance {number}: {spans:?}")) }
        };
        block_in_place(|| wait_for(LIMIT, look)).expect("other spans");
    }

    /// Creates the topic through the second instance, and writes to it there.
    async fn create_and_write(&self) -> BTreeSet<String> {
        let partitions = PARTITIONS.try_into().expect("few");
        Admin::new(self.client(1)).create_topic(TOPIC, partitions, 1, &[]).await.expect("created");
        produce(self.client(1), "new", PARTITIONS).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn offsets_finds_a_topic_that_only_clients_of_another_instance_use() {
    let Some(mut world) = World::new("offsets_finds_a_topic_of_another_instance").await else { return };
    let _third = world.add_second_chain().await;
    Admin::new(world.client(0)).delete_topic(TOPIC).await.expect("deleted");
    world.until_spans(0, Result::is_err);

    world.create_and_write().await;

    assert_eq!(world.spans(0), Ok(json!([[0, "secondary"]])));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn all_instances_drop_the_spans_of_the_former_topic() {
    let Some(mut world) = World::new("all_instances_drop_the_spans_of_the_former_topic").await else {
        return;
    };
    let _third = world.add_second_chain().await;
    // Just after a switch to an empty log, a new topic counts as the one that the switch has seen. So the chain returns to its records.
    for to in ["third", "secondary"] {
        produce(world.client(1), "old", PARTITIONS).await;
        world.switch(0, to);
        world.until_second_chain(1, to);
    }
    world.until_spans(1, |spans| spans.as_ref().is_ok_and(|spans| spans[2][1] == "secondary"));
    Admin::new(world.client(1)).delete_topic(TOPIC).await.expect("deleted");

    let new = world.create_and_write().await;

    for number in 0..2 {
        assert_eq!(world.spans(number), Ok(json!([[0, "secondary"]])), "instance {number}");
    }
    let got = read(&mut consumer(world.client(0), Reset::Earliest), &new).await;
    assert_eq!(BTreeSet::from_iter(got), new);
}
