//! Counts the system calls of a workload. Most of a large request's cost lies in the kernel, where no count of instructions sees it.

use std::fs;
use std::process::{Command, Stdio};

use super::{Axis, Options, START_LIMIT, Stage, Workload, load};
use crate::bench::STOP_LIMIT;
use crate::process::{Process, run_dir, wait_for};
use crate::proxies;

/// Those of all threads for 1,000 records of the workload `produce`. Tracing makes Pointsman the limit, so a request always waits for it.
///
/// # Errors
/// Wrong arguments, or a measurement that failed.
pub fn system_calls_of_produce(args: &[String]) -> Result<i64, String> {
    let options = Options::parse(args)?;
    let stage = Stage::new(&options)?;
    let (proxy, target) = stage.start(Axis::Clusters, 1)?;
    let (pid, file) = (proxy.pid(), run_dir().join("system-calls.txt"));
    let mut strace = Command::new(proxies::strace()?);
    strace.args(["-q", "-f", "-c", "-U", "calls,name", "-p", &pid.to_string(), "-o"]).arg(&file);
    let mut tracer = Process::spawn("strace", strace.stdin(Stdio::null()))?;
    wait_for(START_LIMIT, || are_all_traced(pid))?;

    load::run(Workload::Produce, &target)?;

    tracer.interrupt();
    tracer.wait_exit(STOP_LIMIT)?;
    let table = fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
    let total = table.lines().find_map(|line| line.strip_suffix(" total")?.trim().parse::<i64>().ok());
    let calls = total.ok_or_else(|| format!("strace has no total: {table}"))?;
    (1_000 * calls).checked_div(stage.clusters[0].produced()).ok_or_else(|| "no record was written".into())
}

fn are_all_traced(pid: u32) -> Result<(), String> {
    let is_free = |status: String| status.lines().any(|line| line == "TracerPid:\t0");
    match crate::bench::proc::threads(pid, "status").any(is_free) {
        true => Err(format!("strace has not attached to all threads of process {pid}")),
        false => Ok(()),
    }
}
