//! What changes when applications reach a cluster as Pointsman's one user: they share its quotas, and need a login at Pointsman.
//!
//! `init` and readiness both use these rules.

use super::clusters::{EVERYBODY, LocalPrincipals};
use crate::kafka::admin::access::Quota;
use pointsman_core::{
    access::acl::{ANONYMOUS, Entry, Permission, USER},
    config::{Address, ClusterAccess, ClusterConfig, ClusterSasl, Security, split_cluster_name},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// A quota from this value on only lifts a default.
pub const UNLIMITED: f64 = 1e12;
/// Kafka looks up each of them by itself.
const KEYS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
/// Characters of a client id in a message.
const SHOWN: usize = 60;

/// One part of a quota's entity.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Part<'a> {
    Absent,
    Default,
    Named(&'a str),
}

/// The value of one key for one entity.
#[derive(Debug, Clone, Copy)]
struct Level<'a> {
    user: Part<'a>,
    client: Part<'a>,
    value: f64,
}

/// Describes the quotas that applications share on a cluster, with the command that lifts them. `broker`: for that command.
pub fn shared_quotas(cluster: &ClusterConfig, quotas: &[Quota], broker: &Address) -> Option<String> {
    let principal = cluster.access.own_principal();
    let user = principal.as_deref().and_then(|principal| Some(principal.split_once(':')?.1));
    let shared = Vec::from_iter(KEYS.into_iter().filter_map(|key| Some((key, shared(quotas, user, key)?))));
    if shared.is_empty() {
        return None;
    }
    let figures = Vec::from_iter(shared.iter().map(|(key, level)| level.describe(key))).join(", ");
    let name = split_cluster_name(&cluster.name).0;
    let Some(user) = user else {
        return Some(format!(
            "applications may share quotas on each broker of {name}: {figures}; to find out, write what the brokers call \
             Pointsman into clusters.{name}.principal, such as User:CN=pointsman"
        ));
    };
    let has_login = cluster.access.sasl.is_some() || cluster.access.tls.is_some();
    let login = if has_login { " --command-config admin.properties" } else { "" };
    let mut changes = BTreeMap::<_, Vec<String>>::new();
    for (key, level) in &shared {
        // Only this level comes before the quota of the user.
        let entity = if level.user == Part::Named(user) && level.client == Part::Default {
            " --client-defaults"
        } else {
            ""
        };
        changes.entry(entity).or_default().push(format!("{key}={UNLIMITED}"));
    }
    let [broker, word] = [&broker.to_string(), user].map(shell_word);
    let commands = changes.iter().map(|(entity, values)| {
        let values = values.join(",");
        format!("kafka-configs.sh --bootstrap-server {broker}{login} --alter --user {word}{entity} --add-config {values}")
    });
    Some(format!(
        "applications share the quotas of user {user} on each broker of {name}: {figures}; to lift them, run: {}",
        Vec::from_iter(commands).join(" && ")
    ))
}

/// The quota that applications share because they have one user. `user`: `None` if its name is unknown.
///
/// Kafka's `DefaultQuotaCallback` takes the first level that has the key. The user comes before the default user, and within each a
/// client id comes before the default client id, and that before none. A level with a client id has a budget for each id.
/// Levels without a user come last, and are left out: applications share those whatever their users are.
/// So is the level of this user with one client id, which somebody has set for just that application.
fn shared<'a>(quotas: &'a [Quota], user: Option<&'a str>, key: &str) -> Option<Level<'a>> {
    let levels = Vec::from_iter(quotas.iter().filter_map(|quota| Level::new(quota, key)));
    let find =
        |user, client| levels.iter().copied().find(|level| (level.user, level.client) == (user, client));
    let own = |client| find(Part::Named(user?), client);
    if let Some(level) = own(Part::Default).or_else(|| own(Part::Absent)) {
        return Some(level).filter(Level::is_limited);
    }
    let for_all = find(Part::Default, Part::Default).or_else(|| find(Part::Default, Part::Absent));
    let for_one_id = levels.iter().copied().filter(|level| {
        matches!((level.user, level.client), (Part::Default, Part::Named(_))) && own(level.client).is_none()
    });
    let lowest = for_one_id.min_by(|a, b| a.value.total_cmp(&b.value));
    for_all.into_iter().chain(lowest).find(Level::is_limited)
}

impl<'a> Level<'a> {
    fn new(quota: &'a Quota, key: &str) -> Option<Self> {
        let part = |kind: &str| match quota.entity.get(kind) {
            None => Part::Absent,
            Some(None) => Part::Default,
            Some(Some(name)) => Part::Named(name),
        };
        Some(Self { user: part("user"), client: part("client-id"), value: *quota.values.get(key)? })
    }

    fn is_limited(&self) -> bool {
        self.value < UNLIMITED
    }

    /// `producer_byte_rate=200000 for all together (the default for users)`.
    fn describe(&self, key: &str) -> String {
        let sharers = match self.client {
            Part::Absent => "for all together".into(),
            Part::Default => "for all with the same client id".into(),
            Part::Named(id) => {
                format!("for all with the client id {}", String::from_iter(id.escape_debug().take(SHOWN)))
            }
        };
        let source = if self.user == Part::Default { " (the default for users)" } else { "" };
        format!("{key}={} {sharers}{source}", self.value)
    }
}

fn shell_word(text: &str) -> String {
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "._-:=,@/".contains(c)) {
        return text.into();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The users file, if clients can get a principal in no other way.
pub fn only_users_file(security: &Security) -> Option<&Path> {
    let sasl = security.sasl.as_ref().filter(|sasl| !sasl.forward && sasl.oauthbearer.is_none())?;
    let has_certificates = security.tls.as_ref().is_some_and(|tls| tls.principal.is_some());
    sasl.users_file.as_deref().filter(|_| !has_certificates)
}

/// The names of the users whom these ACLs allow something, apart from brokers, `local_principals`, and Pointsman's logins on the chain.
pub fn users_with_acls(acls: &BTreeSet<Entry>, chain: &[&ClusterAccess]) -> BTreeSet<String> {
    let LocalPrincipals(mut others) = LocalPrincipals::configured(chain).with_brokers(acls);
    others.extend(
        chain.iter().flat_map(|cluster| cluster.credentials.values()).filter_map(ClusterSasl::principal),
    );
    others.extend([EVERYBODY.into(), format!("{USER}{ANONYMOUS}")]);
    acls.iter()
        .filter(|entry| entry.permission == Permission::Allow && !others.contains(&entry.principal))
        .filter_map(|entry| Some(entry.principal.strip_prefix(USER)?.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::config::{Config, acls};

    const LOGIN: &str = "sasl: { mechanism: PLAIN, username: p, password: x }";

    fn cluster(keys: &str) -> ClusterConfig {
        let text = format!(
            "clusters: {{ a: {{ bootstrap_servers: [k:1], {keys} }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a] }} }}\n"
        );
        Config::parse(&text, "pointsman.yaml", Path::new("")).unwrap().clusters.remove(0)
    }

    /// Each as `USER/CLIENT=VALUE`, where `*` is the default, and an empty part is absent.
    fn quotas(key: &str, text: &str) -> Vec<Quota> {
        let quota = |text: &str| {
            let (entity, value) = text.split_once('=').unwrap();
            let parts =
                ["user", "client-id"].into_iter().zip(entity.split('/')).filter(|(_, name)| !name.is_empty());
            Quota {
                entity: parts.map(|(kind, name)| (kind.into(), (name != "*").then(|| name.into()))).collect(),
                values: [(key.into(), value.parse().unwrap())].into(),
            }
        };
        text.split(' ').map(quota).collect()
    }

    fn warning(keys: &str, quotas: &[Quota]) -> Option<String> {
        shared_quotas(&cluster(keys), quotas, &Address { host: "k".into(), port: 1 })
    }

    #[test]
    fn the_level_that_kafka_takes_first_is_shared() {
        for (levels, expected) in [
            ("/*=8 /c=7 alice/=9 p/c=1", None),
            ("/*=8 */=6", Some("6 for all together (the default for users)")),
            ("*/=6 */*=5", Some("5 for all with the same client id (the default for users)")),
            ("*/c=4 */d=3 p/d=1", Some("4 for all with the client id c (the default for users)")),
            ("*/=6 */*=1e12", None),
            ("*/=6 */*=5 */c=4 p/=3", Some("3 for all together")),
            ("*/=6 */*=5 */c=4 p/=1e12", None),
            ("p/=1e12 p/*=2", Some("2 for all with the same client id")),
            ("p/=3 p/*=1e12", None),
        ] {
            let all = quotas("k", levels);

            let found = shared(&all, Some("p"), "k").map(|level| level.describe("k"));

            assert_eq!(found, expected.map(|text| format!("k={text}")), "{levels}");
        }
    }

    #[test]
    fn each_key_has_its_own_level_and_is_lifted_there() {
        let levels = ["*/=200000", "*/=5 p/=1e12", "p/*=50", "p/=0.5"];
        let all = Vec::from_iter(KEYS.into_iter().zip(levels).flat_map(|(key, text)| quotas(key, text)));

        let text = warning(&format!("{LOGIN}, principal: 'User:p'"), &all).unwrap();

        let alter =
            "kafka-configs.sh --bootstrap-server k:1 --command-config admin.properties --alter --user p";
        let expected = format!(
            "applications share the quotas of user p on each broker of a: producer_byte_rate=200000 for all together (the default for \
             users), request_percentage=50 for all with the same client id, controller_mutation_rate=0.5 for all together; to lift them, \
             run: {alter} --add-config producer_byte_rate=1000000000000,controller_mutation_rate=1000000000000 && \
             {alter} --client-defaults --add-config request_percentage=1000000000000"
        );
        assert_eq!(text, expected);
    }

    #[test]
    fn the_name_of_a_certificate_is_asked_for_and_then_quoted() {
        let (tls, all) = ("tls: { cert_file: a.pem, key_file: a.key }", quotas(KEYS[0], "*/=1"));

        let [unknown, known] = ["", ", principal: \"User:CN=it's me\""]
            .map(|more| warning(&format!("{tls}{more}"), &all).unwrap());

        assert!(unknown.contains("clusters.a.principal") && !unknown.contains("kafka-configs"), "{unknown}");
        assert!(known.contains(r"--user 'CN=it'\''s me' --add-config"), "{known}");
    }

    #[test]
    fn only_users_of_applications_need_a_login() {
        let text = "- { allow: [User:alice, User:p, User:monitor, User:b, 'User:*', User:broker], operations: READ, topic: t }\n\
                    - { allow: User:broker, operations: CLUSTER_ACTION, cluster: kafka-cluster }\n\
                    - { deny: User:eve, operations: READ, topic: t }\n";
        let all = BTreeSet::from_iter(acls::parse(text, "acls.yaml").unwrap());
        let cluster = cluster(&format!(
            "{LOGIN}, local_principals: [User:monitor], credentials: {{ 'User:billing': {{ username: b, password: x }} }}"
        ));

        assert_eq!(Vec::from_iter(users_with_acls(&all, &[&cluster.access])), ["alice"]);
    }
}
