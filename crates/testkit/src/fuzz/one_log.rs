//! The log of a partition through any switches, with positions that no client should have.

use super::{input::Input, make};
use crate::rng::Rng;
use pointsman_core::log::{BrokerOffset, ClusterId, Clusters, Log, Member, OPEN, Position, Returned, Switch};

const CLUSTERS: u16 = 3;
/// Switches of one input, at most.
const SWITCHES: usize = 40;

pub(super) fn run(data: &[u8]) {
    let mut input = Input::new(data);
    if input.byte().is_multiple_of(4) {
        return text(input.rest());
    }
    let mut clusters = Clusters::new(ClusterId(0), (0..CLUSTERS).map(ClusterId));
    let mut log = Log::new(ClusterId(0));
    for generation in 1..=SWITCHES as u64 {
        if input.is_empty() {
            break;
        }
        log = switched(&log, &mut input, generation);
        clusters.home = log.open().cluster;
        check(&log);
        let member = Member { generation, home: clusters.home, read_at_home: 0, began: 0, entered: None };
        for position in [number(&mut input), log.open().first, i64::MAX] {
            lead_on(&log, &clusters, &member, Position::from_client(position));
        }
    }
}

/// A text that reads as a log is written again alike.
fn text(data: &[u8]) {
    let Some(log) = std::str::from_utf8(data).ok().and_then(|text| text.parse::<Log>().ok()) else { return };
    assert_eq!(log.to_string().parse(), Ok(log));
}

/// Some offset or number, often a small one.
fn number(input: &mut Input<'_>) -> i64 {
    match input.byte() % 8 {
        0 => i64::MAX - i64::from(input.byte()),
        1 => i64::from(input.byte()) << (input.byte() % 56),
        _ => i64::from(input.byte()),
    }
}

fn switched(log: &Log, input: &mut Input<'_>, generation: u64) -> Log {
    let end = BrokerOffset(number(input));
    let first = match input.byte() % 3 {
        0 => log.behind(end),
        1 => log.with_room(end),
        _ => log.in_doubt(end, u32::from(input.byte())),
    };
    let mut rest = Vec::new();
    for cluster in (0..CLUSTERS).map(ClusterId) {
        let (passed, kept, own) = (number(input), number(input), number(input));
        // The log that is left ends in one place only.
        let is_left = cluster == log.open().cluster;
        match input.byte() % 4 {
            0 => {}
            1 => rest.push(log.rest(cluster, if is_left { end.0 } else { own })),
            kind => {
                let (end, kept) = if is_left { (end.0, kept.min(end.0)) } else { (own.max(kept), kept) };
                let returned = Returned { end, passed: Some(passed), kept: (kind == 2).then_some(kept) };
                rest.extend(log.late(cluster, &returned, generation));
            }
        }
    }
    log.switched(&Switch { to: ClusterId(u16::from(input.byte()) % CLUSTERS), end, first, rest })
}

fn check(log: &Log) {
    let spans = log.spans();
    for two in spans.windows(2) {
        assert!(two[0].number(two[0].end) < two[1].first, "a number stands for two records: {log}");
    }
    for cluster in (0..CLUSTERS).map(ClusterId) {
        let its: Vec<_> = spans.iter().filter(|span| span.cluster == cluster).collect();
        assert!(its.windows(2).all(|two| two[0].end == two[1].real), "a gap in {cluster:?}: {log}");
    }
    assert_eq!(log.to_string().parse::<Log>().as_ref(), Ok(log));
}

/// Whatever a client holds leads to a record, or to the end; and when it is committed, the group goes on there.
fn lead_on(log: &Log, clusters: &Clusters, member: &Member, at: Position) {
    if let Some(section) = log.read(at, clusters, |_| 0).section {
        assert!(section.has(section.offset));
        let number = section.number(section.offset);
        assert!(number >= at.to_client() || at.number > i64::MAX / 2, "{log}: {at:?} leads back to {number}");
    }
    let Ok(commit) = log.commit(at, member, clusters) else { return };
    let entries: Vec<_> = commit.others.iter().copied().chain([(member.home, commit.home)]).collect();
    let Some(standing) = log.standing(clusters, &entries) else { panic!("a group with a commit is known") };
    let resumed = log.resume(&standing, OPEN, |_| 0);
    if !at.siding {
        let committed = commit.home.stamp.map(|stamp| stamp.at.number);
        let [from, to] = [committed.unwrap_or(0), resumed.number].map(|number| {
            let section = log.read(Position::main(number), clusters, |_| 0).section;
            section.map(|section| (section.cluster(), section.offset))
        });
        assert_eq!((from, resumed.siding), (to, false), "{log}, {at:?}, {entries:?}");
    }
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    if rng.chance(20) {
        return [b"\x00".as_slice(), b"0:0:0:200;1000000:1:7:50;1000100:2:0:0:3;2000000:0:200:"].concat();
    }
    if rng.chance(15) {
        return [b"\x00".as_slice(), b"0:1:0:3;2000000:1:3:|0/1/3/0:0:0:2;2:0:5:|2/0//"].concat();
    }
    let len = 20 + rng.below(400);
    std::iter::once(1).chain((0..len).map(|_| make::byte(rng))).collect()
}
