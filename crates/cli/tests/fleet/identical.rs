//! `replication: identical_offsets` in a fleet.

use super::*;
use pointsman_sandbox::client::{Mirror, MirrorConfig};

/// Copies the records that a cluster has now, and no commits.
async fn copy_records(from: &Cluster, to: &Cluster) {
    let [from, to] = [from, to].map(|cluster| ClientConfig::new(cluster.bootstrap().split(',')));
    let config = MirrorConfig { from, to, topic: TOPIC.into(), groups: Vec::new(), pipeline: 16 };
    let mirror = Box::pin(Mirror::start(config)).await.expect("a mirror");
    Box::pin(mirror.wait_equal(LIMIT)).await.expect("equal logs");
    mirror.stop().await.expect("nobody else wrote");
}

/// The secondary has no commit at the first switch, and each cluster has an outdated one at the later ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_group_continues_at_a_commit_that_passed_another_instance_and_was_not_copied() {
    let Some(mut world) =
        World::new("a_group_continues_at_a_commit_that_passed_another_instance_and_was_not_copied").await
    else {
        return;
    };
    for number in 0..2 {
        world.spawn("on_state_loss: fence", |text| {
            text.replace("consumer_drain: 20s", "catch_up: 20s") + "    replication: identical_offsets\n"
        });
        world.until_active(number, "primary");
    }
    let sides = [(&world.primary, "primary"), (&world.secondary, "secondary")];

    for (turn, instance) in [0_u8, 1, 0, 1].into_iter().enumerate() {
        if turn > 0 {
            let ((from, _), (to, name)) = (sides[(turn + 1) % 2], sides[turn % 2]);
            copy_records(from, to).await;
            world.switch(instance.into(), name);
            world.until_active(instance.into(), name);
        }
        // Instances share the first commit on a cluster at once, and later ones at the fence.
        for round in 0..2 {
            let new = produce(world.client(instance), &format!("{turn}-{round}"), PARTITIONS).await;
            let mut member = consumer(world.client(instance), Reset::Earliest);
            let mut got = read(&mut member, &new).await;
            member.close(LIMIT).await.expect("it commits");
            got.sort();
            assert_eq!(got, Vec::from_iter(new), "it reads nothing again");
        }
    }
}
