//! Blocking requests to the admin API.

use crate::{
    args::{AdminArgs, LoginArgs, Scheme},
    error::Error,
    users::ask_hidden,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use pointsman_control::text_file;
use pointsman_core::{
    config::{ClientTls, Endpoint, HttpUrl},
    support::secret::Secret,
};
use pointsman_socket::{Connector, HttpClient, HttpError, HttpRequest, tls::Reads};
use serde_json::Value;
use std::{
    env,
    io::{self, IsTerminal},
    net::ToSocketAddrs,
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::runtime::{Builder, Runtime};

const ANSWER: Duration = Duration::from_secs(10);
/// The status of 1,000 slots is about 100 KiB.
const LARGEST: usize = 64 << 20;

/// Runs the requests, on the thread that waits for them.
static RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_current_thread().enable_all().build());

/// An admin API, and who asks it.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    address: String,
    /// The value of `Host`.
    host: String,
    client: Arc<HttpClient>,
    /// The value of `Authorization`.
    login: Option<Secret>,
}

impl Server {
    /// Reads the CA and the token, or asks for the password.
    pub(crate) fn new(args: &AdminArgs) -> Result<Self, Error> {
        let (scheme, address) = args.endpoint()?;
        let (address, login) = (address.to_owned(), authorization(&args.login())?);
        let scheme = if scheme == Scheme::Https { "https" } else { "http" };
        let url = HttpUrl::parse(&format!("{scheme}://{address}"));
        let url = url.ok_or_else(|| Error::NoAnswer(unreachable(&address, "expected HOST:PORT")))?;
        let tls = ClientTls { ca_file: args.ca_file.clone(), ..ClientTls::default() };
        if url.https {
            let remedy = "name a PEM file with the certificate of the admin API, or with that of its CA";
            tls.read().map_err(|fault| format!("--ca-file: {}; {remedy}", fault.problem))?;
        }
        // Without users the API answers to loopback names alone, and a machine may have others for itself.
        let local = address.to_socket_addrs().into_iter().flatten().find(|peer| peer.ip().is_loopback());
        let host = local.map_or_else(|| address.clone(), |peer| peer.to_string());
        let client = Arc::new(HttpClient::new(&Endpoint { url, tls }, &Connector::default()));
        Ok(Self { address, host, client, login })
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// The virtual cluster that a command is for: the named one, or else the only one, or else `main`.
    ///
    /// A refused login gives `-`. The command is then sent and refused, so that the audit log has it without a guessed name.
    pub(crate) fn virtual_cluster(&self, named: Option<&str>) -> Result<String, Error> {
        if let Some(name) = named {
            return Ok(name.to_owned());
        }
        match self.get_any("/v1/config") {
            // An older process has no such route.
            Ok((200 | 404, body)) => Ok(only_virtual_cluster(&body).unwrap_or_else(|| "main".into())),
            Ok(_) | Err(Error::LoginRefused { .. } | Error::LoginMissing { .. }) => Ok("-".into()),
            Err(error) => Err(error),
        }
    }

    /// The body of a 200 answer; anything else in words.
    pub(crate) fn get(&self, path: &str) -> Result<String, Error> {
        self.get_within(path, ANSWER)
    }

    /// The body of a 200 answer, which may take `patience` at most.
    pub(crate) fn get_within(&self, path: &str, patience: Duration) -> Result<String, Error> {
        match self.send("GET", path, "", patience)? {
            (200, body) => Ok(body),
            (code, body) => {
                Err(format!("{} answered {code} to GET {path}: {}", self.address, body.trim()).into())
            }
        }
    }

    /// Code and body of any answer to a GET.
    pub(crate) fn get_any(&self, path: &str) -> Result<(u16, String), Error> {
        self.send("GET", path, "", ANSWER)
    }

    /// Code and body of the answer to a POST.
    pub(crate) fn post(&self, path: &str, body: &str) -> Result<(u16, String), Error> {
        self.send("POST", path, body, ANSWER)
    }

    /// The same for a request that may take `more` time than others.
    pub(crate) fn post_slow(&self, path: &str, body: &str, more: Duration) -> Result<(u16, String), Error> {
        self.send("POST", path, body, ANSWER + more)
    }

    fn send(&self, method: &str, path: &str, body: &str, patience: Duration) -> Result<(u16, String), Error> {
        let address = &self.address;
        let runtime = RUNTIME.as_ref().map_err(|error| format!("no request can be sent: {error}"))?;
        if method != "GET" {
            // A command is never resent, so it must not meet a connection that the server has just closed.
            self.client.disconnect();
        }
        let caller = caller();
        let request = HttpRequest::new(method, path, body.to_owned())
            .header("host", &self.host)
            .header("user-agent", &caller)
            .authorization(self.login.as_ref());
        let answer = runtime.block_on(self.client.send(&request, patience, LARGEST));
        let answer = answer.map_err(|error| Error::NoAnswer(self.explain(&error)))?;
        match answer.status {
            401 if self.login.is_some() => Err(Error::LoginRefused { address: address.clone() }),
            401 => Err(Error::LoginMissing { address: address.clone() }),
            code => Ok((code, String::from_utf8_lossy(&answer.body).into_owned())),
        }
    }

    fn explain(&self, error: &HttpError) -> String {
        let address = &self.address;
        match error {
            HttpError::Tls(why) => {
                // The remedy behind the cause names keys of the configuration, which a command does not have.
                let cause = why.split(": ").next().unwrap_or_default().replace("`tls.ca_file`", "--ca-file");
                format!("{address}: {cause}; compare https:// in --admin, and --ca-file, with `admin.tls`")
            }
            HttpError::NotHttp => format!("{address} does not speak HTTP"),
            HttpError::Invalid(_) | HttpError::TooLarge(_) => format!("{address}: {error}"),
            _ => unreachable(address, &error.to_string()),
        }
    }
}

/// From the answer to `GET /v1/config`. `None`: there are several, or the answer names none.
fn only_virtual_cluster(body: &str) -> Option<String> {
    let answer: Value = serde_json::from_str(body).ok()?;
    let all = answer["config"]["virtual_clusters"].as_object()?;
    all.keys().next().filter(|_| all.len() == 1).cloned()
}

/// What to do about an admin API that does not answer.
pub(crate) fn unreachable(address: &str, error: &str) -> String {
    format!(
        "no admin API at {address}: {error}; start `pointsman run`, or name its `admin.listen` with --admin"
    )
}

/// The value of `Authorization`.
fn authorization(login: &LoginArgs) -> Result<Option<Secret>, String> {
    let token = |text: &str, of: &dyn std::fmt::Display| {
        let token = text.trim();
        let one_word = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        one_word
            .then(|| Some(Secret::new(format!("Bearer {token}"))))
            .ok_or(format!("{of} has no token: expected one word"))
    };
    let secret = |name: &str| env::var(name).map_err(|_| format!("{name} is no text"));
    Ok(match login {
        LoginArgs::Nobody => None,
        LoginArgs::Token => token(&secret("POINTSMAN_TOKEN")?, &"POINTSMAN_TOKEN")?,
        LoginArgs::TokenFile(file) => {
            let text =
                text_file::read(file).map_err(|e| format!("{} cannot be read: {e}", file.display()))?;
            token(&text, &file.display())?
        }
        LoginArgs::User(name) => {
            let password = match env::var_os("POINTSMAN_PASSWORD") {
                Some(_) => secret("POINTSMAN_PASSWORD")?,
                None if io::stdin().is_terminal() => ask_hidden(&format!("password of {name}: "))?,
                None => {
                    return Err(format!("no password of {name}: set POINTSMAN_PASSWORD, or use a terminal"));
                }
            };
            let login = STANDARD.encode(format!("{name}:{password}"));
            Some(Secret::new(format!("Basic {login}")))
        }
    })
}

/// Who asks: the log and the history of switches name him.
fn caller() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|name| env::var(name).ok());
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let caller = format!("pointsman ({}@{})", user.as_deref().unwrap_or("unknown"), host.trim());
    caller.chars().filter(|c| c.is_ascii_graphic() || *c == ' ').collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_testkit::kafka::free_ports;
    use std::{
        io::{Read, Write},
        net::TcpListener,
    };

    fn server(address: &str) -> Server {
        Server::new(&address.into()).expect("no file is read")
    }

    /// A server that gives one answer to one request.
    fn serve(answer: &'static str) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("a bound socket").to_string();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a client");
            let mut request = [0; 1024];
            let read = stream.read(&mut request).expect("a request");
            let request = String::from_utf8_lossy(&request[..read]);
            assert!(
                request.starts_with("GET /v1/status HTTP/1.1\r\n") && request.contains("host: 127.0.0.1:")
            );
            stream.write_all(answer.as_bytes()).expect("an open connection");
        });
        server(&address)
    }

    #[test]
    fn none_of_several_virtual_clusters_is_the_only_one() {
        let only = |all: &str| only_virtual_cluster(&format!(r#"{{"config":{{"virtual_clusters":{all}}}}}"#));
        assert_eq!(only(r#"{"eu":{}}"#).as_deref(), Some("eu"));
        for all in [r#"{"eu":{},"main":{}}"#, r#"{"eu":{},"us":{}}"#, "{}", "null", "<html>"] {
            assert_eq!(only(all), None, "{all}");
        }
    }

    #[test]
    fn an_answer_gives_its_body_and_anything_else_is_said_in_words() {
        let get = |server: &Server| server.get("/v1/status").map_err(|error| error.to_string());
        assert_eq!(get(&serve("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")), Ok("{}".into()));

        let server = serve("HTTP/1.1 503 Service Unavailable\r\n\r\n{\"error\":\"stopping\"}\n");
        let expected =
            format!("{} answered 503 to GET /v1/status: {{\"error\":\"stopping\"}}", server.address);
        assert_eq!(get(&server), Err(expected));

        let server = serve("HTTP/1.1 401 Unauthorized\r\n\r\n{}");
        let expected = format!("{} asks who you are: add --user NAME or --token-file FILE", server.address);
        assert_eq!(get(&server), Err(expected));

        let server = serve("SSH-2.0");
        assert_eq!(get(&server), Err(format!("{} does not speak HTTP", server.address)));
    }

    #[test]
    fn nobody_who_listens_is_said_with_what_to_do() {
        let nobody = format!("127.0.0.1:{}", free_ports(1).expect("a port")[0]);
        let error = server(&nobody).get("/v1/status").expect_err("nobody listens").to_string();
        assert!(error.starts_with(&format!("no admin API at {nobody}: connection refused")), "{error}");
    }
}
