//! What to do about clients that use another protocol than the port, by the first bytes of their connection.

use pointsman_wire::OtherProtocol;

/// The message for a client on a port without TLS, if its protocol is known.
pub fn on_plain_port(first: &[u8]) -> Option<&'static str> {
    if protocol(first) == Some(OtherProtocol::Tls) {
        return Some(
            "the client speaks TLS, and this port does not: set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client, or \
             `tls` in the virtual cluster",
        );
    }
    on_any_port(first)
}

/// The message for a client on a port with TLS.
pub fn on_tls_port(first: &[u8]) -> &'static str {
    on_any_port(first).unwrap_or(
        "this port speaks TLS, and the client does not: set security.protocol=SSL or SASL_SSL in the client",
    )
}

fn on_any_port(first: &[u8]) -> Option<&'static str> {
    if is_http(first) {
        Some("the client speaks HTTP, and this port speaks Kafka: the admin API is on `admin.listen`")
    } else if first.starts_with(b"PROXY ") || first.starts_with(b"\r\n\r\n\0\r\nQUIT") {
        Some(
            "the client sends a PROXY protocol header, and its address is not trusted: add the address to \
             `proxy_protocol.trusted`",
        )
    } else {
        None
    }
}

fn protocol(first: &[u8]) -> Option<OtherProtocol> {
    OtherProtocol::of(*first.first_chunk()?)
}

/// Whether these are the first bytes of an HTTP request.
pub fn is_http(first: &[u8]) -> bool {
    protocol(first) == Some(OtherProtocol::Http)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MAX_REQUEST;

    #[test]
    fn each_protocol_is_recognised_and_none_could_be_a_request() {
        let cases: [(&[u8], &str); 4] = [
            (b"\x16\x03\x01\x02\x00\x01", "speaks TLS"),
            (b"GET / HTTP/1.1\r\n", "speaks HTTP"),
            (b"PROXY TCP4 192.0.2.1", "PROXY protocol"),
            (b"\r\n\r\n\0\r\nQUIT\n!", "PROXY protocol"),
        ];
        for (first, expected) in cases {
            let reported = on_plain_port(first).expect(expected);
            assert!(reported.contains(expected), "{reported}");
            let size =
                first.first_chunk().map(|size| u32::from_be_bytes(*size) as usize).expect("four bytes");
            assert!(size > MAX_REQUEST, "{expected}: {size}");
        }
        assert_eq!(on_plain_port(&[0, 0, 0, 20, 0, 18, 0, 3]), None);
        assert!(on_tls_port(&[0, 0, 0, 20, 0, 18, 0, 3]).contains("security.protocol=SSL"));
        assert!(on_tls_port(b"GET / HTTP/1.1").contains("speaks HTTP"));
    }
}
