//! Quotas: the budgets that limits give to clients and topics. All connections of a client share them.

use super::{
    bucket::{Bucket, Spending},
    budgets::{Budgets, Key, join},
    lock,
};
use crate::{
    Now,
    config::traffic::{Limit, Quantity, Selector},
    limits,
};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// A limit in force.
#[derive(Debug, Clone)]
pub struct ActiveLimit {
    /// Its selector as text.
    pub name: Arc<str>,
    /// Its values.
    pub limit: Limit,
    /// Whether a command has set it.
    pub by_command: bool,
    pub(super) throttled: Arc<AtomicU64>,
}

/// A connection's share in one budget.
#[derive(Debug)]
pub(crate) struct Quota {
    pub(crate) name: Arc<str>,
    pub(crate) value: u64,
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) throttled: Arc<AtomicU64>,
}

/// The budgets that are in use or not full.
#[derive(Debug, Default)]
pub(crate) struct Quotas(Mutex<Budgets>);

/// Less use of a budget is not worth a report to other instances yet.
const REPORTED: Duration = Duration::from_millis(20);

impl ActiveLimit {
    /// How often it has delayed or refused something.
    pub fn throttled(&self) -> u64 {
        self.throttled.load(Relaxed)
    }
}

impl Quota {
    pub(crate) fn note_throttled(&self) {
        self.throttled.fetch_add(1, Relaxed);
    }

    /// The connections that share this budget.
    pub(crate) fn holders(&self) -> u64 {
        // One reference is the table's.
        Arc::strong_count(&self.bucket) as u64 - 1
    }
}

impl Quotas {
    /// The client's own quota, and that of the whole virtual cluster. `limits` are in order of precedence.
    pub(crate) fn of_client(
        &self,
        limits: &[ActiveLimit],
        quantity: Quantity,
        client: [&Arc<str>; 2],
    ) -> Vec<Quota> {
        let first = |is_total: bool| {
            let fits = |s: &Selector| s.topic.is_none() && (*s == Selector::default()) == is_total;
            let mut fitting = limits.iter().filter(|active| fits(&active.limit.selector));
            fitting.find_map(|active| self.quota(active, quantity, client, None))
        };
        first(false).into_iter().chain(first(true)).collect()
    }

    pub(crate) fn of_topic(
        &self,
        limits: &[ActiveLimit],
        quantity: Quantity,
        client: [&Arc<str>; 2],
        topic: &Arc<str>,
    ) -> Option<Quota> {
        let fits = |selector: &Selector| selector.topic.is_some() && selector.matches_topic(topic);
        let mut fitting = limits.iter().filter(|active| fits(&active.limit.selector));
        fitting.find_map(|active| self.quota(active, quantity, client, Some(topic)))
    }

    fn quota(
        &self,
        active: &ActiveLimit,
        quantity: Quantity,
        [principal, client_id]: [&Arc<str>; 2],
        topic: Option<&Arc<str>>,
    ) -> Option<Quota> {
        let Limit { selector, values, burst, shared } = &active.limit;
        let value = values[quantity as usize].filter(|_| selector.matches_client(principal, client_id))?;
        let owner = [
            selector.principal.as_ref().map(|_| principal),
            selector.client_id.as_ref().map(|_| client_id),
            topic,
        ];
        let mut key = Key {
            limit: active.name.clone(),
            quantity,
            rate: (quantity != Quantity::Connections).then_some((value, *burst)),
            owner: owner.map(|name| name.filter(|_| !shared).cloned()),
        };
        let mut buckets = lock(&self.0);
        if !buckets.has_room(&key, limits::QUOTAS) {
            // Clients can make up client ids and topics, but not principals.
            key.owner[1..].fill(None);
        }
        let bucket = buckets.bucket(key, || Bucket::new(value, *burst)).clone();
        Some(Quota { name: active.name.clone(), value, bucket, throttled: active.throttled.clone() })
    }

    /// What the busiest budgets have spent since their last report.
    pub(super) fn report(&self, now: Now) -> Vec<(Key, Spending)> {
        let buckets = lock(&self.0);
        let used = buckets.iter().map(|(family, name, bucket)| (bucket.unshared(), family, name, bucket));
        let mut used: Vec<_> = used.filter(|(time, ..)| *time >= REPORTED).collect();
        used.sort_unstable_by_key(|(time, ..)| std::cmp::Reverse(*time));
        let busiest = used.into_iter().take(limits::FLEET_BUDGETS);
        busiest
            .filter_map(|(_, family, name, bucket)| Some((join(family, name), bucket.report(now)?)))
            .collect()
    }

    pub(super) fn learn(&self, key: Key, spending: Spending, now: Now) {
        let mut buckets = lock(&self.0);
        let has_room = buckets.has_room(&key, limits::QUOTAS);
        if let Some((rate, burst)) = key.rate.filter(|_| has_room) {
            buckets.bucket(key, || Bucket::new(rate, burst)).learn(spending, now);
        }
    }

    /// A client that reconnects finds its debt, so only full buckets are forgotten.
    pub(super) fn sweep(&self, now: Now) {
        lock(&self.0).retain(|bucket| Arc::strong_count(bucket) > 1 || !bucket.is_full(now));
    }
}
