//! The chart against a real `kube-apiserver` on loopback. No controller and no kubelet runs, so no pod starts.

use super::{Chart, EXAMPLES, example_file};
use crate::support::{Scratch, ground::LIMIT, security::pointsman};
use pointsman_testkit::{
    etcd::{Etcd, etcd_or_skip},
    kafka::free_ports,
    process::{Process, last_lines, run, wait_for},
    skip::skipped,
    tools,
};
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    path::Path,
    process::Command,
};

const TOKEN: &str = "token-of-a-test";
/// Group, kind and plural of the custom resources. `tools::Schemas` checks their content, so here they take any.
const CUSTOM: [[&str; 3]; 3] = [
    ["gateway.networking.k8s.io", "TLSRoute", "tlsroutes"],
    ["monitoring.coreos.com", "ServiceMonitor", "servicemonitors"],
    ["monitoring.coreos.com", "PrometheusRule", "prometheusrules"],
];

struct ApiServer {
    _process: Process,
    url: String,
    scratch: Scratch,
}

impl ApiServer {
    fn start(program: &Path, etcd: &Etcd) -> Self {
        let (scratch, port) = (Scratch::new(), free_ports(1).expect("a port")[0]);
        pointsman(&scratch, &["certs", "--broker", "127.0.0.1", "--proxy", "localhost", "-o", "."], "");
        fs::write(scratch.0.join("tokens.csv"), format!("{TOKEN},admin,admin,system:masters\n"))
            .expect("a file");
        fs::write(scratch.0.join("kubeconfig"), "").expect("a file");
        let options = format!(
            "--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --secure-port={port} \
             --etcd-servers=http://{} --tls-cert-file=127.0.0.1.pem --tls-private-key-file=127.0.0.1.key \
             --service-account-key-file=127.0.0.1.pem --service-account-signing-key-file=127.0.0.1.key \
             --service-account-issuer=https://localhost --service-cluster-ip-range=10.0.0.0/24 --token-auth-file=tokens.csv \
             --permit-address-sharing",
            etcd.address()
        );
        let log = scratch.0.join("kube-apiserver.log");
        let mut command = Command::new(program);
        command.args(options.split(' ')).current_dir(&scratch.0).stderr(File::create(&log).expect("a file"));
        let process = Process::spawn("kube-apiserver", &mut command).expect("a start");
        let server = Self { _process: process, url: format!("https://127.0.0.1:{port}"), scratch };
        wait_for(LIMIT, || server.request("/readyz", None)).unwrap_or_else(|e| {
            panic!("{e}\n{}", last_lines(&fs::read_to_string(&log).unwrap_or_default(), 20))
        });
        server
    }

    /// A GET, or with a body a POST.
    fn request(&self, path: &str, body: Option<&Value>) -> Result<String, String> {
        let mut curl = Command::new("curl");
        curl.args([
            "-sS",
            "--fail-with-body",
            "--noproxy",
            "*",
            "--cacert",
            "ca.pem",
            "--oauth2-bearer",
            TOKEN,
        ]);
        if let Some(body) = body {
            curl.args(["-H", "Content-Type: application/json", "--data-binary"]).arg(body.to_string());
        }
        run(path, curl.arg(format!("{}{path}", self.url)).current_dir(&self.scratch.0))
    }

    #[track_caller]
    fn create(&self, path: &str, object: &Value) {
        self.request(path, Some(object)).unwrap_or_else(|e| panic!("{e}"));
    }

    fn define(&self, [group, kind, plural]: [&str; 3]) {
        let schema =
            json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
        let annotations = json!({ "api-approved.kubernetes.io": "unapproved, for a test" });
        let definition = json!({
            "metadata": { "name": format!("{plural}.{group}"), "annotations": annotations },
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": { "kind": kind, "plural": plural },
                "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
            },
        });
        self.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &definition);
        wait_for(LIMIT, || self.request(&format!("/apis/{group}/v1/{plural}"), None)).expect(kind);
    }

    /// With the default account, which a controller would add.
    fn add_restricted_namespace(&self, name: &str) {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        self.create("/api/v1/namespaces", &json!({ "metadata": { "name": name, "labels": labels } }));
        let accounts = format!("/api/v1/namespaces/{name}/serviceaccounts");
        self.create(&accounts, &json!({ "metadata": { "name": "default" } }));
    }

    /// Runs Helm against this server, whatever cluster the user has configured.
    #[track_caller]
    fn helm(&self, mut helm: Command, namespace: &str) {
        let directory = &self.scratch.0;
        helm.args(["--namespace", namespace, "--kube-apiserver", &self.url, "--kube-token", TOKEN]);
        helm.arg("--kubeconfig").arg(directory.join("kubeconfig"));
        helm.arg("--kube-ca-file").arg(directory.join("ca.pem")).env("KUBECACHEDIR", directory);
        run(namespace, &mut helm).unwrap_or_else(|e| panic!("{e}"));
    }

    /// A Pod as the controller of the stored workload would make it.
    fn pod(&self, namespace: &str) -> Value {
        let stored = |kind: &str| {
            self.request(&format!("/apis/apps/v1/namespaces/{namespace}/{kind}/kafka-pointsman"), None)
        };
        let workload = stored("deployments").or_else(|_| stored("statefulsets")).expect("a workload");
        let workload: Value = serde_json::from_str(&workload).expect("JSON");
        let mut pod = workload["spec"]["template"].clone();
        pod["metadata"]["name"] = json!("pod");
        for claim in workload["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten() {
            let volume = json!({ "name": claim["metadata"]["name"], "persistentVolumeClaim": { "claimName": "claim" } });
            pod["spec"]["volumes"].as_array_mut().expect("volumes").push(volume);
        }
        pod
    }
}

#[test]
#[ignore = "needs Helm, kube-apiserver, etcd and curl"]
fn each_example_installs_and_upgrades_and_its_pod_is_admitted_as_restricted() {
    let test = "each_example_installs_and_upgrades_and_its_pod_is_admitted_as_restricted";
    let Some(chart) = Chart::new(test) else { return };
    let curl = run("curl", Command::new("curl").arg("--version"));
    let Ok(program) = curl.and_then(|_| tools::kube_apiserver()).map_err(|why| skipped(test, &why)) else {
        return;
    };
    let Some(etcd) = etcd_or_skip(test) else { return };
    let server = ApiServer::start(&program, &etcd);
    for resource in CUSTOM {
        server.define(resource);
    }

    for example in EXAMPLES {
        server.add_restricted_namespace(example);
        server.helm(chart.command("install", &example_file(example), &[]), example);
        server.helm(chart.command("upgrade", &example_file(example), &["image.tag=next"]), example);

        let (pods, mut pod) = (format!("/api/v1/namespaces/{example}/pods?dryRun=All"), server.pod(example));
        assert_eq!(pod["spec"]["containers"][0]["image"], "registry.example.com/pointsman:next");
        server.create(&pods, &pod);
        // The admission proves something only while the standard is enforced.
        pod["spec"]["securityContext"]["runAsNonRoot"] = json!(false);
        let refusal = server.request(&pods, Some(&pod)).expect_err(example);
        assert!(refusal.contains("violates PodSecurity"), "{example}: {refusal}");
    }
}
