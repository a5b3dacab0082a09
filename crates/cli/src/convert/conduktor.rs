//! `pointsman convert conduktor`: from the clusters of a Conduktor Gateway to a configuration of Pointsman.
//!
//! Secrets become references to environment variables: none is written.

mod settings;

use super::{
    draft::{Block, Value, quoted},
    report::Report,
    wrapping::Setting,
};
pub(super) use settings::gateways;
use settings::{Cluster, Settings};

/// The gateway's default port.
const PORT: u16 = 6969;
/// The default port of its admin API.
const ADMIN: u16 = 8888;

/// Settings that are read below.
const USED: [&str; 15] = [
    "bootstrap.servers",
    "gateway.roles",
    "sasl.jaas.config",
    "sasl.mechanism",
    "security.protocol",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
    "ssl.enabled.protocols",
    "ssl.protocol",
];

/// Settings of the gateway that clients notice, by the start of their name, each with its counterpart.
const NOTICED: [(&str, &str); 9] = [
    ("ACL_", "set `authorization` of the virtual cluster"),
    ("ADMIN_API_USERS", "set `admin.users_file`"),
    ("ADVERTISED_SNI_", "set `listen: { sni, host, bootstrap }`"),
    ("LISTENER_", "set `listen`, `advertise`, `tls` and `sasl` of the virtual cluster"),
    ("OAUTH_", "set `sasl.oauthbearer` of the virtual cluster"),
    ("ROUTING_MECHANISM", "set `listen: { sni, host, bootstrap }`"),
    (
        "SECURITY_",
        "clients with TLS or a login cannot connect until `tls` and `sasl` of the virtual cluster are set",
    ),
    ("SSL_", "set `tls` of the virtual cluster"),
    ("SUPER_USERS", "set `authorization.super_users` of the virtual cluster"),
];

/// The configuration. `asked` is the name by which clients reach Pointsman, where the file does not say it.
pub(super) fn read(
    settings: &Settings,
    asked: &mut Option<&str>,
    report: &mut Report,
) -> Result<Block, String> {
    refuse_unknown_values(settings)?;
    report.missed.extend(settings.unread.iter().cloned());
    let is_failover = |cluster: &&Cluster| cluster.value("gateway.roles").contains("failover");
    let (failover, first): (Vec<&Cluster>, Vec<&Cluster>) = settings.clusters.iter().partition(is_failover);
    let (Some(main), others) = (first.first(), first.get(1..).unwrap_or_default()) else {
        return Err(
            "every cluster has the role `failover`: expected one without it, which serves first".into()
        );
    };
    for other in others {
        report.missed.push(format!(
            "cluster {}: clients are on {} and its failover clusters; topics that were mapped to another cluster are not there",
            other.name, main.name
        ));
    }
    let (mut clusters, mut chain) = (Block::default(), Vec::new());
    for cluster in [*main].into_iter().chain(failover) {
        clusters.put(&cluster.name, read_cluster(cluster, report)?);
        chain.push(quoted(&cluster.name));
    }
    let own = |name: &str| settings.own.iter().find(|setting| setting.key == name);
    let mut block = Block::default();
    let bind = own("GATEWAY_BIND_HOST").map_or("0.0.0.0", |setting| &setting.value);
    let first = own("GATEWAY_PORT_START").map_or(Ok(PORT), port)?;
    let count = own("GATEWAY_PORT_COUNT").map_or(Ok(1), port)?;
    let last = first.checked_add(count.saturating_sub(1)).ok_or("GATEWAY_PORT_COUNT: too many ports")?;
    let ports = if last > first { format!("{first}-{last}") } else { first.to_string() };
    block.put("listen", quoted(&format!("{bind}:{ports}")));
    let advertised = own("GATEWAY_ADVERTISED_HOST").map(|setting| setting.value.as_str());
    let advertise = advertised
        .filter(|host| !host.contains('$'))
        .or_else(|| asked.take())
        .ok_or("the file does not say by which name clients reach this machine: add --advertise NAME")?;
    block.put("advertise", quoted(advertise));
    block.put("chain", format!("[{}]", chain.join(", ")));
    let why = "As there, only a command switches. Without this line Pointsman does it by itself when a cluster loses quorum.";
    block.put_because("failover", "{ automatic: false, failback: manual }", why);
    note_gateway(settings, report);
    let admin = own("GATEWAY_HTTP_PORT").map_or(Ok(ADMIN), port)?;
    let mut made = Block::default();
    let why = "Scripts call /admin/pclusters/v1/pcluster/… here, which works as before. Other hosts can when there are users.";
    made.put_because("admin", Block::of("listen", format!("127.0.0.1:{admin}")), why);
    made.put("clusters", clusters);
    made.put("virtual_clusters", Block::of("main", block));
    Ok(made)
}

/// A variable from outside the file must not pass for "no TLS" or "no failover".
fn refuse_unknown_values(settings: &Settings) -> Result<(), String> {
    let keys = ["bootstrap.servers", "security.protocol", "gateway.roles"];
    let mut deciding =
        settings.clusters.iter().flat_map(|cluster| keys.iter().filter_map(|key| cluster.get(key)));
    deciding.find(|setting| setting.value.contains('$')).map_or(Ok(()), |Setting { key, line, .. }| {
        Err(format!("{key} (line {line}): its value comes from outside this file; write it there"))
    })
}

fn port(setting: &Setting) -> Result<u16, String> {
    let port = setting.value.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| format!("{} (line {}): expected a number from 1 to 65535", setting.key, setting.line))
}

fn read_cluster(cluster: &Cluster, report: &mut Report) -> Result<Block, String> {
    let servers = cluster
        .get("bootstrap.servers")
        .ok_or_else(|| format!("{} has no bootstrap.servers", cluster.name))?;
    let mut block = Block::default();
    let servers = servers.value.split(',').map(|server| server.trim().to_owned()).collect();
    block.put("bootstrap_servers", Value::List(servers));
    let protocol = cluster.value("security.protocol").to_ascii_uppercase();
    if protocol.ends_with("SSL") {
        let tls = read_tls(cluster, report);
        block.put("tls", if tls.is_empty() { Value::from("{}") } else { tls.into() });
    }
    if protocol.starts_with("SASL") {
        match read_login(cluster) {
            Ok((sasl, secret)) => {
                block.put("sasl", sasl);
                report.missed.extend(secret);
            }
            Err(why) => report.missed.push(format!("cluster {}: {why}; set its `sasl`", cluster.name)),
        }
    }
    for setting in cluster.settings.iter().filter(|setting| !USED.contains(&&*setting.key)) {
        let why = "Pointsman has its own limits and time-outs";
        report.left.push(format!("{} of {} (line {}): {why}", setting.key, cluster.name, setting.line));
    }
    Ok(block)
}

/// Stores in PEM and PKCS #12. Their passwords become variables.
fn read_tls(cluster: &Cluster, report: &mut Report) -> Block {
    let mut tls = Block::default();
    let stores = [
        ("truststore", &["ca_file"][..], "ca_password"),
        ("keystore", &["cert_file", "key_file"], "key_password"),
    ];
    for (store, files, password_key) in stores {
        let Some(location) = cluster.get(&format!("ssl.{store}.location")) else { continue };
        let kind = cluster.value(&format!("ssl.{store}.type")).to_ascii_uppercase();
        if !["PEM", "PKCS12"].contains(&&*kind)
            && ![".p12", ".pfx"].iter().any(|end| location.value.ends_with(end))
        {
            report.missed.push(format!(
                "ssl.{store}.location of {} (line {}): neither PEM nor PKCS #12: convert it with `keytool -importkeystore \
                 -deststoretype PKCS12`, and set `tls.{}`",
                cluster.name,
                location.line,
                files.join("` and `tls.")
            ));
            continue;
        }
        files.iter().for_each(|key| tls.put(key, quoted(&location.value)));
        let of_key = cluster.get("ssl.key.password").filter(|_| store == "keystore");
        if let Some(password) = cluster.get(&format!("ssl.{store}.password")).or(of_key) {
            let (reference, missed) =
                secret(cluster, &format!("{store} password"), &password.value, password.line);
            tls.put(password_key, reference);
            report.missed.extend(missed);
        }
    }
    let rule = cluster.settings.iter().find(|s| s.key == "ssl.endpoint.identification.algorithm");
    if rule.is_some_and(|rule| rule.value.trim().is_empty()) {
        tls.put("server_name", "none");
    }
    tls
}

/// `sasl`, and what is to be done about the password.
fn read_login(cluster: &Cluster) -> Result<(Block, Option<String>), String> {
    let mechanism = cluster.value("sasl.mechanism").to_ascii_uppercase();
    if !["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].contains(&&*mechanism) {
        return Err("its SASL mechanism cannot be carried over".into());
    }
    let config = cluster.get("sasl.jaas.config").ok_or("it has no sasl.jaas.config")?;
    let of = |key| {
        option(&config.value, key).ok_or(format!("sasl.jaas.config (line {}) has no {key}", config.line))
    };
    let (username, password) = (of("username")?, of("password")?);
    let mut sasl = Block::of("mechanism", mechanism);
    sasl.put(
        "username",
        variable(&username).map_or_else(|| quoted(&username), |name| format!("{{ env: {name} }}")),
    );
    let (reference, missed) = secret(cluster, "password", &password, config.line);
    sasl.put("password", reference);
    Ok((sasl, missed))
}

/// The reference that replaces a secret, and a note if its variable is new.
fn secret(cluster: &Cluster, what: &str, value: &str, line: usize) -> (String, Option<String>) {
    if let Some(name) = variable(value) {
        return (format!("{{ env: {name} }}"), None);
    }
    let name = format!("KAFKA {} {what}", cluster.name)
        .to_ascii_uppercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let missed = format!(
        "the {what} of {} (line {line}), which is not written here: set the environment variable {name} to it, or name a file",
        cluster.name
    );
    (format!("{{ env: {name} }}"), Some(missed))
}

/// The name in `${NAME}`.
fn variable(text: &str) -> Option<&str> {
    let name = text.strip_prefix("${")?.strip_suffix('}')?;
    (!name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')).then_some(name)
}

/// The value of an option of a login module: `… required username="me" password="secret";`.
fn option(config: &str, wanted: &str) -> Option<String> {
    let mut rest = config;
    loop {
        let (before, after) = rest.split_once('=')?;
        let key = before.trim_end().rsplit(char::is_whitespace).next().unwrap_or_default();
        let after = after.trim_start();
        let (value, tail) = match after.chars().next()? {
            quote @ ('"' | '\'') => quoted_value(&after[1..], quote)?,
            _ => {
                let end = after.find(|c: char| c.is_whitespace() || c == ';').unwrap_or(after.len());
                (after[..end].to_owned(), &after[end..])
            }
        };
        if key == wanted {
            return Some(value);
        }
        rest = tail;
    }
}

/// Text up to its closing quote, without backslashes, and what follows.
fn quoted_value(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut value, mut letters) = (String::new(), text.char_indices());
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' => value.push(letters.next()?.1),
            _ if letter == quote => return Some((value, &text[at + 1..])),
            _ => value.push(letter),
        }
    }
    None
}

fn note_gateway(settings: &Settings, report: &mut Report) {
    report.taken.push(
        "POST /admin/pclusters/v1/pcluster/{cluster}/switch?to={cluster}: the same path, on `admin.listen`"
            .into(),
    );
    report.missed.push(
        "how clients log in to the gateway: NOBODY IS REFUSED HERE until `tls` and `sasl` of the virtual \
         cluster are set"
            .into(),
    );
    report.missed.push(
        "interceptors and virtual clusters of the gateway: Pointsman never opens records, so nothing is encrypted, masked or validated"
            .into(),
    );
    let read = [
        "ADVERTISED_HOST",
        "BACKEND_KAFKA_SELECTOR",
        "BIND_HOST",
        "ENV_FILE",
        "HTTP_PORT",
        "PORT_COUNT",
        "PORT_START",
    ];
    for Setting { key, value, line } in &settings.own {
        let name = key.trim_start_matches("GATEWAY_");
        let is_off = ["", "false", "none", "plaintext", "port"].contains(&&*value.to_ascii_lowercase());
        match NOTICED.iter().find(|(start, _)| name.starts_with(start) && !is_off) {
            Some((_, remedy)) => report.missed.push(format!("{key} (line {line}): not converted: {remedy}")),
            None if read.contains(&name) => {}
            None => report.left.push(format!("{key} (line {line}): a setting of the gateway itself")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_a_login_module_are_read_as_java_does() {
        let config = r#"org.x.PlainLoginModule required username="me=you" password="a\"b; c" other=d;"#;
        assert_eq!(option(config, "username").as_deref(), Some("me=you"));
        assert_eq!(option(config, "password").as_deref(), Some("a\"b; c"));
        assert_eq!(option(config, "other").as_deref(), Some("d"));
        for bad in ["", "password", "password=", "password=\"a", "password=\"a\\", "x password2=\"a\";"] {
            assert_eq!(option(bad, "password"), None, "{bad}");
        }
    }
}
