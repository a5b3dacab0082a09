//! The rule against a model of three clusters. Its ledger passes through the stored form, and writes can be lost.

use super::{catalog::*, *};
use crate::{
    log::{ClusterId, Topics},
    support::error::INVALID_TIMESTAMP,
};
use proptest::prelude::*;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Limits have their values in rising order.
const CHOICES: [(&str, [&str; 3]); 4] = [
    (CLEANUP_POLICY, ["delete", "compact", "compact,delete"]),
    (RETENTION_MS, ["1000", "604800000", "-1"]),
    ("max.message.bytes", ["500", "1048588", "9000000"]),
    (MIN_IN_SYNC, ["1", "2", "3"]),
];

type Map = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq)]
struct Cluster {
    defaults: Map,
    overrides: Map,
    topic_id: u32,
    replicas: usize,
    shows_defaults: bool,
}

#[derive(Debug, Clone, PartialEq)]
struct Chain {
    clusters: [Cluster; 3],
    active: usize,
    stored: Topics,
}

/// What happens without a user.
#[derive(Debug, Clone)]
enum Event {
    Switch(usize),
    /// With this cluster, after an error code, and whether the writes reach the active cluster and the standby.
    Compare(usize, i16, [bool; 2]),
}

fn map(pairs: &[(&str, &str)]) -> Map {
    pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
}

impl Cluster {
    fn stock() -> Self {
        let defaults = map(&ESSENTIAL.map(|name| (name, stock(name).unwrap())));
        Self { defaults, overrides: Map::new(), topic_id: 1, replicas: 3, shows_defaults: true }
    }

    fn get(&self, name: &str) -> &str {
        self.overrides.get(name).unwrap_or(&self.defaults[name])
    }

    fn set(&mut self, name: &str, value: Option<&str>) {
        self.overrides.remove(name);
        self.overrides.extend(value.map(|value| (name.into(), value.into())));
    }

    fn rank(&self, setting: usize) -> usize {
        let (name, values) = CHOICES[setting];
        values.iter().position(|value| *value == self.get(name)).unwrap()
    }

    /// Rises with the age at which records expire.
    fn lifetime(&self) -> usize {
        if self.get(CLEANUP_POLICY).contains("delete") { self.rank(1) } else { 2 }
    }

    fn compacts(&self) -> bool {
        self.get(CLEANUP_POLICY).contains("compact")
    }
}

impl Chain {
    fn new(clusters: [Cluster; 3]) -> Self {
        Self { clusters, active: 0, stored: Topics::default() }
    }

    fn stock() -> Self {
        Self::new([(); 3].map(|()| Cluster::stock()))
    }

    fn observe(&self, at: usize) -> Observed {
        let cluster = &self.clusters[at];
        let values = cluster.defaults.clone().into_iter().map(|(name, default)| {
            let value = match cluster.overrides.get(&name).cloned() {
                Some(value) => Value::Override { value, default: cluster.shows_defaults.then_some(default) },
                None => Value::Default(default),
            };
            (name, value)
        });
        let id = Uuid::from_fields(cluster.topic_id, 0, 0, &[0; 8]);
        Observed::new((ClusterId(at.try_into().unwrap()), id), cluster.replicas, values)
    }

    fn ledger(&self) -> Ledger {
        self.stored.ledger("t").unwrap().unwrap()
    }

    fn play(&mut self, event: &Event) {
        match *event {
            Event::Switch(to) => self.active = to,
            Event::Compare(with, code, arrives) => {
                let (active, standby) =
                    (self.observe(self.active), (with != self.active).then(|| self.observe(with)));
                let refused = Refused::default().with(code, 2_000_000).unwrap_or_default();
                let before = self.stored.ledger("t").unwrap();
                let decision = decide(before.as_ref(), &active, standby.as_ref(), refused);
                assert!(self.stored.replace_ledger(&"t".into(), before.as_ref(), &decision.ledger));
                assert_eq!(decide(Some(&self.ledger()), &active, standby.as_ref(), refused), decision);
                for ((at, verdicts), arrives) in
                    [(self.active, decision.active), (with, decision.standby)].into_iter().zip(arrives)
                {
                    verdicts
                        .writes()
                        .into_iter()
                        .filter(|_| arrives)
                        .for_each(|(name, own)| self.clusters[at].set(name, own));
                }
            }
        }
    }

    fn compare(&mut self, with: usize) {
        self.play(&Event::Compare(with, 0, [true; 2]));
    }

    fn settle_on(&mut self, active: usize) {
        self.active = active;
        (1..=9).for_each(|step| self.compare((active + step) % 3));
    }

    fn all(&self, name: &str) -> [&str; 3] {
        self.clusters.each_ref().map(|cluster| cluster.get(name))
    }
}

fn settings() -> impl Strategy<Value = Map> {
    prop::array::uniform4(0..3_usize).prop_map(|picks| {
        CHOICES
            .iter()
            .zip(picks)
            .map(|((name, values), pick)| ((*name).into(), values[pick].into()))
            .collect()
    })
}

/// Any defaults and overrides on each cluster.
fn chains() -> impl Strategy<Value = Chain> {
    let cluster = (settings(), settings(), any::<[bool; 4]>(), 1..=3_usize, any::<bool>()).prop_map(
        |(defaults, overrides, has, replicas, shows_defaults)| {
            let overrides =
                overrides.into_iter().zip(has).filter_map(|(pair, has)| has.then_some(pair)).collect();
            Cluster { defaults, overrides, topic_id: 1, replicas, shows_defaults }
        },
    );
    prop::array::uniform3(cluster).prop_map(Chain::new)
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let compare = (0..3_usize, prop::sample::select(vec![0, 0, 10, 87]), any::<[bool; 2]>())
        .prop_map(|(with, code, arrives)| Event::Compare(with, code, arrives));
    prop::collection::vec(prop_oneof![1 => (0..3_usize).prop_map(Event::Switch), 3 => compare], 0..24)
}

proptest! {
    #[test]
    fn without_a_user_no_cluster_ever_keeps_less_than_it_did(mut chain in chains(), events in events()) {
        let first = chain.clusters.clone();
        for event in &events {
            chain.play(event);
            for (now, first) in chain.clusters.iter().zip(&first) {
                prop_assert!(now.lifetime() >= first.lifetime() && (first.compacts() || !now.compacts()), "{chain:?}");
                prop_assert!(now.rank(3) >= first.rank(3), "{chain:?}");
            }
        }
    }

    #[test]
    fn nothing_but_a_user_changes_the_intent(mut chain in chains(), events in events()) {
        let intent = chain.clusters[0].overrides.clone();
        chain.compare(0);
        for event in &events {
            chain.play(event);
            prop_assert_eq!(&Map::from_iter(chain.ledger().for_new_copy(3)), &intent);
        }
    }

    #[test]
    fn writes_end_and_all_clusters_keep_what_the_first_did(mut chain in chains(), events in events(), last in 0..3_usize) {
        let first = chain.clusters[0].clone();
        chain.compare(0);
        events.iter().for_each(|event| chain.play(event));

        chain.settle_on(last);

        for with in 0..3 {
            let before = chain.clone();
            chain.compare(with);
            prop_assert_eq!(&chain, &before);
            prop_assert!(chain.clusters[with].lifetime() >= first.lifetime(), "{chain:?}");
        }
    }

    #[test]
    fn what_a_user_sets_reaches_all_clusters(mut chain in chains(), before in events(), after in events()) {
        before.iter().for_each(|event| chain.play(event));
        chain.settle_on(chain.active);

        chain.clusters[chain.active].set("max.message.bytes", Some("7"));

        chain.compare(chain.active);
        after.iter().for_each(|event| chain.play(event));
        chain.settle_on(chain.active);
        prop_assert_eq!(chain.all("max.message.bytes"), ["7"; 3]);
    }

    #[test]
    fn adaptations_end_when_the_defaults_suffice(mut chain in chains(), events in events()) {
        for cluster in &mut chain.clusters {
            (cluster.overrides, cluster.shows_defaults) = (Map::new(), true);
            cluster.defaults.insert(CLEANUP_POLICY.into(), "compact".into());
        }
        events.iter().for_each(|event| chain.play(event));

        for cluster in &mut chain.clusters {
            cluster.defaults.extend(map(&[(RETENTION_MS, "-1"), ("max.message.bytes", "9000000")]));
        }

        chain.settle_on(chain.active);
        prop_assert!(chain.clusters.iter().all(|cluster| cluster.overrides.is_empty()), "{chain:?}");
    }
}

#[test]
fn a_change_that_a_failover_has_overtaken_follows_only_if_it_keeps_more() {
    for (late, outcome) in [("-1", "-1"), ("1000", "5000")] {
        let mut chain = Chain::stock();
        chain.settle_on(0);
        chain.clusters[0].set(RETENTION_MS, Some("5000"));
        chain.settle_on(0);

        chain.clusters[0].set(RETENTION_MS, Some(late));
        chain.settle_on(1);

        assert_eq!(chain.all(RETENTION_MS), [outcome; 3]);
    }
}

#[test]
fn a_change_that_may_be_older_than_the_switch_shortens_no_other_cluster() {
    let mut chain = Chain::stock();
    chain.settle_on(0);

    chain.clusters[1].set(RETENTION_MS, Some("1000"));
    chain.settle_on(1);

    assert_eq!(chain.all(RETENTION_MS), ["604800000", "1000", "604800000"]);
    assert_eq!(Vec::from_iter(chain.ledger().notes(ClusterId(0))), [(RETENTION_MS, Note::Withheld("1000"))]);
}

#[test]
fn a_topic_that_is_created_again_does_not_shorten_the_copies_of_the_former() {
    let mut chain = Chain::stock();
    chain.clusters[0].set(RETENTION_MS, Some("-1"));
    chain.settle_on(0);

    chain.clusters[0] = Cluster { topic_id: 2, ..Cluster::stock() };
    chain.settle_on(0);

    assert_eq!(chain.all(RETENTION_MS), ["604800000", "-1", "-1"]);
}

#[test]
fn an_inherited_default_outlasts_its_cluster_and_a_tool_that_removes_overrides() {
    let mut chain = Chain::stock();
    chain.clusters[0].defaults.insert(RETENTION_MS.into(), "-1".into());
    [0, 1].into_iter().for_each(|active| chain.settle_on(active));

    chain.clusters[0] = Cluster { topic_id: 2, ..Cluster::stock() };
    chain.clusters[1].overrides.clear();
    [1, 0].into_iter().for_each(|active| chain.settle_on(active));

    assert_eq!(chain.all(RETENTION_MS), ["-1"; 3]);
    assert_eq!(Vec::from_iter(chain.ledger().notes(ClusterId(0))), [(RETENTION_MS, Note::Inherited("-1"))]);
}

#[test]
fn a_lowered_default_of_the_active_cluster_applies_there() {
    let mut chain = Chain::stock();
    [0, 1].into_iter().for_each(|active| chain.settle_on(active));

    chain.clusters[1].defaults.insert(RETENTION_MS.into(), "1000".into());
    chain.settle_on(1);

    assert_eq!(chain.all(RETENTION_MS), ["604800000", "1000", "604800000"]);
}

#[test]
fn copied_defaults_on_the_active_cluster_are_no_intent() {
    let mut chain = Chain::stock();
    chain.clusters[1].overrides = chain.clusters[0].defaults.clone();

    chain.settle_on(1);

    assert_eq!(chain.clusters.each_ref().map(|cluster| cluster.overrides.len()), [0, 8, 0]);
    assert_eq!(chain.ledger().notes(ClusterId(1)).count(), 8);
}

#[test]
fn unlimited_tombstones_become_a_number_and_settings_of_one_cluster_stay_there() {
    let mut chain = Chain::stock();
    chain
        .clusters
        .iter_mut()
        .for_each(|cluster| cluster.defaults.extend(map(&[("remote.storage.enable", "false")])));
    chain.clusters[0].defaults.insert(TOMBSTONES_MS.into(), "-1".into());
    chain.clusters[0].set("remote.storage.enable", Some("true"));

    chain.settle_on(0);

    assert_eq!(chain.clusters[1].overrides, map(&[(TOMBSTONES_MS, "60566400000")]));
}

#[test]
fn the_step_to_both_policies_is_no_intent() {
    for active in [0, 1] {
        let mut chain = Chain::stock();
        chain.settle_on(0);
        chain.clusters[0].set(CLEANUP_POLICY, Some("compact,delete"));
        chain.play(&Event::Compare(1, 0, [false; 2]));
        chain.active = active;
        chain.play(&Event::Compare(1, 0, [false; 2]));

        chain.clusters[1].set(CLEANUP_POLICY, Some(POLICY_STEP));
        chain.settle_on(active);

        assert_eq!(chain.all(CLEANUP_POLICY), ["compact,delete"; 3]);
    }
}

#[test]
fn the_stored_form_has_no_new_field_and_a_stale_ledger_replaces_nothing() {
    let mut chain = Chain::stock();
    chain.clusters[0].set(RETENTION_MS, Some("-1"));

    chain.compare(1);

    let text = concat!(
        r#"{"active":0,"clusters":{"0":[1,"active"],"1":[1,"standby"]},"settings":{"retention.ms":"#,
        r#"{"wanted":{"intent":"-1"},"on":{"0":{"own":"-1"},"1":{"writing":{"override":"-1"}}}}}}"#
    );
    let expected = serde_json::json!({ "ids": { "32767": { "t": text } }, "restarted": {} });
    assert_eq!(serde_json::to_value(&chain.stored).unwrap(), expected);
    assert!(!chain.stored.clone().replace_ledger(&"t".into(), None, &chain.ledger()));
}

#[test]
fn only_a_change_that_keeps_less_shortens_a_found_value() {
    for (change, outcome) in [(Some("2592000000"), "-1"), (None, "-1"), (Some("1000"), "1000")] {
        let mut chain = Chain::stock();
        chain.clusters[0].defaults.insert(RETENTION_MS.into(), "-1".into());
        chain.clusters[1].set(RETENTION_MS, Some("604800000"));
        chain.clusters[2].set(RETENTION_MS, Some("-1"));
        chain.settle_on(1);

        chain.clusters[1].set(RETENTION_MS, change);
        chain.settle_on(1);

        assert_eq!(chain.all(RETENTION_MS), [outcome, change.unwrap_or("604800000"), outcome]);
    }
}

#[test]
fn copied_defaults_are_no_intent_whichever_cluster_is_seen_first() {
    for (first, active) in [(0, 1), (1, 1), (2, 1), (2, 0)] {
        let mut chain = Chain { active: 1, ..Chain::stock() };
        chain.clusters[0].defaults.insert(RETENTION_MS.into(), "-1".into());
        for copy in [1, 2] {
            chain.clusters[copy].overrides = chain.clusters[0].defaults.clone();
        }

        chain.compare(first);
        chain.settle_on(active);

        assert_eq!(chain.clusters.each_ref().map(|cluster| cluster.overrides.len()), [0, 8, 8]);
    }
}

/// Only the first cluster refuses old records by default.
fn with_age_limit(name: &str, default: &str) -> Chain {
    let mut chain = Chain::stock();
    for (cluster, default) in chain.clusters.iter_mut().zip([default, ANY_TIME, ANY_TIME]) {
        cluster.defaults.extend(map(&[(name, default)]));
    }
    chain.settle_on(0);
    chain
}

#[test]
fn a_limit_on_the_age_of_records_applies_on_whichever_cluster_is_active() {
    for (name, (default, own)) in
        AGE_LIMITS.into_iter().flat_map(|name| [("1000", None), ("9000", Some("1000"))].map(|of| (name, of)))
    {
        let mut chain = with_age_limit(name, default);
        chain.clusters[0].set(name, own);
        chain.settle_on(0);
        assert_eq!((chain.all(name), chain.ledger().for_new_copy(3)), (["1000", ANY_TIME, ANY_TIME], vec![]));

        chain.settle_on(1);

        assert_eq!(chain.all(name), ["1000", "1000", ANY_TIME]);
    }
}

#[test]
fn a_limit_that_was_lifted_for_a_copy_returns_when_its_cluster_is_active() {
    let mut chain = with_age_limit(AGE_LIMITS[0], "1000");
    chain.settle_on(1);
    chain.play(&Event::Compare(0, INVALID_TIMESTAMP, [true; 2]));
    assert_eq!(chain.all(AGE_LIMITS[0]), [ANY_TIME, "1000", ANY_TIME]);

    chain.settle_on(0);

    assert_eq!((chain.clusters[0].get(AGE_LIMITS[0]), chain.clusters[0].overrides.len()), ("1000", 0));
}

#[test]
fn a_limit_that_an_older_release_has_lifted_or_left_on_a_standby_is_kept() {
    let name = AGE_LIMITS[0];
    for (lifted, present) in
        [(serde_json::json!({ "0": { name: "1000" } }), ANY_TIME), (serde_json::json!({}), "1000")]
    {
        let mut chain = with_age_limit(name, ANY_TIME);
        chain.settle_on(1);
        let (before, mut stored) = (chain.ledger(), serde_json::to_value(chain.ledger()).unwrap());
        stored["lifted"] = lifted;
        assert!(chain.stored.replace_ledger(
            &"t".into(),
            Some(&before),
            &serde_json::from_value(stored).unwrap()
        ));
        chain.clusters[0].set(name, Some(present));

        chain.settle_on(1);
        chain.settle_on(0);

        assert_eq!(chain.clusters[0].get(name), "1000");
    }
}

#[test]
fn a_table_keeps_its_tombstones_from_the_loss_of_a_cluster_until_its_late_records_are_delivered() {
    let mut chain = Chain::stock();
    chain.clusters[0].set(CLEANUP_POLICY, Some("compact"));
    chain.settle_on(0);
    let mut kept = |is_up: Option<bool>| {
        let (mut active, before) = (chain.observe(0), chain.ledger());
        is_up.into_iter().for_each(|is_up| active.note_late(is_up));
        let decision = decide(Some(&before), &active, Some(&chain.observe(1)), Refused::default());
        assert_eq!(decision.lasting(&active, TOMBSTONES_MS), stock(TOMBSTONES_MS));
        assert_eq!(decision.unapplied(&active, &chain.observe(1), &decision.standby), None);
        assert!(chain.stored.replace_ledger(&"t".into(), Some(&before), &decision.ledger));
        decision.active.writes().into_iter().for_each(|(name, own)| chain.clusters[0].set(name, own));
        chain.clusters[0].overrides.get(TOMBSTONES_MS).is_some_and(|ms| ms == OUTAGE_TOMBSTONES)
    };

    let steps = [Some(true), Some(false), Some(false), Some(true), None].map(&mut kept);

    assert_eq!(steps, [false, true, true, true, false]);
    assert_eq!(chain.clusters[0].overrides, map(&[(CLEANUP_POLICY, "compact")]));
}

proptest! {
    #[test]
    fn every_cluster_gets_its_settings_back_after_a_clean_copy(
        steps in prop::collection::vec((0..3_usize, prop::option::of(0..3_usize)), 1..5),
        next in 0..3_usize,
    ) {
        let mut chain = Chain::stock();
        chain.clusters.iter_mut().for_each(|cluster| cluster.set(CLEANUP_POLICY, Some("compact")));
        chain.settle_on(0);
        let restore = BTreeMap::from([(CLEANUP_POLICY.into(), Some("compact".into())), (RETENTION_MS.into(), None)]);
        for (active, compared) in steps {
            chain.active = active;
            chain.clusters[active].overrides = map(&LIFTED[..2]);
            compared.into_iter().for_each(|with| chain.play(&Event::Compare(with, 0, [false, true])));
        }
        chain.clusters[chain.active].overrides = map(&[(CLEANUP_POLICY, "compact")]);
        let (before, mut after) = (chain.ledger(), chain.ledger());

        after.end_lift(&restore, Some(ClusterId(chain.active.try_into().unwrap())));

        assert!(chain.stored.replace_ledger(&"t".into(), Some(&before), &after));
        chain.settle_on(next);
        assert_eq!(chain.clusters.map(|of| of.overrides), [(); 3].map(|()| map(&[(CLEANUP_POLICY, "compact")])));
    }
}
