//! The files in which people keep a proxy's settings: Compose files, Kubernetes manifests, Helm values, scripts, environment files,
//! systemd units and Dockerfiles.
//!
//! Such a file describes several programs. Each becomes a [`Workload`], so that the settings of one are never taken for another's.

mod manifest;
mod script;
mod workload;

use super::source::snake;
use pointsman_control::text_file;
use pointsman_core::config::yaml::{self, Node, Value};
use std::path::{Path, PathBuf};
pub(super) use workload::{Setting, Workload};

/// Values in one document. The output of `kubectl get all -o yaml` is one document.
const MAX_NODES: usize = 2_000_000;

/// A file, with the programs that it starts.
pub(super) struct Wrapping {
    file: PathBuf,
    documents: Vec<Node>,
    workloads: Vec<Workload>,
}

/// A configuration inside the wrapping, or in a file that it mounts.
pub(super) struct Tree {
    /// The service or resource that has it.
    pub(super) name: String,
    pub(super) file: PathBuf,
    pub(super) root: Node,
}

impl Wrapping {
    /// Files that `text` refers to are looked up beside `file`.
    pub(super) fn parse(text: &str, file: &Path) -> Result<Self, String> {
        let directory = file.parent().unwrap_or(Path::new(""));
        let documents = if is_yaml(text) { documents(text, 1, file)? } else { Vec::new() };
        let workloads = if documents.is_empty() {
            script::workloads(text, directory)
        } else {
            manifest::workloads(&documents, directory)
        };
        Ok(Self { file: file.to_owned(), documents, workloads })
    }

    /// The workloads of the proxy: those that pass the first of `tests` that any passes.
    pub(super) fn workloads(&self, tests: &[&dyn Fn(&Workload) -> bool]) -> Vec<&Workload> {
        let passing = |is_loose, test: &dyn Fn(&Workload) -> bool| -> Vec<&Workload> {
            self.workloads.iter().filter(|workload| workload.is_loose == is_loose && test(workload)).collect()
        };
        let passing = &passing;
        let mut found = [false, true]
            .into_iter()
            .flat_map(|is_loose| tests.iter().map(move |test| passing(is_loose, test)));
        found.find(|found| !found.is_empty()).unwrap_or_default()
    }

    /// Every mapping that has `key`, in snake or camel case, at any depth and also inside text.
    pub(super) fn trees(&self, key: &str) -> Result<Vec<Tree>, String> {
        let mut found = Vec::new();
        for document in &self.documents {
            find_trees(document, key, "", &self.file, &mut found)?;
        }
        for workload in &self.workloads {
            for file in workload.mounted_configurations() {
                // Other programs' files may be absent or binary.
                let Some(text) = text_file::read(&file).ok().filter(|text| has_key(text, key)) else {
                    continue;
                };
                for document in documents(&text, 1, &file)? {
                    find_trees(&document, key, &workload.name, &file, &mut found)?;
                }
            }
        }
        Ok(found)
    }

    /// The text of the file that `workload` sees at `path`.
    pub(super) fn file_of(&self, workload: &Workload, path: &str) -> Result<String, String> {
        let name = Path::new(path).file_name().unwrap_or_default();
        if let Some(inline) = workload.files.iter().find(|file| Path::new(&file.key) == Path::new(path)) {
            return Ok(at_line(&inline.value, inline.line));
        }
        let beside = self.file.with_file_name(name);
        let on_host = workload.host_path(path).filter(|file| file.exists()).unwrap_or(beside);
        text_file::read(&on_host)
            .map_err(|e| format!("{path} cannot be read: {e}; copy it to {}", on_host.display()))
    }
}

/// Whether the first line that says anything is YAML or JSON, and no command or assignment.
pub(super) fn is_yaml(text: &str) -> bool {
    let first = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    let word = first.and_then(|line| line.split_whitespace().next()).unwrap_or_default();
    let is_section = ["[Unit]", "[Service]", "[Container]", "[Install]"].contains(&word);
    let is_key = word.ends_with(':') && !word.contains('=');
    !text.starts_with("#!")
        && !is_section
        && (is_key || word.starts_with(['{', '[', '%']) || ["-", "---"].contains(&word))
}

fn at_line(text: &str, line: usize) -> String {
    "\n".repeat(line.saturating_sub(1)) + text
}

/// The documents of a text that begins at line `first` of `file`.
fn documents(text: &str, first: usize, file: &Path) -> Result<Vec<Node>, String> {
    let (mut found, mut line) = (Vec::new(), first);
    for document in text.split("\n---") {
        let parsed = yaml::parse_up_to(&at_line(document, line), MAX_NODES).map_err(|fault| {
            let remedy = if document.contains("{{") {
                "if this is a template, convert the output of `helm template`"
            } else {
                fault.remedy
            };
            format!("{}:{}: {}; {remedy}", file.display(), fault.mark.line, fault.problem)
        })?;
        found.extend(parsed);
        line += document.matches('\n').count() + 1;
    }
    Ok(found)
}

/// Whether a text is YAML with this key.
fn has_key(text: &str, key: &str) -> bool {
    let text = snake(text);
    is_yaml(&text) && [":", "\""].iter().any(|end| text.contains(&format!("{key}{end}")))
}

fn find_trees(node: &Node, key: &str, name: &str, file: &Path, found: &mut Vec<Tree>) -> Result<(), String> {
    match &node.value {
        Value::Scalar { text, .. } if has_key(text, key) => {
            // A text without structure is one scalar again.
            let mut inner =
                documents(text, node.mark.line, file)?.into_iter().filter(|node| node.text().is_none());
            inner.try_for_each(|document| find_trees(&document, key, name, file, found))
        }
        Value::Scalar { .. } => Ok(()),
        Value::List(items) => items.iter().try_for_each(|item| find_trees(item, key, name, file, found)),
        Value::Mapping(entries) if entries.iter().any(|(own, _)| snake(&own.text) == key) => {
            found.push(Tree { name: name.to_owned(), file: file.to_owned(), root: node.clone() });
            Ok(())
        }
        Value::Mapping(entries) => match manifest::resource_data(node) {
            Some((resource, data)) => {
                data.iter().filter(|entry| has_key(&entry.value, key)).try_for_each(|entry| {
                    let name = format!("{resource}/{}", entry.key);
                    documents(&entry.value, entry.line, file)?
                        .iter()
                        .try_for_each(|inner| find_trees(inner, key, &name, file, found))
                })
            }
            None => entries.iter().filter(|(own, _)| own.text != "metadata").try_for_each(|(own, value)| {
                find_trees(value, key, &manifest::name_below(node, name, &own.text), file, found)
            }),
        },
    }
}
