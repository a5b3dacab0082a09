//! One program with its command line, environment and files.

use pointsman_control::text_file;
use std::path::{Path, PathBuf};

/// Bytes of a value after its variables are replaced. Each line of a script can double a value.
const MAX_VALUE: usize = 1 << 16;

/// A name with its value, and the line on which it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::convert) struct Setting {
    pub(in crate::convert) key: String,
    pub(in crate::convert) value: String,
    pub(in crate::convert) line: usize,
}

/// A service, container or command.
#[derive(Debug, Clone, Default)]
pub(in crate::convert) struct Workload {
    pub(in crate::convert) name: String,
    /// Empty if the file names none.
    pub(in crate::convert) image: String,
    pub(in crate::convert) words: Vec<String>,
    /// Each name once. A value that the file does not have is `${NAME}`.
    pub(in crate::convert) variables: Vec<Setting>,
    /// Sources of more variables that could not be read.
    pub(in crate::convert) unread: Vec<String>,
    /// Settings that the file gives to no program, such as a lone ConfigMap.
    pub(super) is_loose: bool,
    /// Paths on the host, and where the program sees them.
    pub(super) mounts: Vec<(PathBuf, String)>,
    /// Files whose text is in the wrapping, by their path.
    pub(super) files: Vec<Setting>,
}

impl Setting {
    pub(in crate::convert) fn new(key: &str, value: &str, line: usize) -> Self {
        Self { key: key.to_owned(), value: value.to_owned(), line }
    }

    /// Reads `NAME=value`.
    pub(super) fn assigned(text: &str, line: usize) -> Option<Self> {
        text.split_once('=')
            .filter(|(name, _)| is_name(name))
            .map(|(name, value)| Self::new(name, value, line))
    }
}

impl Workload {
    pub(in crate::convert) fn variable(&self, name: &str) -> Option<&Setting> {
        self.variables.iter().find(|variable| variable.key == name)
    }

    /// The last value of a name wins.
    pub(super) fn set(&mut self, variable: Setting) {
        match self.variables.iter_mut().find(|known| known.key == variable.key) {
            Some(known) => *known = variable,
            None => self.variables.push(variable),
        }
    }

    /// Sets the variables of an environment file.
    pub(in crate::convert) fn set_all(&mut self, text: &str) {
        for (number, line) in text.lines().map(str::trim).enumerate() {
            let line = line.strip_prefix("export ").unwrap_or(line);
            let Some(mut variable) = Setting::assigned(line, number + 1) else { continue };
            // Docker takes the value as it is, and a shell removes its quotes.
            if let Some([word]) = shlex::split(&variable.value).as_deref() {
                variable.value = self.expand(word);
            }
            self.set(variable);
        }
    }

    pub(super) fn include(&mut self, file: &Path) {
        match text_file::read(file) {
            Ok(text) => self.set_all(&text),
            Err(e) => {
                self.unread.push(format!("the variables in {}, which cannot be read: {e}", file.display()));
            }
        }
    }

    /// Notes a mount in the form `host:inside[:options]`.
    pub(super) fn mount(&mut self, volume: &str, directory: &Path) {
        if let [host, inside, ..] = volume.split(':').collect::<Vec<_>>()[..] {
            let relative = ["$PWD/", "${PWD}/", "$(pwd)/"].iter().find_map(|here| host.strip_prefix(here));
            self.mounts.push((directory.join(relative.unwrap_or(host)), inside.to_owned()));
        }
    }

    pub(super) fn host_path(&self, path: &str) -> Option<PathBuf> {
        let below = self
            .mounts
            .iter()
            .filter_map(|(host, inside)| Some((host, Path::new(path).strip_prefix(inside).ok()?)));
        let (host, rest) = below.min_by_key(|(_, rest)| rest.components().count())?;
        Some(host.components().chain(rest.components()).collect())
    }

    /// YAML and JSON files that are mounted, or that the command names.
    pub(super) fn mounted_configurations(&self) -> Vec<PathBuf> {
        let named = self.words.iter().filter_map(|word| word.rsplit('=').next());
        let paths = self.mounts.iter().map(|(_, inside)| inside.as_str()).chain(named);
        let paths = paths.filter(|path| [".yaml", ".yml", ".json"].iter().any(|end| path.ends_with(end)));
        let mut files: Vec<PathBuf> =
            paths.filter_map(|path| self.host_path(path)).filter(|file| file.is_file()).collect();
        files.sort();
        files.dedup();
        files
    }

    /// Replaces `$NAME`, `${NAME}`, `${NAME:-default}`, `$(NAME)` and `$$`. Unknown names stay.
    pub(super) fn expand(&self, text: &str) -> String {
        let (mut out, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once('$').filter(|_| out.len() < MAX_VALUE) {
            let (value, tail) = self.reference(after).unwrap_or(("$", after));
            out.extend([before, value]);
            rest = tail;
        }
        out + rest
    }

    /// The value of what follows a `$`, and the text behind it.
    fn reference<'a>(&'a self, text: &'a str) -> Option<(&'a str, &'a str)> {
        let end_of_name =
            |text: &str| text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
        let (inner, tail) = match text.chars().next()? {
            '$' => return Some(text.split_at(1)),
            '{' => text[1..].split_once('}')?,
            '(' => text[1..].split_once(')')?,
            _ => text.split_at(end_of_name(text)),
        };
        let (name, rule) = inner.split_at(end_of_name(inner));
        let value = self.variable(name).map(|variable| variable.value.as_str());
        let value = value.filter(|value| !value.is_empty() || !rule.starts_with(':'));
        Some((value.or(rule.trim_start_matches(':').strip_prefix(['-', '=']))?, tail))
    }
}

pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
}
