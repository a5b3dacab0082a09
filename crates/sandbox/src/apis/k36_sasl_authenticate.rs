//! SaslAuthenticate: a password as PLAIN sends it, or the two steps of SCRAM.

use super::{Answer, Call, Client};
use crate::{
    errors::{ILLEGAL_SASL_STATE, NONE, SASL_AUTHENTICATION_FAILED},
    scram::{self, Challenge},
    world::World,
};
use bytes::Bytes;
use pointsman_wire::{Struct, Value};

/// How far a login has come.
#[derive(Debug)]
pub(crate) enum Login {
    /// The client has chosen this mechanism.
    Chosen(&'static str),
    /// It was asked for a proof.
    Challenged(Box<Challenge>),
}

/// What a message leads to.
enum Step {
    Done(String),
    More(Login, String),
    Refused,
}

pub(super) fn handle(call: &Call<'_>, client: &mut Client) -> Answer {
    let token = call.request.bytes("AuthBytes").cloned().unwrap_or_default();
    let step = client.login.take().map(|login| step(call, login, &token));
    let (code, auth_bytes) = match step {
        None => (ILLEGAL_SASL_STATE, String::new()),
        Some(Step::Refused) => (SASL_AUTHENTICATION_FAILED, String::new()),
        Some(Step::Done(auth_bytes)) => {
            client.authenticated = true;
            (NONE, auth_bytes)
        }
        Some(Step::More(login, auth_bytes)) => {
            client.login = Some(login);
            (NONE, auth_bytes)
        }
    };
    let message = match code {
        NONE => Value::Null,
        ILLEGAL_SASL_STATE => Value::from("SaslAuthenticate without SaslHandshake"),
        _ => Value::from("Authentication failed: Invalid username or password"),
    };
    Answer::Body(
        Struct::new()
            .with("ErrorCode", code)
            .with("ErrorMessage", message)
            .with("AuthBytes", Value::Bytes(Bytes::from(auth_bytes))),
    )
}

fn step(call: &Call<'_>, login: Login, token: &[u8]) -> Step {
    let text = String::from_utf8_lossy(token);
    match login {
        Login::Chosen(scram::NAME) => {
            let password = |user: &str| password(&call.shared.lock(), user);
            let asked = scram::challenge(&text, password);
            asked.map_or(Step::Refused, |(next, auth_bytes)| {
                Step::More(Login::Challenged(Box::new(next)), auth_bytes)
            })
        }
        Login::Chosen(_) => match *text.split('\0').collect::<Vec<_>>() {
            // RFC 4616: identity to act as, NUL, user, NUL, password.
            [_, user, given] if password(&call.shared.lock(), user).as_deref() == Some(given) => {
                Step::Done(String::new())
            }
            _ => Step::Refused,
        },
        Login::Challenged(challenge) => challenge.verify(&text).map_or(Step::Refused, Step::Done),
    }
}

/// The password of a user, while passwords are taken at all.
fn password(world: &World, user: &str) -> Option<String> {
    let known = world.spec.users.iter().find(|(name, _)| name == user && !world.refuse_credentials);
    known.map(|(_, password)| password.clone())
}
