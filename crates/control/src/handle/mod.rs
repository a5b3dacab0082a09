//! Requests to the reconcile loop, which makes all decisions.

pub(crate) mod history;
pub(crate) mod lists;
pub mod preview;
pub mod reloads;
pub(crate) mod served;
pub mod topic_offsets;

use crate::{
    handle::{
        preview::{Difference, Preview, Survey},
        topic_offsets::NoLogs,
    },
    replication::standby::Copies,
    state::{Ticket, chain_id::ChainId},
    tasks::spawn_blocking,
    traffic::archive::Archive,
};
use pointsman_core::{
    config::Config,
    failover::{Command, Refusal},
    limits::SURVEY_WAIT,
    log::migration::Placements,
    observe::status::Status,
    snapshot::{Barrier, OneLog, Snapshot, VirtualCluster},
};
use std::sync::Arc;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

/// A request to the reconcile loop.
#[derive(Debug)]
pub enum Request {
    /// Checks that the loop runs.
    Alive(oneshot::Sender<()>),
    /// The status for `GET /v1/status`.
    Status(oneshot::Sender<Status>),
    /// The logs of a chain with `positions: one_log`.
    Logs(ChainId, oneshot::Sender<Result<OneLog, NoLogs>>),
    /// The standbys to which a virtual cluster copies its records. `None`: there is no such virtual cluster.
    Copies(Arc<str>, oneshot::Sender<Option<Copies>>),
    /// The chains with one log that a cluster serves now.
    Served(oneshot::Sender<Vec<crate::handle::served::ServedChain>>),
    /// The histories of the replicated chains. It takes what their deliveries have found.
    Histories(oneshot::Sender<Vec<history::History>>),
    /// Polls the topics of a cluster. The answer comes after that.
    PollTopics(Arc<str>, oneshot::Sender<()>),
    /// The snapshot that was published last.
    Snapshot(oneshot::Sender<Arc<Snapshot>>),
    /// The configuration in force.
    Config(oneshot::Sender<Box<Config>>),
    /// Plans and applies a valid configuration.
    Apply(Box<Config>, oneshot::Sender<Applied>),
    /// Checks a switch, and returns how to find out its consequences.
    Survey(ChainId, Command, oneshot::Sender<Result<Survey, CommandError>>),
    /// Ends the wait for former instances of a fleet, and names them.
    ForgetMembers(oneshot::Sender<Vec<Arc<str>>>),
    /// Finds out which instances of a fleet do not answer.
    RollCall(oneshot::Sender<Vec<Arc<str>>>),
    /// A command for a chain.
    Command(ChainId, Order, oneshot::Sender<Result<Decision, CommandError>>),
    /// Stores the state with everything that is known now.
    Save(oneshot::Sender<Ticket>),
    /// Asks the other instances of a fleet for their usage, with these parameters at this Unix time.
    Usage(Box<str>, u64, oneshot::Sender<UsageAnswers>),
    /// Lets the other instances of a fleet reload their files. The answer comes when they have.
    Reload(reloads::Order, oneshot::Sender<reloads::Outcomes>),
    /// A virtual cluster as it would be with a chain of this cluster. `None`: the cluster is not up.
    PreviewChain(Arc<str>, Arc<str>, oneshot::Sender<Result<Option<Arc<VirtualCluster>>, String>>),
    /// Gives a virtual cluster a chain of this cluster, without a route.
    AddChain(Arc<str>, Arc<str>, oneshot::Sender<Result<(), String>>),
    /// A step of a migration in a virtual cluster. The answer comes when it is complete or refused.
    Migrate(Arc<str>, MigrationStep, oneshot::Sender<Result<(), StepError>>),
}

/// What a migration needs of the reconcile loop.
#[derive(Debug)]
pub enum MigrationStep {
    /// Checks that the configuration allows migrations, and that the state can be stored.
    Check,
    /// Fails unless all instances can serve a copied topic. It changes nothing.
    CheckCopy,
    /// Waits until all connections have passed a barrier.
    Await(Barrier),
    /// Stores new placements without publishing them.
    Store {
        /// Those that they were made from.
        before: Arc<Placements>,
        /// The new ones.
        after: Arc<Placements>,
    },
    /// Ends the barrier, and publishes what was stored.
    Release,
}

/// Why a step of a migration has changed nothing.
#[derive(Debug)]
pub enum StepError {
    /// The configuration or the fleet does not allow it, for this reason.
    Refused(String),
    /// The placements have changed since the job read them, for example at a switch of any chain. It has to read them again.
    Stale,
    /// Requests from before its barrier are still in flight.
    Overdue,
}

/// The other instances of a fleet with their answers to a usage query; `None`: it did not come in time.
pub type UsageAnswers = Vec<(Arc<str>, Option<String>)>;

/// A command of an operator with its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    /// The command.
    pub command: Command,
    /// The name of the chain; `None`: the one that the command must mean.
    pub chain: Option<Arc<str>>,
    /// Allows a switch to a cluster that lacks topics that clients use, or has a different number of partitions.
    pub accept_differences: bool,
    /// Allows a switch that leaves direct clients on the old cluster.
    pub cut_off_direct: bool,
    /// A forced switch to the active cluster serves the topics that wait for a lost one.
    pub give_up_waiting: bool,
    /// Only previews the switch.
    pub dry_run: bool,
    /// The reason of the operator, for the history.
    pub reason: Option<Arc<str>>,
    /// The caller, as it describes itself.
    pub caller: Option<Arc<str>>,
}

impl From<Command> for Order {
    fn from(command: Command) -> Self {
        Self {
            command,
            chain: None,
            accept_differences: false,
            cut_off_direct: false,
            give_up_waiting: false,
            dry_run: false,
            reason: None,
            caller: None,
        }
    }
}

/// The result of a command. It is published, but not yet carried out: that is when the history has a switch of this
/// generation or a later one.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[schemars(rename = "Decided")]
pub struct Decision {
    /// Generation of the latest fence or activation, which belongs to this command if it moves anything.
    pub generation: u64,
    /// The name of the chain, if it is not the home chain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<Arc<str>>,
    /// The active cluster before the command.
    pub from: Option<Arc<str>>,
    /// The next active cluster; `None`: it does not change.
    pub to: Option<Arc<str>>,
    /// Warnings for the operator.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Only for a dry run: the consequences of the switch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview: Option<Preview>,
}

/// Why a command was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// There is no virtual cluster of this name.
    #[error("there is no virtual cluster {name:?}")]
    NoVirtualCluster {
        /// The name.
        name: Arc<str>,
        /// The existing ones.
        known: Vec<Arc<str>>,
    },
    /// There is no cluster of this name.
    #[error("there is no cluster {name:?}")]
    NoCluster {
        /// The name.
        name: Arc<str>,
        /// The existing ones.
        known: Vec<Arc<str>>,
    },
    /// The virtual cluster has no chain of this name.
    #[error("there is no chain {name:?}")]
    NoChain {
        /// The name.
        name: Arc<str>,
        /// The existing ones.
        known: Vec<Arc<str>>,
    },
    /// The command may mean any of these chains.
    #[error("this may mean the chains {}", .0.join(" and "))]
    SeveralChains(Vec<Arc<str>>),
    /// The cluster lacks topics that clients use, or has a different number of partitions.
    #[error("{to} differs in {total} {} that clients use", if *total == 1 { "topic" } else { "topics" })]
    Differs {
        /// The name of the cluster.
        to: Arc<str>,
        /// At most 100 of the topics.
        differences: Vec<Difference>,
        /// The number of these topics.
        total: usize,
    },
    /// Applications use the active cluster without Pointsman.
    #[error("a switch would cut off direct clients: {0}")]
    Direct(Arc<pointsman_core::observe::direct::DirectClients>),
    /// The failover machine refused it.
    #[error("{0}")]
    Refused(Refusal),
}

/// The result of a new configuration.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Applied {
    /// It is in force. Each line describes a change; none: nothing has changed.
    Changed(Vec<String>),
    /// Nothing was applied. Each line describes a change that needs a restart.
    Refused(Vec<String>),
}

/// The result of the checks before a command.
enum Checked {
    /// The command may be carried out, with these warnings.
    Go(Vec<String>),
    /// The result of a dry run.
    DryRun(Box<Decision>),
}

/// Sends requests to the reconcile loop. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Handle {
    requests: mpsc::Sender<Request>,
    /// The name of this instance in its fleet.
    pub(crate) instance: Option<Arc<str>>,
    /// An operator's clean copy waits for one that goes on by itself.
    pub(crate) clean_turn: Arc<tokio::sync::Mutex<()>>,
    /// A random number by which a clean copy tells this process from an earlier one of the same instance.
    pub(crate) process: Arc<std::sync::OnceLock<u64>>,
    /// Only with `peer_listen`.
    pub(crate) archive: Option<Arc<Archive>>,
    pub(crate) reports: crate::state::reports::Reports,
    pub(crate) reloads: Arc<reloads::Orders>,
    /// Of the configuration file in force.
    pub(crate) file: tokio::sync::watch::Sender<pointsman_core::fleet::FileDigests>,
    recent: Arc<lists::Recent>,
}

/// The reconcile loop has ended, because the process shuts down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the process is shutting down; ask again after its restart")]
pub struct ShuttingDown;

impl Handle {
    /// A handle, and the receiver for the reconcile loop.
    pub fn new() -> (Self, mpsc::Receiver<Request>) {
        let (requests, receiver) = mpsc::channel(64);
        (
            Self {
                requests,
                instance: None,
                clean_turn: Arc::default(),
                process: Arc::default(),
                archive: None,
                reports: Default::default(),
                reloads: Arc::default(),
                file: Default::default(),
                recent: Arc::default(),
            },
            receiver,
        )
    }

    /// Waits until the loop has handled this request.
    pub async fn alive(&self) -> Result<(), ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Alive(reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    /// The present status.
    pub async fn status(&self) -> Result<Status, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Status(reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    /// The logs of a virtual cluster with `positions: one_log`.
    pub async fn logs(&self, name: Arc<str>) -> Result<Result<OneLog, NoLogs>, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Logs(ChainId::home(&name), reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    /// Polls the topics of a cluster, and waits for that up to [`SURVEY_WAIT`].
    pub(crate) async fn poll_topics(&self, cluster: Arc<str>) {
        let (reply, answer) = oneshot::channel();
        if self.requests.send(Request::PollTopics(cluster, reply)).await.is_ok() {
            let _ = timeout(SURVEY_WAIT, answer).await;
        }
    }

    pub(crate) async fn usage_of_others(
        &self,
        parameters: &str,
        now_ms: u64,
    ) -> Result<UsageAnswers, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests
            .send(Request::Usage(parameters.into(), now_ms, reply))
            .await
            .map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    /// Sends a command to the loop. A switch is refused if the new cluster lacks topics that clients use, unless the
    /// order accepts that.
    pub async fn command(
        &self,
        name: Arc<str>,
        order: impl Into<Order>,
    ) -> Result<Result<Decision, CommandError>, ShuttingDown> {
        let order: Order = order.into();
        let chain = match &order.chain {
            Some(chain) => ChainId::further(&name, chain),
            None => ChainId::home(&name),
        };
        let warnings = match self.check_switch(&chain, &order).await? {
            Ok(Checked::Go(warnings)) => warnings,
            Ok(Checked::DryRun(decided)) => return Ok(Ok(*decided)),
            Err(refused) => {
                tracing::info!(virtual_cluster = &*name, "refused: {refused}");
                return Ok(Err(refused));
            }
        };
        warnings.iter().for_each(|warning| tracing::warn!(virtual_cluster = &*name, "{warning}"));
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Command(chain, order, reply)).await.map_err(|_| ShuttingDown)?;
        let done = answer.await.map_err(|_| ShuttingDown)?;
        Ok(done.map(|decided| Decision { warnings: [warnings, decided.warnings].concat(), ..decided }))
    }

    /// Checks the consequences of a switch. A forced switch is not checked.
    async fn check_switch(
        &self,
        chain: &ChainId,
        order: &Order,
    ) -> Result<Result<Checked, CommandError>, ShuttingDown> {
        let Command::Switch { to, force, .. } = &order.command else {
            return Ok(Ok(Checked::Go(Vec::new())));
        };
        if *force && !order.dry_run {
            return Ok(Ok(Checked::Go(Vec::new())));
        }
        let mut is_fresh = false;
        let (chain, generation, from, mut preview) = loop {
            let (reply, answer) = oneshot::channel();
            let request = Request::Survey(chain.clone(), order.command.clone(), reply);
            self.requests.send(request).await.map_err(|_| ShuttingDown)?;
            let Survey { chain, generation, from, look, refresh } =
                match answer.await.map_err(|_| ShuttingDown)? {
                    Ok(survey) => survey,
                    Err(refused) => return Ok(Err(refused)),
                };
            let preview = spawn_blocking(look).await.map_err(|_| ShuttingDown)?;
            if is_fresh || preview.differences_in_use == 0 {
                break (chain, generation, from, preview);
            }
            // The operator may have fixed the differences since the last poll.
            let _ = timeout(SURVEY_WAIT, refresh).await;
            is_fresh = true;
        };
        let direct = preview.direct.clone().filter(|direct| !direct.is_empty());
        let differs = !order.accept_differences && preview.differences_in_use > 0;
        preview.refused = !force && (differs || (direct.is_some() && !order.cut_off_direct));
        if order.dry_run {
            preview.instances_silent = self.roll_call().await?;
            let (to, preview) = (Some(to.clone()), Some(preview));
            let decision = Decision { generation, chain, from, to, warnings: Vec::new(), preview };
            return Ok(Ok(Checked::DryRun(Box::new(decision))));
        }
        if differs {
            let (mut differences, total) = (preview.differences, preview.differences_in_use);
            differences.retain(|d| d.in_use);
            return Ok(Err(CommandError::Differs { to: to.clone(), differences, total }));
        }
        Ok(match direct {
            Some(direct) if preview.refused => Err(CommandError::Direct(direct)),
            _ => {
                let cut_off = direct.map(|direct| format!("direct clients stay behind: {direct}"));
                Ok(Checked::Go(preview.warnings(to).into_iter().chain(cut_off).collect()))
            }
        })
    }

    pub(crate) async fn roll_call(&self) -> Result<Vec<Arc<str>>, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::RollCall(reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Snapshot(reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    pub(crate) async fn migrate(
        &self,
        name: Arc<str>,
        step: MigrationStep,
    ) -> Result<Result<(), StepError>, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Migrate(name, step, reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    /// Sends a request, and waits for its answer.
    pub(crate) async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(request(reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }

    /// Stores the state, and waits until that has succeeded.
    pub async fn save(&self) -> Result<(), ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Save(reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)?.stored().await;
        Ok(())
    }

    /// Plans and applies a configuration.
    pub async fn apply(&self, config: Config) -> Result<Applied, ShuttingDown> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Apply(Box::new(config), reply)).await.map_err(|_| ShuttingDown)?;
        answer.await.map_err(|_| ShuttingDown)
    }
}
