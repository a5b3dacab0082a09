//! The messages of SCRAM, on both sides: only who knows the password gets in, and only such a server is believed.

use super::{input::Input, make};
use crate::rng::Rng;
use pointsman_core::{
    access::auth::scram::{Client, Credential, Hash, challenge},
    limits::SCRAM_MIN_ITERATIONS,
    support::secret::Secret,
};
use std::sync::OnceLock;

/// The only user, with characters that must be escaped.
pub(super) const USER: &str = "ann,=";
pub(super) const PASSWORD: &str = "pass,=word";
const CLIENT: &str = "client-nonce";
const SERVER: &str = "server-nonce";

/// The user's password for each hash, salted once.
pub(super) fn credentials() -> &'static [Credential; 2] {
    static BOTH: OnceLock<[Credential; 2]> = OnceLock::new();
    BOTH.get_or_init(|| {
        Hash::ALL.map(|hash| Credential::derive(hash, PASSWORD, b"salt".to_vec(), SCRAM_MIN_ITERATIONS))
    })
}

fn find(hash: Hash, name: &str) -> Credential {
    let known = credentials().iter().find(|credential| credential.hash() == hash && name == USER);
    known.cloned().unwrap_or_else(|| Credential::of_nobody(hash, name, b"key"))
}

/// What both sides say when nobody interferes.
fn conversation(hash: Hash) -> [Vec<u8>; 4] {
    let (client, first) = Client::begin(hash, USER, Secret::new(PASSWORD.to_owned()), CLIENT);
    let mut sent = challenge(&first, SERVER, |name| find(hash, name)).expect("the first message is sound");
    let asked = std::mem::take(&mut sent.message);
    let (_, proof) = client.prove(&asked, &Default::default()).expect("the challenge is sound");
    let last = sent.verify(&proof).expect("the password is right");
    [first, asked, proof, last]
}

fn genuine(hash: Hash) -> &'static [Vec<u8>; 4] {
    static BOTH: OnceLock<[[Vec<u8>; 4]; 2]> = OnceLock::new();
    &BOTH.get_or_init(|| Hash::ALL.map(conversation))[usize::from(hash == Hash::Sha512)]
}

/// The four messages of a conversation, each with its length.
pub(super) fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let hash = Hash::ALL[usize::from(input.byte() % 2)];
    let [first, asked, proof, last] = [(); 4].map(|()| {
        let len = input.short();
        input.take(len)
    });
    if let Ok(sent) = challenge(first, SERVER, |name| find(hash, name)) {
        let user = sent.user.clone();
        if sent.verify(proof).is_ok() {
            assert_eq!(user, USER, "nobody else has a password");
        }
    }
    let (client, _) = Client::begin(hash, USER, Secret::new(PASSWORD.to_owned()), CLIENT);
    if let Ok((proved, answer)) = client.prove(asked, &Default::default()) {
        assert!(answer.starts_with(b"c=biws,r=client-nonce"), "the proof is for this conversation");
        if proved.verify(last).is_ok() {
            assert_eq!(asked, genuine(hash)[1], "a challenge that nobody signed is not believed");
        }
    }
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let choice = make::byte(rng);
    let mut input = vec![choice];
    for message in genuine(Hash::ALL[usize::from(choice % 2)]) {
        input.extend(u16::try_from(message.len()).unwrap_or(0).to_be_bytes());
        input.extend(message);
    }
    input
}
