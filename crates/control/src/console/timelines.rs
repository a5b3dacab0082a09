//! The time lines of the last switches: their steps, and the traffic around them.

use super::{
    query::{Accepted, Query, passes},
    traffic::{Sample, SampleSchema, millis},
};
use crate::text_file;
use pointsman_core::{
    limits::{TIMELINE_FILE, TIMELINES},
    observe::{status::SwitchStatus, switch_marks::Marks},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub(crate) const ACCEPTED: Accepted = Accepted { parameters: &["generation"], orders: &[] };

/// The last [`TIMELINES`], oldest first.
#[derive(Debug, Default)]
pub(crate) struct Timelines(Mutex<Vec<Arc<Timeline>>>);

/// One page of time lines.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Timelines")]
pub(crate) struct Page {
    /// Rows on all pages.
    total: usize,
    timelines: Vec<Timeline>,
}

/// One switch. Times are milliseconds after `origin_ms`, on the monotonic clock.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Timeline {
    pub(crate) virtual_cluster: Arc<str>,
    /// `None`: the home chain.
    pub(crate) chain: Option<String>,
    pub(crate) switch: SwitchStatus,
    /// The start of the process: Unix time in milliseconds.
    pub(crate) origin_ms: u64,
    /// Whether steps and samples may still be added.
    pub(crate) recording: bool,
    pub(crate) steps: Vec<Step>,
    /// The number of partitions that the new cluster has acknowledged.
    pub(crate) partitions: usize,
    /// Only with the parameter `generation`.
    #[schemars(with = "Vec<SampleSchema>")]
    pub(crate) samples: Vec<Sample>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Step {
    #[schemars(extend("enum" = [
        "signal", "verdict", "fence", "active", "first_acknowledged", "last_acknowledged", "consumers_moved",
        "first_fetch",
    ]))]
    step: String,
    ms: u64,
}

/// The steps of a switch in their order. `recorded_ms`: when it entered the history.
pub(crate) fn steps(switch: &SwitchStatus, recorded_ms: u64, marks: Option<Marks>) -> Vec<Step> {
    let whole = |ms: f64| millis(Duration::try_from_secs_f64(ms / 1e3).unwrap_or_default());
    let active = marks.map_or(recorded_ms, |marks| millis(marks.active));
    let Marks { fenced, acknowledged, fetched, .. } = marks.unwrap_or_default();
    let waited = switch.transactions.as_ref().map_or(0, |wait| whole(wait.took_ms));
    let verdict = fenced.map_or(active, millis).saturating_sub(waited);
    let moments = [
        ("signal", switch.decided_in_ms.map(|ms| recorded_ms.saturating_sub(whole(ms)).min(verdict))),
        ("verdict", Some(verdict)),
        ("fence", fenced.map(millis)),
        ("active", switch.to.as_ref().map(|_| active)),
        ("first_acknowledged", acknowledged.map(|(first, _)| millis(first))),
        ("last_acknowledged", acknowledged.map(|(_, last)| millis(last))),
        ("consumers_moved", switch.drain.as_ref().map(|drain| active + whole(drain.took_ms))),
        ("first_fetch", fetched.map(millis)),
    ];
    let mut steps: Vec<Step> =
        moments.into_iter().filter_map(|(step, ms)| Some(Step { step: step.into(), ms: ms? })).collect();
    steps.sort_by_key(|step| step.ms);
    steps
}

impl Timelines {
    /// Adds a time line, or replaces its earlier version.
    pub(crate) fn put(&self, new: Timeline) {
        let key = |line: &Timeline| (line.virtual_cluster.clone(), line.switch.generation, line.switch.at_ms);
        let mut all = self.all();
        match all.iter_mut().find(|old| key(old) == key(&new)) {
            Some(old) => *old = new.into(),
            None => all.push(new.into()),
        }
        if all.len() > TIMELINES {
            all.remove(0);
        }
    }

    /// Newest first. Only a query for one generation gets samples.
    pub(crate) fn list(&self, query: &Query) -> Page {
        let wanted = |line: &&Arc<Timeline>| {
            passes(query.virtual_cluster.as_deref(), &line.virtual_cluster)
                && query.generation.is_none_or(|generation| generation == line.switch.generation)
        };
        let rows: Vec<_> = self.all().iter().filter(wanted).cloned().enumerate().collect();
        let shown = |line: &Timeline| match query.generation {
            Some(_) => line.clone(),
            None => Timeline { samples: Vec::new(), ..line.clone() },
        };
        Page { total: rows.len(), timelines: query.page(rows, |a, b| b.0.cmp(&a.0), |(_, line)| shown(line)) }
    }

    /// Takes the time lines of earlier processes, if there is a file.
    pub(crate) fn load(&self, file: &Path) -> io::Result<()> {
        if file.try_exists()? {
            let stored: Vec<Timeline> = serde_json::from_str(&text_file::read_up_to(file, TIMELINE_FILE)?)?;
            stored.into_iter().for_each(|line| self.put(Timeline { recording: false, ..line }));
        }
        Ok(())
    }

    pub(crate) fn store(&self, file: &Path) -> io::Result<()> {
        let all = self.all().clone();
        text_file::replace(file, &serde_json::to_string(&all)?)
    }

    fn all(&self) -> MutexGuard<'_, Vec<Arc<Timeline>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_testkit::process::run_dir;
    use serde_json::{Value, json};

    fn switch(more: &Value) -> SwitchStatus {
        let mut entry = json!({ "generation": 1, "at_ms": 0, "from": "a", "to": "b", "reason": "" });
        more.as_object().unwrap().iter().for_each(|(key, value)| entry[key] = value.clone());
        serde_json::from_value(entry).unwrap()
    }

    #[test]
    fn steps_come_from_the_history_and_the_marks() {
        let ms = Duration::from_millis;
        let marks = Marks {
            fenced: Some(ms(990)),
            active: ms(1000),
            acknowledged: Some((ms(1010), ms(1400))),
            fetched: Some(ms(1300)),
            ..Marks::default()
        };
        let text = |more: Value, marks| {
            let steps = steps(&switch(&more), 1000, marks);
            steps.iter().map(|step| format!("{} {}", step.step, step.ms)).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(
            text(json!({ "decided_in_ms": 250.0 }), Some(marks)),
            "signal 750, verdict 990, fence 990, active 1000, first_acknowledged 1010, first_fetch 1300, last_acknowledged 1400"
        );
        let planned = json!({ "transactions": { "took_ms": 500.0, "aborted": 0 }, "drain": { "took_ms": 250.0, "ended": "complete" } });
        assert_eq!(
            text(planned, Some(Marks { acknowledged: None, ..marks })),
            "verdict 490, fence 990, active 1000, consumers_moved 1250, first_fetch 1300"
        );
        assert_eq!(text(json!({ "to": null }), None), "verdict 1000");
    }

    #[test]
    fn the_last_fifty_survive_a_restart() {
        let (before, after, file) = (Timelines::default(), Timelines::default(), run_dir().join("timelines"));
        after.load(&file).expect("no file is no fault");
        for generation in (1..=60).chain([60]) {
            before.put(Timeline {
                virtual_cluster: "main".into(),
                chain: None,
                switch: switch(&json!({ "generation": generation })),
                origin_ms: 0,
                recording: true,
                steps: Vec::new(),
                partitions: 0,
                samples: vec![[generation; 6]],
            });
        }
        before.store(&file).unwrap();
        after.load(&file).unwrap();

        let kept: Vec<_> = after.all().iter().map(|line| (line.samples[0][0], line.recording)).collect();
        assert_eq!(kept, (11..=60).map(|generation| (generation, false)).collect::<Vec<_>>());
        std::fs::write(&file, "[{").unwrap();
        assert!(after.load(&file).is_err());
    }
}
