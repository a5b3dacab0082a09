//! Members cannot undo an offset reset.

use crate::harness::Rig;
use pointsman_core::{cluster::topology::CoordinatorKind::Group, limits};
use pointsman_wire::{ApiKey, value::Struct};

/// A connection that has sent a heartbeat as a member of group `g`.
fn member() -> Rig {
    let mut rig = Rig::new();
    rig.primary.topology.set_coordinator(Group, "g", Some(2));
    rig.secondary.topology.set_coordinator(Group, "g", Some(1));
    pass(&mut rig, ApiKey::HEARTBEAT);
    rig
}

fn pass(rig: &mut Rig, key: ApiKey) {
    rig.ask(key.0, 1, &Struct::new().with("GroupId", "g").with("MemberId", "m"));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new());
    rig.reply();
}

/// Whether a commit without a member id reaches the cluster.
fn commit_passes(rig: &mut Rig) -> bool {
    let partitions = vec![Struct::new().with("CommittedOffset", 7_i64)];
    let topics = vec![Struct::new().with("Name", "orders").with("Partitions", partitions)];
    rig.ask(ApiKey::OFFSET_COMMIT.0, 2, &Struct::new().with("GroupId", "g").with("Topics", topics));
    !rig.sent().is_empty()
}

#[test]
fn a_member_that_has_forgotten_its_id_commits_nothing_for_a_while() {
    let mut rig = member();
    assert!(!commit_passes(&mut rig));
    let reply = rig.reply();
    let codes = reply.structs("Topics").flat_map(|t| t.structs("Partitions")).map(|p| p.i16("ErrorCode"));
    assert_eq!(codes.collect::<Vec<_>>(), [25]);
    rig.wait(limits::FORMER_MEMBER);
    assert!(commit_passes(&mut rig));
}

#[test]
fn a_member_cannot_commit_offsets_of_the_former_cluster_without_its_id() {
    let mut rig = member();
    rig.switch();
    assert!(!commit_passes(&mut rig));
}

/// Its coordinator is on another slot after the switch.
#[test]
fn aiokafka_cannot_commit_offsets_of_the_former_cluster_on_a_new_connection() {
    for (library, passes) in [("", false), ("aiokafka", false), ("apache-kafka-java", true)] {
        let mut rig = member();
        rig.ask(ApiKey::JOIN_GROUP.0, 1, &Struct::new().with("GroupId", "g"));
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("MemberId", "m"));
        rig.reply();
        rig.switch();
        rig.reconnect();
        rig.introduce(library);
        assert_eq!(commit_passes(&mut rig), passes, "{library:?}");
        if !passes {
            rig.wait(limits::FORMER_MEMBER);
            assert!(commit_passes(&mut rig));
        }
    }
}

#[test]
fn aiokafka_commits_after_a_switch_if_its_group_had_no_members() {
    let mut rig = Rig::new();
    rig.secondary.topology.set_coordinator(Group, "g", Some(1));
    rig.switch();
    rig.introduce("aiokafka");
    assert!(commit_passes(&mut rig));
}

#[test]
fn a_member_that_has_left_commits_as_any_client() {
    let mut rig = member();
    pass(&mut rig, ApiKey::LEAVE_GROUP);
    assert!(commit_passes(&mut rig));
}

#[test]
fn nobody_joins_during_a_reset_and_the_hold_ends_by_itself() {
    for key in [ApiKey::JOIN_GROUP, ApiKey::CONSUMER_GROUP_HEARTBEAT] {
        let mut rig = member();
        rig.introduce("apache-kafka-java");
        rig.seen(None, false).home().members.resets.hold("g", rig.now + limits::RESET_STEP);
        rig.ask(key.0, 1, &Struct::new().with("GroupId", "g"));
        assert_eq!((rig.sent().len(), rig.reply().i16("ErrorCode")), (0, 14));
        rig.wait(limits::RESET_STEP);
        pass(&mut rig, key);
    }
}

#[test]
fn a_removed_member_claims_no_partitions_even_if_another_process_did_the_reset() {
    // A subscription of version 1 to topic `t`, which owns partition 0.
    let claims =
        bytes::Bytes::from_static(b"\0\x01\0\0\0\x01\0\x01t\0\0\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0");
    let protocols = vec![Struct::new().with("Name", "cooperative-sticky").with("Metadata", claims)];
    let join =
        Struct::new().with("GroupId", "g").with("ProtocolType", "consumer").with("Protocols", protocols);
    let mut rig = member();
    let names_topic = ["m", ""].map(|id| {
        rig.ask(ApiKey::JOIN_GROUP.0, 5, &join.clone().with("MemberId", id));
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("ErrorCode", 25_i16));
        rig.reply();
        sent.body.structs("Protocols").any(|p| p.bytes("Metadata").is_some_and(|bytes| bytes.contains(&b't')))
    });
    assert_eq!(names_topic, [true, false]);
}
