//! Workloads in YAML and JSON. Compose, Kubernetes, Helm values and ECS agree that a container is a mapping with an image, a command
//! and an environment.

use super::{
    script,
    workload::{Setting, Workload, is_name},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use pointsman_core::config::yaml::{Key, Node, Value};
use std::path::Path;

const ENVIRONMENT: [&str; 5] = ["environment", "env", "extraEnv", "extraEnvVars", "extraSecretEnvVars"];
const COMMAND: [&str; 4] = ["entrypoint", "command", "args", "extraArgs"];
const INCLUDES: [&str; 3] = ["env_file", "envFrom", "extends"];
/// Services that extend each other in a row. It ends a circle.
const MAX_EXTENDS: usize = 8;

struct Manifest<'a> {
    documents: &'a [Node],
    directory: &'a Path,
    /// Compose's `.env`.
    outside: Workload,
}

pub(super) fn workloads(documents: &[Node], directory: &Path) -> Vec<Workload> {
    let mut manifest = Manifest { documents, directory, outside: Workload::default() };
    if documents.iter().any(|document| at(document, &["services"]).is_some()) {
        manifest.outside.include(&directory.join(".env"));
    }
    let mut found = Vec::new();
    documents.iter().for_each(|document| manifest.collect(document, document, "", &mut found));
    found
}

/// The name and entries of a ConfigMap or Secret.
pub(super) fn resource_data(node: &Node) -> Option<(&str, Vec<Setting>)> {
    let kind = text(node, &["kind"]).filter(|kind| ["ConfigMap", "Secret"].contains(kind))?;
    let mut data = Vec::new();
    for (part, is_encoded) in [("data", kind == "Secret"), ("stringData", false)] {
        for (key, node) in at(node, &[part]).map(entries).unwrap_or_default() {
            let value = node.text().unwrap_or_default();
            let decoded = is_encoded.then(|| String::from_utf8(STANDARD.decode(value).ok()?).ok()).flatten();
            data.push(Setting::new(&key.text, decoded.as_deref().unwrap_or(value), node.mark.line));
        }
    }
    Some((text(node, &["metadata", "name"]).unwrap_or_default(), data))
}

/// The name for what stands under `key` of `node`: that of its resource or service.
pub(super) fn name_below(node: &Node, name: &str, key: &str) -> String {
    let own = if ["", "services", "configs"].contains(&name) { key } else { name };
    text(node, &["metadata", "name"]).unwrap_or(own).to_owned()
}

impl Manifest<'_> {
    /// `parent` is the mapping around `node`: a pod, or Compose's services.
    fn collect(&self, node: &Node, parent: &Node, name: &str, found: &mut Vec<Workload>) {
        let mut workload = Workload { name: name.to_owned(), is_loose: true, ..Workload::default() };
        if let Some((name, variables)) = resource_data(node) {
            let scripts = variables.iter().filter(|entry| entry.value.contains('\n'));
            let started = scripts.flat_map(|entry| script::workloads(&entry.value, self.directory));
            found.extend(started.map(|started| Workload {
                name: name.to_owned(),
                is_loose: true,
                ..started
            }));
            return found.push(Workload { name: name.to_owned(), variables, ..workload });
        }
        if ENVIRONMENT.iter().chain(&COMMAND).chain(&INCLUDES).any(|key| at(node, &[key]).is_some())
            || text(node, &["image"]).is_some()
        {
            // Compose's `x-` keys only hold anchors.
            workload.is_loose = name.starts_with("x-");
            if let Some(container) = text(node, &["name"]) {
                workload.name = format!("{name}/{container}");
            }
            self.fill(&mut workload, node, parent, MAX_EXTENDS);
        } else {
            self.set_variables(&mut workload, node);
            workload.words = self.words(node);
        }
        found.push(workload);
        match &node.value {
            Value::List(items) => items
                .iter()
                .filter(|item| item.text().is_none() && at(item, &["value"]).is_none())
                .for_each(|item| self.collect(item, parent, name, found)),
            _ => {
                let is_read =
                    |key: &str| key == "metadata" || ENVIRONMENT.contains(&key) || COMMAND.contains(&key);
                for (key, value) in entries(node).into_iter().filter(|(key, _)| !is_read(&key.text)) {
                    self.collect(value, node, &name_below(node, name, &key.text), found);
                }
            }
        }
    }

    fn fill(&self, workload: &mut Workload, node: &Node, parent: &Node, extends: usize) {
        if let Some(base) = at(node, &["extends"]) {
            let service = base
                .text()
                .or(text(base, &["service"]))
                .filter(|_| extends > 0 && at(base, &["file"]).is_none());
            match service.and_then(|service| at(parent, &[service])) {
                Some(base) => self.fill(workload, base, parent, extends - 1),
                None => workload.unread.push(format!(
                    "what line {} extends: convert the output of `docker compose config`",
                    base.mark.line
                )),
            }
        }
        if let Some(image) = text(node, &["image"]).or(text(node, &["image", "repository"])) {
            workload.image = self.outside.expand(image);
        }
        for file in items(node, "env_file").iter().filter_map(|file| file.text().or(text(file, &["path"]))) {
            workload.include(&self.directory.join(self.outside.expand(file)));
        }
        items(node, "envFrom").iter().for_each(|source| self.include(workload, source));
        ENVIRONMENT
            .iter()
            .filter_map(|key| at(node, &[key]))
            .for_each(|list| self.set_variables(workload, list));
        let words: Vec<String> =
            COMMAND.iter().filter_map(|key| at(node, &[key])).flat_map(|part| self.words(part)).collect();
        if !words.is_empty() {
            workload.words = script::without_shell(words).iter().map(|word| workload.expand(word)).collect();
        }
        self.mount_as_compose(workload, node);
        items(node, "volumeMounts")
            .iter()
            .for_each(|mount| workload.files.extend(self.mounted(mount, parent).unwrap_or_default()));
    }

    fn words(&self, node: &Node) -> Vec<String> {
        match &node.value {
            Value::Scalar { text, .. } => script::words(&self.outside.expand(text)),
            Value::List(items) => {
                items.iter().filter_map(Node::text).map(|word| self.outside.expand(word)).collect()
            }
            Value::Mapping(_) => Vec::new(),
        }
    }

    /// Reads `NAME: value`, `- NAME=value`, `- NAME` and `- { name: NAME, value: … }`.
    fn set_variables(&self, workload: &mut Workload, node: &Node) {
        let mut set = |name: &str, value: Option<&str>, line| {
            let value = self.outside.expand(value.unwrap_or(&format!("${{{name}}}")));
            // Kubernetes refers to earlier variables in this way.
            let value = if value.contains("$(") { workload.expand(&value) } else { value };
            if is_name(name) {
                workload.set(Setting::new(name, &value, line));
            }
        };
        for (key, value) in entries(node) {
            set(&key.text, value.text().filter(|_| !value.is_null()), key.mark.line);
        }
        let Value::List(list) = &node.value else { return };
        for item in list {
            if let Some(word) = item.text() {
                let (name, value) = word.split_once('=').unzip();
                set(name.unwrap_or(word), value, item.mark.line);
            } else if let Some(name) = text(item, &["name"]) {
                set(name, text(item, &["value"]).or(self.value_from(item).as_deref()), item.mark.line);
            }
        }
    }

    fn value_from(&self, variable: &Node) -> Option<String> {
        let (kind, source) = entries(at(variable, &["valueFrom"])?).pop()?;
        let data = self.data(&kind.text, text(source, &["name"])?)?;
        data.into_iter().find(|entry| Some(&*entry.key) == text(source, &["key"])).map(|entry| entry.value)
    }

    fn include(&self, workload: &mut Workload, source: &Node) {
        let prefix = text(source, &["prefix"]).unwrap_or_default();
        for (kind, reference) in entries(source) {
            let Some(name) = text(reference, &["name"]) else { continue };
            match self.data(&kind.text, name) {
                Some(data) => data.into_iter().for_each(|entry| {
                    workload.set(Setting { key: format!("{prefix}{}", entry.key), ..entry });
                }),
                None => workload.unread.push(format!(
                    "the variables of {name} (line {}): add that resource to the file",
                    kind.mark.line
                )),
            }
        }
    }

    /// The entries of the resource that a key such as `secretRef` or `configMap` names.
    fn data(&self, reference: &str, name: &str) -> Option<Vec<Setting>> {
        let kind = if reference.starts_with("secret") { "Secret" } else { "ConfigMap" };
        let mut resources =
            self.documents.iter().flat_map(|document| items(document, "items").iter().chain([document]));
        let resource = resources.find(|node| {
            text(node, &["kind"]) == Some(kind) && text(node, &["metadata", "name"]) == Some(name)
        });
        Some(resource_data(resource?)?.1)
    }

    /// The files of one `volumeMounts` entry.
    fn mounted(&self, mount: &Node, pod: &Node) -> Option<Vec<Setting>> {
        let volume =
            items(pod, "volumes").iter().find(|volume| text(volume, &["name"]) == text(mount, &["name"]))?;
        let (kind, source) = entries(volume).into_iter().find(|(key, _)| key.text != "name")?;
        let data = self.data(&kind.text, text(source, &["name"]).or(text(source, &["secretName"]))?)?;
        let place = text(mount, &["mountPath"])?;
        let file = |entry: Setting| {
            let renamed = items(source, "items").iter().find(|item| text(item, &["key"]) == Some(&entry.key));
            let name = renamed.and_then(|item| text(item, &["path"])).unwrap_or(&entry.key);
            let key = match text(mount, &["subPath"]) {
                Some(only) => (only == name).then(|| place.to_owned())?,
                None => format!("{place}/{name}"),
            };
            Some(Setting { key, ..entry })
        };
        Some(data.into_iter().filter_map(file).collect())
    }

    fn mount_as_compose(&self, workload: &mut Workload, service: &Node) {
        for volume in items(service, "volumes") {
            let long = text(volume, &["source"])
                .zip(text(volume, &["target"]))
                .map(|(host, inside)| format!("{host}:{inside}"));
            workload.mount(
                &self.outside.expand(volume.text().or(long.as_deref()).unwrap_or_default()),
                self.directory,
            );
        }
        for used in items(service, "configs") {
            let Some(name) = used.text().or(text(used, &["source"])) else { continue };
            let target = text(used, &["target"]).map_or_else(|| format!("/{name}"), str::to_owned);
            for config in self.documents.iter().filter_map(|document| at(document, &["configs", name])) {
                workload
                    .mounts
                    .extend(text(config, &["file"]).map(|file| (self.directory.join(file), target.clone())));
                let content = at(config, &["content"])
                    .and_then(|node| Some((self.outside.expand(node.text()?), node.mark.line)));
                workload.files.extend(content.map(|(text, line)| Setting::new(&target, &text, line)));
            }
        }
    }
}

/// The entries of a mapping. Those that `<<` merges come first, so the last of a key wins.
fn entries(node: &Node) -> Vec<(&Key, &Node)> {
    let Value::Mapping(own) = &node.value else { return Vec::new() };
    let merged =
        own.iter().filter(|(key, _)| key.text == "<<").flat_map(|(_, bases)| list(bases).iter().rev());
    let own = own.iter().filter(|(key, _)| key.text != "<<").map(|(key, value)| (key, value));
    merged.flat_map(entries).chain(own).collect()
}

fn at<'a>(node: &'a Node, keys: &[&str]) -> Option<&'a Node> {
    keys.iter().try_fold(node, |node, wanted| {
        Some(entries(node).into_iter().rfind(|(key, _)| key.text == *wanted)?.1)
    })
}

fn text<'a>(node: &'a Node, keys: &[&str]) -> Option<&'a str> {
    at(node, keys)?.text()
}

fn items<'a>(node: &'a Node, key: &str) -> &'a [Node] {
    at(node, &[key]).map(list).unwrap_or_default()
}

/// A single value counts as a list of one.
fn list(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(node),
    }
}
