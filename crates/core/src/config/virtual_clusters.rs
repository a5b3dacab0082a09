//! `virtual_clusters`: ports, slots, chains and their switches.

use super::{
    Bootstrap, ClusterConfig, CopyConfig, FailoverConfig, Positions, Replication, VirtualClusterConfig,
    address::parse_listen,
    clusters::named_entries,
    error::Problems,
    listen::Listener,
    passthrough::{self, Mode, SniNames},
    read::{Field, Keys, Table},
    renaming::split_cluster_name,
    replication::{read_copy, read_replication, with_routes},
    routes::{read_chains, route_chains},
    security::{Security, read_proxy_protocol, read_security},
    traffic::read_traffic,
    yaml::Value,
    zones::{check_zones, read_host},
};
use crate::{
    config::{Failback, refusals},
    limits::{CONSUMER_DRAIN_MAX, MAX_SLOTS, TRANSACTION_WAIT_MAX},
};
use std::{
    net::{IpAddr, Ipv4Addr},
    path::Path,
    sync::Arc,
    time::Duration,
};

const VIRTUAL: Keys = Keys {
    known: &[
        "mode",
        "listen",
        "slots",
        "advertise",
        "chain",
        "failover",
        "replication",
        "positions",
        "max_connections",
        "on_switch",
        "connect_timeout",
        "idle_timeout",
        "outliers",
        "tls",
        "sasl",
        "authorization",
        "usage",
        "limits",
        "breakers",
        "policies",
        "advice",
        "zones",
        "near_reads",
        "overrides_file",
        "proxy_protocol",
        "routes",
        "copy",
    ],
    later: &[],
};
const FAILOVER: Keys = Keys {
    known: &[
        "automatic",
        "scope",
        "failback",
        "hold",
        "catch_up",
        "consumer_drain",
        "transaction_wait",
        "unavailable_after",
    ],
    later: &[],
};
const LISTEN: &str = "write listen: 0.0.0.0:9092-9096";
/// Number of slots for a cluster whose servers are not in the file.
const SLOTS_OF_UNKNOWN: usize = 3;
/// By default clients give up a request after 30 s.
const LONGEST_CATCH_UP: Duration = Duration::from_secs(20);
const CATCH_UP: Duration = Duration::from_secs(5);

/// The valid listening addresses of a virtual cluster.
#[derive(Clone)]
struct Listen {
    bind: IpAddr,
    ports: (u16, u16),
    names: Option<SniNames>,
}

pub(super) fn read_virtual_clusters(
    root: &Table<'_>,
    clusters: &[ClusterConfig],
    base_dir: &Path,
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> Vec<VirtualClusterConfig> {
    let remedy =
        "write virtual_clusters: { main: { listen: 127.0.0.1:9092-9096, chain: [primary, secondary] } }";
    let Some(table) = named_entries(root, "virtual_clusters", "virtual clusters", remedy, problems) else {
        return Vec::new();
    };
    let known = root.get("clusters").map(cluster_names).unwrap_or_default();
    let mut read = |(name, field): (&str, &Field<'_>)| {
        read_virtual_cluster(name, field, &known, clusters, base_dir, listeners, problems)
    };
    table.entries().filter_map(&mut read).collect()
}

/// All clusters in the file, also faulty ones, because chains may name them.
fn cluster_names<'a>(field: &Field<'a>) -> Vec<&'a str> {
    match &field.node.value {
        Value::Mapping(entries) => {
            let mut names: Vec<_> = entries.iter().map(|(key, _)| key.text.as_str()).collect();
            names.dedup();
            names
        }
        _ => Vec::new(),
    }
}

fn read_virtual_cluster(
    name: &str,
    field: &Field<'_>,
    known: &[&str],
    clusters: &[ClusterConfig],
    base_dir: &Path,
    listeners: &mut Vec<Listener>,
    problems: &mut Problems,
) -> Option<VirtualClusterConfig> {
    let table = field.table(&VIRTUAL, "a mapping with `listen` and `chain`", LISTEN, problems)?;
    let mut mode = passthrough::read_mode(&table, problems);
    let listen = table.require("listen", LISTEN, problems).and_then(|field| {
        let listen = read_listen(field, &mode, problems)?;
        let (path, mark) = (field.path.clone(), field.node.mark);
        listeners.push(Listener { path, mark, bind: listen.bind, ports: listen.ports });
        Some(listen)
    });
    let traffic = read_traffic(&table, mode.passthrough().is_some(), known, base_dir, problems);
    let zones: Vec<&str> = traffic.zones.0.iter().map(|zone| &*zone.name).collect();
    let (replication, mut synchronous) = read_replication(&table, problems);
    let (chain, routes) =
        read_chains(&table, &mode, (replication, &mut synchronous), known, &zones, problems);
    let one_slot = mode.passthrough().is_some() && listen.as_ref().is_some_and(|l| l.names.is_none());
    let all = chain.iter().chain(route_chains(&routes).flat_map(|chain| &chain.clusters));
    let default = default_slots(&all.collect::<Vec<_>>(), clusters);
    let slots = read_slots(table.get("slots"), listen.as_ref(), one_slot, default, problems);
    let advertise = match mode {
        Mode::Kafka => read_advertise(&table, listen.as_ref(), slots, problems),
        Mode::Passthrough(_) => listen.as_ref().map_or("".into(), |l| l.bind.to_string().into()),
    };
    let shared = with_routes(replication, &routes);
    let copy = table.get("copy").and_then(|field| read_copy(field, shared, synchronous.clone(), problems));
    let copy = copy.unwrap_or(CopyConfig { synchronous, ..CopyConfig::default() });
    let mut failover = read_failover(table.get("failover"), shared, &mut mode, problems);
    if let Mode::Passthrough(rules) = &mut mode {
        rules.sni = listen.as_ref().and_then(|l| l.names.clone());
        if let (Some(field), Some(_)) = (table.get("chain"), &listen) {
            passthrough::check_chain(field, &chain, clusters, slots, problems);
        }
    }
    let positions = read_positions(table.get("positions"), shared, copy.synchronous.is_used(), problems);
    if positions == Positions::OneLog {
        // Consumers read the old cluster for as long as they need.
        failover.consumer_drain = Duration::ZERO;
    }
    let max_connections = table.get("max_connections").and_then(|f| f.integer(1..=u32::MAX, problems));
    let security = read_security_of_mode(&table, &mode, listen.as_ref(), base_dir, problems);
    check_zones(&table, &traffic.zones, &routes, problems);
    let nowhere = || Listen { bind: Ipv4Addr::UNSPECIFIED.into(), ports: (0, 0), names: None };
    let listen = listen.unwrap_or_else(nowhere);
    Some(VirtualClusterConfig {
        name: name.into(),
        mode,
        bind: listen.bind,
        ports: listen.ports,
        slots,
        advertise,
        chain,
        routes,
        unrouted: Vec::new(),
        failover,
        replication,
        copy,
        positions,
        max_connections,
        security,
        traffic,
    })
}

fn read_security_of_mode(
    table: &Table<'_>,
    mode: &Mode,
    listen: Option<&Listen>,
    base_dir: &Path,
    problems: &mut Problems,
) -> Security {
    match mode {
        Mode::Kafka => {
            let mut security = read_security(table, base_dir, problems);
            if let Some(names) = listen.and_then(|l| l.names.clone()) {
                set_names(names, &mut security, table, problems);
            }
            security
        }
        Mode::Passthrough(_) => {
            for field in ["tls", "sasl", "authorization"].iter().filter_map(|key| table.get(key)) {
                field.refuse(&refusals::PASSTHROUGH, problems);
            }
            Security { proxy_protocol: read_proxy_protocol(table, problems), ..Security::default() }
        }
    }
}

/// The server name is part of the TLS handshake, so slots with names need TLS.
fn set_names(names: SniNames, security: &mut Security, table: &Table<'_>, problems: &mut Problems) {
    match (&mut security.tls, table.get("listen")) {
        (Some(tls), _) => tls.names = Some(names),
        (None, Some(field)) if table.get("tls").is_none() => {
            let problem = "server names are a part of TLS, and this virtual cluster has none";
            let remedy =
                "write tls: { cert_file: server.pem, key_file: server.key }, or listen on a range of ports";
            problems.add(field.node.mark, &field.path, problem, remedy);
        }
        _ => {}
    }
}

fn read_positions(
    field: Option<&Field<'_>>,
    replication: Replication,
    is_synchronous: bool,
    problems: &mut Problems,
) -> Positions {
    let all = [Positions::SwitchPoint, Positions::Committed, Positions::Earliest, Positions::OneLog];
    let words = all.map(|p| (p.word(), p));
    let chosen = field.and_then(|field| field.choice(&words, problems).map(|chosen| (field, chosen)));
    let (implied, why) = match replication {
        Replication::None => return chosen.map(|(_, chosen)| chosen).unwrap_or_default(),
        Replication::IdenticalOffsets => {
            (Positions::Committed, "a committed offset is right on every cluster of the chain")
        }
        Replication::Asynchronous => (Positions::OneLog, "clients see the same offsets on every cluster"),
        Replication::MirrorMaker2 => {
            (Positions::OneLog, "groups continue at the offsets that the replication has synced")
        }
    };
    if let Some((field, chosen)) = chosen.filter(|(_, chosen)| *chosen != implied) {
        let problem = format!(
            "`{}` cannot be combined with `replication: {}`",
            chosen.word(),
            if is_synchronous { "synchronous" } else { replication.word() }
        );
        problems.add(field.node.mark, &field.path, problem, format!("remove `positions`: {why}"));
    }
    implied
}

fn read_listen(field: &Field<'_>, mode: &Mode, problems: &mut Problems) -> Option<Listen> {
    if let Value::Mapping(entries) = &field.node.value
        && (mode.passthrough().is_some() || entries.iter().any(|(key, _)| key.text == "sni"))
    {
        let (bind, port, names) = passthrough::read_sni(field, mode, problems)?;
        return Some(Listen { bind, ports: (port, port), names: Some(names) });
    }
    let form = "an address such as 0.0.0.0:9092 or 0.0.0.0:9092-9096";
    let text = field.text(form, LISTEN, problems)?;
    let (bind, ports) = match parse_listen(text) {
        Ok(listen) => listen,
        Err((expected, remedy)) => {
            field.expected(&expected, remedy, problems);
            return None;
        }
    };
    if ports.1 - ports.0 >= MAX_SLOTS {
        field.expected(&format!("at most {MAX_SLOTS} ports"), LISTEN, problems);
        return None;
    }
    Some(Listen { bind, ports, names: None })
}

fn read_slots(
    field: Option<&Field<'_>>,
    listen: Option<&Listen>,
    one_slot: bool,
    default: u16,
    problems: &mut Problems,
) -> u16 {
    let ports = listen.map_or((0, 0), |listen| listen.ports);
    let Some(field) = field else {
        return if ports.0 == ports.1 && !one_slot { default } else { ports.1 - ports.0 + 1 };
    };
    if ports.0 != ports.1 {
        let problem = format!("a port range has one slot per port: {}", ports.1 - ports.0 + 1);
        problems.add(field.key, &field.path, problem, "remove `slots`, or listen on one port");
        return 1;
    }
    if one_slot {
        let problem = "with `mode: passthrough` each port is one slot";
        problems.add(
            field.key,
            &field.path,
            problem,
            "remove `slots`, listen on a range of ports, or use `sni`",
        );
        return 1;
    }
    let slots = field.integer(1..=u32::from(MAX_SLOTS), problems);
    slots.and_then(|slots| u16::try_from(slots).ok()).unwrap_or(1)
}

/// The largest number of bootstrap servers that one of these clusters has.
fn default_slots(names: &[&Arc<str>], clusters: &[ClusterConfig]) -> u16 {
    let count = |cluster: &ClusterConfig| match &cluster.bootstrap {
        Bootstrap::Static(servers) => servers.len(),
        _ => SLOTS_OF_UNKNOWN,
    };
    let most = clusters
        .iter()
        .filter(|c| names.iter().any(|name| *split_cluster_name(name).0 == *c.name))
        .map(count)
        .max()
        .unwrap_or(1);
    u16::try_from(most).unwrap_or(MAX_SLOTS).clamp(1, MAX_SLOTS)
}

fn read_advertise(
    table: &Table<'_>,
    listen: Option<&Listen>,
    slots: u16,
    problems: &mut Problems,
) -> Arc<str> {
    if let Some(names) = listen.and_then(|listen| listen.names.as_ref()) {
        if let Some(field) = table.get("advertise") {
            let problem = "the names in `listen` are what clients are told";
            problems.add(field.key, &field.path, problem, "remove it");
        }
        return names.host.clone();
    }
    if let Some(field) = table.get("advertise") {
        return read_host(field, slots, problems);
    }
    match listen {
        Some(Listen { bind, .. }) if bind.is_unspecified() => {
            let path = format!("{}.advertise", table.path);
            let problem = format!("this key is required, as `listen` binds every interface ({bind})");
            problems.add(
                table.mark,
                &path,
                problem,
                "write the host name that clients reach this machine by",
            );
            "".into()
        }
        Some(Listen { bind, .. }) => bind.to_string().into(),
        None => "".into(),
    }
}

fn read_failover(
    field: Option<&Field<'_>>,
    replication: Replication,
    mode: &mut Mode,
    problems: &mut Problems,
) -> FailoverConfig {
    let mut failover = FailoverConfig::default();
    if replication != Replication::None {
        failover.catch_up = CATCH_UP;
    }
    if replication == Replication::MirrorMaker2 {
        // An operator has to turn the replication round first.
        failover.failback = Failback::Manual;
    }
    if replication.keeps_offsets() || mode.passthrough().is_some() {
        (failover.consumer_drain, failover.transaction_wait) = (Duration::ZERO, Duration::ZERO);
    }
    let remedy = "write e.g. failover: { failback: manual }";
    let Some(table) = field.and_then(|field| field.table(&FAILOVER, "a mapping", remedy, problems)) else {
        return failover;
    };
    passthrough::read_scope(table.get("scope"), mode, problems);
    let words = [("automatic", Failback::Automatic), ("manual", Failback::Manual)];
    let automatic = table.get("automatic").and_then(|f| f.boolean(problems));
    let failback = table.get("failback").and_then(|f| f.choice(&words, problems));
    let day = Duration::from_secs(86_400);
    let hold = table.get("hold").and_then(|f| f.duration(Duration::ZERO..=day, problems));
    failover.automatic = automatic.unwrap_or(failover.automatic);
    failover.failback = failback.unwrap_or(failover.failback);
    failover.hold = hold.unwrap_or(failover.hold);
    if let Some(field) = table.get("unavailable_after") {
        failover.unavailable_after = field.duration(Duration::from_secs(1)..=day, problems);
        if replication != Replication::Asynchronous {
            let problem = "this key needs `replication: asynchronous` or `synchronous`";
            problems.add(field.key, &field.path, problem, "remove it, or turn replication on");
        }
    }
    read_waits(&table, replication, mode, &mut failover, problems);
    failover
}

/// Reads how long a planned switch waits for replication, consumers and transactions.
fn read_waits(
    table: &Table<'_>,
    replication: Replication,
    mode: &Mode,
    failover: &mut FailoverConfig,
    problems: &mut Problems,
) {
    if let Some(field) = table.get("catch_up") {
        let catch_up = field.duration(Duration::ZERO..=LONGEST_CATCH_UP, problems);
        if replication == Replication::Asynchronous && catch_up == Some(Duration::ZERO) {
            let problem = "with `replication: asynchronous` a planned switch always waits for the copy";
            problems.add(field.node.mark, &field.path, problem, "remove it, or write e.g. catch_up: 5s");
        } else if replication != Replication::None {
            failover.catch_up = catch_up.unwrap_or(failover.catch_up);
        } else if catch_up.is_some_and(|wait| !wait.is_zero()) {
            let problem = "this key needs `replication: asynchronous`, `identical_offsets` or `mirrormaker2`";
            problems.add(field.key, &field.path, problem, "remove it, or say what copies the records");
        }
    }
    if let Some(field) = table.get("consumer_drain") {
        let drain = field.duration(Duration::ZERO..=CONSUMER_DRAIN_MAX, problems);
        if mode.passthrough().is_some() {
            if drain.is_some_and(|drain| !drain.is_zero()) {
                field.refuse(&refusals::PASSTHROUGH, problems);
            }
        } else if !replication.keeps_offsets() {
            failover.consumer_drain = drain.unwrap_or(failover.consumer_drain);
        } else if drain.is_some_and(|drain| !drain.is_zero()) {
            let problem = "with `replication: identical_offsets` consumers continue on the other cluster and leave nothing unread";
            problems.add(field.key, &field.path, problem, "remove it");
        }
    }
    if let Some(field) = table.get("transaction_wait") {
        let wait = field.duration(Duration::ZERO..=TRANSACTION_WAIT_MAX, problems);
        let without = match mode {
            Mode::Passthrough(_) => Some(&refusals::PASSTHROUGH),
            Mode::Kafka if replication.keeps_offsets() => Some(&refusals::TRANSACTION_WITH_IDENTICAL_OFFSETS),
            Mode::Kafka => None,
        };
        match without {
            None => failover.transaction_wait = wait.unwrap_or(failover.transaction_wait),
            Some(refusal) if wait.is_some_and(|wait| !wait.is_zero()) => field.refuse(refusal, problems),
            Some(_) => {}
        }
    }
}
