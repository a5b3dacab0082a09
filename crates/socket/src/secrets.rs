//! Secrets from files, environment variables and programs.

use pointsman_core::{
    config::SecretSource,
    limits::MAX_SECRET,
    support::{secret::Secret, text},
};
use std::{fs, io, process::Stdio, time::Duration};
use tokio::{io::AsyncReadExt, process::Command, time::timeout};

/// Deadline of a program that prints a secret.
const DEADLINE: Duration = Duration::from_secs(10);

/// Reads a secret. Errors name its source, but never its content.
///
/// # Errors
/// The source does not exist, or has no secret.
pub async fn read(source: &SecretSource) -> Result<Secret, String> {
    let text = match source {
        SecretSource::Text(_) | SecretSource::Env(_) => return read_now(source),
        SecretSource::File(path) => decode(tokio::fs::read(path).await),
        SecretSource::Exec(words) => timeout(DEADLINE, run(words))
            .await
            .unwrap_or_else(|_| Err(format!("did not end within {DEADLINE:?}"))),
    };
    trimmed(source, text)
}

/// Reads a secret without a runtime. The configuration allows no program where this is needed.
pub(crate) fn read_now(source: &SecretSource) -> Result<Secret, String> {
    let text = match source {
        SecretSource::Text(secret) => return Ok(secret.clone()),
        SecretSource::Env(name) => std::env::var(name).map_err(|_| "is not set".into()),
        SecretSource::File(path) => decode(fs::read(path)),
        SecretSource::Exec(_) => Err("cannot be run for this secret".into()),
    };
    trimmed(source, text)
}

fn decode(file: io::Result<Vec<u8>>) -> Result<String, String> {
    file.and_then(|bytes| text::decode(&bytes).map_err(io::Error::other))
        .map_err(|e| format!("cannot be read: {e}"))
}

/// The secret without the line break at its end.
fn trimmed(source: &SecretSource, text: Result<String, String>) -> Result<Secret, String> {
    let from = source.words();
    let text = text.map_err(|problem| format!("{from} {problem}"))?;
    let text = text.strip_suffix('\n').unwrap_or(&text);
    let text = text.strip_suffix('\r').unwrap_or(text);
    if text.is_empty() { Err(format!("{from} has no secret")) } else { Ok(Secret::new(text.to_owned())) }
}

/// Runs a program and returns its output. It gets no input. Its standard error is dropped, because it may contain
/// secrets.
async fn run(words: &[String]) -> Result<String, String> {
    let (program, arguments) = words.split_first().ok_or("is not named")?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.kill_on_drop(true).spawn().map_err(|e| format!("cannot be started: {e}"))?;
    let mut text = String::new();
    if let Some(output) = child.stdout.take() {
        let read = output.take(MAX_SECRET as u64).read_to_string(&mut text).await;
        read.map_err(|_| "prints something that is not text")?;
    }
    let status = child.wait().await.map_err(|e| e.to_string())?;
    if status.success() { Ok(text) } else { Err(format!("failed: {status}")) }
}
