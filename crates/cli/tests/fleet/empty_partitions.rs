//! A switch to a cluster whose empty partitions accept only sequence 0.

use super::{Admin, ClientConfig, LIMIT, TOPIC, World, block_in_place, ground, host};
use crate::support::raw::Raw;
use pointsman_testkit::process::wait_for;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_first_batch_that_is_resent_through_another_instance_is_written_once() {
    let Some(mut world) = World::new("a first batch in a fleet").await else { return };
    world.secondary = ground::start_strict("secondary").await;
    world.add(2, "", "");
    let send = |(instance, sequence)| {
        let mut client = Raw::new((host(instance), world.ports[0]).into(), None);
        block_in_place(|| wait_for(LIMIT, || client.produce_numbered((TOPIC, 0), sequence, 1)))
            .expect("an answer")
    };
    assert_eq!(send((0, 0)), 0);

    world.switch(0, "secondary");

    world.until_active(1, "secondary");
    assert_eq!([(0, 1), (0, 2), (1, 1), (1, 2), (1, 3)].map(send), [0; 5]);
    let admin = Admin::new(ClientConfig::new(world.secondary.bootstrap().split(',')));
    let log = admin.read_partition(TOPIC, 0).await.expect("a log");
    assert_eq!(log.iter().map(|of| of.record.timestamp).collect::<Vec<_>>(), [1, 2, 3]);
}
