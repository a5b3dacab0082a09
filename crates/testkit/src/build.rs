//! The binary under test, built from this workspace.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use crate::process::run;

/// The value of `--binary`. It is made absolute, because proxies are started in directories of their own. A bare name is looked up in `PATH`.
pub(crate) fn given(path: &str) -> PathBuf {
    std::path::absolute(path)
        .ok()
        .filter(|file| path.contains('/') || file.is_file())
        .unwrap_or_else(|| path.into())
}

/// Builds Pointsman as it is shipped, without a profile of its use, and says where it is. All callers get the result of one build.
pub fn pointsman() -> Result<PathBuf, String> {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    BUILT.get_or_init(|| build(&["--profile", "dist"])).clone()
}

/// Builds Pointsman for tests, with its assertions, and says where it is.
#[cfg(feature = "drills")]
pub(crate) fn debug() -> Result<PathBuf, String> {
    build(&[])
}

/// Builds a Pointsman whose mechanisms can be switched off, in a directory of its own, so that nobody takes it for the other.
#[cfg(feature = "drills")]
pub(crate) fn broken() -> Result<PathBuf, String> {
    build(&["--package", "pointsman", "--features", "broken", "--target-dir", "target/broken"])
}

fn build(profile: &[&str]) -> Result<PathBuf, String> {
    let mut cargo = Command::new("cargo");
    // `cargo run` has set these for the testkit. The build script of AWS-LC watches them, so they would cause a rebuild of nearly everything.
    let is_own = |name: &str| name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_PKG_");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_own)) {
        cargo.env_remove(name);
    }
    cargo.args(["build", "--bin", "pointsman", "--message-format", "json-render-diagnostics"]).args(profile);
    let messages = run("cargo build --bin pointsman", &mut cargo)?;
    let mut executables = messages.lines().filter_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    });
    executables.next_back().ok_or_else(|| "cargo built no binary".to_owned())
}

#[cfg(test)]
mod tests {
    use super::given;

    #[test]
    fn a_relative_path_is_that_of_the_caller() {
        assert_eq!(
            given("target/pgo/pointsman"),
            std::env::current_dir().unwrap().join("target/pgo/pointsman")
        );
        assert_eq!(given("envoy").to_str(), Some("envoy"));
    }
}
