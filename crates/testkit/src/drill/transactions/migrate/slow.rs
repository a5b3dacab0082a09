//! A group that stays in the first span of the topic during all migrations.
//!
//! Its first member fetches a few records five times a second. Afterwards a second member continues at the group's commit, and reads the rest.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::{LIMIT, distinct_records, lag};
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::drill::bench::Bench;
use crate::drill::pingpong::migrate::MIGRATED;

/// Its client id.
pub(super) const NAME: &str = "slow";

pub(super) struct Slow {
    member: Driver,
    /// The end of each partition shortly before the first migration.
    first_ends: Vec<u64>,
}

impl Slow {
    /// Returns when it has read a record. The first migration must come afterwards.
    pub(super) fn start(bench: &Bench) -> Result<Self, String> {
        let member = member(bench, &[("slow.poll.ms", "200")])?;
        member.wait(LIMIT, |events| distinct_records(events) > 0)?;
        Ok(Self {
            member,
            first_ends: bench.kafka.admin()?.end_offsets(&bench.primary.bootstrap(), MIGRATED)?,
        })
    }

    /// Reads `count` records in all. Returns the events of both members, and the number of partitions in which the first one stayed in the
    /// first span. Between the two members the group is at rest, so its lag is checked then; a difference is added to `broken`.
    pub(super) fn finish(
        self,
        bench: &Bench,
        count: usize,
        limit: Duration,
        broken: &mut Vec<String>,
    ) -> Result<(Vec<Event>, usize), String> {
        let mut events = self.member.finish(LIMIT);
        broken.extend(lag::check(bench, NAME).err());
        let position =
            |event: &Event| if let Event::Rec { p, o, .. } = event { Some((*p, o + 1)) } else { None };
        let positions: HashMap<u32, u64> = events.iter().filter_map(position).collect();
        let ends = (0_u32..).zip(self.first_ends);
        let behind =
            ends.filter(|(partition, end)| positions.get(partition).copied().unwrap_or(0) < *end).count();
        let (left, second) = (count.saturating_sub(distinct_records(&events)), member(bench, &[])?);
        // A member that does not catch up is a result, which the verdict names.
        let _ = second.wait(limit, |events| events.len() >= left && distinct_records(events) >= left);
        events.extend(second.finish(LIMIT));
        Ok((events, behind))
    }
}

fn member(bench: &Bench, further: &[(&str, &str)]) -> Result<Driver, String> {
    let mut settings = BTreeMap::from([("isolation.level".to_owned(), "read_committed".to_owned())]);
    settings.extend(further.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    let spec = DriverSpec::new(Mode::Consume, NAME, &bench.place.bootstrap(), MIGRATED);
    Driver::start(&install(ClientKind::Franz)?, &DriverSpec { settings, ..spec })
}
