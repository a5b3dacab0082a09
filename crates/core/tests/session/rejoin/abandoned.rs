//! kafkajs gets only errors after which it joins again.

use super::{NOT_COORDINATOR, REBALANCE_IN_PROGRESS, join, member, of_library, reported, rig};
use pointsman_core::limits;
use pointsman_wire::value::Struct;

/// The versions that kafkajs uses.
const JOIN_GROUP: (i16, i16) = (11, 5);
const SYNC_GROUP: (i16, i16) = (14, 3);
const LOADING: i16 = 14;
const NOT_AVAILABLE: i16 = 15;

#[test]
fn a_coordinator_that_is_not_ready_is_no_coordinator_for_clients_without_a_name() {
    for library in [None, Some(""), Some("apache-kafka-java")] {
        for ((key, version), request) in [(JOIN_GROUP, join("m", false)), (SYNC_GROUP, member("m"))] {
            for code in [0, LOADING, NOT_AVAILABLE, REBALANCE_IN_PROGRESS] {
                let mut rig = library.map_or_else(rig, of_library);
                rig.ask(key, version, &request);
                let sent = rig.sent_one();

                rig.answer(&sent, &Struct::new().with("ErrorCode", code));

                let is_replaced =
                    library.is_none_or(str::is_empty) && matches!(code, LOADING | NOT_AVAILABLE);
                let expected = if is_replaced { NOT_COORDINATOR } else { code };
                assert_eq!(rig.reply().i16("ErrorCode"), expected, "{library:?}, api key {key}");
            }
        }
    }
}

#[test]
fn the_refusal_during_a_reset_is_replaced_too() {
    for (mut rig, code) in [(rig(), NOT_COORDINATOR), (of_library("apache-kafka-java"), LOADING)] {
        rig.seen(None, false).home().members.resets.hold("g", rig.now + limits::RESET_STEP);
        assert_eq!(reported(&mut rig, JOIN_GROUP, &join("", false)), code);
    }
}
