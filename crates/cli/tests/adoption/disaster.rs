//! The steps of `disaster.md`.

use super::{Guide, PRIMARY, SECONDARY, Site, WRITERS, assert_sound};

/// The primary is destroyed while automatic failover is held. Its copy is complete, so that no record may be missing later.
pub(super) fn replace_primary(site: &mut Site, guide: &Guide) {
    site.until_copied();
    site.order(&format!("stop {WRITERS}"));
    site.order(&format!("await_copy {}", site.clusters[SECONDARY].bootstrap()));
    site.clusters[PRIMARY].kill(&[0]);
    guide.step("--force").run(site);
    assess(site, guide);
    site.order(&format!("start {} {WRITERS}", site.proxied(1)));
    assert_sound(site, &[]);
    site.set_failover(guide, "failback: manual");
    Guide::open("guide/adopting").step("failover resume").with(" --wait 15m", "").run(site);

    let primary = &mut site.clusters[PRIMARY];
    primary.replace().and_then(|()| primary.wait_ready()).expect("an empty cluster");
    for words in ["pointsman rights", "rights.sh primary", "kafka-configs.sh"] {
        guide.step(words).run(site);
    }
    guide.step("pointsman check").retry(site);
}

/// The primary takes records while its standby is down, then fails, and returns.
pub(super) fn fail_over_with_late_records(site: &mut Site, guide: &Guide) {
    // These groups can get those records only as late ones.
    site.order("stop audit shipping");
    site.order("advance");
    site.clusters[SECONDARY].kill(&[0]);
    site.order("advance");
    // The outcome of a commit in flight would be unknown.
    site.order("stop payments");
    site.order("advance");
    site.clusters[PRIMARY].kill(&[0]);
    site.restart(SECONDARY);
    assess(site, guide);
    site.order(&format!("start {} payments shipping", site.proxied(0)));
    site.order("await_writes");
    site.order(&format!("assert_denied {}", site.proxied(0)));
    Guide::open("guide/leaving").step("--dry-run").fails_with(site, "primary may have late records");
    site.restart(PRIMARY);
}

fn assess(site: &Site, guide: &Guide) {
    site.until("the secondary serves", |main| main["active"] == "secondary");
    for words in ["status", "pointsman replication", "failover reports"] {
        guide.step(words).exits(site, &[0, 1]);
    }
}

pub(super) fn switch_back(site: &Site, guide: &Guide) {
    site.until_copied();
    for words in ["verify", "readiness", "--to primary"] {
        guide.step(words).retry(site);
    }
    site.until("the primary serves", |main| main["active"] == "primary");
    assert_sound(site, &[]);
    site.until_copied();
}
