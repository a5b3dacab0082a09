//! The way of `reload --all`: its order and the outcomes travel as facts.

use super::super::{membership::Fleet, reload_orders::Given};
use crate::handle::reloads::{Order, Outcomes, Reloaded};
use pointsman_core::{Now, fleet::facts::Fact};
use tokio::sync::oneshot::Sender;

const CUT_OFF: &str = "it was not asked, because etcd is out of reach: reload it directly";

impl Fleet {
    /// Lets each other instance that has a lease reload.
    pub(in super::super) fn order_reload(&mut self, order: Order, reply: Sender<Outcomes>, now: Now) {
        let others = self.member.view().instances.keys().filter(|name| *name != self.member.name());
        let mut given = Given::new(order, others.cloned().collect(), reply, now);
        if self.is_cut_off() && !self.member.lease().is_current() {
            given.settle(|_| Some(Reloaded::failure(CUT_OFF)));
        }
        self.reloads.push(given);
    }

    /// An order that is not fresh has waited for this instance to start or to reach etcd. Its command may have ended, and the file changed.
    pub(in super::super) fn on_reload_fact(&mut self, fact: &Fact, is_fresh: bool) {
        match fact {
            Fact::ReloadOrdered { id, caller } if is_fresh => {
                self.migrations.handle.reloads.take(Order { id: *id, caller: caller.clone() });
            }
            Fact::Reloaded { id, instance, applied, details } => {
                let outcome = || Reloaded { applied: *applied, details: details.clone() };
                for given in self.reloads.iter_mut().filter(|given| given.order.id == *id) {
                    given.settle(|name| (*name == **instance).then(outcome));
                }
            }
            _ => {}
        }
    }

    pub(super) fn exchange_reloads(&mut self, now: Now) {
        let mut facts = Vec::new();
        for (id, Reloaded { applied, details }) in self.migrations.handle.reloads.take_answers() {
            facts.push(Fact::Reloaded { id, instance: self.member.name().clone(), applied, details });
        }
        for given in &mut self.reloads {
            facts.extend(given.advance(self.member.view(), now));
        }
        for given in self.reloads.extract_if(.., |given| given.awaited.is_empty()) {
            drop(given.reply.send(given.outcomes));
        }
        if let Some(journal) = self.journals.values().next() {
            facts.into_iter().for_each(|fact| journal.note(fact));
        }
    }
}
