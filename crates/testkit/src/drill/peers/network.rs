//! Network namespaces around a router that drops packets on demand. None has a link to the machine's own network.
//!
//! Each has one address of 127.0.0.0/24, and routes the others. So servers run with the addresses that they have in every other drill.

use crate::process::{Process, run};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::{
    collections::BTreeMap,
    fs::File,
    io::Read,
    net::Ipv4Addr,
    os::fd::AsFd,
    panic::resume_unwind,
    process::{Command, Stdio},
    thread,
};

const ROUTER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 254);
const PREPARE: &str =
    "echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet; ip link set lo up; ip address flush dev lo";

pub(super) struct Network {
    router: Namespace,
    hosts: BTreeMap<Ipv4Addr, Namespace>,
}

/// It has no name, and ends with its processes.
struct Namespace(Process);

/// A host, or one of its ports.
pub(super) type End = (Ipv4Addr, Option<u16>);

impl Network {
    pub(super) fn new(addresses: impl IntoIterator<Item = Ipv4Addr>) -> Result<Self, String> {
        let (router, mut hosts) = (Namespace::new()?, BTreeMap::new());
        // The check of the reverse path would make a one-sided rule drop both directions.
        router.shell("cd /proc/sys/net/ipv4; echo 1 > ip_forward; echo 0 | tee conf/*/rp_filter")?;
        for address in addresses {
            let (host, link) = (Namespace::new()?, format!("to{}", hosts.len()));
            router.shell(&format!(
                "ip link add name {link} up type veth peer name eth0 netns {}; \
                 ip address add {ROUTER}/32 dev {link} scope global; ip route add {address} dev {link}",
                host.0.id()
            ))?;
            host.shell(&format!(
                "ip link set eth0 up; ip address add {address}/32 dev eth0 scope global; \
                 ip route add 127.0.0.0/24 via {ROUTER} dev eth0 onlink"
            ))?;
            hosts.insert(address, host);
        }
        Ok(Self { router, hosts })
    }

    /// Does some work on a host. The sockets, threads and processes that it makes stay there.
    pub(super) fn on<T: Send>(
        &self,
        host: Ipv4Addr,
        work: impl FnOnce() -> Result<T, String> + Send,
    ) -> Result<T, String> {
        self.hosts[&host].enter(work)
    }

    /// Begins or ends the loss of all packets from the first end of each pair to the second.
    pub(super) fn set_dropped(&self, pairs: &[(End, End)], is_dropped: bool) -> Result<(), String> {
        let port = |word, (_, port): &End| port.map(|port| format!("{word} {port}")).unwrap_or_default();
        let verb = if is_dropped { "add" } else { "delete" };
        let rule = |(from, to): &(End, End)| {
            format!(
                "rule {verb} priority 1 from {} to {} {} {} blackhole\n",
                from.0,
                to.0,
                port("sport", from),
                port("dport", to)
            )
        };
        self.router.shell(&format!("echo '{}' | ip -batch -", pairs.iter().map(rule).collect::<String>()))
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
            .ok_or_else(|| "cannot make a network namespace: it needs root and iproute2".into())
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
    use std::net::UdpSocket;

    #[test]
    #[ignore = "needs network namespaces"]
    fn a_rule_drops_one_direction_until_it_ends() {
        let network = match Network::new([0, 1].map(host)) {
            Ok(network) => network,
            Err(why) => return crate::skip::skipped("a_rule_drops_one_direction_until_it_ends", &why),
        };
        let sockets =
            [0, 1].map(|at| network.on(host(at), || Ok(UdpSocket::bind((host(at), 9)).unwrap())).unwrap());
        let send =
            |from: u8, text: &[u8]| sockets[usize::from(from)].send_to(text, (host(1 - from), 9)).unwrap();
        let receive = |at: usize| {
            sockets[at].set_read_timeout(Some(std::time::Duration::from_secs(120))).unwrap();
            sockets[at].recv(&mut [0; 9]).unwrap()
        };
        let rule = [((host(0), None), (host(1), Some(9)))];
        assert_eq!(send(0, b"before"), receive(1));

        network.set_dropped(&rule, true).unwrap();

        send(0, b"dropped");
        assert_eq!(send(1, b"back"), receive(0));
        network.set_dropped(&rule, false).unwrap();
        assert_eq!(send(0, b"after"), receive(1));
    }
}
