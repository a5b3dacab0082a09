//! The index of each stored journal: notes, seals and the manifests of withheld commits.
//!
//! Pointsman passes over an entry that it cannot read, and only a failover at the wrong moment would show that.

use super::{
    json, lost, read,
    stage::{JOURNAL, batches, list},
    stored::cases,
};
use pointsman_core::log::journal::Entry;
use pointsman_sandbox::client::batch;

#[test]
fn every_entry_of_a_journal_is_read_whole() {
    let mut count = 0;
    for case in cases(&["clients.json"]) {
        let kafka = json(&read(&case.join("clusters.json")));
        for (cluster, held) in kafka.as_object().expect("clusters") {
            let Some(index) = list(&held["own_topics"][JOURNAL]).first() else { continue };
            for stored in batch::decode(&batches(index).into(), 0).expect("batches").records {
                let place = format!("{}, {cluster}, offset {}", case.display(), stored.offset);
                let text = String::from_utf8_lossy(stored.record.value.as_deref().expect("a value"));
                let entry: Entry = serde_json::from_str(&text).unwrap_or_else(|e| panic!("{place}: {e}"));
                let mut lacking = Vec::new();
                lost(&json(&text), &serde_json::to_value(&entry).expect("JSON"), "", &mut lacking);
                assert!(lacking.is_empty(), "{place}: {lacking:#?}");
                count += 1;
            }
        }
    }
    assert!(count > 0, "no case has a journal");
}
