//! The key of the roster.

use super::super::{
    space::Space,
    wire::{Entry, Fault, Found, Txn, TxnAnswer, put, read, unchanged},
};
use pointsman_core::{
    fleet::{PeerId, Roster},
    limits::FAILSAFE_TIMEOUT,
};

/// How often a member tries to remove itself. Each failure is the success of another one.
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
pub(super) async fn leave(space: &Space, own: PeerId) -> Result<(), Fault> {
    for _ in 0..ATTEMPTS {
        let found: Found = space.client.call(&read(&key(space))).await?;
        let (mut roster, revision) = parse(found.kvs.first());
        if !roster.has(own) {
            break;
        }
        roster.members.retain(|member| member.id != own);
        space.client.call::<TxnAnswer>(&(&replace(space, revision, &roster)).into()).await?;
    }
    Ok(())
}
