//! The files of the recommended example, run as processes with a loopback address each. The test plays the kubelet and DNS.

use super::{Chart, make_secrets, mounted};
use crate::support::{
    Scratch,
    ground::{self, LIMIT, PARTITIONS, TOPIC},
    request, spawn,
};
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, Login, Tls},
};
use pointsman_testkit::{
    etcd::etcd_or_skip,
    kafka::free_ports,
    process::{Process, run, wait_for},
    security::PASSWORD,
};
use std::{fs, process::Command};
use tokio::task::block_in_place;

const SCRAM: &str = "SCRAM-SHA-512";
const BROKERS: usize = 3;
const HELD: &str = "waits until a failover would work";

/// What the pods of a release share.
struct Release {
    chart: Chart,
    secrets: Scratch,
    /// The addresses of etcd and the clusters, for `--set`.
    settings: Vec<String>,
    /// The probe asks each pod on the same port.
    metrics: u16,
}

struct Pod {
    _process: Process,
    /// That of its metrics.
    host: String,
    admin: u16,
    bootstrap: String,
    directory: Scratch,
}

impl Release {
    fn start_pod(&self, number: u8, replication: &str) -> Pod {
        let (directory, host) = (Scratch::new(), format!("127.0.0.{}", number + 1));
        let ports = free_ports(5).expect("ports");
        let own = format!(
            "config.admin.listen=127.0.0.1:{},config.virtual_clusters.main.advertise=127.0.0.1,\
             config.virtual_clusters.main.replication={replication}",
            ports[3]
        );
        let set = Vec::from_iter(self.settings.iter().chain([&own]).map(String::as_str));
        let manifests = self.chart.render("fleet", &set).unwrap_or_else(|e| panic!("{e}"));
        let file = |name: &str| mounted(&manifests, name, &self.secrets.0, &directory.0);
        let config = file("pointsman.yaml")
            .replace("0.0.0.0:9092-9094", &format!("127.0.0.1:{}-{}", ports[0], ports[2]))
            .replace("[::]:9902", &format!("{host}:{}", self.metrics))
            .replace("[::]:9903", &format!("127.0.0.1:{}", ports[4]))
            .replace("env: POINTSMAN_POD_IP", "127.0.0.1");
        let probe = file("wait-for-protection.sh")
            .replace("own=127.0.0.1", &format!("own={host}"))
            .replace("/9902", &format!("/{}", self.metrics))
            .replace("timeout 3 getent ahosts \"$SERVING\"", "echo \"$ADDRESSES\"")
            .replace("GRACE=25", "GRACE=2");
        fs::write(directory.0.join("pointsman.yaml"), config).expect("a file");
        fs::write(directory.0.join("probe.sh"), probe).expect("a file");
        let process = spawn(&directory.0.join("pointsman.yaml"), &directory.0);
        Pod {
            _process: process,
            host,
            admin: ports[3],
            bootstrap: format!("127.0.0.1:{}", ports[0]),
            directory,
        }
    }
}

impl Pod {
    /// Runs the startup probe while these pods are ready.
    fn probe(&self, serving: &[Self]) -> Result<String, String> {
        let addresses =
            String::from_iter(serving.iter().map(|pod| format!("{0}  STREAM\n{0}  DGRAM\n", pod.host)));
        run(
            "the probe",
            Command::new("bash").arg(self.directory.0.join("probe.sh")).env("ADDRESSES", addresses),
        )
    }

    #[track_caller]
    fn until<T>(&self, look: impl FnMut() -> Result<T, String>) {
        let log = || fs::read_to_string(self.directory.0.join("log")).unwrap_or_default();
        block_in_place(|| wait_for(LIMIT, look)).unwrap_or_else(|e| panic!("{e}\n{}", log()));
    }
}

fn certificate(secrets: &Scratch, name: &str) -> String {
    fs::read_to_string(secrets.0.join("certs").join(name)).expect(name)
}

async fn secured(name: &str, secrets: &Scratch) -> Cluster {
    let spec = ClusterSpec {
        users: vec![("pointsman".into(), PASSWORD.into())],
        mechanisms: vec![SCRAM],
        keystores: vec![certificate(secrets, "127.0.0.1.keystore.pem"); BROKERS],
        ..ClusterSpec::new(name, BROKERS)
    };
    Cluster::start(spec).await.expect("a sandbox")
}

fn cluster_settings(name: &str, cluster: &Cluster) -> String {
    let (key, servers) = (format!("config.clusters.{name}"), cluster.bootstrap());
    format!("{key}.bootstrap_servers={{{servers}}},{key}.tls.ca_file=/etc/pointsman/secrets/certs/ca.pem")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Helm and etcd"]
async fn only_the_extra_pod_of_an_upgrade_waits_for_a_standby() {
    let test = "only_the_extra_pod_of_an_upgrade_waits_for_a_standby";
    let Some(chart) = Chart::new(test) else { return };
    let Some(etcd) = etcd_or_skip(test) else { return };
    let secrets = Scratch::new();
    make_secrets(&secrets);
    let (primary, secondary) = (secured("a", &secrets).await, secured("b", &secrets).await);
    primary.create_topic(TOPIC, PARTITIONS, 3, &[("min.insync.replicas", "1")]).expect("a topic");
    let settings = vec![
        format!("fleet.etcd.endpoints={{{}}}", etcd.address()),
        cluster_settings("primary", &primary),
        cluster_settings("secondary", &secondary),
    ];
    let release = Release { chart, secrets, settings, metrics: free_ports(1).expect("a port")[0] };

    // A first install does not wait for the first copy.
    let old = [1, 2, 3].map(|number| release.start_pod(number, "asynchronous"));
    for (ready, pod) in old.iter().enumerate() {
        pod.until(|| pod.probe(&old[..ready]));
    }
    let client = ClientConfig {
        tls: Some(Tls::trusting(&certificate(&release.secrets, "ca.pem")).expect("a CA")),
        login: Some(Login { mechanism: SCRAM, user: "billing".into(), password: PASSWORD.into() }),
        ..ClientConfig::new([old[0].bootstrap.clone()])
    };
    ground::produce(client, "record", 6).await;

    // Without a standby an upgrade waits. A container that restarts does not, and neither does the replacement of a lost pod.
    (0..BROKERS).for_each(|broker| secondary.kill(broker));
    for pod in &old {
        pod.until(|| {
            let answer = request(pod.admin, "GET", "/v1/readiness")?;
            if answer.contains("no cluster takes over") { Ok(()) } else { Err(answer) }
        });
    }
    let new = release.start_pod(4, "synchronous");
    new.until(|| match new.probe(&old) {
        Ok(_) => panic!("the upgrade goes on without a standby"),
        Err(why) if why.contains(HELD) => Ok(()),
        Err(why) => Err(why),
    });
    old[0].until(|| old[0].probe(&old));
    let replacement = release.start_pod(5, "asynchronous");
    replacement.until(|| replacement.probe(&old[1..]));

    // Its own settings cannot protect before all pods have them, so the verdict of the old pods lets it pass.
    for broker in 0..BROKERS {
        secondary.restart(broker).await.expect("a free port");
    }
    new.until(|| new.probe(&old));
}
