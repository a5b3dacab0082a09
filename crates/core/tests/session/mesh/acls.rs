//! ACLs, quotas and configurations that belong on several clusters.

use super::mesh;
use crate::harness::Rig;
use pointsman_wire::value::{Struct, Value};

const TOPIC: i8 = 2;
const GROUP: i8 = 3;

fn resource(kind: i8, name: &str) -> Struct {
    Struct::new().with("ResourceType", kind).with("ResourceName", name)
}

fn names(of: &Struct, array: &str, field: &str) -> String {
    of.structs(array).map(|element| element.str(field)).collect::<Vec<_>>().join(" ")
}

fn codes(rig: &mut Rig, array: &str) -> Vec<i16> {
    rig.reply().structs(array).map(|result| result.i16("ErrorCode")).collect()
}

/// Every cluster has the same three ACLs.
fn describe(rig: &mut Rig) {
    let acls = vec![Struct::new().with("Principal", "User:a")];
    let resources = [(TOPIC, "apricots"), (TOPIC, "cherries"), (GROUP, "g")]
        .map(|(kind, name)| resource(kind, name).with("Acls", acls.clone()));
    for sent in rig.sent() {
        assert_eq!(sent.key, 29);
        rig.answer(&sent, &Struct::new().with("Resources", resources.to_vec()));
    }
}

#[test]
fn the_acl_of_a_topic_is_created_on_its_chain_and_others_everywhere() {
    let mut rig = mesh();
    let acls = vec![resource(GROUP, "g"), resource(TOPIC, "cherries"), resource(TOPIC, "apricots")];
    rig.ask(30, 3, &Struct::new().with("Creations", acls));
    for (sent, (expected, code)) in rig.sent().iter().zip([("g", 0), ("g apricots", 0), ("g", 31)]) {
        assert_eq!(names(&sent.body, "Creations", "ResourceName"), expected);
        let results = vec![Struct::new().with("ErrorCode", code); sent.body.array("Creations").len()];
        rig.answer(sent, &Struct::new().with("Results", results));
    }
    assert_eq!(codes(&mut rig, "Results"), [31, 42, 0]);
}

#[test]
fn acls_of_hidden_topics_are_neither_listed_nor_deleted() {
    let (mut rig, any) = (mesh(), Struct::new().with("ResourceNameFilter", Value::Null));
    rig.ask(29, 3, &any);
    describe(&mut rig);
    let listed = rig.reply();
    assert_eq!(names(&listed, "Resources", "ResourceName"), "apricots g");
    assert!(listed.structs("Resources").all(|resource| resource.array("Acls").len() == 1));

    rig.ask(31, 3, &Struct::new().with("Filters", vec![any]));
    describe(&mut rig);
    let deleted: Vec<String> =
        rig.sent().iter().map(|sent| names(&sent.body, "Filters", "ResourceNameFilter")).collect();
    assert_eq!(deleted, ["g", "apricots g", "g"]);
}

#[test]
fn quotas_and_configurations_of_groups_are_changed_everywhere_and_one_failure_is_reported() {
    let entity = Struct::new().with("Entity", vec![Struct::new().with("EntityType", "user")]);
    for (key, asked, answered, entry) in
        [(49, "Entries", "Entries", entity), (44, "Resources", "Responses", resource(32, "g"))]
    {
        let mut rig = mesh();
        rig.change_chain(2, |chain| chain.active = None);
        rig.ask(key, 1, &Struct::new().with(asked, vec![entry.clone()]));
        let sent = rig.sent();
        sent.iter().for_each(|sent| rig.answer(sent, &Struct::new().with(answered, vec![entry.clone()])));
        assert_eq!((sent.len(), codes(&mut rig, answered)), (2, vec![8]), "api {key}");
    }
}

#[test]
fn a_filter_for_prefixed_acls_finds_no_literal_one_that_a_renamed_cluster_lists() {
    let (mut rig, filter) =
        (mesh(), Struct::new().with("ResourceNameFilter", Value::Null).with("PatternTypeFilter", 4));
    rig.ask(29, 3, &filter);
    describe(&mut rig);
    assert!(rig.reply().array("Resources").is_empty());
    rig.ask(31, 3, &Struct::new().with("Filters", vec![filter]));
    describe(&mut rig);
    assert!(rig.sent().is_empty());
}
