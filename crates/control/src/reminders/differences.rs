//! Logs which topics a standby lacks, whenever that changes. Clients of these topics fail after a switch.

use crate::handle::Handle;
use pointsman_core::observe::status::{StandbyDifferences, Status};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Time between two comparisons. Each reads all topics.
const LOOK: Duration = Duration::from_secs(60);
/// Number of topics that a log line names.
const NAMED: usize = 5;

/// Compares the topics until the process ends.
pub(crate) async fn report(handle: Handle) {
    let mut known = Known::default();
    loop {
        tokio::time::sleep(LOOK).await;
        let Ok(status) = handle.status().await else { return };
        for (lacks, words) in known.news(&status) {
            if lacks { tracing::warn!("{words}") } else { tracing::info!("{words}") }
        }
    }
}

/// The last logged lines, by virtual cluster and standby. Standbys without differences are missing.
#[derive(Default)]
struct Known(BTreeMap<(Arc<str>, Arc<str>), String>);

impl Known {
    /// The lines that have changed, and whether the standby lacks topics.
    fn news(&mut self, status: &Status) -> Vec<(bool, String)> {
        let mut news = Vec::new();
        let chains = status
            .virtual_clusters
            .iter()
            .flat_map(|v| v.chains().map(move |(name, chain)| (v, name, chain)));
        let standbys = chains.flat_map(|(v, name, chain)| {
            let name: Arc<str> =
                if name.is_empty() { v.name.clone() } else { format!("{}/{name}", v.name).into() };
            chain.topic_differences.iter().map(move |standby| (name.clone(), standby))
        });
        for (name, standby) in standbys {
            let cluster = &standby.cluster;
            let place = (name.clone(), cluster.clone());
            let words = words(standby);
            let before = match &words {
                Some(words) => self.0.insert(place, words.clone()),
                None => self.0.remove(&place),
            };
            if before == words {
                continue;
            }
            let lacks = words.is_some();
            let words = words.unwrap_or_else(|| format!("{cluster} has all topics now"));
            news.push((lacks, format!("virtual cluster {name}: {words}")));
        }
        news
    }
}

/// The text for a difference; `None`: there is none.
fn words(StandbyDifferences { cluster, topics, total }: &StandbyDifferences) -> Option<String> {
    let names: Vec<&str> = topics.iter().take(NAMED).map(|topic| &**topic.topic()).collect();
    let more = if *total > names.len() { ", …" } else { "" };
    let word = if *total == 1 { "topic" } else { "topics" };
    (*total > 0).then(|| {
        format!(
            "{cluster} lacks {total} {word} of the preferred cluster, or has them with other partitions: {}{more}",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example;

    #[test]
    fn topics_that_a_standby_lacks_are_said_once_and_so_is_that_it_has_them() {
        let (mut known, mut status) = (Known::default(), example::status());
        let message = known.news(&status);
        let (lacks, words) = message.first().expect("two topics differ");
        assert!(*lacks && words.starts_with("virtual cluster main: secondary lacks 2 topics "), "{words}");
        assert!(known.news(&status).is_empty());
        status.virtual_clusters[0].topic_differences[0].total = 0;
        assert_eq!(
            known.news(&status),
            [(false, "virtual cluster main: secondary has all topics now".into())]
        );
        assert!(known.news(&status).is_empty());
    }
}
