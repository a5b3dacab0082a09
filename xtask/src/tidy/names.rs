//! File names: a file in the folder of one feature is named after its job, not after another feature.
//!
//! Folders that serve all features, such as `config/` and `prometheus/`, may have a file for each.

use super::{File, is_test_file};

const ROOTS: [&str; 2] = ["crates/core/src/", "crates/control/src/"];

/// The features that meet all others, by the beginnings of their names.
const CROSS_CUTTING: [&str; 5] = ["fleet", "mesh", "migrat", "one_log", "traffic"];

/// The folders of the other features.
const FOLDERS: [&str; 7] =
    ["access", "chain_logs", "failover", "groups", "producers", "reset", "switch_points"];

pub(super) fn check(File { path, .. }: &File) -> Option<String> {
    let inner = ROOTS.iter().find_map(|root| path.strip_prefix(root))?;
    if is_test_file(path) {
        return None;
    }
    let feature = |name: &str| CROSS_CUTTING.iter().find(|start| name.starts_with(**start));
    let mut names = inner.strip_suffix(".rs")?.split('/');
    let first = names.find(|name| FOLDERS.contains(name) || feature(name).is_some())?;
    let second = names.find(|name| feature(name).is_some() && feature(name) != feature(first))?;
    Some(format!("{path}: `{second}` in `{first}` names a pair of features: name it after its job"))
}

#[cfg(test)]
mod tests {
    use super::{super::file, *};

    #[test]
    fn only_a_feature_in_the_folder_of_another_is_a_fault() {
        let is_fault = |path: &str| check(&file(&format!("crates/core/src/{path}.rs"), "")).is_some();
        for path in ["groups/members/fleet", "groups/mesh/mod", "rules/mesh/migrated_settings"] {
            assert!(is_fault(path), "{path}");
        }
        for path in ["config/fleet", "groups/members/sharing", "log/migration/migrate", "rules/mesh/groups"] {
            assert!(!is_fault(path), "{path}");
        }
    }
}
