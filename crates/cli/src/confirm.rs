//! Questions before a command changes records or offsets.

use crate::error::Error;
use std::io::{self, IsTerminal};

/// Whether somebody can answer a question.
pub(crate) fn can_answer() -> bool {
    io::stdin().is_terminal()
}

/// Whether they also see all output. A script that takes the result of a command is not asked.
pub(crate) fn is_attended() -> bool {
    can_answer() && io::stdout().is_terminal() && io::stderr().is_terminal()
}

/// False without a terminal.
pub(crate) fn is_confirmed(action: &str) -> bool {
    can_answer() && {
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
