//! One round for one chain: it asks the active cluster, then the standbys, and compares them.

use super::{
    access, canary, clients,
    compare::{Pair, Side},
    coordinators, coverage, external,
    inspect::{Inspection, Seen},
    kinds::{FAILED, NOT_VISIBLE},
    rehearsal,
    scope::{Member, Scope},
};
use crate::{kafka::CallError, state::rehearsals::Identity, tasks::spawn_blocking};
use pointsman_core::{
    config::ProbeKind,
    limits::READINESS_CLUSTER,
    observe::readiness::{Finding, Severity},
};
use std::sync::Arc;
use tokio::{task::JoinSet, time::timeout};

/// What a cluster has said, unless that has failed, and the findings on the way.
type Inspected = (Option<Seen>, Vec<Finding>);

pub(crate) async fn run(scope: Scope) -> Vec<Finding> {
    if scope.standbys.is_empty() {
        return Vec::from_iter(coverage::returned(&scope));
    }
    let (scope, mut asked) = (Arc::new(scope), JoinSet::new());
    let mut active = Box::pin(inspect(&scope, &scope.active, None)).await;
    let names = scope.active.memory.lock().await.rights.each_ref().map(|sweep| {
        Vec::from_iter(sweep.answers().filter(|(_, is_allowed)| **is_allowed).map(|(name, _)| name.clone()))
    });
    for at in 0..scope.standbys.len() {
        let (scope, names) = (scope.clone(), names.clone());
        asked.spawn(async move { (at, Box::pin(inspect(&scope, &scope.standbys[at], Some(names))).await) });
    }
    let standbys = asked.join_all().await;
    let answered = Vec::from_iter(standbys.iter().filter(|(_, (seen, _))| seen.is_some()).map(|(at, _)| *at));
    if let (Some(seen), found) = &mut active {
        found.extend(Box::pin(access::check(&scope, &seen.api_versions, answered)).await);
    }
    let compared = spawn_blocking(move || compare(&scope, active, standbys)).await;
    compared.unwrap_or_else(|error| vec![FAILED.found(None, &format!("the comparison has failed: {error}"))])
}

/// `names`: those to try on a standby; `None`: this is the active cluster.
async fn inspect(scope: &Scope, member: &Member, names: Option<[Vec<Arc<str>>; 2]>) -> Inspected {
    let name = &member.config.name;
    if scope.is_passthrough && member.config.health.probe != ProbeKind::Kafka {
        let problem = format!("the topics of {name} are not compared, because its probe is not kafka");
        return (None, vec![NOT_VISIBLE.found(name, &problem)]);
    }
    let (mut memory, mut found) = (member.memory.lock().await, Vec::new());
    let samples = names.as_ref().map(coordinators::samples).unwrap_or_default();
    let inspection = Inspection { scope, member, memory: &mut memory, found: &mut found };
    let asked = async {
        match names {
            Some(names) => inspection.standby(names).await,
            None => inspection.active().await,
        }
    };
    let stored = async { Some(member.rehearsals.as_ref()?.shelf.read().await) };
    let (seen, canary, stored) = tokio::join!(
        timeout(READINESS_CLUSTER, Box::pin(asked)),
        Box::pin(canary::check(scope, member, &samples)),
        Box::pin(stored)
    );
    // The verdict does not need etcd, so the last result stays while that is down.
    if matches!(stored, Some(Ok(_))) || !matches!(memory.rehearsed, Some(Ok(_))) {
        memory.rehearsed = stored;
    }
    let seen = seen.unwrap_or_else(|_| Err(CallError::late(READINESS_CLUSTER)));
    // A blocker has the cause already.
    if let Err(error) = &seen
        && found.iter().all(|finding| finding.severity != Severity::Blocker)
    {
        found.push(FAILED.found(name, &format!("{name} cannot be checked: {}", error.with_api())));
    }
    found.extend(canary);
    (seen.ok(), found)
}

/// Visits every topic and every client connection, so it runs on a thread that may block.
fn compare(scope: &Scope, (seen, mut found): Inspected, standbys: Vec<(usize, Inspected)>) -> Vec<Finding> {
    let mut memory = scope.active.memory.blocking_lock();
    found.extend(external::lags(scope, &mut memory));
    found.extend(clients::settings(scope));
    found.extend(access::policies(scope));
    found.extend(coverage::returned(scope));
    found.extend(seen.iter().flat_map(|seen| coverage::uncopied(scope, &seen.topology)));
    let active = seen.as_ref().map(|seen| Side { member: &scope.active, seen, memory: &memory });
    found.extend(active.iter().flat_map(|active| active.findings(scope)));
    found.extend(active.iter().flat_map(|active| coverage::replayed(scope, active)));
    for (at, (seen, own)) in standbys {
        found.extend(own);
        let Some((active, seen)) = active.zip(seen.as_ref()) else { continue };
        let member = &scope.standbys[at];
        let standby = Side { member, seen, memory: &member.memory.blocking_lock() };
        found.extend(standby.findings(scope));
        let pair = Pair { scope, active, standby };
        found.extend(pair.findings());
        found.extend(coverage::of_standby(&pair));
        found.extend(rehearsed(&pair));
        found.extend(clients::versions(
            scope,
            &member.config.name,
            [&active.seen.api_versions, &seen.api_versions],
        ));
    }
    found
}

fn rehearsed(Pair { scope, active, standby }: &Pair<'_>) -> Option<Finding> {
    let identity = |Side { member, seen, .. }: &Side<'_>| {
        Identity::new(&member.config.name, seen.topology.cluster_id.clone(), &seen.api_versions)
    };
    let evidence = rehearsal::Evidence {
        stored: standby.memory.rehearsed.as_ref()?.as_ref().map(Option::as_ref).map_err(String::as_str),
        clusters: [active, standby].map(identity),
        replication: if scope.is_synchronous { "synchronous" } else { "asynchronous" },
    };
    let (last, finding) = evidence.judge(&standby.member.config.name);
    standby.member.rehearsals.as_ref()?.shown.send_replace(last);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::{
        Now,
        cluster::Cluster,
        config::{Address, Config, Positions, Replication},
        log::Logs,
    };
    use pointsman_sandbox::{Action, ClusterSpec, Injected};
    use pointsman_socket::Dialer;
    use pointsman_wire::{ApiKey, Struct};
    use std::path::Path;

    const CONFIG: &str = "clusters: { a: { bootstrap_servers: [127.0.0.1:1] }, b: { bootstrap_servers: [127.0.0.1:2] } }\n\
                          virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [a, b] } }\n";

    /// A cluster with a transactional id, and this limit for its time-out.
    async fn sandbox(name: &str, longest_ms: &str) -> pointsman_sandbox::Cluster {
        let cluster = pointsman_sandbox::Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
        let setting = Struct::new().with("Name", coordinators::LONGEST_TRANSACTION).with("Value", longest_ms);
        let answers = [
            (ApiKey::DESCRIBE_CONFIGS, "Results", Struct::new().with("Configs", vec![setting])),
            (ApiKey::LIST_TRANSACTIONS, "TransactionStates", Struct::new().with("TransactionalId", "flink")),
        ];
        for (api, field, entry) in answers {
            let action = Action::Alter(Arc::new(move |answer| answer.set(field, vec![entry.clone()])));
            cluster.inject(Injected { api: api.0, broker: None, times: usize::MAX, action });
        }
        cluster
    }

    /// A round of the chain `[a, b]`.
    fn scope(clusters: [&pointsman_sandbox::Cluster; 2]) -> Scope {
        let config = Config::parse(CONFIG, "pointsman.yaml", Path::new("")).expect("valid");
        let member = |at: usize| {
            let (config, topology, ends) = (config.clusters[at].clone(), Arc::default(), Arc::default());
            Member {
                id: None,
                is_exclusive: true,
                shared: Cluster { name: config.name.clone(), bootstrap: Vec::new(), topology, ends }.into(),
                config,
                servers: vec![Address { host: "127.0.0.1".into(), port: clusters[at].addresses()[0].port() }],
                dialer: Dialer::default(),
                refresh: Box::new(|| ()),
                memory: Arc::default(),
                rehearsals: None,
            }
        };
        Scope {
            now: Now::ZERO,
            config: config.readiness,
            active: member(0),
            standbys: vec![member(1)],
            is_passthrough: false,
            forwards_logins: false,
            logins: None,
            replication: Replication::default(),
            is_synchronous: false,
            local_principals: crate::access::clusters::LocalPrincipals::configured(&[]),
            positions: Positions::default(),
            copy: Arc::default(),
            topics: Arc::default(),
            logs: Logs::default(),
            uncopied: Vec::new(),
            metrics: None,
            serves: Box::new(|_| true),
            differences: Box::new(|_| Vec::new()),
        }
    }

    #[tokio::test]
    async fn a_login_with_iam_is_named_because_its_policies_are_not_compared() {
        let login = "sasl: { mechanism: OAUTHBEARER, aws_msk_iam: { region: eu-west-1 } }, tls: {}";
        let text = CONFIG.replace("[127.0.0.1:2]", &format!("[127.0.0.1:2], {login}"));
        let config = Config::parse(&text, "pointsman.yaml", Path::new("")).expect("valid");
        let mut scope = scope([&sandbox("a", "1").await, &sandbox("b", "1").await]);
        scope.standbys[0].config = config.clusters[1].clone();

        // No request is sent, so no token is needed.
        let found =
            spawn_blocking(move || compare(&scope, (None, Vec::new()), Vec::new())).await.expect("it ends");

        let problem = "the IAM policies of clusters are neither copied nor compared: b";
        assert_eq!(
            Vec::from_iter(found.iter().map(|of| (of.severity, &*of.problem))),
            [(Severity::Warning, problem)]
        );
    }

    #[tokio::test]
    async fn a_standby_with_a_lower_limit_for_transactions_is_a_blocker() {
        let (long, short) = (sandbox("a", "3600000").await, sandbox("b", "900000").await);

        let [lower, higher] = [run(scope([&long, &short])).await, run(scope([&short, &long])).await];

        let of_settings = |all: Vec<Finding>| {
            let own = all.into_iter().filter(|finding| finding.check == "settings");
            Vec::from_iter(own.map(|finding| (finding.severity, finding.problem)))
        };
        let problem = "b has transaction.max.timeout.ms 900000, expected 3600000";
        assert_eq!([lower, higher].map(of_settings), [vec![(Severity::Blocker, problem.into())], vec![]]);
    }
}
