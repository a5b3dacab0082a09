//! Trouble on a cluster that keeps its quorum, and on a single topic.

use super::{Play, evidence::Scope};
use crate::{
    operator::items,
    plan::{Impairment, Step},
    requests::Request,
    stage::process,
    sys,
};
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::judge::{Loss, promises::Event};
use pointsman_wire::ApiKey;
use std::time::Duration;

/// How long a fault stays after the move that it has caused. The judge allows no pause of this length.
const AFTERWARDS: Duration = Duration::from_secs(20);
/// The longest fence of a rescue.
const FENCE: Duration = Duration::from_secs(8);
/// Longer than `unavailable_after`.
const WATCHED: Duration = Duration::from_secs(35);

impl Play {
    pub(super) fn impair(&mut self, how: Impairment, step: &Step) -> Result<(), String> {
        self.stage.await_ready()?;
        let (name, topic) = (self.stage.active(0)?, self.stage.real(&self.orders.name));
        let cluster = self.stage.cluster(name).clone();
        self.burst();
        self.note_copies();
        let since = sys::now();
        match how {
            Impairment::BelowMinimum | Impairment::Leaderless => {
                cluster.in_sync(&topic, 0).into_iter().take(2).for_each(|broker| cluster.kill(broker));
            }
            Impairment::Mute => {
                let (broker, action) = (cluster.leader(&topic, 0), Action::Delay(3 * WATCHED));
                cluster.inject(Injected { api: ApiKey::PRODUCE.0, broker, times: 1_000_000, action });
            }
        }
        self.applications.resume_writers();
        self.strike(step)?;
        if self.stage.setup.synchronous.is_none() {
            self.keep_copy_behind(name)?;
        }
        self.stage.await_leaving(0, name)?;
        let outage = since..sys::now();
        self.stage.machine.run_for(AFTERWARDS);
        let until = sys::now();
        self.note_during(Event::PartialOutage, Scope::All, outage.clone(), None);
        let loss = Some(Loss { until, is_final: false });
        if how == Impairment::Leaderless {
            self.note_during(Event::Failover, Scope::All, outage, loss);
        } else if self.stage.setup.synchronous.is_none() {
            // A transaction that cannot end keeps its records from an asynchronous copy.
            self.note_during(
                Event::Failover,
                Scope::Payments,
                outage.end.saturating_sub(FENCE)..outage.end,
                loss,
            );
        }
        cluster.clear_injected();
        self.stage.restart_brokers(name)?;
        self.stage.await_complete().map(|()| self.note(Event::Return, Scope::All, until))
    }

    /// Until the chain leaves this cluster, the copy of a further topic is mostly behind.
    fn keep_copy_behind(&mut self, active: &str) -> Result<(), String> {
        let (standby, lag, end) =
            (self.stage.setup.standby(0, active), Duration::from_millis(1_500), sys::now() + WATCHED);
        while sys::now() < end && self.stage.active(0)? == active {
            self.stage.refuse_for(standby, &self.seasonal.name, lag);
            self.stage.machine.run_for(lag + lag / 3);
        }
        Ok(())
    }

    pub(super) fn stand_still(&mut self) -> Result<(), String> {
        let (name, time) = (self.stage.active(0)?, Duration::from_secs(3));
        self.burst();
        self.stall(name, Scope::All, time);
        self.stage.machine.run_for(time);
        self.expect_active(name)
    }

    pub(super) fn maintain(&mut self) -> Result<(), String> {
        let (active, setup) = (self.stage.active(0)?, self.stage.setup.clone());
        let restarts = setup
            .clusters()
            .flat_map(|name| (0..setup.brokers).map(move |broker| (name, broker, WATCHED / 10)));
        for (name, broker, down) in restarts.chain([(active, 0, WATCHED)]) {
            let since = sys::now();
            self.stage.cluster(name).kill(broker.into());
            self.stage.machine.run_for(down);
            self.stage.restart_brokers(name)?;
            self.note(Event::Connections, Scope::All, since);
            self.stage.await_ready()?;
            self.stage.machine.run_for(WATCHED / 10);
        }
        self.expect_active(active)
    }

    pub(super) fn lose_unprotected(&mut self) -> Result<(), String> {
        self.stage.await_ready()?;
        let (name, begun) = (self.stage.active(0)?, sys::now());
        let standby = self.stage.setup.standby(0, name);
        self.stage.refuse_produces(standby, Some(&self.stage.real(&self.orders.name)));
        self.await_listed("unprotected_topics", 1)?;
        self.note(Event::Standby, Scope::All, begun);
        self.stage.machine.run_for(WATCHED / 10);
        self.note_copies();
        let since = sys::now();
        self.stage.lose(name, false);
        self.stage.await_leaving(0, name)?.then_some(()).ok_or("one topic has held back all others")?;
        self.stage.refuse_produces(standby, None);
        let (failover, until) = (since..sys::now(), sys::now() + AFTERWARDS);
        self.note_during(Event::Failover, Scope::All, failover, Some(Loss { until, is_final: false }));
        self.stage.machine.run_for(AFTERWARDS);
        self.stage.bring_back()?;
        self.stage.await_complete()?;
        self.await_listed("waiting_topics", 0)?;
        self.note(Event::Return, Scope::All, until);
        self.note_during(
            Event::Unprotected,
            Scope::Orders,
            begun..sys::now(),
            Some(Loss { until, is_final: false }),
        );
        Ok(())
    }

    pub(super) fn set_append_time(&mut self) -> Result<(), String> {
        self.stage.ask(
            &self.stage.setup.bootstrap(),
            &Request::set(Some(&self.orders.name), "message.timestamp.type", "LogAppendTime"),
        )
    }

    /// They wake when clients have given up their requests.
    pub(super) fn silence_leaders(&mut self) -> Result<(), String> {
        let instance = process(self.stage.leader()?);
        self.stage.machine.freeze(&instance, WATCHED);
        self.stage.machine.freeze(&pointsman_testkit::partitions::Node::Etcd(0).to_string(), WATCHED);
        self.note_during(Event::Instance, Scope::All, sys::now()..sys::now() + WATCHED, None);
        Ok(())
    }

    fn expect_active(&mut self, name: &str) -> Result<(), String> {
        (self.stage.active(0)? == name).then_some(()).ok_or_else(|| format!("the chain has left {name}"))
    }

    fn await_listed(&mut self, list: &str, count: usize) -> Result<(), String> {
        self.stage.poll(|stage| {
            let protection =
                stage.get(0, "/v1/status")?["virtual_clusters"][0]["one_log"]["synchronous"].take();
            (items(&protection[list]).count() == count)
                .then_some(())
                .ok_or_else(|| format!("{list}: {}", protection[list]))
        })
    }
}
