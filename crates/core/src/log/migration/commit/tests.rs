//! Each form of a stamp, on the log of a topic that has left its chain and returned.

use super::*;
use crate::{
    access::reserved,
    limits,
    log::{
        Generation, Logs,
        migration::{Extent, Placements},
    },
};
use proptest::prelude::*;
use uuid::Uuid;

const OLD: ClusterId = ClusterId(0);
const NEW: ClusterId = ClusterId(1);
/// The number that each chain has for its cluster.
const OWN: ClusterId = ClusterId(7);

/// Numbers 0 to 9 are on `old`, 10 to 14 on `new`, and the rest on `old` again.
fn on<T>(holder: ClusterId, offsets: Offsets, test: impl FnOnce(ChainCommits<'_>) -> T) -> T {
    let extent = |cluster: &str, end: i64| {
        let partitions = std::iter::once(0..end).collect();
        Extent { cluster: cluster.into(), id: Uuid::max(), partitions, ..Extent::default() }
    };
    let mut all = Placements::default();
    all.migrate(&"t".into(), &extent("old", 10), &extent("new", 0)).unwrap();
    all.migrate(&"t".into(), &extent("new", 5), &extent("old", 10)).unwrap();
    let logs: Logs = all.lend(holder, |_| OWN);
    test(ChainCommits { placement: &all.topics["t"], holder, offsets, log: logs.get("t", 0) })
}

fn read(holder: ClusterId, offsets: Offsets, offset: i64, metadata: &str) -> Option<(u32, i64)> {
    on(holder, offsets, |commits| commits.last(&[(OWN, commits.read(OWN, offset, &mut metadata.into())?)]))
}

#[test]
fn every_form_gives_the_number_that_the_client_committed() {
    for (holder, offset, metadata, expected) in [
        (OLD, 12, "#log:9h17/0/2", Some((2, 17))),
        (OLD, 12, "|pointsman-moved:2:17", Some((2, 17))),
        (OLD, 12, "|pointsman-moved:2:17#log:9h12/12", Some((2, 17))),
        (NEW, 0, "|pointsman-moved:1:4#log:8c0/0", Some((1, 4))),
        (OLD, -1, "|pointsman-moved:2:-1", Some((2, -1))),
        (OLD, 4, "#log:5h4/0", Some((0, 4))),
        (OLD, 4, "", Some((0, 4))),
        (OLD, -1, "", None),
        (NEW, 4, "of another tool", None),
        (NEW, 0, "#log:8c0/0", None),
    ] {
        for offsets in [Offsets::Single, Offsets::Independent] {
            assert_eq!(read(holder, offsets, offset, metadata), expected, "{metadata:?}, {offsets:?}");
        }
    }
}

#[test]
fn a_repair_in_the_numbers_of_a_chain_skips_no_record_of_another_chain() {
    assert_eq!(read(OLD, Offsets::Independent, 10, "#log:9c11/0"), Some((0, 10)));
}

#[test]
fn a_layered_repair_does_not_say_that_a_returned_cluster_was_read() {
    let ([lost, standby], log) =
        ([OWN, ClusterId(8)], "0:16385:0:10;10:7:0:10;2000010:8:0:".parse().unwrap());
    let mut clusters = Clusters::new(standby, [standby]);
    clusters.take_in(lost, 9);
    let stored =
        [(lost, 3, "|pointsman-moved:1:13#log:5h3/0"), (standby, 2, "|pointsman-moved:1:2000012#log:9c3/0")];

    let found = on(NEW, Offsets::Independent, |commits| {
        let commits = ChainCommits { log: Some(&log), ..commits };
        let entries =
            stored.map(|(on, offset, text)| (on, commits.read(on, offset, &mut text.into()).unwrap()));
        commits.first_unread(&entries, &clusters, |_| 0)
    });

    assert_eq!(found, Some((1, 13)));
}

#[test]
fn an_entry_of_an_earlier_stay_loses_despite_a_higher_generation() {
    let found = on(OLD, Offsets::Independent, |commits| {
        let stored = [(OWN, 4, "#log:9h4/0"), (ClusterId(8), 0, "#log:3c17/0/2")];
        let mut entries =
            stored.map(|(on, offset, text)| (on, commits.read(on, offset, &mut text.into()).unwrap()));
        ChainCommits::rank(&mut entries);
        commits.last(&entries)
    });

    assert_eq!(found, Some((2, 17)));
}

#[test]
fn with_identical_offsets_a_commit_without_its_stamp_is_never_ahead_of_its_group() {
    let short = |holder, number| on(holder, Offsets::Identical, |commits| commits.short(OWN, number, ""));
    let read = |holder, offset, metadata: &str| read(holder, Offsets::Identical, offset, metadata).unwrap().1;
    for number in 0..20 {
        let stored = [OLD, NEW].map(|holder| (holder, short(holder, number)));
        let unstamped = stored.iter().map(|(holder, (offset, _))| read(*holder, *offset, ""));
        assert_eq!(unstamped.max(), Some(number), "both chains together know it");
        assert_eq!(stored.map(|(holder, (offset, stamp))| read(holder, offset, &stamp)), [number; 2]);
    }
    assert_eq!(read(OLD, short(OLD, 18).0, &short(OLD, 16).1), 18, "the offset is newer than its stamp");
}

#[test]
fn the_stamp_and_the_escape_fit_in_the_stated_room() {
    let (mut stored, at) = (reserved::escaped("#log:").unwrap(), Position::from_client(i64::MAX));

    Stamp { generation: Generation::MAX, home: true, at, began: i64::MAX, moves: Some(u32::MAX) }
        .write(&mut stored);

    assert!(stored.len() - "#log:".len() <= limits::STAMPS, "{stored}");
}

proptest! {
    #[test]
    fn any_metadata_comes_back_from_under_its_stamp(
        metadata in "(\\|pointsman-moved:|#log:|1|:|h|/|-|é){0,9}",
        number in 0..40_i64,
        is_short: bool,
    ) {
        let (stored, found) = on(OLD, Offsets::Independent, |commits| {
            let (offset, short) = commits.short(OWN, number, &metadata);
            let mut long = metadata.clone();
            commits.exact(OWN, number, 2).stamp.unwrap().write(&mut long);
            let mut stored = if is_short { short } else { long };
            let entry = commits.read(OWN, offset, &mut stored).unwrap();
            (stored, commits.last(&[(OWN, entry)]))
        });

        prop_assert_eq!((stored, found), (metadata, Some((2, number))));
    }
}
