//! The files behind logins and rights: users, keys, ACLs, certificates and the audit log.

pub mod acls;
pub(crate) mod admin_users;
pub(crate) mod audit;
pub(crate) mod certificates;
pub(crate) mod clusters;
pub mod one_user;
pub(crate) mod realm;
pub(crate) mod security_files;
mod shared;
