//! Batches of a topic's history that its present settings refuse on a standby.

use super::catalog::{AGE_LIMITS, AHEAD_MS, ANY_TIME, CLEANUP_POLICY, SIZE_LIMITS, is_validation};
use crate::support::error::{INVALID_RECORD, INVALID_TIMESTAMP, MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE};

/// What a standby has refused, and so has to accept until the copy has caught up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Refused {
    /// The size of the largest batch, rounded up so that growing batches need few changes.
    bytes: Option<i32>,
    timestamp: bool,
    /// The active cluster has refused the timestamp of a late record.
    pub(super) late: bool,
    /// A compacted topic refuses records without a key, and a validating one those without a schema id.
    record: bool,
}

impl Refused {
    /// Adds the error code of a batch of so many bytes; `None`: no setting causes that error.
    pub fn with(self, code: i16, bytes: usize) -> Option<Self> {
        match code {
            MESSAGE_TOO_LARGE | RECORD_LIST_TOO_LARGE => {
                let bytes = i32::try_from(bytes.next_power_of_two()).unwrap_or(i32::MAX);
                Some(Self { bytes: self.bytes.max(Some(bytes)), ..self })
            }
            INVALID_TIMESTAMP => Some(Self { timestamp: true, ..self }),
            INVALID_RECORD => Some(Self { record: true, ..self }),
            _ => None,
        }
    }

    /// Adds the error code of late records on the active cluster; `None`: no setting is relaxed for that error.
    pub fn with_late(self, code: i16) -> Option<Self> {
        (code == INVALID_TIMESTAMP).then_some(Self { late: true, ..self })
    }

    /// For a standby that refuses to delay its compaction. Then it must not compact at all.
    #[must_use]
    pub fn uncompacted(self) -> Self {
        Self { record: true, ..self }
    }

    /// The value of a setting that accepts those batches.
    pub(super) fn needs(self, name: &str) -> Option<String> {
        match name {
            CLEANUP_POLICY if self.record => Some("delete".into()),
            _ if self.record && is_validation(name) => Some("false".into()),
            AHEAD_MS if self.timestamp => Some(ANY_TIME.into()),
            _ if self.timestamp && AGE_LIMITS.contains(&name) => Some(ANY_TIME.into()),
            _ => self.bytes.filter(|_| SIZE_LIMITS.contains(&name)).map(|bytes| bytes.to_string()),
        }
    }
}
