//! Questions before a command changes records or offsets.

use crate::error::Error;
use std::io::{self, IsTerminal};

/// Whether somebody can read a question and answer it. A script is never asked.
pub(crate) fn is_attended() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// False without a terminal.
pub(crate) fn is_confirmed(action: &str) -> bool {
    io::stdin().is_terminal() && {
        eprint!("Type yes to {action}: ");
        io::stdin().lines().next().is_some_and(|line| line.is_ok_and(|line| line.trim() == "yes"))
    }
}

/// Shows what a command will do, and fails unless that is confirmed.
pub(crate) fn ask(plan: &str, action: &str) -> Result<(), Error> {
    eprintln!("{plan}");
    if is_confirmed(action) { Ok(()) } else { Err(Error::Failed("nothing was changed".into())) }
}

/// Says at a terminal what an interruption would leave.
pub(crate) fn note(words: &str) {
    if io::stderr().is_terminal() {
        eprintln!("{words}");
    }
}
