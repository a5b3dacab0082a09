//! Asks the clusters what the [`Situation`] of a switch leaves open. It decides nothing.
//!
//! Clients wait meanwhile. Each read has a deadline, because traffic is more important than exact numbers: without them a log gets more room.

use super::super::{chain_logs::ChainLogs, context::Context};
use crate::{
    kafka::{Asker, Side},
    replication::{CopiedEnds, restore_append_time},
    tasks::Boxed,
};
use pointsman_core::{
    cluster::{Cluster, LogEndOffsets, LogOffsets},
    failover::moves::Move,
    log::{
        ClusterId, Topics,
        switchover::{Ends, FormerEnds, Readings, Situation},
    },
};
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::time::timeout;

const LIMIT: Duration = Asker::PATIENCE;

/// The requests of one switch.
pub(super) struct Reads {
    is_in_place: bool,
    /// The final ends of the former cluster, and the table of its polls.
    former: Option<(Boxed<'static, LogOffsets>, Arc<LogEndOffsets>)>,
    /// It is asked after those.
    appended: Option<Asker>,
    table_ends: Option<Boxed<'static, LogOffsets>>,
    /// The target, and the topics that get `LogAppendTime` back there.
    append_time: Option<(Side, Vec<Arc<str>>)>,
    /// A target in sync, and the topics that the spans refer to.
    in_sync: Option<(ClusterId, Arc<Cluster>, Arc<Topics>)>,
}

impl Reads {
    /// `standby`: the target, unless the switch is one in place.
    pub(super) fn begin(
        cx: &Context<'_>,
        logs: &ChainLogs,
        situation: &Situation,
        moving: Move,
        standby: Option<Side>,
    ) -> Self {
        let switch = &situation.planned;
        let [former, target] = [switch.from, switch.to].map(|id| cx.monitor(&logs.name(id)));
        let former = former.filter(|_| situation.ends() != Ends::Unknown);
        let with_tables = target.filter(|_| switch.returns_tables(logs.logs()));
        let in_sync = target.filter(|_| situation.in_sync().is_some());
        let topics = situation.append_time.iter().map(|(topic, _)| topic.clone());
        Self {
            is_in_place: switch.from == switch.to,
            former: former.map(|former| {
                let ends = former.poller.asker().final_ends(moving.quiet_since());
                (Box::pin(ends) as _, former.shared.ends.clone())
            }),
            appended: former.filter(|_| situation.needs_appended()).map(|former| former.poller.asker()),
            table_ends: with_tables.map(|target| Box::pin(target.poller.asker().present_ends()) as _),
            append_time: standby.map(|standby| (standby, topics.collect())),
            in_sync: in_sync.map(|target| (switch.to, target.shared.clone(), logs.topics.clone())),
        }
    }

    /// `copies`: ends the copies, or in place delivers late records.
    pub(super) async fn finish(
        self,
        virtual_cluster: &str,
        copies: impl Future<Output = CopiedEnds>,
    ) -> Readings {
        let (mut copies, mut readings) = (pin!(copies), Readings::default());
        // Late records in flight belong before the final ends.
        let closed = if self.is_in_place { None } else { Some(copies.as_mut().await) };
        if let Some((last, polls)) = self.former {
            let last = timeout(LIMIT, last).await.unwrap_or_else(|_| {
                tracing::warn!(
                    virtual_cluster,
                    "the final end offsets were not read within {LIMIT:?}; the switch goes on, and offsets jump as at a failover"
                );
                LogOffsets::default()
            });
            let appended = match self.appended {
                Some(asker) => timeout(LIMIT, asker.appended_ends()).await.unwrap_or_default(),
                None => LogOffsets::default(),
            };
            readings.former = Some(FormerEnds { last, polled: polls.all(), appended });
        }
        if let Some(ends) = self.table_ends {
            readings.table_ends = Some(timeout(LIMIT, ends).await.unwrap_or_default());
        }
        // By now records with acks=1 are visible, so late ones can be compared with them.
        let CopiedEnds { known, settled, places, .. } = match closed {
            Some(ends) => ends,
            None => copies.await,
        };
        if let Some((target, topics)) = self.append_time {
            restore_append_time(target, topics).await;
        }
        let deleted = self.in_sync.map(|(id, target, topics)| topics.deleted(id, &target.topology.load()));
        Readings { copied: known, settled, places, deleted, ..readings }
    }
}
