//! Placeholders: before a planned switch they form the groups on its target (`docs/decisions/0044-placeholders.md`).
//!
//! A broker delays the first rebalance of an empty group. A member without topics takes that delay, while the real ones still read. It never
//! joins again, so their rebalance waits until it leaves.

use crate::{
    kafka::{
        Admin, CallError, Connection,
        admin::groups::{Group, Protocol},
    },
    tasks::Tasks,
};
use pointsman_core::{
    Now,
    cluster::Cluster,
    groups::members::{Members, Placeholder},
    limits::{FORM_DELAYS, FORM_WAIT, PLACEHOLDER_SESSION, PLACEHOLDERS},
    support::error::{
        COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, REBALANCE_IN_PROGRESS,
    },
};
use pointsman_socket::Dialer;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

const DELAY_KEY: &str = "group.initial.rebalance.delay.ms";
/// Deadline of a step that no broker delays.
const STEP: Duration = Duration::from_secs(3);
/// No placeholder stays longer, whatever its broker does.
const LIFE: Duration = Duration::from_secs(120);
const HEARTBEAT: Duration = Duration::from_millis(100);
/// Their members read while they join.
const COOPERATIVE: [&str; 2] = ["cooperative-sticky", "stream"];

/// The clusters of a planned switch.
pub(crate) struct Placeholders {
    pub(crate) source: Arc<Cluster>,
    pub(crate) target: Arc<Cluster>,
    pub(crate) dialer: Dialer,
    pub(crate) members: Arc<Members>,
}

/// Running placeholders. When this is dropped, those leave that no member has followed.
pub(crate) struct Forming {
    pub(crate) target: Arc<str>,
    /// When that is due.
    pub(crate) until: Now,
    joining: Weak<()>,
    _needed: Arc<()>,
}

/// What each placeholder gets of a [`Forming`].
#[derive(Clone)]
struct Task {
    /// Dropped when the switch need not wait for it any more.
    joining: Option<Arc<()>>,
    needed: Weak<()>,
    /// That of the target's brokers.
    delay: Duration,
}

/// A connection to the coordinator of a group.
struct Coordinator(Connection, String);

impl Forming {
    pub(crate) fn is_formed(&self) -> bool {
        self.joining.strong_count() == 0
    }
}

impl Placeholders {
    pub(crate) fn start(self, groups: Vec<Box<str>>, until: Now, tasks: &Tasks) -> Forming {
        let (joining, owned, target) = (Arc::new(()), Arc::new(()), self.target.name.clone());
        let needed = Arc::downgrade(&owned);
        let forming = Forming { target, until, joining: Arc::downgrade(&joining), _needed: owned };
        tasks.spawn(Box::pin(async move {
            let delay = timeout(STEP, self.delay()).await;
            match delay.unwrap_or_else(|_| Err(CallError::Unanswered("no answer in time".into()))) {
                Ok(delay) if FORM_DELAYS.contains(&delay) => {
                    self.run(groups, Task { joining: Some(joining), needed, delay }).await;
                }
                Ok(_) => {}
                Err(why) => tracing::info!(cluster = &*self.target.name, "no groups are formed: {why}"),
            }
        }));
        forming
    }

    async fn run(self, groups: Vec<Box<str>>, task: Task) {
        let (this, mut all) = (Arc::new(self), JoinSet::new());
        for group in groups.into_iter().take(PLACEHOLDERS) {
            let (this, task) = (this.clone(), task.clone());
            all.spawn(async move {
                if let Ok(Err(error)) = timeout(LIFE, Box::pin(this.form(&group, task))).await {
                    tracing::info!(
                        cluster = &*this.target.name,
                        ?group,
                        "the group has no placeholder: {error}"
                    );
                }
            });
        }
        drop(task);
        all.join_all().await;
    }

    async fn delay(&self) -> Result<Duration, CallError> {
        let (node, mut broker) = self.open(&self.target, None).await?;
        let millis = Admin::Broker(&mut broker).broker_setting(node, DELAY_KEY).await?;
        let hidden = || format!("{DELAY_KEY} is not shown; that needs DescribeConfigs on the cluster");
        millis
            .and_then(|text| text.parse().ok())
            .map(Duration::from_millis)
            .ok_or_else(|| CallError::Unanswered(hidden()))
    }

    async fn form(&self, group: &str, mut task: Task) -> Result<(), CallError> {
        let (mut source, mut target) =
            tokio::try_join!(self.coordinator(&self.source, group), self.coordinator(&self.target, group))?;
        let (mut moving, found) = tokio::try_join!(source.describe(), target.describe())?;
        let is_eager = moving.protocol_type == "consumer" && !COOPERATIVE.contains(&&*moving.assignor);
        if !is_eager
            || moving.state != "Stable"
            || !found.members.is_empty()
            || task.needed.strong_count() == 0
        {
            return Ok(());
        }
        let Some(own) = target.admin().join_alone(&moving).await? else { return Ok(()) };
        self.members.set_placeholder(&self.target.name, group, Some(own.clone()));
        drop(task.joining.take());
        // If it just expired, members that have joined by then would get partitions without any delay.
        let mut source = Some(source);
        while self.stay((&mut source, &mut target), &mut moving, &own, &task).await.is_err() {
            sleep(HEARTBEAT).await;
            target = self.coordinator(&self.target, group).await?;
        }
        let left = target.admin().leave(group, &own).await;
        self.members.set_placeholder(&self.target.name, group, None);
        left
    }

    /// Returns when all members have followed, or none will. Each gives up its partitions before it joins, and gets none while this waits.
    async fn stay(
        &self,
        (source, target): (&mut Option<Coordinator>, &mut Coordinator),
        moving: &mut Group,
        own: &Placeholder,
        task: &Task,
    ) -> Result<(), CallError> {
        let (mut has_changed, mut renewed) = (false, Instant::now());
        let (mut joined, mut last_join) = (0, Instant::now());
        loop {
            match target.admin().heartbeat(&moving.id, own).await? {
                0 if has_changed || task.needed.strong_count() == 0 => return Ok(()),
                0 => match describe_again(source).await {
                    // Without its assignor a member could not join at all.
                    Some(now) if now.state != "Stable" || now.assignor != moving.assignor => {
                        has_changed = true;
                    }
                    Some(now) => *moving = now,
                    None => {}
                },
                REBALANCE_IN_PROGRESS => {
                    let found = target.describe().await?;
                    if found.members.len() > joined {
                        (joined, last_join) = (found.members.len(), Instant::now());
                    }
                    // A broker waits for a further member between one and two delays.
                    let delays = match has_all(&found, moving) {
                        true => u32::from(self.members.has_readers(&self.source.name, &moving.id)),
                        false => 2,
                    };
                    if last_join.elapsed() >= delays * task.delay {
                        return Ok(());
                    }
                }
                COORDINATOR_LOAD_IN_PROGRESS..=NOT_COORDINATOR => {
                    return Err(CallError::Unanswered("the coordinator has moved".into()));
                }
                _ => return Ok(()),
            }
            if renewed.elapsed() >= PLACEHOLDER_SESSION / 3 {
                self.members.set_placeholder(&self.target.name, &moving.id, Some(own.clone()));
                renewed = Instant::now();
            }
            sleep(HEARTBEAT).await;
        }
    }

    async fn coordinator(&self, cluster: &Cluster, group: &str) -> Result<Coordinator, CallError> {
        let (asked, mut broker) = self.open(cluster, None).await?;
        let begun = Instant::now();
        let node = loop {
            match Admin::Broker(&mut broker).coordinator(group).await {
                Err(CallError::Code { code: COORDINATOR_NOT_AVAILABLE, .. }) if begun.elapsed() < STEP => {
                    sleep(HEARTBEAT).await;
                }
                found => break found?,
            }
        };
        let broker = if node == asked { broker } else { self.open(cluster, Some(node)).await?.1 };
        Ok(Coordinator(broker, group.into()))
    }

    /// Connects to this broker, or to any.
    async fn open(&self, cluster: &Cluster, node: Option<i32>) -> Result<(i32, Connection), CallError> {
        let topology = cluster.topology.load();
        let found = topology.brokers.iter().find(|(id, of)| node.map_or(of.listed, |node| node == **id));
        let (node, broker) = found.ok_or_else(|| CallError::Unanswered("a broker has no address".into()))?;
        Ok((*node, Connection::open(&self.dialer.of(&cluster.name), &broker.address, FORM_WAIT).await?))
    }
}

impl Coordinator {
    fn admin(&mut self) -> Admin<'_> {
        Admin::Broker(&mut self.0)
    }

    async fn describe(&mut self) -> Result<Group, CallError> {
        let mut all =
            Admin::Broker(&mut self.0).describe(Protocol::Classic, std::slice::from_ref(&self.1)).await?;
        all.pop().ok_or_else(|| CallError::Unanswered("a response lacks the group".into()))?
    }
}

/// A coordinator that fails is not asked again: its cluster may be lost, and then the members still come.
async fn describe_again(source: &mut Option<Coordinator>) -> Option<Group> {
    let mut coordinator = source.take()?;
    let group = timeout(STEP, coordinator.describe()).await.ok()?.ok()?;
    *source = Some(coordinator);
    Some(group)
}

/// Whether each member has a counterpart. Their member ids differ between clusters.
fn has_all(found: &Group, moving: &Group) -> bool {
    let count =
        |group: &Group, client: &str| group.members.iter().filter(|of| of.client_id == client).count();
    found.members.len() > moving.members.len()
        && moving.members.iter().all(|of| count(found, &of.client_id) >= count(moving, &of.client_id))
}
