//! `pointsman demo`: a failover and a failback to watch, in one command.
//!
//! A 5-broker primary, a 3-broker secondary, Pointsman in front, two producers and a consumer group. In a terminal a live view
//! shows them, and keys break things. Without one, or asked to, the demo plays its story by itself: two brokers die (nothing may
//! happen), a third one dies (failover), all come back (failback). The verdict at the end comes from what the clients saw and
//! what the clusters' logs hold, not from Pointsman's own word.

mod encrypted;
mod fleet;
mod ground;
mod live;
mod mesh;
mod migrate;
mod players;
mod reader;
mod registry;
mod report;
mod scene;
mod script;
mod secure;
mod settings;
mod stage;
mod synchronous;
pub(crate) mod traffic;
mod view;

use crate::{args::DemoArgs as Options, signals::unless_signalled};
use report::Outcome;
use scene::Scene;
use stage::Stage;
use std::{io::Write, process::ExitCode, time::Duration};

/// What still blocks a thread holds the end up for so long at most.
const ENDS_WITHIN: Duration = Duration::from_secs(5);

impl Options {
    /// Is there a terminal for the view, and is it wanted?
    pub(crate) fn live(self) -> bool {
        !self.migrate && !self.synchronous && !self.headless && !self.json && view::possible()
    }
}

/// Runs the demo. The exit code is 0 only if the promises held.
pub(crate) fn run(options: Options) -> ExitCode {
    let live = options.live();
    let played = async {
        if options.migrate {
            return Box::pin(migrate::run(options.kafka, options.json)).await.map(Ended::Mesh);
        }
        if options.synchronous {
            return Box::pin(synchronous::run(options.kafka, options.json)).await.map(Ended::Mesh);
        }
        if options.mesh {
            return Box::pin(mesh::run(options)).await.map(Ended::Mesh);
        }
        if live { show(options).await.map(Ended::Left) } else { play(options).await.map(Ended::Judged) }
    };
    let outcome =
        tokio::runtime::Runtime::new().map_err(|e| format!("no runtime: {e}")).and_then(|runtime| {
            // What is on stage ends when it is dropped, and its files go with it.
            let outcome = runtime.block_on(unless_signalled(played));
            runtime.shutdown_timeout(ENDS_WITHIN);
            outcome
        });
    match outcome {
        Ok(Ended::Left(summary)) => {
            print_line(&summary);
            ExitCode::SUCCESS
        }
        Ok(Ended::Mesh(kept)) => ExitCode::from(u8::from(!kept)),
        Ok(Ended::Judged(outcome)) => finish(options, &outcome),
        Err(error) => {
            say(&format!("the demo could not be played: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// How a demo ended.
enum Ended {
    /// The user closed the view; the result.
    Left(String),
    /// The story was played to its end.
    Judged(Outcome),
    /// A demo of a mesh has printed its verdict; whether the promises held.
    Mesh(bool),
}

async fn show(options: Options) -> Result<String, String> {
    let stage = Stage::set(options, Scene::new(false, stage::PARTITIONS)).await?;
    live::show(stage).await
}

async fn play(options: Options) -> Result<Outcome, String> {
    let mut stage = Stage::set(options, Scene::new(true, stage::PARTITIONS)).await?;
    let observer = live::observe(&stage, drop);
    let outcome = match script::play(&stage).await {
        Ok(story) => {
            stage.stop_producing().await;
            script::judge(&stage, &story).await
        }
        Err(error) => Err(error),
    };
    observer.abort();
    stage.strike().await;
    outcome
}

/// The verdict goes to standard output; with `--json` the object goes there, and the verdict to standard error.
fn finish(options: Options, outcome: &Outcome) -> ExitCode {
    let verdict = if options.json { say } else { print_line };
    if options.json {
        print_line(&outcome.json());
    }
    verdict(&outcome.summary());
    match outcome.broken_promise() {
        None => ExitCode::SUCCESS,
        Some(promise) => {
            verdict(&format!("a promise was broken: {promise}"));
            ExitCode::FAILURE
        }
    }
}

/// Prints to standard output, which readers may close.
fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// The narration.
fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}
