//! Sockets for the data plane and the control plane.
//!
//! Probes and traffic must reach brokers in the same way. Otherwise a broker could be healthy although no client can
//! reach it. So the process has one [`Dialer`], one cache of host names, and one place for socket options. This crate
//! does not judge brokers. It only recognises errors of the process itself ([`is_shortage`]).

mod access;
mod backoff;
mod connect;
mod descriptors;
mod dial;
mod encrypt;
mod error;
mod http;
mod links;
mod listen;
mod memory;
mod names;
mod options;
mod race;
mod secrets;
mod shortage;
pub mod tls;
mod transport;
mod unfinished;

pub use access::{Access, Opened, Spares};
pub use connect::Connector;
pub use descriptors::{leaves_reserve, raise_limit};
pub use dial::Dialer;
pub use encrypt::tls_refusal;
pub use error::{AccessError, DialError};
pub use http::{Answer, HttpClient, HttpError, HttpRequest};
pub use links::{Invitations, Links};
pub use listen::{Ports, listen};
pub use memory::{cgroup_memory_limit, resident_memory};
pub use options::tune;
pub use secrets::read as read_secret;
pub use shortage::is_shortage;
pub use transport::Transport;
