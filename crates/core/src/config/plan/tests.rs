//! Tests of the plan: the law `apply(plan(a, b), a) == b`, and the words for each kind of change.

use super::*;
use crate::{
    config::{
        Address, ChainConfig, ClientTls, ListenerSasl, LogFormat, MemoryLimit, OnSwitch, ProbeKind, Quorum,
        Scope, SniNames,
    },
    support::seeded::Seeded,
};
use std::time::Duration;

impl Seeded {
    /// Some of the names, in any order.
    fn names(&mut self, of: &[&str]) -> Vec<Arc<str>> {
        let mut rest: Vec<&str> = of.to_vec();
        let count = self.below(of.len() + 1);
        (0..count).map(|_| rest.remove(self.below(rest.len())).into()).collect()
    }

    fn bootstrap(&mut self) -> Bootstrap {
        let refresh = Duration::from_secs(1 + self.below(2) as u64);
        match self.below(4) {
            0 => Bootstrap::Srv { name: self.pick(&["_k.a", "_k.b"]).into(), refresh, resolver: None },
            1 => Bootstrap::File { path: self.pick(&["a", "b"]).into(), refresh },
            n => Bootstrap::Static(vec![Address {
                host: "kafka".into(),
                port: 9000 + u16::try_from(n).expect("small"),
            }]),
        }
    }

    fn cluster(&mut self, name: Arc<str>) -> ClusterConfig {
        let health = HealthConfig {
            probe: self.pick(&[ProbeKind::Kafka, ProbeKind::Tcp]),
            interval: Duration::from_millis(100 * (1 + self.below(2) as u64)),
            quorum: self.pick(&[Quorum::Majority, Quorum::AtLeast(1)]),
            ..HealthConfig::default()
        };
        let region = self.pick(&[None, Some("eu".into())]);
        let health_listeners = vec![([127, 0, 0, 1], 9101).into(); self.below(2)];
        let tls = self.pick(&[None, Some(ClientTls::default())]);
        let access = ClusterAccess { tls, ..ClusterAccess::default() };
        let produce = self.pick(&[None, Some(crate::config::ProduceConfig::default())]);
        ClusterConfig { name, bootstrap: self.bootstrap(), region, health, health_listeners, access, produce }
    }

    fn mode(&mut self) -> Mode {
        let names = SniNames { host: "b{slot}.k".into(), bootstrap: "k".into(), port: None, instance: None };
        let rules = Passthrough {
            sni: self.pick(&[None, Some(names)]),
            scope: self.pick(&[Scope::Cluster, Scope::Broker]),
            on_switch: self.pick(&[OnSwitch::Close, OnSwitch::Drain(Duration::from_secs(10))]),
            idle_timeout: Duration::from_secs(60 * (1 + self.below(2) as u64)),
            ..Passthrough::default()
        };
        self.pick(&[Mode::Kafka, Mode::Passthrough(rules)])
    }

    fn virtual_cluster(&mut self, name: Arc<str>) -> VirtualClusterConfig {
        let first = 9000 + u16::try_from(self.below(2)).expect("small");
        VirtualClusterConfig {
            name,
            mode: self.mode(),
            bind: self.pick(&["0.0.0.0", "::1"]).parse().expect("an address"),
            ports: (first, first + u16::try_from(self.below(2)).expect("small")),
            slots: 1 + u16::try_from(self.below(2)).expect("small"),
            advertise: self.pick(&["a", "b"]).into(),
            chain: self.names(&["p", "q", "r"]),
            unrouted: Vec::new(),
            routes: self.names(&["a*", "b", "/c/"]).into_iter().map(|topics| self.route(&topics)).collect(),
            failover: FailoverConfig {
                automatic: self.below(2) == 0,
                failback: self.pick(&[Failback::Automatic, Failback::Manual]),
                hold: Duration::from_secs(self.below(2) as u64),
                catch_up: Duration::from_secs(self.below(2) as u64),
                consumer_drain: Duration::from_secs(self.below(2) as u64),
                transaction_wait: Duration::from_secs(self.below(2) as u64),
                unavailable_after: None,
            },
            replication: self.pick(&[Replication::None, Replication::IdenticalOffsets]),
            copy: CopyConfig {
                rate: self.pick(&[None, std::num::NonZero::new(1_000)]),
                ..CopyConfig::default()
            },
            positions: self.pick(&[Positions::SwitchPoint, Positions::Committed]),
            max_connections: self.pick(&[None, Some(7)]),
            traffic: TrafficConfig { advice: self.pick(&[false, true]), ..TrafficConfig::default() },
            security: Security { sasl: self.pick(&[None, Some(sasl())]), ..Security::default() },
        }
    }

    fn route(&mut self, topics: &str) -> RouteConfig {
        let name: Arc<str> = self.pick(&["p", "q", "r"]).into();
        let chain = ChainConfig { name: name.clone(), clusters: vec![name] };
        RouteConfig {
            replication: None,
            topics: vec![topics.parse().expect("a pattern")],
            groups: Vec::new(),
            transactions: Vec::new(),
            chain,
            zones: Vec::new(),
        }
    }

    fn config(&mut self) -> Config {
        let clusters = self.names(&["p", "q", "r", "s"]);
        let virtuals = self.names(&["main", "other", "third"]);
        Config {
            admin: AdminConfig {
                users_file: self.pick(&[None, Some("admins".into())]),
                ..self.pick(&["127.0.0.1:1", "127.0.0.1:2"]).parse::<SocketAddr>().expect("an address").into()
            },
            metrics: self
                .pick(&[None, Some("0.0.0.0:9902")])
                .map(|listen| MetricsConfig { listen: listen.parse().expect("an address") }),
            state: StateConfig::File(self.pick(&["s1", "s2"]).into()),
            log: LogConfig { format: self.pick(&[LogFormat::Text, LogFormat::Json]) },
            limits: LimitsConfig {
                max_connections: self.pick(&[None, Some(9)]),
                memory: self.pick(&[MemoryLimit::Auto, MemoryLimit::Bytes(1 << 30)]),
            },
            readiness: self.pick(&[Default::default(), crate::config::ReadinessConfig::OFF]),
            clusters: clusters.into_iter().map(|name| self.cluster(name)).collect(),
            virtual_clusters: virtuals.into_iter().map(|name| self.virtual_cluster(name)).collect(),
        }
    }
}

fn sasl() -> ListenerSasl {
    ListenerSasl::default()
}

#[test]
fn a_plan_leads_from_any_configuration_to_any_other() {
    for seed in 1..=4_000 {
        let mut random = Seeded(seed);
        let (old, new) = (random.config(), random.config());
        let plan = plan(&old, &new);
        assert_eq!(apply(&plan, &old), new, "seed {seed}: {:#?}", plan.words());
        assert_eq!(plan.is_empty(), old == new, "seed {seed}");
        assert!(plan.changes.iter().all(|c| !c.words.is_empty()), "seed {seed}");
    }
}

#[test]
fn a_plan_is_refused_exactly_when_sockets_slots_limits_state_or_replication_change() {
    for seed in 1..=4_000 {
        let mut random = Seeded(seed);
        let (mut old, mut new) = (random.config(), random.config());
        // See the test of home chains.
        let all = old.virtual_clusters.iter_mut().chain(&mut new.virtual_clusters);
        all.for_each(|v| v.routes.clear());
        let fixed = |c: &Config| {
            let mode = |v: &VirtualClusterConfig| match &v.mode {
                Mode::Kafka => "kafka".into(),
                Mode::Passthrough(rules) => format!("{:?} {:?}", rules.sni, rules.scope),
            };
            let of = |v: &VirtualClusterConfig| {
                (v.name.clone(), v.bind, v.ports, v.slots, v.max_connections, v.replication.word(), mode(v))
            };
            let mut sockets: Vec<_> = c.virtual_clusters.iter().map(of).collect();
            sockets.sort();
            let listeners = c.clusters.iter().filter(|c| !c.health_listeners.is_empty());
            let mut health: Vec<_> = listeners.map(|c| c.name.clone()).collect();
            health.sort();
            (c.admin.clone(), c.metrics, c.state.clone(), (c.log, c.limits), sockets, health)
        };
        assert_eq!(plan(&old, &new).refused().is_empty(), fixed(&old) == fixed(&new), "seed {seed}");
    }
}

fn parse(text: &str) -> Config {
    Config::parse(text, "pointsman.yaml", std::path::Path::new("/etc/pointsman"))
        .expect("a valid configuration")
}

const OLD: &str = "
clusters:
  primary:   { bootstrap_servers: [a0:9092, a1:9092] }
  secondary: { bootstrap_servers: [b0:9092] }
virtual_clusters:
  main: { listen: 127.0.0.1:9092, chain: [primary, secondary] }
";

#[test]
fn what_can_change_under_traffic_is_named_and_not_refused() {
    let new = parse(
        "
clusters:
  primary:
    bootstrap_servers: { file: servers.txt }
    region: eu-west
    health: { interval: 1s, quorum: 2, probe: { http: { port: 8081, path: /up } } }
  third: { bootstrap_servers: [c0:9092, c1:9092] }
virtual_clusters:
  main:
    { listen: 127.0.0.1:9092, slots: 2, advertise: kafka.example.com, chain: [primary, third],
      failover: { failback: manual, hold: 1m, consumer_drain: 0s }, positions: committed }
",
    );

    let plan = plan(&parse(OLD), &new);

    let expected = [
        "cluster secondary: removed",
        "cluster primary: bootstrap_servers [a0:9092, a1:9092] → file /etc/pointsman/servers.txt every 1s",
        "cluster primary: region none → eu-west",
        "cluster primary: health probe kafka → http :8081/up, interval 500ms → 1s, quorum majority → 2",
        "cluster third: added, with bootstrap_servers [c0:9092, c1:9092]",
        "virtual cluster main: advertise 127.0.0.1 → kafka.example.com",
        "virtual cluster main: chain [primary, secondary] → [primary, third]",
        "virtual cluster main: failover failback automatic → manual, hold 30s → 1m, consumer_drain 2s → 0s",
        "virtual cluster main: positions switch_point → committed",
    ];
    assert_eq!(plan.words(), expected);
    assert_eq!(plan.refused(), Vec::<String>::new());
}

#[test]
fn what_needs_a_restart_is_refused_by_name() {
    let new = parse(
        "
admin: { listen: 127.0.0.1:9902 }
state: { file: other.json }
clusters:
  primary:   { bootstrap_servers: [a0:9092, a1:9092, a2:9092] }
  secondary: { bootstrap_servers: [b0:9092] }
virtual_clusters:
  main: { listen: 127.0.0.1:9092, chain: [primary, secondary], replication: identical_offsets }
  other: { listen: 127.0.0.1:9100, chain: [secondary] }
",
    );

    let plan = plan(&parse(OLD), &new);

    let expected = [
        "admin: listen 127.0.0.1:9901 → 127.0.0.1:9902: needs a restart",
        "state: default file → file /etc/pointsman/other.json: needs a restart",
        "virtual cluster main: slots 2 → 3 (write `slots` to keep the number when bootstrap servers change): \
         needs a restart",
        "virtual cluster main: replication none → identical_offsets: needs a restart",
        "virtual cluster other: added: needs a restart",
    ];
    assert_eq!(plan.refused(), expected);
}

fn mesh(main: &str) -> Config {
    let clusters: String =
        ["a", "b", "c"].map(|c| format!("  {c}: {{ bootstrap_servers: [{c}:9092] }}\n")).concat();
    parse(&format!(
        "clusters:\n{clusters}virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, {main} }} }}\n"
    ))
}

#[test]
fn routes_change_under_traffic() {
    let old = mesh("routes: [{ topics: 'a*', chain: [a] }, { topics: 'b*', chain: [b] }]");
    let new = mesh("routes: [{ topics: 'a*', chain: [a] }, { topics: [bananas, 'c*'], chain: [b, c] }]");

    let plan = plan(&old, &new);

    let expected =
        "virtual cluster main: routes: removed topics b* on [b], added topics bananas, c* on [b, c]";
    assert_eq!((plan.words(), plan.refused()), (vec![expected.to_owned()], Vec::new()));
}

#[test]
fn another_home_chain_needs_a_restart_but_its_clusters_do_not() {
    let with = |chain: &str| mesh(&format!("chain: {chain}, routes: [{{ topics: 'b*', chain: [b] }}]"));
    let refused = |old: &Config, new: &Config| plan(old, new).refused().len();

    assert_eq!(refused(&with("[a]"), &with("[c, a]")), 0);
    assert_eq!(refused(&mesh("chain: [a]"), &with("[a]")), 0);
    assert_eq!(refused(&with("[a]"), &mesh("chain: [b]")), 1);
    let first_route = |first: &str, second: &str| {
        mesh(&format!(
            "routes: [{{ topics: {first}, chain: [{first}] }}, {{ topics: {second}, chain: [{second}] }}]"
        ))
    };
    assert_eq!(refused(&first_route("a", "b"), &first_route("b", "a")), 1);
}
