//! The measurements: how long a producer behind HAProxy gets no acknowledgement. A missed aim is reported, and fails nothing.

use super::stage::{self, BALANCED, Spec, Stage};
use crate::{etcd::Etcd, process::load_average};
use std::{thread::sleep, time::Duration};

const SILENCE_AIM: Duration = Duration::from_secs(2);
const RATIO_AIM: f64 = 1.3;
/// Longer than a lease, and than a request to each member.
const OUTAGE: Duration = Duration::from_secs(5);
/// Longer than `failover.hold`, and than a new leader waits before it decides.
const REST: Duration = Duration::from_secs(3);

type Fault = fn(&mut Stage<'_>, bool) -> Result<Duration, String>;
/// The sorted silences with killed and with hanging servers.
type Silences = [Vec<Duration>; 2];

/// Returns a table.
pub(super) fn measure(spec: Spec<'_>, runs: usize) -> Result<String, String> {
    let single = silences(Spec { is_fleet: false, ..spec }, runs, fail_over)?;
    let (fleet, etcd) = (silences(spec, runs, fail_over)?, silences(spec, runs, lose_etcd)?);
    let mut table = format!(
        "runs: {runs}, load average {:.1}\n\n| silence | median | worst | aim |\n| --- | --- | --- | --- |\n",
        load_average()
    );
    let word = |is_reached| if is_reached { "reached" } else { "missed" };
    for (at, how) in ["is killed", "hangs"].into_iter().enumerate() {
        let ratio = fleet[at][runs / 2].div_duration_f64(single[at][runs / 2]);
        for (what, times, aim) in [
            (
                "etcd",
                &etcd[at],
                format!("at most {SILENCE_AIM:?}: {}", word(etcd[at][runs - 1] <= SILENCE_AIM)),
            ),
            ("one instance, the cluster", &single[at], String::new()),
            (
                "fleet, the cluster",
                &fleet[at],
                format!("{ratio:.2} ×, at most {RATIO_AIM}: {}", word(ratio <= RATIO_AIM)),
            ),
        ] {
            table += &format!(
                "| {what} {how} | {} ms | {} ms | {aim} |\n",
                times[runs / 2].as_millis(),
                times[runs - 1].as_millis()
            );
        }
    }
    Ok(table)
}

fn silences(spec: Spec<'_>, runs: usize, fault: Fault) -> Result<Silences, String> {
    let mut all = Silences::default();
    stage::with(spec, |stage| {
        for (times, hangs) in all.iter_mut().zip([false, true]) {
            for _ in 0..runs {
                sleep(REST);
                times.push(fault(stage, hangs)?);
            }
            times.sort_unstable();
        }
        Ok(())
    })?;
    Ok(all)
}

/// The silence includes the return of etcd.
fn lose_etcd(stage: &mut Stage<'_>, hangs: bool) -> Result<Duration, String> {
    let since = stage.witnesses[0].now();
    stage.etcd.iter_mut().for_each(if hangs { Etcd::pause } else { Etcd::kill });
    sleep(OUTAGE);
    stage.wait_served(BALANCED).map_err(|why| format!("traffic has stopped without etcd: {why}"))?;
    stage.etcd.iter_mut().for_each(Etcd::resume);
    stage.start_etcd()?;
    stage.wait_settled()?;
    Ok(stage.witnesses[0].silence(BALANCED, since))
}

fn fail_over(stage: &mut Stage<'_>, hangs: bool) -> Result<Duration, String> {
    let active = stage.active(0)?;
    let (cluster, since) = (&stage.clusters[usize::from(active)], stage.witnesses[0].now());
    if hangs {
        cluster.pause(0);
    } else {
        cluster.kill(0);
    }
    // The broker may still answer the first record.
    stage.wait_served(BALANCED).and_then(|()| stage.wait_served(BALANCED))?;
    let silence = stage.witnesses[0].silence(BALANCED, since);
    if stage.active(0)? == active {
        return Err("a lost cluster is still active".into());
    }
    cluster.kill(0);
    stage.runtime.block_on(cluster.restart(0)).map_err(|e| e.to_string())?;
    stage.outages.push(since..stage.witnesses[0].now());
    stage.wait_settled().map(|()| silence)
}
