//! Slots that are dealt to instances, each of which advertises its own host.
//!
//! Every instance computes the same result from the same hosts. They may differ for a moment, because every instance serves every slot.

use crate::config::{Address, name_of_slot};
use std::{collections::BTreeSet, sync::Arc};
use uuid::Uuid;

/// Gives each slot one of the hosts; without hosts they stay as they are. Of the hosts with the fewest slots, a hash chooses.
pub fn deal(slots: &[Address], hosts: &BTreeSet<Arc<str>>) -> Arc<[Address]> {
    let mut counts: Vec<(&Arc<str>, usize)> = hosts.iter().map(|host| (host, 0)).collect();
    let dealt = slots.iter().enumerate().map(|(slot, address)| {
        let hash = |host: &str| {
            Uuid::new_v5(&Uuid::NAMESPACE_DNS, format!("{slot} {} {host}", address.port).as_bytes())
        };
        let Some((host, count)) = counts.iter_mut().min_by_key(|(host, count)| (*count, hash(host))) else {
            return address.clone();
        };
        *count += 1;
        Address { host: name_of_slot(host, slot).into(), port: address.port }
    });
    dealt.collect()
}
