//! How each [`Change`] is made, and what the judge learns of it. These days have one chain.

use super::{PARTITIONS, Play, Scope};
use crate::{
    applications::Topic,
    change::{At, Change, LONG, TAIL},
    log, observer,
    plan::{self, Fault, Step},
    requests::Request,
    stage::{id_list, undecided_ids},
    sys,
};
use pointsman_sandbox::client::batch::Record;
use pointsman_testkit::judge::{
    self, Custody,
    promises::{COPIED_WITHIN, Event, NOTICED_WITHIN, SETTINGS_WITHIN},
};
use std::{collections::HashSet, ops::Range, time::Duration};

const POLICY: &str = "cleanup.policy";
const RETENTION: &str = "retention.ms";
/// The default of a standby that deletes nearly everything.
const TINY: Duration = Duration::from_secs(2);
/// Longer than the `timeout` of a synchronous standby.
const QUOTA: Duration = Duration::from_secs(7);
/// A deletion through Pointsman has followed by then.
const DELETED_WITHIN: Duration = Duration::from_secs(1);
/// How long a standby keeps a wrong setting. The verdict has to show it before that.
const WRONG_SETTING: Duration = Duration::from_secs(17);

/// Another instance leads by then.
const LEADER_DOWN: Duration = Duration::from_secs(15);
/// The process that deletes a topic meanwhile.
const TOOL: &str = "tool";

const DIRECT_RECORDS: usize = 5;
/// A slow consumer is still behind when the copier would remove it.
const BACKLOG: usize = 30;
/// It has committed after the first time, and read everything after the second.
const SLOW_READ: [Duration; 2] = [Duration::from_secs(7), Duration::from_secs(40)];

/// What earlier changes have left.
#[derive(Default)]
pub(super) struct World {
    /// The owner has set a retention, so defaults do not count.
    has_override: bool,
    /// One cluster may have an override, which follows a new default only when the settings are compared.
    has_unequal_settings: bool,
    /// What has happened to the cluster that is down.
    damage: Option<Event>,
}

/// Where a request goes.
struct Target {
    cluster: &'static str,
    servers: Vec<String>,
    /// The name of `orders` there.
    orders: String,
}

/// A way to send a request through Pointsman.
type Ask = fn(&mut Play, &Request) -> Result<(), String>;

impl Play {
    /// Returns when Pointsman has had the time to notice the change.
    pub(super) fn change(&mut self, change: Change, step: &Step) -> Result<(), String> {
        match &self.lost {
            Some(lost) if !lost.is_replaced() => return self.strike(step),
            Some(_) => {}
            // Otherwise two changes could take one copy each.
            None => self.stage.await_ready()?,
        }
        self.burst();
        self.stage.setup.clusters().for_each(|name| self.note_held(name, &self.orders));
        let since = sys::now();
        let event = self.make(change)?;
        self.strike(step)?;
        if self.lost.is_some() {
            self.world.damage = Some(event);
        }
        self.stage.machine.run_for(time_to_notice(change));
        self.note(event, Scope::All, since);
        Ok(())
    }

    /// Pointsman meets the changes of an outage at the return, which began at this time.
    pub(super) fn meet_damage_of_outage(&mut self, since: Duration) -> Result<(), String> {
        let Some(event) = self.world.damage.take() else { return Ok(()) };
        if event == Event::LostTail {
            self.abort_hanging()?;
        }
        self.note(event, Scope::All, since);
        Ok(())
    }

    /// Returns its row of the promises.
    fn make(&mut self, change: Change) -> Result<Event, String> {
        let (event, made) = match change {
            Change::Retention(At::Standby, time) => {
                self.world.has_unequal_settings = true;
                (Event::StandbyDamage, self.set(At::Standby, RETENTION, &millis(time)))
            }
            Change::Retention(at, time) => (Event::Retention, self.set_retention(at, time)),
            Change::RefusedRetention => (Event::Retention, self.refuse_retention()),
            Change::Defaults(time) => (Event::Retention, self.set_defaults(time)),
            Change::StandbyDefault => {
                self.world.has_unequal_settings = true;
                (Event::StandbyDamage, self.set_default(At::Standby, TINY))
            }
            Change::CompactCopy => (Event::StandbyDamage, self.compact_copy()),
            Change::DeleteRecords(At::Pointsman) => {
                (Event::Deletion, self.delete_records(Self::ask_pointsman))
            }
            Change::DeleteRecordsWithoutLeader => {
                (Event::Deletion, self.delete_records(Self::ask_without_leader))
            }
            Change::DeleteRecords(At::Active) => (Event::Deletion, self.delete_directly(At::Active)),
            Change::DeleteRecords(At::Standby) => (Event::StandbyDamage, self.delete_directly(At::Standby)),
            Change::DeleteCopy => (Event::StandbyDamage, self.delete_copy()),
            Change::Recreate => (Event::Deletion, self.recreate(Self::ask_pointsman)),
            Change::RecreateWithoutLeader => (Event::Deletion, self.recreate(Self::ask_without_leader)),
            Change::Write(at) => {
                let topics = self.followed.clone();
                (
                    Event::DirectWrite,
                    topics.iter().try_for_each(|topic| self.write(at, topic, DIRECT_RECORDS)),
                )
            }
            Change::ReadStandby => (Event::DirectWrite, self.read_standby()),
            Change::LoseTail => (Event::LostTail, self.truncate_standby()),
            Change::UncleanElection(At::Standby) => (Event::StandbyDamage, self.truncate_standby()),
            Change::UncleanElection(_) => (Event::UncleanElection, self.truncate_active()),
            Change::DeepElection => (
                Event::DeepElection,
                self.stage.active(0).map(|active| self.elect(active, &self.orders, &[2, 2])),
            ),
            Change::Quota(at, time) => (Event::Quota, self.throttle(at, time)),
        };
        made.map(|()| event)
    }

    fn target(&mut self, at: At) -> Result<Target, String> {
        let (active, setup) = (self.stage.active(0)?, &self.stage.setup);
        let cluster = if at == At::Standby { setup.standby(0, active) } else { active };
        Ok(match at {
            At::Pointsman => Target { cluster, servers: setup.bootstrap(), orders: self.orders.name.clone() },
            _ => Target {
                cluster,
                servers: setup.servers(cluster),
                orders: self.stage.real(&self.orders.name),
            },
        })
    }

    fn custody(&self, topic: &Topic, note: impl FnOnce(&mut Custody)) {
        note(&mut self.applications.day().topics[topic.index].custody);
    }

    fn set(&mut self, at: At, name: &str, value: &str) -> Result<(), String> {
        let Target { servers, orders, .. } = self.target(at)?;
        self.stage.ask(&servers, &Request::set(Some(&orders), name, value))
    }

    fn set_retention(&mut self, at: At, time: Duration) -> Result<(), String> {
        self.set(at, RETENTION, &millis(time))?;
        if self.lost.is_some() {
            self.keep_expiry_of_uncopied()?;
        } else if time == LONG {
            self.custody(&self.orders, |custody| custody.note_setting(sys::now()));
        }
        self.world.has_override = true;
        self.custody(&self.orders, |custody| custody.set_retention(sys::now(), time));
        Ok(())
    }

    /// Nobody can change the retention of records that only a cluster has which is down.
    fn keep_expiry_of_uncopied(&mut self) -> Result<(), String> {
        let active = self.stage.active(0)?;
        let [served, away] = [active, self.stage.setup.standby(0, active)]
            .map(|name| self.stage.held(name, &self.orders.name));
        let judge::Topic { writers, custody, .. } = &mut self.applications.day().topics[self.orders.index];
        let writes = writers.iter().flat_map(|writer| &writer.writes);
        for write in writes.filter(|write| away.contains(&write.id) && !served.contains(&write.id)) {
            if let Some(end) = custody.end_of(write) {
                custody.release(end, [write.id.clone()]);
            }
        }
        Ok(())
    }

    fn refuse_retention(&mut self) -> Result<(), String> {
        let standby = self.target(At::Standby)?.cluster;
        self.stage.cluster(standby).refuse_setting(Some(RETENTION));
        self.set_retention(At::Pointsman, LONG)?;
        self.stage.machine.run_for(WRONG_SETTING);
        self.stage.cluster(standby).refuse_setting(None);
        Ok(())
    }

    fn set_default(&mut self, at: At, time: Duration) -> Result<(), String> {
        let servers = self.target(at)?.servers;
        self.stage.ask(&servers, &Request::set(None, "log.retention.ms", &millis(time)))
    }

    fn set_defaults(&mut self, time: Duration) -> Result<(), String> {
        self.set_default(At::Standby, time)?;
        self.set_default(At::Active, time)?;
        if self.world.has_unequal_settings {
            self.custody(&self.orders, |custody| custody.note_setting(sys::now()));
        }
        let delay = if self.world.has_unequal_settings { SETTINGS_WITHIN } else { Duration::ZERO };
        self.world.has_unequal_settings = false;
        if !self.world.has_override {
            self.custody(&self.orders, |custody| custody.set_retention(sys::now() + delay, time));
        }
        Ok(())
    }

    /// Only readers know the offsets that clients see.
    fn delete_records(&mut self, ask: Ask) -> Result<(), String> {
        let mut reads = self.applications.day().topics[self.orders.index].readers[0].reads.clone();
        reads.retain(|read| read.partition == 0);
        let before = reads.get(reads.len() / 2).ok_or("no record was read")?.offset;
        let deleted = reads.into_iter().filter(|read| read.offset < before).map(|read| read.id);
        self.custody(&self.orders, |custody| custody.release(sys::now(), deleted));
        ask(self, &Request::delete_records(&self.orders.name, before.cast_signed()))?;
        self.custody(&self.orders, |custody| custody.note_deletion(sys::now(), 0, before));
        Ok(())
    }

    fn delete_directly(&mut self, at: At) -> Result<(), String> {
        let Target { cluster, servers, orders } = self.target(at)?;
        let offsets = self.stage.cluster(cluster).offsets(&orders, 0).ok_or("the topic is missing")?;
        let (since, before) = (sys::now(), self.stage.held(cluster, &self.orders.name));
        self.stage.ask(&servers, &Request::delete_records(&orders, offsets.start.midpoint(offsets.end)))?;
        if at == At::Active {
            let deleted = &before - &self.stage.held(cluster, &self.orders.name);
            self.custody(&self.orders, |custody| custody.release(since, deleted));
        }
        Ok(())
    }

    /// The copy goes on while the request is in flight.
    fn delete_copy(&mut self) -> Result<(), String> {
        let Target { cluster: name, servers, orders } = self.target(At::Standby)?;
        let (cluster, mut held) = (self.stage.cluster(name).clone(), HashSet::new());
        self.stage.ask_watching(&servers, &Request::delete_topic(&orders), || {
            held.extend(id_list(&cluster, &orders));
        })?;
        self.custody(&self.orders, |custody| custody.note_held(&self.stage.setup.shown(name), held));
        Ok(())
    }

    /// The judge does not know the records of the former topic, so no reader may get them.
    fn recreate(&mut self, ask: Ask) -> Result<(), String> {
        let (name, servers) =
            (format!("b-{}", self.applications.names().len()), self.stage.setup.bootstrap());
        self.stage.ask(&servers, &Request::create_topic(&name, PARTITIONS))?;
        for _ in 0..DIRECT_RECORDS {
            self.stage.ask(&servers, &Request::produce(&name, Record::now(None, Some("former".into()))))?;
        }
        self.stage.machine.run_for(COPIED_WITHIN);
        ask(self, &Request::delete_topic(&name))?;
        self.stage.ask(&servers, &Request::create_topic(&name, PARTITIONS))?;
        let topic = self.applications.add_topic(&name, PARTITIONS, false);
        observer::restart(&mut self.stage, &self.applications);
        self.open(&topic);
        self.followed.push(topic);
        Ok(())
    }

    fn ask_pointsman(&mut self, request: &Request) -> Result<(), String> {
        self.stage.ask(&self.stage.setup.bootstrap(), request)
    }

    /// The answer may be a time-out.
    fn ask_without_leader(&mut self, request: &Request) -> Result<(), String> {
        let (leader, mut followers) = (self.stage.leader()?, self.stage.setup.bootstrap());
        followers.remove(leader);
        let _answer = self.stage.machine.spawn(TOOL, request.clone().send(followers, TOOL));
        let crash = Fault::Crash { instance: leader, down: LEADER_DOWN };
        self.strike(&Step { fault: Some((Duration::ZERO, crash)), ..Step::of(plan::Event::Quiet) })?;
        self.stage.await_ready()
    }

    fn write(&mut self, at: At, topic: &Topic, count: usize) -> Result<(), String> {
        let (servers, real, stage) =
            (self.target(at)?.servers, self.stage.real(&topic.name), &mut self.stage);
        self.applications.write_directly(topic, count, |record| {
            stage.machine.run_for(stage.rng.ms(0, 300));
            stage.ask(&servers, &Request::produce(&real, record))
        })
    }

    /// The group of that id reads everything through Pointsman, so its commits lie ahead of the slow consumer's.
    fn read_standby(&mut self) -> Result<(), String> {
        let ([committed, done], topic) = (SLOW_READ, self.seasonal.clone());
        self.write(At::Active, &topic, BACKLOG)?;
        let (servers, real) = (self.target(At::Standby)?.servers, self.stage.real(&topic.name));
        self.applications.read_directly(&mut self.stage.machine, &topic, (servers, &real), done);
        self.stage.machine.run_for(committed);
        self.applications.start_reader(&mut self.stage.machine, &topic, 1);
        // It continues behind the commits of the slow consumer.
        self.applications.day().topics[topic.index].readers[1].starts_at_end = true;
        self.stage.machine.run_for(done - committed);
        Ok(())
    }

    fn compact_copy(&mut self) -> Result<(), String> {
        self.custody(&self.orders, |custody| custody.note_setting(sys::now()));
        self.set(At::Standby, POLICY, "compact")?;
        self.stage.machine.run_for(WRONG_SETTING);
        self.set(At::Standby, POLICY, "delete")
    }

    fn truncate_standby(&mut self) -> Result<(), String> {
        let cluster = self.target(At::Standby)?.cluster;
        for topic in self.followed.clone().into_iter().chain(self.payments.clone()) {
            let ends = self.draw_ends(cluster, &topic);
            self.cut(cluster, &topic, &ends);
        }
        if self.lost.is_none() { self.abort_hanging() } else { Ok(()) }
    }

    /// A transaction whose marker was cut off hangs, with or without Pointsman, until an operator aborts it.
    fn abort_hanging(&mut self) -> Result<(), String> {
        let Some(payments) = &self.payments else { return Ok(()) };
        self.stage.machine.run_for(COPIED_WITHIN);
        self.stage.abort_on_standby(&payments.name)
    }

    /// It spares transactions, because Kafka itself breaks those that lose a record or a marker.
    ///
    /// Older records are left to [`Change::DeepElection`].
    fn truncate_active(&mut self) -> Result<(), String> {
        let (cluster, topics) = (self.target(At::Active)?.cluster, self.followed.clone());
        let before = Vec::from_iter(topics.iter().map(|topic| self.offsets(cluster, topic)));
        self.stage.machine.run_for(COPIED_WITHIN);
        self.burst();
        for (topic, kept) in topics.iter().zip(before) {
            let drawn = self.draw_ends(cluster, topic);
            self.elect(
                cluster,
                topic,
                &Vec::from_iter(drawn.into_iter().zip(kept).map(|(end, kept)| end.max(kept.end))),
            );
        }
        Ok(())
    }

    fn elect(&self, active: &str, topic: &Topic, ends: &[i64]) {
        let lost = self.cut(active, topic, ends);
        self.custody(topic, |custody| custody.note_truncation(sys::now(), lost));
    }

    /// Those of each partition.
    fn offsets(&self, cluster: &str, topic: &Topic) -> Vec<Range<i64>> {
        let (cluster, real) = (self.stage.cluster(cluster), self.stage.real(&topic.name));
        (0..i32::from(topic.partitions))
            .map(|partition| cluster.offsets(&real, partition).unwrap_or_default())
            .collect()
    }

    /// One of the last offsets of each partition.
    fn draw_ends(&mut self, cluster: &str, topic: &Topic) -> Vec<i64> {
        let all = self.offsets(cluster, topic).into_iter();
        all.map(|mut offsets| offsets.nth_back(self.stage.rng.below(TAIL)).unwrap_or(0)).collect()
    }

    /// Returns the ids of the records that the cluster has lost. Nobody is owed those without a copy.
    fn cut(&self, name: &str, topic: &Topic, ends: &[i64]) -> HashSet<String> {
        let (cluster, real) = (self.stage.cluster(name), self.stage.real(&topic.name));
        log::note(&format!(
            "{name} cuts {real} with the offsets {:?} at {ends:?}",
            self.offsets(name, topic)
        ));
        self.note_held(name, topic);
        let (mut lost, open) = (id_list(cluster, &real), undecided_ids(cluster, &real));
        (0..).zip(ends).for_each(|(partition, end)| cluster.truncate(&real, partition, *end));
        // A cluster may also have a hidden instance of a record, which does not replace the lost one.
        for kept in id_list(cluster, &real) {
            if let Some(at) = lost.iter().position(|id| *id == kept) {
                lost.swap_remove(at);
            }
        }
        // A transaction is lost with its marker.
        let lost: HashSet<String> = lost.into_iter().chain(&undecided_ids(cluster, &real) - &open).collect();
        let uncopied = &lost - &self.stage.held(self.stage.setup.standby(0, name), &topic.name);
        self.custody(topic, |custody| custody.release(sys::now(), uncopied));
        lost
    }

    /// Before a cluster loses records that it may have got since the observer last looked.
    fn note_held(&self, cluster: &str, topic: &Topic) {
        let ids = self.stage.held(cluster, &topic.name);
        self.custody(topic, |custody| custody.note_held(&self.stage.setup.shown(cluster), ids));
    }

    fn throttle(&mut self, at: At, time: Duration) -> Result<(), String> {
        let name = self.target(at)?.cluster;
        self.stage.cluster(name).throttle_fetches(time);
        self.stage.machine.run_for(QUOTA);
        self.stage.cluster(name).throttle_fetches(Duration::ZERO);
        Ok(())
    }
}

fn time_to_notice(change: Change) -> Duration {
    match change {
        // A standby that keeps more does no harm.
        Change::Retention(At::Pointsman | At::Active, time) | Change::Defaults(time) if time < LONG => {
            Duration::ZERO
        }
        Change::Retention(..)
        | Change::Defaults(_)
        | Change::RefusedRetention
        | Change::StandbyDefault
        | Change::CompactCopy => SETTINGS_WITHIN + NOTICED_WITHIN,
        Change::ReadStandby => Duration::ZERO,
        Change::DeleteRecords(At::Pointsman) | Change::DeleteRecordsWithoutLeader => DELETED_WITHIN,
        // The last connection is muted for so long.
        Change::Quota(_, time) => time,
        Change::DeleteRecords(_)
        | Change::DeleteCopy
        | Change::Recreate
        | Change::RecreateWithoutLeader
        | Change::Write(_)
        | Change::DeepElection
        | Change::LoseTail
        | Change::UncleanElection(_) => NOTICED_WITHIN,
    }
}

fn millis(time: Duration) -> String {
    time.as_millis().to_string()
}
