//! `tls`, `sasl`, `credentials`, `authorization` and `admin`: logins of Pointsman at clusters, and of clients at
//! Pointsman.
//!
//! The configuration only names files and secrets. The parts that use them read them, and read them again when they
//! change.

mod admin;
mod authorization;
mod client_tls;
mod cluster;
mod endpoint;
mod files;
mod forward;
mod listener;
mod login;
mod passwords;
mod principal;
mod proxy;
mod source;
#[cfg(test)]
mod tests;
mod tokens;

pub use admin::AdminConfig;
pub(super) use admin::read_admin;
pub use authorization::{AclRules, Authorization};
pub(super) use client_tls::read_client_tls;
pub use client_tls::{ClientTls, ServerNameRule};
pub use cluster::ClusterAccess;
pub(super) use cluster::read_access;
pub use endpoint::Endpoint;
pub(super) use listener::read_security;
pub use listener::{JwksSource, ListenerSasl, ListenerTls, OAuthRules, Security};
pub use login::{ClusterSasl, Login};
pub use passwords::Passwords;
pub use principal::ClientAuth;
pub use proxy::ProxyProtocol;
pub(super) use proxy::{read_network, read_proxy_protocol};
pub use source::SecretSource;
pub use tokens::{AwsMskIam, TokenEndpoint, TokenSource};
