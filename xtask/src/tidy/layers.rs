//! The folders of `core` are layers: each imports only those below it.

use super::{Faults, File, imports::Imports};

const ROOT: &str = "crates/core/src/";

/// From the lowest to the highest. ARCHITECTURE.md says what each is for.
const LAYERS: [&str; 16] = [
    "limits",
    "support",
    "routes",
    "access",
    "config",
    "cluster",
    "failover",
    "traffic",
    "fleet",
    "log",
    "groups",
    "producers",
    "snapshot",
    "observe",
    "rules",
    "session",
];

pub(super) fn check(files: &[File]) -> Faults {
    let imports = Imports::of(ROOT, files);
    let height = |name: &String| LAYERS.iter().position(|layer| layer == name);
    let mut faults = Faults::new();
    for (module, others) in &imports.by_module {
        let (Some(folder), path) = (module.first(), imports.path(module)) else { continue };
        let Some(own) = height(folder) else {
            faults.push(format!("{path}: `{folder}` is no layer: see xtask/src/tidy/layers.rs"));
            continue;
        };
        let higher = others.iter().filter(|other| other.first().and_then(height) > Some(own));
        faults.extend(higher.map(|other| {
            format!("{path}: imports {}, which is in a higher layer: move that down", imports.path(other))
        }));
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::{super::file, *};

    fn faults(texts: &[(&str, &str)]) -> Faults {
        check(&texts.iter().map(|(name, text)| file(&format!("{ROOT}{name}"), text)).collect::<Vec<_>>())
    }

    #[test]
    fn a_folder_imports_only_lower_ones() {
        let session = ("session/mod.rs", "use crate::{Now, log::Span};\n");
        assert_eq!(faults(&[("lib.rs", ""), session, ("log/mod.rs", "")]), Faults::new());
        let found = faults(&[session, ("log/span.rs", "fn a() { crate::session::b() }\n")]);
        assert!(found.len() == 1 && found[0].contains("log/span.rs: imports"), "{found:?}");
    }

    #[test]
    fn a_new_folder_needs_its_place() {
        assert!(faults(&[("copier.rs", "")])[0].contains("`copier` is no layer"));
    }
}
