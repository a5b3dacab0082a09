//! The bytes on the open connections of some servers, as `ss` of iproute2 reports them. Other programs on the machine do not count.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;

use crate::process;

/// The payload in both directions, by the addresses of each connection.
pub(super) struct Connections(BTreeMap<String, u64>);

impl Connections {
    /// `None`: `ss` is missing or has failed.
    pub(super) fn read(servers: &[SocketAddr]) -> Option<Self> {
        let ports = Vec::from_iter(servers.iter().map(|server| format!("sport = :{}", server.port())));
        let mut ss = Command::new("ss");
        ss.args(["-tinHO", "state", "established"]).arg(format!("( {} )", ports.join(" or ")));
        process::run("ss", &mut ss).ok().map(|text| Self::parse(&text))
    }

    fn parse(text: &str) -> Self {
        let bytes = |word: &str| {
            let count = word.strip_prefix("bytes_sent:").or_else(|| word.strip_prefix("bytes_received:"));
            count?.parse::<u64>().ok()
        };
        // The lengths of two queues come first.
        let connection = |line: &str| {
            let addresses = Vec::from_iter(line.split_whitespace().skip(2).take(2)).join(" ");
            (addresses, line.split_whitespace().filter_map(bytes).sum())
        };
        Self(text.lines().map(connection).collect())
    }

    /// A connection that has ended meanwhile is left out.
    pub(super) fn bytes_since(&self, before: &Self) -> u64 {
        let earlier = |addresses| before.0.get(addresses).copied().unwrap_or(0);
        self.0.iter().map(|(addresses, bytes)| bytes.saturating_sub(earlier(addresses))).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_directions_of_old_and_new_connections_count() {
        let before = "0 0 127.0.0.1:9092 127.0.0.1:5001 bbr bytes_sent:100 bytes_acked:100 bytes_received:10\n\
                      0 0 127.0.0.1:9092 127.0.0.1:5002 bbr bytes_sent:7000";
        let after = "4 0 127.0.0.1:9092 127.0.0.1:5001 bbr bytes_sent:300 bytes_acked:300 bytes_received:30\n\
                     0 0 127.0.0.1:9092 127.0.0.1:5003 bbr bytes_received:2";

        assert_eq!(Connections::parse(after).bytes_since(&Connections::parse(before)), 222);
    }
}
