//! The key of the process that uses the state. etcd deletes it when the lease of that process ends.

use super::{
    client::Client,
    wire::{ABSENT, Entry, Fault, Found, Request, Txn, TxnAnswer, created, put_leased, read},
};
use pointsman_core::limits::{ETCD_LEASE, ETCD_RENEWAL};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use uuid::Uuid;

/// Who has the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Holder {
    /// Differs at each start.
    id: String,
    /// For people.
    pub(super) instance: String,
    /// It leads a fleet, and waits for the other instances at a switch.
    #[serde(default)]
    pub(super) in_fleet: bool,
}

impl Holder {
    pub(super) fn new(instance: String) -> Self {
        Self { id: Uuid::new_v4().to_string(), instance, in_fleet: false }
    }

    pub(super) fn of_fleet(name: &str) -> Self {
        Self { in_fleet: true, ..Self::new(format!("instance {name} of a fleet")) }
    }

    pub(super) fn of(entry: &Entry) -> Result<Self, Fault> {
        // Whoever wrote this has the key, whatever it is.
        let unknown = |_| Self::new("a process that does not say its name".into());
        let mut holder: Self = serde_json::from_str(&entry.value()?).unwrap_or_else(unknown);
        holder.instance.retain(|c| !c.is_control());
        Ok(holder)
    }
}

/// The key, as this process has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Claim {
    lease: String,
    /// The revision in which the key was created. Nobody else has had it since.
    revision: String,
}

/// The result of an attempt to get or keep the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Claimed {
    Ours(Claim),
    /// Somebody else has the key; `None`: nobody has it.
    By(Option<Holder>),
}

#[derive(Deserialize)]
struct Lease {
    #[serde(rename = "ID", default)]
    id: String,
    /// Missing if the lease has ended.
    #[serde(rename = "TTL", default)]
    ttl: String,
}

#[derive(Deserialize)]
struct Renewed {
    result: Lease,
}

impl Claim {
    /// The key as the leader of a fleet has it, which renews its lease itself.
    pub(super) fn of_election(election: u64) -> Self {
        Self { lease: String::new(), revision: election.to_string() }
    }

    /// Takes the key if nobody has it, and if these conditions hold.
    pub(super) async fn take(
        client: &Client,
        key: &str,
        own: &Holder,
        conditions: Vec<Value>,
    ) -> Result<Claimed, Fault> {
        if let found @ (Claimed::Ours(_) | Claimed::By(Some(_))) = Self::look(client, key, own).await? {
            return Ok(found);
        }
        let id = grant(client).await?;
        let text = serde_json::to_string(own).unwrap_or_default();
        let txn = Txn {
            conditions: [vec![created(key, ABSENT)], conditions].concat(),
            then: vec![put_leased(key, &text, &id)],
        };
        let answer: TxnAnswer = client.call(&(&txn).into()).await?;
        if answer.succeeded {
            return Ok(Claimed::Ours(Self { lease: id, revision: answer.header.revision }));
        }
        // A member whose answer was lost may have carried the transaction out before the next one was asked.
        let found = Self::look(client, key, own).await?;
        if !matches!(found, Claimed::Ours(_)) {
            revoke(client, &id).await;
        }
        Ok(found)
    }

    /// Who has the key now.
    async fn look(client: &Client, key: &str, own: &Holder) -> Result<Claimed, Fault> {
        let found: Found = client.call_within(&read(key), ETCD_RENEWAL).await?;
        let Some(entry) = found.kvs.into_iter().next() else { return Ok(Claimed::By(None)) };
        let holder = Holder::of(&entry)?;
        if holder.id == own.id {
            return Ok(Claimed::Ours(Self { lease: entry.lease, revision: entry.create_revision }));
        }
        Ok(Claimed::By(Some(holder)))
    }

    /// Renews the lease.
    pub(super) async fn renew(&self, client: &Client, key: &str, own: &Holder) -> Result<Claimed, Fault> {
        let (renewed, found) = tokio::join!(
            keep_alive(client, &self.lease, ETCD_RENEWAL),
            // An operator may have deleted the key.
            Self::look(client, key, own)
        );
        let has_ended = !renewed?;
        Ok(match found? {
            Claimed::Ours(claim) if has_ended || claim != *self => Claimed::By(None),
            found => found,
        })
    }

    /// Holds as long as nobody else has got the key.
    pub(super) fn condition(&self, key: &str) -> Value {
        created(key, &self.revision)
    }

    /// Gives the key back.
    pub(super) async fn release(&self, client: &Client) {
        revoke(client, &self.lease).await;
    }
}

/// Gets a lease, and returns its id.
pub(super) async fn grant(client: &Client) -> Result<String, Fault> {
    let body = json!({ "TTL": ETCD_LEASE.as_secs().to_string() });
    let Lease { id, ttl } = client.call(&Request { path: "/v3/lease/grant", body }).await?;
    // With a shorter lease an instance would still serve when the others take it for gone.
    let Some(seconds) = ttl.parse().ok().filter(|seconds: &u32| u64::from(*seconds) >= ETCD_LEASE.as_secs())
    else {
        return Err(Fault::Refused(format!("it grants no lease of at least {ETCD_LEASE:?}")));
    };
    if client.note_lease(seconds)
        && let Some(warning) = long_lease(client)
    {
        tracing::warn!("{warning}");
    }
    Ok(id)
}

/// Finds out how long leases last on this etcd.
pub(super) async fn measure_lease(client: &Client) -> Result<(), Fault> {
    revoke(client, &grant(client).await?).await;
    Ok(())
}

/// The warning for an etcd that grants more than it is asked for.
pub(super) fn long_lease(client: &Client) -> Option<String> {
    let lease = client.lease();
    (lease > ETCD_LEASE).then(|| {
        format!(
            "etcd grants leases of {lease:?} instead of {ETCD_LEASE:?}, so nobody decides for {lease:?} after a crash of the deciding \
             instance; lower etcd's --election-timeout to shorten that"
        )
    })
}

/// Renews a lease. Returns false if it has ended.
pub(super) async fn keep_alive(client: &Client, lease: &str, patience: Duration) -> Result<bool, Fault> {
    let request = Request { path: "/v3/lease/keepalive", body: json!({ "ID": lease }) };
    client.call_within(&request, patience).await.map(|Renewed { result }| !result.ttl.is_empty())
}

/// Deletes the lease with its key. If that fails, etcd does it when the lease ends.
async fn revoke(client: &Client, lease: &str) {
    let request = Request { path: "/v3/lease/revoke", body: json!({ "ID": lease }) };
    drop(client.call_within::<Value>(&request, ETCD_RENEWAL).await);
}
