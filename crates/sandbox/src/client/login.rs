//! SASL: who a client is.

use std::fmt;

use bytes::Bytes;
use pointsman_wire::{Struct, Value};

use super::{ClientError, connection::Connection};
use crate::scram;

const HANDSHAKE: i16 = 17;
const AUTHENTICATE: i16 = 36;

/// A user with a password, and the mechanism that proves it.
#[derive(Clone)]
pub struct Login {
    /// `PLAIN` or `SCRAM-SHA-512`.
    pub mechanism: &'static str,
    /// The name.
    pub user: String,
    /// The password.
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({} as {})", self.mechanism, self.user)
    }
}

impl Login {
    /// Logs in, before any other request but ApiVersions.
    pub(super) async fn run(&self, connection: &Connection) -> Result<(), ClientError> {
        let asked = Struct::new().with("Mechanism", self.mechanism);
        let answer = connection.call(HANDSHAKE, connection.version(HANDSHAKE, 1)?, &asked).await?;
        ClientError::check("SaslHandshake", answer.i16("ErrorCode"))?;
        if self.mechanism != scram::NAME {
            let message = format!("\0{}\0{}", self.user, self.password);
            return say(connection, message).await.map(drop);
        }
        let refused = |what: &str| ClientError::Protocol {
            address: connection.address().to_owned(),
            what: format!("SCRAM: {what}"),
        };
        let (message, hello) = scram::hello(&self.user);
        let asked = say(connection, message).await?;
        let (proof, expected) = scram::prove(&hello, &self.password, &asked)
            .ok_or_else(|| refused("the broker's challenge cannot be read"))?;
        let last = say(connection, proof).await?;
        if last == expected { Ok(()) } else { Err(refused("the broker does not know the password")) }
    }
}

/// One message, and the broker's answer.
async fn say(connection: &Connection, message: String) -> Result<String, ClientError> {
    let message = Struct::new().with("AuthBytes", Value::Bytes(Bytes::from(message)));
    let answer = connection.call(AUTHENTICATE, connection.version(AUTHENTICATE, i16::MAX)?, &message).await?;
    let (code, words) = (answer.i16("ErrorCode"), answer.str("ErrorMessage").to_owned());
    if code != 0 {
        return Err(ClientError::Code { api: "SaslAuthenticate", code, message: words });
    }
    let auth_bytes = answer.bytes("AuthBytes").cloned().unwrap_or_default();
    Ok(String::from_utf8_lossy(&auth_bytes).into_owned())
}
