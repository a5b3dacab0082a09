//! What systemd hears of this process: that it serves, that the task that decides still answers, that it ends.
//!
//! Nothing is sent where `NOTIFY_SOCKET` is not set.

use pointsman_control::handle::Handle;
use sd_notify::NotifyState;
use std::process::ExitCode;
use tokio::time::interval;

/// Every port is open.
pub(crate) fn ready() {
    notify_manager(NotifyState::Ready);
}

/// The process ends in order.
pub(crate) fn stopping() {
    notify_manager(NotifyState::Stopping);
}

/// Feeds the watchdog of the unit (`WatchdogSec`), if it has one, for as long as the task that decides answers.
pub(crate) async fn feed_watchdog(handle: Handle) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    let mut meal = interval(limit / 3);
    loop {
        meal.tick().await;
        if handle.alive().await.is_err() {
            return;
        }
        notify_manager(NotifyState::Watchdog);
    }
}

/// How the process ends when its configuration file has faults, which no restart corrects. Its unit names the code in
/// `RestartPreventExitStatus`. It is systemd's own (`EXIT_CONFIG` of sysexits.h); elsewhere the process fails as any other.
pub(crate) fn misconfigured() -> ExitCode {
    if is_supervised() { ExitCode::from(78) } else { ExitCode::FAILURE }
}

/// Whether systemd has started this process.
pub(crate) fn is_supervised() -> bool {
    std::env::var_os("NOTIFY_SOCKET").is_some()
}

fn notify_manager(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!("systemd cannot be notified: {error}");
    }
}
