//! An identity provider on loopback: it gives tokens to a client that knows its secret, and shows its public key.

use aws_lc_rs::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
    time::{Duration, UNIX_EPOCH},
};

pub(crate) const CLIENT: &str = "pointsman";
pub(crate) const SECRET: &str = "provider-secret";

pub(crate) struct Provider {
    pub(crate) port: u16,
    state: Arc<Mutex<State>>,
    thread: Option<JoinHandle<()>>,
}

struct State {
    key: EcdsaKeyPair,
    /// Number of the key.
    id: u32,
    /// The lifetime of its tokens, in seconds.
    lifetime: u64,
    /// It does not show its keys any more.
    hides_keys: bool,
    /// Somebody has seen its present key.
    seen: bool,
    tokens: u64,
    over: bool,
}

fn new_key() -> EcdsaKeyPair {
    let (curve, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(curve, &random).expect("a key");
    EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref()).expect("a key")
}

impl Provider {
    pub(crate) fn start(lifetime: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let lifetime = lifetime.as_secs();
        let state =
            State { key: new_key(), id: 1, lifetime, hides_keys: false, seen: false, tokens: 0, over: false };
        let state = Arc::new(Mutex::new(state));
        let shared = state.clone();
        let serve = move || {
            for stream in listener.incoming().flatten() {
                let mut state = shared.lock().expect("no panic");
                if state.over {
                    return;
                }
                // A client that is gone has its reasons.
                let _ = state.serve(&stream);
            }
        };
        Self { port, state, thread: Some(thread::spawn(serve)) }
    }

    /// Signs with another key from now on, and shows only that one.
    pub(crate) fn change_key(&self) {
        let mut state = self.state.lock().expect("no panic");
        (state.key, state.id, state.seen) = (new_key(), state.id + 1, false);
    }

    /// Whether somebody has got the key with which it signs.
    pub(crate) fn is_key_seen(&self) -> bool {
        self.state.lock().expect("no panic").seen
    }

    pub(crate) fn hide_keys(&self) {
        self.state.lock().expect("no panic").hides_keys = true;
    }

    /// How many tokens it has given.
    pub(crate) fn tokens(&self) -> u64 {
        self.state.lock().expect("no panic").tokens
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            state.over = true;
        }
        drop(TcpStream::connect(("127.0.0.1", self.port)));
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl State {
    fn serve(&mut self, stream: &TcpStream) -> std::io::Result<()> {
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        let mut reader = BufReader::new(stream);
        let (mut first, mut length, mut allowed) = (String::new(), 0, false);
        reader.read_line(&mut first)?;
        loop {
            let mut line = String::new();
            reader.read_line(&mut line)?;
            let Some((name, value)) = line.trim_end().split_once(": ") else { break };
            match &*name.to_lowercase() {
                "content-length" => length = value.parse().unwrap_or(0),
                "authorization" => {
                    allowed = value == format!("Basic {}", STANDARD.encode(format!("{CLIENT}:{SECRET}")));
                }
                _ => {}
            }
        }
        let mut form = vec![0; length];
        reader.read_exact(&mut form)?;
        let grants = form.starts_with(b"grant_type=client_credentials");
        let (status, body) = match &*first {
            "GET /keys HTTP/1.1\r\n" if !self.hides_keys => ("200 OK", self.keys()),
            "POST /token HTTP/1.1\r\n" if allowed && grants => ("200 OK", self.grant()),
            "POST /token HTTP/1.1\r\n" => ("401 Unauthorized", r#"{"error":"invalid_client"}"#.to_owned()),
            _ => ("503 Service Unavailable", String::new()),
        };
        let length = body.len();
        write!(
            &mut &*stream,
            "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        )
    }

    fn keys(&mut self) -> String {
        self.seen = true;
        let point = self.key.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|part| URL_SAFE_NO_PAD.encode(part));
        let id = self.id;
        format!(r#"{{"keys":[{{"kty":"EC","crv":"P-256","kid":"{id}","alg":"ES256","x":"{x}","y":"{y}"}}]}}"#)
    }

    fn grant(&mut self) -> String {
        self.tokens += 1;
        let ends = UNIX_EPOCH.elapsed().expect("after 1970") + Duration::from_secs(self.lifetime);
        let header = format!(r#"{{"alg":"ES256","kid":"{}"}}"#, self.id);
        let claims = format!(r#"{{"sub":"{CLIENT}","aud":"kafka","exp":{}}}"#, ends.as_secs_f64());
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).expect("signs");
        let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));
        format!(r#"{{"access_token":"{token}","token_type":"Bearer","expires_in":{}}}"#, self.lifetime)
    }
}
