//! TLS connections to clients and brokers.
//!
//! They use the unbuffered API of rustls. It decrypts records where they were read, which takes less than half the CPU
//! time of the buffered API. A stream that waits uses no buffer.

mod buffers;
mod certificate;
mod configs;
mod detect;
mod encrypted;
mod explain;
mod files;
mod formats;
mod handshake;
mod provider;
mod session;
mod stream;
mod trust;
mod x509;

pub use certificate::{principal, unnamed, validity_of_chain, validity_of_lists};
pub use detect::speaks_tls;
pub(crate) use explain::{explain, issue_with};
pub use files::{FileFault, Reads, Stamp, Watched};
pub use handshake::{HandshakeError, accept, connect, refuse_name};
pub use stream::TlsStream;
pub use x509::Validity;

#[cfg(test)]
mod client_certificate_tests;
#[cfg(test)]
pub(crate) mod keys_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod trust_tests;
#[cfg(test)]
mod x509_tests;
