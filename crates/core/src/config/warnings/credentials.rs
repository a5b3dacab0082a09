//! Credentials that are of no use, not kept secret, or lent to everybody.

use crate::{
    access::auth::Mechanism,
    config::{
        Bootstrap, ClientAuth, ClusterConfig, Config, Endpoint, JwksSource, Login, ProbeKind, SecretSource,
        StateConfig, TokenSource, VirtualClusterConfig,
    },
};
use std::net::IpAddr;

pub(super) fn warnings(config: &Config) -> impl Iterator<Item = String> {
    let unused = config.clusters.iter().filter_map(|cluster| unused_credentials(cluster, config));
    let secrets =
        |cluster| written_secrets(cluster).chain(clear_secrets(cluster)).chain(clear_login(cluster));
    let of_clients =
        |v| [lent_rights(v, config), clear_logins(v), foreign_tokens(v), open_keys(v)].into_iter().flatten();
    let clients = config.virtual_clusters.iter().flat_map(of_clients);
    let state = state_secrets(&config.state).into_iter().flatten();
    let stores =
        config.tls_passwords().into_iter().filter(|(_, secret)| matches!(secret, SecretSource::Text(_)));
    let stores = stores.map(|(key, _)| {
        format!("{key}: the secret stands in this file; write {{ env: NAME }} or {{ file: PATH }}")
    });
    unused.chain(state).chain(config.clusters.iter().flat_map(secrets)).chain(clients).chain(stores)
}

impl Config {
    /// The passwords of all keys and stores, each with the key that names it.
    pub fn tls_passwords(&self) -> Vec<(String, &SecretSource)> {
        let (mut clients, mut listeners) = (Vec::new(), vec![("admin".to_owned(), &self.admin.tls)]);
        if let StateConfig::Etcd(etcd) = &self.state {
            clients.extend(etcd.endpoints.first().map(|first| ("state.etcd.tls".to_owned(), &first.tls)));
        }
        for ClusterConfig { name, access, health, .. } in &self.clusters {
            clients.extend(access.tls.iter().map(|tls| (format!("clusters.{name}.tls"), tls)));
            if let ProbeKind::Http { tls: Some(tls), .. } = &health.probe {
                clients.push((format!("clusters.{name}.health.probe.http.tls"), tls));
            }
            let others =
                access.credentials.iter().map(|(user, sasl)| (format!("credentials.User:{user}"), sasl));
            for (key, sasl) in access.sasl.iter().map(|sasl| ("sasl".to_owned(), sasl)).chain(others) {
                if let Login::Token { source: TokenSource::Endpoint(provider), .. } = &sasl.login {
                    clients
                        .push((format!("clusters.{name}.{key}.token_endpoint.tls"), &provider.endpoint.tls));
                }
            }
        }
        for VirtualClusterConfig { name, security, .. } in &self.virtual_clusters {
            listeners.push((format!("virtual_clusters.{name}"), &security.tls));
            let keys = security.sasl.as_ref().and_then(|sasl| Some(&sasl.oauthbearer.as_ref()?.jwks));
            if let Some(JwksSource::Url(endpoint)) = keys {
                clients.push((format!("virtual_clusters.{name}.sasl.oauthbearer.tls"), &endpoint.tls));
            }
        }
        let clients = clients.into_iter().map(|(above, tls)| (above, "ca_password", &tls.passwords));
        let listeners = listeners.into_iter().filter_map(|(above, tls)| {
            Some((format!("{above}.tls"), "client_ca_password", &tls.as_ref()?.passwords))
        });
        let all = clients.chain(listeners).flat_map(|(above, trusted, passwords)| {
            [
                (format!("{above}.key_password"), &passwords.key),
                (format!("{above}.{trusted}"), &passwords.trusted),
            ]
        });
        all.filter_map(|(key, password)| Some((key, password.as_ref()?))).collect()
    }
}

/// The password for etcd, where others may read it.
fn state_secrets(state: &StateConfig) -> [Option<String>; 2] {
    let StateConfig::Etcd(etcd) = state else { return [None, None] };
    let Some((_, password)) = &etcd.login else { return [None, None] };
    let written = matches!(password, SecretSource::Text(_)).then(|| {
        "state.etcd.password: the secret stands in this file; write { env: NAME } or { file: PATH }".into()
    });
    let is_open = |endpoint: &Endpoint| !endpoint.url.https && !is_local(&endpoint.url.address.host);
    let open = etcd.endpoints.iter().find(|endpoint| is_open(endpoint)).map(|endpoint| {
        format!("state.etcd: the password is sent to {} in clear text; write https://", endpoint.url)
    });
    [written, open]
}

/// Whether a client of this mechanism sends its secret as it is.
fn sends_secret(mechanism: Mechanism) -> bool {
    matches!(mechanism, Mechanism::Plain | Mechanism::OAuthBearer)
}

fn is_local(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Clients that send their secrets over a network without TLS.
fn clear_logins(v: &VirtualClusterConfig) -> Option<String> {
    let sasl = v.security.sasl.as_ref().filter(|_| v.security.tls.is_none() && !v.bind.is_loopback())?;
    let clear: Vec<&str> =
        sasl.mechanisms.iter().filter(|m| sends_secret(**m)).map(|mechanism| mechanism.name()).collect();
    (!clear.is_empty()).then(|| {
        format!(
            "virtual_clusters.{}.sasl: clients send what {} needs in clear text; add `tls`, or offer SCRAM-SHA-512 alone",
            v.name,
            clear.join(" and ")
        )
    })
}

/// The warning for a cluster to which Pointsman sends its secrets without TLS.
fn clear_login(cluster: &ClusterConfig) -> Option<String> {
    let mechanism = cluster.access.sasl.as_ref().filter(|_| cluster.access.tls.is_none())?.mechanism;
    let local =
        matches!(&cluster.bootstrap, Bootstrap::Static(servers) if servers.iter().all(|s| is_local(&s.host)));
    (sends_secret(mechanism) && !local).then(|| {
        format!("clusters.{}.sasl: {mechanism} sends its secret in clear text; add `tls`", cluster.name)
    })
}

/// Whoever can change the keys on their way can make tokens.
fn open_keys(v: &VirtualClusterConfig) -> Option<String> {
    let JwksSource::Url(endpoint) = &v.security.sasl.as_ref()?.oauthbearer.as_ref()?.jwks else {
        return None;
    };
    let url = &endpoint.url;
    (!url.https && !is_local(&url.address.host)).then(|| {
        format!(
            "virtual_clusters.{}.sasl.oauthbearer.jwks_url: whoever can change the answer of {url} on its way can log in as anybody; \
             write https://",
            v.name
        )
    })
}

/// Clients that need not say who they are may do whatever Pointsman's user may.
fn lent_rights(v: &VirtualClusterConfig, config: &Config) -> Option<String> {
    let by_certificate = v.security.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    let by_rules = v.security.authorization.rules().is_some();
    if v.mode.passthrough().is_some() || v.security.sasl.is_some() || by_certificate || by_rules {
        return None;
    }
    let has_user = |c: &&ClusterConfig| v.uses(&c.name) && c.access.sasl.is_some();
    let clusters: Vec<&str> = config.clusters.iter().filter(has_user).map(|c| &*c.name).collect();
    (!clusters.is_empty()).then(|| {
        format!(
            "virtual_clusters.{}: clients need no login, and have the rights of Pointsman's user on {}; add `sasl` to let them log in",
            v.name,
            clusters.join(" and ")
        )
    })
}

/// The keys are an issuer's, and not those of one service.
fn foreign_tokens(v: &VirtualClusterConfig) -> Option<String> {
    let tokens = &v.security.sasl.as_ref()?.oauthbearer.as_ref()?.tokens;
    tokens.audiences.is_empty().then(|| {
        format!(
            "virtual_clusters.{}.sasl.oauthbearer: every token that is signed with these keys lets in, also one for another service; \
             write expected_audience",
            v.name
        )
    })
}

/// Whoever may read the file knows them.
fn written_secrets(cluster: &ClusterConfig) -> impl Iterator<Item = String> {
    let secrets = cluster.access.secrets().into_iter();
    secrets.filter(|(_, secret)| matches!(secret, SecretSource::Text(_))).map(|(key, _)| {
        format!(
            "clusters.{}.{key}: the secret stands in this file; write {{ env: NAME }} or {{ file: PATH }}",
            cluster.name
        )
    })
}

/// Nobody is known to be a principal where clients do not say who they are.
fn unused_credentials(cluster: &ClusterConfig, config: &Config) -> Option<String> {
    let leads_here = |v: &&VirtualClusterConfig| v.uses(&cluster.name);
    let has_certificates =
        |v: &VirtualClusterConfig| v.security.tls.as_ref().is_some_and(|tls| tls.principal.is_some());
    let has_logins = |v: &VirtualClusterConfig| v.security.sasl.as_ref().is_some_and(|sasl| !sasl.forward);
    let authenticates = |v: &VirtualClusterConfig| has_logins(v) || has_certificates(v);
    let used = config.virtual_clusters.iter().filter(leads_here).any(authenticates);
    (!used && !cluster.access.credentials.is_empty()).then(|| {
        format!(
            "clusters.{}.credentials: nobody uses them, because no virtual cluster that leads there has `sasl` or clients' certificates; \
             remove them, or let clients log in",
            cluster.name
        )
    })
}

/// Identity providers that are sent a secret without TLS, over a network.
fn clear_secrets(cluster: &ClusterConfig) -> impl Iterator<Item = String> {
    let logins = cluster.access.sasl.iter().chain(cluster.access.credentials.values());
    let urls = logins.filter_map(|login| match &login.login {
        Login::Token { source: TokenSource::Endpoint(provider), .. } => Some(&provider.endpoint.url),
        _ => None,
    });
    urls.filter(|url| !url.https && !is_local(&url.address.host)).map(|url| {
        format!("clusters.{}: the client secret is sent to {url} in clear text; write https://", cluster.name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    const USER: &str = "tls: {}, sasl: { mechanism: PLAIN, username: x, password: { file: p } }";
    const LOGIN: &str = "authorization: allow_everything, sasl: { mechanisms: [PLAIN], users_file: u }";

    fn of(cluster: &str, main: &str) -> Vec<String> {
        let text = format!(
            "clusters: {{ a: {{ bootstrap_servers: [k:1], {cluster} }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a], {main} }} }}\n"
        );
        let config =
            Config::parse(&text, "pointsman.yaml", Path::new("/etc")).unwrap_or_else(|e| panic!("{e}"));
        warnings(&config).collect()
    }

    #[test]
    fn clients_without_a_login_who_get_the_rights_of_a_user_are_warned_of() {
        let lent = of(USER, "slots: 1");
        let expected =
            "virtual_clusters.main: clients need no login, and have the rights of Pointsman's user on a;";
        assert!(lent.len() == 1 && lent[0].starts_with(expected), "{lent:?}");
        let certificates = "authorization: allow_everything, \
                            tls: { cert_file: s.pem, key_file: s.key, client_ca_file: c.pem }";
        for fine in [LOGIN, certificates, "mode: passthrough"] {
            assert_eq!(of(USER, fine), Vec::<String>::new(), "{fine}");
        }
        assert_eq!(of("tls: {}", "slots: 1"), Vec::<String>::new());
    }

    #[test]
    fn secrets_in_the_file_are_warned_of_and_not_shown() {
        let own = "tls: {}, sasl: { mechanism: PLAIN, username: x, password: hunter2 }";
        let written =
            of(&format!("{own}, credentials: {{ 'User:b': {{ username: b, password: hunter2 }} }}"), LOGIN);
        let keys = ["clusters.a.sasl.password: ", "clusters.a.credentials.User:b.password: "];
        assert!(written.iter().zip(keys).all(|(warning, key)| warning.starts_with(key)), "{written:?}");
        assert!(written.len() == 2 && !written.concat().contains("hunter2"), "{written:?}");
    }

    #[test]
    fn what_everybody_on_the_way_can_read_or_change_is_warned_of() {
        let login = |mechanism: &str| {
            format!("sasl: {{ mechanism: {mechanism}, username: x, password: {{ file: p }} }}")
        };
        let warned = of(&login("PLAIN"), LOGIN);
        assert_eq!(warned, ["clusters.a.sasl: PLAIN sends its secret in clear text; add `tls`"]);
        assert_eq!(of(&login("SCRAM-SHA-512"), LOGIN), Vec::<String>::new());

        let clients = |listen: &str, more: &str| {
            let text = format!(
                "clusters: {{ a: {{ bootstrap_servers: [k:1] }} }}\n\
                 virtual_clusters: {{ main: {{ listen: {listen}, chain: [a], {LOGIN}{more} }} }}\n"
            );
            let config = Config::parse(&text, "pointsman.yaml", Path::new("/etc")).expect("valid");
            warnings(&config).collect::<Vec<_>>()
        };
        let warned = clients("10.0.0.1:9092", "");
        assert!(
            warned.len() == 1 && warned[0].starts_with("virtual_clusters.main.sasl: clients send what PLAIN")
        );
        assert_eq!(clients("127.0.0.1:9092", ""), Vec::<String>::new());
        assert_eq!(clients("10.0.0.1:9092", ", tls: { cert_file: c, key_file: k }"), Vec::<String>::new());

        let keys = |url: &str| {
            let rules = format!("{{ jwks_url: '{url}', expected_audience: kafka }}");
            let sasl = format!("sasl: {{ mechanisms: [OAUTHBEARER], oauthbearer: {rules} }}");
            of("tls: {}", &format!("authorization: allow_everything, {sasl}"))
        };
        assert!(keys("http://id.example.com/keys")[0].contains("can log in as anybody; write https://"));
        for fine in ["https://id.example.com/keys", "http://127.0.0.1:8080/keys"] {
            assert_eq!(keys(fine), Vec::<String>::new(), "{fine}");
        }
    }

    #[test]
    fn keys_whose_tokens_may_be_for_anybody_are_warned_of() {
        let tokens = |rules: &str| {
            let sasl =
                format!("sasl: {{ mechanisms: [OAUTHBEARER], oauthbearer: {{ jwks_file: j{rules} }} }}");
            of("tls: {}", &format!("authorization: allow_everything, {sasl}"))
        };
        for open in ["", ", expected_issuer: i"] {
            assert!(tokens(open)[0].starts_with("virtual_clusters.main.sasl.oauthbearer: every token"));
        }
        assert_eq!(tokens(", expected_audience: kafka"), Vec::<String>::new());
    }

    #[test]
    fn passwords_of_stores_in_the_file_are_warned_of() {
        let written = of(
            "tls: { ca_file: t, ca_password: hunter2 }",
            "tls: { cert_file: k, key_file: k, key_password: hunter2 }",
        );
        let keys: Vec<_> = written.iter().filter_map(|warning| warning.split(':').next()).collect();
        assert_eq!(keys, ["clusters.a.tls.ca_password", "virtual_clusters.main.tls.key_password"]);
        assert_eq!(of("tls: { ca_file: t, ca_password: { file: p } }", LOGIN), Vec::<String>::new());
    }
}
