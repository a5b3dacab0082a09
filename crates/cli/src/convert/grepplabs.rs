//! `pointsman convert grepplabs`: from the command line of grepplabs/kafka-proxy, which has no configuration file, to a
//! configuration of Pointsman.

use super::{
    draft::{Block, Value, quoted},
    names,
    report::Report,
    wrapping::Workload,
};
use pointsman_core::config::Address;
use std::net::{IpAddr, Ipv4Addr};

/// By the beginning of a flag: why it is not needed, or what is missing without it. The first that fits counts.
const FLAGS: &[(&str, Weight, &str)] = &[
    ("auth-gateway-", Missed, "Pointsman does not know the gateway's authentication: NOBODY IS REFUSED HERE"),
    (
        "auth-local-",
        Missed,
        "not converted: NOBODY IS REFUSED HERE until `sasl` of the virtual cluster is set",
    ),
    ("debug-", Left, "RUST_LOG=debug says more of each connection"),
    ("default-listener-ip", Left, DYNAMIC),
    ("deterministic-listeners", Left, DYNAMIC),
    ("dynamic-", Left, DYNAMIC),
    ("external-server-mapping", Left, "every broker is reached through Pointsman's own ports"),
    (
        "forbidden-api-keys",
        Missed,
        "Pointsman does not refuse requests by their kind: WHAT WAS FORBIDDEN IS ALLOWED HERE",
    ),
    ("forward-proxy", Missed, "Pointsman connects to brokers directly"),
    ("gssapi-", Missed, "Pointsman does not know GSSAPI (Kerberos)"),
    ("http-", Left, "metrics and health are on the admin API, http://127.0.0.1:9901/metrics and /healthz"),
    ("kafka-", Left, "Pointsman has its own limits and time-outs"),
    ("log-", Left, "RUST_LOG sets the level of the log"),
    ("producer-acks-0-disabled", Left, "requests without an answer are known by themselves"),
    ("proxy-listener-keep-alive", Left, "keep-alive is always set, on both sides"),
    ("proxy-listener-read-buffer-size", Left, "the system sets the size of buffers"),
    ("proxy-listener-write-buffer-size", Left, "the system sets the size of buffers"),
    (
        "proxy-listener-",
        Missed,
        "not converted: BYTES ARE NOT ENCRYPTED HERE until `tls` of the virtual cluster is set",
    ),
    ("proxy-re", Left, "buffers have their own limits"),
    ("sasl-", Missed, SASL),
    ("tls-", Missed, "not converted: set `tls` of the cluster"),
];

const DYNAMIC: &str = "no listeners are opened for brokers: any port serves any broker";
const SASL: &str = "not converted: set `sasl` of the cluster";

use Weight::{Left, Missed};

#[derive(Clone, Copy, PartialEq)]
enum Weight {
    Left,
    Missed,
}

/// Flags that stand alone.
const SWITCHES: [&str; 8] =
    ["-enable", "-disable", "-disabled", "-listeners", "-skip-verify", "-cert-pool", "-lookup", "-fx-fast"];

/// `broker,listener` or `broker,listener,advertised`.
struct Mapping {
    broker: Address,
    bind: IpAddr,
    port: u16,
    /// The advertised host; `None`: all interfaces, which is no address.
    host: Option<String>,
}

/// The command line of a workload, if it is kafka-proxy. Three flags fall back to a variable, whose values are separated by spaces.
pub(super) fn command(workload: &Workload) -> Option<Vec<String>> {
    let has = |words: &[String], flag: &str| words.iter().any(|word| word.starts_with(flag));
    let mut words = workload.words.clone();
    let flags = ["--bootstrap-server-mapping", "--dial-address-mapping", "--external-server-mapping"];
    for flag in flags.into_iter().filter(|flag| !has(&workload.words, flag)) {
        let variable = workload.variable(&flag[2..].to_ascii_uppercase().replace('-', "_"));
        let values = variable.into_iter().flat_map(|variable| variable.value.split_whitespace());
        words.extend(values.map(|value| format!("{flag}={value}")));
    }
    has(&words, flags[0]).then_some(words)
}

/// The configuration. `asked` is the name by which clients reach Pointsman, where the command line does not say it.
pub(super) fn read(words: &[String], asked: &mut Option<&str>, report: &mut Report) -> Result<Block, String> {
    let flags = flags(words);
    let valued = |name: &'static str| {
        flags.iter().filter(move |(flag, _)| flag == name).map(|(_, value)| value.as_str())
    };
    let mut mappings: Vec<Mapping> =
        valued("bootstrap-server-mapping").map(read_mapping).collect::<Result<_, _>>()?;
    mappings.sort_by_key(|mapping| mapping.port);
    let (Some(first), Some(last)) = (mappings.first(), mappings.last()) else {
        return Err("expected --bootstrap-server-mapping \"broker:port,listener:port\", found none".into());
    };
    for (one, next) in mappings.iter().zip(&mappings[1..]) {
        if one.bind != next.bind || one.port.checked_add(1) != Some(next.port) {
            return Err(format!(
                "expected listeners on one address, with ports in a row, found {}:{} and {}:{}",
                one.bind, one.port, next.bind, next.port
            ));
        }
    }
    let mut servers: Vec<String> = Vec::new();
    let dialled: Vec<(&str, &str)> =
        valued("dial-address-mapping").filter_map(|pair| pair.split_once(',')).collect();
    for mapping in &mappings {
        let broker = mapping.broker.to_string();
        let broker =
            dialled.iter().find(|(from, _)| *from == broker).map_or(broker, |(_, to)| (*to).to_owned());
        if !servers.contains(&broker) {
            servers.push(broker);
        }
    }
    if !dialled.is_empty() {
        report.missed.push(
            "--dial-address-mapping: Pointsman connects to the addresses that brokers advertise. Give brokers a listener whose \
             advertised addresses this machine can reach, and name its ports in `bootstrap_servers`"
                .into(),
        );
    }
    let hosts: Option<Vec<(usize, &str)>> =
        mappings.iter().enumerate().map(|(slot, m)| Some((slot, m.host.as_deref()?))).collect();
    let advertise = match hosts {
        Some(hosts) => names::host_of_slots(&hosts).ok_or_else(|| {
            let hosts: Vec<&str> = hosts.iter().map(|(_, host)| *host).collect();
            format!("clients are sent to {}: Pointsman tells one name for all ports, or names that are numbered from 0", hosts.join(", "))
        })?,
        None => asked.take().map(str::to_owned).ok_or(
            "the command line does not say by which name clients reach this machine: add --advertise NAME",
        )?,
    };
    note_flags(&flags, report);
    report.missed.push(super::SASL.into());
    report.taken.push("--bootstrap-server-mapping: `bootstrap_servers`, `listen`, `advertise`".into());
    let host = if first.bind.is_ipv6() { format!("[{}]", first.bind) } else { first.bind.to_string() };
    let ports = if first.port == last.port {
        first.port.to_string()
    } else {
        format!("{}-{}", first.port, last.port)
    };
    let (mut main, mut primary) = (Block::default(), Block::default());
    primary.put("bootstrap_servers", Value::List(servers));
    main.put("listen", quoted(&format!("{host}:{ports}")));
    main.put("advertise", quoted(&advertise));
    main.put("chain", "[primary]");
    let mut made = Block::default();
    made.put("clusters", Block::of("primary", primary));
    made.put("virtual_clusters", Block::of("main", main));
    Ok(made)
}

/// A note for each kind of flag; values are never quoted, they may be secrets.
fn note_flags(flags: &[(String, String)], report: &mut Report) {
    let others = flags.iter().filter(|(flag, value)| {
        !["bootstrap-server-mapping", "dial-address-mapping"].contains(&&**flag) && value != "false"
    });
    let mut noted: Vec<(Weight, &str, Vec<&str>)> = Vec::new();
    for (flag, _) in others {
        let known = FLAGS.iter().find(|(start, ..)| flag.starts_with(start));
        let (weight, why) =
            known.map_or((Left, "Pointsman has nothing like it"), |(_, weight, why)| (*weight, *why));
        match noted.iter_mut().find(|(_, known, _)| *known == why) {
            Some((.., names)) if names.contains(&&**flag) => {}
            Some((.., names)) => names.push(flag),
            None => noted.push((weight, why, vec![flag])),
        }
    }
    for (weight, why, names) in noted {
        let note = format!("--{}: {why}", names.join(", --"));
        if weight == Missed { report.missed.push(note) } else { report.left.push(note) }
    }
}

/// Flags with their values, in their order; what stands before the first is the name of the program and its command.
fn flags(words: &[String]) -> Vec<(String, String)> {
    let mut flags = Vec::new();
    let mut words = words.iter().peekable();
    while let Some(word) = words.next() {
        let Some(flag) = word.strip_prefix("--") else { continue };
        if let Some((flag, value)) = flag.split_once('=') {
            flags.push((flag.to_owned(), value.to_owned()));
        } else if SWITCHES.iter().any(|end| flag.ends_with(end)) {
            flags.push((flag.to_owned(), String::new()));
        } else {
            flags.push((flag.to_owned(), words.next().cloned().unwrap_or_default()));
        }
    }
    flags
}

fn read_mapping(text: &str) -> Result<Mapping, String> {
    if text.contains('$') {
        return Err(
            "--bootstrap-server-mapping has a variable from outside this file; write its value there".into(),
        );
    }
    let wrong = || {
        "expected --bootstrap-server-mapping as \"broker:port,listener:port\", perhaps with \",advertised:port\"".to_owned()
    };
    let parts: Vec<Address> =
        text.split(',').map(|part| part.trim().parse()).collect::<Result<_, _>>().map_err(|_| wrong())?;
    let (broker, local, advertised) = match &parts[..] {
        [broker, local] => (broker, local, local),
        [broker, local, advertised] => (broker, local, advertised),
        _ => return Err(wrong()),
    };
    if advertised.port != local.port {
        return Err(format!(
            "clients are sent to {advertised} for the listener {local}: Pointsman tells clients the port that it listens on"
        ));
    }
    let bind = if &*local.host == "localhost" { Ok(Ipv4Addr::LOCALHOST.into()) } else { local.host.parse() };
    let bind = bind
        .map_err(|_| format!("expected an IP address of this machine to listen on, found {}", local.host))?;
    let wildcard = advertised.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    Ok(Mapping {
        broker: broker.clone(),
        bind,
        port: local.port,
        host: (!wildcard).then(|| advertised.host.to_string()),
    })
}
