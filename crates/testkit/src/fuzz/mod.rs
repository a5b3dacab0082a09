//! Hostile bytes, at the places where bytes from a network are looked at: frames, the cursor, the translation of requests and
//! responses of every api, the walkers of large Fetch responses and Produce requests, a whole session, logins, the
//! header of a load balancer, and the spans of a partition's log. Also the users file, listings of ACLs, certificates,
//! MirrorMaker's checkpoints, the frames of peers, and the batches that the copier opens.
//!
//! A target is a plain function of bytes: it panics when something that must hold does not. libFuzzer can drive it (see `fuzz/`), and
//! so does the driver here, on any compiler and by seed: it makes inputs that are valid, with odd values, and then damages them.

mod acl_listing;
mod assignment;
mod checkpoints;
mod copy;
mod driver;
mod input;
mod jwt;
mod make;
mod messages;
mod one_log;
mod peer;
mod proxy_header;
mod replies;
mod sasl;
mod scram;
mod session;
mod streams;
mod users_file;
mod wire;
mod world;
mod x509;

pub use driver::{Options, USAGE, run};

use crate::rng::Rng;

/// One place to attack.
pub struct Target {
    /// Its name on the command line, and of its directory in the corpus.
    pub name: &'static str,
    /// Takes any bytes. Panics when an invariant is broken.
    pub run: fn(&[u8]),
    make: fn(&mut Rng) -> Vec<u8>,
}

impl Target {
    /// The input of a run: the same for the same seed, in every build.
    pub fn input(&self, seed: u64) -> Vec<u8> {
        let mut rng = Rng::new(seed);
        let mut input = (self.make)(&mut rng);
        make::damage(&mut input, &mut rng);
        input
    }
}

/// All targets.
pub static TARGETS: [Target; 19] = [
    Target { name: "frame", run: wire::frame, make: wire::make_frame },
    Target { name: "cursor", run: wire::cursor, make: wire::make_body },
    Target { name: "request", run: messages::request, make: messages::make_request },
    Target { name: "response", run: messages::response, make: messages::make_response },
    Target { name: "fetch", run: streams::fetch, make: streams::make_fetch },
    Target { name: "produce", run: streams::produce, make: streams::make_produce },
    Target { name: "session", run: session::run, make: session::make },
    Target { name: "sasl", run: sasl::run, make: sasl::make },
    Target { name: "scram", run: scram::run, make: scram::make },
    Target { name: "jwt", run: jwt::run, make: jwt::make },
    Target { name: "proxy_header", run: proxy_header::run, make: proxy_header::make },
    Target { name: "peer", run: peer::run, make: peer::make },
    Target { name: "one_log", run: one_log::run, make: one_log::make },
    Target { name: "users_file", run: users_file::run, make: users_file::make },
    Target { name: "acl_listing", run: acl_listing::run, make: acl_listing::make },
    Target { name: "assignment", run: assignment::run, make: assignment::make },
    Target { name: "x509", run: x509::run, make: x509::make },
    Target { name: "checkpoints", run: checkpoints::run, make: checkpoints::make },
    Target { name: "copy", run: copy::run, make: copy::make },
];

/// The target of that name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}

/// Runs the target of that name.
///
/// # Panics
/// When something that must hold does not, or there is no such target.
pub fn attack(name: &str, data: &[u8]) {
    match target(name) {
        Some(target) => (target.run)(data),
        None => panic!("no fuzz target {name}"),
    }
}
