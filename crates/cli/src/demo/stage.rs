//! The clusters, the proxy and the clients, and what can be done to them.

use super::{
    Options,
    encrypted::{self, Encrypted},
    fleet::Fleet,
    ground::{CLUSTERS, Ground},
    players::Players,
    say,
    scene::Scene,
    secure::{self, Access, Secure},
    settings::{Settings, config, in_fleet},
    view::{BrokerState, EventKind},
};
use crate::run::Running;
use pointsman_core::{limits::LOGIN_WAIT, snapshot::Snapshot};
use pointsman_sandbox::client::ClientConfig;
use pointsman_sandbox::local::history::Ack;
use std::{
    net::{SocketAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{io::AsyncReadExt, net::TcpStream, sync::watch, task::JoinHandle, time::timeout};

pub(super) const TOPIC: &str = "demo";
pub(super) const PARTITIONS: u32 = 6;
const SLOTS: u16 = 5;
const FIRST_PORT: u16 = 9092;
/// Tries of other ranges of ports before giving up.
const RANGES: usize = 1000;
/// A connection that is not refused by then counts as not refused at all.
const REFUSAL: Duration = Duration::from_secs(5);

/// Everything on stage.
pub(super) struct Stage {
    pub(super) ground: Ground,
    pub(super) scene: Scene,
    pub(super) running: Running,
    pub(super) first_port: u16,
    /// Where Pointsman's admin API is.
    pub(super) admin: SocketAddr,
    pub(super) fleet: Option<Fleet>,
    /// How a reader of the history connects. `None`: passthrough has no replication.
    pub(super) reader: Option<ClientConfig>,
    players: Players,
    _settings: Option<Settings>,
    moves: JoinHandle<()>,
}

impl Stage {
    /// Starts all of it.
    pub(super) async fn set(options: Options, scene: Scene) -> Result<Self, String> {
        let fleet = options.fleet.then(Fleet::prepare).transpose()?;
        let kind = if options.kafka { "Apache Kafka" } else { "sandbox" };
        say(&format!("starting two {kind} clusters: a primary of 5 brokers and a secondary of 3 ..."));
        let secure = options.secure.then(Secure::prepare).transpose()?;
        let encrypted = match options.kafka && options.passthrough {
            true => Some(Encrypted::prepare(reserve()?).await?),
            false => None,
        };
        let mut ground = Ground::start(options.kafka, encrypted, secure).await?;
        ground.create_topic(TOPIC, PARTITIONS as usize).await?;
        let Proxy { running, first_port, admin, settings: _settings } = match &fleet {
            Some(fleet) => Proxy::join(&ground, fleet, options.live()).await?,
            None => Proxy::start(&mut ground, options.passthrough).await?,
        };
        let moves = tokio::spawn(note_moves(scene.clone(), running.snapshots()));
        let (host, tls, login, settings) = match (&ground.encrypted, &ground.secure) {
            (Some(encrypted), _) => {
                let ca = encrypted.ca_file.display();
                let settings = format!(" -X security.protocol=ssl -X ssl.ca.location={ca}");
                (encrypted::NAME, Some(&encrypted.tls), None, settings)
            }
            (None, Some(secure)) => {
                let Access { tls, login } = &secure.client;
                (secure::NAME, Some(tls), Some(login), secure.of_kcat())
            }
            (None, None) => ("127.0.0.1", None, None, String::new()),
        };
        let mut config =
            ClientConfig::new([format!("{host}:{first_port}")]).tls(tls.cloned()).login(login.cloned());
        if login.is_some() {
            // As patient as Pointsman, which waits so long for a handshake and again for a login.
            config.connect_timeout = 2 * LOGIN_WAIT;
        }
        let players = Players::start(&scene, &config, options.passthrough);
        let last = first_port + SLOTS - 1;
        say(&format!("Pointsman serves {host}:{first_port}-{last}; any Kafka client can join, for example:"));
        say(&format!("  kcat -b {host}:{first_port}{settings} -t {TOPIC} -C"));
        say(&format!("and its routing monitor: pointsman top --admin {admin}"));
        running.console.offer_commands();
        let console = format!("the web console is at http://{admin}/console/");
        if options.live() {
            say(&console);
        }
        scene.event(EventKind::Note, &console);
        let reader = (!options.passthrough).then(|| config.client_id("history-reader"));
        Ok(Self { ground, scene, running, first_port, admin, fleet, reader, players, _settings, moves })
    }

    /// Whether the secondary has these records, if there is a replication.
    pub(super) fn has_copied(&self, acks: &[Ack]) -> Result<(), String> {
        let snapshot = self.running.snapshots().borrow().clone();
        let Some(one_log) = snapshot.virtual_clusters.first().and_then(|of| of.home().one_log.as_ref())
        else {
            return Ok(());
        };
        let (_, secondary) = one_log.terms.last().ok_or("there is no secondary")?;
        let end = |ack: &Ack| secondary.cluster.ends.end(TOPIC, ack.partition.cast_signed()).unwrap_or(0);
        match acks.iter().filter(|ack| end(ack) <= ack.offset.cast_signed()).count() {
            0 => Ok(()),
            left => Err(format!("{left} records are not copied")),
        }
    }

    /// Ends brokers without notice.
    pub(super) async fn kill(&self, cluster: usize, brokers: &[usize]) {
        if brokers.is_empty() {
            return;
        }
        self.scene.fault(cluster, &format!("{} killed", named(cluster, brokers)));
        let done = self.ground.kill(cluster, brokers.to_vec()).await;
        self.scene.mark(cluster, brokers, BrokerState::Killed);
        self.report(done);
    }

    /// Stops a broker without ending it, or lets it go on.
    pub(super) async fn pause(&self, cluster: usize, broker: usize, paused: bool) {
        let name = named(cluster, &[broker]);
        let state = if paused {
            self.scene.fault(cluster, &format!("{name} paused: it stays connected and answers nothing"));
            BrokerState::Paused
        } else {
            self.scene.event(EventKind::Recovery, &format!("{name} goes on"));
            BrokerState::Up
        };
        let done = self.ground.pause(cluster, broker, paused).await;
        self.scene.mark(cluster, &[broker], state);
        self.report(done);
    }

    /// Starts killed brokers again, and waits until they serve.
    pub(super) async fn restart(&self, cluster: usize, brokers: &[usize]) {
        if brokers.is_empty() {
            return;
        }
        self.scene.event(EventKind::Recovery, &format!("{} started again", named(cluster, brokers)));
        self.scene.mark(cluster, brokers, BrokerState::Restarting);
        let done = self.ground.restart(cluster, brokers.to_vec()).await;
        self.scene.mark(cluster, brokers, BrokerState::Up);
        self.report(done);
    }

    /// Closes the registries of brokers whose Kafka ports stay open, or opens them again.
    pub(super) fn recovery_mode(&self, cluster: usize, brokers: &[usize], on: bool) {
        if brokers.is_empty() {
            return;
        }
        let brokers_named = named(cluster, brokers);
        let state = if on {
            let text = format!("{brokers_named} in recovery mode: Kafka ports open, schema registries off");
            self.scene.fault(cluster, &text);
            BrokerState::Recovery
        } else {
            let text = format!("{brokers_named} left recovery mode: schema registries answer again");
            self.scene.event(EventKind::Recovery, &text);
            BrokerState::Up
        };
        self.ground.recovery_mode(cluster, brokers, on);
        self.scene.mark(cluster, brokers, state);
    }

    /// Opens all closed registries again whose brokers live.
    pub(super) fn leave_recovery(&self) {
        for cluster in 0..CLUSTERS.len() {
            self.recovery_mode(cluster, &self.scene.are(cluster, BrokerState::Recovery), false);
        }
    }

    /// How long each of several connections waits until it is refused, or accepted and closed, in order; `None`: it is not.
    pub(super) async fn refusals(&self) -> Option<Vec<Duration>> {
        let mut all = Vec::new();
        for port in (0..3).flat_map(|_| self.first_port..self.first_port + SLOTS) {
            all.push(refusal(port).await?);
        }
        all.sort_unstable();
        Some(all)
    }

    /// Brings every broker back that is not up.
    pub(super) async fn restore_all(&self) {
        self.leave_recovery();
        for cluster in 0..CLUSTERS.len() {
            for broker in self.scene.are(cluster, BrokerState::Paused) {
                self.pause(cluster, broker, false).await;
            }
            self.restart(cluster, &self.scene.are(cluster, BrokerState::Killed)).await;
        }
    }

    fn report(&self, done: Result<(), String>) {
        if let Err(error) = done {
            self.scene.event(EventKind::Problem, &error);
        }
    }

    /// Ends the producers, which deliver what they have.
    pub(super) async fn stop_producing(&mut self) {
        self.players.stop_producing().await;
    }

    /// Ends everything.
    pub(super) async fn strike(mut self) {
        self.players.stop_producing().await;
        self.players.stop_consuming().await;
        self.moves.abort();
        self.running.stop().await;
    }
}

async fn refusal(port: u16) -> Option<Duration> {
    let began = Instant::now();
    let ended = async {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.read_u8().await
    };
    match timeout(REFUSAL, ended).await {
        Ok(Err(_)) => Some(began.elapsed()),
        Ok(Ok(_)) | Err(_) => None,
    }
}

/// The first five ports in a row, from 9092 on, that nobody uses. Brokers must know them before Pointsman opens them.
fn reserve() -> Result<Vec<TcpListener>, String> {
    let ranges = (FIRST_PORT..u16::MAX - SLOTS).step_by(usize::from(SLOTS));
    let bind = |first: u16| {
        let ports = first..first + SLOTS;
        ports.map(|port| TcpListener::bind(("127.0.0.1", port))).collect::<Result<Vec<_>, _>>().ok()
    };
    ranges.take(RANGES).find_map(bind).ok_or_else(|| "no five ports in a row are free".to_owned())
}

/// "primary 1, 2 and 3".
fn named(cluster: usize, brokers: &[usize]) -> String {
    // Both grounds number their brokers from 1.
    let nodes: Vec<String> = brokers.iter().map(|b| (b + 1).to_string()).collect();
    let list = match nodes.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, rest)) => format!("{} and {last}", rest.join(", ")),
        None => String::new(),
    };
    let what = if nodes.len() == 1 { "broker" } else { "brokers" };
    format!("{} {what} {list}", CLUSTERS[cluster].0)
}

/// Pointsman, and where it listens.
struct Proxy {
    running: Running,
    first_port: u16,
    admin: SocketAddr,
    settings: Option<Settings>,
}

impl Proxy {
    /// Starts as the last instance of a fleet. The others need the ports before this one opens them, so they are not the usual ones.
    async fn join(ground: &Ground, fleet: &Fleet, is_live: bool) -> Result<Self, String> {
        let first_port = pointsman_sandbox::local::kafka::free_ports(SLOTS)?[0];
        let ports = (first_port, first_port + SLOTS - 1);
        let config = tokio::task::block_in_place(|| in_fleet(ground, ports, fleet, is_live))?;
        let admin = config.admin.listen;
        Ok(Self {
            running: Running::start(config).await.map_err(|e| e.to_string())?,
            first_port,
            admin,
            settings: None,
        })
    }

    /// Starts on the first range of ports from 9092 on that nobody uses. Only binding them proves that, because another
    /// demo may be looking for ports too.
    async fn start(ground: &mut Ground, passthrough: bool) -> Result<Self, String> {
        let chosen = ground.encrypted.as_mut().map(Encrypted::leave_ports);
        let ranges = (FIRST_PORT..u16::MAX - SLOTS).step_by(usize::from(SLOTS));
        let ranges: Vec<u16> = chosen.map_or_else(|| ranges.take(RANGES).collect(), |first| vec![first]);
        for first_port in ranges {
            if passthrough {
                ground.advertise((first_port..first_port + SLOTS).collect());
            }
            let (config, settings) = config(ground, (first_port, first_port + SLOTS - 1), passthrough)?;
            let admin = config.admin.listen;
            match Running::start_from(config, settings.file.clone(), settings.shown.clone()).await {
                Ok(running) => return Ok(Self { running, first_port, admin, settings: Some(settings) }),
                Err(error) if error.port_is_taken() => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("no five ports in a row are free".to_owned())
    }
}

async fn note_moves(scene: Scene, mut snapshots: watch::Receiver<Arc<Snapshot>>) {
    loop {
        let active = active(&snapshots.borrow_and_update());
        scene.moved(active);
        if snapshots.changed().await.is_err() {
            return;
        }
    }
}

fn active(snapshot: &Snapshot) -> Option<usize> {
    let active = snapshot.virtual_clusters.first()?.home().active.as_ref()?;
    CLUSTERS.iter().position(|(name, _)| *name == &*active.cluster.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_are_named_in_plain_words() {
        assert_eq!(named(0, &[2]), "primary broker 3");
        assert_eq!(named(0, &[0, 1, 4]), "primary brokers 1, 2 and 5");
        assert_eq!(named(1, &[0, 2]), "secondary brokers 1 and 3");
    }
}
