//! Closed connections and advice as rows that the instances of a fleet can send each other.

use crate::metrics::AllMetrics;
use pointsman_core::{observe::closed::Closed, traffic::advice::Advice};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{net::IpAddr, sync::Arc};

/// A closed connection with its virtual cluster.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ClosedConnection")]
pub(crate) struct Ended {
    virtual_cluster: Arc<str>,
    /// With the scope `fleet`: the instance that had it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instance: Option<Arc<str>>,
    // Another release may have other reasons.
    #[serde(flatten)]
    #[schemars(with = "Closed")]
    pub(crate) closed: Value,
}

/// One finding.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Finding {
    /// The virtual cluster.
    virtual_cluster: Arc<str>,
    /// With the scope `fleet`: an instance that has measured it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instance: Option<Arc<str>>,
    /// The principal.
    principal: Arc<str>,
    /// The client id.
    client_id: Arc<str>,
    /// The address of the client.
    host: IpAddr,
    /// A stable word, such as `linger`.
    kind: Arc<str>,
    /// What was measured.
    evidence: String,
    /// The setting to change.
    change: String,
    /// What that would save.
    benefit: String,
}

impl Finding {
    /// The same for one client's finding on all instances.
    pub(crate) fn subject(&self) -> ([Arc<str>; 4], IpAddr) {
        ([&self.virtual_cluster, &self.principal, &self.client_id, &self.kind].map(Arc::clone), self.host)
    }
}

pub(crate) fn closed(all: &AllMetrics) -> Vec<Ended> {
    let rows = all.iter().flat_map(|(name, metrics)| {
        let row = |closed| Ended { virtual_cluster: name.clone(), instance: None, closed: json!(closed) };
        metrics.closed_list.newest().into_iter().map(row)
    });
    rows.collect()
}

pub(crate) fn findings(all: &AllMetrics) -> Vec<Finding> {
    let rows = all.iter().filter(|(_, metrics)| metrics.traffic.rules().config.advice).flat_map(
        |(name, metrics)| {
            metrics.traffic.advice().into_iter().map(|Advice { principal, client_id, host, finding }| {
                Finding {
                    virtual_cluster: name.clone(),
                    instance: None,
                    principal,
                    client_id,
                    host,
                    kind: finding.kind.into(),
                    evidence: finding.evidence,
                    change: finding.change.into(),
                    benefit: finding.benefit,
                }
            })
        },
    );
    rows.collect()
}
