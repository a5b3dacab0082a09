//! Certificates, users and tokens for each transport and login.

mod authorizer;
mod files;
pub mod guesses;
mod issuer;

pub use authorizer::{AUTHORIZER, grant_rights};
pub use files::{Credentials, Files, PASSWORD, USER};
pub use pointsman_sandbox::local::security::*;
