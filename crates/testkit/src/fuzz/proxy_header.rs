//! The header of a load balancer: whoever reads it takes all of it, and nothing of the client's own bytes.

use super::make;
use crate::rng::Rng;
use pointsman_core::access::proxy_protocol::{Look, look};
use std::net::SocketAddr;

/// The longest header: 16 bytes, and as many as two more can say.
const LONGEST: usize = 16 + 0xffff;
const SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

pub(super) fn run(data: &[u8]) {
    let (end, taken) = read(data);
    let Look::From(client) = end else { return };
    assert!(client.is_none_or(|client| client.ip().to_canonical() == client.ip()));
    // Every step of a long header costs a look: some of them are enough.
    for cut in (0..taken).step_by(1 + taken / 256) {
        let Look::Needs(more) = look(&data[..cut]) else { panic!("complete after {cut} of {taken} bytes") };
        assert!(cut + more <= taken, "{more} more bytes are asked for after {cut} of {taken}");
    }
}

/// Reads as from a socket, never more than is asked for. Returns what it is, and how many bytes that took.
fn read(data: &[u8]) -> (Look, usize) {
    let mut taken = 0;
    loop {
        match look(&data[..taken]) {
            Look::Needs(more) => {
                assert!(more > 0 && taken + more <= LONGEST, "{more} more bytes after {taken}");
                if taken + more > data.len() {
                    return (Look::Needs(more), taken);
                }
                taken += more;
            }
            end => return (end, taken),
        }
    }
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let mut input = if rng.chance(50) { text(rng) } else { binary(rng) };
    input.extend((0..rng.below(20)).map(|_| make::byte(rng)));
    input
}

fn text(rng: &mut Rng) -> Vec<u8> {
    let address = |rng: &mut Rng| SocketAddr::from(([192, 0, 2, make::byte(rng)], 9092));
    let (from, to) = (address(rng), address(rng));
    match rng.below(4) {
        0 => "PROXY UNKNOWN\r\n".into(),
        1 => format!("PROXY TCP6 2001:db8::{:x} ::1 {} 9092\r\n", rng.below(0x10000), rng.below(0x10000))
            .into(),
        _ => format!("PROXY TCP4 {} {} {} {}\r\n", from.ip(), to.ip(), rng.below(0x10000), to.port()).into(),
    }
}

fn binary(rng: &mut Rng) -> Vec<u8> {
    let command = if rng.chance(80) { 0x21 } else { 0x20 };
    let (family, addresses) = [(0x11, 12), (0x21, 36), (0x31, 216), (0, 0)][rng.below(4)];
    let length = addresses + rng.below(40);
    let size = u16::try_from(length).unwrap_or(0).to_be_bytes();
    let mut header = [SIGNATURE, &[command, family], &size].concat();
    header.extend((0..length).map(|_| make::byte(rng)));
    header
}
