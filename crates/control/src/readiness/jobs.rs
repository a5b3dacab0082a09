//! The findings about running jobs. Only the admin API knows those, so it adds them to a finished verdict, which no warning changes.

use super::kinds::MIGRATION;
use pointsman_core::observe::status::Status;

/// For the home chain of each virtual cluster with a running migration.
pub(crate) fn add_findings(status: &mut Status) {
    for of in &status.virtual_clusters {
        let Some(job) = &of.migration else { continue };
        let problem = format!(
            "a migration is running ({}): {} of {} topics",
            job.action, job.topics_done, job.topics_total
        );
        if let Some(home) =
            status.readiness.chains.iter_mut().find(|chain| *chain.virtual_cluster == *of.name)
        {
            home.findings.push(MIGRATION.found(None, &problem));
        }
    }
}
