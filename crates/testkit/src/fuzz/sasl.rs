//! The frames of a client that has yet to log in: nothing of them reaches a broker, and nobody gets in without a secret.

use super::{
    input::Input,
    jwt, make,
    messages::sized,
    scram::{PASSWORD, USER, credentials},
    world::{World, offered},
};
use crate::rng::Rng;
use bytes::Bytes;
use pointsman_core::{
    Now,
    access::auth::{
        Mechanism,
        client::{Client, Credentials, Next},
        keys::KeysCell,
        login::{Realm, RealmCell},
        users::{User, Users},
    },
    session::{Output, Session},
    support::secret::Secret,
};
use pointsman_wire::{Struct, Value, decode_response, value::encode_request};
use std::{net::Ipv4Addr, sync::Arc};

const HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
const AUTHENTICATE: i16 = 36;
/// Correlation id, api key and version begin every frame.
const HEADER: usize = 8;
/// A refused login is answered after one pause.
const PAUSES: usize = 4;

fn realm() -> Realm {
    let mut user = User::default();
    credentials().iter().cloned().for_each(|credential| user.set(credential));
    let mut realm = Realm::new(Mechanism::ALL.to_vec(), [7; 32]);
    realm.users = Users([(USER.to_owned(), user)].into());
    (realm.tokens, realm.origin) = (jwt::rules(), jwt::now());
    realm.keys = Arc::new(KeysCell::new(jwt::keys().clone()));
    realm
}

/// Frames, each with its length.
pub(super) fn run(data: &[u8]) {
    let (mut input, mut talk) = (Input::new(data), Talk::new());
    while !input.is_empty() && !talk.over {
        let len = input.short();
        talk.receive(input.take(len));
    }
}

/// A connection until its client is known, or turned away.
struct Talk {
    now: Now,
    session: Session,
    /// Whether the client has said what proves something: a password, a proof, or a token.
    proved: bool,
    /// The last message of the conversation.
    auth_bytes: Bytes,
    over: bool,
}

impl Talk {
    fn new() -> Self {
        let mut world = World::new();
        world.realm = Some(Arc::new(RealmCell::new(realm(), None)));
        let session = world.session(Some(0)).with_client(Ipv4Addr::LOCALHOST.into(), world.now);
        Self { now: world.now, session, proved: false, auth_bytes: Bytes::new(), over: false }
    }

    fn receive(&mut self, frame: &[u8]) {
        if !(HEADER..=self.session.largest_request()).contains(&frame.len()) {
            return self.over = true;
        }
        let holds = |secret: &[u8]| frame.windows(secret.len()).any(|part| part == secret);
        self.proved |= holds(PASSWORD.as_bytes()) || holds(b",p=") || holds(b"auth=");
        let mut out = Output::default();
        self.session.request(sized(frame), self.now, &mut out);
        for _ in 0..PAUSES {
            let Some(pause) = self.session.deadline().filter(|_| !self.session.accepts()) else { break };
            self.now = self.now.max(pause);
            self.session.tick(self.now, &mut out);
        }
        assert!(out.sends.is_empty(), "a client that nobody knows reaches a broker");
        let (key, version) =
            (i16::from_be_bytes([frame[0], frame[1]]), i16::from_be_bytes([frame[2], frame[3]]));
        for reply in &out.replies {
            self.read(key, version, &reply.slice(4..));
        }
        if let Some(identity) = self.session.identity() {
            // A token may be for anybody.
            let known = identity.name == USER || identity.mechanism == Some(Mechanism::OAuthBearer);
            assert!(self.proved && known, "{identity:?} got in without a secret");
        }
        self.over |= out.close.is_some() || self.session.identity().is_some();
    }

    fn read(&mut self, key: i16, version: i16, reply: &Bytes) {
        assert!(
            matches!(key, HANDSHAKE | API_VERSIONS | AUTHENTICATE),
            "api {key} is answered before a login"
        );
        match decode_response(key, version, reply) {
            Ok((_, answer)) if key == AUTHENTICATE => {
                self.auth_bytes = answer.bytes("AuthBytes").cloned().unwrap_or_default();
            }
            Ok(_) => {}
            // To a version that is too new the answer has version 0.
            Err(_) => assert!(key == API_VERSIONS && decode_response(key, 0, reply).is_ok(), "{reply:?}"),
        }
    }
}

/// Logins, right and wrong, with other requests in between.
pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let (mut talk, mut input) = (Talk::new(), Vec::new());
    let mut login = None;
    for _ in 0..2 + rng.below(5) {
        let frame = frame(&mut login, &talk.auth_bytes, rng);
        input.extend(u16::try_from(frame.len()).unwrap_or(0).to_be_bytes());
        input.extend(&frame);
        talk.receive(&frame);
        if talk.over {
            break;
        }
    }
    input
}

/// A conversation, and its next message if that does not depend on what the broker says.
type Login = (Client, Option<Vec<u8>>);

fn frame(login: &mut Option<Login>, auth_bytes: &[u8], rng: &mut Rng) -> Vec<u8> {
    if rng.chance(15) {
        let (key, version) = offered()[rng.below(offered().len())];
        return make::request(key, version, 7, rng);
    }
    let request = |key, version, name, value: Value| {
        let frame = encode_request(key, version, 7, Some("client"), &Struct::new().with(name, value));
        frame.map_or_else(|_| Vec::new(), |frame| frame[4..].to_vec())
    };
    let Some((client, first)) = login.take() else {
        let mechanism = Mechanism::ALL[rng.below(Mechanism::ALL.len())];
        let (client, first) = Client::begin(&secret(mechanism, rng), "nonce");
        *login = Some((client, Some(first)));
        return request(HANDSHAKE, 1, "Mechanism", mechanism.name().into());
    };
    let message = match first {
        Some(first) => {
            *login = Some((client, None));
            first
        }
        None => match client.next(auth_bytes, &Default::default()) {
            Ok(Next::Send(client, message)) => {
                *login = Some((client, None));
                message
            }
            _ => Vec::new(),
        },
    };
    request(AUTHENTICATE, i16::from(rng.chance(50)), "AuthBytes", Value::Bytes(message.into()))
}

fn secret(mechanism: Mechanism, rng: &mut Rng) -> Credentials {
    let user = if rng.chance(90) { USER } else { "bob" };
    if mechanism == Mechanism::OAuthBearer {
        let token = Secret::new(jwt::token(user, rng));
        return Credentials::Token { token, extensions: Vec::new() };
    }
    let password = Secret::new(if rng.chance(70) { PASSWORD } else { "guess" }.to_owned());
    Credentials::Password { mechanism, user: user.to_owned(), password }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_clients_get_in_and_some_do_not() {
        let gets_in = |seed| {
            let (input, mut talk) = (make(&mut Rng::new(seed)), Talk::new());
            let mut input = Input::new(&input);
            while !input.is_empty() && !talk.over {
                let len = input.short();
                talk.receive(input.take(len));
            }
            talk.session.identity().is_some()
        };
        let count = (0..100).filter(|seed| gets_in(*seed)).count();
        assert!((10..90).contains(&count), "{count} of 100");
    }
}
