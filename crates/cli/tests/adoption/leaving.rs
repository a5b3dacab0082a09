//! The steps of `leaving.md`. Each step of `pointsman leave` is repeated once.

use super::{Guide, LIMIT, PRIMARY, Site, WRITERS, assert_sound};

/// Gives the active cluster its users and ACLs. Returns the report of the dry run.
pub(super) fn prepare(site: &Site, guide: &Guide, active: usize) -> String {
    let broker = if active == PRIMARY { "kafka-a0" } else { "kafka-b0" };
    assert!(guide.step("failover hold").run(site).contains("needs copy"));
    guide.step("acls export").with("kafka-b0", broker).run(site);
    for user in ["billing", "eve"] {
        guide.step("--add-config").with("kafka-b0", broker).with("billing", user).run(site);
    }
    assert_sound(site, &[active]);
    guide.step("--group").with("billing", "audit").fails_with(site, "blocked");
    guide.step("--group").fails_with(site, "running");
    guide.step("--clean").fails_with(site, "stop it first");
    guide.step("--dry-run").exits(site, &[1])
}

/// Each is the beginning of a row.
pub(super) fn assert_rows(report: &str, expected: &[&str]) {
    let rows = Vec::from_iter(report.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")));
    for expected in expected {
        assert!(rows.iter().any(|row| row.starts_with(expected)), "no row {expected:?} in\n{report}");
    }
}

/// Cleans topics while their groups are behind, and moves their applications. All others keep running.
pub(super) fn clean(site: &Site, guide: &Guide, active: usize, (topics, groups): (&str, &str)) {
    site.order(&format!("stop {groups}"));
    site.order("advance");
    site.order(&format!("stop {topics}"));
    for topic in topics.split(' ') {
        guide.step("--clean").with("payments", topic).run_twice(site);
    }
    groups.split(' ').for_each(|group| move_group(site, guide, active, group));
    site.order(&format!("start {} {topics}", site.direct(active)));
}

pub(super) fn move_group(site: &Site, guide: &Guide, active: usize, group: &str) {
    guide.step("--group").with("billing", group).run_twice(site);
    site.order(&format!("start {} {group}", site.direct(active)));
    assert_sound(site, &[active]);
}

/// Removes Pointsman, and judges what applications have got and what a new one gets.
pub(super) fn finish(site: &mut Site, guide: &Guide, active: usize) {
    guide.step("--dry-run").run(site);
    guide.step("pointsman clients").run(site);
    while let Some(mut instance) = site.instances.pop() {
        guide.step("--yes").fails_with(site, "must be stopped");
        instance.process.terminate();
        instance.process.wait_exit(LIMIT).expect("the instance ends");
    }
    guide.step("leave finish").fails_with(site, "nothing was removed: confirm");
    guide.step("--yes").run_twice(site);
    for cluster in &site.clusters {
        site.order(&format!("assert_no_remains {}", cluster.bootstrap()));
    }
    assert!(guide.step("--revoke").run(site).contains("secondary: the rights are revoked"));
    let (_, printed) = site.shell("pointsman check -c pointsman.yaml --live");
    assert!(printed.contains("its user may not Describe the cluster"), "{printed}");
    guide.step("--delete-config").run(site);
    assert_sound(site, &[active]);
    site.order(&format!("stop {WRITERS}"));
    site.order(&format!("judge {}", site.direct(active)));
}
