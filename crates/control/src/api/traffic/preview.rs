//! The answer to a dry run of a command for limits or circuit breakers.

use crate::{
    console::clients::{Client, Identity},
    traffic::effects::{Effects, Scope},
};
use pointsman_core::{
    access::acl::{ANONYMOUS, USER},
    config::{split_cluster_name, traffic::Flow},
    limits::LIST_NAMES,
    rules::Side,
    snapshot::{ChainIndex, VirtualCluster},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{collections::BTreeSet, sync::Arc};

type Names = BTreeSet<Arc<str>>;

/// What a command would do.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "RulePreview")]
pub(super) struct Preview {
    /// What would change, in sentences.
    effects: Vec<String>,
    /// At most 20 of the known topics that the rule matches.
    topics: Vec<Arc<str>>,
    topics_total: usize,
    /// At most 20 ids of the connected clients that it matches. A more specific limit may take precedence for some.
    client_ids: Vec<Arc<str>>,
    client_ids_total: usize,
}

impl Preview {
    pub(super) fn of(
        effects: Effects,
        view: Option<&VirtualCluster>,
        clients: &[(Identity, Client)],
    ) -> Self {
        let (mut topics, mut client_ids) = (Names::new(), Names::new());
        for scope in &effects.scopes {
            let matching = view.map(|view| matching_topics(scope, view)).unwrap_or_default();
            let concerned = clients.iter().filter(|client| matches(scope, &matching, client));
            client_ids.extend(concerned.map(|((id, ..), _)| id.clone()));
            topics.extend(matching);
        }
        Self {
            effects: effects.sentences,
            topics_total: topics.len(),
            topics: topics.into_iter().take(LIST_NAMES).collect(),
            client_ids_total: client_ids.len(),
            client_ids: client_ids.into_iter().take(LIST_NAMES).collect(),
        }
    }
}

fn matching_topics(scope: &Scope, view: &VirtualCluster) -> Names {
    let side = if scope.flow == Some(Flow::Consume) { Side::Consume } else { Side::Produce };
    let mut topics = Names::new();
    for (index, chain) in view.chains.iter().enumerate() {
        let Some(term) = chain.serving(side).or(chain.last.as_ref()) else { continue };
        let names = [&*term.cluster.name, split_cluster_name(&term.cluster.name).0];
        if scope.cluster.as_deref().is_none_or(|cluster| names.contains(&cluster)) {
            let fits =
                |name: &&Arc<str>| scope.selector.matches_topic(name) && view.serves(ChainIndex(index), name);
            topics.extend(term.cluster.topology.load().topics.keys().filter(fits).cloned());
        }
    }
    topics
}

fn matches(scope: &Scope, topics: &Names, ((id, principal, _), client): &(Identity, Client)) -> bool {
    let principal = format!("{USER}{}", principal.as_deref().unwrap_or(ANONYMOUS));
    let uses = |flow: Flow| {
        let mut used = client.topics.iter().filter(|(name, _)| topics.contains(*name));
        used.any(|(_, used)| if flow == Flow::Produce { used.produces } else { used.consumes })
    };
    scope.selector.matches_client(&principal, id) && scope.flow.is_none_or(uses)
}
