//! A map for the caches of a connection. Most connections have few topics, and a hash table would double their memory.

use foldhash::HashMap;
use std::{borrow::Borrow, hash::Hash};

/// So many entries are searched one by one.
const SEARCHED: usize = 16;

/// An entry that contains its key.
pub(super) trait Keyed {
    type Key: Clone + Eq + Hash;

    fn key(&self) -> &Self::Key;
}

/// Entries keep their positions.
#[derive(Debug, Default)]
pub(super) struct List<K, T> {
    pub(super) entries: Vec<T>,
    /// Empty up to [`SEARCHED`] entries.
    positions: HashMap<K, usize>,
    /// The position after the one that [`Self::next_position`] has found last.
    next: usize,
}

impl<K: Clone + Eq + Hash, T: Keyed<Key = K>> List<K, T> {
    pub(super) fn position<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<usize>
    where
        K: Borrow<Q>,
    {
        if self.positions.is_empty() {
            return self.entries.iter().position(|entry| <K as Borrow<Q>>::borrow(entry.key()) == key);
        }
        self.positions.get(key).copied()
    }

    /// Like [`Self::position`], but without a search if keys come in the order of their entries.
    pub(super) fn next_position(&mut self, key: &K) -> Option<usize> {
        let is_next = self.entries.get(self.next).is_some_and(|entry| entry.key() == key);
        let at = if is_next { self.next } else { self.position::<K>(key)? };
        self.next = at + 1;
        Some(at)
    }

    /// Adds an entry with a new key, and returns its position.
    pub(super) fn push(&mut self, entry: T) -> usize {
        let at = self.entries.len();
        if at == self.entries.capacity() {
            self.entries.reserve_exact(at / 4 + 2);
        }
        self.entries.push(entry);
        if at >= SEARCHED {
            for (position, entry) in self.entries.iter().enumerate().skip(self.positions.len()) {
                self.positions.insert(entry.key().clone(), position);
            }
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Keyed for usize {
        type Key = Self;

        fn key(&self) -> &Self {
            self
        }
    }

    #[test]
    fn entries_keep_their_positions_when_the_list_gets_an_index() {
        let mut list = List::<usize, usize>::default();
        for count in 0..3 * SEARCHED {
            assert_eq!(list.position(&(count * 7)), None);
            assert_eq!(list.push(count * 7), count);
            assert!((0..=count).all(|at| list.position(&(at * 7)) == Some(at)));
            assert!((0..=count).chain([0, count]).all(|at| list.next_position(&(at * 7)) == Some(at)));
            assert_eq!(list.next_position(&1), None);
        }
    }
}
