//! Requests to the admin API, blocking, one a connection: all that `status`, `switch`, `reload` and `top` need of a client.

use crate::{
    args::{AdminArgs, LoginArgs, Scheme},
    error::Error,
    users::ask_hidden,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use pointsman_control::text_file;
use pointsman_core::{
    config::{ClientTls, ServerNameRule},
    secret::Secret,
};
use pointsman_socket::tls::Reads;
use serde_json::Value;
use std::{
    env,
    io::{self, IsTerminal, Read, Write},
    net::{TcpStream, ToSocketAddrs},
    sync::Arc,
    time::Duration,
};
use tokio_rustls::rustls::{self, ClientConfig, ClientConnection, StreamOwned, pki_types::ServerName};

const CONNECT: Duration = Duration::from_secs(2);
const ANSWER: Duration = Duration::from_secs(10);
/// The status of 1,000 slots is about 100 KiB.
const LARGEST: u64 = 64 << 20;

/// An admin API, and who asks it.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    address: String,
    /// `None`: plain HTTP.
    tls: Option<Arc<ClientConfig>>,
    /// The value of `Authorization`.
    login: Option<Secret>,
}

impl Server {
    /// Reads the CA and the token, or asks for the password.
    pub(crate) fn new(args: &AdminArgs) -> Result<Self, Error> {
        let (scheme, address) = args.endpoint()?;
        let tls = || {
            let tls = ClientTls {
                ca_file: args.ca_file.clone(),
                identity: None,
                server_name: ServerNameRule::Host,
            };
            tls.read()
                .map(Arc::new)
                .map_err(|fault| format!("--ca-file: {}; {}", fault.problem, fault.remedy))
        };
        let login = authorization(&args.login())?;
        Ok(Self { address: address.into(), tls: (scheme == Scheme::Https).then(tls).transpose()?, login })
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

    /// The body of a 200 answer, from a server that may be silent for `silence` at most.
    pub(crate) fn get_within(&self, path: &str, silence: Duration) -> Result<String, Error> {
        match self.send("GET", path, "", silence)? {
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

    fn send(&self, method: &str, path: &str, body: &str, silence: Duration) -> Result<(u16, String), Error> {
        let address = &self.address;
        let answer = self.ask(method, path, body, silence).map_err(|error| {
            let by_tls = matches!(error.get_ref(), Some(source) if source.is::<rustls::Error>());
            let hint = "compare https:// in --admin, and --ca-file, with `admin.tls`";
            if by_tls {
                format!("{address}: {error}; {hint}")
            } else {
                unreachable(address, &error.to_string())
            }
        });
        let answer = answer.map_err(Error::NoAnswer)?;
        let not_http = || Error::NoAnswer(format!("{address} does not speak HTTP"));
        let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(not_http)?;
        let code = head.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or_else(not_http)?;
        match code {
            401 if self.login.is_some() => Err(Error::LoginRefused { address: address.clone() }),
            401 => Err(Error::LoginMissing { address: address.clone() }),
            _ => Ok((code, body.to_owned())),
        }
    }

    fn ask(&self, method: &str, path: &str, body: &str, silence: Duration) -> io::Result<String> {
        let stream = connect(&self.address)?;
        stream.set_read_timeout(Some(silence))?;
        stream.set_write_timeout(Some(silence))?;
        // Without users the API answers to loopback names alone, and a machine may have others for itself.
        let peer = stream.peer_addr()?;
        let host = if peer.ip().is_loopback() { peer.to_string() } else { self.address.clone() };
        let length =
            if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let login = self.login.as_ref().map(|login| format!("Authorization: {}\r\n", login.expose()));
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nUser-Agent: {}\r\n{}{length}\r\n{body}",
            caller(),
            login.unwrap_or_default(),
        );
        let Some(tls) = &self.tls else { return exchange(stream, &request) };
        let name = self.address.rsplit_once(':').map_or(&*self.address, |(host, _)| host);
        let name =
            ServerName::try_from(name.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        let session = ClientConnection::new(tls.clone(), name).map_err(io::Error::other)?;
        exchange(StreamOwned::new(session, stream), &request)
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

fn exchange(mut stream: impl Read + Write, request: &str) -> io::Result<String> {
    stream.write_all(request.as_bytes())?;
    stream.flush()?;
    let mut answer = String::new();
    stream.take(LARGEST).read_to_string(&mut answer)?;
    Ok(answer)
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

/// The first address of the name that accepts.
fn connect(address: &str) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for address in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, CONNECT) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_testkit::kafka::free_ports;
    use std::net::TcpListener;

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
            assert!(request[..read].starts_with(b"GET /v1/status HTTP/1.1\r\nHost: 127.0.0.1:"));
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
        assert!(error.starts_with(&format!("no admin API at {nobody}: Connection refused")), "{error}");
    }
}
