//! The clients of a day, by topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::journal::{Journal, poll};
use super::jvm::Jvm;
use super::options::{Further, Options};
use super::records::{self, Content};
use super::sites::{self, Sites};
use crate::clients::{self, ClientKind, Driver, DriverSpec, Event, Mode, Program, install};
use crate::judge::{self, Announcement, Copied, Custody, Day, Group, Incident, Kind, Network};
use crate::sites::{Node, Site};

/// How long a busy machine may take to pass a response to its application.
pub(super) const DELAY: Duration = Duration::from_secs(2);
/// A member may learn of an event only with its next heartbeat, after up to 5 s.
const SETTLING: Duration = Duration::from_secs(5).saturating_add(DELAY);
/// Java's default, and the interval in which a broker looks for expired transactions.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60 + 10);
/// The longest defaults of the libraries.
const GROUP: Group =
    Group { commit_interval: Duration::from_secs(5), session_timeout: Duration::from_secs(45) };

/// In the name of a producer that bypasses Pointsman.
pub(super) const DIRECT: &str = ".direct.";

/// The role of a member of a share group, at the end of its name.
pub(super) const SHARE: &str = "share";

pub(super) struct Applications<'a> {
    options: &'a Options,
    journal: &'a Journal,
    sites: Option<&'a Sites>,
    /// For the drill's own requests, and the clients without a site.
    pub(super) jvm: Jvm,
    site_jvms: BTreeMap<Site, Jvm>,
    /// On sites.
    pub(super) network: Option<Network>,
    /// Each with the name of its topic.
    announcements: Vec<(String, Announcement)>,
    /// Each with the name of a topic that it concerns.
    incidents: Vec<(String, Incident)>,
    /// Of all topics together.
    pub(super) copies: Vec<Copied>,
    /// Likewise.
    pub(super) custody: Custody,
    /// Each with the time of its deletion. A topic that is created again gets another entry.
    topics: Vec<(String, Content, Duration)>,
    clients: Vec<Client>,
}

struct Client {
    library: ClientKind,
    spec: DriverSpec,
    /// An index of `topics`.
    topic: usize,
    site: Option<Site>,
    /// `None`: it runs in a JVM.
    driver: Option<Driver>,
    started: Duration,
    rewound: Option<Duration>,
    /// When its last check began.
    closed: Option<Duration>,
}

impl<'a> Applications<'a> {
    /// Installs all libraries of the day.
    pub(super) fn install(options: &Options) -> Result<(), String> {
        let mut libraries = options.libraries.iter().chain(&options.transactional);
        libraries.try_for_each(|library| install(*library).map(drop))?;
        if options.further.contains(&Further::Spark) {
            clients::spark()?;
        }
        Jvm::install().map(drop)
    }

    pub(super) fn new(
        options: &'a Options,
        sites: Option<&'a Sites>,
        journal: &'a Journal,
    ) -> Result<Self, String> {
        let (jvm, mut site_jvms) = (Jvm::start(&journal.dir.join("java.log"))?, BTreeMap::new());
        for site in Site::ALL.into_iter().filter(|_| sites.is_some()) {
            let log = journal.dir.join(format!("java-{site:?}.log"));
            site_jvms.insert(site, sites::on(sites, Node::Clients(site), || Jvm::start(&log))?);
        }
        Ok(Self {
            options,
            journal,
            sites,
            jvm,
            site_jvms,
            network: None,
            announcements: Vec::new(),
            incidents: Vec::new(),
            copies: Vec::new(),
            custody: Custody::default(),
            topics: Vec::new(),
            clients: Vec::new(),
        })
    }

    pub(super) fn add_topic(&mut self, name: &str, content: Content) {
        self.topics.push((name.to_owned(), content, Duration::MAX));
    }

    /// Its copies may go from now on.
    pub(super) fn mark_deleted(&mut self, topic: &str) {
        if let Some((.., deleted)) = self.topics.iter_mut().rfind(|(name, ..)| name == topic) {
            *deleted = self.journal.clock.now();
        }
    }

    pub(super) fn add_incident(&mut self, incident: &Incident, has_topic: impl Fn(&str) -> bool) {
        let names: BTreeSet<&String> = self.topics.iter().map(|(name, ..)| name).collect();
        self.incidents.extend(
            names.into_iter().filter(|name| has_topic(name)).map(|name| (name.clone(), incident.clone())),
        );
    }

    /// Notes what Pointsman says of the copy of each topic.
    pub(super) fn announce(&mut self, announced: impl Fn(&str) -> Announcement) {
        self.announcements.extend(self.topics.iter().map(|(name, ..)| (name.clone(), announced(name))));
    }

    /// Starts a client. On sites they take turns, but only the drill's own host reaches the brokers.
    pub(super) fn start(&mut self, library: ClientKind, spec: DriverSpec) -> Result<(), String> {
        let has_site = self.sites.is_some() && !spec.client.contains(DIRECT);
        self.start_in(has_site.then(|| Site::ALL[self.clients.len() % Site::ALL.len()]), library, spec)
    }

    pub(super) fn start_in(
        &mut self,
        site: Option<Site>,
        library: ClientKind,
        mut spec: DriverSpec,
    ) -> Result<(), String> {
        let op = match (spec.mode, self.topics[self.topic_of(&spec)?].1) {
            _ if is_queue(&spec) => "share",
            (Mode::Consume, Content::Transactions | Content::Attempts) => {
                spec.settings.insert("isolation.level".to_owned(), "read_committed".to_owned());
                "consume"
            }
            (Mode::Consume, _) => "consume",
            (_, Content::Keyed) => "produce",
            (_, Content::Transactions) => "transact",
            (_, Content::Attempts) => {
                spec.mode = Mode::Transact;
                "transact"
            }
            (_, Content::Table) => "update",
        };
        let started = self.journal.clock.now();
        let driver = match library {
            ClientKind::Java if spec.mode != Mode::Transact => {
                self.jvm_in(site).send(op, &spec).map(|()| None)?
            }
            _ => {
                let (program, sites) = (install(library)?, self.sites);
                let start = || Driver::start(&program, &spec);
                Some(site.map_or_else(start, |site| sites::on(sites, Node::Clients(site), start))?)
            }
        };
        let topic = self.topic_of(&spec)?;
        self.clients.push(Client {
            library,
            spec,
            topic,
            site,
            driver,
            started,
            rewound: None,
            closed: None,
        });
        Ok(())
    }

    /// Starts a reader that is built on Java's library.
    pub(super) fn start_program(&mut self, program: &Program, spec: DriverSpec) -> Result<(), String> {
        let (library, topic, started) = (ClientKind::Java, self.topic_of(&spec)?, self.journal.clock.now());
        let driver = Some(Driver::start(program, &spec)?);
        self.clients.push(Client {
            library,
            spec,
            topic,
            site: None,
            driver,
            started,
            rewound: None,
            closed: None,
        });
        Ok(())
    }

    fn topic_of(&self, spec: &DriverSpec) -> Result<usize, &'static str> {
        self.topics.iter().rposition(|(name, ..)| *name == spec.topic).ok_or("unknown topic")
    }

    /// When a reader first got a record that was sent after this time.
    pub(super) fn first_read_since(&self, reader: &str, since: Duration) -> Option<Duration> {
        let reader = self.clients.iter().find(|client| client.spec.client == reader)?;
        let day = self.history_of(|client| client.topic == reader.topic && !client.is_reader());
        let writes = day.topics[reader.topic].writers.iter().flat_map(|writer| &writer.writes);
        let new = BTreeSet::from_iter(writes.filter(|write| write.sent > since).map(|write| &write.id));
        let reads = records::reads(&self.events(reader), self.journal.clock);
        reads.iter().find(|read| new.contains(&read.id)).map(|read| read.at)
    }

    /// Waits until every client has written or read a record.
    pub(super) fn wait_started(&self) -> Result<(), String> {
        self.wait(|_| true, |events| records::last_progress(events, self.journal.clock).is_some())
    }

    /// Waits until every running client has written or read another record.
    pub(super) fn wait_progress(&self) -> Result<(), String> {
        let (clock, now) = (self.journal.clock, Some(self.journal.clock.now()));
        self.wait(|client| client.closed.is_none(), |events| records::last_progress(events, clock) >= now)
    }

    /// The same for producers. A group may have to wait for a session to end.
    pub(super) fn wait_written(&self) -> Result<(), String> {
        let (clock, now) = (self.journal.clock, Some(self.journal.clock.now()));
        let is_writing = |client: &Client| client.closed.is_none() && !client.is_reader();
        self.wait(is_writing, |events| records::last_progress(events, clock) >= now)
    }

    /// Gives each client with a [`steady_role`] the time for another record. The judge reports those that never get one.
    pub(super) fn wait_steady(&self) {
        let (clock, now) = (self.journal.clock, Some(self.journal.clock.now()));
        let is_steady = |client: &Client| steady_role(&client.spec.client).is_some();
        self.note(
            self.wait(is_steady, |events| is_done(events) || records::last_progress(events, clock) >= now),
        );
    }

    /// Gives closed clients the time to leave their groups.
    pub(super) fn wait_ended(&self) {
        self.note(self.wait(
            |client| client.closed.is_some(),
            |events| events.iter().any(|event| matches!(event, Event::Done { .. })),
        ));
    }

    pub(super) fn pause_readers(&mut self) -> Result<(), String> {
        self.signal(Client::is_reader, "pause", Driver::pause)
    }

    pub(super) fn resume_readers(&mut self) -> Result<(), String> {
        self.signal(Client::is_reader, "resume", Driver::resume)
    }

    /// Stops one producer. The readers of its topic go on.
    pub(super) fn stop_writer(&mut self, name: &str) -> Result<(), String> {
        let is_meant = |client: &Client| client.spec.client == name;
        self.clients
            .iter_mut()
            .filter(|client| is_meant(client))
            .for_each(|client| client.closed = Some(client.started));
        self.signal(is_meant, "stop", Driver::stop)?;
        self.wait(is_meant, is_done)
    }

    pub(super) fn mark_rewound(&mut self, group: &str, at: Duration) {
        self.clients
            .iter_mut()
            .filter(|client| client.spec.group == group)
            .for_each(|c| c.rewound = Some(at));
    }

    /// Stops the writers of some topics after one more acknowledgement, and their readers when they have everything. The judge reports clients that
    /// do not get there in time.
    pub(super) fn close(&mut self, has_topic: impl Fn(&str) -> bool) -> Result<(), String> {
        let (clock, now) = (self.journal.clock, Some(self.journal.clock.now()));
        for client in self.clients.iter_mut().filter(|client| has_topic(&client.spec.topic)) {
            client.closed = client.closed.or(now);
        }
        let is_closing = |client: &Client| client.closed == now;
        let is_writer = |client: &Client| is_closing(client) && !client.is_reader();
        self.note(
            self.wait(is_writer, |events| is_done(events) || records::last_progress(events, clock) >= now),
        );
        self.signal(is_writer, "stop", Driver::stop)?;
        self.note(self.wait(is_writer, is_done));
        let mut pending: Vec<&Client> = self.clients.iter().filter(|client| is_closing(client)).collect();
        self.note(poll(self.options.patience, || {
            pending.retain(|client| client.is_reader() && self.is_behind(client));
            pending.first().map_or(Ok(()), |client| Err(format!("{} is behind", client.spec.client)))
        }));
        self.signal(is_closing, "stop", Driver::stop)?;
        self.note(self.wait(|client| is_closing(client) && client.driver.is_none(), is_done));
        Ok(())
    }

    /// What all clients have seen so far.
    pub(super) fn history(&self) -> Day {
        self.history_of(|_| true)
    }

    pub(super) fn save_logs(&self) {
        for client in &self.clients {
            let lines: Vec<String> = self.events(client).iter().flat_map(serde_json::to_string).collect();
            self.journal.save(&format!("{}.jsonl", client.spec.client), &lines.join("\n"));
            if let Some(driver) = &client.driver {
                self.journal.save(&format!("{}.log", client.spec.client), &driver.log_tail(usize::MAX));
            }
        }
    }

    fn is_behind(&self, reader: &Client) -> bool {
        let is_needed = |c: &Client| c.topic == reader.topic && (!c.is_reader() || std::ptr::eq(c, reader));
        let mut found = self.history_of(is_needed).judge().into_iter().flat_map(|v| v.findings.into_keys());
        !is_done(&self.events(reader))
            && found
                .any(|kind| matches!(kind, Kind::Unconsumed | Kind::WrongValue | Kind::PartialTransaction))
    }

    fn history_of(&self, chosen: impl Fn(&Client) -> bool) -> Day {
        let empty = |(name, content, deleted): &(String, Content, Duration)| judge::Topic {
            is_table: *content == Content::Table,
            transaction_timeout: if matches!(content, Content::Transactions | Content::Attempts) {
                TRANSACTION_TIMEOUT
            } else {
                Duration::ZERO
            },
            incidents: self
                .incidents
                .iter()
                .filter(|(topic, _)| topic == name)
                .map(|(_, incident)| incident.clone())
                .collect(),
            copies: self.copies.iter().filter(|copied| copied.at < *deleted).cloned().collect(),
            custody: if *deleted == Duration::MAX { self.custody.clone() } else { Custody::default() },
            announcements: self
                .announcements
                .iter()
                .filter(|(topic, announced)| topic == name && announced.at < *deleted)
                .map(|(_, announced)| *announced)
                .collect(),
            ..judge::Topic::default()
        };
        let mut topics: Vec<judge::Topic> = self.topics.iter().map(empty).collect();
        for client in self.clients.iter().filter(|client| chosen(client)) {
            let (events, clock) = (self.events(client), self.journal.clock);
            let (name, errors) =
                (client.spec.client.clone(), records::errors(self.topics[client.topic].1, &events, clock));
            if client.is_reader() {
                topics[client.topic].readers.push(judge::Reader {
                    name,
                    site: client.site,
                    started: client.started,
                    starts_at_end: is_queue(&client.spec)
                        || client.spec.settings.values().any(|value| value == "latest"),
                    is_queue: is_queue(&client.spec),
                    partitions: client.spec.partitions,
                    rewound: client.rewound,
                    group: (!client.spec.group.is_empty()).then_some(GROUP),
                    commits: None,
                    reads: records::reads(&events, clock),
                    errors,
                    ..judge::Reader::default()
                });
            } else {
                topics[client.topic].writers.push(judge::Writer {
                    name,
                    is_idempotent: self.options.idempotent
                        || client.spec.mode == Mode::Transact
                        || matches!(
                            client.library,
                            ClientKind::Java | ClientKind::Franz | ClientKind::KafkaPython
                        ),
                    is_direct: client.spec.client.contains(DIRECT),
                    writes: records::writes(&client.spec, self.topics[client.topic].1, &events, clock),
                    alive_at: client.closed.unwrap_or_default(),
                    errors,
                    site: client.site,
                    ..judge::Writer::default()
                });
            }
        }
        let settling = SETTLING + self.options.rebalance_delay;
        Day { topics, delay: DELAY, settling, network: self.network.clone(), ..Day::default() }
    }

    fn jvm_in(&self, site: Option<Site>) -> &Jvm {
        site.map_or(&self.jvm, |site| &self.site_jvms[&site])
    }

    fn events(&self, client: &Client) -> Vec<Event> {
        match &client.driver {
            Some(driver) => driver.look(<[Event]>::to_vec),
            None => self.jvm_in(client.site).events(&client.spec.client),
        }
    }

    fn signal(
        &mut self,
        chosen: impl Fn(&Client) -> bool,
        op: &str,
        act: fn(&mut Driver),
    ) -> Result<(), String> {
        let clients = self.clients.iter_mut().filter(|client| chosen(client));
        clients.filter_map(|client| client.driver.as_mut()).for_each(act);
        let mut of_jvms = self.clients.iter().filter(|client| chosen(client) && client.driver.is_none());
        of_jvms.try_for_each(|client| self.jvm_in(client.site).send(op, &client.spec))
    }

    fn wait(
        &self,
        chosen: impl Fn(&Client) -> bool,
        is_enough: impl Fn(&[Event]) -> bool,
    ) -> Result<(), String> {
        poll(self.options.patience, || {
            let late = self.clients.iter().find(|client| chosen(client) && !is_enough(&self.events(client)));
            late.map_or(Ok(()), |c| {
                Err(format!("{} is stuck after {:?}", c.spec.client, self.events(c).last()))
            })
        })
    }

    fn note(&self, waited: Result<(), String>) {
        if let Err(why) = waited {
            self.journal.note(&why);
        }
    }
}

impl Client {
    fn is_reader(&self) -> bool {
        self.spec.mode == Mode::Consume
    }
}

/// The role of a client that runs all day at an even pace, so that its silence is a pause.
pub(super) fn steady_role(client: &str) -> Option<&'static str> {
    let role = client.strip_prefix("orders-")?.split_once('.')?.1.split('_').next()?;
    ["producer", "group", "kip-848", "assign"].into_iter().find(|steady| *steady == role)
}

fn is_queue(spec: &DriverSpec) -> bool {
    spec.client.ends_with(SHARE)
}

fn is_done(events: &[Event]) -> bool {
    matches!(events.last(), Some(Event::Done { .. }))
}
