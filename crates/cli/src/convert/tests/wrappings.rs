//! A proxy's settings inside the files that start it, beside those of other programs.

use super::*;
use pointsman_testkit::process::run_dir;
use std::sync::atomic::{AtomicUsize, Ordering};

const FILES: [(&str, &str); 6] = [
    ("beside.yaml", "config: { main: { bootstrap.servers: 'right:9092' } }\n"),
    (".env", "SERVERS=right:9092\n"),
    ("gateway.env", "# the cluster\r\nKAFKA_BOOTSTRAP_SERVERS=right:9092\r\n"),
    ("conf/clusters.yaml", "config:\n  main:\n    bootstrap.servers: right:9092\n"),
    ("conf/kafka.properties", "bootstrap.servers = \\\n  right:9092\n"),
    ("conf/proxy.yaml", PROXY),
];
const PROXY: &str = "virtualClusters: [{ name: v, targetCluster: { bootstrapServers: 'right:9092' }, gateways: [{ name: g, \
                     portIdentifiesNode: { bootstrapAddress: '0.0.0.0:9192' } }] }]";
const OTHER: &str = "services:\n  app: { image: shop, environment: { KAFKA_BOOTSTRAP_SERVERS: 'wrong:1', GATEWAY_URL: x } }\n";

/// Converts `text`, in a directory with [`FILES`].
fn of(from: fn(PathBuf) -> ConvertFrom, text: &str, service: Option<&str>) -> Result<Converted, String> {
    static NUMBER: AtomicUsize = AtomicUsize::new(0);
    let directory = run_dir().join(format!("wrapping-{}", NUMBER.fetch_add(1, Ordering::Relaxed)));
    fs::create_dir_all(directory.join("conf")).expect("a directory");
    for (name, text) in FILES.into_iter().chain([("file", text)]) {
        fs::write(directory.join(name), text).expect("a file");
    }
    let made = super::super::convert(&from(directory.join("file")), Some("k"), service);
    fs::remove_dir_all(directory).expect("a directory");
    made
}

fn assert_right(from: fn(PathBuf) -> ConvertFrom, texts: &[String]) {
    let variants =
        texts.iter().flat_map(|text| [text.clone(), format!("\u{feff}{}", text.replace('\n', "\r\n"))]);
    let found =
        variants.map(|text| (of(from, &text, None).map(|made| servers(&parsed(&made.text), 0)), text));
    let wrong: Vec<_> = found.filter(|(servers, _)| *servers != Ok(vec!["right:9092".into()])).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn compose(gateway: &str) -> String {
    format!("{OTHER}  g: {{ image: conduktor/conduktor-gateway, {gateway} }}\n")
}

fn pod(container: &str, resource: &str) -> String {
    format!(
        "kind: Pod\nmetadata: {{ name: p }}\nspec:\n  volumes: [{{ name: v, configMap: {{ name: c }} }}]\n  containers:\n  \
         - {{ name: app, image: shop, env: [{{ name: KAFKA_BOOTSTRAP_SERVERS, value: 'wrong:1' }}] }}\n  \
         - {{ name: g, image: conduktor/conduktor-gateway, {container} }}\n---\nmetadata: {{ name: c }}\n{resource}\n"
    )
}

fn gateways() -> Vec<String> {
    let selector =
        |path| format!("environment: {{ GATEWAY_BACKEND_KAFKA_SELECTOR: 'file : {{ path: {path}}}' }}");
    vec![
        compose("environment: ['KAFKA_BOOTSTRAP_SERVERS=right:9092']"),
        compose("environment: { KAFKA_BOOTSTRAP_SERVERS: '${SERVERS}' }"),
        compose("environment: { KAFKA_BOOTSTRAP_SERVERS: '${UNSET:-right:9092}' }"),
        compose("env_file: gateway.env"),
        compose("extends: app, environment: { KAFKA_BOOTSTRAP_SERVERS: 'right:9092' }"),
        compose("environment: { GATEWAY_ENV_FILE: /e }, volumes: ['./gateway.env:/e:ro']"),
        compose(&format!("{}, volumes: ['./conf:/config']", selector("/config/clusters.yaml"))),
        compose(&format!("{}, volumes: [{{ source: conf/kafka.properties, target: /k }}]", selector("/k"))),
        compose(&format!("{}, configs: [c]", selector("/c"))) + "configs: { c: { content: 'bootstrap.servers=right:9092' } }\n",
        format!("x-kafka: &kafka {{ KAFKA_BOOTSTRAP_SERVERS: 'right:9092' }}\n{}", compose("environment: { <<: *kafka }")),
        pod("envFrom: [{ configMapRef: { name: c } }]", "kind: ConfigMap\ndata: { KAFKA_BOOTSTRAP_SERVERS: 'right:9092' }"),
        pod("env: [{ name: KAFKA_BOOTSTRAP_SERVERS, valueFrom: { secretKeyRef: { name: c, key: k } } }]", "kind: Secret\ndata: { k: cmlnaHQ6OTA5Mg== }"),
        pod(&format!("{}, volumeMounts: [{{ name: v, mountPath: /c }}]", selector("/c/k")), "kind: ConfigMap\ndata:\n  k: |\n    config:\n      main:\n        bootstrap.servers: right:9092"),
        "kind: ConfigMap\ndata:\n  k: |\n    config:\n      main:\n        bootstrap.servers: right:9092\n".into(),
        "kind: ConfigMap\ndata: { KAFKA_BOOTSTRAP_SERVERS: 'right:9092' }\n".into(),
        "console: { env: { KAFKA_BOOTSTRAP_SERVERS: 'wrong:1' } }\ngateway: { env: { KAFKA_BOOTSTRAP_SERVERS: 'right:9092' } }\n".into(),
        "docker run -e KAFKA_BOOTSTRAP_SERVERS=wrong:1 shop\nS=right\ndocker run -d --rm \\\n -p 1:1 -e \"KAFKA_BOOTSTRAP_SERVERS=$S:9092\" conduktor/conduktor-gateway\n".into(),
        "docker run --env-file=gateway.env conduktor/conduktor-gateway\n".into(),
        "#!/bin/sh\nexport KAFKA_BOOTSTRAP_SERVERS=wrong:1\ncurl --fail x\nexport KAFKA_BOOTSTRAP_SERVERS=right:9092\nexec gateway\n".into(),
        "[Unit]\nDescription=The gateway\n[Service]\nExecStart=/bin/gateway\nEnvironment=\"KAFKA_BOOTSTRAP_SERVERS=right:9092\" A=b\n".into(),
        "[Service]\nEnvironmentFile=-gateway.env\nExecStart=/bin/gateway\n".into(),
        "FROM conduktor/conduktor-gateway\nENV KAFKA_BOOTSTRAP_SERVERS right:9092\n".into(),
        "GATEWAY_BACKEND_KAFKA_SELECTOR=file: { path: beside.yaml }\n".into(),
        "bootstrap.servers=right:9092\n".into(),
    ]
}

#[test]
fn the_cluster_is_that_of_the_gateway_in_every_wrapping() {
    assert_right(ConvertFrom::Conduktor, &gateways());
}

#[test]
fn the_command_of_grepplabs_is_found_in_every_wrapping() {
    let texts = [
        "#!/bin/sh\n# it's FLAG wrong:1,0.0.0.0:2\nexport A=1 &&\nproxy server FLAG \"MAPPING\" \\\n  --tls-enable && exit\n",
        ". ./.env && proxy server FLAG $SERVERS,0.0.0.0:2\n",
        "docker run --rm -p 2:2 grepplabs/kafka-proxy server FLAG MAPPING\n",
        "BOOTSTRAP_SERVER_MAPPING=MAPPING kafka-proxy server\n",
        "services:\n  p:\n    command: server FLAG '${SERVERS},0.0.0.0:2'\n",
        "services:\n  p: { command: server, environment: { BOOTSTRAP_SERVER_MAPPING: 'MAPPING' } }\n",
        "kind: Service\n---\nspec:\n  containers:\n    - { args: [server, 'FLAG=$(M)'], env: [{ name: M, value: 'MAPPING' }] }\n",
        "containers:\n  - command: [sh, -c]\n    args:\n      - |\n        echo start\n        exec proxy server \\\n          FLAG MAPPING\n",
        "[Service]\nEnvironment=\"OPTIONS=FLAG MAPPING\"\nExecStart=/bin/kafka-proxy server $OPTIONS\n",
        "FROM grepplabs/kafka-proxy\nCMD [\"server\", \"FLAG\", \"MAPPING\"]\n",
    ];
    let filled = |text: &str| {
        let text =
            text.replace("FLAG", "--bootstrap-server-mapping").replace("MAPPING", "right:9092,0.0.0.0:2");
        text.replace("SERVER_right:9092,0.0.0.0:2", "SERVER_MAPPING")
    };
    assert_right(ConvertFrom::Grepplabs, &texts.map(filled));
}

#[test]
fn a_configuration_file_is_found_inside_or_beside_its_wrapping() {
    let texts = [
        format!("kind: Service\n---\nkind: ConfigMap\ndata:\n  config.yaml: |\n    {PROXY}\n"),
        format!("replicas: 2\nconfig:\n  {PROXY}\n"),
        format!("{OTHER}configs:\n  c:\n    content: |\n      {PROXY}\n"),
        format!("{OTHER}  p: {{ image: proxy, command: --config=/c/proxy.yaml, volumes: ['./conf:/c'] }}\n"),
        "docker run -v $(pwd)/conf/proxy.yaml:/c.yaml proxy\n".into(),
    ];
    assert_right(ConvertFrom::Kroxylicious, &texts);

    let broken = "kind: Service\n---\nkind: ConfigMap\ndata:\n  envoy.yaml: |\n    admin: {}\n    static_resources: {}\n";
    let error = of(ConvertFrom::Envoy, broken, None).expect_err("no listeners");
    assert!(error.contains("file:7: static_resources: expected `listeners`"), "{error}");
}

#[test]
fn a_cluster_that_the_file_does_not_have_is_an_error_with_its_cause() {
    for (text, expected) in [
        (OTHER.to_owned(), "found neither"),
        (compose("env_file: absent.env"), "absent.env, which cannot be read"),
        (
            compose("environment: { KAFKA_BOOTSTRAP_SERVERS: '${UNSET}' }"),
            "(line 3): its value comes from outside",
        ),
        (
            compose("env_file: gateway.env, environment: [KAFKA_SECURITY_PROTOCOL]"),
            "security.protocol (line 3)",
        ),
        (
            compose("environment: { GATEWAY_BACKEND_KAFKA_SELECTOR: 'file: { path: /c.yaml }' }"),
            "/c.yaml cannot be read",
        ),
        (compose("extends: g"), "docker compose config"),
        (pod("envFrom: [{ secretRef: { name: c } }]", "kind: ConfigMap"), "add that resource"),
        ("kind: Pod\n{{- if .Values.x }}\nspec: {}\n".into(), "helm template"),
    ] {
        let error = of(ConvertFrom::Conduktor, &text, None).expect_err(&text);
        assert!(error.contains(expected), "{text}\n{error}");
    }
}

#[test]
fn a_value_with_spaces_in_an_environment_file_hides_no_later_setting() {
    let file =
        |line| format!("KAFKA_BOOTSTRAP_SERVERS=wrong:1\n{line}\nKAFKA_BOOTSTRAP_SERVERS=right:9092\n");
    let lines = [
        "JAVA_TOOL_OPTIONS=-Xms1g -Xmx1g",
        "JAVA_OPTS=-Da=1 -Db=/c\nexport ZONE=a",
        "GATEWAY_CLUSTER_ID=our gateway",
        "echo starting\nJAVA_OPTS=-Xms1g -Xmx1g",
    ];
    assert_right(ConvertFrom::Conduktor, &lines.map(file));
    assert_right(
        ConvertFrom::Conduktor,
        &["KAFKA_BOOTSTRAP_SERVERS=right:9092 java -jar gateway.jar\n".into()],
    );
}

#[test]
fn gateways_that_differ_need_a_choice_and_replicas_do_not() {
    let two = |second| {
        compose("env_file: gateway.env") + &format!("  h: {{ extends: g, environment: [{second}] }}\n")
    };
    assert_right(ConvertFrom::Conduktor, &[two("GATEWAY_RACK_ID=2")]);

    let text = two("'KAFKA_BOOTSTRAP_SERVERS=second:1'");
    let error = of(ConvertFrom::Conduktor, &text, None).expect_err("two gateways");
    assert!(error.contains("different settings: g, h; choose one with --service"), "{error}");
    let chosen = of(ConvertFrom::Conduktor, &text, Some("h")).expect("one gateway");
    assert_eq!(servers(&parsed(&chosen.text), 0), ["second:1"]);
}

#[test]
fn the_security_of_the_gateway_is_reported_as_missing() {
    let text = compose("env_file: gateway.env, environment: { GATEWAY_SECURITY_PROTOCOL: SASL_SSL }");
    let missed = of(ConvertFrom::Conduktor, &text, None).expect("a configuration").missed;
    assert!(missed.iter().any(|note| note.starts_with("GATEWAY_SECURITY_PROTOCOL (line 3)")), "{missed:?}");
}

#[test]
fn a_wrapping_with_a_changed_character_is_converted_or_refused_with_its_name() {
    for text in gateways() {
        for (at, new) in (0..text.len()).zip(["", "$", "é", "\"", "\\", "\n", "-"].into_iter().cycle()) {
            let text = format!("{}{new}{}", &text[..at], &text[at + 1..]);
            let file = Path::new("/absent/wrapping");
            match of_gateways(&text, file, Some("k")).and_then(|found| choose(found, None, file)) {
                Ok(made) => assert!(!parsed(&made.text).clusters.is_empty()),
                Err(error) => assert!(error.contains("wrapping"), "{text}\n{error}"),
            }
        }
    }
}
