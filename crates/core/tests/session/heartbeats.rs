//! Members that join by heartbeats (KIP-848, KIP-932, KIP-1071) over a switch.

use crate::harness::Rig;
use pointsman_core::cluster::topology::CoordinatorKind::Group;
use pointsman_wire::value::Struct;

const NOT_COORDINATOR: i16 = 16;
const UNKNOWN_MEMBER_ID: i16 = 25;
const GROUP_ID_NOT_FOUND: i16 = 69;
const FENCED_MEMBER_EPOCH: i16 = 110;
/// The heartbeats of consumers, share consumers and Streams, as API key and version.
const HEARTBEATS: [(i16, i16); 4] = [(68, 0), (68, 1), (76, 1), (88, 0)];

fn rig() -> Rig {
    let rig = Rig::new();
    rig.primary.topology.set_coordinator(Group, "g", Some(2));
    rig.secondary.topology.set_coordinator(Group, "g", Some(1));
    rig
}

fn heartbeat(id: &str, epoch: i32) -> Struct {
    Struct::new().with("GroupId", "g").with("MemberId", id).with("MemberEpoch", epoch)
}

/// The cluster is asked and answers with `code`; returns what the client is told.
fn passed(rig: &mut Rig, (key, version): (i16, i16), epoch: i32, code: i16) -> Struct {
    rig.ask(key, version, &heartbeat("m", epoch));
    let sent = rig.sent_one();
    let member_epoch = if code == 0 && epoch >= 0 { 7 } else { epoch.min(0) };
    let answer =
        Struct::new().with("ErrorCode", code).with("MemberId", "m").with("MemberEpoch", member_epoch);
    rig.answer(&sent, &answer);
    rig.reply()
}

/// What the client is told without a question to the cluster.
fn local_error(rig: &mut Rig, (key, version): (i16, i16), epoch: i32) -> i16 {
    rig.ask(key, version, &heartbeat("m", epoch));
    assert!(rig.sent().is_empty(), "api key {key}: the cluster is not asked");
    rig.reply().i16("ErrorCode")
}

/// The first cluster still lists the member, and would accept its epoch.
#[test]
fn a_member_that_joined_before_a_switch_joins_again_on_every_cluster_it_comes_to() {
    for api in HEARTBEATS {
        let mut rig = rig();
        passed(&mut rig, api, 0, 0);
        rig.switch();
        assert_eq!(
            local_error(&mut rig, api, 7),
            UNKNOWN_MEMBER_ID,
            "api key {} on the other cluster",
            api.0
        );
        assert_eq!(passed(&mut rig, api, 0, 0).i32("MemberEpoch"), 7);
        assert_eq!(passed(&mut rig, api, 7, 0).i16("ErrorCode"), 0);
        rig.switch_back();
        assert_eq!(
            local_error(&mut rig, api, 7),
            UNKNOWN_MEMBER_ID,
            "api key {} back on the first one",
            api.0
        );
        passed(&mut rig, api, 0, 0);
        assert_eq!(passed(&mut rig, api, 7, 0).i16("ErrorCode"), 0);
    }
}

#[test]
fn a_static_member_releases_its_instance_id_before_it_joins() {
    for (key, version) in [(68, 1), (88, 0)] {
        let mut rig = rig();

        rig.ask(key, version, &heartbeat("m", 0).with("InstanceId", "i"));

        let sent = rig.sent();
        let asked = sent
            .iter()
            .map(|of| (of.body.str("MemberId"), of.body.str("InstanceId"), of.body.i32("MemberEpoch")));
        assert_eq!(Vec::from_iter(asked), [("m", "i", -2), ("m", "i", 0)]);
        rig.answer(&sent[0], &Struct::new().with("ErrorCode", UNKNOWN_MEMBER_ID));
        rig.answer(&sent[1], &Struct::new().with("MemberId", "m").with("MemberEpoch", 7));
        assert_eq!(rig.reply().i32("MemberEpoch"), 7);
    }
}

#[test]
fn a_member_whose_join_is_fenced_leaves_before_its_next_one() {
    for (key, version) in [(68, 1), (88, 0)] {
        let mut rig = rig();
        passed(&mut rig, (key, version), 0, FENCED_MEMBER_EPOCH);

        rig.ask(key, version, &heartbeat("m", 0));

        let sent = rig.sent();
        let asked = sent.iter().map(|of| (of.body.str("MemberId"), of.body.i32("MemberEpoch")));
        assert_eq!(Vec::from_iter(asked), [("m", -1), ("m", 0)]);
        rig.answer(&sent[0], &Struct::new().with("MemberId", "m").with("MemberEpoch", -1));
        rig.answer(&sent[1], &Struct::new().with("MemberId", "m").with("MemberEpoch", 7));
        assert_eq!(rig.reply().i32("MemberEpoch"), 7);
        assert_eq!(passed(&mut rig, (key, version), 0, 0).i16("ErrorCode"), 0, "a later join goes alone");
    }
}

/// A process that was started again has not seen who joined: it learns it from the first heartbeat that a cluster accepts.
#[test]
fn a_member_is_known_by_any_heartbeat_that_its_cluster_accepted() {
    for api in HEARTBEATS {
        let mut rig = rig();
        passed(&mut rig, api, 7, 0);
        rig.switch();
        rig.switch_back();
        assert_eq!(local_error(&mut rig, api, 7), UNKNOWN_MEMBER_ID, "api key {}", api.0);
    }
}

/// Clients take it for the end.
#[test]
fn a_cluster_without_the_group_makes_a_member_join_and_lets_it_leave() {
    for api in HEARTBEATS {
        let mut rig = rig();
        assert_eq!(passed(&mut rig, api, 7, GROUP_ID_NOT_FOUND).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
        for epoch in [-1, -2] {
            for code in [GROUP_ID_NOT_FOUND, UNKNOWN_MEMBER_ID] {
                let answer = passed(&mut rig, api, epoch, code);
                assert_eq!(
                    (answer.i16("ErrorCode"), answer.i32("MemberEpoch")),
                    (0, epoch),
                    "api key {}",
                    api.0
                );
            }
        }
    }
}

#[test]
fn what_else_a_cluster_says_to_a_heartbeat_passes() {
    for api in HEARTBEATS {
        let mut rig = rig();
        // The group is of another type: to join again would never end.
        assert_eq!(passed(&mut rig, api, 0, GROUP_ID_NOT_FOUND).i16("ErrorCode"), GROUP_ID_NOT_FOUND);
        for (epoch, code) in [(7, FENCED_MEMBER_EPOCH), (7, UNKNOWN_MEMBER_ID), (-1, NOT_COORDINATOR)] {
            assert_eq!(passed(&mut rig, api, epoch, code).i16("ErrorCode"), code, "api key {}", api.0);
            rig.primary.topology.set_coordinator(Group, "g", Some(2));
        }
    }
}

#[test]
fn a_heartbeat_in_flight_at_a_switch_makes_its_member_join_or_lets_it_leave() {
    for api in HEARTBEATS {
        for (epoch, code) in [(0, UNKNOWN_MEMBER_ID), (7, UNKNOWN_MEMBER_ID), (-1, 0)] {
            let mut rig = rig();
            rig.ask(api.0, api.1, &heartbeat("m", epoch));
            rig.sent_one();
            rig.switch();
            assert_eq!(rig.reply().i16("ErrorCode"), code, "api key {}, epoch {epoch}", api.0);
        }
    }
}

/// It comes back under its id, and no LeaveGroup takes such a member out.
#[test]
fn a_classic_member_that_joins_the_same_group_takes_none_of_them_for_its_former_self() {
    let mut rig = rig();
    passed(&mut rig, (68, 1), 0, 0);
    rig.switch();
    rig.switch_back();
    rig.ask(11, 5, &Struct::new().with("GroupId", "g").with("ProtocolType", "consumer"));
    let join = rig.sent_one();
    assert_eq!(join.key, 11);
    rig.answer(&join, &Struct::new().with("MemberId", "classic"));
    rig.reply();
    assert_eq!(local_error(&mut rig, (68, 1), 7), UNKNOWN_MEMBER_ID);
}

/// After UNKNOWN_MEMBER_ID it would join under a new id, and wait for its former one to time out.
#[test]
fn franz_go_is_fenced_so_that_it_keeps_its_member_id() {
    let (mut rig, api) = (rig(), (68, 1));
    rig.introduce("kgo");
    let of_cluster = [UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND];
    let of_cluster = of_cluster.map(|code| passed(&mut rig, api, 7, code).i16("ErrorCode"));
    passed(&mut rig, api, 0, 0);
    rig.ask(api.0, api.1, &heartbeat("m", 7));
    rig.sent();

    rig.switch();

    let own = [rig.reply().i16("ErrorCode"), local_error(&mut rig, api, 7)];
    assert_eq!([of_cluster, own], [[FENCED_MEMBER_EPOCH; 2]; 2]);
}
