//! Certificates, users and tokens for each transport and login.

mod files;
mod issuer;

pub use files::{Credentials, Files, PASSWORD, USER};
pub use pointsman_sandbox::local::security::*;
