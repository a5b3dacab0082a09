//! Which files of a crate import each other. Tests do not count.

use super::{File, rust::is_test_file};
use std::collections::{BTreeMap, BTreeSet};

/// A module by the names on the way to it, such as `["reconcile", "run"]`.
pub(super) type Module = Vec<String>;
type Modules<'a> = BTreeMap<Module, &'a File>;

/// The imports of one crate.
pub(super) struct Imports<'a> {
    files: Modules<'a>,
    /// The modules that each one imports, through re-exports.
    pub(super) by_module: BTreeMap<Module, BTreeSet<Module>>,
}

impl<'a> Imports<'a> {
    /// Reads the files below `root`, the directory of a crate's sources.
    pub(super) fn of(root: &str, files: &'a [File]) -> Self {
        let sources = files.iter().filter(|file| file.path.ends_with(".rs") && !is_test_file(&file.path));
        let files: Modules<'_> =
            sources.filter_map(|file| Some((module(file.path.strip_prefix(root)?), file))).collect();
        let exports: BTreeMap<Module, Module> =
            files.iter().flat_map(|(module, file)| exports(module, &file.text)).collect();
        let imported = |(module, file): (&Module, &&File)| {
            let found =
                paths(&file.text).into_iter().filter_map(|path| target(module, &path, &files, &exports));
            (module.clone(), found.cloned().collect())
        };
        Self { by_module: files.iter().map(imported).collect(), files }
    }

    /// The file of a module.
    pub(super) fn path(&self, module: &Module) -> &str {
        &self.files[module].path
    }
}

/// The module of a file, by its path below the root of the crate.
fn module(path: &str) -> Module {
    let path = path.trim_end_matches(".rs");
    let path = path.strip_suffix("/mod").unwrap_or(path);
    if matches!(path, "lib" | "main") { Module::new() } else { path.split('/').map(Into::into).collect() }
}

/// The file that a path leads to, through re-exports.
fn target<'a>(
    from: &Module,
    path: &str,
    modules: &'a Modules<'_>,
    exports: &BTreeMap<Module, Module>,
) -> Option<&'a Module> {
    let mut at = absolute(from, path)?;
    for _ in 0..at.len() + exports.len() {
        if let Some((module, _)) = modules.get_key_value(&at) {
            return Some(module);
        }
        match exports.get(&at) {
            Some(origin) => at.clone_from(origin),
            None => drop(at.pop()),
        }
    }
    None
}

/// A path from the root of the crate; `None`: it leads to another crate.
fn absolute(from: &Module, path: &str) -> Option<Module> {
    let mut at = from.clone();
    let mut names = path.split("::").map(str::trim).peekable();
    match names.next()? {
        "crate" => at.clear(),
        "self" => {}
        "super" => {
            at.pop();
            while names.next_if_eq(&"super").is_some() {
                at.pop();
            }
        }
        _ => return None,
    }
    at.extend(names.filter(|name| !matches!(*name, "self" | "")).map(Into::into));
    Some(at)
}

/// The names that a module re-exports from the modules below it, with their origin.
fn exports(module: &Module, text: &str) -> Vec<(Module, Module)> {
    let public = imports(code(text)).into_iter().filter(|(public, _)| *public);
    let trees = public.flat_map(|(_, tree)| expand(tree));
    let export = |path: String| {
        let path = path.trim_start_matches("self::");
        let name = path.rsplit("::").next()?;
        let origin = absolute(module, path).or_else(|| absolute(module, &format!("self::{path}")))?;
        Some(([&module[..], &[name.to_owned()]].concat(), origin))
    };
    trees.filter_map(export).collect()
}

/// Every path of a file that may lead to another file: those of imports, and those in the code.
fn paths(text: &str) -> Vec<String> {
    let code = code(text);
    let imported = imports(code).into_iter().flat_map(|(_, tree)| expand(tree));
    let lines = code.lines().filter(|line| !is_import(line));
    let lines = lines.map(|line| line.split("//").next().unwrap_or_default());
    let words = lines.flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c)));
    let named = words.filter(|word| word.starts_with("crate::") || word.starts_with("super::"));
    imported.chain(named.map(Into::into)).collect()
}

/// A file without the tests at its end.
fn code(text: &str) -> &str {
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default()
}

/// Whether a line begins a `use` declaration.
fn is_import(line: &str) -> bool {
    line.starts_with("use ") || (line.starts_with("pub") && line.contains(" use "))
}

/// The trees of all `use` declarations, and whether they re-export something.
fn imports(code: &str) -> Vec<(bool, &str)> {
    let mut found = Vec::new();
    let mut at = 0;
    for line in code.split_inclusive('\n') {
        if is_import(line) {
            let rest = code[at..].split_once("use ").map_or("", |(_, rest)| rest);
            found.push((line.starts_with("pub"), rest.split(';').next().unwrap_or_default()));
        }
        at += line.len();
    }
    found
}

/// `a::{b, c::{d, e}}` as `a::b`, `a::c::d` and `a::c::e`.
fn expand(tree: &str) -> Vec<String> {
    let Some((before, inner)) = tree.split_once('{') else {
        return vec![tree.split(" as ").next().unwrap_or_default().trim().to_owned()];
    };
    let inner = inner.rsplit_once('}').map_or(inner, |(inner, _)| inner);
    let mut depth = 0;
    let parts = inner.split(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == ',' && depth == 0
    });
    let parts = parts.filter(|part| !part.trim().is_empty());
    parts.flat_map(|part| expand(&format!("{}{}", before.trim(), part.trim()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trees_of_imports_are_expanded() {
        assert_eq!(
            expand("crate::{\n    a::{b, c as d},\n    e,\n}"),
            ["crate::a::b", "crate::a::c", "crate::e"]
        );
    }
}
