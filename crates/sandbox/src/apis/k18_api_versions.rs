//! ApiVersions: what this broker can do, and how far it has read the metadata.

use super::{Answer, Call, SERVED, acls, array, versions};
use crate::{
    errors::{INVALID_REQUEST, UNSUPPORTED_VERSION},
    spec::ClusterSpec,
};
use bytes::BufMut;
use pointsman_wire::{EncodeError, Struct, encode_response, frame::SIZE_LEN};
use std::sync::OnceLock;

pub(crate) const KEY: i16 = 18;
const PRODUCE: i16 = 0;
/// From this version on a client says which software it is.
const NAMED: i16 = 3;
/// Features with the oldest and the newest level: all are finalized at the newest. The metadata.version is that of Kafka 4.3,
/// and Kafka 4 can be started from 7 on; group.version 1 is KIP-848; transaction.version 2 is KIP-890.
const FEATURES: [(&str, i16, i16); 3] =
    [("group.version", 0, 1), ("metadata.version", 7, 29), ("transaction.version", 0, 2)];

/// In a response `ApiKeys` follows the size, the correlation id and the error code.
const KEYS_AT: usize = 10;

/// The encoded `ApiKeys` of the flexible versions. Every probe and every connection asks for them.
static ENCODED_KEYS: OnceLock<Vec<u8>> = OnceLock::new();

/// A successful answer with Kafka's own APIs lacks `ApiKeys`: [`complete`] or [`encode`] adds them.
pub(super) fn handle(call: &Call<'_>) -> Answer {
    let supported = FEATURES.map(|(name, min, max)| {
        Struct::new().with("Name", name).with("MinVersion", min).with("MaxVersion", max)
    });
    let finalized = FEATURES.map(|(name, _, level)| {
        Struct::new().with("Name", name).with("MinVersionLevel", level).with("MaxVersionLevel", level)
    });
    let named = |field| software(call.request.str(field));
    if call.version >= NAMED && !(named("ClientSoftwareName") && named("ClientSoftwareVersion")) {
        return Answer::Body(Struct::new().with("ErrorCode", INVALID_REQUEST));
    }
    let (world, mut answer) = (call.shared.lock(), Struct::new());
    let dialect = world.spec.dialect.admin();
    if !world.spec.has_topic_ids || !dialect.versions.is_empty() || !dialect.missing.is_empty() {
        answer.set("ApiKeys", all_keys(&world.spec));
    }
    if world.spec.has_topic_ids && dialect.has_features {
        answer.set("SupportedFeatures", array(supported));
        answer.set("FinalizedFeaturesEpoch", world.brokers[call.broker].view.offset);
        answer.set("FinalizedFeatures", array(finalized));
    }
    Answer::Body(answer)
}

pub(crate) fn complete(answer: &mut Struct) {
    if lacks_keys(answer) {
        answer.set("ApiKeys", all_keys(&ClusterSpec::new("", 1)));
    }
}

/// The frame of the completed answer.
pub(crate) fn encode(version: i16, correlation: i32, mut answer: Struct) -> Result<Vec<u8>, EncodeError> {
    if version < NAMED || !lacks_keys(&answer) {
        complete(&mut answer);
        return encode_response(KEY, version, correlation, &answer);
    }
    let bare = encode_response(KEY, version, correlation, &answer)?;
    // An empty compact array is one byte.
    let (head, tail) = (&bare[SIZE_LEN..KEYS_AT], &bare[KEYS_AT + 1..]);
    let Some(keys) = ENCODED_KEYS.get() else {
        complete(&mut answer);
        let frame = encode_response(KEY, version, correlation, &answer)?;
        ENCODED_KEYS.get_or_init(|| frame[KEYS_AT..frame.len() - tail.len()].to_vec());
        return Ok(frame);
    };
    let size = head.len() + keys.len() + tail.len();
    let mut frame = Vec::with_capacity(SIZE_LEN + size);
    frame.put_uint(size as u64, SIZE_LEN);
    for part in [head, keys, tail] {
        frame.put_slice(part);
    }
    Ok(frame)
}

fn lacks_keys(answer: &Struct) -> bool {
    !answer.has("ErrorCode") && !answer.has("ApiKeys")
}

/// Letters and digits, with dots and dashes in between (KIP-511).
fn software(name: &str) -> bool {
    let edge = |c: Option<u8>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    let inner = |c: u8| c.is_ascii_alphanumeric() || matches!(c, b'.' | b'-');
    edge(name.bytes().next()) && edge(name.bytes().next_back()) && name.bytes().all(inner)
}

/// The answer to a version that is not known: in version 0, with the versions of ApiVersions alone (KIP-511).
pub(super) fn unsupported(spec: &ClusterSpec) -> Answer {
    let body = Struct::new().with("ErrorCode", UNSUPPORTED_VERSION).with("ApiKeys", keys(&[KEY], spec));
    Answer::OtherVersion(body, 0)
}

fn all_keys(spec: &ClusterSpec) -> pointsman_wire::Value {
    keys(&[&SERVED[..], &acls::KEYS].concat(), spec)
}

fn keys(served: &[i16], spec: &ClusterSpec) -> pointsman_wire::Value {
    let mut served = served.to_vec();
    served.sort_unstable();
    let key = |key: i16| {
        let (min, max) = versions(key, spec)?;
        // Produce is listed from 0 on for the sake of old clients, though below 3 it is not served.
        let min = if key == PRODUCE { 0 } else { min };
        Some(Struct::new().with("ApiKey", key).with("MinVersion", min).with("MaxVersion", max))
    };
    array(served.into_iter().filter_map(key))
}
