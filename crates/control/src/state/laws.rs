//! Laws of the stored state, for any names and numbers.

use super::{ChainState, State, VirtualClusterState, amendment::decode, text::encode};
use crate::state::chain_id::ChainId;
use pointsman_core::{failover::Saved, limits::MAX_STATE};
use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    sample::Index,
    test_runner::RngSeed,
};
use std::sync::Arc;

fn names() -> impl Strategy<Value = Arc<str>> {
    prop_oneof!["[a-c]{1,3}", "[a-z\"\\\\{}é\n]{1,8}", "\"state\":"].prop_map(Arc::from)
}

fn chains() -> impl Strategy<Value = ChainState> {
    (names(), 0..1_000_u64, 0..100_u32, any::<bool>(), vec(0..i64::MAX, 0..3)).prop_map(
        |(active, since, term, pinned, commits_in_doubt)| {
            let failover = Saved { active: Some(active), since, term, pinned, ..Saved::default() };
            ChainState { failover, switches_total: term.into(), commits_in_doubt, ..ChainState::default() }
        },
    )
}

fn states() -> impl Strategy<Value = State> {
    let virtual_cluster = (chains(), btree_map(names(), chains(), 0..3), btree_map(names(), 1..9_u32, 0..3));
    (1_000..1_000_000_u64, btree_map(names(), virtual_cluster, 0..3)).prop_map(|(generation, all)| {
        let mut state = State { generation, ..State::default() };
        for (name, (home, further, incarnations)) in all {
            state.chains.insert(ChainId::home(&name), home);
            state
                .chains
                .extend(further.into_iter().map(|(own, chain)| (ChainId::further(&name, &own), chain)));
            state
                .virtual_clusters
                .insert(name, VirtualClusterState { incarnations, ..VirtualClusterState::default() });
        }
        state
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_state_is_read_back_from_its_text(state in states()) {
        let text = encode(&state, MAX_STATE).unwrap().0;
        prop_assert_eq!(decode(text.as_bytes(), MAX_STATE), Ok(state));
    }

    #[test]
    fn a_damaged_text_never_gives_another_state(state in states(), at: Index, byte: Option<u8>) {
        let mut bytes = encode(&state, MAX_STATE).unwrap().0.into_bytes();
        let at = at.index(bytes.len());
        match byte {
            Some(byte) => bytes[at] = byte,
            None => bytes.truncate(at),
        }
        prop_assert!(decode(&bytes, MAX_STATE).ok().is_none_or(|read| read == state));
    }
}
