//! The checksum of stored texts.

use aws_lc_rs::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY};
use uuid::{Builder, Uuid};

/// A UUID of version 5, against damage but not against forgery. The SHA-1 of the crate `uuid` does not use the processor's instructions for it.
pub(crate) fn digest(text: &str) -> String {
    let mut hash = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    hash.update(Uuid::NAMESPACE_OID.as_bytes());
    hash.update(text.as_bytes());
    let hash = hash.finish();
    Builder::from_sha1_bytes(std::array::from_fn(|at| hash.as_ref()[at])).as_uuid().simple().to_string()
}
