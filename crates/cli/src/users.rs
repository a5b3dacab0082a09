//! `pointsman users`: the file with the users who may log in to a virtual cluster.
//!
//! A password is never an argument: everybody on the machine can read those.

use crate::args::{UsersAction, UsersArgs};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use crossterm::{
    event::{self, Event, KeyCode, KeyModifiers},
    terminal::{disable_raw_mode, enable_raw_mode},
};
use pointsman_control::text_file;
use pointsman_core::{
    access::auth::{
        scram::{Credential, Hash, allowed},
        users::{User, Users, edited},
    },
    support::{secret::Secret, text},
};
use std::{
    fs,
    io::{self, IsTerminal, Read},
    num::NonZeroU32,
    path::Path,
};

/// Carries it out, and says what became of it.
pub(crate) fn run(
    UsersArgs { file, action, password_file, iterations }: &UsersArgs,
) -> Result<String, String> {
    let before = read(file, matches!(action, UsersAction::Add { .. }))?;
    let users = Users::parse(&before).map_err(|faults| {
        let lines: Vec<String> = faults.iter().map(|fault| format!("{}: {fault}", file.display())).collect();
        lines.join("\n")
    })?;
    match action {
        UsersAction::List => Ok(list(&users)),
        UsersAction::Add { name } if users.0.contains_key(name) => {
            Err(format!("user `{name}` exists already; `passwd` gives another password"))
        }
        UsersAction::Passwd { name } | UsersAction::Remove { name } if !users.0.contains_key(name) => {
            Err(format!("there is no user `{name}` in {}", file.display()))
        }
        UsersAction::Add { name } | UsersAction::Passwd { name } => {
            let iterations = allowed(*iterations)?;
            let user = with_password(password(name, password_file.as_deref())?.expose(), iterations)?;
            change(file, |text| edited(text, name, Some(&user)))?;
            Ok(format!("user `{name}` can log in with this password within a second\n"))
        }
        UsersAction::Remove { name } => {
            change(file, |text| edited(text, name, None))?;
            Ok(format!("user `{name}` cannot log in any more; connections end when their login does\n"))
        }
    }
}

/// The text of a file with users.
pub(crate) fn read(file: &Path, may_be_missing: bool) -> Result<String, String> {
    let name = file.display();
    match fs::read(file) {
        Ok(bytes) => text::decode(&bytes).map_err(|e| format!("{name}: {e}")),
        Err(error) if may_be_missing && error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(format!("{name} cannot be read: {error}")),
    }
}

fn list(users: &Users) -> String {
    let line = |(name, user): (&String, &User)| {
        let of = |c: &Credential| format!("{} ({} iterations)", c.hash().mechanism(), c.iterations());
        format!("{name}: PLAIN, {}\n", user.credentials().map(of).collect::<Vec<_>>().join(", "))
    };
    if users.0.is_empty() { "no users\n".into() } else { users.0.iter().map(line).collect() }
}

/// A user who has this password with every mechanism.
pub(crate) fn with_password(password: &str, iterations: NonZeroU32) -> Result<User, String> {
    let mut user = User::default();
    for hash in Hash::ALL {
        let mut salt = vec![0; 24];
        SystemRandom::new().fill(&mut salt).map_err(|_| "the system has no random numbers")?;
        user.set(Credential::derive(hash, password, salt, iterations));
    }
    Ok(user)
}

/// A new password for a user: out of a file, or asked for, or read from standard input.
pub(crate) fn password(name: &str, file: Option<&Path>) -> Result<Secret, String> {
    let text = match file {
        Some(file) => {
            let bytes = fs::read(file).map_err(|e| format!("{} cannot be read: {e}", file.display()))?;
            text::decode(&bytes).map_err(|e| format!("{}: {e}", file.display()))?
        }
        None if io::stdin().is_terminal() => {
            let first = ask_hidden(&format!("password of {name}: "))?;
            if ask_hidden("the same again: ")? != first {
                return Err("the two passwords differ: nothing was changed".into());
            }
            first
        }
        None => {
            let mut text = String::new();
            io::stdin().read_to_string(&mut text).map_err(|e| format!("standard input: {e}"))?;
            text
        }
    };
    let text = text.strip_suffix('\n').unwrap_or(&text);
    let text = text.strip_suffix('\r').unwrap_or(text);
    if text.is_empty() { Err("the password is empty".into()) } else { Ok(Secret::new(text.to_owned())) }
}

/// Reads a line that is not shown.
pub(crate) fn ask_hidden(question: &str) -> Result<String, String> {
    let failed = |e: io::Error| format!("the terminal cannot be read: {e}");
    eprint!("{question}");
    enable_raw_mode().map_err(failed)?;
    let answer = hidden_line();
    disable_raw_mode().map_err(failed)?;
    eprintln!();
    answer.map_err(failed)?.ok_or_else(|| "nothing was changed".into())
}

fn hidden_line() -> io::Result<Option<String>> {
    let mut line = String::new();
    loop {
        let Event::Key(key) = event::read()? else { continue };
        match key.code {
            KeyCode::Enter => return Ok(Some(line)),
            KeyCode::Esc => return Ok(None),
            KeyCode::Char('c' | 'd') if key.modifiers.contains(KeyModifiers::CONTROL) => return Ok(None),
            KeyCode::Backspace => drop(line.pop()),
            KeyCode::Char(c) => line.push(c),
            _ => {}
        }
    }
}

/// Changes the file as it is now: others may have done so while a password was typed.
pub(crate) fn change(file: &Path, edit: impl FnOnce(&str) -> String) -> Result<(), String> {
    let _lock =
        text_file::lock(file).map_err(|error| format!("{} cannot be changed: {error}", file.display()))?;
    let text = edit(&read(file, true)?);
    text_file::replace(file, &text)
        .map_err(|error| format!("{} cannot be written: {error}; nothing was changed", file.display()))
}
