//! The process with all applications. `applications.py` has the orders, and judges what readers get.

use crate::support::files::root;
use pointsman_testkit::{
    clients::{ClientKind, install},
    process::Process,
};
use std::{
    cell::RefCell,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{ChildStdin, ChildStdout, Command, Stdio},
};

pub(super) struct Applications {
    pipes: RefCell<(ChildStdin, BufReader<ChildStdout>)>,
    _process: Process,
}

impl Applications {
    pub(super) fn start(directory: &Path) -> Result<Self, String> {
        let mut python = Command::new(install(ClientKind::Librdkafka)?.command().get_program());
        python.arg(root().join("crates/cli/tests/adoption/applications.py")).current_dir(directory);
        let mut process =
            Process::spawn("applications", python.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let pipes = process.take_stdin().zip(process.take_stdout().map(BufReader::new)).ok_or("no pipes")?;
        Ok(Self { pipes: pipes.into(), _process: process })
    }

    /// Every order has a deadline in the program.
    pub(super) fn order(&self, line: &str) -> String {
        let ((input, output), mut answer) = (&mut *self.pipes.borrow_mut(), String::new());
        writeln!(input, "{line}").and_then(|()| output.read_line(&mut answer)).expect("the applications run");
        answer.strip_prefix("ok").unwrap_or_else(|| panic!("{line}: {answer}")).trim().into()
    }
}
