//! What a configuration means, in lines that do not depend on how the code names things.

use pointsman_core::config::{
    Bootstrap, Config, Failback, Login, Mode, OnSwitch, ProbeKind, Quorum, Replication, SecretSource,
    StateConfig, duration_text,
};
use std::fmt::Write;

/// A line for each fact.
pub(crate) fn of(config: &Config) -> String {
    let mut text = String::new();
    let mut say = |what: &str, value: &dyn std::fmt::Display| {
        // Writing to a string does not fail.
        let _ = writeln!(text, "{what} = {value}");
    };
    let state = match &config.state {
        StateConfig::File(file) => file.clone(),
        // Where that version kept it, it is found.
        StateConfig::Default(config) => StateConfig::beside(config),
        StateConfig::None | StateConfig::Etcd(_) => panic!("expected a state"),
    };
    say("admin.listen", &config.admin.listen);
    say("state.file", &state.display());
    for cluster in &config.clusters {
        let mut say =
            |what: &str, value: &dyn std::fmt::Display| say(&format!("{}.{what}", cluster.name), value);
        let Bootstrap::Static(servers) = &cluster.bootstrap else { panic!("expected a list of servers") };
        servers.iter().for_each(|server| say("bootstrap_servers", server));
        say("region", &cluster.region.as_deref().unwrap_or("none"));
        let health = &cluster.health;
        match &health.probe {
            ProbeKind::Kafka => say("probe", &"kafka"),
            ProbeKind::Tcp => say("probe", &"tcp"),
            ProbeKind::Http { port, path, status: (from, to), tls } => {
                say(
                    "probe",
                    &format!("http {port} {path} {from}-{to}{}", if tls.is_some() { " tls" } else { "" }),
                );
            }
        }
        say("interval", &duration_text(health.interval));
        say("edge_interval", &duration_text(health.edge_interval));
        say("jitter", &duration_text(health.jitter));
        say("timeout", &duration_text(health.timeout));
        say("unhealthy_after", &health.unhealthy_after);
        say("healthy_after", &health.healthy_after);
        match health.quorum {
            Quorum::Majority => say("quorum", &"majority"),
            Quorum::AtLeast(brokers) => say("quorum", &brokers),
        }
        say("forget_after", &health.forget_after.map_or("none".into(), duration_text));
        cluster.health_listeners.iter().for_each(|listener| say("health_listeners", listener));
        let access = &cluster.access;
        access.tls.iter().for_each(|tls| say("tls.ca_file", &format!("{:?}", tls.ca_file)));
        access
            .renaming
            .iter()
            .for_each(|renaming| say("as", &format!("{}* {}*", renaming.strip, renaming.add)));
        if let Some(sasl) = &access.sasl {
            let Login::Password { username, password: SecretSource::File(file) } = &sasl.login else {
                panic!("expected a password in a file")
            };
            say("sasl", &format!("{} {username} {}", sasl.mechanism.name(), file.display()));
        }
    }
    for main in &config.virtual_clusters {
        let mut say =
            |what: &str, value: &dyn std::fmt::Display| say(&format!("{}.{what}", main.name), value);
        say("mode", &main.mode.word());
        say("listen", &format!("{} {}-{}", main.bind, main.ports.0, main.ports.1));
        say("slots", &main.slots);
        say("advertise", &main.advertise);
        say("chain", &main.chain.join(" "));
        for route in &main.routes {
            for (zone, chain) in route.chains() {
                let zone = zone.map_or("all zones", |zone| zone);
                say(
                    "route",
                    &format!(
                        "{} for {zone}: {} of {}",
                        words(&route.topics),
                        chain.name,
                        words(&chain.clusters)
                    ),
                );
            }
        }
        for zone in &main.traffic.zones.0 {
            let parts = [
                words(&zone.networks),
                words(zone.advertise.as_slice()),
                words(&zone.groups),
                words(&zone.client_ids),
            ];
            say(&format!("zone.{}", zone.name), &parts.join(" "));
        }
        let failover = &main.failover;
        say("automatic", &failover.automatic);
        say("failback", &if failover.failback == Failback::Automatic { "automatic" } else { "manual" });
        say("hold", &duration_text(failover.hold));
        say("catch_up", &duration_text(failover.catch_up));
        say("consumer_drain", &duration_text(failover.consumer_drain));
        failover.unavailable_after.iter().for_each(|time| say("unavailable_after", &duration_text(*time)));
        say("replication", &main.replication.word());
        say("positions", &main.positions.word());
        if main.replication == Replication::Asynchronous {
            let (copy, synchronous, readiness) = (&main.copy, &main.copy.synchronous, &config.readiness);
            say("copy.rate", &copy.rate.map_or("none".into(), |rate| rate.to_string()));
            say("copy.exclude", &words(&copy.exclude));
            say("synchronous", &synchronous.is_default);
            say("synchronous.topics", &words(&synchronous.topics));
            say("synchronous.timeout", &duration_text(synchronous.timeout));
            say("synchronous.without_standby", &if synchronous.refuses { "refuse" } else { "continue" });
            say("synchronous.unclean_failover", &synchronous.unclean_failover);
            say("readiness", &readiness.enabled);
            say("readiness.interval", &duration_text(readiness.interval));
            say("readiness.max_lag", &duration_text(readiness.max_lag));
            say("readiness.canary", &readiness.canary);
        }
        if let Mode::Passthrough(rules) = &main.mode {
            say("sni", &rules.sni.is_some());
            say("scope", &format!("{:?}", rules.scope).to_lowercase());
            match rules.on_switch {
                OnSwitch::Close => say("on_switch", &"close"),
                OnSwitch::Drain(time) => say("on_switch", &duration_text(time)),
            }
            say("connect_timeout", &duration_text(rules.connect_timeout));
            say("idle_timeout", &duration_text(rules.idle_timeout));
            let outliers = &rules.outliers;
            say(
                "outliers",
                &format!(
                    "{} {} {}",
                    outliers.failures,
                    duration_text(outliers.eject_for),
                    outliers.max_ejected
                ),
            );
        }
    }
    text
}

fn words(items: &[impl ToString]) -> String {
    format!("[{}]", items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
}
