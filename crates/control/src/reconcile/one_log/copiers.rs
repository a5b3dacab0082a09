//! Chains with `replication: asynchronous`: a copier runs for each standby, and its requests change the places of the logs.

use super::super::{cluster::ClusterMonitor, events::Event, reconciler::Reconciler};
use crate::replication::{Around, Copier, Request, Side, View};
use pointsman_core::{
    cluster::{health::Standing, topology::is_internal},
    config::Replication,
};
use std::sync::Arc;
use tokio::sync::watch;

impl Reconciler {
    /// Shows the copiers of a chain its logs, and starts or ends them as its clusters require.
    pub(super) fn run_copiers(&mut self, at: usize) {
        let Some(view) = self.view_for_copiers(at) else { return };
        let chain = &mut self.chains[at];
        let Some(logs) = &mut chain.one_log else { return };
        let views = logs.copiers.views.get_or_insert_with(|| watch::Sender::new(view.clone())).clone();
        views.send_replace(view);
        let members = || self.clusters.iter().filter(|of| chain.clusters.contains(&of.config.name));
        let is_leaving = logs.is_switching() && logs.in_place().is_none();
        let Some(source) = members().find(|of| logs.is_on(&of.config.name) && !is_leaving) else { return };
        let standbys = || members().filter(|of| of.config.name != source.config.name);
        let serves = |copier: &Copier, to: &ClusterMonitor| {
            copier
                .clusters()
                .into_iter()
                .zip([source, to])
                .all(|(known, of)| Arc::ptr_eq(&known.topology, &of.shared.topology))
        };
        logs.copiers.running.retain(|copier| standbys().any(|to| serves(copier, to)));
        for standby in standbys() {
            if logs.copiers.running.iter().any(|copier| serves(copier, standby)) {
                continue;
            }
            let [source, target] = [source, standby].map(|of| Side {
                id: logs.id(&of.config.name).unwrap_or_default(),
                cluster: of.shared.clone(),
                dialer: self.around.dialer.of(&of.config.name),
                asker: of.poller.asker(),
                look_up: Arc::new(of.refresher.lookups()),
            });
            let (id, events) = (chain.id.clone(), self.events.clone());
            let around = Around {
                view: views.subscribe(),
                ask: Box::new(move |request| events.send(Event::Copier(id.clone(), request))),
                groups: chain.handover.groups.clone(),
                delivering: logs.copiers.delivering.clone(),
                clock: self.around.clock,
                tasks: self.around.tasks.child(),
            };
            logs.copiers.running.push(Copier::start(source, target, around));
        }
    }

    pub(in super::super) fn on_copier_request(&mut self, at: usize, request: Request) {
        let Some(logs) = &mut self.chains[at].one_log else { return };
        match request {
            Request::Hold(reply) => logs.copiers.hold = Some(reply),
            Request::Change(changes, reply) => {
                if !logs.change_places(&changes) {
                    return;
                }
                self.run_copiers(at);
                self.publish_next();
                let ticket = self.save();
                self.around.tasks.spawn(async move {
                    ticket.stored().await;
                    let _ = reply.send(());
                });
            }
        }
    }

    fn view_for_copiers(&self, at: usize) -> Option<View> {
        let chain = &self.chains[at];
        let logs = chain.one_log.as_ref().filter(|_| chain.replication == Replication::Asynchronous)?;
        let up = self
            .clusters
            .iter()
            .filter(|of| of.has_topics && of.health.verdict().standing == Standing::Quorum);
        let served = self.served_by(chain);
        Some(View {
            logs: logs.logs().clone(),
            topics: logs.topics.clone(),
            up: up.filter_map(|of| logs.id(&of.config.name)).collect(),
            wants: Arc::new(move |topic| !is_internal(topic) && served.has(topic)),
            rate: None,
        })
    }
}
