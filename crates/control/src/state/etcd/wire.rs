//! Requests to etcd's JSON gateway, and what is used of the answers.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::{Value, json};

/// Why a call has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    /// No member answers, or etcd has no quorum. The call may have had an effect.
    #[error("etcd cannot be reached: {0}")]
    Unreachable(String),
    /// etcd refuses the call, or answers with something else than expected.
    #[error("etcd refuses: {0}")]
    Refused(String),
}

/// A call: the path of the method, and its arguments.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) path: &'static str,
    pub(super) body: Value,
}

/// An error of the gateway.
#[derive(Deserialize)]
pub(super) struct Envelope {
    /// Older releases repeat the message here. A streaming method, such as the renewal of a lease, has an object with the message.
    #[serde(default)]
    error: Value,
    #[serde(default)]
    message: String,
}

impl Envelope {
    pub(super) fn into_message(self) -> String {
        if self.message.is_empty() {
            self.error.get("message").unwrap_or(&self.error).as_str().unwrap_or_default().to_owned()
        } else {
            self.message
        }
    }
}

/// A transaction: `then` is done if all conditions hold.
#[derive(Debug, Default, Clone)]
pub(super) struct Txn {
    pub(super) conditions: Vec<Value>,
    pub(super) then: Vec<Value>,
}

impl From<&Txn> for Request {
    fn from(txn: &Txn) -> Self {
        let body = json!({ "compare": txn.conditions, "success": txn.then });
        Self { path: TXN, body }
    }
}

/// The path of transactions.
pub(super) const TXN: &str = "/v3/kv/txn";

/// The revision of a key that does not exist.
pub(super) const ABSENT: &str = "0";

/// The key was last changed at this revision.
pub(super) fn unchanged(key: &str, revision: &str) -> Value {
    json!({ "key": encoded(key), "target": "MOD", "result": "EQUAL", "mod_revision": revision })
}

/// The key was created at this revision.
pub(super) fn created(key: &str, revision: &str) -> Value {
    json!({ "key": encoded(key), "target": "CREATE", "result": "EQUAL", "create_revision": revision })
}

pub(super) fn put(key: &str, value: &str) -> Value {
    json!({ "request_put": { "key": encoded(key), "value": encoded(value) } })
}

/// Puts a key that is deleted with the lease.
pub(super) fn put_leased(key: &str, value: &str, lease: &str) -> Value {
    json!({ "request_put": { "key": encoded(key), "value": encoded(value), "lease": lease } })
}

pub(super) fn delete(key: &str) -> Value {
    json!({ "request_delete_range": { "key": encoded(key) } })
}

pub(super) fn get(key: &str) -> Value {
    json!({ "request_range": { "key": encoded(key) } })
}

/// The key exists, and ends with this lease.
pub(super) fn leased(key: &str, lease: &str) -> Value {
    json!({ "key": encoded(key), "target": "LEASE", "result": "EQUAL", "lease": lease })
}

/// No key begins with this one.
pub(super) fn none_below(prefix: &str) -> Value {
    let mut condition = created(prefix, ABSENT);
    condition["range_end"] = end_of(prefix).into();
    condition
}

/// Reads all keys that begin with this one.
pub(super) fn get_below(prefix: &str) -> Value {
    json!({ "request_range": { "key": encoded(prefix), "range_end": end_of(prefix) } })
}

/// Reads the oldest of those that were changed in this revision or later.
pub(super) fn get_changed(prefix: &str, revision: u64, most: usize) -> Value {
    json!({ "request_range": {
        "key": encoded(prefix), "range_end": end_of(prefix), "min_mod_revision": revision.to_string(),
        "sort_target": "MOD", "sort_order": "ASCEND", "limit": most.to_string(),
    } })
}

/// Watches the keys from `first` to `last`.
pub(super) fn watch(first: &str, last: &str) -> Request {
    let body = json!({ "create_request": { "key": encoded(first), "range_end": end_of(last) } });
    Request { path: "/v3/watch", body }
}

/// The first key behind all that begin with this one.
fn end_of(prefix: &str) -> String {
    let mut end = prefix.as_bytes().to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    encoded(end)
}

/// Reads the names of all keys that begin with this one.
pub(super) fn names_below(prefix: &str) -> Request {
    let body = json!({ "key": encoded(prefix), "range_end": end_of(prefix), "keys_only": true });
    Request { path: "/v3/kv/range", body }
}

/// Reads one key.
pub(super) fn read(key: &str) -> Request {
    Request { path: "/v3/kv/range", body: json!({ "key": encoded(key) }) }
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Header {
    /// The revision of the store after the call.
    #[serde(default)]
    pub(super) revision: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct TxnAnswer {
    #[serde(default)]
    pub(super) header: Header,
    #[serde(default)]
    pub(super) succeeded: bool,
    #[serde(default)]
    responses: Vec<OpAnswer>,
}

#[derive(Debug, Deserialize)]
struct OpAnswer {
    #[serde(default, alias = "responseRange")]
    response_range: Option<Found>,
}

/// Keys that were read.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Found {
    #[serde(default)]
    pub(super) kvs: Vec<Entry>,
}

/// A key with its value.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Entry {
    key: String,
    #[serde(default)]
    value: String,
    /// The lease that it is deleted with.
    #[serde(default)]
    pub(super) lease: String,
    #[serde(default)]
    pub(super) create_revision: String,
    #[serde(default)]
    pub(super) mod_revision: String,
}

impl TxnAnswer {
    /// The keys that each read found, in their order.
    pub(super) fn ranges(self) -> impl Iterator<Item = Found> {
        self.responses.into_iter().filter_map(|op| op.response_range)
    }

    /// What each `get` found, in their order.
    pub(super) fn found(self) -> impl Iterator<Item = Option<Entry>> {
        self.responses.into_iter().map(|op| op.response_range.and_then(|range| range.kvs.into_iter().next()))
    }
}

impl Entry {
    pub(super) fn key(&self) -> Result<String, Fault> {
        text(&self.key)
    }

    pub(super) fn value(&self) -> Result<String, Fault> {
        text(&self.value)
    }
}

fn text(encoded: &str) -> Result<String, Fault> {
    String::from_utf8(decoded(encoded)?).map_err(|_| Fault::Refused("a key or value is not text".into()))
}

/// A key or value as JSON has it.
fn encoded(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

/// The bytes of a key or value.
fn decoded(text: &str) -> Result<Vec<u8>, Fault> {
    STANDARD.decode(text).map_err(|_| Fault::Refused("a value in its answer is not base64".into()))
}
