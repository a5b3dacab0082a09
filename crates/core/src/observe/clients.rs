//! Who is connected to a virtual cluster: its principals, each with the number of its connections.

mod open;

pub(crate) use open::Tracker;
pub use open::{Activity, OpenConnections, TopicUse};

use crate::access::auth::login::Identity;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// Connections by principal and by how it was proved. There is no entry without a connection, so their number is bounded.
#[derive(Debug, Clone, Default)]
pub struct Clients(Arc<Mutex<BTreeMap<Who, u64>>>);

/// A principal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Who {
    /// Its name, without `User:`.
    pub name: Arc<str>,
    /// The SASL mechanism, or `certificate`.
    pub by: &'static str,
}

impl From<&Identity> for Who {
    fn from(identity: &Identity) -> Self {
        Self {
            name: identity.name.as_str().into(),
            by: identity.mechanism.map_or("certificate", |m| m.name()),
        }
    }
}

/// A connection: it counts for as long as this lives.
#[derive(Debug)]
pub struct Presence {
    clients: Clients,
    who: Who,
}

impl Clients {
    /// One more connection of this principal.
    pub fn enter(&self, who: Who) -> Presence {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(who.clone()).or_default() += 1;
        Presence { clients: self.clone(), who }
    }

    /// Everybody, those with most connections first.
    pub fn list(&self) -> Vec<(Who, u64)> {
        let counts = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut list: Vec<_> = counts.into_iter().collect();
        list.sort_by_key(|(_, connections)| std::cmp::Reverse(*connections));
        list
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        let mut counts = self.clients.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = counts.get_mut(&self.who) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.who);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_listed_for_as_long_as_it_has_connections() {
        let clients = Clients::default();
        let who = |name: &str, by| Who { name: name.into(), by };
        let first = clients.enter(who("a", "PLAIN"));
        let others = [clients.enter(who("b", "PLAIN")), clients.enter(who("b", "PLAIN"))];
        let by_certificate = clients.enter(who("b", "certificate"));
        let expected = [(who("b", "PLAIN"), 2), (who("a", "PLAIN"), 1), (who("b", "certificate"), 1)];
        assert_eq!(clients.list(), expected);
        drop((first, others));
        assert_eq!(clients.list(), [(who("b", "certificate"), 1)]);
        drop(by_certificate);
        assert!(clients.list().is_empty());
    }
}
