//! A fleet under test, with a load balancer and an operator.

#[cfg(feature = "drills")]
mod balancer;
#[cfg(feature = "drills")]
pub(crate) mod clocks;
#[cfg(feature = "drills")]
mod haproxy;

#[cfg(feature = "drills")]
pub use balancer::Balancer;
#[cfg(feature = "drills")]
pub use haproxy::{haproxy, haproxy_in};
pub use pointsman_sandbox::local::fleet::*;

use crate::process::wait_for;
use std::{net::SocketAddr, path::Path, time::Duration};

const LIMIT: Duration = Duration::from_secs(120);

/// Makes a cluster active as an operator does during faults: asks these instances in turn until one says that it is.
pub fn switch(binary: &Path, admins: &[SocketAddr], to: &str) -> Result<(), String> {
    switch_with(binary, admins, to, &[])
}

/// As [`switch`], with further options.
pub fn switch_with(binary: &Path, admins: &[SocketAddr], to: &str, options: &[&str]) -> Result<(), String> {
    let mut admins = admins.iter().cycle();
    wait_for(LIMIT, || {
        match crate::pointsman::switch(binary, *admins.next().ok_or("no instance")?, to, options) {
            Err(why) if !why.contains("is active already") => {
                std::thread::sleep(Duration::from_millis(200));
                Err(why)
            }
            _ => Ok(()),
        }
    })
}

/// Ends an instance. Returns a line if its log fails a drill.
pub fn kill_and_check(instance: &mut Instance) -> Option<String> {
    instance.process.kill();
    let mut lines = instance.bad_responses.take();
    lines.extend(instance.log().lines().filter(|line| line.contains("panicked")).map(str::to_owned));
    lines.first().map(|first| format!("bad responses and panics in the log: {}; {first}", lines.len()))
}
