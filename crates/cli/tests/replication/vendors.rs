//! Topics, settings and rights on imitations of other vendors' brokers.

use super::{client::*, readiness::alter, world::*};
use pointsman_sandbox::{
    Action, ClusterSpec,
    Dialect::{self, ConfluentCloud, Kafka, Msk, MskExpress, MskServerless, Redpanda, WarpStream},
    Injected,
};
use pointsman_wire::{ApiKey, Struct};
use serde_json::json;
use std::time::Duration;

const POLICY: &str = "cleanup.policy";
const BOTH: &str = "compact,delete";
const TOMBSTONES: &str = "delete.retention.ms";
const LONGEST: &str = "9223372036854775807";
const VALIDATION: &str = "redpanda.value.schema.id.validation";
const STATE: &str = "__pointsman-main";
const JOURNAL: &str = "__pointsman-main-journal";
const CLEAN_TABLE: &str = "leave --clean --topic table";

fn pair(dialects: [Dialect; 2]) -> World {
    sized(dialects, [1, 1])
}

/// Topics have one replica in sync at least, as by Kafka's default.
fn sized(dialects: [Dialect; 2], brokers: [usize; 2]) -> World {
    World::with(2, |spec| {
        let at = usize::from(spec.name != "primary");
        ClusterSpec { dialect: dialects[at], brokers: brokers[at], min_isr: 1, ..spec }
    })
}

fn synchronous(mut world: World) -> World {
    world.main = world.main.replace("asynchronous", "synchronous");
    world
}

#[track_caller]
fn until_durable(world: &World, topic: &str) {
    until_eq(|| world.has(SECONDARY, (topic, 0)), &true);
    for (name, value) in [("min.insync.replicas", "2"), ("unclean.leader.election.enable", "false")] {
        until_eq(|| world.direct[SECONDARY].setting(topic, name), &value);
    }
}

#[test]
fn the_journal_and_the_state_are_created_with_two_replicas_in_sync_and_clean_elections() {
    let world = sized([Kafka, Msk], [1, 3]);
    // Without the right AlterConfigs only the creation can set them.
    world.clusters[SECONDARY].inject(Injected {
        api: ALTER_CONFIGS.0,
        broker: None,
        times: usize::MAX,
        action: Action::Close,
    });

    let world = synchronous(world).start();

    until_durable(&world, JOURNAL);
    until_durable(&world, STATE);
}

#[test]
fn a_journal_and_a_state_of_an_earlier_release_become_durable() {
    let world = sized([Kafka, Msk], [1, 3]);
    for (topic, partitions) in [(JOURNAL, 2), (STATE, 1)] {
        world.clusters[SECONDARY].create_topic(topic, partitions, 3, &[]).expect("a topic");
    }

    let world = synchronous(world).start();

    until_durable(&world, JOURNAL);
    until_durable(&world, STATE);
}

#[test]
fn a_copy_gets_a_replication_factor_that_its_cluster_accepts() {
    for (dialect, brokers, replicas) in [(Redpanda, 3, 3), (Redpanda, 2, 1), (MskExpress, 3, 3)] {
        let world = synchronous(sized([Kafka, dialect], [2, brokers])).start();

        for topic in [ORDERS.0, JOURNAL, STATE] {
            until_eq(|| world.clusters[SECONDARY].in_sync(topic, 0).len(), &replicas);
        }
    }
}

#[test]
fn a_setting_that_is_refused_as_an_invalid_request_holds_back_nothing() {
    let world = pair([Kafka, MskExpress]);
    world.direct[PRIMARY].create(TABLE.0, 1, &[COMPACTED[0], ("segment.ms", "60000"), (TOMBSTONES, "1000")]);

    let world = world.start();

    world.write_copied(TABLE, "k=1");
    assert_eq!(world.direct[SECONDARY].overrides(TABLE.0), "cleanup.policy=compact delete.retention.ms=1000");
}

#[test]
fn schema_validation_refuses_no_filler_and_follows_the_clients() {
    const RECORD: &str = "\0\0\0\0\x01a";
    let world = pair([Redpanda; 2]);
    world.direct[PRIMARY].set(ORDERS.0, VALIDATION, "true");
    world.direct[PRIMARY].set(ORDERS.0, "redpanda.iceberg.mode", "key_value");
    let world = world.start();

    for (active, standby) in [(PRIMARY, SECONDARY), (SECONDARY, PRIMARY)] {
        until_eq(|| world.direct[active].setting(ORDERS.0, VALIDATION), &"true");
        world.client.begin(ORDERS, RECORD).commit();
        world.client.write(ORDERS, &format!("{RECORD}{active}"));
        until_eq(|| world.direct[standby].read(ORDERS).ends_with(&active.to_string()), &true);
        world.until_ready(standby);
        world.switch(standby);
    }

    until_eq(|| world.direct[PRIMARY].setting(ORDERS.0, VALIDATION), &"true");
    assert_eq!(world.direct[SECONDARY].setting(ORDERS.0, "redpanda.iceberg.mode"), "disabled");
}

#[test]
fn a_capped_retention_is_neither_a_flaw_nor_intent() {
    let world = pair([Kafka, Redpanda]);
    world.direct[PRIMARY].set(ORDERS.0, "retention.ms", LONGEST);
    let world = world.watched("");
    world.write_copied(ORDERS, "a");
    world.until_green();

    world.switch(SECONDARY);

    world.append(ORDERS, "b");
    world.until_green();
    assert_eq!(world.direct[PRIMARY].setting(ORDERS.0, "retention.ms"), LONGEST);
}

#[test]
fn a_standby_that_ignores_the_compaction_lag_does_not_compact_and_blocks() {
    let world = pair([Kafka, Redpanda]);
    world.direct[PRIMARY].create(TABLE.0, 1, &[COMPACTED[0], ("min.compaction.lag.ms", "3600000")]);

    let world = world.watched("");

    world.write_copied(TABLE, "k=1 k=2");
    assert_eq!(world.direct[SECONDARY].setting(TABLE.0, POLICY), "delete");
    world.until_found("blocker", "settings", "table: min.compaction.lag.ms is not supported");
}

#[test]
fn tombstones_without_a_limit_fit_a_cluster_with_one() {
    let world = pair([Redpanda, ConfluentCloud]);
    world.direct[PRIMARY].create(TABLE.0, 1, &[(POLICY, BOTH)]);

    let world = world.watched("");

    world.write_copied(TABLE, "k=1");
    assert_eq!(
        [POLICY, TOMBSTONES].map(|name| world.direct[SECONDARY].setting(TABLE.0, name)),
        [BOTH, "60566400000"]
    );
    assert!(!world.until_green().to_string().contains("table: delete.retention.ms"));
}

#[test]
fn a_policy_that_was_adapted_returns_by_way_of_compact() {
    let world = pair([Redpanda, ConfluentCloud]);
    world.direct[PRIMARY].create(TABLE.0, 1, &[(POLICY, BOTH)]);
    world.clusters[SECONDARY].refuse_setting(Some(TOMBSTONES));
    let world = world.watched("");
    world.write_copied(TABLE, "k=1");
    assert_eq!(world.direct[SECONDARY].setting(TABLE.0, POLICY), "delete");
    world.until_found("blocker", "settings", "table: delete.retention.ms");

    world.clusters[SECONDARY].refuse_setting(None);

    until_eq(|| world.direct[SECONDARY].setting(TABLE.0, POLICY), &BOTH);
}

#[test]
fn settings_follow_without_incremental_changes_and_keep_the_others() {
    let world = pair([Kafka, WarpStream]);
    world.direct[PRIMARY].create(TABLE.0, 1, &[COMPACTED[0], ("segment.ms", "60000")]);
    let world = world.start();
    world.write_copied(TABLE, "k=1");

    world.direct[PRIMARY].set(TABLE.0, "retention.ms", "-1");
    world.direct[PRIMARY].unset(TABLE.0, "segment.ms");

    until_eq(|| world.direct[SECONDARY].overrides(TABLE.0), &"cleanup.policy=compact retention.ms=-1");
}

/// The secondary is active, and has a filler in a topic with this policy.
fn with_filler(dialects: [Dialect; 2], policy: &str) -> World {
    let world = pair(dialects);
    world.direct[PRIMARY].create(TABLE.0, 1, &[(POLICY, policy)]);
    let mut world = world.start();
    world.client.begin(TABLE, "a=1 b=1").commit();
    world.client.write(TABLE, "c=1");
    until_eq(|| world.has(SECONDARY, TABLE) && world.direct[SECONDARY].read(TABLE).ends_with("c=1"), &true);
    world.until_ready(SECONDARY);
    world.switch(SECONDARY);
    world.reconfigure("failback: manual", "automatic: false");
    world.until_active(SECONDARY);
    world.until_ready(PRIMARY);
    world
}

#[test]
fn a_clean_copy_ends_where_limits_are_capped_or_the_policy_changes_in_steps() {
    for dialect in [Redpanda, ConfluentCloud] {
        let world = with_filler([Kafka, dialect], BOTH);
        let before = world.direct[SECONDARY].overrides(TABLE.0);

        world.command(CLEAN_TABLE).expect("a clean copy");

        assert_eq!(world.direct[SECONDARY].read(TABLE), "a=1 b=1 c=1");
        assert_eq!(world.direct[SECONDARY].overrides(TABLE.0), before);
    }
}

#[track_caller]
fn assert_refused_and_unchanged(world: &World, why: &str) {
    let state = || (world.direct[SECONDARY].read(TABLE), world.direct[SECONDARY].overrides(TABLE.0));
    let before = state();

    let error = world.command(CLEAN_TABLE).expect_err("a refusal");

    assert_eq!(state(), before);
    assert!(error.contains(why) && error.contains("unchanged"), "{error}");
    assert!(!world.command("leave --dry-run").expect_err("a filler").contains("unfinished"));
}

#[test]
fn no_clean_copy_begins_if_a_cluster_cannot_delete_records() {
    for (dialects, cluster) in [([Kafka, MskServerless], "secondary"), ([WarpStream, Kafka], "primary")] {
        let world = with_filler(dialects, "compact");

        assert_refused_and_unchanged(&world, &format!("{cluster} does not offer DeleteRecords"));
    }
}

#[test]
fn a_refused_policy_or_deletion_leaves_the_topic_as_it_was() {
    let world = with_filler([Kafka; 2], "compact");
    world.clusters[SECONDARY].refuse_setting(Some(POLICY));
    assert_refused_and_unchanged(&world, POLICY);
    world.clusters[SECONDARY].refuse_setting(None);

    let _denied = alter(&world.clusters[SECONDARY], ApiKey::DELETE_RECORDS, |answer| {
        let partitions = answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
        partitions.for_each(|partition| partition.set("ErrorCode", 29));
    });

    assert_refused_and_unchanged(&world, "DeleteRecords with error code 29");
}

#[test]
fn groups_are_formed_where_the_delay_is_not_described_or_a_member_needs_an_id() {
    for dialect in [Redpanda, MskServerless] {
        let world = World::with(2, |spec| match &*spec.name {
            "primary" => spec,
            _ => ClusterSpec { dialect, initial_rebalance_delay: Duration::from_secs(3), ..spec },
        });
        let world = world.start();
        world.write_copied(ORDERS, "a");
        let protocol =
            Struct::new().with("Name", "range").with("Metadata", bytes::Bytes::from_static(&[0; 10]));
        let group = Struct::new().with("GroupId", "billing");
        let join = group.clone().with("ProtocolType", "consumer").with("Protocols", vec![protocol]);
        let join = join.with("SessionTimeoutMs", 1_800_000).with("RebalanceTimeoutMs", 60_000);
        // A static member needs no request for its id.
        let joined = world.client.call((11, 5), &join.with("GroupInstanceId", "one"));
        let member =
            group.with("MemberId", joined.str("MemberId")).with("GenerationId", joined.i32("GenerationId"));
        world.client.call((14, 2), &member);
        world.client.commit_as(&member, ORDERS, 1);
        until_eq(|| world.status()["virtual_clusters"][0]["groups_seen"].take(), &1);

        world.switch(SECONDARY);

        assert_eq!(world.direct[SECONDARY].members("billing"), ("Stable".to_owned(), 1), "{dialect}");
    }
}

#[test]
fn rights_on_topics_are_checked_with_version_8_of_metadata() {
    let world = pair([Kafka, Redpanda]);
    let _denied = alter(&world.clusters[SECONDARY], ApiKey::METADATA, |answer| {
        answer
            .structs_mut("Topics")
            .for_each(|topic| topic.set("TopicAuthorizedOperations", 0x0df8 & !(1 << 4)));
    });

    let world = world.watched("");

    world.until_found("blocker", "rights", "may not Write 1 topic");
}

#[test]
fn equal_acls_warn_if_they_may_have_no_effect_or_name_a_role() {
    let world = pair([Redpanda; 2]);
    let topic =
        Struct::new().with("ResourceType", 2).with("ResourceName", ORDERS.0).with("ResourcePatternType", 3);
    let acl = topic.with("Operation", 3).with("PermissionType", 3).with("Host", "*");
    let creation = Struct::new().with("Creations", vec![acl.with("Principal", "RedpandaRole:readers")]);
    world.direct.iter().for_each(|cluster| drop(cluster.call((30, 1), &creation)));

    let world = world.watched("");

    world.until_found("warning", "access", "nothing shows that secondary enforces its ACLs");
    world.until_found("warning", "access", "RedpandaRole:readers");
}

#[test]
fn a_group_that_reads_only_the_clusters_own_topic_is_no_direct_client() {
    let world = pair([Msk, Kafka]).start();

    world.direct[PRIMARY].join("billing");

    let direct = until(|| {
        let direct = world.status()["virtual_clusters"][0]["direct"].take();
        if direct.to_string().contains("billing") { Ok(direct) } else { Err(direct.to_string()) }
    });
    assert_eq!(world.direct[PRIMARY].members("amazon.msk.canary.group.broker-1").1, 1);
    assert_eq!(direct["group_count"], json!(1), "{direct}");
}

#[test]
fn a_journal_that_lacks_a_request_is_not_blamed_on_rights() {
    let world = World::with(2, |spec| ClusterSpec { has_topic_ids: spec.name == "primary", ..spec });

    let world = synchronous(world).watched("");

    let chain = world.until_found("warning", "state", "secondary does not offer DescribeTransactions");
    let remedy = element(&chain["findings"], "check", "state")["remedy"].to_string();
    assert!(!remedy.contains("Give Pointsman's user"), "{remedy}");
}

#[test]
fn each_dialect_takes_over_and_gives_back() {
    for dialect in Dialect::ALL.into_iter().filter(|dialect| *dialect != Kafka) {
        let world = pair([Kafka, dialect]);
        world.direct[PRIMARY].create(TABLE.0, 1, COMPACTED);
        let world = synchronous(world).watched("");
        world.write_copied(TABLE, "k=1");
        world.client.begin(ORDERS, "a").commit();
        // While only the journal has the record, the stamp has the position, and the offset ends with the copy.
        let commit = || {
            world.client.commit("billing", ORDERS, 1);
            world.direct[SECONDARY].committed("billing", ORDERS)
        };
        until_eq(commit, &1);
        world.until_green();

        world.fail_over();
        world.client.write(ORDERS, "b");
        world.client.write(TABLE, "k=2");
        world.revive(PRIMARY);
        world.until_green();
        world.switch(PRIMARY);

        assert_eq!([ORDERS, TABLE].map(|topic| world.client.read(topic)), ["a b", "k=1 k=2"], "{dialect}");
        assert_eq!(world.client.committed("billing", ORDERS), 1, "{dialect}");
    }
}
