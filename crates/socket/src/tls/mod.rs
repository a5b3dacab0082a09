//! TLS connections to clients and brokers.
//!
//! They use the unbuffered API of rustls. It decrypts records where they were read, which takes less than half the CPU
//! time of the buffered API. A stream that waits uses no buffer.

mod buffers;
mod certificate;
mod detect;
mod files;
mod handshake;
mod keys;
mod names;
mod session;
mod stream;
mod x509;

pub use certificate::{principal, unnamed, validity_of_chain, validity_of_lists};
pub use detect::speaks_tls;
pub use files::{FileFault, Reads, Stamp, Watched};
pub use handshake::{HandshakeError, accept, connect, refuse_name};
pub(crate) use keys::explain_algorithms;
pub use stream::TlsStream;
pub use x509::Validity;

#[cfg(test)]
mod client_certificate_tests;
#[cfg(test)]
mod keys_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod x509_tests;
