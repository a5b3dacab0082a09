//! The header in which a load balancer says where a client comes from: the PROXY protocol, versions 1 (text) and 2 (binary), as
//! <https://www.haproxy.org/download/3.2/doc/proxy-protocol.txt> has it.
//!
//! The bytes behind a header are the client's. So [`look`] says how many bytes belong to the header for sure, and whoever reads takes no
//! more than those.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const TEXT: &[u8] = b"PROXY ";
/// `PROXY UNKNOWN` with its line end.
const SHORTEST_TEXT: usize = 15;
const LONGEST_TEXT: usize = 107;
const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// The signature, version and command, address family, and the length of the rest.
const FIXED: usize = 16;

/// What has come of a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Look {
    /// It is incomplete, and so many more bytes belong to it at least.
    Needs(usize),
    /// It is complete. `None`: it speaks for no client, as in a load balancer's own checks.
    From(Option<SocketAddr>),
    /// It is no header, and why.
    Broken(&'static str),
}

/// Whether a connection that begins with this byte begins with a header. No request of Kafka and no TLS handshake begins so.
pub fn begins(first: u8) -> bool {
    [TEXT[0], SIGNATURE[0]].contains(&first)
}

/// Looks at what has come of a header.
pub fn look(head: &[u8]) -> Look {
    match head.first() {
        None => Look::Needs(1),
        Some(first) if *first == SIGNATURE[0] => binary(head),
        Some(_) => text(head),
    }
}

fn has_start(head: &[u8], start: &[u8]) -> bool {
    head.iter().zip(start).all(|(a, b)| a == b)
}

fn text(head: &[u8]) -> Look {
    if !has_start(head, TEXT) {
        return Look::Broken("it does not begin with PROXY");
    }
    let Some(line) = head.strip_suffix(b"\r\n") else {
        return match head.len() {
            _ if head.contains(&b'\n') => Look::Broken("its line does not end with CR and LF"),
            LONGEST_TEXT.. => Look::Broken("its line is longer than 107 bytes"),
            len => Look::Needs(SHORTEST_TEXT.saturating_sub(len).max(1)),
        };
    };
    let Ok(line) = std::str::from_utf8(line) else { return Look::Broken("its line is no text") };
    let words: Vec<&str> = line.split(' ').collect();
    match words[..] {
        [_, "UNKNOWN", ..] => Look::From(None),
        [_, family @ ("TCP4" | "TCP6"), from, to, port, to_port] => {
            let address =
                |text: &str| text.parse::<IpAddr>().ok().filter(|ip| ip.is_ipv4() == (family == "TCP4"));
            match (address(from), address(to), number(port), number(to_port)) {
                (Some(from), Some(_), Some(port), Some(_)) => client(from, port),
                _ => Look::Broken("its addresses or ports are none"),
            }
        }
        _ => Look::Broken("it is not of the form `PROXY TCP4 FROM TO PORT PORT`"),
    }
}

/// A port, without a sign.
fn number(text: &str) -> Option<u16> {
    text.parse().ok().filter(|_| text.bytes().all(|b| b.is_ascii_digit()))
}

fn binary(head: &[u8]) -> Look {
    if !has_start(head, SIGNATURE) {
        return Look::Broken("its signature is wrong");
    }
    let Some((fixed, rest)) = head.split_first_chunk::<FIXED>() else {
        return Look::Needs(FIXED - head.len());
    };
    let (command, family) = (fixed[12], fixed[13]);
    if !matches!(command, 0x20 | 0x21) {
        return Look::Broken("its version is not 2, or its command is unknown");
    }
    let length = usize::from(u16::from_be_bytes([fixed[14], fixed[15]]));
    if rest.len() < length {
        return Look::Needs(length - rest.len());
    }
    if command == 0x20 {
        return Look::From(None);
    }
    let short = Look::Broken("it is shorter than its addresses");
    match family >> 4 {
        1 => rest[..length].first_chunk::<12>().map_or(short, |a| {
            client(Ipv4Addr::new(a[0], a[1], a[2], a[3]).into(), u16::from_be_bytes([a[8], a[9]]))
        }),
        2 => rest[..length].first_chunk::<36>().map_or(short, |a| {
            let mut from = [0; 16];
            from.copy_from_slice(&a[..16]);
            client(Ipv6Addr::from(from).into(), u16::from_be_bytes([a[32], a[33]]))
        }),
        // No address, or that of a Unix socket.
        _ => Look::From(None),
    }
}

fn client(from: IpAddr, port: u16) -> Look {
    Look::From(Some(SocketAddr::new(from.to_canonical(), port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a header as from a socket, never more than is asked for. Returns what it is, and how many bytes of `stream` it took.
    fn read(stream: &[u8]) -> (Look, usize) {
        let mut taken = 0;
        loop {
            match look(&stream[..taken]) {
                Look::Needs(more) if taken + more <= stream.len() => taken += more,
                done => return (done, taken),
            }
        }
    }

    fn v2(command: u8, family: u8, body: &[u8]) -> Vec<u8> {
        let length = u16::try_from(body.len()).expect("short").to_be_bytes();
        [&SIGNATURE[..], &[command, family], &length, body].concat()
    }

    fn from(address: &str) -> Look {
        Look::From(Some(address.parse().expect("an address")))
    }

    #[test]
    fn a_header_names_the_client_and_what_follows_is_not_touched() {
        let v4 = [&[192, 0, 2, 1, 10, 0, 0, 1, 0xdc, 4, 0x23, 0x84][..], b"\x04\x00\x01x"].concat();
        let mut v6 = [0; 36];
        (v6[0], v6[15], v6[33]) = (0x20, 1, 9);
        let cases = [
            (b"PROXY TCP4 192.0.2.1 10.0.0.1 56324 9092\r\n".to_vec(), from("192.0.2.1:56324")),
            (b"PROXY TCP6 2001:db8::1 ::1 7 9092\r\n".to_vec(), from("[2001:db8::1]:7")),
            (b"PROXY UNKNOWN\r\n".to_vec(), Look::From(None)),
            (b"PROXY UNKNOWN ffff::1 ffff::2 1 2\r\n".to_vec(), Look::From(None)),
            (v2(0x21, 0x11, &v4), from("192.0.2.1:56324")),
            (v2(0x21, 0x21, &v6), from("[2000::1]:9")),
            (v2(0x20, 0x00, &[]), Look::From(None)),
            (v2(0x21, 0x31, &[0; 216]), Look::From(None)),
        ];
        for (header, expected) in cases {
            let stream = [&header[..], b"\0\0\0\x14 a request"].concat();
            assert_eq!(read(&stream), (expected, header.len()), "{:?}", String::from_utf8_lossy(&header));
        }
    }

    #[test]
    fn what_is_broken_is_refused_as_soon_as_that_is_seen() {
        let long = [&b"PROXY UNKNOWN "[..], &[b'x'; 200]].concat();
        let cases: [&[u8]; 10] = [
            b"POST / HTTP/1.1\r\n",
            b"PROXY TCP4 192.0.2.1 10.0.0.1 1 99999\r\n",
            b"PROXY TCP4 192.0.2.1 10.0.0.1 +1 2\r\n",
            b"PROXY TCP4 ::1 ::1 1 2\r\n",
            b"PROXY TCP4 192.0.2.1\r\n",
            b"PROXY UNKNOWN\n and something more",
            &long,
            b"\r\n\r\n\0\r\nQUIT\r and more",
            &v2(0x31, 0x11, &[0; 12]),
            &v2(0x21, 0x11, &[0; 11]),
        ];
        for stream in cases {
            let (found, taken) = read(stream);
            assert!(
                matches!(found, Look::Broken(_)) && taken <= 107,
                "{:?}: {found:?}",
                String::from_utf8_lossy(stream)
            );
        }
    }

    #[test]
    fn neither_kafka_nor_tls_begins_like_a_header() {
        assert!(begins(b'P') && begins(b'\r') && !begins(0) && !begins(0x16));
    }
}
