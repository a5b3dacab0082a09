//! Seeded fuzzing of the readers of certificates, private keys and revocation lists.

use super::{
    Reads, Validity,
    keys_tests::{fixture, listener},
    principal,
    tests::bytes,
};
use pointsman_core::access::auth::principal::{CertificateName, PrincipalRules};
use pointsman_testkit::process::run_dir;
use rcgen::{
    CertificateParams, CertificateRevocationListParams, CertifiedIssuer, KeyIdMethod, KeyPair, date_time_ymd,
};
use std::{
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
};

const SEEDS: u64 = 20_000;
/// Tags, forms of length, and characters of times.
const SPECIAL: &[u8] = b"\x00\x17\x18\x1f\x30\x31\x7f\x80\x81\x84\x88\xa0\xa3\xff69+-.Z";

/// A certificate and a revocation list, each with both forms of time. Ed25519 makes them equal in every run.
fn samples() -> [Vec<u8>; 2] {
    let pkcs8 = [&b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"[..], &bytes(32, 1)];
    let key = KeyPair::try_from(pkcs8.concat()).expect("a key");
    let params = CertificateParams::new(["a.example".into(), "b.example".into()]).expect("names");
    let issuer = CertifiedIssuer::self_signed(params, key).expect("a certificate");
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 2, 29),
        next_update: date_time_ymd(9999, 12, 31),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    [issuer.der().to_vec(), list.signed_by(&issuer).expect("a list").der().to_vec()]
}

/// A sample with one to four changes. They keep its length, so that many get past the outer sequence.
fn mutated(sample: &[u8], seed: u64) -> Vec<u8> {
    let mut der = sample.to_vec();
    for random in bytes(16, seed).chunks(4).take(1 + (seed % 4) as usize) {
        let (at, value) = (usize::from(u16::from_be_bytes([random[0], random[1]])) % der.len(), random[2]);
        let run = &mut der[at..sample.len().min(at + 9)];
        match random[3] % 6 {
            0 => run[0] = value,
            1 => run[0] ^= 1 << (value % 8),
            2 => run.rotate_left(1),
            // The largest length.
            3 => {
                run.fill(0xff);
                run[0] = 0x88;
            }
            _ => run[0] = SPECIAL[usize::from(value) % SPECIAL.len()],
        }
    }
    der
}

fn is_readable(der: &[u8]) -> bool {
    Validity::of_certificate(der).is_some() | Validity::of_list(der).is_some()
}

#[test]
fn damaged_certificates_and_lists_never_cause_a_panic() {
    let rules = [CertificateName::Subject, CertificateName::Dns]
        .map(|from| PrincipalRules { from, mapping: "DEFAULT".parse().expect("rules") });
    for sample in samples() {
        let mut readable = 0;
        for seed in 0..SEEDS {
            let der = mutated(&sample, seed);
            let read = catch_unwind(AssertUnwindSafe(|| {
                let has_principal = rules.each_ref().map(|rules| principal(&der[..].into(), rules).is_ok());
                is_readable(&der) || has_principal.contains(&true)
            }));
            readable += u64::from(read.unwrap_or_else(|_| panic!("seed {seed}: {der:02x?}")));
        }
        assert!((SEEDS / 10..SEEDS * 9 / 10).contains(&readable), "{readable} of {SEEDS} were readable");
    }
}

#[test]
fn damaged_keys_and_stores_never_cause_a_panic() {
    let (mut tls, file) = (listener("leaf.pem", "p256.key", "ca.pem"), run_dir().join("damaged-key"));
    tls.key_file.clone_from(&file);
    // Decryption is slow, so the encrypted key gets fewer seeds.
    for (name, seeds) in [("key.der", 500), ("p256-bare-sec1.key", 500), ("pbe.key", 100), ("open.p12", 500)]
    {
        if name == "open.p12" {
            tls.cert_file.clone_from(&file);
        }
        let is_usable = |content: &[u8]| {
            fs::write(&file, content).expect("written");
            catch_unwind(AssertUnwindSafe(|| tls.read().is_ok())).unwrap_or_else(|_| panic!("{content:02x?}"))
        };
        let sample = fs::read(fixture(name)).expect(name);
        assert!(is_usable(&sample), "{name}");
        assert!((0..sample.len() - 40).all(|len| !is_usable(&sample[..len])), "{name}");
        let usable: u64 = (0..seeds).map(|seed| u64::from(is_usable(&mutated(&sample, seed)))).sum();
        assert!(usable < seeds / 2, "{name}: {usable} of {seeds} were usable");
    }
    fs::remove_file(file).expect("a file");
}

#[test]
fn truncated_and_deeply_nested_input_is_refused() {
    for sample in samples() {
        assert!(is_readable(&sample));
        assert!((0..sample.len()).all(|len| !is_readable(&sample[..len])));
    }
    assert!(!is_readable(&[[0x30, 0x80].repeat(30_000), vec![0; 60_000]].concat()));
}

#[test]
fn a_time_with_an_offset_is_refused() {
    let [_, sample] = samples();
    let at = sample.windows(15).position(|time| time == b"99991231000000Z").expect("the next update");
    let list = |time: &[u8; 15]| [&sample[..at], time, &sample[at + 15..]].concat();
    assert!(is_readable(&list(b"99991231235959Z")));
    assert!(!is_readable(&list(b"9999123123-0200")));
    assert!(!is_readable(&list(b"9999123123-020Z")));
}
