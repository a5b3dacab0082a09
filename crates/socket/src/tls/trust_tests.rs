//! Which certificates of servers and clients are trusted.

use super::{
    Reads, accept,
    configs::cert_file,
    connect,
    keys_tests::{assert_refused, client, fixture, handshake, listener, mutual},
    provider::provider,
    tests::sockets,
    trust::{Clients, Peer, Servers, Trust},
    unnamed,
};
use pointsman_core::config::Passwords;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    GeneralSubtree, IsCa, KeyIdMethod, KeyPair, NameConstraints, RevokedCertParams, date_time_ymd,
};
use rustls::{
    CertificateError, ClientConfig, Error, RootCertStore,
    client::danger::ServerCertVerifier,
    crypto::{
        CryptoProvider,
        aws_lc_rs::{kx_group, sign::any_supported_type},
    },
    pki_types::UnixTime,
    server::danger::ClientCertVerifier,
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use std::sync::Arc;

type Made = CertifiedIssuer<'static, KeyPair>;

fn make(name: &str, issuer: Option<&Made>, change: impl FnOnce(&mut CertificateParams)) -> Made {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().expect("a key"));
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    match issuer {
        Some(issuer) => CertifiedIssuer::signed_by(params, key, issuer).expect("a certificate"),
        None => CertifiedIssuer::self_signed(params, key).expect("a certificate"),
    }
}

fn authority(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn trust(made: &Made) -> Trust {
    Trust::of_file(vec![made.der().clone()], Peer::Server).expect("a certificate")
}

fn client_trust(made: &Made) -> Trust {
    Trust::of_file(vec![made.der().clone()], Peer::Client).expect("a certificate")
}

fn as_client(trusted: &Made, own: &Made) -> Result<(), Error> {
    let clients = Clients::new(client_trust(trusted), Vec::new(), true).expect("a verifier");
    clients.verify_client_cert(own.der(), &[], UnixTime::now()).map(drop)
}

fn as_server(trust: Trust, chain: &[&Made], host: &str) -> Result<(), Error> {
    let chain: Vec<_> = chain.iter().map(|made| made.der().clone()).collect();
    let (servers, host) = (Servers { trust, checks_name: true }, host.try_into().expect("a host"));
    servers.verify_server_cert(&chain[0], &chain[1..], &host, &[], UnixTime::now()).map(drop)
}

/// The verdict on a certificate for `localhost`, which is the same on both sides.
fn verdict(trusted: &Made, own: &Made) -> Result<(), Error> {
    let verdict = as_client(trusted, own);
    assert_eq!(verdict, as_server(trust(trusted), &[own], "localhost"));
    verdict
}

#[tokio::test]
async fn version_1_a_self_signed_ca_and_a_leaf_are_trusted_if_the_file_has_them() {
    for own in ["v1.pem", "p256.pem", "leaf.pem", "sha1.pem"] {
        assert_eq!(mutual(own, "p256.key", own).await, Ok(()), "{own}");
        let server = listener(own, "p256.key", own);
        assert_refused(handshake(client(&server), &server, "other").await, &["subjectAltName=DNS:other"]);
        assert_eq!(unnamed(&server, ["localhost", "other"]), ["other"]);
    }
}

#[tokio::test]
async fn a_refused_certificate_is_named_with_cause_and_command() {
    let good = listener("leaf.pem", "p256.key", "ca.pem");
    for (own, cause) in [("v1.pem", "X.509 version 1"), ("p256.pem", "CA:TRUE"), ("sha1.pem", "SHA-1")] {
        let bad = listener(own, "p256.key", "ca.pem");
        assert_refused(handshake(client(&good), &bad, "localhost").await, &[cause, "openssl x509 -req"]);
        assert_refused(handshake(client(&bad), &good, "localhost").await, &[cause, "openssl x509 -req"]);
    }
}

#[tokio::test]
async fn a_pinned_certificate_needs_its_private_key_in_every_protocol_version() {
    let none = Passwords::default();
    let (classic, hybrid) = (kx_group::X25519, kx_group::X25519MLKEM768);
    for (version, group) in [(&TLS12, classic), (&TLS13, classic), (&TLS13, hybrid)] {
        for (own, key) in [("v1.pem", "p256.key"), ("v1-rsa.pem", "rsa2048.key"), ("p256.pem", "p256.key")] {
            let chain = cert_file(&fixture(own), &none).chain().expect(own);
            let right = cert_file(&fixture(key), &none).private_key().expect(key);
            let other = KeyPair::generate().expect("a key").serialize_der().try_into().expect("PKCS #8");
            for (signer, is_right) in [(right, true), (other, false)] {
                let pair = CertifiedKey::new(chain.clone(), any_supported_type(&signer).expect("a key"));
                let servers = Servers {
                    trust: Trust::of_file(chain.clone(), Peer::Server).expect(own),
                    checks_name: true,
                };
                let provider = CryptoProvider { kx_groups: vec![group], ..(*provider()).clone() };
                let config = ClientConfig::builder_with_provider(provider.into())
                    .with_protocol_versions(&[version])
                    .expect("a version")
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(servers))
                    .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)));
                let ((near, far), server) = (sockets().await, listener(own, key, own).read().expect(own));
                let near = connect(near, config.into(), "localhost".try_into().expect("a name"));
                let (_, far) = tokio::join!(near, accept(far, server.into(), &[]));
                let expected = if is_right { Ok(()) } else { Err(Some("invalid certificate")) };
                assert_eq!(
                    far.map(drop).map_err(|e| e.certificate_refusal()),
                    expected,
                    "{own}, {version:?}"
                );
            }
        }
    }
}

#[test]
fn a_pinned_leaf_vouches_for_no_other_certificate() {
    let ca = make("ca", None, authority);
    for (issuer, kind) in [(Some(&ca), IsCa::NoCa), (None, IsCa::ExplicitNoCa)] {
        let leaf = make("localhost", issuer, |params| params.is_ca = kind);
        assert_eq!(verdict(&leaf, &leaf), Ok(()));
        for other in [issuer, Some(&leaf)].map(|issuer| make("localhost", issuer, |_| {})) {
            assert_eq!(verdict(&leaf, &other), Err(CertificateError::UnknownIssuer.into()));
        }
    }
}

#[test]
fn a_root_without_basic_constraints_vouches_for_servers_but_not_for_clients() {
    let root = make("localhost", None, |_| {});
    assert_eq!(verdict(&root, &root), Ok(()));
    for issuer in [Some(&root), None] {
        let other = make("localhost", issuer, |_| {});
        assert_eq!(as_server(trust(&root), &[&other], "localhost").is_ok(), issuer.is_some());
        assert_eq!(as_client(&root, &other), Err(CertificateError::UnknownIssuer.into()));
    }
}

#[test]
fn a_pinned_certificate_has_its_period_of_validity() {
    let old = make("localhost", None, |params| params.not_after = date_time_ymd(2000, 1, 1));
    assert_eq!(verdict(&old, &old), Err(CertificateError::Expired.into()));
    let early = make("localhost", None, |params| params.not_before = date_time_ymd(3000, 1, 1));
    assert_eq!(verdict(&early, &early), Err(CertificateError::NotValidYet.into()));
}

#[test]
fn a_pinned_client_is_asked_for_by_its_issuer_and_can_be_revoked() {
    let (ca, time) = (make("ca", None, authority), date_time_ymd(2020, 1, 1));
    let entry = RevokedCertParams {
        serial_number: 7.into(),
        revocation_time: time,
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: time,
        next_update: date_time_ymd(3000, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![entry],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&ca).expect("a list");
    let of_ca = Clients::new(client_trust(&ca), Vec::new(), true).expect("a verifier");
    for (serial, expected) in [(7, Err(CertificateError::Revoked.into())), (8, Ok(()))] {
        let leaf = make("billing", Some(&ca), |params| params.serial_number = Some(serial.into()));
        let clients = Clients::new(client_trust(&leaf), vec![list.der().clone()], true).expect("a verifier");
        assert_eq!(clients.verify_client_cert(leaf.der(), &[], UnixTime::now()).map(drop), expected);
        assert_eq!(clients.root_hint_subjects()[0].as_ref(), of_ca.root_hint_subjects()[0].as_ref());
    }
}

#[test]
fn the_common_name_is_the_host_unless_there_are_dns_names() {
    let ca = make("ca", None, authority);
    for (name, alternative, host, fits) in [
        ("Kafka.test", None, "kafka.test", true),
        ("kafka.test", Some("127.0.0.1"), "kafka.test", true),
        ("*.kafka.test", None, "b0.kafka.test", true),
        ("*.kafka.test", None, "a.b0.kafka.test", false),
        ("*.kafka.test", None, "kafka.test", false),
        ("kafka.test", None, "other.test", false),
        ("kafka.test", Some("other.test"), "kafka.test", false),
        ("127.0.0.1", None, "127.0.0.1", false),
    ] {
        let names = CertificateParams::new(Vec::from_iter(alternative.map(String::from))).expect("names");
        let leaf = make(name, Some(&ca), |params| params.subject_alt_names = names.subject_alt_names);
        assert_eq!(as_server(trust(&ca), &[&leaf], host).is_ok(), fits, "{name}, {alternative:?}, {host}");
    }
}

#[test]
fn the_common_name_does_not_count_under_name_constraints_or_the_cas_of_the_system() {
    let ca = make("ca", None, authority);
    let limited = make("limited", Some(&ca), |params| {
        authority(params);
        let permitted_subtrees = vec![GeneralSubtree::DnsName("other.test".into())];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    let [leaf, free] = [&limited, &ca].map(|issuer| make("kafka.test", Some(issuer), |_| {}));
    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone()).expect("a root");
    let refused = Err(CertificateError::NotValidForName.into());
    assert_eq!(as_server(trust(&limited), &[&leaf], "kafka.test"), refused);
    assert_eq!(as_server(trust(&ca), &[&leaf, &limited], "kafka.test"), refused);
    assert_eq!(as_server(Trust::of_roots(roots), &[&free], "kafka.test"), refused);
}
