//! The requests of a round to one cluster. Its connections are new, because old ones outlive a password or a certificate.

use super::{
    coordinators,
    kinds::{BAD_CERTIFICATE, CREDENTIALS, HIDDEN, Kind, NOT_VISIBLE, OLD_CERTIFICATE, PENDING, UNREACHABLE},
    scope::{Member, Memory, Scope},
    sweep::in_time,
};
use crate::{
    access::certificates,
    kafka::{Admin, CallError, Connection, admin::topics::Metadata},
    live::{self, Names, coordinated, rights, settings, visibility},
};
use pointsman_core::{
    Now,
    access::{auth::client::OnBehalf, reserved},
    cluster::{
        api_versions::ApiVersions,
        topology::{Topology, TopologyCell},
    },
    config::Address,
    limits::{
        READINESS_ACTIVE_RIGHTS, READINESS_CONNECT, READINESS_LOGINS, READINESS_NAME_BYTES, READINESS_NAMES,
        READINESS_TOPICS,
    },
    observe::readiness::Finding,
    support::error::{TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION},
};
use pointsman_wire::Struct;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::task::JoinSet;

/// What a cluster has said in this round.
pub(super) struct Seen {
    pub(super) topology: Arc<Topology>,
    pub(super) api_versions: ApiVersions,
    /// The rights on each topic; `None`: the brokers do not report them.
    pub(super) rights: Option<Struct>,
    pub(super) replicas: BTreeMap<Arc<str>, Replicas>,
    /// See [`coordinators::longest_transaction`]. It is read only if the active cluster has transactional ids.
    pub(super) longest_transaction: Option<u64>,
}

/// The fewest replicas among the partitions of a topic.
#[derive(Clone, Copy)]
pub(super) struct Replicas {
    pub(super) assigned: usize,
    pub(super) in_sync: usize,
}

/// One cluster in one round. Findings and answers stay if it fails or is given up.
pub(super) struct Inspection<'a> {
    pub(super) scope: &'a Scope,
    pub(super) member: &'a Member,
    pub(super) memory: &'a mut Memory,
    pub(super) found: &'a mut Vec<Finding>,
}

impl Seen {
    fn node(&self, address: &Address) -> Option<i32> {
        self.topology.brokers.iter().find(|(_, broker)| broker.address == *address).map(|(node, _)| *node)
    }
}

impl Inspection<'_> {
    /// Finds out what clients can do now.
    pub(super) async fn active(mut self) -> Result<Seen, CallError> {
        let mut connection = self.connect().await?;
        let mut seen = metadata(&mut connection).await?;
        self.settings(&mut connection, &seen).await?;
        if self.uses_own_rights() {
            self.list_names(&mut seen).await?;
            self.try_names(&mut connection, self.scope.now.saturating_sub(READINESS_ACTIVE_RIGHTS)).await?;
        }
        if self.scope.copies(visibility::STRANGER) {
            self.check_visibility(&mut connection).await?;
        }
        self.note_pending();
        Ok(seen)
    }

    /// `names`: the groups and transactional ids that work on the active cluster.
    pub(super) async fn standby(mut self, names: [Vec<Arc<str>>; 2]) -> Result<Seen, CallError> {
        let name = &self.member.config.name;
        let mut connection = self.connect().await.inspect_err(|error| {
            self.found
                .push(kind_of(error).found(name, &format!("a new connection to {name} fails: {error}")));
        })?;
        let mut seen = metadata(&mut connection).await?;
        if let Some(mut broker) = self.brokers(&seen).await {
            let samples = coordinators::samples(&names);
            if let [_, Some(_transactional_id)] = &samples {
                seen.longest_transaction = coordinators::longest_transaction(broker.0, &mut broker.1).await;
            }
            self.found.extend(Box::pin(coordinators::check((name, &seen.topology), broker, &samples)).await);
        }
        self.settings(&mut connection, &seen).await?;
        self.memory.rights.iter_mut().zip(names).for_each(|(sweep, names)| sweep.set_names(names));
        self.try_names(&mut connection, self.scope.now).await?;
        self.logins().await;
        self.note_pending();
        Ok(seen)
    }

    async fn check_visibility(&mut self, connection: &mut Connection) -> Result<(), CallError> {
        let name = &self.member.config.name;
        for kind in visibility::hidden(connection).await? {
            self.found
                .push(HIDDEN.found(name, &format!("Pointsman's user may not see all {kind} on {name}")));
        }
        Ok(())
    }

    fn uses_own_rights(&self) -> bool {
        !self.scope.is_passthrough && !self.scope.forwards_logins
    }

    async fn connect(&self) -> Result<Connection, CallError> {
        let mut last = CallError::Unanswered("no broker is healthy".into());
        for server in &self.member.servers {
            match live::open(&self.member.dialer, server, READINESS_CONNECT).await {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Connects to the addresses that requests of clients go to. In passthrough mode brokers advertise those of Pointsman.
    async fn connect_all(&self, seen: &Seen) -> Vec<(Address, Result<Connection, CallError>)> {
        let addresses = if self.scope.is_passthrough {
            self.member.servers.clone()
        } else {
            seen.topology.brokers.values().map(|broker| broker.address.clone()).collect()
        };
        let all = addresses.into_iter().map(|address| (address.clone(), self.member.dialer.clone(), address));
        live::open_all(all.collect(), READINESS_CONNECT).await
    }

    /// Returns one of the connections, with its node id.
    async fn brokers(&mut self, seen: &Seen) -> Option<(i32, Connection)> {
        let (name, now) = (&self.member.config.name, certificates::now());
        let (mut expired, mut old) = (Vec::new(), Vec::new());
        let all = self.connect_all(seen).await;
        for (address, opened) in &all {
            match opened.as_ref().map(Connection::peer_validity) {
                Err(error) => {
                    let problem = format!("a new connection to broker {address} of {name} fails: {error}");
                    self.found.push(kind_of(error).found(name, &problem));
                }
                // A resumed TLS session outlives the certificate.
                Ok(Some(validity)) if validity.until <= now => expired.push(address.to_string()),
                Ok(Some(validity)) if certificates::renew_at(validity) < now => {
                    old.push(format!("{address} in {}", certificates::days(validity.until - now)));
                }
                Ok(_) => {}
            }
        }
        self.found.extend(BAD_CERTIFICATE.naming(
            name,
            &format!("certificates of {name} have expired"),
            expired,
        ));
        self.found.extend(OLD_CERTIFICATE.naming(name, &format!("certificates of {name} expire"), old));
        all.into_iter().find_map(|(address, opened)| seen.node(&address).zip(opened.ok()))
    }

    async fn settings(&mut self, connection: &mut Connection, seen: &Seen) -> Result<(), CallError> {
        let (sweep, now, mut distinct) = (&mut self.memory.settings, self.scope.now, BTreeSet::new());
        sweep.set_names(
            seen.replicas
                .keys()
                .filter(|topic| (self.scope.serves)(topic) || coordinators::is_log(topic))
                .cloned(),
        );
        for topics in in_time(&sweep.due(READINESS_TOPICS, now), settings::AT_ONCE) {
            for (topic, answer) in settings::describe(&mut Admin::Broker(connection), topics).await? {
                match answer {
                    Ok(mut own) => {
                        own.extend(
                            seen.replicas
                                .get(&topic)
                                .map(|of| (settings::REPLICATION, of.assigned.to_string())),
                        );
                        let shared = distinct.take(&own).unwrap_or_else(|| Arc::new(own));
                        distinct.insert(Arc::clone(&shared));
                        sweep.set(&topic, now, Some(shared));
                    }
                    Err(CallError::Code { code: TOPIC_AUTHORIZATION_FAILED, .. }) => {
                        sweep.set(&topic, now, None);
                    }
                    // Hosted clusters keep these to themselves.
                    Err(_) if coordinators::is_log(&topic) => sweep.set(&topic, now, None),
                    Err(CallError::Code { code: UNKNOWN_TOPIC_OR_PARTITION, .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    async fn list_names(&mut self, seen: &mut Seen) -> Result<(), CallError> {
        let (mut lists, mut names) = (JoinSet::new(), Names::default());
        for (address, opened) in self.connect_all(seen).await {
            let node = seen.node(&address);
            lists.spawn(async move {
                let listed = async { list_on(node, opened?).await };
                listed.await.map_err(|error| CallError::Unanswered(format!("broker {address}: {error}")))
            });
        }
        for listed in lists.join_all().await {
            let (listed, longest_transaction) = listed?;
            names.iter_mut().zip(listed).for_each(|(all, more)| all.extend(more));
            seen.longest_transaction = seen.longest_transaction.max(longest_transaction);
        }
        names[0].retain(|group| !reserved::is_group(group));
        for ((sweep, names), kind) in self.memory.rights.iter_mut().zip(names).zip(&coordinated::KINDS) {
            let mut bytes = 0;
            let kept = names.into_iter().take_while(|name| {
                bytes += name.len();
                bytes <= READINESS_NAME_BYTES
            });
            sweep.set_names(kept.map(Arc::from));
            if bytes > READINESS_NAME_BYTES {
                let problem = format!("there are too many {}s to check the rights on all", kind.noun);
                self.found.push(NOT_VISIBLE.found(None, &problem));
            }
        }
        Ok(())
    }

    async fn try_names(&mut self, connection: &mut Connection, since: Now) -> Result<(), CallError> {
        for (sweep, kind) in self.memory.rights.iter_mut().zip(&coordinated::KINDS) {
            for names in in_time(&sweep.due(READINESS_NAMES, since), coordinated::AT_ONCE) {
                let answers = kind.allowed(connection, names).await?;
                names
                    .iter()
                    .zip(answers)
                    .for_each(|(name, is_allowed)| sweep.set(name, self.scope.now, is_allowed));
            }
        }
        Ok(())
    }

    async fn logins(&mut self) {
        let (Member { config, dialer, servers, .. }, now) = (self.member, self.scope.now);
        let sweep = &mut self.memory.logins;
        sweep.set_names(config.access.credentials.keys().cloned());
        let due = sweep.due(READINESS_LOGINS, now).into_iter().zip(servers.iter().cycle());
        let due = Vec::from_iter(due.map(|(name, server)| {
            (name.clone(), dialer.clone().on_behalf(OnBehalf::Principal(name)), server.clone())
        }));
        for (name, opened) in live::open_all(due, READINESS_CONNECT).await {
            sweep.set(&name, now, opened.err().map(|error| error.to_string()));
        }
        let failed =
            sweep.answers().filter_map(|(name, why)| Some(format!("User:{name} ({})", why.as_ref()?)));
        let what = format!("logins of principals fail on {}", config.name);
        self.found.extend(CREDENTIALS.naming(&config.name, &what, failed));
        let what =
            format!("the rights of principals with their own login are not checked on {}", config.name);
        self.found.extend(NOT_VISIBLE.naming(&config.name, &what, config.access.credentials.keys()));
    }

    fn note_pending(&mut self) {
        let (Memory { settings, rights, logins, .. }, name) = (&*self.memory, &self.member.config.name);
        let pending = settings.pending() + rights[0].pending() + rights[1].pending() + logins.pending();
        if pending > 0 {
            let problem = format!("{pending} topics, groups or logins are not checked yet on {name}");
            self.found.push(PENDING.found(name, &problem));
        }
    }
}

/// The names that a broker coordinates, and its longest transaction if it has transactional ids.
async fn list_on(node: Option<i32>, mut connection: Connection) -> Result<(Names, Option<u64>), CallError> {
    let names = coordinated::list(&mut connection).await?;
    let longest_transaction = match node.filter(|_| !names[1].is_empty()) {
        Some(node) => coordinators::longest_transaction(node, &mut connection).await,
        None => None,
    };
    Ok((names, longest_transaction))
}

fn kind_of(error: &CallError) -> Kind {
    match error {
        CallError::Denied(_) => CREDENTIALS,
        CallError::Tls(_) => BAD_CERTIFICATE,
        CallError::Shortage(_) => PENDING,
        _ => UNREACHABLE,
    }
}

/// One request has the topics, their replicas and the rights on them.
async fn metadata(connection: &mut Connection) -> Result<Seen, CallError> {
    let api_versions = connection.known_versions().clone();
    let mut admin = Admin::Broker(connection);
    let (metadata, has_rights) = match rights::ask(&mut admin).await? {
        Some(answer) => (Metadata(answer), true),
        None => (admin.metadata(0, None).await?, false),
    };
    metadata.digest(|metadata| seen(metadata, api_versions, has_rights))
}

fn seen(metadata: Metadata, api_versions: ApiVersions, has_rights: bool) -> Result<Seen, CallError> {
    let cell = TopologyCell::default();
    cell.merge(&metadata.observation(true), Now::ZERO);
    let counts = metadata.replicas().zip(metadata.in_sync());
    let replicas =
        counts.map(|((topic, assigned), in_sync)| (topic.into(), Replicas { assigned, in_sync })).collect();
    let (Metadata(mut answer), topology) = (metadata, cell.load());
    if topology.brokers.is_empty() {
        return Err(CallError::Unanswered("its metadata lists no broker".into()));
    }
    answer.structs_mut("Topics").for_each(|topic| drop(topic.remove("Partitions")));
    Ok(Seen {
        topology,
        api_versions,
        rights: has_rights.then_some(answer),
        replicas,
        longest_transaction: None,
    })
}
