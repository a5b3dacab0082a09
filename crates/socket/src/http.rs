//! The HTTP client for identity providers, schema registries, etcd and the admin API.
//!
//! It reuses connections, and drops all of them when a request fails. It never resends a request that the server may have
//! received, unless that is [repeatable](HttpRequest::repeatable).

mod pool;
#[cfg(test)]
pub(crate) mod tests;

use crate::{
    connect::Connector,
    encrypt::tls_refusal,
    error::{AccessError, DialError},
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::{
    Method, Request, Response,
    body::Incoming,
    header::{ACCEPT, HeaderValue, USER_AGENT},
};
use pointsman_core::{
    config::{Endpoint, HttpUrl},
    limits::{PROVIDER_ANSWER, PROVIDER_TIMEOUT},
    support::secret::Secret,
};
use pool::Pool;
use std::{error::Error, fmt, iter::successors, time::Duration};
use tokio::time::timeout;

const AGENT: &str = concat!("pointsman/", env!("CARGO_PKG_VERSION"));

/// A client for one server.
#[derive(Debug)]
pub struct HttpClient {
    url: HttpUrl,
    pool: Pool,
}

/// A request. It has no `Debug`, because any part may be secret.
pub struct HttpRequest<'a> {
    method: &'a str,
    target: &'a str,
    headers: Vec<(&'static str, &'a str)>,
    body: Bytes,
    is_repeatable: bool,
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The status code. Redirections are not followed.
    pub status: u16,
    /// The body.
    pub body: Bytes,
}

/// Why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HttpError {
    /// The request cannot be written.
    #[error("the request's {0} has a character that HTTP does not allow")]
    Invalid(&'static str),
    /// There is no connection, so nothing was sent.
    #[error("{0}")]
    Unreachable(String),
    /// One side refuses the other. The message says what to change.
    #[error("TLS: {0}")]
    Tls(String),
    /// The response is not HTTP.
    #[error("the port does not speak HTTP")]
    NotHttp,
    /// The connection ended. The request may have had an effect.
    #[error("{0}")]
    Broken(String),
    /// The deadline has passed. The request may have had an effect.
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    /// The body exceeds this number of bytes.
    #[error("its answer has more than {0} bytes")]
    TooLarge(usize),
}

impl<'a> HttpRequest<'a> {
    /// A request for a path with its query. Only a GET is repeatable.
    pub fn new(method: &'a str, target: &'a str, body: impl Into<Bytes>) -> Self {
        Self { method, target, headers: Vec::new(), body: body.into(), is_repeatable: method == Method::GET }
    }

    /// Sets a header. The name is in lower case.
    #[must_use]
    pub fn header(mut self, name: &'static str, value: &'a str) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Sets `Authorization`, if there is a value.
    #[must_use]
    pub fn authorization(mut self, value: Option<&'a Secret>) -> Self {
        self.headers.extend(value.map(|value| ("authorization", value.expose())));
        self
    }

    /// Whether it may arrive twice. If so, it is resent once when a reused connection ends without a response.
    #[must_use]
    pub fn repeatable(self, is_repeatable: bool) -> Self {
        Self { is_repeatable, ..self }
    }

    fn build(&self, url: &HttpUrl) -> Result<Request<Full<Bytes>>, HttpError> {
        let scheme = if url.https { "https" } else { "http" };
        let mut request = Request::builder()
            .method(self.method)
            .uri(format!("{scheme}://{}{}", url.host(), self.target))
            .header(USER_AGENT, AGENT)
            .header(ACCEPT, "application/json")
            .body(Full::new(self.body.clone()))
            .map_err(|_| HttpError::Invalid("path"))?;
        for &(name, value) in &self.headers {
            let mut value = HeaderValue::from_str(value).map_err(|_| HttpError::Invalid(name))?;
            value.set_sensitive(true);
            request.headers_mut().insert(name, value);
        }
        Ok(request)
    }
}

/// The URL without its query.
impl fmt::Display for HttpClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.url.fmt(f)
    }
}

impl HttpClient {
    /// A client for the server of this URL.
    pub fn new(endpoint: &Endpoint, connector: &Connector) -> Self {
        Self { url: endpoint.url.clone(), pool: Pool::new(endpoint, connector) }
    }

    /// Gets the URL.
    ///
    /// # Errors
    /// There was no response within [`PROVIDER_TIMEOUT`], or it is too large.
    pub async fn get(&self) -> Result<Answer, HttpError> {
        self.send(&HttpRequest::new("GET", &self.url.target, ""), PROVIDER_TIMEOUT, PROVIDER_ANSWER).await
    }

    /// Sends a request, and reads the whole response.
    ///
    /// # Errors
    /// There was no response within `patience`, or it has more than `most` bytes.
    pub async fn send(
        &self,
        request: &HttpRequest<'_>,
        patience: Duration,
        most: usize,
    ) -> Result<Answer, HttpError> {
        let exchange = async {
            let (head, body) = self.begin(request).await?.into_parts();
            match Limited::new(body, most).collect().await {
                Ok(body) => Ok(Answer { status: head.status.as_u16(), body: body.to_bytes() }),
                Err(error) if error.is::<LengthLimitError>() => Err(HttpError::TooLarge(most)),
                Err(error) => Err(self.classify(&*error)),
            }
        };
        let answer = timeout(patience, exchange).await.unwrap_or(Err(HttpError::Timeout(patience)));
        answer.inspect_err(|_| self.disconnect())
    }

    /// Sends a request whose response does not end: `on_data` is called for each part, which is then dropped. The caller limits the time.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn follow(
        &self,
        request: &HttpRequest<'_>,
        on_data: &(dyn Fn() + Sync),
    ) -> Result<(), HttpError> {
        let mut answer = self.begin(request).await?;
        while let Some(part) = answer.frame().await {
            part.map_err(|error| self.classify(&error))?;
            on_data();
        }
        Ok(())
    }

    /// Makes the next request open a new connection.
    pub fn disconnect(&self) {
        self.pool.clear();
    }

    async fn begin(&self, request: &HttpRequest<'_>) -> Result<Response<Incoming>, HttpError> {
        let (client, is_reused) = self.pool.client();
        match client.request(request.build(&self.url)?).await.map_err(|error| self.classify(&error)) {
            Err(HttpError::Broken(_)) if is_reused && request.is_repeatable => {
                self.disconnect();
                let (client, _) = self.pool.client();
                client.request(request.build(&self.url)?).await.map_err(|error| self.classify(&error))
            }
            answer => answer,
        }
    }

    fn classify(&self, error: &(dyn Error + 'static)) -> HttpError {
        let causes = || successors(Some(error), |&error| error.source());
        let known = causes().find_map(|cause| match cause.downcast_ref() {
            Some(DialError::Denied(AccessError::Tls(why))) => Some(HttpError::Tls(why.clone())),
            Some(other) => Some(HttpError::Unreachable(other.to_string())),
            None if cause.downcast_ref().is_some_and(hyper::Error::is_parse) => Some(HttpError::NotHttp),
            None => tls_refusal(cause.downcast_ref()?, &self.url.address.host).map(HttpError::Tls),
        });
        known.unwrap_or_else(|| HttpError::Broken(causes().last().unwrap_or(error).to_string()))
    }
}
