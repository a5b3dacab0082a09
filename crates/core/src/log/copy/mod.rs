//! The batches of a copy: see `docs/decisions/0037-replication.md`. Nothing here sends a request.

mod clean;
mod deleted;
mod expired;
mod fetched;
mod fillers;
mod foreign;
mod hidden;
mod late;
mod origins;
mod pack;
mod resent;
mod run;
mod searched;
#[cfg(test)]
mod tests;
mod unstable;

pub use clean::Original;
pub use deleted::DeletedKeys;
pub use expired::ExpiredTombstones;
pub use fetched::{BadBatch, Fetched, FetchedBatch};
pub use fillers::{is_filler, without_fillers};
pub(crate) use fillers::{lone_marker, shown_within};
pub(super) use foreign::RESENT_WITHIN;
pub use foreign::{Discards, ForeignRecords, ForeignTail};
pub use hidden::{STAND_IN_EPOCH, stand_in};
pub use late::{LateRecords, Owed, Writer};
pub use origins::{Origin, Origins};
pub use pack::{Batch, Packed, Packing};
pub use run::{Cursor, Run};
pub use searched::{Relevance, Searched};
pub use unstable::{ReplayedBatch, Unstable};
