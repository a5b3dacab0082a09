//! Errors about a draft, in the names that the user has written: the keys of a properties file, and the options of `init`.
//!
//! The draft is checked by the code that checks every configuration. Its errors name keys of a file that the user has never seen.

use super::properties::Properties;
use pointsman_core::config::ConfigError;
use std::path::{Path, PathBuf};

/// A key of a cluster, and the properties that can set it.
pub(super) struct Setting {
    key: &'static str,
    /// The first one with a value counts.
    pub(super) properties: &'static [&'static str],
    /// What to advise if none is set: for Java, and for librdkafka.
    usual: [&'static str; 2],
}

pub(super) const CA: Setting = Setting {
    key: "tls.ca_file",
    properties: &["ssl.truststore.certificates", "ssl.ca.pem", "ssl.truststore.location", "ssl.ca.location"],
    usual: ["ssl.truststore.location", "ssl.ca.location"],
};
pub(super) const CERTIFICATE: Setting = Setting {
    key: "tls.cert_file",
    properties: &[
        "ssl.keystore.certificate.chain",
        "ssl.certificate.pem",
        "ssl.keystore.location",
        "ssl.certificate.location",
    ],
    usual: ["ssl.keystore.certificate.chain", "ssl.certificate.location"],
};
pub(super) const KEY: Setting = Setting {
    key: "tls.key_file",
    properties: &["ssl.keystore.key", "ssl.key.pem", "ssl.keystore.location", "ssl.key.location"],
    usual: ["ssl.keystore.key", "ssl.key.location"],
};
pub(super) const MECHANISM: Setting = Setting {
    key: "sasl.mechanism",
    properties: &["sasl.mechanism", "sasl.mechanisms"],
    usual: ["sasl.mechanism"; 2],
};
pub(super) const TOKEN_URL: Setting = Setting {
    key: "sasl.token_endpoint.url",
    properties: &["sasl.oauthbearer.token.endpoint.url"],
    usual: [JAAS; 2],
};
pub(super) const CLIENT_ID: Setting = Setting {
    key: "sasl.token_endpoint.client_id",
    properties: &["sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"],
    usual: [JAAS; 2],
};
pub(super) const CLIENT_SECRET: Setting = Setting {
    key: "sasl.token_endpoint.client_secret",
    properties: &["sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"],
    usual: [JAAS; 2],
};
pub(super) const SCOPE: Setting =
    Setting { key: "sasl.token_endpoint.scope", properties: &["sasl.oauthbearer.scope"], usual: [JAAS; 2] };
pub(super) const EXTENSIONS: Setting =
    Setting { key: "sasl.extensions", properties: &["sasl.oauthbearer.extensions"], usual: [JAAS; 2] };
const USERNAME: Setting =
    Setting { key: "sasl.username", properties: &[JAAS, "sasl.username"], usual: [JAAS; 2] };
const LOGIN: Setting = Setting {
    key: "sasl",
    properties: &[JAAS, "sasl.password", "sasl.oauthbearer.client.id"],
    usual: [JAAS; 2],
};

pub(super) const TRUSTSTORE_PASSWORD: &str = "ssl.truststore.password";
pub(super) const KEYSTORE_PASSWORD: &str = "ssl.keystore.password";
pub(super) const KEY_PASSWORD: &str = "ssl.key.password";
const JAAS: &str = "sasl.jaas.config";

/// Beginnings of keys that Java does not have.
const LIBRDKAFKA: [&str; 6] =
    ["ssl.ca.", "ssl.certificate.", "ssl.key.location", "ssl.key.pem", "sasl.username", "sasl.mechanisms"];

/// Advice that needs other words for a properties file, not only another key.
const ADVICE: [(&str, &str); 7] = [
    (", as { env: NAME } or { file: PATH }", ""),
    ("a PEM or PKCS #12 file", "a PEM, PKCS #12 or JKS file"),
    ("(JKS or JCEKS)", "(JCEKS)"),
    ("set `tls` of the cluster", "set `security.protocol` to SSL or SASL_SSL"),
    ("remove `tls`", "set `security.protocol` to PLAINTEXT or SASL_PLAINTEXT"),
    (
        "set `tls.server_name` to a name that it has",
        "use a name that it has, turn the check off with an empty `ssl.endpoint.identification.algorithm`",
    ),
    ("the `mechanism` of `sasl`", "`sasl.mechanism`"),
];

/// Ends of the paths of keys outside of `clusters`, and the options that set them.
const OPTIONS: [(&str, &str); 13] = [
    ("admin.listen", "--admin-listen"),
    (".listen", "--listen"),
    (".advertise", "--advertise"),
    (".cert_file", "--cert-file"),
    (".key_file", "--key-file"),
    (".users_file", "--users-file"),
    (".acls_file", "--acls-file"),
    (".peer_listen", "--peer-listen"),
    ("etcd.endpoints", "--etcd"),
    ("etcd.prefix", "--etcd-prefix"),
    ("etcd.username", "--etcd-user"),
    ("etcd.tls", "--etcd-ca-file"),
    ("etcd.tls.ca_file", "--etcd-ca-file"),
];

/// The properties file of a cluster.
#[derive(Default)]
pub(super) struct Origin {
    /// `None`: the cluster has none.
    pub(super) file: Option<PathBuf>,
    /// Each key of the cluster with its property. A key stands before the keys that contain it.
    names: Vec<(&'static str, &'static str)>,
}

impl Origin {
    pub(super) fn new(file: &Path, properties: &Properties) -> Self {
        let is_librdkafka =
            properties.keys().any(|key| LIBRDKAFKA.iter().any(|start| key.starts_with(start)));
        let name = |setting: Setting| {
            (
                setting.key,
                properties.first(setting.properties).unwrap_or(setting.usual[usize::from(is_librdkafka)]),
            )
        };
        let settings = [
            CA,
            CERTIFICATE,
            KEY,
            MECHANISM,
            TOKEN_URL,
            CLIENT_ID,
            CLIENT_SECRET,
            SCOPE,
            EXTENSIONS,
            USERNAME,
            LOGIN,
        ];
        let passwords =
            [("tls.ca_password", TRUSTSTORE_PASSWORD), ("tls.key_password", key_password(properties))];
        Self { file: Some(file.to_owned()), names: settings.map(name).into_iter().chain(passwords).collect() }
    }

    /// A fault of the cluster's `key`, such as `tls.ca_file`.
    pub(super) fn fault(&self, key: &str, fault: &ConfigError) -> String {
        let text = self.reword(&format!("{}; {}", fault.problem, fault.remedy));
        match self.file.as_ref().zip(self.property(key)) {
            Some((file, property)) => format!("{}: {property}: {text}", file.display()),
            None => format!("{}: {text}", fault.path),
        }
    }

    /// Replaces the keys of the cluster in a message.
    pub(super) fn reword(&self, message: &str) -> String {
        let mut text =
            ADVICE.iter().fold(message.to_owned(), |text, (own, theirs)| text.replace(own, theirs));
        if text.starts_with("SASL:") {
            // The other side is an identity provider, for which the brokers' truststore does not count.
            text = text.replace("`tls.ca_file`", "the CAs of this system");
        }
        if text.starts_with("received fatal alert") {
            // With TLS 1.3 a broker refuses a certificate only after the handshake.
            text += "; the broker wants a certificate that it trusts in `tls.cert_file` and `tls.key_file`";
        }
        if self.property(KEY.key).is_some_and(|property| property.starts_with("ssl.keystore.")) {
            // Java has both in one file.
            text = text.replace("`tls.cert_file` and `tls.key_file`", "`ssl.keystore.location`");
        }
        for (key, property) in &self.names {
            for form in [*key, key.rsplit('.').next().unwrap_or(key)] {
                text = text.replace(&format!("`{form}`"), &format!("`{property}`"));
            }
        }
        text
    }

    fn property(&self, key: &str) -> Option<&'static str> {
        self.names.iter().find(|(own, _)| key.starts_with(own)).map(|(_, property)| *property)
    }
}

/// The property with the password of a PKCS #12 keystore or of a key in PEM.
pub(super) fn key_password(properties: &Properties) -> &'static str {
    let is_store = properties.first(KEY.properties) == Some("ssl.keystore.location")
        && properties.raw("ssl.keystore.type") != Some("PEM");
    let keys = if is_store { [KEYSTORE_PASSWORD, KEY_PASSWORD] } else { [KEY_PASSWORD, KEYSTORE_PASSWORD] };
    properties.first(&keys).unwrap_or(keys[0])
}

/// A fault of a key that an option has set.
pub(super) fn option_fault(fault: &ConfigError) -> String {
    let path = fault.path.split('[').next().unwrap_or_default();
    let is_name = path.strip_prefix("virtual_clusters.").is_some_and(|rest| !rest.contains('.'));
    let other = if is_name { "--name" } else { fault.path.as_str() };
    let name = OPTIONS.iter().find(|(end, _)| path.ends_with(end)).map_or(other, |(_, option)| option);
    let text = format!("{name}: {}; {}", fault.problem, fault.remedy).replace(
        "give its password in `key_password`, as { env: NAME } or { file: PATH }",
        "name a file without one",
    );
    OPTIONS
        .iter()
        .fold(text, |text, (end, option)| text.replace(&format!("`{}`", end.trim_start_matches('.')), option))
}
