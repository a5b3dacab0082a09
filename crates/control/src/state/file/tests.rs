//! What is stored is loaded; what is damaged or impossible is refused; nothing else on the disk is touched.

use super::*;
use crate::state::{ChainState, ClusterState, VirtualClusterState, chain_id::ChainId};
use pointsman_core::{
    failover::{Ended, Reason, Saved, SwitchPoint},
    log::{ClusterId, Clusters, Log, SavedLogs},
    observe::status::{DrainStatus, SwitchStatus},
    snapshot::{Barrier, ChainIndex},
};
use pointsman_testkit::process::run_dir;
use std::{collections::BTreeMap, sync::Arc};

type Change<'a> = &'a dyn Fn(&mut State, &mut ChainState);

/// A directory of one test, removed at its end.
struct Directory(PathBuf);

impl Directory {
    fn new(name: &str) -> Self {
        let path = run_dir().join(format!("state-{name}"));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

fn store(name: &str) -> (Directory, FileStore) {
    let directory = Directory::new(name);
    let store = FileStore::open(directory.path("state.json")).unwrap();
    (directory, store)
}

fn state() -> State {
    let switch = SwitchStatus {
        generation: 7,
        at_ms: 1,
        from: Some("a".into()),
        to: Some("b".into()),
        cause: Some(Reason::QuorumLost),
        reason: "quorum lost".into(),
        caller: None,
        decided_in_ms: Some(12.3),
        stranded: None,
        drain: Some(DrainStatus { took_ms: 12.0, ended: Ended::Complete }),
        transactions: None,
        interrupted: None,
    };
    let saved = Saved {
        active: Some("b".into()),
        since: 7,
        epoch_base: 1024,
        term: 1,
        pinned: false,
        forced: false,
        trailing: true,
        ..Saved::default()
    };
    let main = ChainState {
        failover: saved,
        switches_total: 1,
        switches_by_cause: [(Reason::QuorumLost, 1)].into(),
        switches: vec![switch],
        ..Default::default()
    };
    let name = Arc::<str>::from("main");
    State {
        generation: 1007,
        clusters: BTreeMap::new(),
        hints: Default::default(),
        chains: [(ChainId::home(&name), main)].into(),
        virtual_clusters: [(name, VirtualClusterState::default())].into(),
    }
}

#[test]
fn a_missing_file_is_a_first_start() {
    assert_eq!(store("missing").1.load().unwrap(), None);
}

#[test]
fn what_was_stored_is_loaded() {
    let (_directory, store) = store("round");
    store.store(&State::default()).unwrap();
    store.store(&state()).unwrap();
    assert_eq!(store.load().unwrap(), Some(state()));
}

#[test]
fn only_a_state_with_further_chains_needs_this_release() {
    let (_directory, store) = store("chains");
    let format = || fs::read_to_string(&store.path).unwrap().chars().take(11).collect::<String>();
    store.store(&state()).unwrap();
    assert_eq!(format(), "{\"format\":1");

    let mut mesh = state();
    mesh.virtual_clusters.get_mut("main").unwrap().home = Some("a".into());
    let further = ChainState { switches_total: 3, ..ChainState::default() };
    mesh.chains.insert(ChainId::further("main", "orders"), further);
    store.store(&mesh).unwrap();

    assert_eq!(format(), "{\"format\":2");
    assert_eq!(store.load().unwrap(), Some(mesh));
}

#[test]
fn format_3_is_read_and_only_stale_members_need_format_4() {
    let (_directory, store) = store("formats");
    let mut state = state();
    state.virtual_clusters.get_mut("main").unwrap().barrier = Some(Barrier::Fetches(ChainIndex::HOME));
    let stale = r#"{"a":{"g":[{"id":"m","since":1,"owns":true}]}}"#;
    for (members, format) in [("{}", 3), (stale, 4), ("{}", 3)] {
        for chain in state.chains.values_mut() {
            chain.stale_members = serde_json::from_str(members).unwrap();
        }
        store.store(&state).unwrap();

        let text = fs::read_to_string(&store.path).unwrap();
        assert!(text.starts_with(&format!("{{\"format\":{format},")), "{text}");
        assert_eq!(text.contains("stale_members"), format == 4, "older releases refuse unknown fields");
        assert_eq!(store.load().unwrap().as_ref(), Some(&state));
    }
}

#[test]
fn a_chain_finds_its_state_although_another_one_is_the_home_chain_now() {
    let home = ChainId::home(&"main".into());
    let find = |state: &State, id: &ChainId, name: &str| {
        let found = state.chain(id, name, &[name.into()]);
        found.map(|chain| chain.switches_total)
    };
    // One chain, without a name, on `b`.
    let mut stored = state();
    assert_eq!(find(&stored, &home, "c"), Some(1), "the only chain got other clusters");
    assert_eq!(find(&stored, &ChainId::further("main", "b"), "b"), Some(1), "its topics have a route now");
    assert_eq!(find(&stored, &ChainId::further("main", "c"), "c"), None);

    stored.virtual_clusters.get_mut("main").unwrap().home = Some("a".into());
    let further = ChainState { switches_total: 3, ..ChainState::default() };
    stored.chains.insert(ChainId::further("main", "c"), further);
    assert_eq!(find(&stored, &home, "a"), Some(1));
    assert_eq!(find(&stored, &home, "c"), Some(3), "the other one is the home chain now");
    assert_eq!(find(&stored, &ChainId::further("main", "a"), "a"), Some(1));
}

#[test]
fn every_truncation_and_every_flipped_bit_is_refused_with_what_to_do() {
    let (_directory, store) = store("damage");
    store.store(&state()).unwrap();
    let good = fs::read(&store.path).unwrap();
    for cut in 0..good.len() - 2 {
        assert!(store.parse(&good[..cut]).is_err(), "cut at {cut}");
    }
    for at in 0..good.len() - 1 {
        let mut bad = good.clone();
        bad[at] ^= 1 << (at % 7);
        assert!(store.parse(&bad).map_or(true, |s| s == state()), "flipped a bit of byte {at}");
    }
    fs::write(&store.path, &good[..good.len() / 2]).unwrap();
    let message = store.load().unwrap_err().to_string();
    assert!(message.contains("damaged") && message.contains("move it away"), "{message}");
}

#[test]
fn a_state_from_before_terms_is_of_the_first_one() {
    let saved: Saved = serde_json::from_str(r#"{"active":"b","since":7,"epoch_base":1024}"#).unwrap();
    assert_eq!(saved, Saved { active: Some("b".into()), since: 7, epoch_base: 1024, ..Saved::default() });
}

#[test]
fn a_newer_format_is_not_read() {
    let (_directory, store) = store("newer");
    let newer = br#"{"format":12,"checksum":"","state":{}}"#;
    assert!(matches!(store.parse(newer), Err(StateError::Newer(_, 12))));
}

#[test]
fn only_the_file_that_this_process_has_written_is_amended() {
    let ((_directory, store), [before, after]) = (store("amended"), amendment::tests::failover());
    let meanwhile: [&dyn Fn() -> io::Result<()>; 4] =
        [&|| Ok(()), &|| fs::remove_file(&store.path), &|| fs::write(&store.path, state().text()?), &|| {
            FileStore::shared(&store.path).store(&before)
        }];
    let mut whole = before.clone();
    whole.hints.may_amend = false;

    let lines = meanwhile.map(|change| {
        store.store(&whole).and_then(|()| store.store(&before)).and_then(|()| change()).unwrap();
        store.store(&after).unwrap();
        assert_eq!(store.load().unwrap(), Some(amendment::tests::plain(&after)));
        fs::read_to_string(&store.path).unwrap().matches("amendment").count()
    });

    assert_eq!(lines, [2, 0, 0, 0]);
}

#[test]
fn a_failed_write_leaves_the_old_state() {
    let (_directory, store) = store("failing");
    store.store(&state()).unwrap();
    let gone = FileStore::shared(store.path.parent().unwrap().join("no-such-directory/state.json"));
    assert!(gone.store(&State::default()).is_err());
    assert_eq!(store.load().unwrap(), Some(state()));
}

#[test]
fn what_the_state_file_is_written_through_is_no_symbolic_link_of_somebody_else() {
    let (directory, store) = store("planted");
    let precious = directory.path("precious");
    fs::write(&precious, "untouched").unwrap();
    std::os::unix::fs::symlink(&precious, directory.path("state.json.new")).unwrap();

    store.store(&state()).unwrap();

    assert_eq!(fs::read_to_string(&precious).unwrap(), "untouched");
    assert_eq!(store.load().unwrap(), Some(state()));

    let other = directory.path("other.json");
    std::os::unix::fs::symlink(&precious, directory.path("other.json.lock")).unwrap();
    assert!(matches!(FileStore::open(other), Err(StateError::Unreadable(..))));
    assert_eq!(fs::read_to_string(&precious).unwrap(), "untouched");
}

#[test]
fn a_state_file_that_is_a_symbolic_link_stays_one() {
    let directory = Directory::new("linked");
    fs::create_dir(directory.path("data")).unwrap();
    let link = directory.path("state.json");
    std::os::unix::fs::symlink("data/real.json", &link).unwrap();

    FileStore::open(&link).unwrap().store(&state()).unwrap();

    assert_eq!(fs::read_link(&link).unwrap(), Path::new("data/real.json"));
    let real = directory.path("data/real.json");
    assert_eq!(FileStore::shared(&real).load().unwrap(), Some(state()));
    let held = FileStore::open(&link).unwrap();
    assert!(matches!(FileStore::open(&real), Err(StateError::InUse { .. })), "it is one file, however named");
    drop(held);
}

#[test]
fn only_the_owner_reads_what_is_stored() {
    use std::os::unix::fs::PermissionsExt;
    let (directory, store) = store("mode");
    fs::write(directory.path("state.json"), "").unwrap();
    fs::set_permissions(directory.path("state.json"), fs::Permissions::from_mode(0o644)).unwrap();

    store.store(&state()).unwrap();

    for name in ["state.json", "state.json.lock"] {
        let mode = directory.path(name).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
}

#[test]
fn a_file_that_no_pointsman_writes_is_refused_without_reading_all_of_it() {
    let (directory, store) = store("large");
    let file = File::create(directory.path("state.json")).unwrap();
    // A sparse file: it takes no room.
    file.set_len(1 << 40).unwrap();
    let message = store.load().unwrap_err().to_string();
    assert!(message.contains("expected at most 134217728 bytes"), "{message}");

    fs::remove_file(directory.path("state.json")).unwrap();
    fs::create_dir(directory.path("state.json")).unwrap();
    let message = store.load().unwrap_err().to_string();
    assert!(message.contains("expected a regular file"), "{message}");
}

#[test]
fn a_state_that_is_too_large_is_stored_without_its_tables() {
    let (_directory, mut store) = store("grown");
    store.limit = 10_000;
    let mut grown = state();
    let main = grown.chains.get_mut("main").unwrap();
    let name = "x".repeat(10_000);
    main.groups = serde_json::from_str(&format!(r#"{{"{name}":{{"t":{{"a":"1@1"}}}}}}"#)).unwrap();

    store.store(&grown).unwrap();

    assert_eq!(store.load().unwrap(), Some(state()));
}

#[test]
fn a_state_whose_spans_are_too_large_does_not_replace_the_stored_one() {
    let (_directory, mut store) = store("spans");
    store.limit = 10_000;
    store.store(&state()).unwrap();
    let span = |n: i64| format!("{}:{}:{}:{};", 10 * n, n % 2, n / 2 * 5, n / 2 * 5 + 5);
    let log: Log = ((0..1000).map(span).collect::<String>() + "10000:0:2500:").parse().unwrap();
    let mut logs = SavedLogs::default();
    logs.logs.set("orders".into(), [log].into());
    let mut grown = state();
    grown.chains.get_mut("main").unwrap().one_log = Some(Arc::new(logs));

    let error = store.store(&grown).unwrap_err().to_string();

    assert!(error.contains("at most 10000 are read again"), "{error}");
    assert_eq!(store.load().unwrap(), Some(state()));
}

#[test]
fn numbers_that_no_process_can_have_reached_are_refused_although_the_checksum_is_right() {
    let (_directory, store) = store("impossible");
    let change = |change: Change<'_>| {
        let mut state = state();
        let (id, mut main) = state.chains.pop_first().unwrap();
        change(&mut state, &mut main);
        state.chains.insert(id, main);
        state
    };
    let impossible: [(&str, Change<'_>); 8] = [
        ("generation 18446744073709551615 is impossible", &|s, _| s.generation = u64::MAX),
        ("generation 1008 is beyond 1007", &|_, main| main.failover.since = 1008),
        ("generation 9999 is beyond 1007", &|_, main| main.switches[0].generation = 9999),
        ("generation 2000 is beyond 1007", &|_, main| {
            main.groups = serde_json::from_str(r#"{"g":{"t":{"a":"1@2000"}}}"#).unwrap();
        }),
        ("generation 2000 is beyond 1007", &|_, main| {
            main.switch_point = Some(SwitchPoint { generation: 2000, ..SwitchPoint::default() });
        }),
        ("generation 2000 is beyond 1007", &|_, main| {
            let mut clusters = Clusters::default();
            clusters.take_in(ClusterId(1), 2000);
            let clusters = Some(clusters);
            main.one_log = Some(Arc::new(SavedLogs { clusters, ..SavedLogs::default() }));
        }),
        ("leader epoch base -1 is impossible", &|_, main| main.failover.epoch_base = -1),
        ("leader epoch -2 is impossible", &|s, _| {
            s.clusters.insert("a".into(), ClusterState { max_epoch: -2, ..ClusterState::default() });
        }),
    ];
    for (expected, how) in impossible {
        store.store(&change(how)).unwrap();
        let message = store.load().unwrap_err().to_string();
        assert!(message.contains(expected), "expected {expected:?} in {message}");
    }
}

#[test]
fn a_second_process_is_told_who_holds_the_state_file_until_that_one_ends() {
    let (directory, store) = store("held");
    let path = directory.path("state.json");

    let message = FileStore::open(&path).unwrap_err().to_string();

    let holder = format!("is in use by process {} on ", std::process::id());
    assert!(message.contains(&holder) && message.contains("state.json"), "{message}");
    store.store(&state()).unwrap();
    assert!(FileStore::open(&path).is_err(), "the lock outlives a replaced file");
    drop(store);
    assert_eq!(FileStore::open(&path).unwrap().load().unwrap(), Some(state()));
}

#[test]
fn where_nothing_can_be_written_the_process_starts_without_a_lock() {
    let directory = Directory::new("nowhere");
    let store = FileStore::open(directory.path("missing/state.json")).unwrap();
    assert_eq!(store.load().unwrap(), None);
    assert!(store.store(&state()).is_err());
}
