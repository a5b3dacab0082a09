//! The channel between the instances of a fleet (docs/decisions/0038-peers.md). Nothing is decided over it.
//!
//! A stream is one TLS connection. Both sides must have a key that the other has read from etcd, and no frame is read before that is checked.
//! The first frame names the purpose, and the answer says whether it is accepted.

mod endpoint;
mod location;
mod lockstep;
mod messenger;
mod stream;
#[cfg(test)]
mod tests;
mod tls;

pub use endpoint::Peers;
pub(crate) use lockstep::Steps;
pub(crate) use messenger::{Messenger, PeerNews};
pub use stream::{Reader, Stream, Writer};
