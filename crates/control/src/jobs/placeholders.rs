//! Placeholders: before a planned switch they form the groups on its target (`docs/decisions/0044-placeholders.md`).
//!
//! A broker delays the first rebalance of an empty group. A member without topics takes that delay, while the real ones still read. It never
//! joins again, so their rebalance waits until it leaves.

mod coordinator;

use crate::{
    kafka::{
        Admin, CallError, Side,
        admin::groups::{Group, Member},
        within,
    },
    tasks::Tasks,
};
use coordinator::{Coordinator, STEP, Seen, is_denied};
use pointsman_core::{
    Now,
    cluster::Cluster,
    groups::members::{Members, Placeholder},
    limits::{FORM_DELAYS, PLACEHOLDER_SESSION},
    support::error::CLUSTER_AUTHORIZATION_FAILED,
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::{TaskTracker, task_tracker::TaskTrackerToken},
};

const DELAY_KEY: &str = "group.initial.rebalance.delay.ms";
/// Kafka's default. It is assumed for brokers that do not describe the setting, and by an inherited placeholder, whose first heartbeat
/// cannot wait.
const DEFAULT_DELAY: Duration = Duration::from_secs(3);
/// No placeholder stays longer, whatever its broker does.
const LIFE: Duration = Duration::from_secs(120);
const HEARTBEAT: Duration = Duration::from_millis(100);
/// The generations that are tried. With more, commits wait for the end of the delay.
const GENERATIONS: i32 = 1_000;
/// Their members read while they join.
const COOPERATIVE: [&str; 2] = ["cooperative-sticky", "stream"];

/// Groups, each with the placeholder that it has already.
type Groups = BTreeMap<Box<str>, Option<Placeholder>>;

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
    joining: TaskTracker,
    _ends: DropGuard,
}

/// What each placeholder gets of a [`Forming`].
#[derive(Clone)]
struct Task {
    /// Dropped when the switch need not wait for it any more.
    joining: Option<TaskTrackerToken>,
    ended: CancellationToken,
    /// The process stops.
    stop: CancellationToken,
    /// That of the target's brokers.
    delay: Duration,
}

/// A group as its source has described it last. That of an inherited placeholder is unknown, because members may have left it.
#[derive(Default)]
struct Moving {
    source: Option<Coordinator>,
    group: Option<Group>,
}

impl Forming {
    pub(crate) fn is_formed(&self) -> bool {
        self.joining.is_empty()
    }
}

impl Task {
    /// A process that stops drops its [`Forming`] too, and polls each task once more. Its placeholders stay for the next one.
    fn is_dismissed(&self) -> bool {
        self.ended.is_cancelled() && !self.stop.is_cancelled()
    }
}

impl Placeholders {
    /// Forms these groups, and takes over the placeholders that another process has left on the target.
    pub(crate) fn start(self, mut groups: Vec<Box<str>>, until: Now, tasks: &Tasks) -> Forming {
        let (ended, target) = (CancellationToken::new(), self.target.name.clone());
        let inherited = self.members.take_over_placeholders(&target);
        groups.retain(|group| !inherited.contains_key(group));
        let forming =
            Forming { target, until, joining: TaskTracker::new(), _ends: ended.clone().drop_guard() };
        let (this, joining) = (Arc::new(self), Some(forming.joining.token()));
        let task = Task { joining, ended, stop: tasks.stop.clone(), delay: DEFAULT_DELAY };
        let inherited = inherited.into_iter().map(|(group, placeholder)| (group, Some(placeholder)));
        tasks.spawn(this.clone().run(inherited.collect(), task.clone()));
        tasks.spawn(Box::pin(async move {
            match within(STEP, this.delay()).await {
                Ok(delay) if FORM_DELAYS.contains(&delay) => {
                    this.run(groups.into_iter().map(|group| (group, None)).collect(), Task { delay, ..task })
                        .await;
                }
                Ok(_) => {}
                Err(why) => tracing::info!(cluster = &*this.target.name, "no groups are formed: {why}"),
            }
        }));
        forming
    }

    async fn run(self: Arc<Self>, groups: Groups, task: Task) {
        let mut all = JoinSet::new();
        for (group, inherited) in groups {
            let (this, task) = (self.clone(), task.clone());
            all.spawn(async move {
                let why = match timeout(LIFE, Box::pin(this.form(&group, inherited, task))).await {
                    Ok(Err(error)) if is_denied(&error) => "Pointsman's user needs Read on it".to_owned(),
                    Ok(Err(error)) => error.to_string(),
                    _ => return,
                };
                tracing::info!(cluster = &*this.target.name, ?group, "the group has no placeholder: {why}");
            });
        }
        drop(task);
        all.join_all().await;
    }

    async fn delay(&self) -> Result<Duration, CallError> {
        let side = self.side(&self.target);
        let node = side.listed_after(None);
        let mut broker = side.open(node, STEP).await?;
        match Admin::Broker(&mut broker).broker_setting(node, DELAY_KEY).await {
            Ok(millis) => {
                Ok(millis.and_then(|text| text.parse().ok()).map_or(DEFAULT_DELAY, Duration::from_millis))
            }
            Err(CallError::Code { code: CLUSTER_AUTHORIZATION_FAILED, .. }) => Err(CallError::Unanswered(
                format!("{DELAY_KEY} is not shown; that needs DescribeConfigs on the cluster"),
            )),
            Err(error) => Err(error),
        }
    }

    async fn form(
        &self,
        group: &str,
        inherited: Option<Placeholder>,
        mut task: Task,
    ) -> Result<(), CallError> {
        let mut target = Coordinator::find(&self.side(&self.target), group, None).await?;
        let joined = match inherited {
            Some(own) => Some((own, Moving::default())),
            None => self.join(&mut target, &task).await?,
        };
        let Some((own, mut moving)) = joined else { return Ok(()) };
        self.members.set_placeholder(&self.target.name, group, Some(own.clone()));
        drop(task.joining.take());
        self.stay(&mut target, &mut moving, &own, &task).await?;
        let left = within(STEP, target.admin().leave(group, &own.member)).await;
        self.members.set_placeholder(&self.target.name, group, None);
        left
    }

    /// `None`: this group gets no placeholder.
    async fn join(
        &self,
        target: &mut Coordinator,
        task: &Task,
    ) -> Result<Option<(Placeholder, Moving)>, CallError> {
        let mut source = Coordinator::find(&self.side(&self.source), &target.group, None).await?;
        let (group, found) =
            tokio::try_join!(within(STEP, source.describe()), within(STEP, target.describe()))?;
        let is_eager = group.protocol_type == "consumer" && !COOPERATIVE.contains(&&*group.assignor);
        let is_wanted = is_eager && group.state == "Stable";
        // Members of an earlier term stay listed until their sessions end. After the fence they may be those of the next one.
        let is_former = |of: &Member| group.members.iter().any(|own| own.client_id == of.client_id);
        match &found.members[..] {
            [] => {}
            // Its process has ended before it knew the name. It would expire while members follow.
            [orphan] if orphan.is_placeholder() => {
                within(STEP, target.admin().leave(&group.id, &orphan.id)).await?;
            }
            all if is_wanted && self.members.is_forming() && all.iter().all(is_former) => {
                within(STEP, target.admin().remove_from_standby(&self.target.name, &found)).await?;
            }
            _ => return Ok(None),
        }
        if !is_wanted || task.ended.is_cancelled() {
            return Ok(None);
        }
        let mut admin = target.admin();
        let own = tokio::select! {
        biased;
        own = admin.join_alone(&group) => own,
        never = async { drop(Box::pin(self.name_early(&group.id)).await); std::future::pending().await } => never,
        };
        if !matches!(own, Ok(Some(_))) {
            self.members.set_placeholder(&self.target.name, &group.id, None);
        }
        Ok(own?.map(|own| (own, Moving { source: Some(source), group: Some(group) })))
    }

    /// Finds the name under which commits pass while a placeholder waits for its first round. No request returns the generation of a group,
    /// but a heartbeat says whether it has the right one.
    async fn name_early(&self, group: &str) -> Result<(), CallError> {
        let mut target = Coordinator::find(&self.side(&self.target), group, None).await?;
        let member = loop {
            match target.describe().await?.members.into_iter().find(Member::is_placeholder) {
                Some(member) => break member.id,
                None => sleep(HEARTBEAT / 10).await,
            }
        };
        for generation in 0..GENERATIONS {
            let own = Placeholder { member: member.clone(), generation };
            if target.admin().heartbeat(group, &own).await?
                == pointsman_core::support::error::REBALANCE_IN_PROGRESS
            {
                self.members.set_placeholder(&self.target.name, group, Some(own));
                break;
            }
        }
        Ok(())
    }

    /// Returns when all members have followed, or none will. Each gives up its partitions before it joins, and gets none while this waits.
    async fn stay(
        &self,
        target: &mut Coordinator,
        moving: &mut Moving,
        own: &Placeholder,
        task: &Task,
    ) -> Result<(), CallError> {
        let (group, mut has_changed, mut renewed) = (target.group.clone(), false, Instant::now());
        let (mut joined, mut last_join) = (0, Instant::now());
        loop {
            match target.heartbeat(own).await {
                Ok(Seen::Stable) if has_changed || task.is_dismissed() => return Ok(()),
                Ok(Seen::Stable) => has_changed = moving.has_changed().await,
                Ok(Seen::Rebalancing(found)) => {
                    if found.members.len() > joined {
                        (joined, last_join) = (found.members.len(), Instant::now());
                    }
                    // A broker waits for a further member between one and two delays.
                    let delays = match moving.group.as_ref().is_some_and(|moving| has_all(&found, moving)) {
                        true => u32::from(self.members.has_readers(&self.source.name, &group)),
                        false => 2,
                    };
                    if last_join.elapsed() >= delays * task.delay {
                        return Ok(());
                    }
                }
                Ok(Seen::Gone) => return Ok(()),
                // If it just expired, members that have joined by then would get partitions without any delay.
                Err(_) => {
                    *target = Coordinator::find(&self.side(&self.target), &group, Some(target.node)).await?;
                    // The members may have lost it too, so their time begins anew.
                    joined = 0;
                }
            }
            if renewed.elapsed() >= PLACEHOLDER_SESSION / 3 {
                self.members.set_placeholder(&self.target.name, &group, Some(own.clone()));
                renewed = Instant::now();
            }
            sleep(HEARTBEAT).await;
        }
    }

    fn side(&self, cluster: &Arc<Cluster>) -> Side {
        Side::detached(cluster.clone(), self.dialer.of(&cluster.name))
    }
}

impl Moving {
    /// Describes it again. A coordinator that fails is not asked any more: its cluster may be lost, and then the members still come.
    async fn has_changed(&mut self) -> bool {
        let Some((mut source, group)) = self.source.take().zip(self.group.as_mut()) else { return false };
        let Ok(now) = within(STEP, source.describe()).await else { return false };
        self.source = Some(source);
        // Without its assignor a member could not join at all.
        if now.state != "Stable" || now.assignor != group.assignor {
            return true;
        }
        *group = now;
        false
    }
}

/// Whether each member has a counterpart. Their member ids differ between clusters.
fn has_all(found: &Group, moving: &Group) -> bool {
    let count =
        |group: &Group, client: &str| group.members.iter().filter(|of| of.client_id == client).count();
    found.members.len() > moving.members.len()
        && moving.members.iter().all(|of| count(found, &of.client_id) >= count(moving, &of.client_id))
}
