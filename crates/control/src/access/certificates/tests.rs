//! What `check` says of certificates, and what a running process does.

use super::*;
use crate::{reload, warnings as all_warnings};
use pointsman_core::config::Config;
use pointsman_testkit::process::run_dir;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use std::{fs, os::unix::fs::PermissionsExt};

/// 2000-01-01 and 2100-01-01.
const BEGIN: Duration = Duration::from_secs(946_684_800);
const END: Duration = Duration::from_secs(4_102_444_800);

/// A directory with a configuration, a certificate and its key.
struct Files(PathBuf);

impl Files {
    fn new(name: &str) -> Self {
        let files = Self(run_dir().join(format!("certificates-{name}")));
        fs::create_dir_all(&files.0).expect("a writable directory");
        files.issue(&["kafka.test", "*.kafka.test"], 2000, 2100);
        files
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let file = self.0.join(name);
        fs::write(&file, text).expect("a writable directory");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).expect("its owner");
        file
    }

    fn issue(&self, names: &[&str], from: i32, until: i32) {
        let key = KeyPair::generate().expect("a key");
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).expect("names");
        (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(until, 1, 1));
        self.write("own.pem", &params.self_signed(&key).expect("a certificate").pem());
        self.write("own.key", &key.serialize_pem());
    }

    fn config(&self) -> PathBuf {
        let text = "clusters: { p: { bootstrap_servers: [k:1], sasl: { mechanism: PLAIN, username: u, password: { file: secret } } } }\n\
                    virtual_clusters:\n  main:\n    \
                    listen: { sni: 127.0.0.1:9093, host: \"b{slot}.kafka.test\", bootstrap: kafka.test }\n    \
                    slots: 3\n    chain: [p]\n    tls: { cert_file: own.pem, key_file: own.key }\n";
        self.write("secret", "hunter2");
        self.write("pointsman.yaml", text)
    }

    fn check(&self) -> Result<Config, String> {
        reload::check(&self.config()).map_err(|error| error.to_string())
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn check_refuses_a_certificate_that_clients_would_refuse_and_a_start_does_not() {
    let files = Files::new("refused");
    files.check().expect("all names, and time");
    let cases = [
        (&["kafka.test", "*.kafka.test"][..], 2000, 2020, "own.pem expired "),
        (&["kafka.test", "*.kafka.test"], 2099, 2100, "own.pem is not valid yet, but in "),
        (&["kafka.test"], 2000, 2100, "own.pem is not for `b0.kafka.test` and 2 more, where clients connect"),
    ];
    for (names, from, until, expected) in cases {
        files.issue(names, from, until);
        let error = files.check().expect_err(expected);
        assert!(error.contains("pointsman.yaml:7:23: virtual_clusters.main.tls.cert_file: "), "{error}");
        assert!(error.contains(expected), "{error}");
        reload::load(&files.config()).expect("clients that do not look are served");
    }
    let key = KeyPair::generate().expect("a key").serialize_pem();
    files.write("own.key", &key);
    let error = files.check().expect_err("another key");
    assert!(error.contains("own.key does not fit the certificate in "), "{error}");
}

#[test]
fn check_refuses_a_certificate_without_the_host_of_a_zone() {
    let files = Files::new("zones");
    let check = |host: &str| {
        let text = format!(
            "clusters: {{ p: {{ bootstrap_servers: [k:1] }} }}\nvirtual_clusters:\n  main:\n    \
             listen: 127.0.0.1:9093\n    advertise: kafka.test\n    chain: [p]\n    \
             tls: {{ cert_file: own.pem, key_file: own.key }}\n    \
             zones: {{ eu: {{ networks: [10.0.0.0/8], advertise: {host} }} }}\n"
        );
        reload::check(&files.write("pointsman.yaml", &text)).map_err(|error| error.to_string())
    };
    check("eu.kafka.test").expect("the wildcard covers it");
    let error = check("kafka.eu.test").expect_err("no name covers it");
    assert!(error.contains("own.pem is not for `kafka.eu.test`, where clients connect"), "{error}");
}

#[test]
fn a_certificate_is_to_be_renewed_from_30_days_before_its_end() {
    let files = Files::new("renewed");
    let sources = sources(&files.check().expect("valid"));
    let at = |now| statuses(&sources, now).remove(0);
    assert_eq!(at(END - 30 * DAY).note, None);
    assert_eq!(at(BEGIN).expires_at_ms, 4_102_444_800_000);
    assert_eq!(
        at(END - 30 * DAY + Duration::from_secs(1)).note.as_deref(),
        Some("expires in 29 days; renew it")
    );
    assert_eq!(at(BEGIN).renew_at_ms, at(BEGIN).expires_at_ms - 30 * 86_400_000);
    let late = [at(END + 2 * DAY)];
    let late: Vec<String> = warnings(&late).collect();
    assert!(late[0].starts_with("virtual_clusters.main.tls.cert_file: /"), "{late:?}");
    assert!(late[0].ends_with("own.pem expired 2 days ago: who checks it refuses it; renew it"), "{late:?}");
}

#[test]
fn the_certificate_of_the_admin_api_is_watched_as_those_for_clients_are() {
    let files = Files::new("admin");
    let text = fs::read_to_string(files.config()).expect("a configuration");
    let admin = "admin: { listen: 127.0.0.1:9901, tls: { cert_file: admin.pem, key_file: own.key } }\n";
    files.write("pointsman.yaml", &format!("{admin}{text}"));
    fs::copy(files.0.join("own.pem"), files.0.join("admin.pem")).expect("a certificate");
    let config = reload::check(&files.0.join("pointsman.yaml")).expect("valid");
    let of_admin = statuses(&sources(&config), END + 2 * DAY).remove(0);
    assert_eq!((of_admin.of, &*of_admin.name, of_admin.key), ("admin", "", "tls.cert_file"));
    let warning = warnings(&[of_admin]).next().expect("it has expired");
    assert!(warning.starts_with("admin.tls.cert_file: /"), "{warning}");
}

#[test]
fn secrets_that_every_user_can_read_are_warned_of() {
    let files = Files::new("open");
    let config = files.check().expect("valid");
    let open =
        || all_warnings(&config).into_iter().filter(|warning| warning.contains("chmod")).collect::<Vec<_>>();
    assert_eq!(open(), Vec::<String>::new());
    for name in ["secret", "own.key", "own.pem"] {
        fs::set_permissions(files.0.join(name), fs::Permissions::from_mode(0o644)).expect("its owner");
    }
    let warnings = open();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(
        warnings[0].starts_with("clusters.p.sasl.password: every user of this machine can read /"),
        "{warnings:?}"
    );
    assert!(warnings[1].starts_with("virtual_clusters.main.tls.key_file: "), "{warnings:?}");
}

#[test]
fn a_certificate_whose_key_no_longer_fits_is_reported_for_listeners_and_clusters() {
    let files = Files::new("broken");
    let text = fs::read_to_string(files.config()).expect("a configuration");
    let tls = "tls: { ca_file: own.pem, cert_file: own.pem, key_file: own.key }, sasl:";
    let config = reload::check(&files.write("pointsman.yaml", &text.replace("sasl:", tls))).expect("valid");
    files.write("own.key", &KeyPair::generate().expect("a key").serialize_pem());
    let found = statuses(&sources(&config), BEGIN);
    assert_eq!(warnings(&found).filter(|warning| warning.contains("own.key does not fit")).count(), 2);
    assert!(found.iter().all(|certificate| certificate.renew_at_ms == 0), "{found:?}");
}
