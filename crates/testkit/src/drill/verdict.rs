//! A run of the drill `failover` before the table of promises.

use std::ops::Range;

use super::trial::{Judgement, Trial, is_idempotent};
use super::{Options, Via};
use crate::clients::{ClientKind, Event, Reset};
use crate::history::{ClientHistory, of_events};
use crate::judge::{
    Kind,
    promises::{self, Mode},
};
use crate::log::ClusterLog;

/// All that the rows of a failover and a failback without a copy allow.
const ACCEPTED: &[Kind] =
    &[Kind::Stranded, Kind::Late, Kind::Repeated, Kind::RetryOutOfOrder, Kind::ApplicationError];

/// What the drivers of one library have printed.
pub(super) struct Lines {
    pub(super) library: ClientKind,
    pub(super) produced: Vec<Event>,
    pub(super) consumed: Vec<Event>,
}

impl Lines {
    pub(super) fn history(&self) -> ClientHistory {
        of_events(self.library.name(), &self.produced, &self.consumed)
    }
}

/// Other proxies, and none, get the rows of passthrough: clients may see anything, and the logs stay whole.
pub(super) fn mode(options: &Options) -> Mode {
    match options.via {
        Via::Pointsman if options.one_log => Mode::OneLog,
        Via::Pointsman => Mode::SwitchPoint,
        Via::Passthrough | Via::Tcp | Via::Envoy | Via::EnvoyOpen | Via::Direct => Mode::Passthrough,
    }
}

/// Adds the producers and the groups. `steady_at`: when each group had read of every partition.
pub(super) fn add_clients(trial: &mut Trial, options: &Options, clients: &[Lines], steady_at: u64) {
    let positioned_at = Some(trial.clock.at(steady_at));
    for Lines { library, produced, consumed } in clients {
        trial.add_producer(library.name(), is_idempotent(*library), produced);
        let group = trial.add_group(library.name(), consumed);
        (group.starts_at_end, group.positioned_at) = (options.reset == Reset::Latest, positioned_at);
    }
}

/// `logs`: of the primary, which serves at the end, and of the secondary. `hangs`: of the brokers of the cluster that served.
pub(super) fn judge(
    mut trial: Trial,
    options: &Options,
    logs: &[ClusterLog; 2],
    hangs: &[Range<u64>],
) -> Judgement {
    for hang in hangs {
        trial.note_during(promises::Event::Connections, trial.clock.at(hang.start)..trial.clock.at(hang.end));
    }
    let [primary, secondary] = logs;
    if !options.one_log {
        trial.note_last_cluster(primary);
        trial.note_second_cluster(secondary);
    }
    let mut judgement = trial.judge(ACCEPTED);
    judgement.faults.extend(trial.judge_logs(logs));
    judgement
        .effects
        .extend((!hangs.is_empty()).then(|| format!("brokers hung {} times by themselves", hangs.len())));
    judgement
}

/// What a client gives up because it was told to stop is no error of an application.
pub(super) fn until_stop(mut events: Vec<Event>, stopped_at: u64) -> Vec<Event> {
    events.retain(|event| !matches!(event, Event::Err { t, .. } if *t >= stopped_at));
    events
}
