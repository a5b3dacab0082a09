//! `process_*`: the standard metrics of Prometheus clients. Without `/proc` they are left out.

use super::{Input, count, number, text::Page};
use rustix::{
    process::{Resource, getrlimit},
    time::{ClockId, clock_gettime},
};
use std::{
    fs,
    sync::OnceLock,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

pub(super) fn cpu(_: &Input<'_>, page: &mut Page) {
    let spent = clock_gettime(ClockId::ProcessCPUTime);
    let (seconds, nanos) = (u64::try_from(spent.tv_sec), u32::try_from(spent.tv_nsec));
    if let (Ok(seconds), Ok(nanos)) = (seconds, nanos) {
        page.sample(&[], Duration::new(seconds, nanos).as_secs_f64());
    }
}

pub(super) fn open_files(_: &Input<'_>, page: &mut Page) {
    const FILES: &str = "/proc/self/fd";
    // Since Linux 6.2 the size of this directory is the number of descriptors. Listing a million of them takes long.
    let size = fs::metadata(FILES).map_or(0, |about| about.len());
    if size > 0 {
        page.sample(&[], number(size));
    } else if let Ok(files) = fs::read_dir(FILES) {
        page.sample(&[], count(files.count()));
    }
}

pub(super) fn most_files(_: &Input<'_>, page: &mut Page) {
    if let Some(most) = getrlimit(Resource::Nofile).current {
        page.sample(&[], number(most));
    }
}

pub(super) fn resident(_: &Input<'_>, page: &mut Page) {
    if let Some(bytes) = pointsman_socket::resident_memory() {
        page.sample(&[], number(bytes));
    }
}

pub(super) fn started(input: &Input<'_>, page: &mut Page) {
    static STARTED: OnceLock<f64> = OnceLock::new();
    // The value must not change between scrapes. Otherwise the process would seem to restart.
    let started = STARTED.get_or_init(|| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        now.as_secs_f64() - input.status.uptime_s
    });
    page.sample(&[], *started);
}
