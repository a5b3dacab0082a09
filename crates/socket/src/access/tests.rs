//! Logins against a server that speaks with the other side of the same conversations.

use super::*;
use crate::{dial::Dialer, secrets};
use bytes::Bytes;
use pointsman_core::{
    access::auth::{
        Mechanism,
        client::Credentials,
        login::{Outcome, Realm},
        scram::{Credential, Hash},
        users::Users,
    },
    config::{self, Address, ClusterSasl, SecretSource},
    limits::SCRAM_MIN_ITERATIONS,
    support::secret::Secret,
};
use pointsman_wire::value::{Struct, Value, decode_request, encode_response};
use std::io;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    time::timeout,
};

fn realm(mechanisms: &[Mechanism]) -> Realm {
    let mut users = Users::default();
    let user = users.0.entry("pointsman".into()).or_default();
    for hash in Hash::ALL {
        user.set(Credential::derive(hash, "secret", b"salt".to_vec(), SCRAM_MIN_ITERATIONS));
    }
    let mut realm = Realm::new(mechanisms.to_vec(), [7; 32]);
    realm.users = users;
    realm
}

/// Serves a connection until its login ends.
async fn serve(realm: Realm, mut stream: TcpStream) -> io::Result<()> {
    let mut login = None;
    loop {
        let size = stream.read_u32().await? as usize;
        let mut frame = vec![0; size];
        stream.read_exact(&mut frame).await?;
        let (key, version, correlation, _, request) = decode_request(&Bytes::from(frame)).expect("a request");
        let mut over = false;
        let answer = match key {
            18 => {
                let api = Struct::new().with("ApiKey", 36_i16).with("MaxVersion", 2_i16);
                Struct::new().with("ApiKeys", vec![api])
            }
            17 => {
                login = realm.begin(request.str("Mechanism"));
                let names = realm.mechanisms.iter().map(|m| Value::from(m.name())).collect();
                let code = if login.is_some() { 0 } else { 33_i16 };
                Struct::new().with("ErrorCode", code).with("Mechanisms", Value::Array(names))
            }
            _ => {
                let message = request.bytes("AuthBytes").expect("a message");
                match login.take().expect("a handshake").next(
                    &realm,
                    message,
                    [127, 0, 0, 1].into(),
                    Duration::ZERO,
                ) {
                    Outcome::Challenge(next, auth_bytes) => {
                        login = Some(next);
                        Struct::new().with("AuthBytes", Bytes::from(auth_bytes))
                    }
                    Outcome::Done(_, auth_bytes) => {
                        over = true;
                        Struct::new()
                            .with("AuthBytes", Bytes::from(auth_bytes))
                            .with("SessionLifetimeMs", 60_000_i64)
                    }
                    Outcome::Refused(_)
                    | Outcome::UserRefused(..)
                    | Outcome::UnknownKey(_)
                    | Outcome::Ask(..) => Struct::new().with("ErrorCode", 58_i16),
                }
            }
        };
        let frame = encode_response(key, version, correlation, &answer).expect("an answer");
        stream.write_all(&frame).await?;
        if over {
            return Ok(());
        }
    }
}

fn rules(mechanism: Mechanism, password: &str) -> ClusterAccess {
    let login = config::Login::Password {
        username: "pointsman".into(),
        password: SecretSource::Text(Secret::new(password.into())),
    };
    ClusterAccess { sasl: Some(ClusterSasl { mechanism, login }), ..ClusterAccess::default() }
}

async fn enter(offered: &[Mechanism], mechanism: Mechanism, password: &str) -> Result<Opened, AccessError> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let socket = TcpStream::connect(listener.local_addr()?).await?;
    let access = Access::new(&rules(mechanism, password), &Connector::default());
    let server = serve(realm(offered), listener.accept().await?.0);
    let (entered, _) =
        tokio::join!(async { access.enter(socket, "localhost", &OnBehalf::Pointsman).await }, server);
    entered
}

/// The broker grants 60 s, of which the login has used a part.
fn assert_lifetime(opened: &Opened) {
    assert!(opened.lifetime.is_some_and(|left| (30..=60).contains(&left.as_secs())), "{opened:?}");
}

#[tokio::test]
async fn each_mechanism_logs_in_and_learns_for_how_long() {
    for mechanism in [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512] {
        let opened = enter(&Mechanism::ALL, mechanism, "secret").await.expect("the right password");
        assert_lifetime(&opened);
    }
}

#[tokio::test]
async fn a_refusal_says_what_to_compare_and_no_secret() {
    let wrong =
        enter(&Mechanism::ALL, Mechanism::ScramSha512, "hunter2").await.expect_err("a wrong password");
    assert_eq!(
        wrong.to_string(),
        "SASL: the broker refuses the SCRAM-SHA-512 credentials: compare `sasl` with the cluster's users"
    );
    let other = enter(&[Mechanism::Plain], Mechanism::ScramSha512, "secret").await.expect_err("not offered");
    assert_eq!(
        other.to_string(),
        "SASL: the broker does not offer SCRAM-SHA-512; it has PLAIN: change the `mechanism` of `sasl`"
    );
}

#[tokio::test]
async fn secrets_are_read_where_they_are_said_to_be() {
    let exec = |words: &[&str]| SecretSource::Exec(words.iter().map(ToString::to_string).collect());
    let read = secrets::read(&exec(&["printf", "a b\\r\\n"])).await.expect("a secret");
    assert_eq!(read.expose(), "a b");
    for (source, expected) in [
        (exec(&["false"]), "the program false failed: exit status: 1"),
        (exec(&["true"]), "the program true has no secret"),
        (
            SecretSource::Env("POINTSMAN_NO_SUCH".into()),
            "the environment variable POINTSMAN_NO_SUCH is not set",
        ),
    ] {
        assert_eq!(secrets::read(&source).await.expect_err("no secret"), expected);
    }
}

#[tokio::test]
async fn a_login_that_outlasts_its_caller_is_resumed_by_the_next_one() {
    const PATIENCE: Duration = Duration::from_secs(120);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let address = Address { host: address.ip().to_string().into(), port: address.port() };
    let (dialer, name) = (Dialer::default(), Arc::from("busy"));
    dialer.set_access(Arc::clone(&name), &rules(Mechanism::Plain, "secret"));
    let dialer = dialer.of(&name);
    // given a broker that has not answered when the caller gives up
    let begun = async {
        let (stream, _) = listener.accept().await?;
        stream.peek(&mut [0]).await.map(|_| stream)
    };
    let stream = tokio::select! {
        _ = dialer.open(&address, PATIENCE) => panic!("nobody answers"),
        begun = begun => begun.expect("a login begins"),
    };
    // when
    let both = async { tokio::join!(dialer.open(&address, PATIENCE), serve(realm(&Mechanism::ALL), stream)) };
    let (opened, _) = timeout(PATIENCE, both).await.expect("no other connection is needed");
    // then
    assert_lifetime(&opened.expect("the right password"));
}

#[tokio::test]
async fn a_spare_connection_serves_only_those_for_whom_pointsman_logs_in_as_itself() {
    let mut rules = rules(Mechanism::Plain, "secret");
    rules.credentials.insert("billing".into(), rules.sasl.clone().expect("a login"));
    let (name, broker) = (Arc::<str>::from("standby"), Address { host: "127.0.0.1".into(), port: 1 });
    let dialer = Dialer::default().of(&name);
    dialer.set_access(name.clone(), &rules);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let add = async || {
        let socket = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("connects");
        let opened = Opened { transport: socket.into(), lifetime: None, renaming: None };
        dialer.access().expect("it is set").spares.add(&broker, opened);
    };
    let takes = |who| dialer.clone().on_behalf(who).take_spare(&broker).is_some();
    let password = Secret::new("theirs".into());
    let forwarded = Credentials::Password { mechanism: Mechanism::Plain, user: "audit".into(), password };

    add().await;
    assert!(!takes(OnBehalf::Principal("billing".into())), "it has credentials of its own");
    assert!(!takes(OnBehalf::Client(forwarded.into())), "the cluster has to judge it");
    assert!(takes(OnBehalf::Principal("audit".into())));
    add().await;
    dialer.set_access(name, &rules);
    assert!(!takes(OnBehalf::Pointsman), "a reload ends those with the former credentials");
}
