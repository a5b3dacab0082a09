//! The transactional producers of topics that migrate: which they are, whether their transactions have ended, and what else they use.
//!
//! A producer counts for a topic from the first request that names it, before that request is forwarded.

use super::{Holder, Holders, Identity, Next, Renewal, Table};
use crate::{
    Now,
    limits::{BEGINNING_POLL, PRODUCER_TOPICS, RENEWAL_PAUSE_MAX, SETTLE_WAIT},
};
use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// Bytes of a topic in a [`Usage`]. Its name is shared with the topology.
const TOPIC: usize = 100;
/// For so long after a refused batch, those that were sent behind it may still arrive.
const IN_FLIGHT: Duration = Duration::from_secs(1);

type Names = BTreeSet<Arc<str>>;

/// When a transactional id last wrote to each topic, or committed offsets of it.
#[derive(Debug, Default)]
pub(super) struct Usage(HashMap<Arc<str>, Now>);

/// What has to migrate together with some topics, because a transaction is on one chain.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Companions {
    /// The further topics.
    pub topics: BTreeSet<Arc<str>>,
    /// The transactional ids that need them.
    pub producers: BTreeSet<Arc<str>>,
}

/// What the first request of a transaction waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The end of the migration.
    Cut,
    /// An id from the cluster of this term.
    Renewal { producer: Identity, term: i64 },
}

impl Usage {
    pub(super) fn bytes(&self) -> usize {
        TOPIC * self.0.len()
    }

    /// Returns whether this is the first use in its hour.
    pub(super) fn note(&mut self, topic: &Arc<str>, now: Now) -> bool {
        let before = self.0.insert(topic.clone(), now);
        if before.is_none() {
            self.0.retain(|_, used| now < *used + PRODUCER_TOPICS);
        }
        before.is_none_or(|before| before.as_secs() / 3_600 != now.as_secs() / 3_600)
    }

    pub(super) fn recent(&self, now: Now) -> Names {
        let recent = self.0.iter().filter(|(_, used)| now < **used + PRODUCER_TOPICS);
        recent.map(|(topic, _)| topic.clone()).collect()
    }
}

impl Holder {
    fn uses_any(&self, topics: &Names) -> bool {
        self.usage.as_ref().is_some_and(|usage| topics.iter().any(|topic| usage.0.contains_key(topic)))
    }
}

impl Table {
    pub(super) fn is_migrating(&self) -> bool {
        !self.leaving.is_empty() || self.moved > 0
    }

    /// The producer of a transactional id, if its next request can wait instead of being refused.
    fn may_wait(&self, name: &str, now: Now) -> Option<(i64, &Holder)> {
        let id = *self.names.get(name)?;
        let holder = self.producers.get(&id).filter(|holder| !self.is_partial() && holder.open.is_none())?;
        // A batch behind a refused one would become the first of the renewed producer.
        holder.refused_at.is_none_or(|at| now >= at + IN_FLIGHT).then_some((id, holder))
    }

    pub(super) fn is_leaving(&self, producer: i64) -> bool {
        !self.leaving.is_empty() && self.producers.get(&producer).is_some_and(|h| h.uses_any(&self.leaving))
    }
}

impl Holders {
    /// A request of a transaction names this topic.
    pub(crate) fn uses(&self, producer: Identity, topic: &Arc<str>, now: Now) {
        let mut table = self.table();
        let Table { producers, bytes, .. } = &mut *table;
        if let Some(holder) = producers.get_mut(&producer.id).filter(|h| h.epoch == producer.epoch) {
            let usage = holder.usage.get_or_insert_default();
            *bytes -= usage.bytes();
            let is_news = usage.note(topic, now);
            *bytes += usage.bytes();
            if is_news {
                table.announce_with(producer.id, &[], std::slice::from_ref(topic));
            }
        }
    }

    /// Whether this producer is the known holder of its transactional id.
    pub(crate) fn knows(&self, producer: Identity) -> bool {
        self.table().producers.get(&producer.id).is_some_and(|holder| holder.epoch == producer.epoch)
    }

    /// Whether topics of a producer have migrated since its client got its epoch.
    pub(crate) fn has_moved(&self, producer: i64) -> bool {
        self.table().producers.get(&producer).is_some_and(|holder| holder.moved_to.is_some())
    }

    /// The other topics that the producers of these topics have used lately, and so on. Only those count for which `is_near` is true.
    pub fn companions(
        &self,
        topics: &BTreeSet<Arc<str>>,
        is_near: impl Fn(&str) -> bool,
        now: Now,
    ) -> Companions {
        let used = |holder: &Holder| Some((holder.name.clone(), holder.usage.as_ref()?.recent(now)));
        let mut left: Vec<(Arc<str>, Names)> = self.table().producers.values().filter_map(used).collect();
        left.iter_mut().for_each(|(_, used)| used.retain(|topic| is_near(topic)));
        let (mut found, mut all) = (Companions::default(), topics.clone());
        loop {
            let linked: Vec<_> = left.extract_if(.., |(_, used)| !used.is_disjoint(&all)).collect();
            if linked.is_empty() {
                return Companions { topics: &all - topics, ..found };
            }
            for (name, used) in linked.into_iter().filter(|(_, used)| !used.is_subset(topics)) {
                found.producers.insert(name);
                all.extend(used);
            }
        }
    }

    /// The transactional ids that use these topics.
    pub fn users_of(&self, topics: &BTreeSet<Arc<str>>) -> Vec<Arc<str>> {
        let table = self.table();
        let users = table.producers.values().filter(|holder| holder.uses_any(topics));
        users.map(|holder| holder.name.clone()).collect()
    }

    /// The producers of these topics may end their transactions, and begin none. An empty set ends that.
    pub fn hold_topics(&self, topics: BTreeSet<Arc<str>>, now: Now) {
        let mut table = self.table();
        table.set_leaving(topics, None, now);
        table.announce_leaving();
        self.is_migrating.store(table.is_migrating(), Ordering::Release);
    }

    /// What a request of this transactional id waits for. `begins`: it may be the first one of its transaction; `cut`: the topics whose
    /// transactions have all ended.
    ///
    /// A request that waits blocks its connection. So none of an open transaction does. And since a connection may serve several producers,
    /// the others wait for only half of the time that open transactions have to end.
    pub(crate) fn wait(&self, name: &str, begins: bool, cut: Option<&Names>, now: Now) -> Option<Wait> {
        // A request that misses the start of a migration here is refused by `Holders::next`, which takes the lock.
        if cut.is_none() && !self.is_migrating.load(Ordering::Acquire) {
            return None;
        }
        let table = self.table();
        if !table.is_migrating() {
            self.is_migrating.store(false, Ordering::Release);
        }
        let (id, holder) = table.may_wait(name, now).filter(|(_, holder)| begins || holder.deferred)?;
        if cut.is_some_and(|topics| holder.uses_any(topics)) {
            return Some(Wait::Cut);
        }
        if holder.uses_any(&table.leaving) {
            return (now < table.leaving_since + SETTLE_WAIT / 2).then_some(Wait::Cut);
        }
        let term = holder.moved_to.filter(|_| !matches!(holder.renewal, Renewal::Done(..)))?;
        Some(Wait::Renewal { producer: Identity { id, epoch: holder.epoch }, term })
    }

    /// The producer of a transactional id, if it may begin a transaction and can wait for a renewal before.
    pub(crate) fn about_to_begin(&self, name: &str, now: Now) -> Option<Identity> {
        let table = self.table();
        let (id, holder) = table.may_wait(name, now)?;
        (table.held.is_empty() && !table.is_leaving(id)).then_some(Identity { id, epoch: holder.epoch })
    }

    /// The transactional id of a waiting producer, if the caller is to ask the cluster of this term for its renewal now.
    pub(crate) fn renews_ahead(&self, producer: Identity, term: i64, now: Now) -> Option<Arc<str>> {
        let (count, not_before) = self.table().producers.get(&producer.id)?.attempts;
        if now < not_before {
            return None;
        }
        let Next::Renew(name) = self.next(producer, term, true, true, now) else { return None };
        let pause = BEGINNING_POLL.saturating_mul(2_u32.saturating_pow(count / 2)).min(RENEWAL_PAUSE_MAX);
        self.table().producers.get_mut(&producer.id)?.attempts = (count.saturating_add(1), now + pause);
        Some(name)
    }

    /// A batch of this producer was refused because its transaction cannot begin yet.
    pub(crate) fn refused_batch(&self, producer: i64, now: Now) {
        if let Some(holder) = self.table().producers.get_mut(&producer) {
            holder.refused_at = Some(now);
        }
    }

    /// The transactional ids of the held producers, each with whether its transaction is open.
    pub fn held_producers(&self, now: Now) -> Vec<(Arc<str>, bool)> {
        let table = self.table();
        let held = table.producers.values().filter(|holder| holder.uses_any(&table.leaving));
        held.map(|holder| (holder.name.clone(), holder.open.is_some_and(|open| now < open.until))).collect()
    }

    /// These topics have migrated to the cluster of this term. Their producers are renewed before their next transaction, wherever it is:
    /// a cluster that remembers one of them would see a gap in its sequence numbers.
    ///
    /// Returns whether all peers know that. Until then it is repeated, and the topics stay held.
    pub fn move_users(&self, topics: &BTreeSet<Arc<str>>, term: i64) -> bool {
        let (mut table, mut users) = (self.table(), Vec::new());
        let Table { producers, bytes, moved, .. } = &mut *table;
        for (id, holder) in producers
            .iter_mut()
            .filter(|(_, holder)| holder.uses_any(topics) && holder.open.is_none_or(|open| open.term != term))
        {
            *moved += usize::from(holder.moved_to.replace(term).is_none());
            holder.attempts = (0, Now::ZERO);
            *bytes -= holder.set_renewal(Renewal::None);
            users.push(*id);
        }
        self.is_migrating.store(table.is_migrating(), Ordering::Release);
        users.iter().for_each(|id| table.announce(*id));
        users.iter().all(|id| table.is_confirmed(*id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::BEGINNING_WAIT;

    const S: Duration = Duration::from_secs(1);

    fn names(all: &[&str]) -> Names {
        all.iter().copied().map(Arc::from).collect()
    }

    fn of(id: i64) -> Identity {
        Identity { id, epoch: 3 }
    }

    /// The producer with id 0 has the transactional id `t0` and the first topics, and so on.
    fn using(topics: &[&[&str]]) -> Holders {
        let holders = Holders::default();
        for (id, topics) in (0..).zip(topics) {
            holders.holds(&format!("t{id}"), of(id), 60 * S, S);
            names(topics).iter().for_each(|topic| holders.uses(of(id), topic, S));
        }
        holders
    }

    #[test]
    fn companions_are_found_over_several_producers_for_a_day() {
        let holders = using(&[&["a", "b"], &["b", "c", "far"], &["far", "d"], &["a"]]);
        let found =
            |topics: &[&str], now: Now| holders.companions(&names(topics), |topic| topic != "far", now);
        assert_eq!(
            found(&["a"], S),
            Companions { topics: names(&["b", "c"]), producers: names(&["t0", "t1"]) }
        );
        assert_eq!(found(&["a", "b", "c"], S), Companions::default());
        assert_eq!(found(&["a"], S + PRODUCER_TOPICS), Companions::default());
    }

    #[test]
    fn only_the_producers_of_held_topics_wait_and_their_open_transactions_go_on() {
        let holders = using(&[&["a"], &["b"]]);
        let begin = |id| holders.next(of(id), 0, false, true, S);
        begin(0);
        holders.hold_topics(names(&["a"]), S);
        assert_eq!((begin(0), holders.held_producers(S)), (Next::Pass, vec![(Arc::from("t0"), true)]));
        holders.ended(of(0));
        assert_eq!((begin(0), begin(1)), (Next::Later, Next::Pass));
        assert_eq!(holders.held_producers(S), vec![(Arc::from("t0"), false)]);
        holders.hold_topics(Names::new(), S);
        assert_eq!(begin(0), Next::Pass);
    }

    #[test]
    fn a_migration_ends_the_renewal_of_its_producers_and_fences_their_predecessors() {
        let holders = using(&[&["a"], &["b"]]);
        holders.renewed(of(0), 7, Some(of(70)));
        holders.batch(of(0), 9, false, (&Arc::from("a"), 0), 7);
        holders.hold_topics(names(&["a"]), S);

        holders.move_users(&names(&["a"]), 8);

        assert_eq!((holders.here(0, 7), holders.last_in("t0")), (None, Some(8)));
        assert_eq!([0, 1].map(|id| holders.has_moved(id)), [true, false]);
        assert_eq!([2, 3].map(|epoch| holders.is_replaced(Identity { id: 0, epoch })), [true, false]);
        holders.holds("t0", Identity { id: 0, epoch: 4 }, 60 * S, S);
        assert!(!holders.has_moved(0), "a new epoch begins at sequence number 0");
        [0, 1].into_iter().for_each(|id| holders.forget(id));
        assert_eq!(holders.table().bytes, 0);
    }

    #[test]
    fn the_table_is_asked_only_from_a_migration_until_its_producers_have_new_epochs_or_are_gone() {
        let holders = using(&[&["a"], &["a"]]);
        let look = || (holders.wait("t1", true, None, S), holders.is_migrating.load(Ordering::Acquire));
        assert_eq!(look(), (None, false));
        holders.hold_topics(names(&["a"]), S);
        assert_eq!(look(), (Some(Wait::Cut), true));

        [7, 8].into_iter().for_each(|term| assert!(holders.move_users(&names(&["a"]), term)));
        holders.hold_topics(Names::new(), S);

        holders.forget(0);
        assert_eq!(look(), (Some(Wait::Renewal { producer: of(1), term: 8 }), true));
        holders.holds("t1", Identity { id: 1, epoch: 4 }, 60 * S, S);
        assert_eq!(look(), (None, false));
    }

    #[test]
    fn a_refused_renewal_is_repeated_with_growing_pauses_that_begin_anew_at_the_next_migration() {
        let holders = using(&[&["a"]]);
        for begun in [S, S + BEGINNING_WAIT] {
            holders.hold_topics(names(&["a"]), begun);
            holders.move_users(&names(&["a"]), 8);
            holders.hold_topics(Names::new(), begun);

            let mut asked = Vec::new();
            for poll in 0..500_u32 {
                if holders.renews_ahead(of(0), 8, begun + BEGINNING_POLL * poll).is_some() {
                    holders.renewed(of(0), 0, None);
                    asked.push(poll);
                }
            }

            assert_eq!(asked[..12], [0, 1, 2, 4, 6, 10, 14, 22, 30, 46, 62, 87]);
            assert_eq!(asked.len(), 28);
        }
    }

    #[test]
    fn a_successor_inherits_the_topics_but_not_the_open_transaction() {
        for successor in [Identity { id: 0, epoch: 4 }, of(9)] {
            let holders = using(&[&["a"]]);
            holders.next(of(0), 0, false, true, S);
            holders.holds("t0", successor, 60 * S, S);
            holders.hold_topics(names(&["a"]), S);
            assert_eq!(holders.held_producers(S), vec![(Arc::from("t0"), false)]);
        }
    }
}
