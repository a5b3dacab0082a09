//! The state as text, which every store keeps: JSON with a format number and a checksum.

use super::{
    State,
    format::{GUARDED, NEWEST},
    routing::StoredRouting,
};
use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY};
use serde::Deserialize;
use std::{collections::BTreeMap, io, sync::Arc};
use uuid::{Builder, Uuid};

/// The text before the state. The checksum covers the bytes between it and the last brace.
const BODY: &str = "\"state\":";

#[derive(Deserialize)]
struct Envelope {
    format: u64,
    checksum: String,
    /// The routing of a fleet as JSON, and its checksum. It stands beside the state, where older releases ignore it.
    routing: Option<(String, String)>,
}

/// Why a text is no state.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unusable {
    /// It is damaged, or no process can have written it.
    Damaged(String),
    /// A newer version has written this format.
    Newer(u64),
}

/// The state of a text.
pub(crate) fn decode(bytes: &[u8], limit: usize) -> Result<State, Unusable> {
    let damaged = Unusable::Damaged;
    if bytes.len() > limit {
        return Err(damaged(format!("expected at most {limit} bytes")));
    }
    let text = std::str::from_utf8(bytes).map_err(|_| damaged("it is not text".into()))?;
    let envelope: Envelope = serde_json::from_str(text).map_err(|e| damaged(e.to_string()))?;
    if envelope.format > NEWEST {
        return Err(Unusable::Newer(envelope.format));
    }
    let body = text.split_once(BODY).and_then(|(_, rest)| rest.trim_end().strip_suffix('}'));
    let body = body.ok_or_else(|| damaged("it has no state".into()))?;
    if envelope.checksum != digest(body) {
        return Err(damaged("its checksum does not match its content".into()));
    }
    let mut state: State = serde_json::from_str(body).map_err(|e| damaged(e.to_string()))?;
    if let Some((text, checksum)) = envelope.routing {
        if checksum != digest(&text) {
            return Err(damaged("its checksum does not match its routing".into()));
        }
        let mut all: BTreeMap<Arc<str>, Arc<StoredRouting>> =
            serde_json::from_str(&text).map_err(|e| damaged(e.to_string()))?;
        state.virtual_clusters.iter_mut().for_each(|(name, of)| of.routing = all.remove(name));
    }
    state.check().map_err(damaged)?;
    Ok(state)
}

impl State {
    /// The state as a state file has it. It has no routing, so that of the configuration counts after an import.
    ///
    /// # Errors
    /// It cannot be written as JSON.
    pub fn text(&self) -> io::Result<String> {
        let mut state = self.clone();
        state.virtual_clusters.values_mut().for_each(|of| of.routing = None);
        text(&state)
    }
}

/// The text of a state. If it is longer than `limit`, the tables of groups and topics are left out. Spans never are, because
/// readers would skip their records.
///
/// # Errors
/// It is too long without them.
pub(crate) fn encode(state: &State, limit: usize) -> io::Result<String> {
    let mut text = text(state)?;
    if text.len() > limit {
        tracing::error!(
            "the state has {} bytes, more than the {limit} that are stored: which groups and topics were seen is left out",
            text.len()
        );
        text = self::text(&state.essential())?;
    }
    if text.len() > limit {
        // It could not be read again. The former state is better than that.
        let error = format!("it has {} bytes, and at most {limit} are read again", text.len());
        return Err(io::Error::other(error));
    }
    Ok(text)
}

fn text(state: &State) -> io::Result<String> {
    let mut body = serde_json::to_string_pretty(state)?;
    let format = state.format();
    let all: BTreeMap<_, _> =
        state.virtual_clusters.iter().filter_map(|(name, of)| Some((name, of.routing.as_ref()?))).collect();
    let routing = serde_json::to_string(&all)?;
    // Inside a string no name can look like `BODY`.
    let routing = if all.is_empty() {
        String::new()
    } else {
        format!("\n\"routing\":{},\n", serde_json::json!([routing, digest(&routing)]))
    };
    // In place, because it can have megabytes.
    body.insert_str(0, &format!("{{\"format\":{format},\"checksum\":\"{}\",{routing}{BODY}", digest(&body)));
    Ok(body + "}\n")
}

/// Raises the format of an encoded state, so that releases without a roster refuse it.
pub(crate) fn guard(text: String) -> String {
    match text.split_once(',') {
        Some((_, rest)) if !is_guarded(&text) => format!("{{\"format\":{GUARDED},{rest}"),
        _ => text,
    }
}

/// Whether they refuse this text.
pub(crate) fn is_guarded(text: &str) -> bool {
    let format = text.strip_prefix("{\"format\":").and_then(|rest| rest.split_once(','));
    format.is_some_and(|(format, _)| format.parse().is_ok_and(|format: u64| format >= GUARDED))
}

/// A UUID of version 5, against damage but not against forgery. The SHA-1 of the crate `uuid` does not use the processor's instructions for it.
pub(crate) fn digest(text: &str) -> String {
    let mut hash = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    hash.update(Uuid::NAMESPACE_OID.as_bytes());
    hash.update(text.as_bytes());
    let hash = hash.finish();
    Builder::from_sha1_bytes(std::array::from_fn(|at| hash.as_ref()[at])).as_uuid().simple().to_string()
}
