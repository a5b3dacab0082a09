//! Further listeners of brokers, each with a method of its own by which clients get in.

use std::path::PathBuf;

use crate::local::security::{Mechanism, Method, Transport};

/// What the brokers of a cluster show, and whom they let in.
#[derive(Clone, Debug)]
pub struct Guard {
    /// PEM file with their key and the chain of their certificates.
    pub keystore: PathBuf,
    /// PEM file with the CAs that clients' certificates must be from.
    pub trusted: PathBuf,
    /// Who may log in.
    pub user: String,
    /// The password.
    pub password: String,
    /// Whose tokens are accepted: a JWKS file, and what tokens say in `iss` and `aud`.
    pub tokens: Option<(PathBuf, String, String)>,
}

/// The name of a method's listener.
pub(super) fn name(method: Method) -> String {
    method.word().replace('-', "_").to_uppercase()
}

impl Guard {
    /// What `server.properties` says of a method's listener.
    pub(super) fn properties(&self, method: Method) -> Vec<(String, String)> {
        let mut all = Vec::new();
        let listener = format!("listener.name.{}", name(method).to_lowercase());
        let mut set = |key: &str, value: &str| all.push((format!("{listener}.{key}"), value.to_owned()));
        if method.transport != Transport::Plain {
            set("ssl.keystore.type", "PEM");
            set("ssl.keystore.location", &self.keystore.display().to_string());
        }
        if method.transport == Transport::Mutual {
            set("ssl.truststore.type", "PEM");
            set("ssl.truststore.location", &self.trusted.display().to_string());
            set("ssl.client.auth", "required");
        }
        if let Some(mechanism) = method.login {
            let name = mechanism.name();
            set("sasl.enabled.mechanisms", name);
            set(&format!("{}.sasl.jaas.config", name.to_lowercase()), &self.jaas(mechanism));
            if mechanism == Mechanism::OAuthBearer {
                let handler =
                    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
                set("oauthbearer.sasl.server.callback.handler.class", handler);
            }
        }
        all
    }

    fn jaas(&self, mechanism: Mechanism) -> String {
        let security = "org.apache.kafka.common.security";
        match mechanism {
            Mechanism::Plain => {
                let Self { user, password, .. } = self;
                format!("{security}.plain.PlainLoginModule required user_{user}=\"{password}\";")
            }
            Mechanism::Scram256 | Mechanism::Scram512 => {
                format!("{security}.scram.ScramLoginModule required;")
            }
            Mechanism::OAuthBearer => format!("{security}.oauthbearer.OAuthBearerLoginModule required;"),
        }
    }

    /// What it says besides, for all listeners.
    pub(super) fn common(&self) -> Vec<(String, String)> {
        let Some((keys, issuer, audience)) = &self.tokens else { return Vec::new() };
        let pair = |key: &str, value: String| (format!("sasl.oauthbearer.{key}"), value);
        vec![
            pair("jwks.endpoint.url", format!("file://{}", keys.display())),
            pair("expected.issuer", issuer.clone()),
            pair("expected.audience", audience.clone()),
        ]
    }

    /// Files that Kafka reads only if its JVM is told that it may.
    pub(super) fn jvm_args(&self) -> Option<String> {
        let (keys, ..) = self.tokens.as_ref()?;
        Some(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file://{}", keys.display()))
    }
}
