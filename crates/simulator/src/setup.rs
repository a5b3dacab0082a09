//! What a seed draws first: the clusters, the configuration of Pointsman, and the traffic.

use crate::{sites::Sites, sys::BALANCER, variety::Variety};
use pointsman_sandbox::Dialect;
use pointsman_testkit::{
    partitions::{INSTANCES, MEMBERS},
    rng::Rng,
};
use std::{net::Ipv4Addr, time::Duration};

/// The ports of each instance.
const SLOTS: [u16; 3] = [9092, 9093, 9094];
pub(crate) const STATE_FILE: &str = "state.json";
/// Idle time costs CPU time, so a short day divides its pauses and the clients' intervals by this.
const SPEED_UP: u32 = 4;
/// `delete.retention.ms`, if [tombstones expire](Setup::expires_tombstones).
pub(crate) const TOMBSTONES: Duration = Duration::from_secs(60);
/// The even ones of these seeds have the recommended set-up, with either kind of replication. The odd ones have one of [`OTHERS`].
const MIXED: std::ops::Range<u64> = 0..UNCOPIED;
/// The first seeds of the other kinds of whole days.
const OTHERS: [u64; 8] = [
    UNCOPIED,
    UNCOPIED,
    DELAYING.start,
    TURNED_ON.start,
    REPLICATED,
    REPLICATED,
    SHARED,
    SYNCHRONOUS + ALL_RICH - PEERS.start,
];
/// Seeds from this one on have one log or switch points.
const UNCOPIED: u64 = 700_000;
/// These seeds have one log, and brokers that delay the first rebalance of a group. The odd ones have a replication.
const DELAYING: std::ops::Range<u64> = 800_000..TURNED_ON.start;
/// Seeds from this one on have a replication.
pub(crate) const REPLICATED: u64 = 1_000_000;
/// These seeds begin with one log, and turn the replication on during the day.
const TURNED_ON: std::ops::Range<u64> = 900_000..REPLICATED;
/// Seeds from this one on have chains that share clusters, and the odd ones a replication.
const SHARED: u64 = 2_000_000;
/// These seeds have a fleet with peers, and network partitions.
const PEERS: std::ops::Range<u64> = 3_000_000..4_000_000;
/// Of those, the multiples of this number have applications and events. So have all from [`ALL_RICH`] on.
const RICH_EVERY: u64 = 500;
const ALL_RICH: u64 = 3_900_000;
/// Seeds from this one on have synchronous replication. The rich ones stand among them as among [`PEERS`].
const SYNCHRONOUS: u64 = 4_000_000;
/// Seeds from this one on have the [world](crate::change). The odd ones are synchronous, and the last two of each eight have one instance.
const WORLD: u64 = 5_000_000;
/// Seeds from this one on have long transactions. The rich ones stand among them as among [`PEERS`].
const JOURNAL: u64 = 6_000_000;
/// The same on an asynchronous chain.
const MANIFESTS: u64 = 7_000_000;
/// Seeds from this one on have three [sites](crate::sites).
const SITES: u64 = 8_000_000;
/// Seeds from this one on have a replication between the brokers of any two vendors.
const VENDORS: u64 = 9_000_000;
/// What they draw from. Redpanda differs most.
const DIALECTS: [Dialect; 5] =
    [Dialect::Kafka, Dialect::Redpanda, Dialect::Redpanda, Dialect::ConfluentCloud, Dialect::Msk];
/// Lean seeds of each kind have so many different starts.
const STARTS: u64 = 4 * RICH_EVERY;
/// The gate plays the seeds before this one. Wider days would take several times as long, so it has cases for those.
const WIDENED: u64 = 12;
/// Topics begin with so many partitions, unless the day is [wider](Setup::widened).
pub(crate) const PARTITIONS: u16 = 2;
/// Of the seeds with the recommended set-up, the last of each so many has over 1,000 partitions. An odd number reaches both kinds of replication.
const HUGE_EVERY: u64 = 51;
/// The clusters of each chain. The second chain has the topics `b-*`.
pub(crate) static CHAINS: [[&str; 2]; 2] = [["a1", "a2"], ["b1", "b2"]];
pub(crate) static THREE: [&str; 3] = ["a1", "a2", "a3"];
pub(crate) static SHARING: [[[&str; 2]; 2]; 2] = [[["a1", "dr"], ["b1", "dr"]], [["a1", "b1"], ["b1", "a1"]]];

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// A long day has many events, all applications and default timings.
    pub(crate) is_long: bool,
    /// More than one are a fleet.
    pub(crate) instances: usize,
    /// The names of each chain's clusters.
    pub(crate) chains: Vec<&'static [&'static str]>,
    pub(crate) brokers: u16,
    /// The most that a partition has.
    pub(crate) replicas: u16,
    /// Those of the topic `orders`.
    pub(crate) partitions: u16,
    /// With the keys that `init` writes: for stalls, for partial outages, and the canary.
    pub(crate) is_patient: bool,
    pub(crate) is_one_log: bool,
    /// With `replication: asynchronous`.
    pub(crate) is_replicated: bool,
    pub(crate) turns_replication_on: bool,
    pub(crate) excludes_orders: bool,
    pub(crate) has_transactions: bool,
    /// They outlast the wait of a planned switch.
    pub(crate) has_long_transactions: bool,
    /// A lean day of transactions on an asynchronous chain.
    pub(crate) is_lagging: bool,
    /// A day of nothing but [clean copies](crate::clean_copy).
    pub(crate) clean_copies: Option<CleanCopies>,
    pub(crate) synchronous: Option<Synchronous>,
    /// With `without_standby: refuse`. Only [`Synchronous::Clean`] has that key.
    pub(crate) refuses_without_standby: bool,
    /// What `as` adds to names.
    pub(crate) prefix: &'static str,
    pub(crate) fails_back: bool,
    /// Brokers have the rule of Kafka 4.5 for empty logs.
    pub(crate) strict_first_sequence: bool,
    /// False: brokers have the APIs of Kafka 2.7.
    pub(crate) has_topic_ids: bool,
    /// The clusters have these in turn.
    pub(crate) dialects: [Dialect; 2],
    /// The clusters [change](crate::change), and run retention and compaction by their own settings.
    pub(crate) has_world: bool,
    /// Some records are large enough to be streamed.
    pub(crate) has_large_records: bool,
    /// `group.initial.rebalance.delay.ms`.
    pub(crate) rebalance_delay: Duration,
    pub(crate) latency: Duration,
    pub(crate) peers: Option<Peers>,
    pub(crate) sites: Option<Sites>,
    /// The data planes serve without a permit, which the judges must notice.
    pub(crate) ignores_permit: bool,
    /// Only whole days use it.
    pub(crate) variety: Variety,
}

/// A fleet with `peer_listen`, on an etcd of three members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peers {
    is_lean: bool,
    has_partitions: bool,
    failsafe_timeout: Duration,
}

/// What can strike a clean copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CleanCopies {
    /// Crashes, cancellations and planned switches.
    Held,
    /// Also forced switches and lost clusters.
    Moved,
}

/// A day with `replication: synchronous`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Synchronous {
    /// Its own promises are judged.
    Lean,
    /// The same, with transactions of two producers up to the loss, and a standby that has time for them.
    Transactions,
    /// A whole day. Only a standby in sync takes over.
    Clean,
    /// A whole day with `unclean_failover`, which promises what `asynchronous` does.
    Unclean,
}

impl Setup {
    pub(crate) fn draw(seed: u64, rng: &mut Rng) -> Self {
        if MIXED.contains(&seed) && seed.is_multiple_of(2) {
            let (usual, is_huge) =
                (Self::draw_recommended(seed / 2, rng), seed / 2 % HUGE_EVERY == HUGE_EVERY - 1);
            if seed < WIDENED { usual } else { usual.widened(is_huge, rng) }
        } else if MIXED.contains(&seed) {
            Self::draw(OTHERS[rng.below(OTHERS.len())] + seed / 2 % 100, rng)
        } else if seed >= VENDORS {
            Self::draw_vendors(seed - VENDORS, rng)
        } else if seed >= SITES {
            Self::draw_without_peers(REPLICATED, rng).draw_sites(seed)
        } else if seed >= MANIFESTS {
            let usual = Self::draw_journal(seed - MANIFESTS, rng);
            Self { synchronous: None, is_lagging: usual.is_lean(), ..usual }
        } else if seed >= JOURNAL {
            Self::draw_journal(seed - JOURNAL, rng)
        } else if seed >= WORLD {
            Self::draw_world(seed, rng)
        } else if seed >= SYNCHRONOUS {
            Self::draw_synchronous(seed - SYNCHRONOUS, rng)
        } else if PEERS.contains(&seed) {
            Self::draw_peers(seed, rng)
        } else if DELAYING.contains(&seed) {
            let usual = Self::draw_without_peers(seed - DELAYING.start + seed % 2 * REPLICATED, rng);
            let rebalance_delay = Duration::from_secs(if usual.is_long { 3 } else { 1 });
            Self { is_one_log: true, rebalance_delay, ..usual }
        } else {
            Self::draw_without_peers(seed, rng)
        }
    }

    fn draw_recommended(number: u64, rng: &mut Rng) -> Self {
        let usual = Self::draw_without_peers(REPLICATED + number / 2 % 100, rng);
        let has_partitions = rng.chance(10);
        Self {
            synchronous: (number % 2 == 1).then_some(Synchronous::Clean),
            has_transactions: rng.chance(70),
            ..usual.with_peers(has_partitions)
        }
    }

    /// In turn: the recommended set-up, and lean days with a journal, with manifests, and without long transactions.
    fn draw_vendors(number: u64, rng: &mut Rng) -> Self {
        let (dialects, round) = ([(); 2].map(|()| DIALECTS[rng.below(DIALECTS.len())]), number / 4);
        let lean = 1 + round % (RICH_EVERY - 1);
        let usual = match number % 4 {
            0 => Self::draw_recommended(round, rng),
            1 => Self::draw(JOURNAL + lean, rng),
            2 => Self::draw(MANIFESTS + lean, rng),
            _ => Self::draw(SYNCHRONOUS + lean, rng),
        };
        Self { dialects, ..usual }
    }

    /// Draws a third cluster, more partitions, the keys of `init`, and `without_standby`. Episodes of partitions know none of these.
    fn widened(self, is_huge: bool, rng: &mut Rng) -> Self {
        if self.has_partitions() {
            return self;
        }
        // The copier divides its work at 32 partitions, polls idle ones above 100, and a failover takes other ways above 1,000.
        let least = match rng.below(100) {
            _ if is_huge && !self.is_long => Some(1_001),
            0..8 => Some(33),
            8..12 => Some(101),
            _ => None,
        };
        let has_three = self.chains.len() == 1 && rng.chance(35);
        Self {
            partitions: least.map_or(PARTITIONS, |least| least + u16::try_from(rng.below(32)).unwrap_or(0)),
            is_patient: rng.chance(40),
            refuses_without_standby: self.synchronous.is_some() && rng.chance(35),
            chains: if has_three { vec![&THREE[..]] } else { self.chains.clone() },
            ..self
        }
    }

    /// Every fourth lean day has a fleet with peers.
    fn draw_journal(number: u64, rng: &mut Rng) -> Self {
        if number >= ALL_RICH - PEERS.start || number.is_multiple_of(RICH_EVERY) {
            let usual =
                Self { has_transactions: true, has_topic_ids: true, ..Self::draw_world(2 * number + 1, rng) };
            return Self { has_long_transactions: rng.chance(50), ..usual };
        }
        let single = Self {
            synchronous: Some(if rng.chance(70) { Synchronous::Transactions } else { Synchronous::Lean }),

            has_long_transactions: true,
            brokers: if rng.chance(40) { 3 } else { 1 },
            ..Self::draw_synchronous(2, rng)
        };
        if number % 4 == 3 { single.with_peers(false) } else { single }
    }

    fn draw_world(seed: u64, rng: &mut Rng) -> Self {
        let (usual, has_topic_ids) = (Self::draw_without_peers(REPLICATED, rng), rng.chance(80));
        let single = Self {
            has_world: true,
            has_topic_ids,
            instances: 1,
            chains: vec![&CHAINS[0][..]],
            has_transactions: has_topic_ids && rng.chance(40),
            // The observer reads all logs each second.
            has_large_records: false,
            ..usual
        };
        single.varied(seed % 2 == 1, seed % 8 < 6)
    }

    /// An asynchronous chain on one instance, with another replication or on a fleet with peers.
    pub(crate) fn varied(self, is_synchronous: bool, has_peers: bool) -> Self {
        let single = Self { synchronous: is_synchronous.then_some(Synchronous::Clean), ..self };
        if has_peers { single.with_peers(false) } else { single }
    }

    /// The same on a fleet with peers.
    pub(crate) fn with_peers(self, has_partitions: bool) -> Self {
        let peers =
            Some(Peers { is_lean: false, has_partitions, failsafe_timeout: Duration::from_secs(3_600) });
        // Only the network in memory can be partitioned.
        Self {
            peers,
            instances: INSTANCES.into(),
            has_large_records: self.has_large_records && !has_partitions,
            ..self
        }
    }

    fn draw_synchronous(number: u64, rng: &mut Rng) -> Self {
        let usual = Self::draw_without_peers(if rng.chance(20) { SHARED + 1 } else { REPLICATED }, rng);
        if number >= ALL_RICH - PEERS.start || number.is_multiple_of(RICH_EVERY) {
            let day = if rng.chance(50) { Synchronous::Clean } else { Synchronous::Unclean };
            return Self { synchronous: Some(day), ..usual };
        }
        Self {
            synchronous: Some(if number % 21 == 7 { Synchronous::Transactions } else { Synchronous::Lean }),
            instances: if number % 20 == 1 { 3 } else { 1 },
            chains: vec![&CHAINS[0][..]],
            prefix: "",
            fails_back: false,
            has_large_records: false,
            latency: usual.latency.min(Duration::from_millis(4)),
            ..usual
        }
    }

    fn draw_peers(seed: u64, rng: &mut Rng) -> Self {
        let is_lean = seed < ALL_RICH && !seed.is_multiple_of(RICH_EVERY);
        let (usual, costly_percent) = (Self::draw_without_peers(0, rng), if is_lean { 3 } else { 50 });
        Self {
            peers: Some(Peers {
                is_lean,
                has_partitions: true,
                failsafe_timeout: Duration::from_secs(if rng.chance(30) { 5 } else { 3_600 }),
            }),
            instances: INSTANCES.into(),
            chains: CHAINS
                .iter()
                .take(1 + usize::from(rng.chance(costly_percent)))
                .map(|chain| &chain[..])
                .collect(),
            is_replicated: rng.chance(costly_percent),
            is_one_log: true,
            has_transactions: true,
            brokers: if is_lean { 1 } else { usual.brokers },
            prefix: if is_lean { "" } else { usual.prefix },
            has_large_records: false,
            ..usual
        }
    }

    fn draw_without_peers(seed: u64, rng: &mut Rng) -> Self {
        let (shares, turns_replication_on) = (seed >= SHARED, TURNED_ON.contains(&seed));
        let is_replicated = if shares { seed % 2 == 1 } else { seed >= TURNED_ON.start };
        let (is_long, is_one_log) = (seed % 100 == 99, rng.chance(75) || is_replicated || shares);
        let (mesh_percent, costly_percent) = if is_long { (60, 25) } else { (40, 3) };
        let is_mesh = rng.chance(mesh_percent) || shares;
        let has_standbys =
            !is_mesh || is_replicated || shares || rng.chance(if is_one_log { 90 } else { 50 });
        let names = if shares { &SHARING[rng.below(SHARING.len())] } else { &CHAINS };
        let chains = names.iter().take(1 + usize::from(is_mesh));
        let is_fleet =
            rng.chance(if is_replicated || shares { costly_percent.max(10) } else { costly_percent });
        Self {
            is_long,
            is_replicated: is_replicated && !turns_replication_on,
            turns_replication_on,
            replicas: 3,
            partitions: PARTITIONS,
            is_patient: false,
            excludes_orders: false,
            has_long_transactions: false,
            is_lagging: false,
            clean_copies: None,
            has_topic_ids: true,
            dialects: [Dialect::Kafka; 2],
            has_world: false,
            // A fleet needs peers for them.
            has_transactions: is_replicated && !turns_replication_on && !is_fleet && rng.chance(50),
            instances: if is_fleet { 3 } else { 1 },
            chains: chains.map(|chain| &chain[..=usize::from(has_standbys)]).collect(),
            brokers: if rng.chance(costly_percent) { 3 } else { 1 },
            is_one_log,
            prefix: if rng.chance(20) { "team." } else { "" },
            fails_back: rng.chance(30) && is_one_log,
            strict_first_sequence: rng.chance(50),
            has_large_records: rng.chance(costly_percent),
            latency: Duration::from_micros([200, 2_000, 10_000][rng.below(3)]),
            rebalance_delay: Duration::ZERO,
            peers: None,
            sites: None,
            synchronous: None,
            refuses_without_standby: false,
            ignores_permit: false,
            variety: Variety::draw(rng),
        }
    }

    /// A time of a long day, or its counterpart on a short one.
    pub(crate) fn scaled(&self, time: Duration) -> Duration {
        if self.is_long { time } else { time / SPEED_UP }
    }

    pub(crate) fn dialect(&self, cluster: &str) -> Dialect {
        self.dialects[self.clusters().position(|name| name == cluster).unwrap_or(0) % 2]
    }

    /// Whether clients can use KIP-848 and version 2 of the transaction protocol.
    pub(crate) fn has_features(&self) -> bool {
        !self.dialects.iter().any(|dialect| matches!(dialect, Dialect::Redpanda | Dialect::WarpStream))
    }

    pub(crate) fn is_fleet(&self) -> bool {
        self.instances > 1
    }

    /// Whether the day is one episode of partitions or of a lost cluster, and nothing else.
    pub(crate) fn is_lean(&self) -> bool {
        self.is_lagging
            || self.peers.is_some_and(|peers| peers.is_lean)
            || matches!(self.synchronous, Some(Synchronous::Lean | Synchronous::Transactions))
    }

    pub(crate) fn has_partitions(&self) -> bool {
        self.peers.is_some_and(|peers| peers.has_partitions)
    }

    /// Whether a cluster may lose its records. The witnesses of partitions look for theirs at the end.
    pub(crate) fn can_destroy(&self) -> bool {
        self.is_replicated && !self.has_partitions()
    }

    /// With spans on several clusters, an expired tombstone lets its key return.
    pub(crate) fn expires_tombstones(&self) -> bool {
        self.is_replicated && !self.turns_replication_on && !self.shares_clusters()
    }

    /// The chain that coordinates the groups: `chain`, or else that of the first route.
    pub(crate) fn home_chain(&self) -> usize {
        if self.prefix.is_empty() { 0 } else { self.chains.len() - 1 }
    }

    /// Whether there are two standbys. Such a chain is the only one of its day.
    pub(crate) fn has_three(&self) -> bool {
        self.chains[0].len() > 2
    }

    /// The first standby of a chain.
    pub(crate) fn standby(&self, chain: usize, active: &str) -> &'static str {
        self.chains[chain][usize::from(self.chains[chain][0] == active)]
    }

    /// How long the fleet may serve without etcd.
    pub(crate) fn failsafe_timeout(&self) -> Duration {
        self.peers.map_or(Duration::ZERO, |peers| peers.failsafe_timeout)
    }

    pub(crate) fn etcd_members(&self) -> u8 {
        if self.peers.is_some() { MEMBERS } else { self.is_fleet().into() }
    }

    pub(crate) fn has_standbys(&self) -> bool {
        self.chains[0].len() > 1
    }

    /// Whether clients see only the active cluster's records. The rest is stranded by design.
    pub(crate) fn strands_records(&self) -> bool {
        !self.is_one_log && self.has_standbys()
    }

    /// Whether Pointsman accepts a migration between the chains.
    pub(crate) fn can_migrate(&self) -> bool {
        let is_possible = self.is_one_log || !self.has_standbys();
        // A migration needs topic ids.
        // A target with unclean elections is refused, unless the source has them too.
        let is_unclean = self.dialects.map(|dialect| dialect == Dialect::Msk);
        self.chains.len() > 1
            && is_possible
            && !self.dialects.contains(&Dialect::Redpanda)
            && is_unclean[0] == is_unclean[1]
    }

    pub(crate) fn clusters(&self) -> impl Iterator<Item = &'static str> {
        let further = self.chains[1..].iter().flat_map(|chain| chain.iter());
        self.chains[0].iter().chain(further.filter(|name| !self.chains[0].contains(name))).copied()
    }

    pub(crate) fn shares_clusters(&self) -> bool {
        self.clusters().count() < self.chains.iter().map(|chain| chain.len()).sum()
    }

    pub(crate) fn ports(&self, cluster: &str) -> Vec<u16> {
        let place = self.clusters().zip(0..).find(|(name, _)| *name == cluster).map_or(0, |(_, place)| place);
        (0..self.brokers).map(|broker| 10_000 + 100 * place + broker).collect()
    }

    /// The name of a cluster in the status and in commands.
    pub(crate) fn shown(&self, cluster: &str) -> String {
        if self.prefix.is_empty() { cluster.to_owned() } else { format!("{cluster}@{}", self.prefix) }
    }

    /// The addresses that applications start with.
    pub(crate) fn bootstrap(&self) -> Vec<String> {
        match self.sites {
            Some(_) => vec![format!("{BALANCER}:{}", SLOTS[0])],
            None => (0..self.instances).map(first_slot).collect(),
        }
    }

    /// The configuration file of an instance.
    pub(crate) fn config(&self, instance: usize) -> String {
        let (host, admin, [first, .., last]) = (host(instance), admin(instance), SLOTS);
        let state = if self.is_fleet() {
            let peers = self
                .peers
                .map(|of| format!(", peer_listen: {host}:9902, failsafe_timeout: {:?}", of.failsafe_timeout));
            let (peers, endpoints) =
                (peers.unwrap_or_default(), Vec::from_iter((0..self.etcd_members()).map(etcd)));
            let dealt = if self.sites.is_none() { format!(", advertise: {host}") } else { String::new() };
            let fleet = format!("{{ instance: i{instance}{dealt}, on_state_loss: fence{peers} }}");
            format!("{{ etcd: {{ endpoints: {endpoints:?} }}, fleet: {fleet} }}")
        } else {
            format!("{{ file: {STATE_FILE} }}")
        };
        let clusters: String = self.clusters().map(|name| self.cluster_line(name)).collect();
        let synchronous = self.synchronous.map(|day| {
            let keys = match day {
                Synchronous::Lean => "timeout: 500ms",
                Synchronous::Transactions => "timeout: 20s",
                Synchronous::Clean if self.refuses_without_standby => "without_standby: refuse",
                Synchronous::Clean => return "replication: synchronous".to_owned(),
                Synchronous::Unclean => "timeout: 1s, unclean_failover: true",
            };
            let journal =
                if self.sites.is_none_or(|sites| sites.has_journal) { "" } else { "journal: false, " };
            format!("replication: synchronous\n    copy: {{ {journal}synchronous: {{ {keys} }} }}")
        });
        let mode = match (self.is_replicated, self.is_one_log) {
            _ if let Some(mode) = synchronous.as_deref() => mode,
            _ if self.excludes_orders => "replication: asynchronous\n    copy: { exclude: [orders] }",
            (true, _) => "replication: asynchronous",
            (_, true) => "positions: one_log",
            _ => "positions: switch_point",
        };
        let hold = self.scaled(Duration::from_secs(2));
        let wait = if self.has_long_transactions { ", transaction_wait: 200ms" } else { "" };
        let rescue = if self.is_patient { ", unavailable_after: 20s" } else { "" };
        let balanced = self.sites.map_or_else(String::new, |_| format!("\n    advertise: {BALANCER}"));
        let failback = if self.fails_back { "automatic" } else { "manual" };
        let canary = if self.is_patient { "readiness: { canary: true }\n" } else { "" };
        format!(
            "admin: {{ listen: {admin} }}\n{canary}state: {state}\nclusters:\n{clusters}virtual_clusters:\n  main:\n    \
             listen: {host}:{first}-{last}{balanced}\n    {mode}\n    failover: {{ failback: {failback}, hold: {hold:?}{wait}{rescue} }}\n{}",
            self.routes()
        )
    }

    pub(crate) fn servers(&self, cluster: &str) -> Vec<String> {
        self.ports(cluster).iter().map(|port| format!("127.0.0.1:{port}")).collect()
    }

    fn cluster_line(&self, name: &str) -> String {
        let servers = self.servers(name);
        let health = if self.is_patient {
            ", health: { unhealthy_after: 32, edge_interval: 250ms }"
        } else if self.is_long {
            ""
        } else if self.is_lean() {
            ", health: { interval: 1500ms, timeout: 600ms, unhealthy_after: 1, healthy_after: 1 }"
        } else {
            ", health: { interval: 1s, unhealthy_after: 2, healthy_after: 1 }"
        };
        format!("  {name}: {{ bootstrap_servers: {servers:?}{health} }}\n")
    }

    fn routes(&self) -> String {
        let route = |topics: &str, chain: &[&str]| match self.prefix {
            "" => format!("      - {{ topics: '{topics}', chain: {chain:?} }}\n"),
            prefix => format!("      - {{ topics: '{topics}', as: '{prefix}{topics}', chain: {chain:?} }}\n"),
        };
        let second = self.chains.get(1).map(|chain| route("b-*", chain));
        match (self.prefix, second) {
            ("", None) => format!("    chain: {:?}\n", self.chains[0]),
            ("", Some(second)) => format!("    chain: {:?}\n    routes:\n{second}", self.chains[0]),
            (_, second) => {
                format!("    routes:\n{}{}", second.unwrap_or_default(), route("*", self.chains[0]))
            }
        }
    }
}

/// The seed that draws the set-up and the start of this one.
pub(crate) fn start_of(seed: u64) -> u64 {
    let first =
        [MANIFESTS, JOURNAL, SYNCHRONOUS].into_iter().find(|first| seed >= *first).unwrap_or(PEERS.start);
    let lean = seed
        .checked_sub(first)
        .filter(|number| *number < ALL_RICH - PEERS.start && !number.is_multiple_of(RICH_EVERY));
    lean.map_or(seed, |number| first + number % STARTS)
}

pub(crate) fn host(instance: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, u8::try_from(instance + 1).expect("few instances"))
}

pub(crate) fn first_slot(instance: usize) -> String {
    format!("{}:{}", host(instance), SLOTS[0])
}

/// The address of a member of etcd.
pub(crate) fn etcd(member: u8) -> String {
    format!("127.0.2.{}:2379", member + 1)
}

/// The address of an instance's admin API.
pub(crate) fn admin(instance: usize) -> String {
    format!("{}:9901", host(instance))
}
