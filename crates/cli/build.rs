//! The version that `pointsman --version` prints: with the commit where that can be known, in builds for release.
//!
//! A debug build has none: it would be linked anew after every commit.

use std::{env, fs, path::Path};

/// Git puts the commit here when it makes an archive (`export-subst` in `.gitattributes`).
const ARCHIVED: &str = "$Format:%H$";
/// Digits of a commit that are shown.
const SHOWN: usize = 10;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=POINTSMAN_COMMIT");
    let version = env::var("CARGO_PKG_VERSION").unwrap_or_default();
    let root = Path::new(&env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default()).join("../..");
    let commit = match env::var("PROFILE").as_deref() {
        Ok("release") => env::var("POINTSMAN_COMMIT").ok().or_else(|| commit(ARCHIVED, &root)),
        _ => None,
    };
    let commit = commit
        .map_or(String::new(), |commit| format!(" ({})", commit.chars().take(SHOWN).collect::<String>()));
    println!("cargo::rustc-env=POINTSMAN_VERSION={version}{commit}");
}

/// The commit of an archive, or of the repository in this directory. Git itself need not be installed.
pub(crate) fn commit(archived: &str, root: &Path) -> Option<String> {
    if !archived.starts_with('$') {
        return Some(archived.to_owned());
    }
    let git = root.join(".git");
    // In a further work tree it is a file that says where the directory is.
    let git = match fs::read_to_string(&git) {
        Ok(link) => root.join(link.trim().strip_prefix("gitdir: ")?),
        Err(_) => git,
    };
    let head = read(&git.join("HEAD"))?;
    let Some(name) = head.strip_prefix("ref: ") else { return Some(head) };
    let common = read(&git.join("commondir")).map_or(git.clone(), |common| git.join(common));
    read(&common.join(name)).or_else(|| {
        let packed = read(&common.join("packed-refs"))?;
        packed.lines().find_map(|line| line.strip_suffix(name)?.strip_suffix(' ').map(str::to_owned))
    })
}

/// A file of Git's, which the build depends on from now on.
fn read(path: &Path) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    println!("cargo::rerun-if-changed={}", path.display());
    Some(text.trim().to_owned())
}
