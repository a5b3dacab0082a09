//! The product's messages match their snapshot. `UPDATE_SNAPSHOTS=1` writes it, as `cargo xtask messages` does.

use std::{env, process::Command};

#[test]
fn messages_match_their_snapshot() {
    let updates = env::var_os("UPDATE_SNAPSHOTS").is_some_and(|value| value == "1");
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    let output = xtask.arg("messages").args((!updates).then_some("--check")).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
