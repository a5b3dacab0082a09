//! The SASL login at a broker.

use super::tokens::Tokens;
use crate::{connect::Connector, error::AccessError, secrets, transport::Transport};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use bytes::Bytes;
use pointsman_core::{
    access::auth::{
        Mechanism, Refusal,
        client::{Client, Credentials, Next},
        oauthbearer::Extensions,
        scram,
    },
    config::{self, ClusterSasl, SecretSource},
    limits::MAX_LOGIN_FRAME,
    support::error::{SASL_AUTHENTICATION_FAILED, UNSUPPORTED_SASL_MECHANISM},
};
use pointsman_wire::value::{Struct, Value, decode_response, encode_request};
use std::{
    sync::atomic::{AtomicI16, Ordering},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::Instant,
};

const API_VERSIONS: i16 = 18;
const HANDSHAKE: i16 = 17;
const AUTHENTICATE: i16 = 36;
/// The first version of SaslAuthenticate that reports the lifetime of a login.
const WITH_LIFETIME: i16 = 1;

/// The credentials for one cluster.
#[derive(Debug)]
pub(super) struct Login {
    proof: Proof,
    cache: scram::Cache,
}

/// The version of SaslAuthenticate that the brokers of a cluster support, once it is known.
#[derive(Debug)]
pub(super) struct Version(AtomicI16);

impl Default for Version {
    fn default() -> Self {
        Self(AtomicI16::new(-1))
    }
}

/// The source of the credentials.
#[derive(Debug)]
enum Proof {
    Password { mechanism: Mechanism, user: String, password: SecretSource },
    Token { tokens: Tokens, extensions: Extensions },
}

impl Login {
    pub(super) fn new(rules: ClusterSasl, connector: &Connector) -> Self {
        let proof = match rules.login {
            config::Login::Password { username: user, password } => {
                Proof::Password { mechanism: rules.mechanism, user, password }
            }
            config::Login::Token { source, extensions } => {
                Proof::Token { tokens: Tokens::new(source, connector), extensions }
            }
        };
        Self { proof, cache: scram::Cache::default() }
    }

    pub(super) fn describe(&self) -> String {
        match &self.proof {
            Proof::Password { mechanism, user, .. } => format!("{mechanism} as {user}"),
            Proof::Token { .. } => Mechanism::OAuthBearer.to_string(),
        }
    }

    /// Logs in. Returns the remaining lifetime of the login.
    pub(super) async fn run(
        &self,
        version: &Version,
        transport: &mut Transport,
    ) -> Result<Option<Duration>, AccessError> {
        let credentials = self.credentials().await?;
        let done = authenticate(&credentials, &self.cache, version, transport).await;
        if let (Err(AccessError::Credentials(..)), Proof::Token { tokens, .. }) = (&done, &self.proof) {
            tokens.refused();
        }
        done
    }

    async fn credentials(&self) -> Result<Credentials, AccessError> {
        Ok(match &self.proof {
            Proof::Password { mechanism, user, password } => Credentials::Password {
                mechanism: *mechanism,
                user: user.clone(),
                password: secrets::read(password).await.map_err(AccessError::Secret)?,
            },
            Proof::Token { tokens, extensions } => Credentials::Token {
                token: tokens.current().await.map_err(AccessError::Secret)?,
                extensions: extensions.clone(),
            },
        })
    }
}

/// Logs in with credentials. Returns the remaining lifetime of the login.
pub(super) async fn authenticate(
    credentials: &Credentials,
    cache: &scram::Cache,
    version: &Version,
    transport: &mut Transport,
) -> Result<Option<Duration>, AccessError> {
    let mechanism = credentials.mechanism();
    let mut exchange = Exchange { transport, correlation: 0 };
    let version = version.get(&mut exchange).await?;
    let offered = exchange.call(HANDSHAKE, 1, &Struct::new().with("Mechanism", mechanism.name())).await?;
    match offered.i16("ErrorCode") {
        0 => {}
        UNSUPPORTED_SASL_MECHANISM => {
            let names = offered.array("Mechanisms").iter().filter_map(Value::as_str);
            let offered = names.collect::<Vec<_>>().join(", ");
            return Err(AccessError::Mechanism { wanted: mechanism, offered });
        }
        code => {
            return Err(AccessError::Protocol(format!("the broker answers SaslHandshake with error {code}")));
        }
    }
    let (mut client, mut message) = Client::begin(credentials, &nonce()?);
    loop {
        let request = Struct::new().with("AuthBytes", Bytes::from(message));
        let sent = Instant::now();
        let answer = exchange.call(AUTHENTICATE, version, &request).await?;
        match answer.i16("ErrorCode") {
            0 => {}
            SASL_AUTHENTICATION_FAILED => {
                return Err(AccessError::Credentials(mechanism, Refusal::Credentials));
            }
            code => {
                let problem = format!("the broker answers SaslAuthenticate with error {code}");
                return Err(AccessError::Protocol(problem));
            }
        }
        let auth_bytes = answer.bytes("AuthBytes").cloned().unwrap_or_default();
        match client
            .next(&auth_bytes, cache)
            .map_err(|refusal| AccessError::Credentials(mechanism, refusal))?
        {
            Next::Done => {
                let lifetime = u64::try_from(answer.int("SessionLifetimeMs")).unwrap_or(0);
                // The broker counts from when it has checked the request, however late its response is read here.
                let remaining = Duration::from_millis(lifetime).saturating_sub(sent.elapsed());
                return Ok((lifetime > 0).then_some(remaining));
            }
            Next::Send(next, more) => (client, message) = (next, more),
        }
    }
}

impl Version {
    /// The version of SaslAuthenticate. Brokers answer ApiVersions before a login.
    async fn get(&self, exchange: &mut Exchange<'_>) -> Result<i16, AccessError> {
        let known = self.0.load(Ordering::Relaxed);
        if known >= 0 {
            return Ok(known);
        }
        let answer = exchange.call(API_VERSIONS, 0, &Struct::new()).await?;
        let theirs = answer.structs("ApiKeys").find(|api| api.i16("ApiKey") == AUTHENTICATE);
        let Some(theirs) = theirs.map(|api| api.i16("MaxVersion")) else {
            return Err(AccessError::Protocol(
                "the broker has no SaslAuthenticate: Kafka 1.0 or later is needed".into(),
            ));
        };
        let version = theirs.clamp(0, WITH_LIFETIME);
        self.0.store(version, Ordering::Relaxed);
        Ok(version)
    }
}

/// Sends one request after the other on a new connection.
struct Exchange<'a> {
    transport: &'a mut Transport,
    correlation: i32,
}

impl Exchange<'_> {
    async fn call(&mut self, key: i16, version: i16, request: &Struct) -> Result<Struct, AccessError> {
        self.correlation += 1;
        let protocol = |problem: String| AccessError::Protocol(problem);
        let frame = encode_request(key, version, self.correlation, Some("pointsman"), request);
        self.transport.write_all(&frame.map_err(|e| protocol(e.to_string()))?).await?;
        let size = self.transport.read_u32().await? as usize;
        if size > MAX_LOGIN_FRAME {
            return Err(protocol(format!(
                "the broker sent a response of {size} bytes, too large for a login"
            )));
        }
        let mut frame = vec![0; size];
        self.transport.read_exact(&mut frame).await?;
        let answer =
            decode_response(key, version, &Bytes::from(frame)).map_err(|e| protocol(e.to_string()))?;
        if answer.0 == self.correlation {
            Ok(answer.1)
        } else {
            Err(protocol("a response of the broker has a wrong correlation id".into()))
        }
    }
}

/// Random text for SCRAM.
fn nonce() -> Result<String, AccessError> {
    let mut bytes = [0; 18];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| AccessError::Protocol("the system has no random numbers".into()))?;
    Ok(STANDARD_NO_PAD.encode(bytes))
}
