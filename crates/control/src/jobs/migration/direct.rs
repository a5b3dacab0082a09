//! Groups that read a topic without Pointsman. They would get no new record after its migration.

use super::{
    Run,
    job::{Stop, Topics, refuse},
    requests::Requests,
};
use crate::jobs::direct_members;
use pointsman_core::snapshot::{ChainIndex, VirtualCluster};
use std::{collections::BTreeMap, sync::Arc};

/// Refuses topics that certainly have such a group. Returns a warning for each topic that may have one.
pub(super) async fn check(
    run: &Run,
    of: &VirtualCluster,
    (from, source): (ChainIndex, &mut Requests),
    topics: &Topics,
) -> Result<BTreeMap<Arc<str>, String>, Stop> {
    let listed = source.groups().await?;
    let groups: Vec<String> =
        listed.into_iter().filter(|(_, kind)| kind == "consumer").map(|(group, _)| group).collect();
    let findings = Box::pin(direct_members::find(of, from, &groups, &run.all.dialer, run.all.clock)).await;
    let mut warnings = BTreeMap::new();
    for finding in findings {
        for topic in topics {
            let is_news = finding.is_certain || !warnings.contains_key(topic);
            if !is_news || source.committed(&finding.group, topic).await?.is_empty() {
                continue;
            }
            if finding.is_certain {
                return refuse(format!("topic {topic}: {}", finding.text));
            }
            warnings.insert(topic.clone(), finding.text.clone());
        }
    }
    Ok(warnings)
}
