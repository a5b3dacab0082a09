//! The key of the roster.

use super::super::{
    space::Space,
    wire::{Entry, Fault, Found, Txn, TxnAnswer, put, read, unchanged},
};
use pointsman_core::{
    fleet::{PeerId, Roster},
    limits::FAILSAFE_TIMEOUT,
};
use std::time::Duration;

/// How often a process tries to edit the roster. Each failure is the success of another one.
const ATTEMPTS: usize = 100;

pub(super) fn key(space: &Space) -> String {
    format!("{}/fleet/roster", space.prefix)
}

/// The roster with its revision. A damaged one counts as lost.
pub(super) fn parse(entry: Option<&Entry>) -> (Roster, u64) {
    let Some(entry) = entry else { return Default::default() };
    let roster = entry.value().ok().and_then(|text| serde_json::from_str(&text).ok());
    (roster.unwrap_or_else(|| Roster::lost(FAILSAFE_TIMEOUT)), entry.mod_revision.parse().unwrap_or(0))
}

/// The transaction that replaces the roster of this revision.
pub(super) fn replace(space: &Space, revision: u64, roster: &Roster) -> Txn {
    let (key, text) = (key(space), serde_json::to_string(roster).unwrap_or_default());
    Txn { conditions: vec![unchanged(&key, &revision.to_string())], then: vec![put(&key, &text)] }
}

/// Removes this process, which serves nobody any more. After the last member, newcomers lead at once.
///
/// One that is no member writes too, so that an admission in flight fails. Newcomers would wait for it otherwise.
pub(super) async fn leave(space: &Space, own: PeerId) -> Result<(), Fault> {
    update(space, |roster| roster.members.retain(|member| member.id != own)).await
}

/// The members in words, for a process outside of the fleet; `None`: there are none.
pub(in super::super) async fn holders(space: &Space) -> Result<Option<String>, Fault> {
    let words = format!(
        "a fleet that may serve without etcd (only if none of its processes runs any more, delete the key {})",
        key(space)
    );
    Ok((!load(space).await?.0.is_empty()).then_some(words))
}

/// Notes that unknown members may serve for so long, unless this etcd has had members.
pub(super) async fn mark_lost(space: &Space, timeout: Duration) -> Result<(), Fault> {
    update(space, |roster| {
        if *roster == Roster::default() {
            *roster = Roster::lost(timeout);
        }
    })
    .await
}

async fn update(space: &Space, edit: impl Fn(&mut Roster)) -> Result<(), Fault> {
    for _ in 0..ATTEMPTS {
        let (mut roster, revision) = load(space).await?;
        edit(&mut roster);
        if space.client.call::<TxnAnswer>(&(&replace(space, revision, &roster)).into()).await?.succeeded {
            return Ok(());
        }
    }
    Err(Fault::Refused("the fleet changed each time while it was read".into()))
}

async fn load(space: &Space) -> Result<(Roster, u64), Fault> {
    let found: Found = space.client.call(&read(&key(space))).await?;
    Ok(parse(found.kvs.first()))
}
