//! Migrations from the chain `[primary, secondary]` to a chain that has one of these clusters too, or both.

use super::{
    client::{Partition, until, until_eq},
    world::*,
};

const MODES: [&str; 2] = ["positions: one_log", "replication: asynchronous"];
const ONE_SHARED: &str = "[tertiary, secondary]";
const REVERSED: &str = "[secondary, primary]";

/// Both topics have two records, and the group `idle` stands between them.
fn chains(target: &str, keys: &str) -> World {
    let mut world = World::new(3);
    world.main = format!(
        "chain: [primary, secondary], routes: [{{ topics: 'new-*', chain: {target}, name: new }}], {keys}, \
         failover: {{ failback: manual, hold: 1s }}"
    );
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    world.direct[..2].iter().for_each(|cluster| cluster.create(TABLE.0, 1, COMPACTED));
    for of in [ORDERS, TABLE] {
        world.direct[PRIMARY].write(of, "a=1 b=1");
        world.direct[PRIMARY].commit("idle", of, 1);
    }
    let world = world.start();
    for of in [ORDERS, TABLE].into_iter().filter(|_| keys == MODES[1]) {
        world.direct[SECONDARY].until_read(of, "a=1 b=1");
    }
    world
}

/// Runs each command, checks that it changes no offset and no commit, and writes a record.
#[track_caller]
fn keeps_offsets(world: &World, of: Partition<'_>, commands: &[&str]) {
    let mut expected = world.client.numbered(of);
    for words in commands {
        let last = world.client.records(of).last().expect("a record").offset;
        world.client.commit("busy", of, last);
        until(|| world.command(words));
        let case = format!("{words} with {}", world.main);
        assert_eq!(world.client.numbered(of), expected, "{case}");
        assert_eq!(["idle", "busy"].map(|group| world.client.committed(group, of)), [1, last], "{case}");
        let word = format!("after-{last}=1");
        expected += &format!(" {}:{word}", world.client.write(of, &word));
    }
    assert_eq!(world.client.numbered(of), expected);
}

#[test]
fn a_topic_moves_there_and_back_whichever_chains_are_on_the_shared_standby() {
    for keys in MODES {
        let (mut world, back) = (chains(ONE_SHARED, keys), "migrate back orders");
        keeps_offsets(
            &world,
            ORDERS,
            &["migrate orders --to new --create", "switch --to secondary --chain new", back],
        );
        keeps_offsets(&world, ORDERS, &["switch --to secondary --chain primary", back]);

        world.restart(|_| {});

        keeps_offsets(&world, ORDERS, &["switch --to tertiary", back, back, "switch --to primary"]);
    }
}

#[test]
fn a_chain_of_the_same_clusters_takes_all_records_over_without_a_copy() {
    for (keys, of) in MODES.into_iter().flat_map(|keys| [(keys, ORDERS), (keys, TABLE)]) {
        let mut world = chains(REVERSED, keys);
        let [there, back, retire] = ["migrate T --to new", "migrate back T", "migrate retire T"]
            .map(|words| words.replace('T', of.0));
        keeps_offsets(&world, of, &[&there, &back, &there]);

        world.restart(|_| {});

        keeps_offsets(&world, of, &[&retire, "switch --to primary --chain new", &back]);
    }
}

#[test]
fn the_shared_standby_serves_the_records_of_both_chains_alone() {
    let world = chains(ONE_SHARED, MODES[1]);
    keeps_offsets(&world, ORDERS, &["migrate orders --to new --create"]);
    world.direct[SECONDARY].until_read(ORDERS, "a=1 b=1 after-1=1");
    until_eq(|| world.direct[SECONDARY].committed("idle", ORDERS) >= 0, &true);

    [PRIMARY, TERTIARY].into_iter().for_each(|cluster| world.kill(cluster));

    assert_eq!(world.client.numbered(ORDERS), "0:a=1 1:b=1 2:after-1=1");
    assert_eq!(world.client.committed("idle", ORDERS), 1);
}

#[test]
fn retiring_keeps_the_records_on_the_shared_cluster() {
    let world = chains(ONE_SHARED, MODES[0]);
    keeps_offsets(
        &world,
        ORDERS,
        &["switch --to secondary --chain primary", "migrate orders --to new --create"],
    );
    world.client.delete_before(ORDERS, 2);

    let text = until(|| world.command("migrate retire orders"));

    assert!(text.contains("keep it on all clusters of its current chain"), "{text}");
    world.direct[PRIMARY].delete(ORDERS.0);
    assert_eq!(world.client.numbered(ORDERS), "3:after-1=1 5:after-3=1");
    assert_eq!(world.client.committed("busy", ORDERS), 3);
}

#[test]
fn a_table_is_copied_only_while_the_target_is_on_a_cluster_of_its_own() {
    for keys in MODES {
        let (world, there) = (chains(ONE_SHARED, keys), "migrate table --to new --create --copy");
        keeps_offsets(
            &world,
            TABLE,
            &["switch --to secondary --chain primary", "switch --to secondary --chain new"],
        );
        until_eq(
            || world.command(there).is_err_and(|why| why.contains("secondary is in both chains")),
            &true,
        );

        keeps_offsets(&world, TABLE, &["switch --to tertiary", there, "migrate retire table"]);

        world.clusters[SECONDARY].compact(TABLE.0);
        keeps_offsets(&world, TABLE, &["switch --to secondary --chain new"]);
    }
}
