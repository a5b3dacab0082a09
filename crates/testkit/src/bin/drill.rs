//! The drills on real Kafka; `cargo xtask drill` starts them.

use std::process::ExitCode;

use pointsman_testkit::{drill::list, help};

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if help::answered(&args, &list::usage(&args)) {
        return ExitCode::SUCCESS;
    }
    match list::prepare(&args).and_then(|run| run()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("drill: {message}");
            ExitCode::FAILURE
        }
    }
}
