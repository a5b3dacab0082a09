//! Bootstrap servers from a DNS SRV record (RFC 2782).

use super::dns::{self, Answer};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use pointsman_core::config::Address;
use resolv_conf::ScopedIp;
use simple_dns::{Name, rdata::SRV};
use std::{
    cmp::Reverse,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
    time::timeout,
};

const SYSTEM: &str = "/etc/resolv.conf";
/// The port of DNS servers.
const PORT: u16 = 53;
/// Time limit for one answer of one server.
const WAIT: Duration = Duration::from_secs(2);
/// Number of times that each server is asked, because datagrams get lost.
const ROUNDS: usize = 2;
/// Size of a datagram in bytes. Without EDNS, servers send at most 512.
const DATAGRAM: usize = 1500;

/// A record with the DNS server to ask; `None`: the servers of the system.
pub(super) struct Lookup {
    name: Arc<str>,
    server: Option<SocketAddr>,
}

impl Lookup {
    pub(super) fn new(name: Arc<str>, server: Option<SocketAddr>) -> Self {
        Self { name, server }
    }

    /// The servers by priority, then by weight, heaviest first. There is at least one.
    pub(super) async fn ask(&self) -> Result<Vec<Address>, String> {
        let resolver = match self.server {
            Some(server) => Resolver { servers: vec![server], ..Resolver::default() },
            None => Resolver::parse(&tokio::fs::read(SYSTEM).await.unwrap_or_default()),
        };
        let records = resolver.look_up(&self.name).await;
        let servers = order(records.map_err(|why| format!("SRV record {}: {why}", self.name))?);
        if servers.is_empty() {
            Err(format!("SRV record {}: it names no server", self.name))
        } else {
            Ok(servers)
        }
    }
}

/// The DNS servers and search rules of the system: resolv.conf(5).
#[derive(Debug, PartialEq, Eq)]
struct Resolver {
    servers: Vec<SocketAddr>,
    /// Domains that are appended to short names.
    search: Vec<String>,
    /// A name with at least this many dots is first tried as it is.
    dots: usize,
}

impl Default for Resolver {
    fn default() -> Self {
        Self { servers: Vec::new(), search: Vec::new(), dots: 1 }
    }
}

impl Resolver {
    fn parse(text: &[u8]) -> Self {
        // Lines with errors are left out, as by the system.
        let (system, _) = resolv_conf::Config::parse_with_errors(text);
        let address = |ip: ScopedIp| SocketAddr::new(ip.into(), PORT);
        Self {
            servers: system.get_nameservers_or_local().into_iter().map(address).collect(),
            search: system.get_last_search_or_domain().cloned().collect(),
            dots: usize::try_from(system.ndots).unwrap_or(usize::MAX),
        }
    }

    /// The full names to try, in order.
    fn names(&self, name: &str) -> Vec<String> {
        if name.ends_with('.') {
            return vec![name.to_owned()];
        }
        let mut names: Vec<String> = self.search.iter().map(|domain| format!("{name}.{domain}")).collect();
        let first = name.matches('.').count() >= self.dots;
        names.insert(if first { 0 } else { names.len() }, name.to_owned());
        names
    }

    async fn look_up(&self, name: &str) -> Result<Vec<SRV<'static>>, String> {
        let mut why = None;
        for name in self.names(name) {
            match self.ask(&name).await {
                Ok(records) if records.is_empty() => {}
                Ok(records) => return Ok(records),
                Err(problem) => why = Some(problem),
            }
        }
        Err(why.unwrap_or_else(|| "there is no such record".into()))
    }

    /// The records of a full name, from the first server that answers.
    async fn ask(&self, name: &str) -> Result<Vec<SRV<'static>>, String> {
        let mut id = [0; 2];
        SystemRandom::new().fill(&mut id).map_err(|_| "the system has no random numbers")?;
        let question = dns::question(u16::from_be_bytes(id), name).ok_or("it is no name")?;
        let mut why = String::new();
        for server in self.servers.iter().cycle().take(self.servers.len() * ROUNDS) {
            match timeout(WAIT, ask(*server, &question)).await {
                Ok(Ok(Answer::Records(records))) => return Ok(records),
                Ok(Ok(Answer::NoName)) => return Ok(Vec::new()),
                Ok(Ok(Answer::Truncated)) => why = format!("{server} sends half an answer"),
                Ok(Ok(Answer::Failed(code))) => why = format!("{server} answers with the error {code:?}"),
                Ok(Err(error)) => why = format!("{server}: {error}"),
                Err(_) => why = format!("{server} does not answer within {WAIT:?}"),
            }
        }
        Err(why)
    }
}

async fn ask(server: SocketAddr, question: &[u8]) -> io::Result<Answer> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    // The socket now receives datagrams only from this server.
    socket.connect(server).await?;
    socket.send(question).await?;
    let mut datagram = [0; DATAGRAM];
    loop {
        let length = socket.recv(&mut datagram).await?;
        match dns::answer(question, &datagram[..length]) {
            Some(Answer::Truncated) => return ask_for_all(server, question).await,
            Some(answer) => return Ok(answer),
            // A late answer, or a forged one.
            None => {}
        }
    }
}

/// Asks over TCP, which has no limit for the size of an answer.
async fn ask_for_all(server: SocketAddr, question: &[u8]) -> io::Result<Answer> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(question.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], question].concat()).await?;
    let mut message = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut message).await?;
    dns::answer(question, &message).ok_or_else(|| io::Error::other("its answer cannot be read"))
}

/// The order of RFC 2782. A target `.` means that the service does not exist.
fn order(mut records: Vec<SRV<'_>>) -> Vec<Address> {
    records.sort_by_key(|srv| (srv.priority, Reverse(srv.weight)));
    let mut servers = Vec::new();
    for SRV { port, target, .. } in records {
        let Some(host) = host(&target).filter(|host| !host.is_empty() && port != 0) else { continue };
        let server = Address { host: host.into(), port };
        if !servers.contains(&server) {
            servers.push(server);
        }
    }
    servers
}

/// The name of a host; `None`: it has other characters than host names have.
fn host(name: &Name<'_>) -> Option<String> {
    let allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let label = |label| std::str::from_utf8(label).ok().filter(|label| label.as_bytes().iter().all(allowed));
    Some(name.as_bytes().map(label).collect::<Option<Vec<&str>>>()?.join("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_looked_for_in_the_domains_of_the_system() {
        let pod = Resolver::parse(
            b"# by the kubelet\nsearch shop.svc.cluster.local svc.cluster.local\nnameserver 10.96.0.10\nnameserver fd00::a\n\
             options edns0 ndots:5\n",
        );
        let address = |text: &str| text.parse::<SocketAddr>().expect("an address");
        assert_eq!(pod.servers, ["10.96.0.10:53", "[fd00::a]:53"].map(address));
        let short = "_kafka._tcp.brokers";
        let names = [".shop.svc.cluster.local", ".svc.cluster.local", ""].map(|end| format!("{short}{end}"));
        assert_eq!(pod.names(short), names);
        assert_eq!(pod.names("a.b."), ["a.b."]);
        let plain = Resolver::parse(b"search example.com\noptions of-tomorrow");
        assert_eq!(plain.servers, ["127.0.0.1:53", "[::1]:53"].map(address));
        assert_eq!(plain.names("a.b"), ["a.b", "a.b.example.com"]);
    }

    #[test]
    fn targets_without_a_host_name_are_left_out() {
        let srv = |target, port| SRV { priority: 0, weight: 0, port, target: Name::new_unchecked(target) };
        let records = vec![
            srv("", 9092),
            srv("a b", 9092),
            srv("k\u{1b}[2J", 9092),
            srv("k_1.test", 9092),
            srv("k", 0),
        ];
        assert_eq!(order(records), [Address { host: "k_1.test".into(), port: 9092 }]);
    }
}
