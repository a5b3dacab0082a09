//! `pointsman top`: the routing monitor, a live view of a running process from its admin API.
//!
//! A thread polls `/v1/status` and `/metrics` and updates [`Monitor`], which makes the [`Model`] that [`Ui`] draws.
//! It only looks: it must never change anything in the process that it watches.

mod draw;
mod keys;
mod metrics;
mod model;
mod monitor;
#[cfg(test)]
mod sample;

use crate::{args::AdminArgs, error::Error, http::Server, screen::terminal};
use keys::Ui;
use model::Model;
use monitor::Monitor;
use std::{
    sync::mpsc::{Receiver, RecvTimeoutError, channel},
    thread,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, watch};

/// Time between two looks.
const AGAIN: Duration = Duration::from_secs(1);
/// Whoever does not answer within this time does not answer.
const ANSWER: Duration = Duration::from_secs(2);

/// Watches the process behind this admin API until the user has seen enough.
pub(crate) fn run(admin: &AdminArgs) -> Result<(), Error> {
    admin.endpoint()?;
    if !terminal::possible() {
        let why = "top needs a terminal (standard input and output, TERM not `dumb`); \
                   `pointsman status --watch` shows the same as text";
        return Err(Error::Failed(why.into()));
    }
    let server = Server::new(admin)?;
    let monitor = Monitor::new(server.address());
    let (models, seen) = watch::channel(monitor.model());
    let (stop, stopped) = channel();
    // Not waited for: it may be in the middle of a question, and holds nothing.
    thread::spawn(move || look(&server, monitor, &models, &stopped));
    let (commands, _nobody) = mpsc::channel(1);
    let shown = terminal::show(Ui::new(terminal::colour()), seen, commands);
    drop(stop);
    shown.map_err(|error| Error::Failed(format!("the terminal: {error}")))
}

fn look(server: &Server, mut monitor: Monitor, models: &watch::Sender<Model>, stopped: &Receiver<()>) {
    let began = Instant::now();
    loop {
        let asked = ask(server);
        // An older process has no such route.
        let closed = asked.is_ok().then(|| server.get_within("/v1/connections?state=closed", ANSWER));
        if let Some(Ok(closed)) = closed {
            monitor.update_closed(&closed);
        }
        monitor.update(asked, crate::status::now_ms(), began.elapsed());
        if models.send(monitor.model()).is_err() {
            return;
        }
        if stopped.recv_timeout(AGAIN) == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}

/// Status and metrics.
fn ask(server: &Server) -> Result<(String, String), String> {
    let get = |path| server.get_within(path, ANSWER).map_err(|error| error.to_string());
    Ok((get("/v1/status")?, get("/metrics")?))
}
