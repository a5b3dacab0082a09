//! The settings of a gateway, from its environment and its cluster file.

use crate::convert::wrapping::{Setting, Workload, Wrapping, is_yaml};
use pointsman_core::config::yaml::{self, Node, Value};

/// The name of the one cluster without a name.
const MAIN: &str = "main";
const SERVERS: &str = "BOOTSTRAP_SERVERS";

/// A Kafka cluster behind the gateway.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cluster {
    pub(super) name: String,
    /// By the names that Kafka clients use, such as `bootstrap.servers`.
    pub(super) settings: Vec<Setting>,
}

impl Cluster {
    pub(super) fn get(&self, key: &str) -> Option<&Setting> {
        self.settings.iter().find(|setting| setting.key == key && !setting.value.is_empty())
    }

    /// The value of a setting, or nothing.
    pub(super) fn value(&self, key: &str) -> &str {
        self.get(key).map_or("", |setting| &setting.value)
    }
}

/// Everything that was found.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::convert) struct Settings {
    pub(super) clusters: Vec<Cluster>,
    /// `GATEWAY_…`: those of the gateway itself.
    pub(super) own: Vec<Setting>,
    /// Sources of settings that could not be read.
    pub(super) unread: Vec<String>,
}

/// The settings of each gateway in a file, by its name.
pub(in crate::convert) fn gateways(
    wrapping: &Wrapping,
    text: &str,
) -> Vec<(String, Result<Settings, String>)> {
    let has = |workload: &Workload, start: &str, end: &str| {
        workload
            .variables
            .iter()
            .any(|variable| variable.key.starts_with(start) && variable.key.ends_with(end))
    };
    let has_cluster = |workload: &Workload| has(workload, "KAFKA_", SERVERS);
    let own = [
        "ADVERTISED_HOST",
        "PORT_START",
        "SECURITY_PROTOCOL",
        "SECURITY_MODE",
        "LICENSE_KEY",
        "KAFKA_SELECTOR",
        "ENV_FILE",
    ];
    let found = wrapping.workloads(&[
        &|workload| ["conduktor-gateway", "conduktor-proxy"].iter().any(|name| workload.image.contains(name)),
        &|workload| own.iter().any(|name| has(workload, "GATEWAY_", name)),
        &|workload| has_cluster(workload) && workload.name.contains("gateway"),
        &|workload| has_cluster(workload) && workload.image.is_empty(),
    ]);
    if !found.is_empty() {
        return found
            .into_iter()
            .map(|workload| (workload.name.clone(), of_workload(wrapping, workload)))
            .collect();
    }
    let trees = wrapping.trees("config").unwrap_or_default();
    let inside = trees
        .into_iter()
        .filter_map(|tree| Some((tree.name, of_cluster_file(child(&tree.root, "config")?)?)));
    let files = inside.chain(of_properties(text).map(|clusters| (String::new(), clusters)));
    files.map(|(name, clusters)| (name, Ok(Settings { clusters, ..Settings::default() }))).collect()
}

fn of_workload(wrapping: &Wrapping, workload: &Workload) -> Result<Settings, String> {
    let at = |variable: &Setting, words: &str| format!("{} (line {}): {words}", variable.key, variable.line);
    let mut all = workload.clone();
    if let Some(variable) = workload.variable("GATEWAY_ENV_FILE") {
        all.set_all(&wrapping.file_of(workload, &variable.value).map_err(|e| at(variable, &e))?);
    }
    let mut settings = Settings { unread: all.unread.clone(), ..of_environment(all.variables.clone()) };
    if let Some(selector) = all.variable("GATEWAY_BACKEND_KAFKA_SELECTOR") {
        let tree = yaml::parse(&selector.value).ok().flatten();
        if let Some(path) = tree.as_ref().and_then(|tree| child(child(tree, "file")?, "path")?.text()) {
            let text = wrapping.file_of(workload, path).map_err(|e| at(selector, &e))?;
            let clusters = of_properties(&text)
                .or_else(|| of_cluster_file(child(&yaml::parse(&text).ok()??, "config")?));
            settings.clusters = clusters
                .ok_or_else(|| at(selector, &format!("{path} has no cluster with bootstrap.servers")))?;
        } else if !tree
            .as_ref()
            .and_then(|tree| child(child(tree, "env")?, "prefix"))
            .is_some_and(|prefix| prefix.is_text("KAFKA_"))
        {
            return Err(at(selector, "expected `file: { path: … }`"));
        }
    }
    if settings.clusters.is_empty() {
        let unread: String = settings.unread.iter().map(|source| format!("; not read: {source}")).collect();
        return Err(format!("the gateway has neither KAFKA_{SERVERS} nor a cluster file{unread}"));
    }
    Ok(settings)
}

/// One cluster, from the properties of a Java client.
fn of_properties(text: &str) -> Option<Vec<Cluster>> {
    let mut settings: Vec<Setting> = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if let Some(last) = settings.last_mut().filter(|last| last.value.ends_with('\\')) {
            last.value.pop();
            last.value.push_str(line);
        } else if let Some((key, value)) = line.split_once('=').filter(|_| !line.starts_with(['#', '!'])) {
            settings.retain(|earlier| earlier.key != key.trim());
            settings.push(Setting::new(
                key.trim(),
                &value.trim().replace("\\:", ":").replace("\\=", "="),
                index + 1,
            ));
        }
    }
    let cluster = Cluster { name: MAIN.into(), settings };
    (!is_yaml(text) && cluster.get("bootstrap.servers").is_some()).then(|| vec![cluster])
}

fn child<'a>(node: &'a Node, wanted: &str) -> Option<&'a Node> {
    let Value::Mapping(entries) = &node.value else { return None };
    entries.iter().find(|(key, _)| key.text == wanted).map(|(_, value)| value)
}

/// `main: { bootstrap.servers: … }`.
fn of_cluster_file(config: &Node) -> Option<Vec<Cluster>> {
    let Value::Mapping(entries) = &config.value else { return None };
    let cluster = |(name, node): &(yaml::Key, Node)| {
        let Value::Mapping(entries) = &node.value else { return None };
        let setting = |(key, value): &(yaml::Key, Node)| {
            let value = value.text().unwrap_or_default().to_owned();
            Setting { key: key.text.clone(), value, line: key.mark.line }
        };
        Some(Cluster { name: name.text.clone(), settings: entries.iter().map(setting).collect() })
    };
    let clusters: Vec<Cluster> = entries.iter().filter_map(cluster).collect();
    clusters.iter().any(|cluster| cluster.get("bootstrap.servers").is_some()).then_some(clusters)
}

/// `KAFKA_MAIN_BOOTSTRAP_SERVERS` → `bootstrap.servers` of `main`.
fn of_environment(variables: Vec<Setting>) -> Settings {
    let mut settings = Settings::default();
    // By their beginning: `MAIN_`, or nothing for the one without a name.
    let starts: Vec<String> = variables
        .iter()
        .filter_map(|variable| Some(variable.key.strip_prefix("KAFKA_")?.strip_suffix(SERVERS)?.to_owned()))
        .collect();
    for start in &starts {
        let name = start.trim_end_matches('_').to_ascii_lowercase();
        let name = if name.is_empty() { MAIN.to_owned() } else { name };
        settings.clusters.push(Cluster { name, settings: Vec::new() });
    }
    for variable in variables {
        let Some(rest) = variable.key.strip_prefix("KAFKA_") else {
            settings.own.extend(variable.key.starts_with("GATEWAY_").then_some(variable));
            continue;
        };
        let fitting = starts.iter().enumerate().filter(|(_, start)| rest.starts_with(start.as_str()));
        let Some((at, start)) = fitting.max_by_key(|(_, start)| start.len()) else { continue };
        let key = rest[start.len()..].to_ascii_lowercase().replace('_', ".");
        settings.clusters[at].settings.push(Setting { key, ..variable });
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER_FILE: &str = "config:\n  main:\n    bootstrap.servers: a:1\n    security.protocol: SSL\n  \
                                failover:\n    bootstrap.servers: b:1\n    gateway.roles: failover\n";

    fn of_file(text: &str) -> Option<Settings> {
        gateways(&Wrapping::parse(text, "file".as_ref()).ok()?, text).pop()?.1.ok()
    }

    fn found(text: &str) -> Vec<(String, String, String)> {
        let settings = of_file(text).unwrap_or_else(|| panic!("nothing in {text}"));
        let of = |cluster: &Cluster| {
            let name = cluster.name.clone();
            cluster
                .settings
                .clone()
                .into_iter()
                .map(move |s| (name.clone(), s.key, s.value))
                .collect::<Vec<_>>()
        };
        settings.clusters.iter().flat_map(of).collect()
    }

    #[test]
    fn every_form_says_the_same() {
        let expected = found(CLUSTER_FILE);
        assert_eq!(expected.len(), 4);
        let variables = [
            ("KAFKA_MAIN_BOOTSTRAP_SERVERS", "a:1"),
            ("KAFKA_MAIN_SECURITY_PROTOCOL", "SSL"),
            ("KAFKA_FAILOVER_BOOTSTRAP_SERVERS", "b:1"),
            ("KAFKA_FAILOVER_GATEWAY_ROLES", "failover"),
        ];
        let lines =
            |line: &dyn Fn(&str, &str) -> String| variables.map(|(name, value)| line(name, value)).concat();
        for text in [
            lines(&|name, value| format!("{name}={value}\n")),
            format!(
                "#!/bin/sh\n{}exec gateway\n",
                lines(&|name, value| format!("export {name}='{value}'\n"))
            ),
            format!("services:\n  g:\n    environment:\n{}", lines(&|n, v| format!("      {n}: {v}\n"))),
            format!("services:\n  g:\n    environment:\n{}", lines(&|n, v| format!("      - {n}={v}\n"))),
            format!(
                "kind: Service\n---\nspec:\n  env:\n{}",
                lines(&|n, v| format!("    - {{ name: {n}, value: '{v}' }}\n"))
            ),
        ] {
            assert_eq!(found(&text), expected, "{text}");
        }
    }

    #[test]
    fn the_one_cluster_without_a_name_is_main_and_other_texts_have_none() {
        let all = found("KAFKA_BOOTSTRAP_SERVERS=a:1\nKAFKA_SASL_MECHANISM=PLAIN\nGATEWAY_PORT_START=6969\n");
        assert_eq!(all[1], ("main".into(), "sasl.mechanism".into(), "PLAIN".into()));
        for nothing in
            ["", "a: 1\n", "config: { main: 1 }\n", "GATEWAY_PORT_START=6969\n", "KAFKA_X=1\n", "{"]
        {
            assert_eq!(of_file(nothing), None, "{nothing}");
        }
    }
}
