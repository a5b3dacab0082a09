//! Resets by client id on instances that are in [lockstep](crate::fleet::lockstep). A consumer gets its error from one instance, and may ask
//! another for its new position.

use super::{Client, Seek, Seeks};
use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica},
    limits::{LOCKSTEP_PARTITIONS, RESETS, SEEK_WINDOW},
};
use std::sync::atomic::Ordering;

/// A client id, the sender's time, and seeks of that client.
type Change = (Box<[u8]>, Now, Vec<((String, i32), Seek)>);

impl Seeks {
    /// The number of a connection among those of all instances; `None`: it must get no error, because not all would learn of that.
    pub(crate) fn connection(&self, number: u64) -> Option<u64> {
        self.outlet
            .get()
            .map_or(Some(number), |outlet| (!outlet.is_out_of_step()).then_some(number ^ outlet.process))
    }

    /// Tells the peers of the seeks that have changed.
    pub(super) fn announce(&self, client: &mut Client, now: Now) {
        let Some(outlet) = self.outlet.get() else { return };
        client.announced.retain(|partition, _| client.seeks.contains_key(partition));
        let mut changed = Vec::new();
        for (partition, seek) in &mut client.seeks {
            if client.announced.get(partition) != Some(seek) {
                seek.version = (seek.version.0, seek.version.1.saturating_add(1), outlet.process);
                changed.push((partition.clone(), *seek));
            }
        }
        self.send(&client.id, &changed, now);
        client.announced.extend(changed);
    }

    fn send(&self, id: &[u8], seeks: &[((String, i32), Seek)], now: Now) {
        let Some(outlet) = self.outlet.get() else { return };
        seeks.chunks(LOCKSTEP_PARTITIONS).for_each(|seeks| _ = outlet.announce(&(id, now, seeks)));
    }
}

/// Nothing is forgotten: an outdated seek can only answer a consumer with its target.
impl Replica for Seeks {
    fn connect(&self, outlet: Outlet) {
        self.outlet.get_or_init(|| outlet);
    }

    fn merge(&self, change: &str, _: u64, now: Now) {
        let Ok((id, sent, seeks)) = serde_json::from_str::<Change>(change) else { return };
        let mut clients = self.clients();
        let known = clients.iter().position(|client| client.id == id).and_then(|at| clients.remove(at));
        let mut client = known.unwrap_or_else(|| Client { id, ..Client::default() });
        for (partition, mut seek) in seeks {
            client.starts = client.starts.max(seek.version.0);
            if client.seeks.get(&partition).is_none_or(|own| own.version < seek.version) {
                seek.until = seek.until.saturating_add(now).saturating_sub(sent).min(now + SEEK_WINDOW);
                client.announced.insert(partition.clone(), seek);
                client.seeks.insert(partition, seek);
            }
        }
        client.update();
        clients.push_back(client);
        if clients.len() > RESETS
            && let Some(first) = (0..clients.len()).min_by_key(|at| clients[*at].active_until)
        {
            clients.remove(first);
        }
        self.is_active.store(true, Ordering::Relaxed);
    }

    fn announce_all(&self, now: Now) {
        for client in &*self.clients() {
            // Ended ones count for the number of the next reset. They must not come to life on a clock that has just begun.
            let as_sent = |seek: &Seek| if now < seek.active_until() { *seek } else { seek.ended() };
            let seeks = client.seeks.iter().map(|(partition, seek)| (partition.clone(), as_sent(seek)));
            self.send(&client.id, &Vec::from_iter(seeks), now);
        }
    }
}
