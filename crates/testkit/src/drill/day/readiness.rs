//! The verdict of `pointsman readiness` before each outage and switch. A day that passes after green ones has kept what they promised.

use super::journal::{Journal, poll};
use super::options::Options;
use super::plan::Event;
use super::stage::Stage;
use crate::drill::readiness::summary;
use crate::fleet::Instance;

/// Notes the verdict of each instance on the event's chain. With `--ready` it first waits until all are green.
pub(super) fn before(
    event: Event,
    stage: &Stage<'_>,
    options: &Options,
    journal: &Journal,
) -> Result<(), String> {
    stage.check_no_direct_clients()?;
    let (Event::Switch(chain) | Event::Lose(chain)) = event else { return Ok(()) };
    let verdict = |instance: &Instance| {
        let answer = instance.get("/v1/readiness").unwrap_or_default();
        let mut chains = answer["chains"].as_array().into_iter().flatten();
        let own = chains.find(|of| stage.chains[chain].iter().any(|cluster| of["standby"] == cluster.name()));
        let line = format!("readiness on {}: {}", instance.admin, own.map_or("no verdict".into(), summary));
        if options.ready && own.is_none_or(|of| of["verdict"] != "ready") { Err(line) } else { Ok(line) }
    };
    let lines: Vec<String> = poll(options.patience, || stage.instances.iter().map(verdict).collect())?;
    lines.iter().for_each(|line| journal.note(line));
    Ok(())
}
