//! A lean day with `replication: asynchronous`: transactions up to the loss of the active cluster, often while the copy is in trouble.

use super::{Day, OUTPUT, PROCESS, Trouble, clients::TRANSACTIONS, history::Place};
use crate::{log, stage::PATIENCE, sys};
use pointsman_sandbox::{Action, Injected};
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, time::Duration};

/// After so long, a copy without trouble has a record.
const COPIED_AFTER: Duration = Duration::from_millis(2_000);

impl Day {
    /// Returns the faults.
    pub(super) fn lose_lagging_cluster(&mut self) -> Result<Vec<String>, String> {
        let input = self.client().write_input();
        self.finish(input)?;
        self.stage.await_ready()?;
        self.stage.verify_copies()?;
        crate::family::branch(&mut self.stage)?;
        let (rng, latency) = (&mut self.stage.rng, self.stage.setup.latency);
        let all = [Trouble::StandbyHangs, Trouble::Cut, Trouble::Crash, Trouble::Switch];
        let trouble = all.get(rng.below(3 * all.len())).copied().unwrap_or(Trouble::None);
        let (time, is_unread) =
            (rng.ms(300, 4_000) + latency * 100, trouble == Trouble::None && rng.chance(60));
        let (crashes, returns) = (rng.chance(15), !is_unread && rng.chance(60));
        log::note(&format!(
            "{trouble:?} within {time:?}, a broker answers no Fetch: {is_unread}, with a crash: {crashes}"
        ));
        let (loss, mut tasks) = (sys::now() + time, Vec::new());
        for number in 0..3 {
            let pause = time * 2 / [1, 4, TRANSACTIONS][self.stage.rng.below(3)];
            let client = self.client().count_until(number, pause, loss);
            tasks.push(self.stage.machine.spawn(PROCESS, client));
        }
        let calm = self.part_of(time);
        self.stage.machine.run_for(calm);
        let plain = self.client().write_beside();
        self.finish(plain)?;
        let is_copied = trouble == Trouble::None && !is_unread && sys::now() + COPIED_AFTER < loss;
        self.begin(trouble)?;
        if is_unread {
            let broker = Some(self.stage.rng.below(self.stage.setup.brokers.into()));
            self.stage.inject(
                self.clusters[0],
                Injected { api: ApiKey::FETCH.0, broker, times: 1 << 30, action: Action::Close },
            );
        }
        self.stage.machine.run_for(loss.saturating_sub(sys::now()));
        self.heal()?;
        if trouble == Trouble::Switch {
            self.stage.await_ready()?;
        }
        log::note(&format!("{} is lost", self.clusters[0]));
        self.stage.lose(self.clusters[0], false);
        self.history.told().is_lost = true;
        if crashes {
            let after = self.part_of(Duration::from_millis(100) + latency * 100);
            self.stage.machine.run_for(after);
            self.begin(Trouble::Crash)?;
        }
        let standby = self.clusters[1];
        self.wait("no failover", |chain| chain["active"] == standby)?;
        let offsets =
            tasks.iter_mut().map(|task| self.stage.machine.finish(task, PATIENCE).ok_or("a client is stuck"));
        let offsets = offsets.collect::<Result<Vec<_>, _>>()?;
        // The high watermark in the answer for a closed span is that of the last poll.
        self.stage.machine.run_for(COPIED_AFTER);
        let found = self.read_all()?;
        let mut faults = self.judge_output(&found, |value| is_copied && value.starts_with("Neighbour"));
        faults.extend(offsets.iter().filter_map(|(name, offset)| judge_offset(&found, name, *offset)));
        if trouble == Trouble::Crash && !self.stage.setup.is_fleet() {
            // No peer has kept the manifests.
            faults.retain(|fault| !fault.ends_with("has records without its offset"));
        }
        if returns {
            self.stage.bring_back()?;
            self.stage.await_complete()?;
            self.stage.await_ready()?;
            self.stage.verify_copies()?;
            let found = self.read_all()?;
            faults.append(&mut self.judge_output(&found, |_| true));
        }
        Ok(faults)
    }

    /// Each value is in both partitions once, or in none. `is_due`: which acknowledged ones have to be there.
    fn judge_output(&self, found: &BTreeMap<Place, String>, is_due: impl Fn(&str) -> bool) -> Vec<String> {
        let (told, mut counts) = (self.history.told(), BTreeMap::<&str, [usize; 2]>::new());
        for ((_, index, _), value) in found.iter().filter(|((topic, ..), _)| topic == OUTPUT) {
            counts.entry(value).or_default()[usize::from(*index > 0)] += 1;
        }
        let wrong = counts.iter().filter_map(|(value, counts)| match counts {
            _ if told.uncommitted.contains(*value) => Some(format!("{value} was not committed")),
            [(2..), _] | [_, (2..)] => Some(format!("{value} is a duplicate")),
            [0, _] | [_, 0] if !value.starts_with("Neighbour") => {
                Some(format!("{value} is half a transaction"))
            }
            _ => None,
        });
        let due = told
            .records
            .iter()
            .filter(|(how, (topic, ..), value)| topic == OUTPUT && (*how == "continued" || is_due(value)));
        let lost = due.filter(|(.., value)| counts.get(&**value).is_none_or(|counts| counts.contains(&0)));
        wrong
            .chain(lost.map(|(how, _, value)| format!("the {how} record {value} is missing")))
            .chain(told.faults.clone())
            .collect()
    }
}

/// Transaction `n` commits the offset `n`.
fn judge_offset(found: &BTreeMap<Place, String>, name: &str, offset: Option<i64>) -> Option<String> {
    let last = found
        .values()
        .filter_map(|value| value.strip_prefix(name)?.strip_prefix('#')?.parse::<i64>().ok())
        .max();
    let (last, offset) = (last.unwrap_or(0), offset.unwrap_or(0));
    (last != offset).then(|| match last < offset {
        true => format!("{name}#{offset} has its offset without its records"),
        false => format!("{name}#{last} has records without its offset"),
    })
}
