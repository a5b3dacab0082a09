//! Configurations of Kroxylicious and grepplabs/kafka-proxy.

use super::*;
use pointsman_testkit::process::run_dir;

pub(super) fn made(from: &ConvertFrom, advertise: Option<&str>) -> Result<(Config, Converted), String> {
    super::super::convert(from, advertise, None).map(|made| (parsed(&made.text), made))
}

/// A file that is removed at the end.
pub(super) struct Scratch(pub(super) PathBuf);

impl Scratch {
    pub(super) fn new(name: &str, text: &str) -> Self {
        let path = run_dir().join(format!("convert-{name}"));
        fs::write(&path, text).expect("a writable directory");
        Self(path)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.0));
    }
}

const KROXYLICIOUS: &str = "
management: { endpoints: { prometheus: {} } }
clusterDefinitions: [{ name: big, bootstrapServers: 'k0:9092, k1:9092' }]
filterDefinitions:
  - { name: crypt, type: RecordEncryption, config: { kms: { password: hunter2 } } }
defaultFilters: [crypt]
virtualClusters:
  - name: demo
    targetCluster: { bootstrapServers: 'kafka-1:9092', tls: {} }
    logNetwork: false
    gateways:
      - name: inside
        portIdentifiesNode: { bootstrapAddress: 'proxy:9192' }
      - name: outside
        portIdentifiesNode:
          bootstrapAddress: 'proxy.example.com:9292'
          advertisedBrokerAddressPattern: 'b$(nodeId).example.com'
          nodeIdRanges: [{ name: all, start: 1, end: 2 }]
        tls: { key: { password: hunter2 } }
  - name: other
    target: { cluster: big }
    filters: []
    gateways:
      - { name: sni, sniHostIdentifiesNode: { bootstrapAddress: 'x:9393' }, tls: {} }
      - { name: port, portIdentifiesNode: { bootstrapAddress: '0.0.0.0:9492', nodeStartPort: 9489 } }
";

#[test]
fn each_gateway_of_kroxylicious_becomes_a_virtual_cluster() {
    let file = Scratch::new("kroxylicious", KROXYLICIOUS);
    let of = |advertise| made(&ConvertFrom::Kroxylicious(file.0.clone()), advertise);

    assert!(of(None).map(|_| ()).expect_err("a name is missing").contains("add --advertise NAME"));
    let (config, Converted { text, missed, .. }) =
        of(Some("k.example.com")).unwrap_or_else(|e| panic!("{e}"));

    assert_eq!(
        (servers(&config, 0), servers(&config, 1)),
        (vec!["kafka-1:9092".into()], vec!["k0:9092".into(), "k1:9092".into()])
    );
    let seen: Vec<_> =
        config.virtual_clusters.iter().map(|v| (&*v.name, v.listen(), &*v.advertise, &*v.chain[0])).collect();
    let expected = [
        ("demo", "0.0.0.0:9192-9195".to_owned(), "proxy", "demo"),
        ("demo-outside", "0.0.0.0:9292-9294".to_owned(), "b{slot}.example.com", "demo"),
        ("other-port", "0.0.0.0:9489-9492".to_owned(), "k.example.com", "big"),
    ];
    assert_eq!(seen, expected);
    let flat: Vec<&str> = text.split_whitespace().filter(|word| *word != "#").collect();
    let flat = flat.join(" ");
    for words in [
        "demo: filter RecordEncryption (line 5): Pointsman never opens records: NOTHING IS ENCRYPTED HERE",
        "virtualClusters[0].targetCluster.tls (line 9): not converted: set `tls` of the cluster",
        "virtualClusters[0].gateways[1].tls (line 19)",
        "clients are sent to b0.example.com too",
        "gateway sni (line 24): ports that are told apart by server name",
        "management (line 2): metrics are on the admin API",
    ] {
        assert!(flat.contains(words), "expected {words:?} in\n{text}");
    }
    assert!(!text.contains("hunter2") && !text.contains("logNetwork"), "{text}");
    assert_eq!(missed.len(), 6, "{missed:?}");
}

#[test]
fn what_of_kroxylicious_has_no_counterpart_at_all_is_refused_with_its_line() {
    let of = |name: &str, text: &str| {
        let file = Scratch::new(name, text);
        made(&ConvertFrom::Kroxylicious(file.0.clone()), None).map(|_| ()).expect_err(text)
    };
    let routed = "virtualClusters: [{ name: v, target: { router: r }, gateways: [] }]";
    assert!(of("routed", routed).contains(
        ":1: virtualClusters: nothing of it can be carried over: v (line 1): routers are not converted"
    ));
    let apart = KROXYLICIOUS.replace("nodeStartPort: 9489", "nodeStartPort: 9600");
    assert!(
        of("apart", &apart).contains(
            ":25: virtualClusters[1].gateways[1].portIdentifiesNode: the port 9492 of the bootstrap"
        )
    );
    assert!(of("crd", "kind: KafkaProxy").contains("expected `virtual_clusters` in it, found none"));
}

fn words(line: &str) -> ConvertFrom {
    ConvertFrom::GrepplabsLine(line.split_whitespace().map(str::to_owned).collect())
}

#[test]
fn mappings_of_grepplabs_become_ports() {
    let line = "server --bootstrap-server-mapping k1:9092,0.0.0.0:30002,p.example:30002 \
                --bootstrap-server-mapping=k0:9092,0.0.0.0:30001,p.example:30001 \
                --dynamic-listeners-disable --tls-enable --tls-ca-chain-cert-file ca.pem --sasl-enable=false \
                --sasl-password hunter2 --forbidden-api-keys 20 --http-disable --unheard-of x";
    let (config, Converted { text, missed, .. }) = made(&words(line), None).expect("a configuration");

    assert_eq!(servers(&config, 0), ["k0:9092", "k1:9092"]);
    let main = &config.virtual_clusters[0];
    assert_eq!(
        (main.listen().as_str(), &*main.advertise, main.slots),
        ("0.0.0.0:30001-30002", "p.example", 2)
    );
    let flat: Vec<&str> = text.split_whitespace().filter(|word| *word != "#").collect();
    let flat = flat.join(" ");
    for words in [
        "- --tls-enable, --tls-ca-chain-cert-file: not converted: set `tls` of the cluster",
        "- --sasl-password: not converted: set `sasl` of the cluster",
        "WHAT WAS FORBIDDEN IS ALLOWED HERE",
        "- --unheard-of: Pointsman has nothing like it",
    ] {
        assert!(flat.contains(words), "expected {words:?} in\n{text}");
    }
    assert!(!text.contains("hunter2"), "no value is quoted");
    assert_eq!(missed.len(), 4, "{missed:?}");
}

#[test]
fn a_command_line_of_grepplabs_is_found_in_the_file_that_starts_it() {
    let text = "#!/bin/sh\nexec kafka-proxy server --bootstrap-server-mapping \"k:9092,127.0.0.1:30001\" \\\n  --debug-enable\n";
    let file = Scratch::new("grepplabs", text);
    let (config, _) = made(&ConvertFrom::Grepplabs(file.0.clone()), None).expect("a configuration");
    assert_eq!(
        (servers(&config, 0), config.virtual_clusters[0].ports),
        (vec!["k:9092".into()], (30001, 30001))
    );
}

#[test]
fn what_grepplabs_tells_clients_is_told_or_refused() {
    let of = |mappings: &[&str], advertise| {
        let flags: Vec<String> = mappings.iter().map(|m| format!("--bootstrap-server-mapping {m}")).collect();
        made(&words(&flags.join(" ")), advertise)
            .map(|(config, _)| config.virtual_clusters[0].advertise.to_string())
    };
    assert_eq!(of(&["k:1,127.0.0.1:2"], None).as_deref(), Ok("127.0.0.1"));
    assert_eq!(of(&["k:1,0.0.0.0:2"], Some("p")).as_deref(), Ok("p"));
    assert_eq!(of(&["k:1,0.0.0.0:2,b0.p:2", "l:1,0.0.0.0:3,b1.p:3"], None).as_deref(), Ok("b{slot}.p"));
    for (mappings, expected) in [
        (&["k:1,0.0.0.0:2"][..], "add --advertise NAME"),
        (&["k:1,0.0.0.0:2,p:9092"], "clients are sent to p:9092 for the listener 0.0.0.0:2"),
        (&["k:1,0.0.0.0:2,p:2", "l:1,0.0.0.0:4,p:4"], "ports in a row, found 0.0.0.0:2 and 0.0.0.0:4"),
        (&["k:1"], "expected --bootstrap-server-mapping as"),
        (&[], "expected --bootstrap-server-mapping"),
    ] {
        let error = of(mappings, None).expect_err(expected);
        assert!(error.contains(expected), "expected {expected:?}, found {error}");
    }
}

#[test]
fn no_part_of_a_file_is_a_panic() {
    for end in (0..KROXYLICIOUS.len()).step_by(5) {
        let text = &KROXYLICIOUS[..end];
        let _ = of_trees(text, Path::new("k"), Some("k"), &super::KROXYLICIOUS);
        let _ = of_commands(text, Path::new("k"), None);
    }
    for ports in ["65535", "0", "99999", "''", "[]"] {
        let text = KROXYLICIOUS.replace("proxy:9192", &format!("proxy:{ports}")).replace("9489", ports);
        let _ = of_trees(&text, Path::new("k"), Some("k"), &super::KROXYLICIOUS);
    }
    for line in [
        "--bootstrap-server-mapping",
        "--bootstrap-server-mapping=,",
        "--bootstrap-server-mapping k:1,[::]:65535 --",
    ] {
        let words: Vec<String> = line.split(' ').map(Into::into).collect();
        let _ = of_words(&words, Report::default(), "k", Some("k"));
    }
}
