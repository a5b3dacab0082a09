//! What governance needs to know of produced records. It is noted when a request is translated, which saves a second walk.

use pointsman_wire::batch::BatchHeader;

/// The records for one partition of a Produce request.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Produced {
    pub(crate) bytes: u32,
    /// The number of records in the first batch.
    pub(crate) records: u32,
    /// Whether they begin with a batch of format 2. If not, only `bytes` is known.
    pub(crate) has_header: bool,
    pub(crate) is_compressed: bool,
    pub(crate) is_idempotent: bool,
}

impl Produced {
    /// Records of `len` bytes that begin with `first`.
    pub(crate) fn new(len: usize, first: &[u8]) -> Self {
        let bytes = u32::try_from(len).unwrap_or(u32::MAX);
        let Some(header) = BatchHeader::parse(first) else { return Self { bytes, ..Self::default() } };
        Self {
            bytes,
            records: u32::try_from(header.records_count).unwrap_or(0),
            has_header: true,
            is_compressed: header.attributes.trailing_zeros() < 3,
            is_idempotent: header.producer_id >= 0,
        }
    }
}
