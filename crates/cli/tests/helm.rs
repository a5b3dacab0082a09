//! The Helm chart: Kubernetes takes what it renders, and Pointsman the configuration in it. Without Helm these are skipped.

use crate::support::{
    BINARY, Scratch,
    files::{get, read, root, text},
};
use pointsman_core::config::yaml;
use pointsman_testkit::{process::run, skip::skipped, tools};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Sets of values, each for another way to Pointsman.
const EXAMPLES: [&str; 6] = ["inside", "load-balancer", "node-port", "tls-route", "monitored", "fleet"];
/// What the manifests for those without Helm are made of.
const PLAIN: &str = "load-balancer";

struct Chart(PathBuf);

impl Chart {
    /// `None`: skipped.
    fn new(test: &str) -> Option<Self> {
        tools::helm().map(Self).map_err(|why| skipped(test, &why)).ok()
    }

    /// Renders the chart with an example, and these settings.
    fn render(&self, example: &str, set: &[&str]) -> Result<String, String> {
        let chart = root().join("deploy/helm/pointsman");
        let mut helm = Command::new(&self.0);
        helm.args(["template", "kafka"]).arg(&chart);
        helm.arg("-f").arg(chart.join(format!("examples/{example}.yaml")));
        run(example, helm.args(set.iter().flat_map(|value| ["--set", *value])))
    }
}

/// The configuration in a ConfigMap, with its files where this test has them.
fn configuration(manifests: &str, scratch: &Path) -> PathBuf {
    let map =
        manifests.split("\n---\n").find(|part| part.contains("\n  pointsman.yaml: |")).expect("a ConfigMap");
    let map = yaml::parse(map).expect("YAML").expect("a document");
    let place = scratch.display().to_string();
    let config = text(get(get(&map, "data"), "pointsman.yaml"))
        .replace("/etc/pointsman/secrets", &place)
        .replace("/var/lib/pointsman", &place);
    let file = scratch.join("pointsman.yaml");
    fs::write(&file, config).expect("a writable directory");
    file
}

/// The secrets that an example names, made as its comments say.
fn make_secrets(scratch: &Path) {
    let tls = scratch.join("kafka-tls");
    let certs =
        ["certs", "--broker", "tls", "--proxy", "*.kafka.example.com", "--proxy", "kafka.example.com", "-o"];
    run("certs", Command::new(BINARY).args(certs).arg(&tls)).expect("certificates");
    fs::rename(tls.join("tls.pem"), tls.join("tls.crt")).expect("a certificate");
    let (password, users) = (scratch.join("password"), scratch.join("kafka-users"));
    fs::create_dir(&users).expect("a directory");
    fs::write(&password, "a password for a test\n").expect("a file");
    let mut add = Command::new(BINARY);
    add.args(["users", "add", "billing", "-f"])
        .arg(users.join("users.scram"))
        .arg("--password-file")
        .arg(password);
    run("users", &mut add).expect("a user");
}

#[test]
#[ignore = "needs Helm, Python and npm"]
fn kubernetes_and_pointsman_take_what_the_chart_renders() {
    let test = "kubernetes_and_pointsman_take_what_the_chart_renders";
    let Some(chart) = Chart::new(test) else { return };
    let schemas = tools::Schemas::install().map_err(|why| skipped(test, &format!("no schemas: {why}"))).ok();
    let scratch = Scratch::new();
    make_secrets(&scratch.0);
    let mut files = Vec::new();
    for example in EXAMPLES {
        let manifests = chart.render(example, &[]).unwrap_or_else(|e| panic!("{e}"));
        let file = scratch.0.join(format!("{example}.yaml"));
        fs::write(&file, &manifests).expect("a writable directory");
        files.push(file);

        let mut check = Command::new(BINARY);
        check.arg("check").arg("-c").arg(configuration(&manifests, &scratch.0));
        check.env("PRIMARY_PASSWORD", "x").env("SECONDARY_PASSWORD", "y").env("POINTSMAN_POD_IP", "::1");
        let summary = run("check", &mut check).unwrap_or_else(|e| panic!("{example}: {e}"));
        let of_fleet = [
            "kind: Deployment",
            "kind: PodDisruptionBudget",
            "topologySpreadConstraints",
            "on_state_loss",
            "peer_listen",
            "containerPort: 9903",
            "kind: NetworkPolicy",
        ];
        assert_eq!(of_fleet.map(|words| manifests.contains(words)), [example == "fleet"; 7], "{example}");
        assert!(!summary.contains("warning"), "{example}: {summary}");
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
    ] {
        let error = chart.render("inside", &[set]).expect_err(set);
        assert!(error.contains(expected), "{set}: {error}");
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
