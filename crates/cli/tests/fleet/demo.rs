//! `pointsman demo --fleet`, played to its end.

use super::*;
use pointsman_testkit::{skip::skipped, tools};
use std::env;

#[test]
#[ignore = "needs etcd"]
fn the_demo_of_a_fleet_replaces_its_leader_and_loses_nothing() {
    let etcd = match tools::etcd() {
        Ok(etcd) => etcd,
        Err(why) => return skipped("the_demo_of_a_fleet_replaces_its_leader_and_loses_nothing", &why),
    };
    let path = env::var_os("PATH").unwrap_or_default();
    let unpacked = etcd.parent().filter(|_| etcd.is_absolute()).map(Path::to_owned);
    let path = env::join_paths(env::split_paths(&path).chain(unpacked)).expect("a PATH");

    let arguments = ["demo", "--fleet", "--headless", "--json"];
    let output = Command::new(BINARY).args(arguments).env("PATH", path).output().expect("it starts");

    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && printed.contains("leads the fleet"), "{printed}");
    let json: Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert_eq!(json["lost"], 0, "{json}");
}
