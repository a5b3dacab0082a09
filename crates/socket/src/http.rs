//! An HTTP client for identity providers and etcd. Each request uses its own connection.

use crate::{connect::Connector, encrypt::encrypt, tls::Watched, transport::Transport};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Method, Request,
    body::Incoming,
    client::conn::http1,
    header::{ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderValue, USER_AGENT},
};
use hyper_util::rt::TokioIo;
use pointsman_core::{
    config::{ClientTls, Endpoint, HttpUrl},
    limits::{PROVIDER_ANSWER, PROVIDER_TIMEOUT},
    secret::Secret,
};
use std::{
    error::Error,
    fmt,
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
    time::Duration,
};
use tokio::time::timeout;

const AGENT: &str = concat!("pointsman/", env!("CARGO_PKG_VERSION"));

/// A client for one URL. Each request resolves the name and reads the CA file again.
#[derive(Debug)]
pub struct HttpClient {
    url: HttpUrl,
    tls: Option<Watched<ClientTls>>,
    connector: Connector,
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The status code. Redirections are not followed.
    pub status: u16,
    /// The body.
    pub body: Bytes,
}

/// The URL without its query.
impl fmt::Display for HttpClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.url.fmt(f)
    }
}

impl HttpClient {
    /// A client for this URL.
    pub fn new(endpoint: &Endpoint, connector: &Connector) -> Self {
        let tls = endpoint.url.https.then(|| endpoint.tls.clone().into());
        Self { url: endpoint.url.clone(), tls, connector: connector.clone() }
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// There was no response within [`PROVIDER_TIMEOUT`], or it is too large.
    pub async fn get(&self) -> Result<Answer, String> {
        self.send(self.request(Method::GET, &self.url.target, Bytes::new())).await
    }

    /// Sends a form with an `Authorization` header.
    ///
    /// # Errors
    /// There was no response within [`PROVIDER_TIMEOUT`], or it is too large.
    pub async fn post(&self, form: String, authorization: &Secret) -> Result<Answer, String> {
        let mut request = self.request(Method::POST, &self.url.target, form.into());
        let headers = request.headers_mut();
        headers.insert(AUTHORIZATION, sensitive(authorization)?);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        self.send(request).await
    }

    /// Calls a method of the service: sends JSON to `target`, a path on the same host.
    ///
    /// # Errors
    /// There was no response within `patience`, or it has more than `most` bytes.
    pub async fn call(
        &self,
        target: &str,
        json: Bytes,
        authorization: Option<&Secret>,
        patience: Duration,
        most: usize,
    ) -> Result<Answer, String> {
        self.send_within(self.json_request(target, json, authorization)?, patience, most).await
    }

    /// Sends a request whose response does not end: `on_data` is called for each part, which is then dropped. The caller limits the time.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn follow(
        &self,
        target: &str,
        json: Bytes,
        authorization: Option<&Secret>,
        on_data: &(dyn Fn() + Sync),
    ) -> Result<(), String> {
        let parts = |mut answer: hyper::Response<Incoming>| async move {
            while let Some(part) = answer.frame().await {
                part.map_err(|e| describe(&e))?;
                on_data();
            }
            Ok(())
        };
        self.exchange(self.json_request(target, json, authorization)?, PROVIDER_TIMEOUT, parts).await
    }

    fn json_request(
        &self,
        target: &str,
        json: Bytes,
        authorization: Option<&Secret>,
    ) -> Result<Request<Full<Bytes>>, String> {
        let mut request = self.request(Method::POST, target, json);
        let headers = request.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if let Some(authorization) = authorization {
            headers.insert(AUTHORIZATION, sensitive(authorization)?);
        }
        Ok(request)
    }

    fn request(&self, method: Method, target: &str, body: Bytes) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method;
        // Target and host come from a valid URL.
        *request.uri_mut() = target.parse().unwrap_or_default();
        let host = HeaderValue::from_str(&self.url.host()).unwrap_or(HeaderValue::from_static(""));
        let headers = request.headers_mut();
        headers.insert(HOST, host);
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        request
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Answer, String> {
        self.send_within(request, PROVIDER_TIMEOUT, PROVIDER_ANSWER).await
    }

    async fn send_within(
        &self,
        request: Request<Full<Bytes>>,
        patience: Duration,
        most: usize,
    ) -> Result<Answer, String> {
        let answer = timeout(patience, self.exchange(request, patience, |answer| read(answer, most))).await;
        answer.unwrap_or_else(|_| Err(format!("no answer within {patience:?}")))
    }

    async fn exchange<T, F: Future<Output = Result<T, String>>>(
        &self,
        request: Request<Full<Bytes>>,
        patience: Duration,
        read: impl FnOnce(hyper::Response<Incoming>) -> F,
    ) -> Result<T, String> {
        let socket = self.connector.connect(&self.url.address, patience).await.map_err(|e| e.to_string())?;
        let transport = match &self.tls {
            Some(tls) => {
                encrypt(tls, socket, &self.url.address.host).await.map_err(|e| e.to_string())?.into()
            }
            None => Transport::from(socket),
        };
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(transport)).await.map_err(|e| describe(&e))?;
        let answered = async move {
            let answer = sender.send_request(request).await.map_err(|e| describe(&e))?;
            read(answer).await
        };
        drive(connection, answered).await
    }
}

/// A header value that is kept out of logs.
fn sensitive(text: &Secret) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::from_str(text.expose())
        .map_err(|_| "the credentials have a character that no HTTP header can have")?;
    value.set_sensitive(true);
    Ok(value)
}

async fn read(answer: hyper::Response<Incoming>, most: usize) -> Result<Answer, String> {
    let status = answer.status().as_u16();
    let body = Limited::new(answer.into_body(), most).collect().await;
    let body = body.map_err(|error| format!("its answer cannot be read: {error}"))?.to_bytes();
    Ok(Answer { status, body })
}

/// Runs `work` while `connection` makes progress.
async fn drive<T>(connection: impl Future, work: impl Future<Output = T>) -> T {
    let (mut connection, mut work) = (pin!(connection), pin!(work));
    let mut over = false;
    poll_fn(|cx| {
        // The connection may end before the response has been read.
        over = over || connection.as_mut().poll(cx).is_ready();
        match work.as_mut().poll(cx) {
            Poll::Ready(done) => Poll::Ready(done),
            Poll::Pending => Poll::Pending,
        }
    })
    .await
}

/// The message of an error with its cause, which hyper leaves out.
fn describe(error: &hyper::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}
