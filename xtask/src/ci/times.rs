//! Where the time of a run went: groups of jobs, and the slowest jobs.

use super::lanes::Finished;
use std::{cmp::Reverse, collections::BTreeMap, fmt, time::Duration};

/// Jobs that the summary names.
const SLOWEST: usize = 25;

#[derive(Debug, Default)]
pub(super) struct Times {
    groups: BTreeMap<&'static str, Group>,
    jobs: Vec<(Duration, String)>,
}

#[derive(Debug, Default)]
struct Group {
    planned: usize,
    /// The start and end of each finished job, since the start of all jobs.
    spans: Vec<(Duration, Duration)>,
}

impl Times {
    /// Announces a job of this group.
    pub(super) fn plan(&mut self, group: &'static str) {
        self.groups.entry(group).or_default().planned += 1;
    }

    /// Returns a line about the job's group if that is now complete.
    pub(super) fn add(&mut self, job: &Finished) -> Option<String> {
        self.jobs.push((job.duration, job.name.clone()));
        let group = self.groups.get_mut(job.group)?;
        group.spans.push((job.start, job.start + job.duration));
        (group.spans.len() == group.planned).then(|| group.line(job.group))
    }
}

impl Group {
    fn start(&self) -> Duration {
        self.spans.iter().map(|(start, _)| *start).min().unwrap_or_default()
    }

    fn line(&self, name: &str) -> String {
        let end = self.spans.iter().map(|(_, end)| *end).max().unwrap_or_default();
        let sum = self.spans.iter().map(|(start, end)| *end - *start).sum();
        let [start, end, sum] = [self.start(), end, sum].map(|time| time.as_secs());
        format!("{name:24} from {start:4} s to {end:4} s, sum {sum:5} s, jobs: {}\n", self.spans.len())
    }
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.jobs.is_empty() {
            return Ok(());
        }
        let (mut jobs, mut groups) = (Vec::from_iter(&self.jobs), Vec::from_iter(&self.groups));
        jobs.sort_by_key(|(duration, _)| Reverse(*duration));
        groups.sort_by_key(|(_, group)| group.start());
        writeln!(f, "The slowest jobs:")?;
        for (duration, name) in jobs.into_iter().take(SLOWEST) {
            writeln!(f, "{:7.1} s  {name}", duration.as_secs_f64())?;
        }
        writeln!(f)?;
        groups.iter().try_for_each(|(name, group)| f.write_str(&group.line(name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_reported_with_its_last_job_and_the_slowest_job_comes_first() {
        let mut times = Times::default();
        (0..2).for_each(|_| times.plan("fleet"));

        let lines = [("short", 4, 2), ("long", 3, 7)].map(|(name, start, duration)| {
            let [start, duration] = [start, duration].map(Duration::from_secs);
            let (name, output) = (name.into(), String::new());
            times.add(&Finished { name, group: "fleet", start, duration, output, outcome: Ok(()) })
        });

        let group = "fleet                    from    3 s to   10 s, sum     9 s, jobs: 2\n";
        assert_eq!(lines, [None, Some(group.into())]);
        assert_eq!(
            times.to_string(),
            format!("The slowest jobs:\n    7.0 s  long\n    2.0 s  short\n\n{group}")
        );
    }
}
