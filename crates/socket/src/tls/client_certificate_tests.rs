//! Client certificates: their principals, resumption and revocation.

use super::*;
use pointsman_core::{
    access::auth::principal::{CertificateName, PrincipalRules},
    config::{ClientAuth, ListenerTls},
};
use pointsman_testkit::process::run_dir;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DistinguishedName,
    DnType, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SanType, SerialNumber,
    date_time_ymd,
};
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore, SupportedProtocolVersion,
    client::WantsClientCert,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer},
    version::{TLS12, TLS13},
};
use std::{fs, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// A CA with a server certificate and a revocation list in files.
struct Authority {
    directory: PathBuf,
    ca: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new(name: &str) -> Self {
        let directory = run_dir().join(name);
        fs::create_dir_all(&directory).expect("a writable directory");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA");
        let authority = Self { directory, ca };
        fs::write(authority.file("ca.pem"), authority.ca.pem()).expect("written");
        let (own, key) = authority.issue(&CertificateParams::new(vec!["localhost".into()]).expect("a name"));
        fs::write(authority.file("own.pem"), own.pem()).expect("written");
        fs::write(authority.file("own.key"), key.serialize_pem()).expect("written");
        authority.revoke(&[]);
        authority
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn issue(&self, params: &CertificateParams) -> (rcgen::Certificate, KeyPair) {
        let key = KeyPair::generate().expect("a key");
        (params.signed_by(&key, &self.ca).expect("a certificate"), key)
    }

    /// The configuration of a client whose certificate has this serial number.
    fn client(&self, serial: u64) -> Arc<ClientConfig> {
        self.client_of(serial, &TLS13)
    }

    fn client_of(&self, serial: u64, version: &'static SupportedProtocolVersion) -> Arc<ClientConfig> {
        self.certify(serial, self.trusting(version))
    }

    /// A client that trusts this CA, and has no certificate yet.
    fn trusting(
        &self,
        version: &'static SupportedProtocolVersion,
    ) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        let mut roots = RootCertStore::empty();
        roots.add(self.ca.der().clone()).expect("a root");
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()));
        config.with_protocol_versions(&[version]).expect("versions").with_root_certificates(roots)
    }

    /// Gives a client a certificate of this CA.
    fn certify(
        &self,
        serial: u64,
        config: ConfigBuilder<ClientConfig, WantsClientCert>,
    ) -> Arc<ClientConfig> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "Example");
        params.distinguished_name.push(DnType::CommonName, "Billing");
        params.subject_alt_names = ["spiffe://example.com/other", "spiffe://example.com/billing"]
            .map(|uri| SanType::URI(uri.try_into().expect("ASCII")))
            .to_vec();
        params.serial_number = Some(SerialNumber::from(serial));
        let (certificate, key) = self.issue(&params);
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        Arc::new(config.with_client_auth_cert(vec![certificate.der().clone()], key).expect("a pair"))
    }

    fn revoke(&self, serials: &[u64]) {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            // The list is outdated, but still used.
            next_update: date_time_ymd(2021, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.ca).expect("a list").pem().expect("PEM");
        fs::write(self.file("revoked.pem"), list).expect("written");
    }

    fn listener(&self) -> Watched<ListenerTls> {
        self.listener_with(ClientAuth::Required)
    }

    fn listener_with(&self, client_auth: ClientAuth) -> Watched<ListenerTls> {
        let [cert_file, key_file] = ["own.pem", "own.key"].map(|name| self.file(name));
        ListenerTls {
            cert_file,
            key_file,
            client_ca_file: Some(self.file("ca.pem")),
            client_auth,
            crl_file: Some(self.file("revoked.pem")),
            principal: None,
            names: None,
            passwords: Arc::default(),
        }
        .into()
    }
}

impl Drop for Authority {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// The two sides of a new connection.
async fn connected(
    listener: &Watched<ListenerTls>,
    client: &Arc<ClientConfig>,
) -> (Result<TlsStream, HandshakeError>, Result<TlsStream, HandshakeError>) {
    let socket = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = socket.local_addr().expect("bound");
    let (near, far) = tokio::join!(TcpStream::connect(address), socket.accept());
    let (near, far) = (near.expect("connects"), far.expect("accepts").0);
    let name = "localhost".try_into().expect("a name");
    tokio::join!(
        connect(near, client.clone(), name),
        accept(far, listener.current().expect("good files"), &[])
    )
}

/// In TLS 1.3 a client gets its session tickets after the handshake, when it reads.
async fn receive_tickets(client: &mut TlsStream, server: &mut TlsStream) {
    server.write_u8(7).await.expect("written");
    assert_eq!(client.read_u8().await.expect("read"), 7);
}

#[tokio::test]
async fn a_second_connection_resumes_the_session_and_keeps_its_principal() {
    let authority = Authority::new("resumed");
    let rules = PrincipalRules { from: CertificateName::Subject, mapping: "DEFAULT".parse().expect("rules") };
    for version in [&TLS13, &TLS12] {
        let (listener, client) = (authority.listener(), authority.client_of(7, version));
        for resumed in [false, true] {
            let (near, far) = connected(&listener, &client).await;
            let (mut near, mut far) = (near.expect("a client"), far.expect("a server"));
            receive_tickets(&mut near, &mut far).await;
            assert_eq!([near.is_resumed(), far.is_resumed()], [resumed; 2], "{version:?}");
            let certificate = &far.peer_certificates().expect("certificates")[0];
            assert_eq!(principal(certificate, &rules).as_deref(), Ok("CN=Billing,O=Example"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_revoked_certificate_ends_at_the_next_handshake_and_open_connections_stay() {
    let authority = Authority::new("revoked");
    let (listener, billing, other) = (authority.listener(), authority.client(7), authority.client(8));
    let (near, far) = connected(&listener, &billing).await;
    let (mut near, mut far) = (near.expect("a client"), far.expect("a server"));
    receive_tickets(&mut near, &mut far).await;
    authority.revoke(&[7]);
    tokio::time::advance(Duration::from_secs(1)).await;

    // The client would resume its former session, if that were still valid.
    let (_, refused) = connected(&listener, &billing).await;
    let refused = refused.expect_err("revoked").to_string();
    assert!(refused.ends_with("certificate has been revoked"), "{refused}");
    connected(&listener, &other).await.1.expect("another certificate");
    near.write_all(b"on").await.expect("written");
    let mut read = [0; 2];
    far.read_exact(&mut read).await.expect("open");
    assert_eq!(&read, b"on");

    // An invalid list changes nothing.
    fs::write(authority.file("revoked.pem"), "").expect("written");
    tokio::time::advance(Duration::from_secs(1)).await;
    connected(&listener, &billing).await.1.expect_err("still revoked");
    let fault = listener.fault().expect("a fault");
    assert!(
        (fault.key, fault.problem.ends_with("revoked.pem has no revocation list")) == ("crl_file", true),
        "{fault}"
    );
}

#[tokio::test]
async fn a_certificate_names_its_principal_by_the_rules() {
    let authority = Authority::new("principal");
    let (_, far) = connected(&authority.listener(), &authority.client(9)).await;
    let far = far.expect("a server");
    let certificate: &CertificateDer<'_> = &far.peer_certificates().expect("certificates")[0];
    let of = |from, mapping: &str| {
        principal(certificate, &PrincipalRules { from, mapping: mapping.parse().expect("rules") })
    };
    assert_eq!(of(CertificateName::Subject, "DEFAULT").as_deref(), Ok("CN=Billing,O=Example"));
    assert_eq!(of(CertificateName::Subject, "RULE:^CN=([^,]+).*$/$1/L").as_deref(), Ok("billing"));
    let uri = r"RULE:spiffe:\/\/example\.com\/(b.*)/$1/";
    assert_eq!(of(CertificateName::Uri, uri).as_deref(), Ok("billing"), "the first that a rule fits");
    let none = of(CertificateName::Subject, "RULE:CN=x/y/").expect_err("no rule");
    assert!(none.contains("fits \"CN=Billing,O=Example\""), "{none}");
    assert!(of(CertificateName::Email, "DEFAULT").expect_err("no name").contains("`tls.principal_from`"));
}

#[tokio::test]
async fn a_client_without_a_certificate_connects_only_where_it_is_optional() {
    let authority = Authority::new("optional-none");
    for version in [&TLS13, &TLS12] {
        let client = Arc::new(authority.trusting(version).with_no_client_auth());
        let (_, far) = connected(&authority.listener_with(ClientAuth::Optional), &client).await;
        assert!(far.expect("a server").peer_certificates().is_none_or(<[_]>::is_empty), "{version:?}");
        connected(&authority.listener(), &client).await.1.expect_err("a certificate is required");
    }
}

#[tokio::test]
async fn an_optional_certificate_names_its_principal() {
    let authority = Authority::new("optional-good");
    let rules = PrincipalRules { from: CertificateName::Subject, mapping: "DEFAULT".parse().expect("rules") };
    for version in [&TLS13, &TLS12] {
        let listener = authority.listener_with(ClientAuth::Optional);
        let far = connected(&listener, &authority.client_of(7, version)).await.1.expect("a server");
        let certificate = &far.peer_certificates().expect("certificates")[0];
        assert_eq!(principal(certificate, &rules).as_deref(), Ok("CN=Billing,O=Example"), "{version:?}");
    }
}

#[tokio::test]
async fn an_optional_certificate_of_a_foreign_ca_is_refused() {
    let (authority, foreign) = (Authority::new("optional-own"), Authority::new("optional-foreign"));
    for version in [&TLS13, &TLS12] {
        let client = foreign.certify(7, authority.trusting(version));
        let (_, far) = connected(&authority.listener_with(ClientAuth::Optional), &client).await;
        let refused = far.expect_err("a foreign CA").to_string();
        assert!(refused.contains("certificate"), "{version:?}: {refused}");
    }
}

#[tokio::test]
async fn a_refused_certificate_has_a_short_reason() {
    let authority = Authority::new("short-reasons");
    authority.revoke(&[7]);
    let mut params = CertificateParams::default();
    params.not_after = date_time_ymd(2020, 1, 1);
    let (certificate, key) = authority.issue(&params);
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
    let expired = authority.trusting(&TLS13).with_client_auth_cert(vec![certificate.der().clone()], key);
    let listener = authority.listener();
    for (client, expected) in [
        (Arc::new(authority.trusting(&TLS13).with_no_client_auth()), "no certificate"),
        (Arc::new(expired.expect("a pair")), "expired certificate"),
        (authority.client(7), "revoked certificate"),
    ] {
        let sides = <[_; 2]>::from(connected(&listener, &client).await);
        let reasons: Vec<_> =
            sides.iter().filter_map(|side| side.as_ref().err()?.certificate_refusal()).collect();
        assert_eq!(reasons, [expected]);
    }
    assert_eq!(HandshakeError::NotTls.certificate_refusal(), None);
}
