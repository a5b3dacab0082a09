//! What changes while clients are connected: certificates, users, and somebody who guesses passwords.

use crate::security::{
    LIMIT, Stage, pointsman,
    support::{Listen, Proxy, Scratch},
};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, ClientError, Login, Tls, connection::Connection},
};
use pointsman_testkit::{
    process::wait_for,
    security::{PASSWORD, USER, guesses},
};
use pointsman_wire::{Struct, Value};
use std::{
    fs,
    net::SocketAddr,
    time::{Duration, Instant},
};
use tokio::{runtime::Handle, task::block_in_place};

const METADATA: i16 = 3;
const HANDSHAKE: i16 = 17;
const AUTHENTICATE: i16 = 36;

/// A client that trusts this directory's CA.
fn client(stage: &Stage, files: &Scratch) -> ClientConfig {
    let ca = fs::read_to_string(files.0.join("ca.pem")).expect("a CA");
    let login = Login { mechanism: "PLAIN", user: "billing".to_owned(), password: "secret".to_owned() };
    ClientConfig::new([stage.inner.bootstrap()])
        .tls(Some(Tls::trusting(&ca).expect("a CA")))
        .login(Some(login))
}

async fn connect(stage: &Stage, files: &Scratch) -> Result<Connection, ClientError> {
    Connection::open(&stage.inner.bootstrap(), &client(stage, files)).await
}

/// One request that a broker answers.
async fn ask(connection: &Connection) -> Result<Struct, ClientError> {
    let nothing = Struct::new().with("Topics", Value::Array(Vec::new()));
    connection.call(METADATA, connection.version(METADATA, 4)?, &nothing).await
}

/// Tries until it works.
fn eventually<T, E: ToString>(mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let runtime = Handle::current();
    let once = || runtime.block_on(attempt()).map_err(|e| e.to_string());
    block_in_place(|| wait_for(LIMIT, once)).unwrap_or_else(|e| panic!("{e}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_swapped_under_200_connections() {
    let stage = Stage::start("").await;
    let mut open = Vec::new();
    for _ in 0..200 {
        open.push(connect(&stage, &stage.files).await.expect("a login"));
    }
    let renewed = Scratch::new();
    pointsman(&renewed, &["certs", "--broker", "127.0.0.1", "--proxy", "localhost", "--out", "."], "");
    for file in ["127.0.0.1.key", "127.0.0.1.pem"] {
        fs::copy(renewed.0.join(file), stage.files.0.join(file)).expect("copied");
    }
    eventually(async || connect(&stage, &renewed).await);
    assert!(connect(&stage, &stage.files).await.is_err(), "its CA has not signed the new certificate");
    for connection in &open {
        ask(connection).await.expect("connections stay");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_user_is_out_within_one_lifetime() {
    const LIFETIME: Duration = Duration::from_secs(2);
    let stage = Stage::start(", max_reauth: 2s").await;
    // On a busy machine a login can expire before the next step.
    let renewing = eventually(async || {
        let connection = connect(&stage, &stage.files).await.map_err(|e| e.to_string())?;
        log_in_again(&connection).await.map(|()| connection)
    });
    let working = eventually(async || connect(&stage, &stage.files).await);
    let entered = Instant::now();
    pointsman(&stage.files, &["users", "remove", "billing", "-f", "users.scram"], "");
    eventually(async || match log_in_again(&renewing).await {
        Ok(()) => Err("the user is still let in"),
        Err(_) => Ok(()),
    });
    assert!(ask(&renewing).await.is_err(), "a refused login ends the connection");
    assert!(connect(&stage, &stage.files).await.is_err(), "nor can the user come back");
    eventually(async || {
        let asked = Instant::now();
        if ask(&working).await.is_err() {
            return Ok(());
        }
        assert!(asked < entered + LIFETIME, "served {:?} after the login", asked - entered);
        Err("the client is still served")
    });
}

/// As clients do before their login ends (KIP-368).
async fn log_in_again(connection: &Connection) -> Result<(), String> {
    let message = Value::Bytes(Bytes::from_static(b"\0billing\0secret"));
    for (api, body) in [
        (HANDSHAKE, Struct::new().with("Mechanism", "PLAIN")),
        (AUTHENTICATE, Struct::new().with("AuthBytes", message)),
    ] {
        let answer = connection.call(api, 1, &body).await.map_err(|e| e.to_string())?;
        match answer.i16("ErrorCode") {
            0 => {}
            code => return Err(format!("api {api}: error code {code}")),
        }
    }
    Ok(())
}

/// Clients that connect right after a failed login begin on the login thread, and take their TLS session to a worker.
#[tokio::test(flavor = "multi_thread")]
async fn clients_that_log_in_while_other_logins_fail_work_afterwards() {
    let stage = Stage::start("").await;
    let wrong = Login { mechanism: "PLAIN", user: "nobody".to_owned(), password: "guess".to_owned() };
    let wrong = client(&stage, &stage.files).login(Some(wrong));
    let mut open = Vec::new();
    for _ in 0..10 {
        assert!(Connection::open(&stage.inner.bootstrap(), &wrong).await.is_err());
        for _ in 0..3 {
            open.push(connect(&stage, &stage.files).await.expect("a login"));
        }
    }
    for connection in &open {
        assert!(!ask(connection).await.expect("an answer").array("Brokers").is_empty());
        log_in_again(connection).await.expect("a new login");
        ask(connection).await.expect("an answer after it");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_guesses_passwords_gets_nowhere_and_stops_no_other_user() {
    let files = Scratch::new();
    pointsman(&files, &["users", "add", guesses::TARGET, "-f", "users.scram"], PASSWORD);
    pointsman(&files, &["users", "add", USER, "-f", "users.scram"], PASSWORD);
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let rules = format!(
        "    sasl: {{ mechanisms: [PLAIN], users_file: {}/users.scram }}\n    authorization: allow_everything\n",
        files.0.display()
    );
    block_in_place(|| {
        let servers =
            format!("{{ bootstrap_servers: [{}], health: {{ timeout: 20s }} }}", cluster.bootstrap());
        let proxy = Proxy::start(&[("primary", servers)], &Listen::One, &rules);
        proxy.wait_active("primary", LIMIT);
        let address = SocketAddr::from(([127, 0, 0, 1], proxy.ports[0]));
        // A password that was right once is taken however many are guessed.
        let before = guesses::play(address, 0, Duration::from_millis(100));
        assert_eq!(before.failures, Vec::<String>::new());
        // On a busy machine few come through.
        let begun = Instant::now();
        let mut refused = 0;
        while refused <= 100 {
            let outcome = guesses::play(address, 70, Duration::from_secs(2));
            assert_eq!((outcome.accepted, &outcome.failures), (0, &Vec::new()), "others are served");
            refused += outcome.refused;
            assert!(begun.elapsed() < LIMIT, "{refused} guesses were refused");
        }
    });
}
