//! Network namespaces around a router that drops or rejects packets on demand. None has a link to the machine's own network.
//!
//! Each has one address of 127.0.0.0/24, and routes the others. So servers run with the addresses that they have in every other drill.

use crate::{
    process::{Process, run},
    proxies,
};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::Read,
    net::Ipv4Addr,
    os::fd::AsFd,
    panic::resume_unwind,
    path::PathBuf,
    process::{Command, Stdio},
    thread,
};

const ROUTER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 254);
/// In a new namespace. Servers listen below it, so the ports of a packet tell who has opened its connection.
const FIRST_EPHEMERAL: u16 = 32_768;
const PREPARE: &str =
    "echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet; ip link set lo up; ip address flush dev lo";

pub(super) struct Network {
    router: Namespace,
    hosts: BTreeMap<Ipv4Addr, Namespace>,
    nft: PathBuf,
}

/// It has no name, and ends with its processes.
struct Namespace(Process);

/// Some ports of a host. Empty: all.
pub(super) struct End(pub(super) Ipv4Addr, pub(super) Vec<u16>);

/// A fault of one direction, from the first end to the second.
pub(super) enum Rule {
    /// All packets are lost.
    Drop(End, End),
    /// Each packet of a connection that the first end has opened gets a reset, whoever sends it.
    Reset(End, End),
}

impl Network {
    /// An error says what this machine lacks.
    pub(super) fn new(addresses: impl IntoIterator<Item = Ipv4Addr>) -> Result<Self, String> {
        if !proxies::is_root() {
            return Err("network namespaces need root".into());
        }
        let nft = proxies::nftables()?;
        let (router, mut hosts) = (Namespace::new()?, BTreeMap::new());
        // The check of the reverse path would make a one-sided rule drop both directions.
        router.shell("cd /proc/sys/net/ipv4; echo 1 > ip_forward; echo 0 | tee conf/*/rp_filter")?;
        for address in BTreeSet::from_iter(addresses) {
            let (host, link) = (Namespace::new()?, format!("to{}", hosts.len()));
            router.shell(&format!(
                "ip link add name {link} up type veth peer name eth0 netns {}; \
                 ip address add {ROUTER}/32 dev {link} scope global; ip route add {address} dev {link}",
                host.0.id()
            ))?;
            host.shell(&format!(
                "ip link set eth0 up; ip address add {address}/32 dev eth0 scope global; \
                 ip route add 127.0.0.0/24 via {ROUTER} dev eth0 onlink src {address}"
            ))?;
            hosts.insert(address, host);
        }
        Ok(Self { router, hosts, nft })
    }

    /// Does some work on a host. The sockets, threads and processes that it makes stay there.
    pub(super) fn on<T: Send>(
        &self,
        host: Ipv4Addr,
        work: impl FnOnce() -> Result<T, String> + Send,
    ) -> Result<T, String> {
        self.hosts[&host].enter(work)
    }

    /// Gives a host a 127.0.0.1 of its own, in place of the host with that address.
    pub(super) fn add_localhost(&self, host: Ipv4Addr) -> Result<(), String> {
        self.hosts[&host].shell("ip address add 127.0.0.1/32 dev lo")
    }

    /// Replaces all rules at once. A packet that is lost gets no reset.
    pub(super) fn set_rules(&self, rules: &[Rule]) -> Result<(), String> {
        let (drops, resets): (Vec<&Rule>, _) = rules.iter().partition(|rule| matches!(rule, Rule::Drop(..)));
        let rules: String = drops.into_iter().chain(resets).map(Rule::text).collect();
        // A table must exist to be deleted.
        let script = format!(
            "add table ip cuts; delete table ip cuts; \
             table ip cuts {{ chain forward {{ type filter hook forward priority 0; {rules}}}; }}"
        );
        self.router.enter(|| run("nft", Command::new(&self.nft).arg(&script)).map(drop))
    }
}

impl Rule {
    /// In the syntax of nftables.
    fn text(&self) -> String {
        match self {
            Self::Drop(from, to) => format!("{} {} drop; ", from.text('s'), to.text('d')),
            Self::Reset(client, server) => [('s', 'd'), ('d', 's')]
                .map(|(own, other)| {
                    let (client, server) = (client.text(own), server.text(other));
                    format!("{client} {server} tcp {other}port < {FIRST_EPHEMERAL} reject with tcp reset; ")
                })
                .concat(),
        }
    }
}

impl End {
    /// `side`: `s` for the source of a packet, and `d` for its destination.
    fn text(&self, side: char) -> String {
        let Self(host, ports) = self;
        if ports.is_empty() {
            return format!("ip {side}addr {host}");
        }
        let ports = Vec::from_iter(ports.iter().map(u16::to_string));
        format!("ip {side}addr {host} tcp {side}port {{ {} }}", ports.join(", "))
    }
}

impl Namespace {
    fn new() -> Result<Self, String> {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-ec", &format!("{PREPARE}; echo; exec cat")]);
        let mut process = Process::spawn("unshare", command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        // Until that line the process may still be in the machine's namespace.
        let is_ready = process.take_stdout().is_some_and(|mut output| output.read_exact(&mut [0]).is_ok());
        is_ready
            .then_some(Self(process))
            .ok_or_else(|| "cannot make a network namespace: unshare or ip has failed".into())
    }

    fn enter<T: Send>(&self, work: impl FnOnce() -> Result<T, String> + Send) -> Result<T, String> {
        let path = format!("/proc/{}/ns/net", self.0.id());
        let file = File::open(&path).map_err(|e| format!("{path}: {e}"))?;
        let inside = || {
            move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
                .map_err(|e| format!("{path}: {e}"))?;
            work()
        };
        thread::scope(|scope| scope.spawn(inside).join()).unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn shell(&self, script: &str) -> Result<(), String> {
        self.enter(|| run(script, Command::new("sh").args(["-ec", script])).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::host;
    use std::io::ErrorKind;
    use std::net::{TcpListener, TcpStream, UdpSocket};
    use std::time::Duration;

    const LIMIT: Duration = Duration::from_secs(120);

    fn two_hosts(test: &str) -> Option<Network> {
        Network::new([0, 1].map(host)).inspect_err(|why| crate::skip::skipped(test, why)).ok()
    }

    #[test]
    #[ignore = "needs network namespaces"]
    fn a_rule_drops_one_direction_until_it_ends() {
        let Some(network) = two_hosts("a_rule_drops_one_direction_until_it_ends") else { return };
        let sockets =
            [0, 1].map(|at| network.on(host(at), || Ok(UdpSocket::bind((host(at), 9)).unwrap())).unwrap());
        let send =
            |from: u8, text: &[u8]| sockets[usize::from(from)].send_to(text, (host(1 - from), 9)).unwrap();
        let receive = |at: usize| {
            sockets[at].set_read_timeout(Some(LIMIT)).unwrap();
            sockets[at].recv(&mut [0; 9]).unwrap()
        };
        assert_eq!(send(0, b"before"), receive(1));

        let (from, to) = (End(host(0), Vec::new()), End(host(1), Vec::new()));
        network.set_rules(&[Rule::Drop(from, to)]).unwrap();

        send(0, b"dropped");
        assert_eq!(send(1, b"back"), receive(0));
        network.set_rules(&[]).unwrap();
        assert_eq!(send(0, b"after"), receive(1));
    }

    #[test]
    #[ignore = "needs network namespaces"]
    fn a_rule_refuses_only_the_connections_that_one_end_opens() {
        let Some(network) = two_hosts("a_rule_refuses_only_the_connections_that_one_end_opens") else {
            return;
        };
        let _listeners =
            [0, 1].map(|at| network.on(host(at), || Ok(TcpListener::bind((host(at), 9)).unwrap())).unwrap());

        network.set_rules(&[Rule::Reset(End(host(0), Vec::new()), End(host(1), Vec::new()))]).unwrap();

        let refusal = |from: u8| {
            let connect = || TcpStream::connect_timeout(&(host(1 - from), 9).into(), LIMIT);
            network.on(host(from), || Ok(connect().err().map(|error| error.kind()))).unwrap()
        };
        assert_eq!([0, 1].map(refusal), [Some(ErrorKind::ConnectionRefused), None]);
    }
}
