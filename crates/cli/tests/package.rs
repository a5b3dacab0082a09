//! The Debian package in a copy of this machine's system: it installs, starts, keeps its state over an upgrade, and goes. Skipped where
//! no such copy can be made: that needs root, overlayfs and dpkg.

use crate::support::{BINARY, Scratch, files::root, ground::LIMIT};
use pointsman_testkit::{
    overlay::{self, Ended},
    process::run,
    skip::skipped,
};
use std::{fs, path::Path, process::Command};

const SCRIPT: &str = include_str!("package/script.sh");
const SYSTEMD: &str = include_str!("package/systemd.sh");
/// The script opens the ports of the clusters. The demo takes ports from 9092 on.
const CONFIG: &str = "
clusters:
  a: { bootstrap_servers: ['127.0.0.1:19092'], health: { probe: tcp } }
  b: { bootstrap_servers: ['127.0.0.1:19093'], health: { probe: tcp } }
virtual_clusters:
  main: { mode: passthrough, listen: 127.0.0.1:7092, chain: [a, b] }
";

/// The package as `cargo xtask deb` makes it, with this version in place of the project's.
fn package(scratch: &Path, name: &str, version: &str) {
    let mut xtask = Command::new(env!("CARGO"));
    let args = ["run", "--quiet", "--package", "xtask", "--", "deb", BINARY, "--version", version];
    xtask.current_dir(root()).args(args).env("DPKG_DEB_COMPRESSOR_TYPE", "none");
    let made = run("cargo xtask deb", &mut xtask).unwrap_or_else(|e| panic!("{e}"));
    fs::copy(made.trim(), scratch.join(name)).expect("a package");
    fs::remove_file(made.trim()).expect("a package");
}

#[test]
#[ignore = "needs dpkg and root"]
fn the_debian_package_installs_starts_keeps_its_state_and_goes() {
    let test = "the_debian_package_installs_starts_keeps_its_state_and_goes";
    if let Err(why) = run("dpkg-deb", Command::new("dpkg-deb").arg("--version")) {
        return skipped(test, &why);
    }
    let scratch = Scratch::new();
    package(&scratch.0, "old.deb", "0.0.1");
    package(&scratch.0, "new.deb", "0.0.2");
    let checkout = fs::canonicalize(root()).expect("a directory").display().to_string();
    for (name, text) in [("pointsman.yaml", CONFIG), ("systemd.sh", SYSTEMD), ("checkout", &checkout)] {
        fs::write(scratch.0.join(name), text).expect("a writable directory");
    }
    match overlay::run(&scratch.0, SCRIPT, LIMIT * 2).unwrap_or_else(|e| panic!("{e}")) {
        Ended::Ran(good, output) => assert!(good, "{output}"),
        Ended::Impossible(why) => skipped(test, &format!("no copy of the system can be made: {why}")),
    }
}

#[test]
fn the_product_has_no_test_kit_and_only_the_demo_needs_the_sandbox() {
    let mut tree = Command::new(env!("CARGO"));
    tree.current_dir(root()).args([
        "tree",
        "--offline",
        "--package",
        "pointsman",
        "--edges",
        "normal",
        "--prefix",
        "none",
    ]);
    let full = run("cargo tree", &mut tree).expect("the dependencies");
    let lean = run("cargo tree", tree.arg("--no-default-features")).expect("the dependencies");
    assert!(!full.contains("pointsman-testkit"), "{full}");
    assert!(full.contains("pointsman-sandbox") && !lean.contains("pointsman-sandbox"), "{lean}");
}
