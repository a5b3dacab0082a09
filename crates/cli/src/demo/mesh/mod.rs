//! `pointsman demo --mesh`: three clusters behind one port. Each topic has a producer and a consumer group, and one chain fails over alone.

mod script;
mod stage;
mod traffic;
mod view;

use super::{Options, print_line, say};
use stage::Stage;

/// Returns whether the promises held.
pub(super) async fn run(options: Options) -> Result<bool, String> {
    let mut stage = Stage::start(options.kafka).await?;
    let kept = if options.live() {
        view::show(&stage).await.map(|()| true)
    } else {
        play(&mut stage, options).await
    };
    stage.stop().await;
    kept
}

async fn play(stage: &mut Stage, options: Options) -> Result<bool, String> {
    let verdict = script::play(stage).await?;
    if options.json {
        print_line(&verdict.json.to_string());
    }
    let print = if options.json { say } else { print_line };
    verdict.lines.iter().for_each(|line| print(line));
    Ok(verdict.kept)
}
