//! Java's stores, and the words for faulty properties.

use super::{Desk, guarded, open};
use crate::support::{BINARY, files::root};
use pointsman_testkit::security::{Files, PASSWORD};
use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
};

/// With the files of keytool and OpenSSL in `tls`. Returns a broker's keystore too.
fn desk() -> (Desk, Vec<String>) {
    let desk = Desk::new();
    symlink(root().join("crates/socket/tests/certificates"), desk.dir().join("tls")).expect("a link");
    let keystore = desk.read("tls/p256.key") + &desk.read("tls/leaf.pem");
    (desk, vec![keystore])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stores_in_jks_become_private_pem_files() {
    let (desk, keystores) = desk();
    let (a, b) = (guarded("a", keystores).await, open("b").await);
    let lines = "security.protocol=SASL_SSL\nssl.endpoint.identification.algorithm=\nssl.truststore.location=tls/trust.jks\n\
                 ssl.keystore.location=tls/keystore.jks\nssl.keystore.password=secret\nssl.key.password=sécret€";
    desk.save_properties("client", lines, PASSWORD);

    let printed = desk.init([&a, &b], "--primary-properties client -o p.yaml", 0);

    assert!(
        printed.contains("p-primary-key.pem is an unencrypted copy from ssl.keystore.location"),
        "{printed}"
    );
    assert_eq!(desk.read("p-primary-ca.pem"), desk.read("tls/ca.pem"));
    assert!(!desk.read("p.yaml").contains("key_password"));
    let key = fs::metadata(desk.dir().join("p-primary-key.pem")).expect("a file");
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
}

/// Properties with spaces between them, and what the error says. They follow a valid login.
const FAULTS: &[(&str, &str)] = &[
    ("", "not in `ssl.truststore.location`"),
    ("ssl.ca.location=tls/p384.pem", "not in `ssl.ca.location`"),
    ("ssl.ca.location=missing", "client: ssl.ca.location: "),
    ("ssl.ca.location=${env:NO_FILE}", "client: ssl.ca.location: the environment variable NO_FILE"),
    ("ssl.ca.pem=text", "client: ssl.ca.pem: its content has no certificate"),
    ("ssl.truststore.location=tls/trust.jks", "empty `ssl.endpoint.identification.algorithm`"),
    ("ssl.truststore.location=tls/trust.p12", "in `ssl.truststore.password`"),
    ("ssl.truststore.location=tls/trust.p12 ssl.truststore.password=hunter2", "in `ssl.truststore.password`"),
    ("ssl.truststore.location=tls/trust.jks ssl.truststore.password=hunter2", "in `ssl.truststore.password`"),
    ("ssl.truststore.location=cut.jks", "cut.jks is truncated"),
    ("ssl.truststore.location=other.jceks", "(JCEKS); convert it"),
    ("ssl.keystore.location=tls/trust.jks", "has no private key"),
    ("ssl.keystore.location=tls/keystore.jks", "in `ssl.keystore.password`"),
    ("ssl.keystore.location=tls/keystore.jks ssl.keystore.password=hunter2", "in `ssl.keystore.password`"),
    ("ssl.keystore.location=tls/keystore.jks ssl.keystore.password=secret", "in `ssl.key.password`"),
    ("ssl.keystore.location=tls/keystore.jks ssl.key.password=hunter2", "in `ssl.key.password`"),
    ("ssl.keystore.location=tls/openssl.p12", "in `ssl.keystore.password`"),
    ("ssl.keystore.location=tls/leaf.pem", "client: ssl.keystore.location: "),
    ("ssl.keystore.key=text", "`ssl.keystore.certificate.chain` and `ssl.keystore.key` go together"),
    (
        "ssl.certificate.location=tls/leaf.pem",
        "`ssl.certificate.location` and `ssl.key.location` go together",
    ),
    ("ssl.certificate.location=tls/leaf.pem ssl.key.location=tls/aes.key", "in `ssl.key.password`"),
    ("ssl.certificate.location=tls/leaf.pem ssl.key.location=tls/p384.key", "in `ssl.certificate.location`"),
    ("security.protocol=PLAINTEXT", "`security.protocol`"),
    ("security.protocol=SASL_PLAINTEXT", "`security.protocol`"),
    ("security.protocol=SSL TRUSTED", "`security.protocol`"),
    ("TRUSTED sasl.mechanism=SCRAM-SHA-256", "change `sasl.mechanism`"),
    ("TRUSTED sasl.jaas.config=M\trequired\tusername=p\tpassword=hunter2", "compare `sasl.jaas.config`"),
    ("TRUSTED sasl.jaas.config= sasl.username=p sasl.password=hunter2", "compare `sasl.password`"),
    ("sasl.jaas.config= sasl.username=${NO_USER} sasl.password=hunter2", "client: sasl.username: "),
    (
        "sasl.mechanism=OAUTHBEARER sasl.oauthbearer.client.id=p sasl.oauthbearer.client.secret=hunter2 \
         sasl.oauthbearer.token.endpoint.url=/token",
        "client: sasl.oauthbearer.token.endpoint.url: ",
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_names_the_keys_of_the_properties_file() {
    let (desk, keystores) = desk();
    let (a, b) = (guarded("a", keystores).await, open("b").await);
    fs::write(desk.dir().join("cut.jks"), b"\xfe\xed\xfe\xed\0\0\0\x02\xff\xff\xff\xff").expect("a file");
    fs::write(desk.dir().join("other.jceks"), b"\xce\xce\xce\xce\0\0\0\x02").expect("a file");
    let login = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required username=p password='{PASSWORD}';"
    );
    let unwanted = [
        "_file",
        "_password",
        "server_name",
        "`tls",
        "`sasl`",
        "clusters.",
        "{ env",
        ".pointsman-init",
        "hunter2",
    ];

    let misworded = FAULTS.iter().filter_map(|(lines, words)| {
        let lines =
            lines.replace("TRUSTED", "ssl.ca.location=tls/ca.pem ssl.endpoint.identification.algorithm=");
        fs::write(desk.dir().join("client"), format!("{login}\n{}", lines.replace(' ', "\n")))
            .expect("a file");
        let printed = desk.init([&a, &b], "--primary-properties client", 1);
        (!printed.contains(words) || unwanted.iter().any(|word| printed.contains(word)))
            .then(|| format!("{lines}: {printed}"))
    });

    assert_eq!(Vec::from_iter(misworded), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_names_the_option_and_a_shared_file_once() {
    let (desk, a, b) = (Desk::new(), open("a").await, open("b").await);
    Files::make(Path::new(BINARY), desk.dir()).expect("certificates and a user");
    desk.save_properties("shared", "security.protocol=SSL\nssl.ca.location=missing", PASSWORD);

    for (options, words) in [
        ("--properties shared", "shared: ssl.ca.location: "),
        ("--cert-file missing --key-file 127.0.0.1.key", "--cert-file: "),
        ("--cert-file 127.0.0.1.pem --key-file billing.key", "the certificate in --cert-file"),
        ("--name a/b", "--name: "),
        ("--users-file missing", "--users-file: "),
        ("--users-file users.scram --acls-file missing", "--acls-file: "),
    ] {
        let printed = desk.init([&a, &b], options, 1);

        assert_eq!(printed.matches(words).count(), 1, "{options}: {printed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_about_a_users_file_shows_none_of_its_text() {
    let (desk, a, b) = (Desk::new(), open("a").await, open("b").await);
    let text = "sasl.password=hunter2\nhunter2 viewer\npassword = hunter2\n";
    fs::write(desk.dir().join("wrong"), text).expect("a file");

    let all = [
        desk.init([&a, &b], "--users-file wrong", 1),
        desk.command("users list -f wrong").1,
        desk.command("admins list -f wrong").1,
    ];

    for printed in all {
        assert!(printed.contains("after the user name") && !printed.contains("hunter2"), "{printed}");
    }
}
