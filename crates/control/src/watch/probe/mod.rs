//! Health probes, with one task for each broker.
//!
//! [`pointsman_core::cluster::health`] decides when a probe is due, and what its outcome means. Probes of one broker may
//! overlap, so that timeouts do not add up. One connection stays open between probes. When it ends, that is reported at
//! once, so a killed broker is noticed within milliseconds.

mod fair;
mod quorum;
mod simple;

use crate::{
    kafka::{Admin, CallError, Connection},
    tasks::Tasks,
};
use fair::{Timed, fair};
use pointsman_core::{
    cluster::{
        api_versions::ApiVersions,
        health::{Outcome, Probe},
        topology::Observation,
    },
    config::{Address, HealthConfig, ProbeKind},
};
use pointsman_socket::{Access, Dialer};
use quorum::{QuorumWatch, Reach};
use std::{future::pending, sync::Arc};
use tokio::{sync::mpsc, task::JoinSet, time::Instant};

/// Larger than the number of probes that the health rules allow in flight.
const QUEUE: usize = 128;

type Answer = Result<(Option<Box<BrokerInfo>>, Option<Connection>), CallError>;

/// A report of a prober.
#[derive(Debug)]
pub(crate) enum Report {
    /// The result of a probe.
    Probed {
        /// The probe.
        probe: Probe,
        /// Its outcome.
        outcome: Outcome,
        /// What the broker has reported.
        info: Option<Box<BrokerInfo>>,
    },
    /// The open connection ended without a request in flight.
    ConnectionEnded(Address),
}

/// The content of a successful probe.
#[derive(Debug)]
pub(crate) struct BrokerInfo {
    /// The API versions of the broker.
    pub(crate) api_versions: ApiVersions,
    /// The brokers of the cluster.
    pub(crate) observation: Observation,
    /// A note for operators.
    pub(crate) note: Option<&'static str>,
}

/// Sends probes to the task of a broker. Dropping this ends the task.
#[derive(Debug)]
pub(crate) struct Prober {
    probes: mpsc::Sender<Probe>,
    tasks: Tasks,
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.tasks.stop.cancel();
    }
}

impl Prober {
    /// Starts the task. `report` must not block.
    pub(crate) fn start(
        broker: Address,
        rules: &HealthConfig,
        dialer: &Dialer,
        tasks: &Tasks,
        report: impl Fn(Report) + Send + Sync + 'static,
    ) -> Self {
        let tasks = tasks.child();
        let (probes, receiver) = mpsc::channel(QUEUE);
        let watch = QuorumWatch::new();
        if rules.probe == ProbeKind::Kafka {
            tasks.spawn(watch.clone().run(broker.clone(), rules.interval, dialer.clone()));
        }
        let tls = match &rules.probe {
            ProbeKind::Http { tls: Some(tls), .. } => Some(Access::encrypted(tls)),
            _ => None,
        };
        let asker = Arc::new(Asker { broker, rules: rules.clone(), watch, tls, dialer: dialer.clone() });
        tasks.spawn(run(asker, receiver, report));
        Self { probes, tasks }
    }

    /// Starts a probe.
    pub(crate) fn probe(&self, probe: Probe) {
        // The queue has room for more probes than may be in flight.
        let _ = self.probes.try_send(probe);
    }
}

struct Asker {
    broker: Address,
    rules: HealthConfig,
    watch: QuorumWatch,
    /// TLS for HTTP probes.
    tls: Option<Access>,
    dialer: Dialer,
}

struct Finding {
    probe: Probe,
    outcome: Outcome,
    info: Option<Box<BrokerInfo>>,
    kept: Option<Connection>,
}

async fn run(asker: Arc<Asker>, mut probes: mpsc::Receiver<Probe>, report: impl Fn(Report)) {
    let mut in_flight = JoinSet::new();
    let mut kept: Option<Connection> = None;
    loop {
        tokio::select! {
            probe = probes.recv() => {
                let Some(probe) = probe else { return };
                let asker = asker.clone();
                let connection = kept.take();
                in_flight.spawn(async move { asker.probe(probe, connection).await });
            }
            Some(Ok(finding)) = in_flight.join_next() => {
                let Finding { probe, outcome, info, kept: connection } = finding;
                kept = kept.or(connection);
                report(Report::Probed { probe, outcome, info });
            }
            () = ended(kept.as_mut()) => {
                kept = None;
                report(Report::ConnectionEnded(asker.broker.clone()));
            }
        }
    }
}

async fn ended(kept: Option<&mut Connection>) {
    match kept {
        Some(connection) => connection.ended().await,
        None => pending().await,
    }
}

impl Asker {
    async fn probe(&self, probe: Probe, kept: Option<Connection>) -> Finding {
        let started = Instant::now();
        let (outcome, info, kept) = match fair(self.rules.timeout, self.ask(kept)).await {
            Timed::Starved | Timed::Done(Err(CallError::Shortage(_))) => (Outcome::Discarded, None, None),
            Timed::Silent => {
                let reason = self.describe(&format!("no answer within {:?}", self.rules.timeout));
                (Outcome::Failure { reason, refused: false }, None, None)
            }
            Timed::Done(Err(CallError::Denied(why))) => {
                (Outcome::Denied { reason: why.to_string().into() }, None, None)
            }
            Timed::Done(Err(error)) => {
                let refused = matches!(error, CallError::Refused);
                (Outcome::Failure { reason: self.describe(&error.to_string()), refused }, None, None)
            }
            Timed::Done(Ok((info, kept))) => (self.success(started), info, kept),
        };
        let outcome = self.check_recovery(outcome).await;
        Finding { probe, outcome, info, kept }
    }

    /// The reason of a failure. For an HTTP probe it has the URL, because that is another port than the broker's.
    fn describe(&self, wrong: &str) -> Arc<str> {
        match &self.rules.probe {
            ProbeKind::Http { port, path, tls, .. } => {
                let scheme = if tls.is_some() { "https" } else { "http" };
                let address = Address { host: self.broker.host.clone(), port: *port };
                format!("GET {scheme}://{address}{path}: {wrong}").into()
            }
            ProbeKind::Kafka | ProbeKind::Tcp => wrong.into(),
        }
    }

    /// Distinguishes a broker in recovery mode from one that is down: its HTTP probe fails, but its Kafka port is open.
    async fn check_recovery(&self, outcome: Outcome) -> Outcome {
        let Outcome::Failure { reason, .. } = &outcome else { return outcome };
        if !matches!(self.rules.probe, ProbeKind::Http { .. }) {
            return outcome;
        }
        match fair(self.rules.timeout, simple::tcp(&self.broker, &self.dialer, self.rules.timeout)).await {
            Timed::Done(Err(CallError::Shortage(_))) => Outcome::Discarded,
            Timed::Done(Ok(())) => {
                Outcome::Recovery { reason: format!("{reason}, but its Kafka port is open").into() }
            }
            Timed::Done(Err(error)) => {
                let refused = matches!(error, CallError::Refused);
                Outcome::Failure { reason: format!("{reason}; its Kafka port: {error}").into(), refused }
            }
            Timed::Silent => Outcome::Failure { reason: reason.clone(), refused: false },
            Timed::Starved => Outcome::Discarded,
        }
    }

    /// The outcome for a broker that answers: it is healthy unless it has lost the metadata quorum.
    fn success(&self, started: Instant) -> Outcome {
        match self.watch.cut_off() {
            Some(since) => {
                let reason = format!("no metadata quorum for {:.1} s", since.as_secs_f64()).into();
                Outcome::Failure { reason, refused: false }
            }
            None => Outcome::Success { took: started.elapsed() },
        }
    }

    async fn ask(&self, kept: Option<Connection>) -> Answer {
        let (dialer, patience) = (&self.dialer, self.rules.timeout);
        match &self.rules.probe {
            ProbeKind::Tcp => simple::tcp(&self.broker, dialer, patience).await.map(|()| (None, None)),
            ProbeKind::Http { port, path, status, .. } => {
                let tls = self.tls.as_ref();
                let asked = simple::http(&self.broker, *port, path, *status, tls, dialer, patience);
                asked.await.map(|()| (None, None))
            }
            ProbeKind::Kafka => {
                // An error on the open connection only means that it has ended. A new connection shows the reason.
                if let Some(kept) = Connection::renew(kept, dialer).await
                    && let Ok(found) = self.ask_kafka(kept).await
                {
                    return Ok(found);
                }
                self.ask_kafka(Connection::from(dialer.open(&self.broker, patience).await?)).await
            }
        }
    }

    async fn ask_kafka(&self, mut connection: Connection) -> Answer {
        let api_versions = connection.api_versions().await?;
        if let Some(offset) = connection.metadata_offset() {
            self.watch.saw_offset(offset);
        }
        let observation = Admin::Broker(&mut connection).observe(Some(&[])).await?;
        let note = match self.watch.reach() {
            Reach::Unsupported => Some("its brokers cannot be asked for the metadata quorum"),
            Reach::NotAllowed => Some("the metadata quorum cannot be asked with these credentials"),
            Reach::Well | Reach::Lost(..) => None,
        };
        Ok((Some(Box::new(BrokerInfo { api_versions, observation, note })), Some(connection)))
    }
}
