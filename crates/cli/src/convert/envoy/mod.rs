//! `pointsman convert envoy`: from an Envoy bootstrap file to a Pointsman configuration.
//!
//! `listener` finds the ways in and where each leads by priority, `rules` what Envoy goes by, with Envoy's defaults where the file
//! says nothing. What decides who may connect, or where clients are sent, and has no counterpart, is refused; whatever else nobody
//! has read is named with the reason from `reasons`.

mod listener;
mod mesh;
mod reasons;
mod rules;

use super::{
    draft::{Block, Value, quoted},
    names,
    report::Report,
    source::{Fault, Part, Source},
};
use listener::Port;
use pointsman_core::config::Address;
use std::net::{IpAddr, SocketAddr};

/// How clients tell slots apart.
enum Listen {
    /// By port: the first and the last.
    Ports(u16, u16),
    /// By server name, on one port.
    Names { port: u16, host: String, bootstrap: String },
}

/// The configuration. `asked` is the name by which clients reach Pointsman, where the file does not say it.
pub(super) fn read(source: &Source, asked: &mut Option<&str>, report: &mut Report) -> Result<Block, Fault> {
    let root = source.root();
    let resources = root.need("static_resources")?;
    let listeners = resources.need("listeners")?;
    if let Some(mesh) = mesh::find(&listeners.items())? {
        let (clusters, main) = mesh::read(&mesh, report)?;
        let admin = read_admin(&root);
        resources.get("clusters");
        return refuse_others(source).map(|()| whole(admin, clusters, main));
    }
    let notes = &mut report.left;
    let clusters = resources.need("clusters")?.items();
    let mut ports = Vec::new();
    for listener in listeners.items() {
        ports.extend(listener::read(&listener, &clusters)?);
    }
    if ports.is_empty() {
        return Err(listeners.fault("expected a listener with a tcp_proxy filter, found none"));
    }
    let (ports, listen) = arrange(ports, &listeners, asked)?;
    let first = &ports[0];
    // Envoy speaks TLS or Kafka there itself.
    let kafka = first.tls || first.advertised.is_some();
    let priorities: Vec<u32> = ports.iter().flat_map(|p| p.targets.keys().copied()).collect();
    let most = priorities.iter().max().copied().unwrap_or(0);
    let clusters: Vec<Vec<Address>> =
        (0..=most).map(|p| servers(&ports, p)).filter(|servers| !servers.is_empty()).collect();
    if !kafka {
        check_size(&clusters, ports.len(), &listeners)?;
        let used = (0..=most).filter(|p| priorities.contains(p));
        for (priority, servers) in used.zip(&clusters) {
            check_ring(&ports, priority, servers, &listeners, notes)?;
        }
    }
    notes.extend(first.notes.iter().cloned());
    note_differences(&ports, notes);
    let mut main = Block::default();
    main.put("mode", if kafka { "kafka" } else { "passthrough" });
    put_listen(&mut main, first.bind, &listen, ports.len());
    if kafka {
        main.put("advertise", quoted(&advertised(&ports, &listeners, asked)?));
        notes.push(
            "connect_timeout, idle_timeout, outlier_detection: they go with `mode: passthrough`".into(),
        );
    }
    let chain: Vec<String> = (0..clusters.len()).map(name).collect();
    main.put("chain", format!("[{}]", chain.join(", ")));
    if chain.len() > 1 {
        main.put("failover", failover(&ports, kafka, notes));
    }
    if !kafka {
        main.put("connect_timeout", first.rules.connect_timeout.clone());
        main.put("idle_timeout", first.idle_timeout.clone());
        main.put("outliers", first.rules.outliers.clone());
    }
    if first.tls {
        report.missed.push(format!(
            "transport_socket of {}: not converted: BYTES ARE NOT ENCRYPTED HERE until `tls` of the virtual cluster is \
             set",
            first.words()
        ));
    }
    if kafka {
        report.missed.push(super::SASL.into());
    }
    let admin = read_admin(&root);
    refuse_others(source).map(|()| whole(admin, by_priority(&clusters, first), main))
}

/// Whatever nobody has read, and decides who may connect or where clients are sent.
fn refuse_others(source: &Source) -> Result<(), Fault> {
    let unused = source.unused();
    reasons::refused(&unused).map_or(Ok(()), |(unused, why)| Err(Fault::of(unused, why)))
}

/// The notes on what nobody has read.
pub(super) fn unused(source: &Source) -> Vec<String> {
    reasons::unused(&source.unused())
}

fn whole(admin: Option<SocketAddr>, clusters: Block, main: Block) -> Block {
    let mut root = Block::default();
    if let Some(admin) = admin {
        root.put("admin", format!("{{ listen: '{admin}' }}"));
    }
    root.put("clusters", clusters);
    root.put("virtual_clusters", Block::of("main", main));
    root
}

/// A cluster for each priority.
fn by_priority(clusters: &[Vec<Address>], first: &Port) -> Block {
    let mut named = Block::default();
    for (place, servers) in clusters.iter().enumerate() {
        let mut cluster = Block::default();
        cluster.put("bootstrap_servers", Value::List(servers.iter().map(ToString::to_string).collect()));
        cluster.put("health", first.rules.health.clone());
        named.put(&name(place), cluster);
    }
    named
}

fn name(place: usize) -> String {
    match place {
        0 => "primary".into(),
        1 => "secondary".into(),
        other => format!("priority-{other}"),
    }
}

fn put_listen(main: &mut Block, bind: IpAddr, listen: &Listen, slots: usize) {
    let host = if bind.is_ipv6() { format!("[{bind}]") } else { bind.to_string() };
    match listen {
        Listen::Ports(first, last) if first == last => main.put("listen", format!("'{host}:{first}'")),
        Listen::Ports(first, last) => main.put("listen", format!("'{host}:{first}-{last}'")),
        Listen::Names { port, host: names, bootstrap } => {
            let names = format!("host: {}, bootstrap: {}", quoted(names), quoted(bootstrap));
            main.put("listen", format!("{{ sni: '{host}:{port}', {names} }}"));
            main.put("slots", slots.to_string());
        }
    }
}

/// When Envoy goes to the next priority and back.
fn failover(ports: &[Port], kafka: bool, notes: &mut Vec<String>) -> Block {
    let rules = &ports[0].rules;
    let mut failover = Block::default();
    if !rules.checks && !rules.ejects {
        failover.put_because("automatic", "false", "without health checks Envoy moves nobody either");
        return failover;
    }
    if ports.len() > 1 && !rules.asks_others {
        if kafka {
            notes.push(
                "priorities: Envoy moves each port alone; here all move together, when the cluster has lost its \
                 quorum"
                    .into(),
            );
        } else {
            let why = "each port alone, as in Envoy. Where all ports lead to one Kafka cluster, remove this: then all \
                       move together, when the cluster has lost its quorum";
            failover.put_because("scope", "broker", why);
        }
    }
    let why = "Envoy goes back at once; a longer time spares clients a cluster that comes and goes";
    failover.put_because("hold", "0s", why);
    failover
}

/// Slots in their order, and how clients tell them apart.
fn arrange(
    mut ports: Vec<Port>,
    listeners: &Part<'_>,
    asked: &mut Option<&str>,
) -> Result<(Vec<Port>, Listen), Fault> {
    ports.sort_by_key(|port| port.port);
    if let Some(other) = ports.iter().find(|port| port.tls != ports[0].tls) {
        let (one, other) = (ports[0].port, other.port);
        return Err(listeners.fault(&format!(
            "Envoy speaks TLS itself on one of the ports {one} and {other}, but not on the other: convert them apart"
        )));
    }
    if ports.iter().all(|port| port.names.is_empty()) {
        let range = check_ports(&ports, listeners)?;
        return Ok((ports, Listen::Ports(range.0, range.1)));
    }
    by_name(ports, listeners, asked)
}

/// Slots by server name: one port, names that are numbered from 0, and perhaps one more for the bootstrap.
fn by_name(
    mut ports: Vec<Port>,
    listeners: &Part<'_>,
    asked: &mut Option<&str>,
) -> Result<(Vec<Port>, Listen), Fault> {
    let first = &ports[0];
    let (bind, port) = (first.bind, first.port);
    if ports.iter().any(|p| (p.bind, p.port) != (bind, port) || p.names.is_empty()) {
        let words = "some filter chains go by server name and others do not: convert them apart";
        return Err(listeners.fault(words));
    }
    if first.tls || ports.iter().any(|port| port.advertised.is_some()) {
        return Err(listeners.fault(
            "slots are told apart by server name, but TLS ends at Envoy: Pointsman can do either, with `mode: \
             passthrough` or `mode: kafka`",
        ));
    }
    let all: Vec<&str> = ports.iter().flat_map(|port| port.names.iter().map(String::as_str)).collect();
    let Some((pattern, slots)) = names::numbered(&all) else {
        return Err(listeners.fault(&format!(
            "expected server names that are numbered from 0, such as b0.kafka.example.com, found {}",
            all.join(", ")
        )));
    };
    let slot_names: Vec<String> = (0..slots).map(|slot| names::name(&pattern, slot)).collect();
    let others: Vec<&str> =
        all.into_iter().filter(|name| !slot_names.iter().any(|slot| slot == name)).collect();
    let bootstrap = match &others[..] {
        [] => asked.take().map(str::to_owned).ok_or_else(|| {
            listeners
                .fault("no server name is left for the first connection of clients: add --advertise NAME")
        })?,
        [name] => (*name).to_owned(),
        more => {
            let words = format!(
                "expected one server name beside those of the slots ({pattern}), found {}",
                more.join(", ")
            );
            return Err(listeners.fault(&words));
        }
    };
    let mut sorted = Vec::new();
    for slot in &slot_names {
        let Some(place) = ports.iter().position(|port| port.names.contains(slot)) else {
            let words =
                format!("{slot} shares a filter chain with another slot: each leads to a broker of its own");
            return Err(listeners.fault(&words));
        };
        sorted.push(ports.remove(place));
    }
    let known =
        |address: &Address| sorted.iter().any(|port| port.targets.values().flatten().any(|a| a == address));
    if let Some(other) = ports.iter().flat_map(|port| port.targets.values().flatten()).find(|a| !known(a)) {
        let words = format!("{bootstrap} leads to {other}, to which no slot leads");
        return Err(listeners.fault(&words));
    }
    Ok((sorted, Listen::Names { port, host: pattern, bootstrap }))
}

/// The advertised host, with `{slot}` where each port has a name of its own.
fn advertised(ports: &[Port], listeners: &Part<'_>, asked: &mut Option<&str>) -> Result<String, Fault> {
    let announced = &ports[0].advertised;
    if let Some(other) = ports.iter().find(|port| port.advertised != *announced) {
        let words = "kafka_broker tells other addresses on port";
        return Err(
            listeners.fault(&format!("{words} {} than on {}: convert them apart", other.port, ports[0].port))
        );
    }
    let Some(announced) = announced else {
        return asked.take().map(str::to_owned).ok_or_else(|| {
            listeners
                .fault("the file does not say by which name clients reach this machine: add --advertise NAME")
        });
    };
    let mut hosts = Vec::new();
    for (host, port) in announced {
        let Some(slot) = ports.iter().position(|p| p.port == *port) else {
            return Err(listeners.fault(&format!(
                "kafka_broker sends clients to {host}:{port}, but no listener has that port: Pointsman tells clients the \
                 ports that it listens on"
            )));
        };
        hosts.push((slot, host.as_str()));
    }
    names::host_of_slots(&hosts).ok_or_else(|| {
        let hosts: Vec<&str> = hosts.iter().map(|(_, host)| *host).collect();
        listeners.fault(&format!(
            "kafka_broker sends clients to {}: Pointsman tells one name for all ports, or one with the number of the \
             port, from 0",
            hosts.join(", ")
        ))
    })
}

/// One address, and a port next to the other.
fn check_ports(ports: &[Port], listeners: &Part<'_>) -> Result<(u16, u16), Fault> {
    let numbers: Vec<String> = ports.iter().map(|port| port.port.to_string()).collect();
    for (before, after) in ports.iter().zip(&ports[1..]) {
        if before.bind != after.bind {
            let words =
                format!("{} and {}: Pointsman listens on one address for all slots", before.bind, after.bind);
            return Err(listeners.fault(&format!("expected one address for all ports, found {words}")));
        }
        if before.port.checked_add(1) != Some(after.port) {
            let words = format!("{}: a slot each, in one range", numbers.join(", "));
            return Err(listeners.fault(&format!("expected ports without a gap, each once, found {words}")));
        }
    }
    Ok((ports[0].port, ports[ports.len() - 1].port))
}

/// The addresses of a priority in the order of the ports, each once.
fn servers(ports: &[Port], priority: u32) -> Vec<Address> {
    let mut servers: Vec<Address> = Vec::new();
    for address in ports.iter().filter_map(|port| port.targets.get(&priority)).flatten() {
        if !servers.contains(address) {
            servers.push(address.clone());
        }
    }
    servers
}

fn check_size(clusters: &[Vec<Address>], ports: usize, listeners: &Part<'_>) -> Result<(), Fault> {
    match clusters.iter().map(Vec::len).max() {
        Some(most) if most > ports => Err(listeners.fault(&format!(
            "a cluster has {most} brokers, but there are {ports} ports: behind passthrough each broker needs a port of \
             its own, which it advertises"
        ))),
        _ => Ok(()),
    }
}

/// Each port must lead to its broker, because that broker advertises it. Pointsman goes by the place in the cluster, and around the
/// end; a port that leads to nobody in Envoy leads somewhere then.
fn check_ring(
    ports: &[Port],
    priority: u32,
    servers: &[Address],
    listeners: &Part<'_>,
    notes: &mut Vec<String>,
) -> Result<(), Fault> {
    for (slot, port) in ports.iter().enumerate() {
        let ours = &servers[slot % servers.len()];
        let theirs = port.targets.get(&priority).map(Vec::as_slice).unwrap_or_default();
        if theirs == [ours.clone()] {
            continue;
        }
        let named: Vec<String> = theirs.iter().map(ToString::to_string).collect();
        let named = if named.is_empty() { "no broker".into() } else { named.join(", ") };
        let words = format!(
            "{}: at priority {priority} Envoy leads to {named}, Pointsman to {ours}: a slot leads to the broker at its \
             place, and around the end",
            port.words()
        );
        if !theirs.is_empty() && !theirs.contains(ours) {
            return Err(listeners.fault(&words));
        }
        notes.push(words);
    }
    Ok(())
}

/// Pointsman has one set of rules for all slots.
fn note_differences(ports: &[Port], notes: &mut Vec<String>) {
    let Some((first, others)) = ports.split_first() else { return };
    for port in others.iter().filter(|p| p.rules != first.rules || p.idle_timeout != first.idle_timeout) {
        notes.push(format!(
            "{}: cluster {} has other time-outs or health checks than {}, which count for all",
            port.words(),
            port.cluster,
            first.cluster
        ));
    }
}

/// Envoy's admin address, where Pointsman may use it too.
fn read_admin(root: &Part<'_>) -> Option<SocketAddr> {
    let socket = root.peek("admin")?.peek("address")?.peek("socket_address")?;
    let ip: IpAddr = socket.peek("address")?.text().ok()?.parse().ok()?;
    let port = socket.peek("port_value")?.port().ok()?;
    if !ip.is_loopback() {
        return None;
    }
    let socket = root.at(&["admin", "address", "socket_address"])?;
    socket.get("address");
    socket.get("port_value");
    Some(SocketAddr::new(ip, port))
}
