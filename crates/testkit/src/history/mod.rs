//! Checks of what clients saw, beyond the one that the demo uses: over many switches, with a mirror, and of unread records.

mod delivery;
mod events;
mod mirrored;
mod sequence;

pub use delivery::missing;
pub use events::of_events;
pub use mirrored::{
    MirroredConsumer, MirroredInput, MirroredProducer, MirroredReport, Moved, check_mirrored,
};
pub use pointsman_sandbox::local::history::*;
pub use sequence::{SequenceInput, SequenceReport, Visit, check_sequence};

/// A log with these values in partition 0.
#[cfg(test)]
pub(crate) fn log_of(values: &[&str]) -> crate::log::ClusterLog {
    let record = |(offset, value): (u64, &&str)| crate::log::LogRecord {
        partition: 0,
        offset,
        value: (*value).to_owned(),
    };
    (0..).zip(values).map(record).collect()
}
