//! In `control/src/reconcile/`, a part does not import the reconciler, and neither imports what observes them.

use super::{Faults, File, imports::Imports};

const ROOT: &str = "crates/control/src/";

#[derive(PartialEq, PartialOrd)]
enum Role {
    Part,
    Reconciler,
    Observer,
}

pub(super) fn check(files: &[File]) -> Faults {
    let imports = Imports::of(ROOT, files);
    let mut faults = Faults::new();
    for (module, others) in &imports.by_module {
        // `reconcile/mod.rs` starts all of them.
        if module.len() < 2 || module[0] != "reconcile" {
            continue;
        }
        for other in others.iter().filter(|other| role(other) > role(module)) {
            let (path, other) = (imports.path(module), imports.path(other));
            faults.push(format!("{path}: imports {other}: return an effect, or let an observer read this"));
        }
    }
    faults
}

fn role(module: &[String]) -> Role {
    let names: Vec<&str> = module.iter().map(String::as_str).collect();
    match names.as_slice() {
        ["console" | "readiness", ..] | ["reconcile", "observers" | "run", ..] => Role::Observer,
        ["reconcile", "reconciler", ..] => Role::Reconciler,
        _ => Role::Part,
    }
}

#[cfg(test)]
mod tests {
    use super::{super::file, *};

    fn is_fault(from: &str, to: &str) -> bool {
        let import = format!("use crate::{}::A;\n", to.replace('/', "::"));
        !check(&[file(&format!("{ROOT}{from}.rs"), &import), file(&format!("{ROOT}{to}.rs"), "")]).is_empty()
    }

    #[test]
    fn imports_lead_from_observers_over_the_reconciler_to_its_parts() {
        assert!(is_fault("reconcile/chain", "reconcile/reconciler"));
        assert!(is_fault("reconcile/reconciler/round", "readiness/round"));
        assert!(!is_fault("reconcile/reconciler", "reconcile/chain"));
        assert!(!is_fault("reconcile/observers/status", "readiness/round"));
    }
}
