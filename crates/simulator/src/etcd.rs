//! An etcd in memory: the methods of the JSON gateway that a fleet uses.

use crate::{http::Connection, sys};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use std::{collections::BTreeMap, io, ops::Range, time::Duration};
use tokio::{net::TcpListener, sync::watch, time::sleep};

/// How often etcd looks for leases that have ended.
const LEASE_CHECK: Duration = Duration::from_millis(500);

type Key = Vec<u8>;

/// All members share one store. One that reaches no majority answers nothing.
#[derive(Clone)]
pub(crate) struct Etcd {
    store: watch::Sender<Store>,
    quorum: watch::Sender<Vec<u8>>,
}

#[derive(Default)]
struct Store {
    revision: u64,
    entries: BTreeMap<Key, Entry>,
    /// The length and the end of each lease.
    leases: BTreeMap<u64, (Duration, Duration)>,
    granted: u64,
    /// The keys that were put or deleted, in order.
    changes: Vec<Key>,
}

#[derive(Default)]
struct Entry {
    /// In base64.
    value: String,
    lease: u64,
    created: u64,
    modified: u64,
}

impl Etcd {
    pub(crate) fn new(members: u8) -> Self {
        let store = watch::Sender::new(Store { revision: 1, ..Store::default() });
        Self { store, quorum: watch::Sender::new((0..members).collect()) }
    }

    pub(crate) async fn serve(self, member: u8, address: String) -> io::Result<()> {
        let listener = TcpListener::bind(address).await?;
        loop {
            tokio::spawn(answer(Connection::new(listener.accept().await?.0), self.clone(), member));
        }
    }

    pub(crate) async fn expire_leases(self) {
        loop {
            sleep(LEASE_CHECK).await;
            if !self.quorum.borrow().is_empty() {
                self.store.send_if_modified(|store| {
                    let ended =
                        store.leases.iter().filter(|(_, (_, end))| *end <= sys::now()).map(|(id, _)| *id);
                    let ended: Vec<u64> = ended.collect();
                    ended.iter().for_each(|id| store.revoke(*id));
                    !ended.is_empty()
                });
            }
        }
    }

    /// Names the members that reach a majority. After a time without any, all leases begin again, as under a new leader of etcd.
    pub(crate) fn set_quorum(&self, members: Vec<u8>) {
        if self.quorum.send_replace(members).is_empty() {
            self.store.send_modify(|store| {
                store.leases.values_mut().for_each(|(length, end)| *end = sys::now() + *length);
            });
        }
    }
}

async fn answer(mut connection: Connection, Etcd { store, quorum }: Etcd, member: u8) -> io::Result<()> {
    loop {
        let (path, request) = connection.read().await?;
        // The request may take effect long after its client has given up.
        drop(quorum.subscribe().wait_for(|members| members.contains(&member)).await);
        if path == "/v3/watch" {
            return follow(connection, store.subscribe(), keys(&request["create_request"])).await;
        }
        let mut result = None;
        store.send_if_modified(|store| {
            let before = store.changes.len();
            result = store.call(&path, &request);
            store.changes.len() > before
        });
        let (head, body) = match result {
            Some(body) => ("HTTP/1.1 200 OK", body),
            None => ("HTTP/1.1 404 Not Found", json!({ "message": "etcdserver: requested lease not found" })),
        };
        connection.write(head, &body.to_string()).await?;
    }
}

/// Sends a chunk at once and after each change in the range. Instances do not read its content.
async fn follow(
    mut connection: Connection,
    mut store: watch::Receiver<Store>,
    range: Range<Key>,
) -> io::Result<()> {
    connection.write_raw("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await?;
    loop {
        let seen = store.borrow().changes.len();
        connection.write_raw("3\r\n{}\n\r\n").await?;
        let has_changed = |store: &Store| store.changes[seen..].iter().any(|key| range.contains(key));
        store.wait_for(has_changed).await.map(drop).map_err(io::Error::other)?;
    }
}

impl Store {
    /// `None`: the call names a lease that does not exist.
    fn call(&mut self, path: &str, request: &Value) -> Option<Value> {
        let id = number(&request["ID"]);
        let mut answer = match path {
            "/v3/kv/range" => self.range(request),
            "/v3/kv/txn" => self.transaction(request)?,
            "/v3/lease/grant" => {
                self.granted += 1;
                self.renew(self.granted, Duration::from_secs(number(&request["TTL"])))
            }
            "/v3/lease/keepalive" => match self.leases.get(&id) {
                Some(&(length, _)) => json!({ "result": self.renew(id, length) }),
                None => json!({ "result": {} }),
            },
            "/v3/lease/revoke" => {
                self.leases.get(&id)?;
                self.revoke(id);
                json!({})
            }
            _ => panic!("the simulated etcd has no method {path}"),
        };
        answer["header"] = json!({ "revision": self.revision.to_string() });
        Some(answer)
    }

    fn renew(&mut self, id: u64, length: Duration) -> Value {
        self.leases.insert(id, (length, sys::now() + length));
        json!({ "ID": id.to_string(), "TTL": length.as_secs().to_string() })
    }

    fn revoke(&mut self, id: u64) {
        self.leases.remove(&id);
        self.revision += u64::from(self.delete(|_, entry| entry.lease == id));
    }

    /// Returns whether there was anything to delete.
    fn delete(&mut self, is_meant: impl Fn(&Key, &Entry) -> bool) -> bool {
        let before = self.changes.len();
        self.changes
            .extend(self.entries.extract_if(.., |key, entry| is_meant(key, entry)).map(|(key, _)| key));
        self.changes.len() > before
    }

    fn transaction(&mut self, request: &Value) -> Option<Value> {
        if !list(&request["compare"]).iter().all(|condition| self.holds(condition)) {
            return Some(json!({}));
        }
        let operations = list(&request["success"]);
        let mut leases = operations.iter().map(|operation| number(&operation["request_put"]["lease"]));
        leases.all(|id| id == 0 || self.leases.contains_key(&id)).then_some(())?;
        let before = self.changes.len();
        let responses: Vec<Value> = operations.iter().map(|operation| self.apply(operation)).collect();
        self.revision += u64::from(self.changes.len() > before);
        Some(json!({ "succeeded": true, "responses": responses }))
    }

    fn holds(&self, condition: &Value) -> bool {
        assert_eq!(condition["result"], "EQUAL", "the simulated etcd has no other comparison");
        let holds = |entry: &Entry| match condition["target"].as_str() {
            Some("MOD") => entry.modified == number(&condition["mod_revision"]),
            Some("CREATE") => entry.created == number(&condition["create_revision"]),
            Some("LEASE") => entry.lease == number(&condition["lease"]),
            _ => panic!("the simulated etcd cannot check {condition}"),
        };
        let mut entries = self.entries.range(keys(condition)).map(|(_, entry)| entry);
        holds(entries.next().unwrap_or(&Entry::default())) && entries.all(holds)
    }

    fn apply(&mut self, operation: &Value) -> Value {
        if let Some(range) = operation.get("request_range") {
            return json!({ "response_range": self.range(range) });
        }
        if let Some(put) = operation.get("request_put") {
            let (key, modified) = (keys(put).start, self.revision + 1);
            let created = self.entries.get(&key).map_or(modified, |entry| entry.created);
            let (value, lease) =
                (put["value"].as_str().unwrap_or_default().to_owned(), number(&put["lease"]));
            self.entries.insert(key.clone(), Entry { value, lease, created, modified });
            self.changes.push(key);
        } else {
            let range = keys(&operation["request_delete_range"]);
            self.delete(|key, _| range.contains(key));
        }
        json!({})
    }

    fn range(&self, request: &Value) -> Value {
        let since = number(&request["min_mod_revision"]);
        let mut found: Vec<_> =
            self.entries.range(keys(request)).filter(|(_, entry)| entry.modified >= since).collect();
        if request["sort_target"] == "MOD" {
            found.sort_by_key(|(_, entry)| entry.modified);
        }
        if let Ok(limit @ 1..) = usize::try_from(number(&request["limit"])) {
            found.truncate(limit);
        }
        json!({ "kvs": found.into_iter().map(|(key, entry)| entry.to_json(key)).collect::<Vec<_>>() })
    }
}

impl Entry {
    fn to_json(&self, key: &Key) -> Value {
        let mut entry = json!({
            "key": STANDARD.encode(key),
            "value": self.value,
            "create_revision": self.created.to_string(),
            "mod_revision": self.modified.to_string(),
        });
        if self.lease != 0 {
            entry["lease"] = self.lease.to_string().into();
        }
        entry
    }
}

/// The keys that a request names.
fn keys(request: &Value) -> Range<Key> {
    let decoded = |field: &str| STANDARD.decode(request[field].as_str()?).ok();
    let start = decoded("key").unwrap_or_default();
    let end = decoded("range_end").unwrap_or_else(|| [&start[..], &[0]].concat());
    start..end
}

/// The gateway writes numbers as text, and leaves out zero.
fn number(text: &Value) -> u64 {
    text.as_str().and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
