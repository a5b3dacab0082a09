//! The tables of the page "Guarantees in detail". Each replaces the first table below its heading.

use super::{COPIED_WITHIN, COPY_RESUMES_WITHIN, Effect, Event, Mode, Promise, SERVED_WITHIN, table::ROWS};
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/guarantees.md");
const HEADINGS: [&str; 5] = [
    "## Planned switch",
    "## Failover",
    "## Other events",
    "## Changes on the clusters",
    "## Cuts between sites",
];

#[test]
fn the_reference_has_the_table_of_promises() {
    let page = HEADINGS.iter().fold(fs::read_to_string(PAGE).unwrap(), |mut page, heading| {
        let after = |from: usize, text: &str| from + page[from..].find(text).expect(heading);
        let start = after(after(0, heading), "\n|") + 1;
        let end = after(start, "|\n\n") + 2;
        page.replace_range(start..end, &table(heading));
        page
    });
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(fs::read_to_string(PAGE).unwrap() == page, "{PAGE} is stale (UPDATE_GOLDEN=1 writes it)");
}

#[test]
fn each_mode_has_a_row_for_each_event_and_each_row_counts() {
    let modes = Vec::from_iter(ROWS.iter().flat_map(|row| row.modes));
    for row in ROWS {
        let found = Vec::from_iter(modes.iter().map(|mode| Promise::of(**mode, row.event)));
        assert!(found.iter().any(|found| found.modes == row.modes), "{row:?}");
    }
}

fn table(heading: &str) -> String {
    let first = if HEADINGS[2..].contains(&heading) { "event" } else { "mode" };
    let head = format!("| {first} | lost or skipped | repeated | reordered | errors | longest pause |\n");
    let rows = ROWS.iter().filter(|row| row.heading() == heading).map(Promise::line);
    head + &"| --- ".repeat(6) + "|\n" + &String::from_iter(rows)
}

impl Promise {
    fn heading(&self) -> &'static str {
        match self.event {
            Event::Switch => HEADINGS[0],
            Event::Failover => HEADINGS[1],
            Event::Retention
            | Event::Deletion
            | Event::StandbyDamage
            | Event::LostTail
            | Event::UncleanElection
            | Event::DeepElection
            | Event::DirectWrite
            | Event::Quota => HEADINGS[3],
            Event::Cut | Event::CutOff => HEADINGS[4],
            _ => HEADINGS[2],
        }
    }

    fn line(&self) -> String {
        let modes = Vec::from_iter(self.modes.iter().map(|mode| mode.name())).join(", ");
        let has_others = ROWS.iter().filter(|row| row.event == self.event).count() > 1;
        let title = match (self.event, &*modes) {
            (Event::Switch | Event::Failover, _) => modes,
            (event, "") if has_others => format!("{}: other modes", event.name()),
            (event, "") => event.name().to_owned(),
            (event, _) => format!("{}: {modes}", event.name()),
        };
        let cell = |(effects, joint): (&[Effect], &str)| match effects {
            [] => "none".to_owned(),
            _ => Vec::from_iter(effects.iter().map(|effect| effect.words())).join(joint),
        };
        let cells = self.columns().into_iter().zip(["; ", "; ", "; ", "; ", " + "]).map(cell);
        format!("| {title} | {} |\n", Vec::from_iter(cells).join(" | "))
    }
}

impl Mode {
    fn name(self) -> &'static str {
        match self {
            Self::Synchronous => "`synchronous`",
            Self::Asynchronous => "`asynchronous`",
            Self::FirstCopy => "first copy",
            Self::OneLog => "one log",
            Self::SwitchPoint => "default",
            Self::IdenticalOffsets => "identical offsets",
            Self::MirrorMaker => "MirrorMaker 2",
            Self::Passthrough => "passthrough",
        }
    }
}

impl Event {
    fn name(self) -> &'static str {
        match self {
            Self::Switch => "a planned switch happens",
            Self::Failover => "a failover happens",
            Self::Hang => "the active cluster hangs, with the [`health` of `init`](failover.md#short-stalls)",
            Self::Return => "a cluster returns",
            Self::HomeChain => "the [home chain](../guide/mesh.md) of a group loses or regains a cluster",
            Self::Migration => "a topic is migrated",
            Self::Reset => "offsets are reset",
            Self::Rebalance => "a member of a group stops or joins",
            Self::Replication => "replication begins after switches",
            Self::Instance => "an instance stops",
            Self::LoneInstance => "an instance without peers stops",
            Self::MoveWithoutPeers => {
                "a fleet [without peers](fleet.md#without-peers) switches or fails over: besides that row"
            }
            Self::Etcd => "etcd fails",
            Self::Connections => "connections break",
            Self::Cut => "links fail or heal",
            Self::CutOff => "clients reach no instance of such a majority",
            Self::Stall => "a process stalls briefly",
            Self::PartialOutage => {
                "a cluster [fails in part](failover.md#partial-outages), with `unavailable_after: 20s`"
            }
            Self::Unprotected => "a failover meets a synchronous topic that is not in sync: that topic",
            Self::Standby => "a standby fails",
            Self::Refusal => "no standby runs, with `without_standby: refuse`",
            Self::Unavailable => "no cluster can serve",
            Self::Retention => "you change a retention, or its default on all clusters",
            Self::Deletion => "you delete records or a topic",
            Self::StandbyDamage => "a standby loses records by a request, its settings or an election",
            Self::LostTail => "a cluster returns without the tail of a log",
            Self::UncleanElection => "the active cluster has an unclean leader election",
            Self::DeepElection => "such an election truncates records from before the last switch",
            Self::DirectWrite => "a producer bypasses Pointsman",
            Self::Quota => "a fetch quota is used up",
        }
    }
}

impl Effect {
    fn words(self) -> String {
        match self {
            Self::UncopiedLost => "uncopied records, unless the cluster returns",
            Self::HalfTransaction => "that can be a part of a committed transaction",
            Self::OffsetsForgotten => "its group offsets, if an instance without peers has just stopped",
            Self::ValuesPassed => "running readers of a compacted topic never get them",
            Self::Stranded => "unread records are [stranded](glossary.md#stranded-records)",
            Self::Resent => "writes in flight",
            Self::ResentPlain | Self::Retried => "writes in flight without idempotence",
            Self::ResentWith(events) => {
                let names = Vec::from_iter(
                    events.iter().filter(|event| **event != Event::LoneInstance).map(|event| event.name()),
                );
                return format!("writes in flight, if also {}", names.join(" or "));
            }
            Self::ResentAmongThree => "writes in flight, on a chain of three clusters",
            Self::UncopiedAgain => "uncopied records that were read",
            Self::MovedAgain => "records of the lost cluster, at new offsets",
            Self::ValuesAgain => "current values of compacted topics",
            Self::OutageAgain => "reads of the outage, [for some consumers](one-log.md#limits)",
            Self::NoCopyYet => {
                "none, but records can [lack a copy](replication-cases.md#older-records-on-a-standby)"
            }
            Self::OpenTransaction => "`transaction.timeout.ms` for late records behind an open transaction",
            Self::Uncommitted => "uncommitted reads",
            Self::UncopiedCommits => {
                return format!("reads that were not committed {} s before", COPIED_WITHIN.as_secs());
            }
            Self::Rewound => "what the reset asks for",
            Self::UncopiedLate => "uncopied records come late",
            Self::UnreadLate => "unread records come late",
            Self::Abort => "abort",
            Self::Continued => "open [transactions](transactions.md) go on",
            Self::Fenced => "fenced",
            Self::ConsumerError => "consumer",
            Self::ProducerError => "producer",
            Self::UntilStable => return format!("{} s after the last change", SERVED_WITHIN.as_secs()),
            Self::CopyPauses => {
                return format!("none, but the copy can pause for {} s", COPY_RESUMES_WITHIN.as_secs());
            }
            Self::Lasts => "as long as it lasts",
            Self::Pause(seconds) => return format!("{seconds} s"),
            Self::Refused(seconds) => {
                return format!(
                    "for producers as long as it lasts + {seconds} s + `transaction.timeout.ms` of open transactions"
                );
            }
            Self::Session => "`session.timeout.ms` for groups",
            Self::History => "the outage for readers of its records",
            Self::CopiedAgain => "the copies of some records, until they are made again",
            Self::EndBack => "the end of a log goes back",
            Self::OtherEnds => "a log gets the other cluster's start and end",
            Self::TruncatedAgain => "truncated records that were read",
            Self::OffsetsAgain => "their offsets, which other records then get",
            Self::Renumbered => "records of the next 4 s, at new offsets",
            Self::TruncatedLate => "truncated records come late",
            Self::DirectLate => "its records on a formerly active cluster come once it stops writing there",
            Self::SynchronousPause(seconds) => return format!("{seconds} s if `synchronous`"),
            Self::ReadersWait => "as long as it lasts for consumers",
            Self::LatestSkips => "`latest` can skip",
            Self::Unmirrored => "uncopied records",
            Self::SinceCheckpoint => "reads since the checkpoint",
            Self::LateCopies => "late copies",
            Self::Untranslated => "anything: offsets are not translated",
            Self::AnyAgain => "anything",
            Self::Overtaken => "batches in flight",
            Self::AnyError => "any",
            Self::Released(words) | Self::Other(words) => words,
        }
        .to_owned()
    }
}
