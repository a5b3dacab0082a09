//! The reuse of connections, against a server that notes on which connection each request arrives.

use super::*;
use crate::{
    Transport,
    tls::{
        Reads, accept,
        keys_tests::{client, fixture, listener},
    },
};
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use pointsman_core::{
    config::{ClientTls, ListenerTls},
    limits::{HTTP_AGE, HTTP_IDLE},
};
use pointsman_testkit::process::run_dir;
use std::{
    fs,
    future::pending,
    sync::{Arc, Mutex},
};
use tokio::{net::TcpListener, time};

const DEADLINE: Duration = Duration::from_secs(120);

pub(crate) enum Reply {
    Answer(u16, &'static str),
    Close,
    Silence,
}

const OK: Reply = Reply::Answer(200, "ok");

/// It ends with the runtime of its test.
pub(crate) struct Server {
    pub(crate) endpoint: Endpoint,
    seen: Arc<Mutex<Vec<usize>>>,
}

impl Server {
    /// `reply` gets each request with its number, from 0.
    pub(crate) async fn start(
        tls: Option<&ListenerTls>,
        reply: impl Fn(usize, &Request<Incoming>) -> Reply + Clone + Send + Sync + 'static,
    ) -> Self {
        let port = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url =
            HttpUrl::parse(&format!("{scheme}://{}", port.local_addr().expect("bound"))).expect("a URL");
        let server = Self { endpoint: Endpoint { url, tls: ClientTls::default() }, seen: Arc::default() };
        let (seen, tls) = (server.seen.clone(), tls.map(|tls| Arc::new(tls.read().expect("good files"))));
        tokio::spawn(async move {
            for connection in 0..100 {
                let (socket, _) = port.accept().await.expect("a client");
                let transport = match &tls {
                    Some(tls) => accept(socket, tls.clone(), &[]).await.map(Transport::from),
                    None => Ok(socket.into()),
                };
                let Ok(transport) = transport else { continue };
                let (seen, reply) = (seen.clone(), reply.clone());
                let service = service_fn(move |request| {
                    let mut seen = seen.lock().expect("no panic");
                    seen.push(connection);
                    respond(reply(seen.len() - 1, &request))
                });
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(transport), service));
            }
        });
        server
    }

    /// The connection of each request.
    pub(crate) fn connections(&self) -> Vec<usize> {
        self.seen.lock().expect("no panic").clone()
    }

    fn client(&self) -> HttpClient {
        HttpClient::new(&self.endpoint, &Connector::default())
    }
}

async fn respond(reply: Reply) -> Result<Response<String>, String> {
    match reply {
        Reply::Answer(status, body) => {
            Ok(Response::builder().status(status).body(body.into()).expect("a status"))
        }
        Reply::Close => Err("closed".into()),
        Reply::Silence => pending().await,
    }
}

async fn send(client: &HttpClient, method: &str) -> Result<u16, HttpError> {
    client.send(&HttpRequest::new(method, "/", ""), DEADLINE, 2).await.map(|answer| answer.status)
}

async fn skip(time: Duration) {
    time::pause();
    time::advance(time).await;
    time::resume();
}

#[tokio::test]
async fn a_connection_is_reused_until_it_is_old() {
    let server = Server::start(None, |_, _| OK).await;
    let (client, step) = (server.client(), HTTP_IDLE / 4);
    for _ in 0..=HTTP_AGE.as_secs() / step.as_secs() {
        assert_eq!(send(&client, "POST").await, Ok(200));
        skip(step).await;
    }
    let mut connections = server.connections();
    connections.dedup();
    assert_eq!(connections, [0, 1]);
}

#[tokio::test]
async fn only_a_repeatable_request_is_resent_when_a_reused_connection_ends() {
    for (method, expected) in [("GET", &[0, 0, 1, 1][..]), ("POST", &[0, 0, 1])] {
        let server = Server::start(None, |number, _| if number == 1 { Reply::Close } else { OK }).await;
        let client = server.client();
        assert_eq!(send(&client, method).await, Ok(200));
        assert_eq!(send(&client, method).await.is_ok(), method == "GET");
        assert_eq!(send(&client, method).await, Ok(200));
        assert_eq!(server.connections(), expected, "{method}");
    }
}

#[tokio::test]
async fn one_silent_connection_ends_the_others_too() {
    let server =
        Server::start(None, |_, request| if request.method() == "PUT" { Reply::Silence } else { OK }).await;
    let (client, short) = (server.client(), Duration::from_millis(1));
    assert_eq!(tokio::join!(send(&client, "GET"), send(&client, "GET")), (Ok(200), Ok(200)));
    assert_eq!(
        client.send(&HttpRequest::new("PUT", "/", ""), short, 2).await,
        Err(HttpError::Timeout(short))
    );
    assert_eq!(send(&client, "GET").await, Ok(200));
    assert!(server.connections().contains(&2), "{:?}", server.connections());
}

#[tokio::test]
async fn changed_certificates_apply_to_the_next_request() {
    let (tls, trusted) = (listener("leaf.pem", "p256.key", "ca.pem"), run_dir().join("http-ca.pem"));
    let mut server = Server::start(Some(&tls), |_, _| OK).await;
    let server_name = pointsman_core::config::ServerNameRule::Any;
    server.endpoint.tls = ClientTls { ca_file: Some(trusted.clone()), server_name, ..client(&tls) };
    fs::copy(fixture("ca.pem"), &trusted).expect("copied");
    let client = server.client();
    assert_eq!([send(&client, "GET").await, send(&client, "GET").await], [Ok(200), Ok(200)]);

    fs::copy(fixture("rsa2048.pem"), &trusted).expect("copied");
    skip(Duration::from_secs(1)).await;

    assert!(matches!(send(&client, "GET").await, Err(HttpError::Tls(why)) if why.contains("ca_file")));
    assert_eq!(server.connections(), [0, 0]);
    fs::remove_file(trusted).expect("a file");
}

#[tokio::test]
async fn a_large_answer_and_an_invalid_header_are_errors() {
    let client = Server::start(None, |_, _| Reply::Answer(200, "three")).await.client();
    assert_eq!(send(&client, "GET").await, Err(HttpError::TooLarge(2)));
    let request = HttpRequest::new("GET", "/", "").header("authorization", "a\nb");
    assert_eq!(client.send(&request, DEADLINE, 2).await, Err(HttpError::Invalid("authorization")));
}
