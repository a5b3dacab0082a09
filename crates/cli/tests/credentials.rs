//! Clients that a cluster tells apart: a process that knows them, before another one that plays the cluster.

use crate::support::{BINARY, Listen, Proxy, Scratch, ground, security::pointsman, servers};
use pointsman_core::{
    access::auth::{Mechanism, client::OnBehalf},
    config::{ClusterAccess, ClusterSasl, Login, SecretSource},
    support::secret::Secret,
};
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_socket::{Access, Connector, Transport};
use pointsman_testkit::{
    kafka::{Cluster as RealCluster, ClusterSpec as RealSpec, Kafka, free_ports},
    process::{self, wait_for},
    skip::kafka_or_skip,
};
use pointsman_wire::{Struct, decode_response, encode_request};
use std::{fs, io, process::Command, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime::Handle,
    task::block_in_place,
};

const LIMIT: Duration = Duration::from_secs(180);

/// Logs in as a client does.
async fn log_in(
    address: &str,
    mechanism: Mechanism,
    user: &str,
    password: &str,
) -> Result<Transport, String> {
    let password = SecretSource::Text(Secret::new(password.into()));
    let login = Login::Password { username: user.into(), password };
    let sasl = Some(ClusterSasl { mechanism, login });
    let access = Access::new(&ClusterAccess { sasl, ..ClusterAccess::default() }, &Connector::default());
    let socket = TcpStream::connect(address).await.map_err(|e| e.to_string())?;
    let opened = access.enter(socket, "127.0.0.1", &OnBehalf::Pointsman).await;
    opened.map(|opened| opened.transport).map_err(|e| e.to_string())
}

/// How many brokers the metadata names.
async fn brokers(connection: &mut Transport) -> io::Result<usize> {
    let request = encode_request(3, 9, 1, Some("test"), &Struct::new()).expect("encodes");
    connection.write_all(&request).await?;
    let mut frame = vec![0; connection.read_u32().await? as usize];
    connection.read_exact(&mut frame).await?;
    let (_, answer) = decode_response(3, 9, &frame.into()).expect("decodes");
    Ok(answer.array("Brokers").len())
}

/// What plays the cluster, with users of its own, and the files of all users.
struct Stage {
    files: Scratch,
    cluster: Proxy,
    _kafka: Cluster,
}

impl Stage {
    async fn start() -> Self {
        let files = Scratch::new();
        for (file, user, password) in [
            ("cluster.scram", "pointsman", "upstream-secret"),
            ("cluster.scram", "billing-there", "billing-secret"),
            ("clients.scram", "billing", "b"),
            ("clients.scram", "shipping", "s"),
            ("clients.scram", "audit", "a"),
        ] {
            pointsman(&files, &["users", "add", user, "-f", file], password);
        }
        let kafka = Cluster::start(ClusterSpec::new("primary", 3)).await.expect("a cluster");
        kafka.create_topic(ground::TOPIC, ground::PARTITIONS, 3, &[]).expect("a topic");
        let servers = format!("{{ bootstrap_servers: [{}] }}", kafka.bootstrap().replace(',', ", "));
        let rules = format!(
            "    sasl: {{ mechanisms: [PLAIN], users_file: {}/cluster.scram }}\n    authorization: allow_everything\n",
            files.0.display()
        );
        let cluster = block_in_place(|| Proxy::start(&[("primary", servers)], &Listen::Range, &rules));
        block_in_place(|| cluster.wait_active("primary", LIMIT));
        Self { files, cluster, _kafka: kafka }
    }

    /// A process before it. `credentials`: of principals; `rules`: of its clients.
    fn outer(&self, credentials: &str, rules: &str) -> Proxy {
        let port = free_ports(1).expect("a port")[0];
        let text = |admin| {
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters:\n  inner:\n    bootstrap_servers: [{}]\n    \
                 sasl: {{ mechanism: PLAIN, username: pointsman, password: upstream-secret }}\n{credentials}\
                 virtual_clusters: {{ outer: {{ listen: 127.0.0.1:{port}, slots: 5, chain: [inner], {rules} }} }}\n",
                self.cluster.bootstrap(),
            )
        };
        let outer = block_in_place(|| Proxy::start_on(vec![port], text));
        block_in_place(|| outer.wait_active("inner", LIMIT));
        outer
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_principal_reaches_the_cluster_with_its_own_credentials() {
    let stage = Stage::start().await;
    let rules = format!(
        "sasl: {{ mechanisms: [PLAIN], users_file: {}/clients.scram }}, authorization: allow_everything",
        stage.files.0.display()
    );
    let outer = stage.outer(
        "    credentials:\n      \"User:billing\": { username: billing-there, password: billing-secret }\n      \
         \"User:audit\": { username: audit, password: wrong-secret }\n",
        &rules,
    );
    let address = outer.bootstrap();
    for (user, password) in [("billing", "b"), ("shipping", "s")] {
        let mut connection = log_in(&address, Mechanism::Plain, user, password).await.expect("let in");
        assert_eq!(brokers(&mut connection).await.expect("an answer"), 5, "{}", outer.log());
    }
    // Pointsman knows this one, and the cluster does not.
    let mut connection = log_in(&address, Mechanism::Plain, "audit", "a").await.expect("let in");
    let closed = brokers(&mut connection).await.expect_err("closed");
    assert_eq!(closed.kind(), io::ErrorKind::UnexpectedEof);
    let reported = || {
        let (log, metrics) = (outer.log(), outer.get("/metrics")?);
        let named = log
            .contains("cluster inner does not let audit in: SASL: the broker refuses the PLAIN credentials");
        let counted =
            metrics.lines().any(|line| line.contains("\"upstream_denied\"") && line.ends_with(" 1"));
        if named && counted { Ok(()) } else { Err(log) }
    };
    block_in_place(|| wait_for(LIMIT, reported)).expect("a line in the log, and a count");
    assert!(outer.log().contains("upstream=\"inner: PLAIN as audit\""), "{}", outer.log());
    let config = outer.scratch.0.join("pointsman.yaml");
    let check =
        Command::new(BINARY).args(["check", "--live", "-c"]).arg(config).output().expect("the binary");
    let checked = String::from_utf8_lossy(&check.stdout).into_owned();
    assert!(!check.status.success() && checked.contains("credentials of User:audit: SASL: "), "{checked}");
    assert!(!checked.contains("credentials of User:billing"), "{checked}");
    let shown = outer.flushed_log()
        + &outer.status().to_string()
        + &outer.get("/metrics").expect("metrics")
        + &checked;
    assert!(!shown.contains("-secret"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_judges_passwords_that_are_forwarded() {
    let stage = Stage::start().await;
    let outer = stage.outer("", "sasl: forward");
    let address = outer.bootstrap();
    let enter = async |user: &str, password: &str| log_in(&address, Mechanism::Plain, user, password).await;
    let mut connection = enter("billing-there", "billing-secret").await.expect("let in");
    assert_eq!(brokers(&mut connection).await.expect("an answer"), 5, "{}", outer.log());
    for (user, password) in [("billing-there", "guess"), ("nobody", "billing-secret")] {
        let refused = enter(user, password).await.expect_err("refused");
        assert!(refused.contains("the broker refuses the PLAIN credentials"), "{refused}\n{}", outer.log());
    }
    let reported = "cluster inner does not let the client in: SASL: the broker refuses the PLAIN credentials";
    outer.until_logged(&[reported]);
    assert!(!outer.flushed_log().contains("-secret"), "{}", outer.log());
}

/// Runs `kafka-configs.sh` for users. Returns what it prints.
fn kafka_configs(kafka: &Kafka, files: &Scratch, address: &str, user: &str, args: &[&str]) -> String {
    let settings = files.0.join(format!("{user}.properties"));
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={module} required username=\"{user}\" password=\"{}\";\n",
        &user[..1]
    );
    fs::write(&settings, text).expect("a writable file");
    let mut command = kafka.tool("kafka.admin.ConfigCommand");
    command.args(["--bootstrap-server", address, "--command-config"]).arg(settings);
    let output = command.args(["--entity-type", "users"]).args(args).output().expect("java");
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// What `pointsman limit` prints.
fn limits(proxy: &Proxy) -> String {
    let mut command = Command::new(BINARY);
    command.args(["limit", "--admin", &format!("127.0.0.1:{}", proxy.admin)]);
    block_in_place(|| process::run("limit", &mut command)).unwrap_or_else(|e| panic!("{e}"))
}

/// `for_carol` runs `kafka-configs.sh` as an admin. The tool describes before it alters, and deletes only what it has found.
fn set_and_delete_a_quota(proxy: &Proxy, for_carol: impl Fn(&[&str]) -> String) {
    let done = for_carol(&["--alter", "--add-config", "producer_byte_rate=5000000"]);
    assert!(done.contains("Completed updating config for user carol"), "{done}\n{}", proxy.log());
    let shown = for_carol(&["--describe"]);
    let quota = "Quota configs for user-principal 'carol' are producer_byte_rate=5000000.0";
    assert!(shown.contains(quota), "{shown}\n{}", proxy.log());
    let listed = limits(proxy);
    assert!(listed.contains("principal=User:carol  command  5.0 MB/s"), "{listed}");
    let gone = for_carol(&["--alter", "--delete-config", "producer_byte_rate"]);
    assert!(gone.contains("Completed updating config for user carol"), "{gone}\n{}", proxy.log());
    assert_eq!(limits(proxy).trim(), "No limits.");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka"]
async fn kafka_configs_manages_the_users_of_pointsman() {
    let Some(kafka) = kafka_or_skip("kafka_configs_manages_the_users_of_pointsman") else { return };
    let files = Scratch::new();
    for (user, password) in [("billing", "b"), ("shipping", "s"), ("audit", "a")] {
        pointsman(&files, &["users", "add", user, "-f", "clients.scram"], password);
    }
    let rules = format!(
        "    sasl: {{ mechanisms: [PLAIN, SCRAM-SHA-512], users_file: {}/clients.scram, user_admins: [\"User:audit\"] }}\n    \
         authorization: allow_everything\n    overrides_file: overrides.json\n",
        files.0.display()
    );
    // The tool asks for quotas too, which the sandbox does not have.
    let cluster =
        block_in_place(|| RealCluster::start(&kafka, RealSpec::new("users", 1))).expect("a cluster");
    let outer = block_in_place(|| Proxy::start(&[("kafka", servers(&cluster))], &Listen::One, &rules));
    block_in_place(|| outer.wait_active("kafka", LIMIT));
    let address = outer.bootstrap();
    let run =
        |user: &str, args: &[&str]| block_in_place(|| kafka_configs(&kafka, &files, &address, user, args));
    let carol = ["--entity-name", "carol"];
    let set = ["--alter", "--add-config", "SCRAM-SHA-512=[iterations=8192,password=carols]"];
    let refused = run("shipping", &[&set[..], &carol].concat());
    assert!(refused.contains("ClusterAuthorizationException"), "{refused}");
    let done = run("audit", &[&set[..], &carol].concat());
    assert!(done.contains("Completed updating config for user carol"), "{done}\n{}", outer.log());
    let shown = run("audit", &[&["--describe"][..], &carol].concat());
    assert!(shown.contains("SCRAM-SHA-512=iterations=8192"), "{shown}\n{}", outer.log());
    outer.until(|| Handle::current().block_on(log_in(&address, Mechanism::ScramSha512, "carol", "carols")));
    set_and_delete_a_quota(&outer, |args| run("audit", &[args, &carol[..]].concat()));
    let gone = run("audit", &[&["--alter", "--delete-config", "SCRAM-SHA-512"][..], &carol].concat());
    assert!(gone.contains("Completed updating config for user carol"), "{gone}\n{}", outer.log());
    outer.until_logged(&["admin: users of virtual cluster main by User:audit from 127.0.0.1: 200"]);
    let file = fs::read_to_string(files.0.join("clients.scram")).expect("the file");
    assert!(file.contains("billing ") && !file.contains("carol"), "{file}");
}
