//! One gateway: the ports of a virtual cluster, and its advertised addresses.

use super::super::{
    draft::{Block, quoted},
    report::Report,
    source::{Fault, Part},
};
use std::net::IpAddr;

/// What Kroxylicious replaces by a broker's id.
const NODE: &str = "$(nodeId)";

/// A virtual cluster without its chain; `None`: this version has nothing like this gateway.
pub(super) fn read(
    gateway: &Part<'_>,
    name: &str,
    asked: &mut Option<&str>,
    report: &mut Report,
) -> Result<Option<Block>, Fault> {
    if gateway.peek("sni_host_identifies_node").is_some() {
        gateway.read_all();
        report.missed.push(format!(
            "gateway {name} (line {}): ports that are told apart by server name are not converted: write listen: {{ sni: ADDRESS, \
             host: NAMES, bootstrap: NAME }} with `tls`",
            gateway.line
        ));
        return Ok(None);
    }
    let by_port = gateway.need("port_identifies_node")?;
    if let Some(tls) = gateway.peek("tls") {
        tls.read_all();
        report.missed.push(format!(
            "{} (line {}): not converted: BYTES ARE NOT ENCRYPTED HERE until `tls` of the virtual cluster is set",
            tls.path, tls.line
        ));
    }
    let address = by_port.need("bootstrap_address")?;
    let wrong = || address.fault("expected host:port, with a port from 1 to 65535");
    let (host, port) = address.text()?.rsplit_once(':').ok_or_else(wrong)?;
    let port = port.parse().ok().filter(|port: &u16| *port != 0).ok_or_else(wrong)?;
    let nodes = read_nodes(&by_port)?;
    let (first, last) = read_range(&by_port, port, nodes.len())?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let pattern =
        by_port.get("advertised_broker_address_pattern").map_or(Ok(host), |pattern| pattern.text())?;
    let advertise = if pattern.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
        asked.take().ok_or_else(|| {
            by_port
                .fault("the file does not say by which name clients reach this machine: add --advertise NAME")
        })?
    } else {
        pattern
    };
    note_names(advertise, &nodes, last - first, report);
    let mut block = Block::default();
    // Kroxylicious listens on every interface.
    block.put("listen", format!("0.0.0.0:{first}-{last}"));
    block.put("advertise", quoted(&advertise.replace(NODE, "{slot}")));
    Ok(Some(block))
}

/// The ids that have a port, in their order; by default 0 to 2.
fn read_nodes(by_port: &Part<'_>) -> Result<Vec<u32>, Fault> {
    let ranges = by_port.get("node_id_ranges").map(|ranges| ranges.items()).unwrap_or_default();
    let mut nodes = Vec::new();
    for range in &ranges {
        range.get("name");
        let (start, end) = (range.need("start")?.number()?, range.need("end")?.number()?);
        if start > end || end - start >= 1_000 {
            return Err(range.fault("expected the first id before the last, and at most 1000 of them"));
        }
        nodes.extend(start..=end);
    }
    nodes.sort_unstable();
    nodes.dedup();
    Ok(if nodes.is_empty() { vec![0, 1, 2] } else { nodes })
}

/// The port of the bootstrap and those of the brokers, which must be in a row.
fn read_range(by_port: &Part<'_>, port: u16, nodes: usize) -> Result<(u16, u16), Fault> {
    let start = by_port.get("node_start_port").map(|start| start.port()).transpose()?;
    let start = start.or(port.checked_add(1)).unwrap_or(port);
    let last = u16::try_from(nodes).ok().and_then(|nodes| start.checked_add(nodes - 1));
    let last = last.ok_or_else(|| by_port.fault("expected ports up to 65535 for all brokers"))?;
    if Some(start) == port.checked_add(1) {
        Ok((port, last))
    } else if Some(port) == last.checked_add(1) {
        Ok((start, port))
    } else {
        Err(by_port.fault(&format!(
            "the port {port} of the bootstrap is not next to the ports {start}-{last} of the brokers: Pointsman listens on \
             ports in a row, and each of them is good for the bootstrap"
        )))
    }
}

/// Slots are numbered from 0, and the port of the bootstrap is one of them: clients may be sent to names that are new.
fn note_names(pattern: &str, nodes: &[u32], last_slot: u16, report: &mut Report) {
    if !pattern.contains(NODE) {
        return;
    }
    let new = (0..=u32::from(last_slot)).filter(|slot| !nodes.contains(slot));
    let new: Vec<String> = new.map(|slot| pattern.replace(NODE, &slot.to_string())).collect();
    if !new.is_empty() {
        report
            .missed
            .push(format!("clients are sent to {} too: these names must lead here as well", new.join(", ")));
    }
}
