//! What `tls`, `sasl` and `authorization` mean, and what is refused.

use crate::{
    access::auth::{
        Mechanism,
        principal::{CertificateName, PrincipalRules},
    },
    config::{
        Authorization, AwsMskIam, ClientAuth, ClientTls, ClusterSasl, Config, JwksSource, Login,
        SecretSource, ServerNameRule, TokenSource,
    },
};
use std::{path::Path, time::Duration};

fn parse(cluster: &str, virtual_cluster: &str) -> Result<Config, Vec<String>> {
    let text = format!(
        "clusters:\n  p: {{ bootstrap_servers: [k:9093], {cluster} }}\n\
         virtual_clusters:\n  main: {{ listen: 127.0.0.1:9092, chain: [p], {virtual_cluster} }}\n"
    );
    let lines = |errors: crate::config::ConfigErrors| {
        errors
            .to_string()
            .lines()
            .map(|line| line.rsplit_once("yaml:").map_or(line, |(_, rest)| rest).to_owned())
            .collect()
    };
    let environment = |name: &str| (name == "PASSWORD").then(|| "[hunter2".to_owned());
    Config::parse_with(&text, "pointsman.yaml", Path::new("/etc/pointsman"), &environment).map_err(lines)
}

#[test]
fn a_cluster_says_how_to_get_in() {
    let access = |text: &str| parse(text, "").expect("valid").clusters.remove(0).access;
    assert_eq!(access("tls: {}").tls, Some(ClientTls::default()));
    let both = access(
        "tls: { ca_file: ca.pem, server_name: none }, \
         sasl: { mechanism: SCRAM-SHA-512, username: pointsman, password: { env: PASSWORD } }",
    );
    let tls = both.tls.expect("TLS");
    assert_eq!((tls.ca_file, tls.server_name), (Some("/etc/pointsman/ca.pem".into()), ServerNameRule::Any));
    let password = SecretSource::Env("PASSWORD".into());
    let login = Login::Password { username: "pointsman".into(), password };
    assert_eq!(both.sasl, Some(ClusterSasl { mechanism: Mechanism::ScramSha512, login }));
    let token =
        access("sasl: { mechanism: OAUTHBEARER, token: { exec: [token, --now] } }").sasl.expect("SASL");
    let exec = SecretSource::Exec(vec!["token".into(), "--now".into()]);
    assert_eq!(token.login, Login::Token { source: TokenSource::Secret(exec), extensions: Vec::new() });
}

#[test]
fn tokens_come_from_a_provider_or_are_made_for_aws() {
    let login = |text: &str| {
        let text = format!("sasl: {{ mechanism: OAUTHBEARER, {text} }}");
        parse(&text, "").expect("valid").clusters.remove(0).access.sasl.expect("SASL").login
    };
    let Login::Token { source: TokenSource::Endpoint(provider), extensions } = login(
        "token_endpoint: { url: \"https://id.example.com/token\", client_id: pointsman, scope: kafka, \
                           client_secret: { file: id.secret }, tls: { ca_file: id.pem } }, \
         extensions: { logicalCluster: lkc-1 }",
    ) else {
        panic!("a provider")
    };
    assert_eq!(provider.endpoint.url.to_string(), "https://id.example.com/token");
    assert_eq!(provider.endpoint.tls.ca_file, Some("/etc/pointsman/id.pem".into()));
    assert_eq!((&*provider.client_id, provider.scope.as_deref()), ("pointsman", Some("kafka")));
    assert_eq!(provider.client_secret, SecretSource::File("/etc/pointsman/id.secret".into()));
    assert_eq!(extensions, [("logicalCluster".to_owned(), "lkc-1".to_owned())]);
    let aws = AwsMskIam { region: "eu-west-1".into(), credentials: None, profile: "default".into() };
    let expected = Login::Token { source: TokenSource::AwsMskIam(aws), extensions: Vec::new() };
    assert_eq!(login("aws_msk_iam: { region: eu-west-1 }"), expected);
}

#[test]
fn a_secret_that_is_sent_in_clear_is_warned_of() {
    let provider = |url: &str| {
        format!(
            "sasl: {{ mechanism: OAUTHBEARER, token_endpoint: {{ url: \"{url}\", client_id: a, client_secret: b }} }}"
        )
    };
    let warnings = |url: &str| parse(&provider(url), "").expect("valid").warnings();
    let clear = warnings("http://id.example.com/token");
    assert!(clear.iter().any(|warning| warning.contains("write https://")), "{clear:?}");
    assert_eq!(warnings("https://id.example.com/token"), warnings("http://127.0.0.1/token"));
}

#[test]
fn principals_have_credentials_of_their_own() {
    let text = "sasl: { mechanism: PLAIN, username: pointsman, password: { env: PASSWORD } }, \
                credentials: { \"User:billing\": { username: b, password: { file: b.secret } }, \
                               \"User:a b\": { mechanism: OAUTHBEARER, token: { file: t } } }";
    let config = parse(text, "").expect("valid");
    assert!(config.warnings()[0].contains("nobody uses them"), "{:?}", config.warnings());
    let credentials = &config.clusters[0].access.credentials;
    let password = SecretSource::File("/etc/pointsman/b.secret".into());
    let login = Login::Password { username: "b".into(), password };
    assert_eq!(credentials["billing"], ClusterSasl { mechanism: Mechanism::Plain, login });
    assert_eq!(credentials["a b"].mechanism, Mechanism::OAuthBearer);
}

#[test]
fn a_virtual_cluster_says_who_gets_in() {
    let security = |text: &str| parse("", text).expect("valid").virtual_clusters.remove(0).security;
    let tls = security("tls: { cert_file: s.pem, key_file: s.key }").tls.expect("TLS");
    assert_eq!((tls.client_auth, tls.client_ca_file), (ClientAuth::None, None));
    let all = security(
        "tls: { cert_file: s.pem, key_file: s.key, client_ca_file: c.pem }, \
         sasl: { mechanisms: [SCRAM-SHA-256, OAUTHBEARER], users_file: u, max_reauth: 1h, \
                 oauthbearer: { jwks_file: j, expected_audience: [kafka], expected_issuer: i, clock_skew: 5s } }, \
         authorization: allow_everything",
    );
    assert_eq!(all.tls.expect("TLS").client_auth, ClientAuth::Required);
    assert_eq!(all.authorization, Authorization::Everything);
    let sasl = all.sasl.expect("SASL");
    assert_eq!(sasl.mechanisms, [Mechanism::ScramSha256, Mechanism::OAuthBearer]);
    assert_eq!(sasl.max_reauth, Some(Duration::from_secs(3600)));
    let tokens = sasl.oauthbearer.expect("rules");
    assert_eq!(tokens.jwks, JwksSource::File("/etc/pointsman/j".into()));
    assert_eq!(
        (tokens.tokens.audiences, tokens.tokens.skew),
        (vec!["kafka".to_owned()], Duration::from_secs(5))
    );
}

#[test]
fn a_cluster_can_judge_logins() {
    let sasl =
        |text: &str| parse("", text).expect("valid").virtual_clusters.remove(0).security.sasl.expect("SASL");
    let both = sasl("sasl: forward");
    assert!(both.forward && both.mechanisms == [Mechanism::Plain, Mechanism::OAuthBearer]);
    assert_eq!(sasl("sasl: { forward: true, mechanisms: [PLAIN] }").mechanisms, [Mechanism::Plain]);
}

#[test]
fn each_fault_has_its_remedy_and_shows_no_secret() {
    let cases = [
        (
            "sasl: { mechanism: PLAIN, username: x, password: { exec: [a], file: hunter2 } }",
            "",
            "expected one source",
        ),
        (
            "sasl: { mechanism: PLAIN, username: x, password: { env: A } }",
            "",
            "found the value of A, which is not set",
        ),
        ("sasl: { mechanism: GSSAPI }", "", "SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER"),
        (
            "sasl: { mechanism: OAUTHBEARER, token: hunter2, aws_msk_iam: { region: a } }",
            "",
            "another source of tokens",
        ),
        ("sasl: { mechanism: OAUTHBEARER, aws_msk_iam: { region: \"a.b/\" } }", "", "a region of AWS"),
        (
            "sasl: { mechanism: OAUTHBEARER, token_endpoint: { url: \"https://x:hunter2@a/\", client_id: a, client_secret: b } }",
            "",
            "a URL of HTTP, without a user in it",
        ),
        (
            "sasl: { mechanism: OAUTHBEARER, token: hunter2, extensions: { auth: x } }",
            "",
            "a name of letters",
        ),
        ("", "sasl: { forward: true, mechanisms: [SCRAM-SHA-512] }", "with SCRAM or GSSAPI is not possible"),
        ("", "sasl: { forward: true, mechanisms: [GSSAPI] }", "with SCRAM or GSSAPI is not possible"),
        ("", "sasl: { forward: true, users_file: u }", "cannot be combined with `forward`"),
        (
            "",
            "sasl: { mechanisms: [PLAIN], users_file: u, user_admins: [admin] }, authorization: allow_everything",
            "with its type",
        ),
        (
            "",
            "sasl: { mechanisms: [PLAIN], users_file: u, user_admins: [\"User:x\"] }, authorization: { acls_file: a }",
            "ACLs decide who manages users",
        ),
        ("sasl: { mechanism: OAUTHBEARER, password: hunter2 }", "", "cannot be combined with OAUTHBEARER"),
        ("sasl: { mechanism: PLAIN, username: x, password: [hunter2] }", "", "expected a secret"),
        ("credentials: { \"User:x\": { username: x, password: hunter2 } }", "", "need `sasl` beside them"),
        (
            "sasl: { mechanism: PLAIN, username: x, password: hunter2 }, credentials: { x: { username: x, password: hunter2 } }",
            "",
            "write e.g. \"User:billing\"",
        ),
        ("tls: { key_password: { file: p } }", "", "this key needs `key_file`"),
        ("tls: { ca_file: a, ca_password: { exec: [p] } }", "", "cannot come from a program"),
        ("", "tls: { cert_file: a, key_file: a, client_ca_password: p }", "this key needs `client_ca_file`"),
        ("tls: { cert_file: a }", "", "`cert_file` and `key_file` go together"),
        ("", "tls: { key_file: a }", "cert_file: this key is required"),
        (
            "",
            "tls: { cert_file: a, key_file: b, client_auth: required }, authorization: allow_everything",
            "client_ca_file",
        ),
        ("", "sasl: { mechanisms: [PLAIN], users_file: u }", "authorization: this key is required"),
        ("", "sasl: { mechanisms: [PLAIN] }, authorization: allow_everything", "pointsman users add"),
        ("", "mode: passthrough, sasl: { mechanisms: [PLAIN] }", "clients speak with the brokers"),
    ];
    for (cluster, virtual_cluster, expected) in cases {
        let faults = parse(cluster, virtual_cluster).expect_err(expected).join("\n");
        assert!(faults.contains(expected) && !faults.contains("hunter2"), "{expected}: {faults}");
    }
}

#[test]
fn a_certificate_says_who_a_client_is_unless_it_logs_in() {
    let of = |tls: &str, more: &str| {
        let tls =
            format!("tls: {{ cert_file: c, key_file: k, {tls} }}, authorization: allow_everything, {more}");
        parse("", &tls).map(|config| config.virtual_clusters[0].security.tls.clone().expect("TLS"))
    };
    let principal = |tls: &str, more: &str| of(tls, more).expect("valid").principal;
    let login = "sasl: { mechanisms: [PLAIN], users_file: u }";
    assert_eq!(principal("client_ca_file: ca", ""), Some(PrincipalRules::default()));
    assert_eq!(principal("client_ca_file: ca", login), None);
    assert_eq!(principal("client_ca_file: ca, client_auth: none", ""), None);
    let rules = "principal_from: uri, principal_mapping_rules: 'RULE:spiffe:\\/\\/[^\\/]+\\/(.*)/$1/L'";
    let uri = principal(&format!("client_ca_file: ca, {rules}"), "").expect("rules");
    assert_eq!(uri.from, CertificateName::Uri);
    assert_eq!(uri.mapping.apply("spiffe://example.com/Billing").as_deref(), Some("billing"));
    let faults = |tls: &str, more: &str| of(tls, more).expect_err("faults").join("\n");
    assert!(faults("crl_file: x", "").contains("tls.crl_file: clients are not asked for a certificate"));
    let both = faults("client_ca_file: ca, crl_file: x, principal_from: dns", login);
    assert!(both.contains("principal_from: with `sasl`") && !both.contains("crl_file"), "{both}");
    let wrong = faults("client_ca_file: ca, principal_mapping_rules: '^CN=(.*)$'", "");
    assert!(
        wrong.contains("principal_mapping_rules: expected `DEFAULT` or `RULE:pattern/replacement/`"),
        "{wrong}"
    );
}
