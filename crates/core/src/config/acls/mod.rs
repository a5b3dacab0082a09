//! The file of `authorization.acls_file`: a list of rules, one for each line of a table "who may do what with what".
//!
//! ```yaml
//! - { allow: User:billing, operations: [READ, DESCRIBE], topic: invoices }
//! - { allow: User:billing, operations: READ, group: "billing-", pattern: prefixed }
//! - { deny: "User:*", operations: ALL, topic: secrets, host: 10.0.0.7 }
//! ```
//!
//! Every value may be a list, which stands for a rule for each of its elements.

mod read;
#[cfg(test)]
mod tests;
mod write;

pub(crate) use read::is_principal;
pub use read::{fault, parse};
pub use write::written;

use crate::access::acl::Resource;

/// The key of each resource.
const RESOURCES: [(&str, Resource); 6] = [
    ("topic", Resource::Topic),
    ("group", Resource::Group),
    ("cluster", Resource::Cluster),
    ("transactional_id", Resource::TransactionalId),
    ("delegation_token", Resource::DelegationToken),
    ("user", Resource::User),
];
