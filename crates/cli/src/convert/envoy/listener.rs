//! The ways into Envoy: a listener, or one of its filter chains by server name, each with the brokers behind it.

use super::{
    super::source::{Fault, Part},
    rules::{self, Endpoint, Rules},
};
use pointsman_core::config::{Address, duration_text};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};

/// Addresses by priority.
type Targets = BTreeMap<u32, Vec<Address>>;

/// A way in, with what stands behind it.
pub(super) struct Port {
    pub(super) bind: IpAddr,
    pub(super) port: u16,
    line: usize,
    /// Server names that lead here; none: every connection does.
    pub(super) names: Vec<String>,
    /// Whether TLS ends or begins at Envoy.
    pub(super) tls: bool,
    /// Host and port of each broker, where Envoy changes what brokers advertise.
    pub(super) advertised: Option<Vec<(String, u16)>>,
    pub(super) idle_timeout: String,
    pub(super) cluster: String,
    pub(super) targets: Targets,
    pub(super) rules: Rules,
    /// What was seen of its rules that has no place.
    pub(super) notes: Vec<String>,
}

impl Port {
    /// For a note.
    pub(super) fn words(&self) -> String {
        match self.names.first() {
            Some(name) => format!("{name} (line {})", self.line),
            None => format!("port {} (line {})", self.port, self.line),
        }
    }
}

/// A port for each filter chain with a `tcp_proxy`; none if the listener is for something else.
pub(super) fn read(listener: &Part<'_>, clusters: &[Part<'_>]) -> Result<Vec<Port>, Fault> {
    let chains = listener.peek("filter_chains").map(|chains| chains.items()).unwrap_or_default();
    let is_ours = |chain: &Part<'_>| filters(chain).iter().any(|filter| kind(filter) == "TcpProxy");
    if !chains.iter().any(is_ours) {
        return Ok(Vec::new());
    }
    let socket = listener.need("address")?.need("socket_address")?;
    let bind = socket.need("address")?;
    let bind = bind.text()?.parse().map_err(|_| bind.fault("expected an IP address of this machine"))?;
    let port = socket.need("port_value")?.port()?;
    listener.get("filter_chains");
    read_listener_filters(listener);
    let mut ports = Vec::new();
    for chain in &chains {
        let Some(proxy) = filters(chain).into_iter().find(|filter| kind(filter) == "TcpProxy") else {
            return Err(
                chain.fault("expected a tcp_proxy filter, as in other filter chains of this listener")
            );
        };
        ports.push(read_chain(listener, chain, &proxy, clusters, (bind, port))?);
    }
    Ok(ports)
}

/// Those that only look at what comes.
fn read_listener_filters(listener: &Part<'_>) {
    let Some(filters) = listener.peek("listener_filters") else { return };
    filters.read();
    let names = ["envoy.filters.listener.tls_inspector", "envoy.filters.listener.http_inspector"];
    let harmless = |f: &Part<'_>| {
        f.peek("name").is_some_and(|n| names.iter().any(|name| n.is(name)))
            || matches!(kind(f), "TlsInspector" | "HttpInspector")
    };
    filters.items().iter().filter(|filter| harmless(filter)).for_each(Part::read_all);
}

pub(super) fn filters<'a>(chain: &Part<'a>) -> Vec<Part<'a>> {
    chain.peek("filters").map(|filters| filters.items()).unwrap_or_default()
}

/// The name of a filter's message, e.g. `TcpProxy`.
pub(super) fn kind<'a>(filter: &Part<'a>) -> &'a str {
    let typed = filter.peek("typed_config").and_then(|config| config.peek("@type")?.text().ok());
    match typed.and_then(|name| name.rsplit('.').next()) {
        Some(kind) => kind,
        None if filter.peek("name").is_some_and(|n| n.is("envoy.filters.network.tcp_proxy")) => "TcpProxy",
        None if filter.peek("name").is_some_and(|n| n.is("envoy.filters.network.kafka_broker")) => {
            "KafkaBroker"
        }
        None if filter.peek("name").is_some_and(|n| n.is("envoy.filters.network.kafka_mesh")) => "KafkaMesh",
        None => "",
    }
}

fn read_chain(
    listener: &Part<'_>,
    chain: &Part<'_>,
    filter: &Part<'_>,
    clusters: &[Part<'_>],
    (bind, port): (IpAddr, u16),
) -> Result<Port, Fault> {
    let mut notes = Vec::new();
    chain.get("filters");
    let broker = filters(chain).into_iter().find(|filter| kind(filter) == "KafkaBroker");
    let advertised = broker.map(|filter| read_advertised(&filter)).transpose()?.flatten();
    let proxy = filter.need("typed_config")?;
    let name =
        proxy.get("cluster").ok_or_else(|| proxy.fault("expected `cluster`: a slot leads to one broker"))?;
    let cluster = clusters.iter().find(|c| c.peek("name").is_some_and(|n| n.text().ok() == name.text().ok()));
    let cluster =
        cluster.ok_or_else(|| name.fault("there is no cluster of this name in static_resources.clusters"))?;
    cluster.get("name");
    let (targets, endpoints) = read_endpoints(cluster)?;
    let encrypts = encrypts(cluster);
    let rules = rules::read(cluster, &endpoints, encrypts, &mut notes)?;
    Ok(Port {
        bind,
        port,
        line: if chain.peek("filter_chain_match").is_some() { chain.line } else { listener.line },
        names: read_names(chain)?,
        tls: self::encrypts(chain) || encrypts,
        advertised,
        idle_timeout: read_idle(&proxy, &mut notes)?,
        cluster: name.text()?.to_owned(),
        targets,
        rules,
        notes,
    })
}

/// Whether Envoy speaks TLS there. `raw_buffer` is none.
pub(super) fn encrypts(part: &Part<'_>) -> bool {
    let Some(socket) = part.peek("transport_socket") else { return false };
    let plain = socket.peek("name").is_some_and(|name| name.is("envoy.transport_sockets.raw_buffer"));
    if plain {
        socket.read_all();
    }
    !plain
}

/// Server names by which a chain is chosen; what else it is chosen by stays unread, and is refused.
fn read_names(chain: &Part<'_>) -> Result<Vec<String>, Fault> {
    let Some(chosen) = chain.peek("filter_chain_match") else { return Ok(Vec::new()) };
    chosen.read();
    // Whoever sends a server name speaks TLS.
    if let Some(transport) = chosen.peek("transport_protocol").filter(|protocol| protocol.is("tls")) {
        transport.read();
    }
    let Some(names) = chosen.get("server_names") else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for name in names.items() {
        name.read();
        let text = name.text()?;
        if text.starts_with('*') {
            return Err(name.fault("expected a name for each broker, found one for many"));
        }
        found.push(text.to_ascii_lowercase());
    }
    Ok(found)
}

/// The addresses that Envoy puts in place of what brokers advertise.
fn read_advertised(filter: &Part<'_>) -> Result<Option<Vec<(String, u16)>>, Fault> {
    let config = filter.need("typed_config")?;
    // The same answers, written anew.
    config.get("force_response_rewrite");
    let Some(rewrites) = config.get("id_based_broker_address_rewrite_spec") else { return Ok(None) };
    let mut advertised = Vec::new();
    for rule in rewrites.need("rules")?.items() {
        rule.get("id");
        advertised.push((rule.need("host")?.text()?.to_owned(), rule.need("port")?.port()?));
    }
    Ok(Some(advertised).filter(|advertised| !advertised.is_empty()))
}

/// `0s` is never, and nothing is an hour, in both.
fn read_idle(proxy: &Part<'_>, notes: &mut Vec<String>) -> Result<String, Fault> {
    let Some(idle) = proxy.get("idle_timeout") else { return Ok("1h".into()) };
    let duration = idle.duration()?;
    let range = Duration::from_secs(1)..=Duration::from_secs(86_400);
    let duration = if duration.is_zero() { duration } else { rules::within(duration, range, &idle, notes) };
    Ok(duration_text(duration))
}

/// The addresses of each priority, and where each is checked.
fn read_endpoints(cluster: &Part<'_>) -> Result<(Targets, Vec<Endpoint>), Fault> {
    let groups = cluster.need("load_assignment")?.need("endpoints")?;
    let (mut targets, mut endpoints) = (Targets::new(), Vec::new());
    for group in groups.items() {
        let priority = group.get("priority").map_or(Ok(0), |priority| priority.number())?;
        for one in group.need("lb_endpoints")?.items() {
            if let Some(status) = one.peek("health_status").filter(|s| !s.is("HEALTHY") && !s.is("UNKNOWN")) {
                return Err(
                    status.fault("Envoy sends nobody there: remove this endpoint, or its `health_status`")
                );
            }
            let endpoint = read_endpoint(&one.need("endpoint")?)?;
            targets.entry(priority).or_default().push(endpoint.address.clone());
            endpoints.push(endpoint);
        }
    }
    if endpoints.is_empty() {
        return Err(groups.fault("expected endpoints, found none"));
    }
    Ok((targets, endpoints))
}

fn read_endpoint(endpoint: &Part<'_>) -> Result<Endpoint, Fault> {
    let address = read_address(&endpoint.need("address")?.need("socket_address")?)?;
    let check = endpoint.get("health_check_config");
    let own = check.as_ref().and_then(|c| c.get("port_value")).map(|port| port.port()).transpose()?;
    let other = check.as_ref().and_then(|c| c.at(&["address", "socket_address"]));
    let other = other.map(|socket| read_address(&socket)).transpose()?;
    let port = own.unwrap_or(other.as_ref().map_or(address.port, |o| o.port));
    let asks = other.filter(|other| other.host != address.host).map(|other| Address { port, ..other });
    Ok(Endpoint { address, asks, port })
}

fn read_address(socket: &Part<'_>) -> Result<Address, Fault> {
    let host = socket.need("address")?;
    let port = socket.need("port_value")?.port()?;
    let text = host.text()?;
    let text = if text.contains(':') { format!("[{text}]:{port}") } else { format!("{text}:{port}") };
    text.parse().map_err(|_| host.fault("expected a host name or an IP address"))
}
