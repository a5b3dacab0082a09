//! The leader epochs of migrated topics. Each topic has a shift, so that they never go back for clients.

use super::response::Place;
use crate::{
    log::migration::Placement,
    rules::{Partitions, request::Scan},
    snapshot::Migrated,
};
use pointsman_wire::{
    ApiKey,
    batch::{BatchEvent, Batches, patch_partition_leader_epoch},
    cursor::Kind,
    edit::walk_mut,
    error::DecodeError,
    schema::Entity,
    tables::fetch_response as fetch,
};

fn placement<'a>(migrated: &'a Migrated, scan: &Scan, number: usize) -> Option<&'a Placement> {
    migrated.get(scan.topics.get(scan.partitions.get(number)?.topic)?.name.as_deref()?)
}

/// Takes the shift off the epochs of a request. Epochs from before the last migration become −1, so clients need no new metadata.
pub(crate) fn request(
    (key, version): (ApiKey, i16),
    shape: &Partitions,
    body: &mut [u8],
    scan: &mut Scan,
    migrated: &Migrated,
) -> Result<(), DecodeError> {
    let mut count = 0_usize;
    walk_mut(key.request(version)?, version, body, |event, bytes| {
        count += usize::from(event.field.id == shape.ids.index && bytes.len() == 4);
        let Some(number) = count.checked_sub(1) else { return };
        if event.field.entity == Entity::LeaderEpoch
            && let Ok(epoch) = <[u8; 4]>::try_from(&*bytes).map(i32::from_be_bytes)
            && let Some(placement) = placement(migrated, scan, number)
        {
            bytes.copy_from_slice(&epoch.saturating_sub(placement.epoch_shift).max(-1).to_be_bytes());
            let asks_for_end =
                key == ApiKey::OFFSET_FOR_LEADER_EPOCH && event.field.id != shape.ids.current_epoch;
            if asks_for_end && (0..placement.epoch_shift).contains(&epoch) {
                scan.partitions[number].older = Some(epoch);
            }
        }
    })
}

/// Shifts the epochs in the answer of a chain.
pub(crate) fn response(
    (key, version): (ApiKey, i16),
    body: &mut [u8],
    scan: &Scan,
    migrated: &Migrated,
) -> Result<(), DecodeError> {
    let mut place = Place::default();
    walk_mut(key.response(version)?, version, body, |event, bytes| {
        place.follow(event, bytes, scan);
        let shown = |epoch: i32| match place.partition.and_then(|number| placement(migrated, scan, number)) {
            Some(placement) if epoch >= 0 => epoch.saturating_add(placement.epoch_shift),
            _ => epoch,
        };
        if event.field.entity == Entity::LeaderEpoch
            && let Ok(epoch) = <[u8; 4]>::try_from(&*bytes).map(i32::from_be_bytes)
        {
            bytes.copy_from_slice(&shown(epoch).to_be_bytes());
        } else if matches!(event.kind, Kind::Chunk { .. })
            && (key, event.field.id) == (ApiKey::FETCH, fetch::RESPONSES_PARTITIONS_RECORDS)
        {
            let mut batches = Batches::new(bytes.len());
            while let Ok(Some(next)) = batches.next(&bytes[batches.position()..]) {
                match next {
                    BatchEvent::Header { at, header: Some(header), .. } => {
                        let patched = patch_partition_leader_epoch(
                            &mut bytes[at..],
                            shown(header.partition_leader_epoch),
                        );
                        debug_assert!(patched, "the walker gives whole headers");
                    }
                    BatchEvent::End => return,
                    _ => {}
                }
            }
        }
    })
}
