//! `pointsman top`: the routing monitor, a live view of a running process from its admin API.
//!
//! A thread polls `/v1/status` and `/metrics` and updates [`Monitor`], which makes the [`Model`] that [`Ui`] draws. Another one
//! polls `/v1/rates` of a fleet, which waits for instances that do not answer.
//! It only looks: it must never change anything in the process that it watches.

mod draw;
mod fleet;
mod keys;
mod metrics;
mod model;
mod monitor;

use crate::{args::AdminArgs, error::Error, http::Server, screen::terminal};
use keys::Ui;
use model::Model;
use monitor::Monitor;
use std::{
    sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    thread,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, watch};

/// Time between two looks.
const AGAIN: Duration = Duration::from_secs(1);
/// Whoever does not answer within this time does not answer.
const ANSWER: Duration = Duration::from_secs(2);
/// Longer than an instance waits for the others.
const FLEET_ANSWER: Duration = Duration::from_secs(10);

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
    let (began, mut of_fleet) = (Instant::now(), None::<Receiver<Option<String>>>);
    loop {
        if of_fleet.is_none() && monitor.is_fleet() {
            let ((answers, receiver), server) = (channel(), server.clone());
            thread::spawn(move || look_at_fleet(&server, &answers));
            of_fleet = Some(receiver);
        }
        let asked = ask(server);
        if let Some(answer) = of_fleet.as_ref().and_then(|answers| answers.try_iter().last()) {
            monitor.update_fleet(answer.as_deref());
        }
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

/// Sends each answer, or `None` for a failed request, until nobody takes them.
fn look_at_fleet(server: &Server, answers: &Sender<Option<String>>) {
    while answers.send(server.get_within("/v1/rates", FLEET_ANSWER).ok()).is_ok() {
        thread::sleep(AGAIN);
    }
}

/// Status and metrics.
fn ask(server: &Server) -> Result<(String, String), String> {
    let get = |path| server.get_within(path, ANSWER).map_err(|error| error.to_string());
    Ok((get("/v1/status")?, get("/metrics")?))
}

#[cfg(test)]
mod sample;
