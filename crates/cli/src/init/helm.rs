//! The values of the Helm chart for a draft. Its files and variables move into one Kubernetes Secret.
//!
//! The values name secrets, and never contain one.

use super::draft::{absolute, shell_word};
use crate::convert::quoted;
use pointsman_core::config::yaml::{self, Node, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

const SECRET: &str = "pointsman-files";
/// Where the chart mounts Secrets.
const MOUNTS: &str = "/etc/pointsman/secrets";
/// The same as in the chart's `examples/fleet.yaml`. The chart takes etcd from `config.state`.
const FLEET: &str = "replicas: 3\npreStopSeconds: 5\nserviceAccount: { create: true }\n\
                     fleet:\n  enabled: true\n  waitForProtection: true\n  networkPolicy: { enabled: true }\n";

/// A file of values, and how to install it.
pub(super) struct Values {
    pub(super) text: String,
    /// Each in an indented line.
    pub(super) commands: String,
    /// A line for each.
    pub(super) warnings: String,
}

/// What a configuration takes from its machine.
#[derive(Default)]
struct References {
    files: BTreeSet<String>,
    variables: BTreeSet<String>,
    /// The keys whose files or programs no Secret can bring along.
    unmovable: BTreeSet<String>,
}

impl Values {
    /// `config`: the text of a draft. `file`: the place of the values, which is beside that of the draft.
    pub(super) fn new(config: &str, file: &Path) -> Result<Self, String> {
        let mut references = References::default();
        if let Some(root) = yaml::parse(config).map_err(|fault| fault.problem)? {
            references.collect(&root);
        }
        let lines = config.lines().filter(|line| !line.starts_with('#'));
        let mut config = String::from_iter(lines.flat_map(|line| ["  ", line, "\n"]));
        let mut sources = Vec::new();
        for (key, path) in references.keyed_files() {
            // A draft names files only in mappings of one line.
            for end in [",", " }"] {
                let mounted = format!("file: {MOUNTS}/{SECRET}/{key}{end}");
                config = config.replace(&format!("file: {}{end}", quoted(path)), &mounted);
            }
            let path = absolute(&file.parent().unwrap_or(Path::new("")).join(path))?;
            sources.push(format!("--from-file={key}={}", shell_word(&path)));
        }
        let mut env = String::new();
        for name in &references.variables {
            // Others on the machine can read the arguments of a command.
            sources.push(format!("--from-file={name}=<(printf %s \"${name}\")"));
            let name = quoted(name);
            env += &format!(
                "  - name: {name}\n    valueFrom: {{ secretKeyRef: {{ name: {SECRET}, key: {name} }} }}\n"
            );
        }
        let commands = commands(&sources, file);
        let comments = String::from_iter(commands.lines().flat_map(|line| ["# ", line, "\n"]));
        let secrets = if sources.is_empty() { String::new() } else { format!("secrets: [{SECRET}]\n") };
        let env = if env.is_empty() { env } else { format!("env:\n{env}") };
        let text = format!(
            "# Written by `pointsman init`, for the Helm chart:\n{comments}{FLEET}{secrets}{env}config:\n{config}"
        );
        Ok(Self { text, commands, warnings: references.warnings(file) })
    }
}

impl References {
    fn collect(&mut self, node: &Node) {
        let Value::Mapping(entries) = &node.value else { return };
        for (key, value) in entries {
            let key = key.text.as_str();
            let is_file = key == "file" || key.ends_with("_file");
            match value.text() {
                Some(path) if is_file => self.files.insert(path.to_owned()),
                Some(name) if key == "env" => self.variables.insert(name.to_owned()),
                None if is_file || key == "exec" => self.unmovable.insert(key.to_owned()),
                _ => false,
            };
            self.collect(value);
        }
    }

    /// Each file under its key in the Secret. Files of different folders may have the same name.
    fn keyed_files(&self) -> BTreeMap<String, &str> {
        let mut keyed = BTreeMap::new();
        for path in &self.files {
            let name = path.rsplit('/').next().unwrap_or_default();
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "-");
            let (mut key, mut number) = (name.clone(), 1);
            while keyed.contains_key(&key) || self.variables.contains(&key) {
                number += 1;
                key = format!("{number}-{name}");
            }
            keyed.insert(key, path.as_str());
        }
        keyed
    }

    fn warnings(&self, file: &Path) -> String {
        let file = file.display();
        let line = |key: &String| {
            format!(
                "warning: {file}: `{key}` names a file or a program that the pods do not have; change it there\n"
            )
        };
        self.unmovable.iter().map(line).collect()
    }
}

/// `sources`: the arguments that fill the Secret.
fn commands(sources: &[String], file: &Path) -> String {
    let mut lines = String::new();
    if !sources.is_empty() {
        lines = format!("  kubectl create secret generic {SECRET} {}\n", sources.join(" "));
    }
    let file = shell_word(&file.to_string_lossy());
    format!("{lines}  helm install kafka deploy/helm/pointsman -f {file} --set image.repository=REPOSITORY\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(config: &str) -> Values {
        Values::new(config, Path::new("/etc/p-values.yaml")).unwrap()
    }

    #[test]
    fn files_move_into_the_secret_under_distinct_keys() {
        let Values { text, commands, warnings } = values(
            "a: { ca_file: /a/ca.pem, key_file: '/a/my key' }\nb: { ca_file: /b/ca.pem }\nc: { file: p.secret }\n",
        );

        let config = "config:\n  a: { ca_file: @/ca.pem, key_file: @/my-key }\n  b: { ca_file: @/2-ca.pem }\n  c: { file: @/p.secret }\n";
        assert!(text.ends_with(&config.replace('@', "/etc/pointsman/secrets/pointsman-files")), "{text}");
        for source in [
            "=ca.pem=/a/ca.pem ",
            "=2-ca.pem=/b/ca.pem ",
            "=my-key='/a/my key' ",
            "=p.secret=/etc/p.secret\n",
        ] {
            assert!(commands.contains(source), "{source}: {commands}");
        }
        assert_eq!(warnings, "");
    }

    #[test]
    fn variables_come_from_the_secret_and_a_path_in_one_gets_a_warning() {
        let Values { text, commands, warnings } =
            values("a: { password: { env: KEY }, ca_file: { env: CA } }\n");

        assert!(text.contains("secretKeyRef: { name: pointsman-files, key: KEY }"), "{text}");
        assert!(commands.contains("--from-file=KEY=<(printf %s \"$KEY\")"), "{commands}");
        assert!(warnings.contains("`ca_file` names a file"), "{warnings}");
    }

    #[test]
    fn a_draft_without_files_needs_no_secret() {
        let Values { text, .. } = values("a: { tls: {} }\n");

        assert!(!text.contains(SECRET), "{text}");
    }
}
