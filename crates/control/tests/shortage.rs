//! A process without free descriptors leaves no cluster. Alone in its process: the limit is the process's.

mod support;

use pointsman_core::{config::ProbeKind, snapshot::Snapshot};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{fs::File, os::fd::AsRawFd};
use support::{Brokers, Control, config, ms};
use tokio::time::timeout;

#[tokio::test]
async fn a_process_without_descriptors_does_not_leave_a_healthy_cluster() {
    // given two healthy clusters whose probes need a new connection each time
    let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
    let mut config = config(&primary, &secondary);
    config.clusters.iter_mut().for_each(|c| c.health.probe = ProbeKind::Tcp);
    let mut control = Control::start(config).await;
    control.until_active("primary").await;
    control.until_brokers(0, "healthy", 3).await;
    control.until_brokers(1, "healthy", 3).await;
    // when no descriptor is left for ten times as long as a dead broker needs to be noticed
    let next = File::open("/dev/null").expect("a descriptor").as_raw_fd();
    let before = getrlimit(Resource::Nofile);
    let none = Rlimit { current: Some(u64::try_from(next).expect("a number")), ..before };
    setrlimit(Resource::Nofile, none).expect("a lower limit");
    // Not the generation: it also grows when the API versions of a cluster arrive late.
    let term = |s: &Snapshot| s.virtual_clusters[0].home().active.as_ref().map(|active| active.since);
    let first = term(&control.snapshots.borrow());
    let changed = timeout(ms(2_000), control.snapshots.wait_for(|s| term(s) != first)).await.is_ok();
    let status = control.status().await;
    setrlimit(Resource::Nofile, before).expect("the limit of before");
    // then
    assert!(!changed, "a switch: {status:#?}");
    assert!(status.clusters.iter().flat_map(|c| &c.brokers).all(|b| b.state == "healthy"), "{status:#?}");
    control.stop().await;
}
