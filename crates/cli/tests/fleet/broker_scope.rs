//! Passthrough with `scope: broker`: the fleet decides where each slot leads.

use super::*;
use crate::support::raw::Raw;
use pointsman_wire::Struct;

fn add(world: &mut World) {
    world.spawn("", |text| text.replace("consumer_drain: 20s", "scope: broker") + "    mode: passthrough\n");
}

/// Waits until these clusters answer on the slots of an instance.
fn until_leads(world: &World, number: u8, clusters: [&Cluster; 3]) {
    let answers = |(port, cluster): (&u16, &Cluster)| {
        let metadata = Raw::new((host(number), *port).into(), None).call(3, 9, &Struct::new());
        metadata.is_ok_and(|metadata| metadata.str("ClusterId") == cluster.cluster_id())
    };
    world.until(number.into(), |_| world.ports.iter().zip(clusters).all(answers));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_new_instance_and_a_new_leader_keep_a_slot_where_it_has_moved() {
    let Some(mut world) = World::new("a_new_instance_and_a_new_leader_keep_a_slot_where_it_has_moved").await
    else {
        return;
    };
    for number in 0..2 {
        add(&mut world);
        until_leads(&world, number, [&world.primary; 3]);
    }

    world.primary.kill(2);
    (0..2).for_each(|number| until_leads(&world, number, [&world.primary, &world.primary, &world.secondary]));
    world.primary.restart(2).await.expect("it starts");
    // Alone, this one would lead all slots to the primary.
    add(&mut world);
    until_leads(&world, 2, [&world.primary, &world.primary, &world.secondary]);

    let [leader, others @ ..] = world.roles();
    world.instances[usize::from(leader)].process.kill();
    world.primary.kill(0);
    for number in others {
        until_leads(&world, number, [&world.secondary, &world.primary, &world.secondary]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_slot_moves_only_when_most_instances_have_lost_its_broker() {
    let Some(mut world) = World::new("a_slot_moves_only_when_most_instances_have_lost_its_broker").await
    else {
        return;
    };
    add(&mut world);
    until_leads(&world, 0, [&world.primary; 3]);
    let votes =
        json!({ "brokers": { "primary": ["quorum", "quorum", "lost"], "secondary": vec!["quorum"; 3] } });
    world.register("x", &votes.to_string());
    world.until(0, |s| s["fleet"]["instances"][1]["name"] == "x");

    world.primary.kill(1);
    world.until(0, |s| s["clusters"][0]["healthy"] == 2);
    world.primary.restart(1).await.expect("it starts");
    world.primary.kill(2);

    until_leads(&world, 0, [&world.primary, &world.primary, &world.secondary]);
}
