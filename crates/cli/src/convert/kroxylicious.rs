//! `pointsman convert kroxylicious`: from a Kroxylicious configuration to one of Pointsman.
//!
//! Each gateway of a virtual cluster becomes a virtual cluster of its own, because Pointsman has one listener for each.

mod gateway;

use super::{
    draft::{Block, Value},
    report::Report,
    source::{Fault, Part, Source},
    unused::{self, ends},
};
use pointsman_core::config::Address;

/// By the end of a path: why it is not needed. What has an empty reason has no effect on clients.
const REASONS: &[(&str, &str)] = &[
    ("bootstrap_server_selection", "every bootstrap server is asked"),
    ("development", "it is for the development of Kroxylicious"),
    ("drain_timeout", "requests in flight have 10 s at the end of the process"),
    ("log_frames", "RUST_LOG=debug says more of each connection"),
    ("log_network", "RUST_LOG=debug says more of each connection"),
    ("management", "metrics are on the admin API, http://127.0.0.1:9901/metrics"),
    ("micrometer", "metrics are on the admin API, with names of their own"),
    ("network", "Pointsman has its own threads and time-outs"),
    (
        "proxy_protocol",
        "not converted: set `proxy_protocol` of the virtual cluster, with the load balancers that are trusted",
    ),
    ("subject_builder", "Pointsman does not change the names of users"),
    ("topic_name_cache", "Pointsman knows the topics of each cluster from its metadata"),
    ("use_io_uring", ""),
];

/// What a filter did that nothing does here, by its type.
const FILTERS: &[(&str, &str)] = &[
    ("Authorization", "NOBODY IS REFUSED HERE: the cluster's own rules are all there is"),
    ("EntityIsolation", "CLIENTS SEE THE GROUPS AND TRANSACTIONS OF EVERYBODY"),
    ("MultiTenant", "CLIENTS SEE THE TOPICS AND GROUPS OF EVERYBODY, under their full names"),
    (
        "RecordEncryption",
        "Pointsman never opens records: NOTHING IS ENCRYPTED HERE, and what was is not decrypted",
    ),
    ("RecordValidation", "Pointsman never opens records: nothing is validated"),
];

/// The configuration. `asked` is the name by which clients reach Pointsman, where the file does not say it.
pub(super) fn read(source: &Source, asked: &mut Option<&str>, report: &mut Report) -> Result<Block, Fault> {
    let root = source.root();
    let virtuals = root.need("virtual_clusters")?;
    let (mut clusters, mut main) = (Clusters::default(), Block::default());
    for v in virtuals.items() {
        let name = v.need("name")?.text()?;
        let Some(cluster) = read_target(&root, &v, name, &mut clusters, report)? else { continue };
        note_filters(&root, &v, name, report);
        for (place, gateway) in v.need("gateways")?.items().iter().enumerate() {
            let named = gateway.need("name")?.text()?;
            let Some(mut block) = gateway::read(gateway, named, asked, report)? else { continue };
            block.put("chain", format!("[{cluster}]"));
            let own = if place == 0 { name.to_owned() } else { format!("{name}-{named}") };
            report
                .taken
                .push(format!("gateway {named} of {name} (line {}): virtual cluster {own}", gateway.line));
            main.put(&own, block);
        }
    }
    if main.is_empty() {
        let why =
            report.missed.first().map_or("expected a list of virtual clusters with `gateways`", |why| why);
        return Err(virtuals.fault(&format!("nothing of it can be carried over: {why}")));
    }
    report.missed.push(super::SASL.into());
    let mut made = Block::default();
    made.put("clusters", clusters.block);
    made.put("virtual_clusters", main);
    Ok(made)
}

/// The notes on what nobody has read, but for what is switched off.
pub(super) fn unused(source: &Source) -> Vec<String> {
    let on: Vec<_> = source.unused().into_iter().filter(|one| !one.off).collect();
    unused::comments(&on, |kind| {
        REASONS.iter().find(|(key, _)| ends(kind.trim_end_matches("[]"), key)).map(|(_, reason)| *reason)
    })
}

/// The real clusters, each once.
#[derive(Default)]
struct Clusters {
    names: Vec<String>,
    block: Block,
}

/// The name of the cluster that a virtual one leads to; `None`: to several, by topic.
fn read_target(
    root: &Part<'_>,
    v: &Part<'_>,
    name: &str,
    clusters: &mut Clusters,
    report: &mut Report,
) -> Result<Option<String>, Fault> {
    let (own, target) = match (v.get("target_cluster"), v.get("target")) {
        (Some(target), _) => (name.to_owned(), target),
        (None, Some(target)) if target.peek("cluster").is_some() => {
            let named = target.need("cluster")?;
            let definitions = root.need("cluster_definitions")?.items();
            let is_it = |one: &Part<'_>| one.peek("name").is_some_and(|n| n.text().ok() == named.text().ok());
            let found = definitions.into_iter().find(is_it);
            let found =
                found.ok_or_else(|| named.fault("there is no cluster of this name in clusterDefinitions"))?;
            found.get("name");
            (named.text()?.to_owned(), found)
        }
        (None, Some(target)) => {
            target.read_all();
            v.read_all();
            report.missed.push(format!(
                "{name} (line {}): routers are not converted: write `routes` by hand (docs/guide/mesh.md)",
                v.line
            ));
            return Ok(None);
        }
        (None, None) => return Err(v.fault("expected `targetCluster` or `target` in it, found none")),
    };
    let servers = target.need("bootstrap_servers")?;
    let text: String = servers.text()?.split_whitespace().collect();
    let addresses: Result<Vec<Address>, _> = text.split(',').map(str::parse).collect();
    let addresses =
        addresses.map_err(|_| servers.fault("expected host:port, or several with commas between"))?;
    if let Some(tls) = target.peek("tls") {
        tls.read_all();
        report
            .missed
            .push(format!("{} (line {}): not converted: set `tls` of the cluster", tls.path, tls.line));
    }
    if !clusters.names.contains(&own) {
        let mut block = Block::default();
        block.put("bootstrap_servers", Value::List(addresses.iter().map(ToString::to_string).collect()));
        clusters.block.put(&own, block);
        clusters.names.push(own.clone());
    }
    Ok(Some(own))
}

/// The filters of a virtual cluster: its own, or else those of all.
fn note_filters(root: &Part<'_>, v: &Part<'_>, name: &str, report: &mut Report) {
    let definitions = root.get("filter_definitions").map(|all| all.items()).unwrap_or_default();
    definitions.iter().for_each(Part::read_all);
    if let Some(all) = root.peek("default_filters") {
        all.read_all();
    }
    let used = v.peek("filters").or_else(|| root.peek("default_filters"));
    let Some(used) = used else { return };
    used.read_all();
    for filter in used.items() {
        let is_it = |one: &&Part<'_>| one.peek("name").is_some_and(|n| n.text().ok() == filter.text().ok());
        let Some(definition) = definitions.iter().find(is_it) else { continue };
        let kind = definition.peek("type").and_then(|kind| kind.text().ok()).unwrap_or("of no type");
        let kind = kind.rsplit('.').next().unwrap_or(kind);
        let why = FILTERS
            .iter()
            .find(|(known, _)| *known == kind)
            .map_or("Pointsman has no filters", |(_, why)| why);
        report.missed.push(format!("{name}: filter {kind} (line {}): {why}", definition.line));
    }
}
