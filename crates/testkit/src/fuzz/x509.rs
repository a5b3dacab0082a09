//! Certificates and revocation lists: only a whole one is read, and only a readable certificate has a principal.

use super::make;
use crate::rng::Rng;
use pointsman_core::access::auth::principal::{CertificateName, PrincipalRules};
use pointsman_socket::tls::{self, Validity};

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const IDENTIFIER: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
/// Ed25519, as an algorithm identifier.
const ALGORITHM: &[u8] = b"\x30\x05\x06\x03\x2b\x65\x70";
/// Attribute types: CN, O, and the e-mail address, which has no name in RFC 2253.
const ATTRIBUTES: [&[u8]; 3] = [b"\x55\x04\x03", b"\x55\x04\x0a", b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x01"];
/// Tags of values: UTF8String, PrintableString, BMPString, and one that is no text.
const STRINGS: [u8; 4] = [0x0c, 0x13, 0x1e, OCTET_STRING];
/// Tags of alternative names: e-mail address, host and URI.
const ALTERNATIVES: [u8; 3] = [0x81, 0x82, 0x86];
const TEXTS: [&str; 5] = ["billing", " a,b=c+d ", "a\0b", "Bj\u{f6}rn", "spiffe://example.com/billing"];
/// UTCTime and GeneralizedTime, with their first and last values.
const TIMES: [(u8, &str); 5] = [
    (0x17, "500101000000Z"),
    (0x17, "240229120000Z"),
    (0x17, "491231235959Z"),
    (0x18, "00000101000000Z"),
    (0x18, "99991231235959Z"),
];

pub(super) fn run(data: &[u8]) {
    let is_certificate = Validity::of_certificate(data).is_some();
    for (word, from) in CertificateName::WORDS {
        let Some(name) = principal(data, from) else { continue };
        assert!(is_certificate, "{name:?} is the {word} of an unreadable certificate");
        assert!(from != CertificateName::Subject || !name.contains('\0'), "{name:?} is not escaped");
    }
    if is_readable(data) {
        assert!(!is_readable(&data[..data.len() - 1]), "it is read without its last byte");
        assert!(!is_readable(&[data, &b"\x05\x00"[..]].concat()), "it is read with an element behind it");
    }
}

fn is_readable(der: &[u8]) -> bool {
    Validity::of_list(der).is_some() || Validity::of_certificate(der).is_some()
}

fn principal(der: &[u8], from: CertificateName) -> Option<String> {
    let rules = PrincipalRules { from, mapping: "DEFAULT".parse().expect("a rule of Kafka") };
    tls::principal(&der.into(), &rules).ok()
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    if rng.chance(75) { certificate(rng) } else { list(rng) }
}

fn certificate(rng: &mut Rng) -> Vec<u8> {
    let fields = [
        element(0xa0, &element(INTEGER, &[2])),
        element(INTEGER, &[1]),
        ALGORITHM.to_vec(),
        name(rng),
        sequence(&[time(rng), time(rng)]),
        name(rng),
        sequence(&[ALGORITHM.to_vec(), bits(rng)]),
        element(0xa3, &sequence(&[alternative_names(rng)])),
    ];
    // Version 1 has neither the first field nor the last.
    let fields = if rng.chance(20) { &fields[1..7] } else { &fields[..] };
    signed(fields, rng)
}

fn list(rng: &mut Rng) -> Vec<u8> {
    let fields = [element(INTEGER, &[1]), ALGORITHM.to_vec(), name(rng), time(rng), time(rng)];
    // The version and the time of the next update are optional.
    let (first, end) = (rng.below(2), fields.len() - rng.below(2));
    signed(&fields[first..end], rng)
}

/// The signature is random, because the readers do not check it.
fn signed(fields: &[Vec<u8>], rng: &mut Rng) -> Vec<u8> {
    sequence(&[sequence(fields), ALGORITHM.to_vec(), bits(rng)])
}

fn name(rng: &mut Rng) -> Vec<u8> {
    let attribute = |rng: &mut Rng| {
        sequence(&[element(IDENTIFIER, ATTRIBUTES[rng.below(ATTRIBUTES.len())]), text(&STRINGS, rng)])
    };
    let part = |rng: &mut Rng| {
        let attributes: Vec<u8> = (0..=rng.below(2)).flat_map(|_| attribute(rng)).collect();
        element(SET, &attributes)
    };
    sequence(&(0..=rng.below(3)).map(|_| part(rng)).collect::<Vec<_>>())
}

/// The extension `subjectAltName`, critical or not.
fn alternative_names(rng: &mut Rng) -> Vec<u8> {
    let names: Vec<_> = (0..=rng.below(4)).map(|_| text(&ALTERNATIVES, rng)).collect();
    let critical = if rng.chance(50) { vec![0x01, 0x01, 0xff] } else { Vec::new() };
    sequence(&[element(IDENTIFIER, b"\x55\x1d\x11"), critical, element(OCTET_STRING, &sequence(&names))])
}

fn text(tags: &[u8], rng: &mut Rng) -> Vec<u8> {
    element(tags[rng.below(tags.len())], TEXTS[rng.below(TEXTS.len())].as_bytes())
}

fn time(rng: &mut Rng) -> Vec<u8> {
    let (tag, text) = TIMES[rng.below(TIMES.len())];
    element(tag, text.as_bytes())
}

fn bits(rng: &mut Rng) -> Vec<u8> {
    element(BIT_STRING, &[0, make::byte(rng), make::byte(rng)])
}

fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    element(SEQUENCE, &elements.concat())
}

fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut der = match u16::try_from(content.len()).expect("a short element").to_be_bytes() {
        [0, length @ 0..=0x7f] => vec![tag, length],
        [0, length] => vec![tag, 0x81, length],
        [high, low] => vec![tag, 0x82, high, low],
    };
    der.extend_from_slice(content);
    der
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undamaged_certificates_and_lists_are_read() {
        for seed in 0..50 {
            assert!(Validity::of_list(&list(&mut Rng::new(seed))).is_some(), "seed {seed}");
            let der = certificate(&mut Rng::new(seed));
            assert!(principal(&der, CertificateName::Subject).is_some(), "seed {seed}");
        }
    }

    #[test]
    fn some_certificates_have_a_name_of_each_kind() {
        for (word, from) in CertificateName::WORDS {
            let has_name = |seed| principal(&certificate(&mut Rng::new(seed)), from).is_some();
            assert!((0..50).any(has_name), "{word}");
        }
    }
}
