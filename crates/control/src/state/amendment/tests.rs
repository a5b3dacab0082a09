//! An amended text gives the state that a whole one would, and an interrupted write the state before it.

use super::*;
use crate::state::{ChainState, Expected, Hints, VirtualClusterState, chain_id::ChainId};
use pointsman_core::{
    cluster::LogOffsets,
    failover::SwitchPoint,
    limits::MAX_STATE,
    log::{Log, Logs, SavedLogs},
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use serde_json::{from_value, json};
use std::sync::Arc;

/// A topic for each version that is not 0. The first has the name that marks the beginning of the state.
fn tables(versions: &[u8], partitions: i32) -> (Logs, LogOffsets) {
    let (mut logs, mut ends) = (Logs::default(), LogOffsets::default());
    for (at, version) in versions.iter().enumerate().filter(|(_, version)| **version > 0) {
        let topic: Arc<str> = if at == 0 { "state".into() } else { format!("é-{at}").into() };
        let log = |index| format!("0:0:0:{index};{version}000000:1:7:").parse::<Log>().unwrap();
        logs.set(topic.clone(), (0..partitions).map(log).collect());
        ends.set(&topic, partitions - 1, (*version).into());
    }
    (logs, ends)
}

fn state(id: &ChainId, [versions, expected]: [&[u8]; 2], partitions: i32) -> State {
    let ((logs, ends), name) = (tables(versions, partitions), format!("n{}", versions[1]));
    let topics = from_value(json!({ "ids": { "0": { &name: "0".repeat(32) } }, "restarted": {} })).unwrap();
    let chain = ChainState {
        one_log: (versions[2] > 0).then(|| Arc::new(SavedLogs { logs, topics, ..SavedLogs::default() })),
        switch_point: (versions[3] > 0).then(|| SwitchPoint { ends, ..SwitchPoint::default() }),
        groups: from_value(json!({ &name: { "orders": { "primary": "12@7" } } })).unwrap(),
        ..ChainState::default()
    };
    let topic_ids = from_value(json!({ "primary": { &name: "304d722655cb4d798c6f52656acdcd12" } })).unwrap();
    let of =
        (versions[4] > 0).then(|| ("main".into(), VirtualClusterState { topic_ids, ..Default::default() }));
    let (logs, ends) = tables(expected, partitions);
    let hints = Hints { may_amend: true, expected: [(id.clone(), Expected::new(logs, ends).into())].into() };
    let (chains, virtual_clusters) = ([(id.clone(), chain)].into(), of.into_iter().collect());
    State { generation: 7, chains, virtual_clusters, hints, ..State::default() }
}

/// The states before and after a failover of 20 topics, of which one is in use.
fn failover_of(partitions: i32) -> [State; 2] {
    let (id, mut after) = (ChainId::home(&"main".into()), [2; 20]);
    after[9] = 3;
    [state(&id, [&[1; 20], &[2; 20]], partitions), state(&id, [&after, &[]], partitions)]
}

pub(crate) fn failover() -> [State; 2] {
    failover_of(20)
}

/// A state as it is loaded.
pub(crate) fn plain(state: &State) -> State {
    State { hints: Hints::default(), ..state.clone() }
}

/// A whole text, and the lines of a fence and of its failover.
fn texts([before, after]: &[State; 2]) -> [String; 3] {
    let (whole, mut amender) = Amender::begin(before, MAX_STATE).unwrap();
    let fence = amender.amend(&State { generation: 8, ..before.clone() });
    [whole, fence.unwrap(), amender.amend(after).unwrap()]
}

#[test]
fn idle_partitions_add_no_byte_to_a_failover() {
    let [few, many] = [20, 1_000].map(|partitions| texts(&failover_of(partitions)).map(|text| text.len()));
    assert_eq!(many[1], few[1]);
    assert!(many[2] < many[0] / 35, "the whole text has 40 times the topic in use: {many:?}");
}

#[test]
fn an_interrupted_line_leaves_the_state_before_it() {
    let states = failover();
    let [whole, fence, last] = texts(&states).map(String::into_bytes);
    let base = Base::decode(&whole, None).unwrap();
    let read = |last: &[u8]| apply(&base, &[&fence, last].concat());
    for cut in 0..last.len() - 1 {
        let (zeros, fenced) = (vec![0; cut + 1], State { generation: 8, ..plain(&states[0]) });
        for torn in [&last[..cut], &[&zeros, &last[cut + 1..]].concat(), &[&last[..cut], &zeros].concat()] {
            assert_eq!(read(torn).as_ref(), Ok(&fenced), "cut at {cut}");
        }
    }
    for end in ["", "\r\n", "\n\n "] {
        assert_eq!(read(&[last.trim_ascii(), end.as_bytes()].concat()), Ok(plain(&states[1])), "{end:?}");
    }
}

#[test]
fn a_line_of_another_state_or_release_is_refused() {
    let ([whole, _, own], [.., other]) = (texts(&failover()), texts(&failover_of(21)));
    let read = |line: &str| decode(format!("{whole}{line}").as_bytes(), MAX_STATE);
    assert_eq!(read(&other), Err(Unusable::Damaged("its last line amends another state".into())));
    assert_eq!(read(&own.replacen('9', "12", 1)), Err(Unusable::Newer(12)));
    let alone = Unusable::Damaged("the state that it amends is missing".into());
    assert_eq!(decode(own.as_bytes(), MAX_STATE), Err(alone));
    assert!(read("words").is_err() && read(&whole).is_err());
}

#[test]
fn a_text_with_its_amendments_stays_within_the_limits() {
    let [state, _] = failover_of(1_000);
    let lines = |limit| {
        let (whole, mut amender) = Amender::begin(&state, limit).unwrap();
        assert_eq!(amender.amend(&plain(&state)), None);
        let lines = Vec::from_iter((0..100).map_while(|_| amender.amend(&state)));
        assert_eq!(decode((whole.clone() + &lines.concat()).as_bytes(), limit), Ok(plain(&state)));
        (whole.len(), lines.len())
    };
    let (length, count) = lines(MAX_STATE);
    assert_eq!([count, lines(length).1], [AMENDMENTS, 0]);
    assert!(lines(length - 1).0 < length * 2 / 3, "what is only expected is left out first");
}

#[test]
fn older_releases_find_the_same_state_behind_what_is_expected() {
    let [state, _] = failover();
    let [with, without] = [&state, &plain(&state)].map(|state| Amender::begin(state, MAX_STATE).unwrap().0);
    let read = |text: &str| {
        let envelope: serde_json::Value = serde_json::from_str(text).unwrap();
        json!([envelope["format"], envelope["checksum"], text.split_once("\"state\":").unwrap().1])
    };
    assert_eq!(read(&with), read(&without));
    assert_eq!(state.text().unwrap(), without);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_amendment_is_read_like_the_whole_state(versions in vec(vec(0..4_u8, 8), 3), is_home: bool) {
        let id = if is_home { ChainId::home(&"main".into()) } else { ChainId::further("main", "b") };
        let [before, after] = [0, 1].map(|at| state(&id, [&versions[at], &versions[2]], 2));
        let (whole, mut amender) = Amender::begin(&before, MAX_STATE).unwrap();
        amender.left.1 = MAX_STATE;
        let texts = [whole + &amender.amend(&after).unwrap(), after.text().unwrap()];
        let [amended, whole] = texts.map(|text| decode(text.as_bytes(), MAX_STATE).unwrap());
        prop_assert_eq!(amended, whole);
    }

    #[test]
    fn a_changed_byte_never_gives_another_state(part in 0..3_usize, at: Index, byte in 1_u8..) {
        let states = failover();
        let mut texts = texts(&states).map(String::into_bytes);
        let at = at.index(texts[part].len() - 1);
        texts[part][at] = byte;
        prop_assert!(decode(&texts.concat(), MAX_STATE).ok().is_none_or(|read| read == plain(&states[1])));
    }
}
