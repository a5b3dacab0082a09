//! The reconcile loop: it passes events, signals and requests to the reconciler, and lets the observers read it.

use super::{
    events::Event,
    membership::Fleet,
    observers::{
        histories::histories,
        readiness::ReadinessWatch,
        spares::want_spares,
        standbys::{copied_standbys, served_chains},
        status,
        survey::survey,
        tables,
    },
    one_log::logs_of,
    reconciler::Reconciler,
};
use crate::handle::Request;
use pointsman_core::observe::signal::Signal;
use tokio::{sync::mpsc, time::sleep_until};

/// The reconciler with its observers.
pub(super) struct Loop {
    reconciler: Reconciler,
    readiness: ReadinessWatch,
    evictions: tables::EvictionLog,
    /// Requests for the status that wait until a switch is stored or dropped.
    deferred: Vec<Request>,
}

impl Loop {
    pub(super) fn new(reconciler: Reconciler, readiness: ReadinessWatch) -> Self {
        Self { reconciler, readiness, evictions: tables::EvictionLog::default(), deferred: Vec::new() }
    }

    /// Runs until the control plane stops.
    pub(super) async fn run(
        mut self,
        mut events: mpsc::UnboundedReceiver<Event>,
        mut signals: mpsc::Receiver<Signal>,
        mut requests: mpsc::Receiver<Request>,
    ) {
        let stop = self.reconciler.around.tasks.stop.clone();
        self.tick();
        loop {
            let wake = self.reconciler.around.clock.instant(self.reconciler.next_wake());
            tokio::select! {
                () = stop.cancelled() => {
                    return self.reconciler.stop();
                }
                Some(event) = events.recv() => self.reconciler.on_event(event),
                Some(signal) = signals.recv() => self.reconciler.on_signal(&signal),
                Some(request) = requests.recv() => self.on_request(request),
                () = sleep_until(wake) => {}
            }
            // Events that came at the same time are all known before anything is decided.
            while let Ok(event) = events.try_recv() {
                self.reconciler.on_event(event);
            }
            self.tick();
        }
    }

    pub(super) fn tick(&mut self) {
        let Self { reconciler, readiness, evictions, .. } = self;
        let now = reconciler.around.clock.now();
        reconciler.begin_round(now);
        want_spares(&reconciler.local());
        readiness.check_readiness(reconciler, now);
        evictions
            .update(now, tables::all(&reconciler.clusters, &reconciler.virtual_clusters, &reconciler.chains));
        reconciler.end_round();
        // A change of routing applies a configuration.
        readiness.follow_config(reconciler);
        std::mem::take(&mut self.deferred).into_iter().for_each(|request| self.on_request(request));
    }

    fn on_request(&mut self, request: Request) {
        let reconciler = &mut self.reconciler;
        // A caller may have given up: its answer is then dropped.
        match request {
            Request::Alive(reply) => {
                let _ = reply.send(());
            }
            // The status must not show a switch that may yet be dropped.
            Request::Status(_) | Request::Histories(_) if reconciler.has_unstored_switch() => {
                self.deferred.push(request);
            }
            Request::Histories(reply) => drop(reply.send(histories(reconciler))),
            Request::Status(reply) => {
                let evidence = self.readiness.readiness_evidence(reconciler, reconciler.around.clock.now());
                let draft = status::Draft::new(reconciler, evidence);
                reconciler.around.tasks.spawn_blocking(move || drop(reply.send(draft.finish())));
            }
            Request::Logs(chain, reply) => {
                let _ = reply.send(logs_of(&reconciler.local(), &chain));
            }
            Request::Copies(name, reply) => drop(reply.send(copied_standbys(reconciler, &name))),
            Request::Served(reply) => drop(reply.send(served_chains(reconciler))),
            Request::PollTopics(cluster, reply) => {
                let Some(poll) = reconciler.cluster(&cluster).map(|of| of.refresher.poll()) else { return };
                reconciler.around.tasks.spawn(async move {
                    poll.await;
                    let _ = reply.send(());
                });
            }
            Request::Config(reply) => drop(reply.send(Box::new(reconciler.config.clone()))),
            Request::Apply(config, reply) => {
                let _ = reply.send(reconciler.configure(&config));
            }
            Request::Survey(chain, command, reply) => {
                let _ = reply.send(survey(reconciler, &chain, &command));
            }
            Request::Command(chain, order, reply) if reconciler.fleet.is_some() => {
                reconciler.with_fleet(|fleet, local| fleet.forward(local, &chain, order, reply));
            }
            Request::Command(chain, order, reply) => {
                let _ = reply.send(reconciler.command(&chain, order));
            }
            Request::ForgetMembers(reply) => {
                drop(
                    reply
                        .send(reconciler.fleet.as_deref_mut().map(Fleet::forget_members).unwrap_or_default()),
                );
            }
            Request::RollCall(reply) if reconciler.fleet.is_none() => drop(reply.send(Vec::new())),
            Request::RollCall(reply) => {
                reconciler.with_fleet(|fleet, local| fleet.begin_roll_call(local, reply));
            }
            Request::Snapshot(reply) => drop(reply.send(reconciler.decisions.snapshots.borrow().clone())),
            Request::Migrate(name, step, reply) => reconciler.on_migration_step(name, step, reply),
            Request::PreviewChain(name, cluster, reply) => {
                drop(reply.send(reconciler.preview_chain(&name, &cluster)));
            }
            Request::AddChain(name, cluster, reply) => {
                drop(reply.send(reconciler.propose_chain(&name, cluster)));
            }
            Request::Usage(.., reply) if reconciler.fleet.is_none() => drop(reply.send(Vec::new())),
            Request::Usage(parameters, now_ms, reply) => {
                reconciler.with_fleet(|fleet, local| fleet.ask_usage(local, parameters, now_ms, reply));
            }
            Request::Reload(_, reply) if reconciler.fleet.is_none() => drop(reply.send(Default::default())),
            Request::Reload(order, reply) => {
                reconciler.with_fleet(|fleet, local| fleet.order_reload(order, reply, local.now()));
            }
            Request::Save(reply) => {
                let _ = reply.send(reconciler.save_all());
            }
        }
    }
}
