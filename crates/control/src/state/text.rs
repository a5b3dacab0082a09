//! A whole state as text, which every store keeps: JSON with a format number and a checksum.

use super::{
    Hints, State,
    checksum::digest,
    expected::Tables,
    format::{GUARDED, NEWEST},
    routing::StoredRouting,
};
use pointsman_core::limits::STATE_WITH_EXPECTED;
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use std::{collections::BTreeMap, io, sync::Arc};

/// The text before the state. The checksum covers the bytes between it and the last brace.
pub(super) const BODY: &str = "\"state\":";

/// By virtual cluster.
pub(super) type Routings = BTreeMap<Arc<str>, Arc<StoredRouting>>;
/// By chain, each with its checksum.
type AllExpected = BTreeMap<String, (String, Arc<Tables>)>;

/// Older releases ignore what stands beside the state.
#[derive(Deserialize)]
struct Envelope<'a> {
    format: u64,
    checksum: String,
    /// The routing of a fleet as JSON, and its checksum.
    routing: Option<(String, String)>,
    /// The name of a chain, the text of what it [expects](super::Expected), and its checksum.
    #[serde(default, borrow)]
    expected: Vec<(String, &'a RawValue, String)>,
}

/// Why a text is no state.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unusable {
    /// It is damaged, or no process can have written it.
    Damaged(String),
    /// A newer version has written this format.
    Newer(u64),
}

/// What a whole text has.
#[derive(Debug)]
pub(super) struct Base {
    /// Covers everything that an amendment can refer to.
    pub(super) id: String,
    pub(super) state: State,
    pub(super) expected: AllExpected,
}

impl Base {
    fn new(checksum: String, state: State, expected: AllExpected) -> Self {
        let id = digest(&expected.iter().fold(checksum, |all, (chain, (own, _))| all + chain + own));
        Self { id, state: State { hints: Hints::default(), ..state }, expected }
    }

    /// Expected tables that the `former` text had too are not parsed again.
    pub(super) fn decode(bytes: &[u8], former: Option<&Self>) -> Result<Self, Unusable> {
        let damaged = Unusable::Damaged;
        let text = std::str::from_utf8(bytes).map_err(|_| damaged("it is not text".into()))?;
        let envelope: Envelope<'_> = serde_json::from_str(text).map_err(|e| damaged(e.to_string()))?;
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
            state.set_routings(serde_json::from_str(&text).map_err(|e| damaged(e.to_string()))?);
        }
        state.check().map_err(damaged)?;
        let mut expected = AllExpected::new();
        for (chain, text, checksum) in envelope.expected {
            let tables = match former.and_then(|of| of.expected.get(&chain)) {
                Some((known, tables)) if *known == checksum => tables.clone(),
                _ => Tables::parse(text.get(), &checksum).map_err(damaged)?.into(),
            };
            expected.insert(chain, (checksum, tables));
        }
        Ok(Self::new(envelope.checksum, state, expected))
    }
}

impl State {
    /// The state as a state file has it. It has no routing, so that of the configuration counts after an import.
    ///
    /// # Errors
    /// It cannot be written as JSON.
    pub fn text(&self) -> io::Result<String> {
        let mut state = self.clone();
        state.set_routings(Routings::new());
        Ok(text(state, 0)?.0)
    }

    pub(super) fn routings(&self) -> Routings {
        self.virtual_clusters
            .iter()
            .filter_map(|(name, of)| Some((name.clone(), of.routing.clone()?)))
            .collect()
    }

    pub(super) fn set_routings(&mut self, mut all: Routings) {
        self.virtual_clusters.iter_mut().for_each(|(name, of)| of.routing = all.remove(name));
    }
}

/// The text of a state. If it is longer than `limit`, the tables of groups and topics are left out. Spans never are, because
/// readers would skip their records.
///
/// # Errors
/// It is too long without them.
pub(super) fn encode(state: &State, limit: usize) -> io::Result<(String, Base)> {
    let (mut text, mut base) = text(state.clone(), limit.min(STATE_WITH_EXPECTED))?;
    if text.len() > limit {
        tracing::error!(
            "the state has {} bytes, more than the {limit} that are stored: which groups and topics were seen is left out",
            text.len()
        );
        (text, base) = self::text(state.essential(), 0)?;
    }
    if text.len() > limit {
        // It could not be read again. The former state is better than that.
        let error = format!("it has {} bytes, and at most {limit} are read again", text.len());
        return Err(io::Error::other(error));
    }
    Ok((text, base))
}

/// What chains expect is added if the text then has at most `room` bytes.
fn text(state: State, room: usize) -> io::Result<(String, Base)> {
    let body = serde_json::to_string_pretty(&state)?;
    let (format, checksum, routings) = (state.format(), digest(&body), state.routings());
    let mut head = format!("{{\"format\":{format},\"checksum\":\"{checksum}\",");
    if !routings.is_empty() {
        let routing = serde_json::to_string(&routings)?;
        // Inside a string no name can look like `BODY`.
        head = format!("{head}\n\"routing\":{},\n", json!([routing, digest(&routing)]));
    }
    let own = state.hints.expected.iter().filter(|(id, _)| state.chains.contains_key(*id));
    let names = Vec::from_iter(own.clone().map(|(id, _)| json!(id.name()).to_string()));
    let (mut parts, mut expected) = (vec![&*head], AllExpected::new());
    for ((id, of), name) in own.zip(&names) {
        let before = if expected.is_empty() { "\n\"expected\":[" } else { "," };
        parts.extend([before, "\n[", name, ",", &of.text, ",\"", &of.checksum, "\"]"]);
        expected.insert(id.name().into(), (of.checksum.clone(), of.tables.clone()));
    }
    parts.extend(["],\n", BODY, &body, "}\n"]);
    if expected.is_empty() || parts.iter().map(|part| part.len()).sum::<usize>() > room {
        (parts, expected) = (vec![&head, BODY, &body, "}\n"], AllExpected::new());
    }
    Ok((parts.concat(), Base::new(checksum, state, expected)))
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
