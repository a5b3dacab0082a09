//! Failures, by whether a retry can help.

use pointsman_core::log::copy::BadBatch;

/// Why work on a cluster does not go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It should end by itself.
    Transient(String),
    /// It needs an operator, and the text says what to do.
    Lasting(String),
}

impl Fault {
    pub(crate) fn words(self) -> String {
        let (Self::Transient(why) | Self::Lasting(why)) = self;
        why
    }
}

impl From<BadBatch> for Fault {
    fn from(error: BadBatch) -> Self {
        Self::Lasting(error.to_string())
    }
}
