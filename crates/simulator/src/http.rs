//! As much of HTTP as the operator and the simulated etcd need: messages with a JSON body of known length.

use serde_json::Value;
use std::io;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

pub(crate) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self(BufReader::new(stream))
    }

    /// The path of a request or the status of a response, and the body.
    pub(crate) async fn read(&mut self) -> io::Result<(String, Value)> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.0.read_line(&mut head).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        self.0.read_exact(&mut body).await?;
        let word = head.split(' ').nth(1).unwrap_or_default();
        Ok((word.to_owned(), serde_json::from_slice(&body).unwrap_or_default()))
    }

    pub(crate) async fn write(&mut self, head: &str, body: &str) -> io::Result<()> {
        let length = body.len();
        self.write_raw(&format!(
            "{head}\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
        ))
        .await
    }

    pub(crate) async fn write_raw(&mut self, text: &str) -> io::Result<()> {
        self.0.write_all(text.as_bytes()).await
    }
}

/// A GET, or a POST of `body`. A status other than 2xx is an error with the body as its text.
pub(crate) async fn call(address: String, path: String, body: Option<Value>) -> Result<Value, String> {
    let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body.to_string()));
    let exchange = async {
        let mut connection = Connection::new(TcpStream::connect(&address).await?);
        connection.write(&format!("{method} {path} HTTP/1.1\r\nhost: localhost"), &body).await?;
        connection.read().await
    };
    let (status, answer) = exchange.await.map_err(|error| format!("{address}: {error}"))?;
    if status.starts_with('2') { Ok(answer) } else { Err(answer.to_string()) }
}
