//! The Helm chart: Kubernetes takes what it renders, and Pointsman the configuration in it. Without Helm these are skipped.

mod api_server;
mod pods;

use crate::support::{
    BINARY, Scratch,
    files::{get, read, root, text},
    ground,
    security::pointsman,
};
use pointsman_core::config::yaml;
use pointsman_testkit::{etcd::etcd_or_skip, process::run, security::PASSWORD, skip::skipped, tools};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};
use tokio::task::block_in_place;

/// Sets of values, each for another way to Pointsman.
const EXAMPLES: [&str; 7] =
    ["inside", "load-balancer", "node-port", "tls-route", "monitored", "console", "fleet"];
/// What the manifests for those without Helm are made of.
const PLAIN: &str = "load-balancer";
/// Values that name nothing but what is required.
const LEAST: &str = "config:\n  clusters: { a: { bootstrap_servers: [a:9092] }, b: { bootstrap_servers: [b:9092] } }\n  \
                     virtual_clusters: { main: { listen: 0.0.0.0:9092, advertise: kafka.example.com, chain: [a, b] } }\n";
const FLEET: &str = "fleet.enabled=true,fleet.etcd.endpoints={etcd:2379}";

struct Chart(PathBuf);

impl Chart {
    /// `None`: skipped.
    fn new(test: &str) -> Option<Self> {
        tools::helm().map(Self).map_err(|why| skipped(test, &why)).ok()
    }

    /// `verb`: such as `template` or `install`.
    fn command(&self, verb: &str, values: &Path, set: &[&str]) -> Command {
        let mut helm = Command::new(&self.0);
        helm.args([verb, "kafka"]).arg(root().join("deploy/helm/pointsman")).arg("-f").arg(values);
        helm.args(set.iter().flat_map(|value| ["--set", *value]));
        helm
    }

    /// Renders the chart with an example, and these settings.
    fn render(&self, example: &str, set: &[&str]) -> Result<String, String> {
        run(example, &mut self.command("template", &example_file(example), set))
    }

    fn render_values(&self, values: &str, set: &[&str], scratch: &Scratch) -> String {
        let file = scratch.0.join("values.yaml");
        fs::write(&file, values).expect("a writable directory");
        run("helm template", &mut self.command("template", &file, set)).unwrap_or_else(|e| panic!("{e}"))
    }
}

fn example_file(example: &str) -> PathBuf {
    root().join(format!("deploy/helm/pointsman/examples/{example}.yaml"))
}

/// A file of the ConfigMap, with the pod's directories where this test has them.
fn mounted(manifests: &str, name: &str, secrets: &Path, state: &Path) -> String {
    let map =
        manifests.split("\n---\n").find(|part| part.contains("\n  pointsman.yaml: |")).expect("a ConfigMap");
    let map = yaml::parse(map).expect("YAML").expect("a document");
    text(get(get(&map, "data"), name))
        .replace("/etc/pointsman/secrets", &secrets.display().to_string())
        .replace("/var/lib/pointsman", &state.display().to_string())
}

/// What `check` says about the rendered configuration. It must have no fault and no warning.
#[track_caller]
fn checked(manifests: &str, scratch: &Scratch) -> String {
    let (file, config) =
        (scratch.0.join("rendered.yaml"), mounted(manifests, "pointsman.yaml", &scratch.0, &scratch.0));
    fs::write(&file, &config).expect("a writable directory");
    let mut check = Command::new(BINARY);
    check.arg("check").arg("-c").arg(file);
    check.env("PRIMARY_PASSWORD", "x").env("SECONDARY_PASSWORD", "y").env("POINTSMAN_POD_IP", "::1");
    let summary = run("check", &mut check).unwrap_or_else(|e| panic!("{e}\n{config}"));
    assert!(!summary.contains("warning"), "{summary}\n{config}");
    summary
}

/// The secrets that the examples name, made as their comments say. `certs/` has the CA, and a keystore for brokers.
fn make_secrets(scratch: &Scratch) {
    let command = |line: &str, input: &str| pointsman(scratch, &Vec::from_iter(line.split(' ')), input);
    let names = ["*.kafka.example.com", "kafka.example.com", "kafka-pointsman.default.svc", "localhost"];
    command(&format!("certs --broker 127.0.0.1 --proxy {}", names.join(" --proxy ")), "");
    for secret in ["kafka-tls", "kafka-users", "kafka-clusters", "kafka-console"] {
        fs::create_dir(scratch.0.join(secret)).expect("a directory");
    }
    for secret in ["kafka-tls", "kafka-console"] {
        for (from, to) in [("127.0.0.1.pem", "tls.crt"), ("127.0.0.1.key", "tls.key")] {
            fs::copy(scratch.0.join("certs").join(from), scratch.0.join(secret).join(to)).expect(from);
        }
    }
    command("users add billing -f kafka-users/users.scram", PASSWORD);
    command("admins add alice --role operator -f kafka-console/admin.users", PASSWORD);
    let acls = "- { allow: User:billing, operations: [READ, WRITE], topic: orders }\n";
    for (name, content) in [
        ("kafka-users/acls.yaml", acls),
        ("kafka-clusters/primary", PASSWORD),
        ("kafka-clusters/secondary", PASSWORD),
    ] {
        let file = scratch.0.join(name);
        fs::write(&file, content).expect("a writable directory");
        fs::set_permissions(file, fs::Permissions::from_mode(0o440)).expect(name);
    }
}

#[test]
#[ignore = "needs Helm, Python and npm"]
fn kubernetes_and_pointsman_take_what_the_chart_renders() {
    let test = "kubernetes_and_pointsman_take_what_the_chart_renders";
    let Some(chart) = Chart::new(test) else { return };
    let schemas = tools::Schemas::install().map_err(|why| skipped(test, &format!("no schemas: {why}"))).ok();
    let scratch = Scratch::new();
    make_secrets(&scratch);
    let mut files = Vec::new();
    for example in EXAMPLES {
        let manifests = chart.render(example, &[]).unwrap_or_else(|e| panic!("{e}"));
        let file = scratch.0.join(format!("{example}.yaml"));
        fs::write(&file, &manifests).expect("a writable directory");
        files.push(file);

        let summary = checked(&manifests, &scratch);
        let of_fleet = [
            "kind: Deployment",
            "kind: PodDisruptionBudget",
            "topologySpreadConstraints",
            "on_state_loss",
            "peer_listen",
            "containerPort: 9903",
            "kind: NetworkPolicy",
            "kind: ServiceAccount",
            "serviceAccountName: kafka-pointsman",
            "name: kafka-pointsman-serving",
            "command: [bash, /etc/pointsman/config/wait-for-protection.sh]",
        ];
        assert_eq!(of_fleet.map(|words| manifests.contains(words)), [example == "fleet"; 11], "{example}");
        assert_eq!(manifests.contains("name: kafka-pointsman-console"), example == "console", "{example}");
        let mut with_standby =
            summary.lines().filter(|line| line.starts_with("    chain ") && line.contains('→'));
        assert!(with_standby.all(|line| line.contains("replication asynchronous")), "{example}: {summary}");
        assert!(summary.contains("metrics and probes on [::]:9902"), "{example}: {summary}");
    }
    if let Some(schemas) = schemas {
        schemas.check(&files).unwrap_or_else(|e| panic!("{e}"));
    }
}

#[test]
#[ignore = "needs Helm"]
fn the_chart_refuses_what_cannot_work() {
    let Some(chart) = Chart::new("the_chart_refuses_what_cannot_work") else { return };
    for (set, expected) in [
        ("replicas=2", "replicas"),
        ("fleet.enabled=true", "endpoints"),
        ("replica=1", "replica"),
        ("config.virtual_clusters.main.listen=127.0.0.1:9092", "cannot be reached from outside the pod"),
        ("config.virtual_clusters.main.listen=9092", "listen"),
        ("config.virtual_clusters=null", "virtual_clusters"),
        ("tlsRoute.enabled=true", "tlsRoute"),
        ("config.state.etcd.endpoints={etcd:2379}", "set fleet.enabled: true"),
        ("fleet.enabled=true,fleet.etcd.endpoints={etcd:2379},fleet.onStateLoss=serve", "write fence"),
        ("console.enabled=true", "config.admin.users_file"),
        ("console.enabled=true,config.admin.users_file=u,config.admin.listen=127.0.0.1:9901", "0.0.0.0:9901"),
    ] {
        let error = chart.render("inside", &[set]).expect_err(set);
        assert!(error.contains(expected), "{set}: {error}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn a_fleet_fences_by_default_only_where_it_has_to() {
    let Some(chart) = Chart::new("a_fleet_fences_by_default_only_where_it_has_to") else { return };
    let scratch = Scratch::new();
    for (key, expected) in [
        ("replication=none", "serve"),
        ("replication=asynchronous", "fence"),
        ("replication=synchronous", "fence"),
    ] {
        let set = format!("config.virtual_clusters.main.{key}");

        let summary = checked(&chart.render_values(LEAST, &[FLEET, &set], &scratch), &scratch);

        assert!(summary.contains(&format!("on_state_loss: {expected}")), "{key}: {summary}");
    }
}

/// The default account may have pull secrets, and an image of one's own may lack the probe's shell.
#[test]
#[ignore = "needs Helm"]
fn pods_get_an_account_and_wait_for_protection_only_on_request() {
    let Some(chart) = Chart::new("pods_get_an_account_and_wait_for_protection_only_on_request") else {
        return;
    };

    let manifests = chart.render_values(LEAST, &[FLEET], &Scratch::new());

    assert!(
        !manifests.contains("serviceAccountName") && !manifests.contains("command: [bash"),
        "{manifests}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Helm and etcd"]
async fn the_values_of_init_are_a_fleet_whose_files_are_in_one_secret() {
    let test = "the_values_of_init_are_a_fleet_whose_files_are_in_one_secret";
    let Some(chart) = Chart::new(test) else { return };
    let Some(etcd) = etcd_or_skip(test) else { return };
    let (scratch, a, b) = (Scratch::new(), ground::start("a").await, ground::start("b").await);
    make_secrets(&scratch);
    let line = format!(
        "init {} {} --helm --etcd {} --etcd-prefix /chart --advertise localhost --cert-file kafka-tls/tls.crt \
         --key-file kafka-tls/tls.key --users-file kafka-users/users.scram --acls-file kafka-users/acls.yaml",
        a.addresses()[0],
        b.addresses()[0],
        etcd.address()
    );

    let printed =
        block_in_place(|| run("init", Command::new(BINARY).args(line.split(' ')).current_dir(&scratch.0)))
            .unwrap_or_else(|e| panic!("{e}"));

    // The pod has nothing but what the printed command puts into the Secret.
    let pod = Scratch::new();
    let secret = pod.0.join("pointsman-files");
    fs::create_dir(&secret).expect("a directory");
    for (key, path) in
        printed.split_whitespace().filter_map(|word| word.strip_prefix("--from-file=")?.split_once('='))
    {
        fs::copy(path, secret.join(key)).expect(path);
    }
    let values = fs::read_to_string(scratch.0.join("pointsman-values.yaml")).expect("the values");
    drop(scratch);
    let manifests = chart.render_values(&values, &[], &pod);
    let summary = checked(&manifests, &pod);
    for words in ["0.0.0.0:9092-9094", "etcd under /chart", "on_state_loss: fence", "peer_listen: [::]:9903"]
    {
        assert!(summary.contains(words), "{words}: {summary}");
    }
    for words in ["replicas: 3", "secretName: pointsman-files", "name: kafka-pointsman-serving"] {
        assert!(manifests.contains(words), "{words}: {manifests}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn the_manifests_for_those_without_helm_are_those_of_the_chart() {
    let Some(chart) = Chart::new("the_manifests_for_those_without_helm_are_those_of_the_chart") else {
        return;
    };
    let rendered = chart.render(PLAIN, &[]).unwrap_or_else(|e| panic!("{e}"));
    let of_helm =
        |line: &&str| !["# Source: ", "managed-by:", "helm.sh/chart:"].iter().any(|word| line.contains(word));
    let lines: Vec<&str> = rendered.trim().lines().filter(of_helm).collect();
    let expected = format!(
        "# Made from deploy/helm/pointsman with examples/{PLAIN}.yaml. Change the configuration, the image and the service, then:\n\
         #   kubectl apply -f pointsman.yaml\n{}\n",
        lines.join("\n")
    );
    let file = root().join("deploy/kubernetes/pointsman.yaml");
    if std::env::var_os("UPDATE_PAGES").is_some() {
        fs::create_dir_all(file.parent().expect("a directory")).expect("a directory");
        fs::write(&file, &expected).expect("a writable directory");
    }
    let found = fs::read_to_string(&file).unwrap_or_default();
    assert!(found == expected, "{} is stale: run this test with UPDATE_PAGES=1", file.display());
}

#[test]
fn the_chart_has_the_version_of_the_binary() {
    let chart = read("deploy/helm/pointsman/Chart.yaml");
    for key in ["version", "appVersion"] {
        let line = format!("\n{key}: {}\n", env!("CARGO_PKG_VERSION"));
        assert!(chart.contains(&line), "expected {line} in {chart}");
    }
}
