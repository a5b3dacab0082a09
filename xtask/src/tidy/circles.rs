//! Files must not import each other in a circle. A module and those below it may: that is how Rust modules are built.
//! The same holds for the top-level folders of `control`; those of `core` are layers.

use super::{
    Faults, File,
    imports::{Imports, Module},
};
use std::collections::{BTreeMap, BTreeSet};

/// Directories that are checked, each of which is the root of a crate.
const CRATES: [&str; 4] = [CONTROL, "crates/core/src/", "crates/net/src/", "crates/socket/src/"];

const CONTROL: &str = "crates/control/src/";

pub(super) fn check(files: &[File]) -> Faults {
    CRATES.iter().flat_map(|root| circles(root, files)).chain(folder_circles(CONTROL, files)).collect()
}

fn folder_circles(root: &str, files: &[File]) -> Faults {
    let all = Imports::of(root, files);
    let folders: BTreeMap<&Module, Module> =
        all.by_module.keys().map(|module| (module, module.iter().take(1).cloned().collect())).collect();
    let mut imports: BTreeMap<&Module, BTreeSet<&Module>> = BTreeMap::new();
    for (module, others) in &all.by_module {
        let own = &folders[module];
        let others = others.iter().map(|other| &folders[other]);
        imports.entry(own).or_default().extend(others.filter(|other| *other != own && !other.is_empty()));
    }
    let in_circle = imports.keys().copied().filter(|folder| reach(folder, &imports).contains(*folder));
    let names = Vec::from_iter(in_circle.map(|folder| folder.concat())).join(", ");
    if names.is_empty() {
        return Faults::new();
    }
    vec![format!("{root}: {names} import each other in a circle: move what they share to the lower one")]
}

fn circles(root: &str, files: &[File]) -> Faults {
    let all = Imports::of(root, files);
    let is_related = |a: &Module, b: &Module| a.starts_with(b) || b.starts_with(a);
    let imports: BTreeMap<&Module, BTreeSet<&Module>> = all
        .by_module
        .iter()
        .map(|(module, others)| (module, others.iter().filter(|other| !is_related(module, other)).collect()))
        .collect();
    let reached: BTreeMap<&Module, BTreeSet<&Module>> =
        imports.keys().map(|module| (*module, reach(module, &imports))).collect();
    let mut faults = Faults::new();
    let mut known = BTreeSet::new();
    for (module, others) in &reached {
        let circle: Vec<_> = others.iter().filter(|other| reached[**other].contains(module)).collect();
        if circle.len() > 1 && known.insert(circle.clone()) {
            let names: Vec<&str> = circle.iter().map(|module| all.path(module)).collect();
            let remedy = "move what they share to a file of its own";
            faults.push(format!("{}: files import each other in a circle: {remedy}", names.join(", ")));
        }
    }
    faults
}

/// Everything that is imported directly or by an import.
fn reach<'a>(from: &'a Module, imports: &BTreeMap<&'a Module, BTreeSet<&'a Module>>) -> BTreeSet<&'a Module> {
    let (mut reached, mut next) = (BTreeSet::new(), vec![from]);
    while let Some(module) = next.pop() {
        next.extend(imports[module].iter().filter(|other| reached.insert(**other)));
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::{super::file, *};

    fn faults(texts: &[(&str, &str)]) -> usize {
        let files: Vec<File> =
            texts.iter().map(|(name, text)| file(&format!("crates/net/src/{name}"), text)).collect();
        check(&files).len()
    }

    #[test]
    fn siblings_must_not_import_each_other_in_a_circle() {
        let [a, b] = [("a.rs", "use crate::b::{self, B};\n"), ("b.rs", "use crate::{c::C};\n")];
        assert_eq!(faults(&[a, b, ("c.rs", "//! Uses nothing.\n")]), 0);
        assert_eq!(faults(&[a, b, ("c.rs", "fn c() { super::a::a() }\n")]), 1);
        assert_eq!(faults(&[a, b, ("c.rs", "#[cfg(test)]\nmod tests {\n    use super::a;\n}\n")]), 0);
    }

    #[test]
    fn folders_must_not_import_each_other_through_different_files() {
        let faults = |last: &str| {
            let texts =
                [("a/x.rs", "use crate::b::x::X;\n"), ("a/y.rs", ""), ("b/x.rs", ""), ("b/y.rs", last)];
            check(&texts.map(|(name, text)| file(&format!("{CONTROL}{name}"), text))).len()
        };
        assert_eq!(["use super::x::X;\n", "use crate::a::y::Y;\n"].map(faults), [0, 1]);
    }

    #[test]
    fn a_module_and_those_below_it_may_import_each_other() {
        let parent = ("a/mod.rs", "mod b;\nmod c;\npub use b::B;\n");
        assert_eq!(faults(&[parent, ("a/b.rs", "use super::A;\n")]), 0);
        // Through the re-export `c` imports `b`.
        assert_eq!(faults(&[parent, ("a/b.rs", "use super::c::C;\n"), ("a/c.rs", "use crate::a::B;\n")]), 1);
    }
}
