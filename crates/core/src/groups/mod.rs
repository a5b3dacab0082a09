//! What is remembered of consumer groups over all client connections: their members, their offsets on each cluster, and their resets.
//!
//! Between independent clusters the offset of a record on one means nothing on the other. What is kept here lets a group
//! that was read on one cluster begin on the next one where that took over, and says what was left unread. Nothing here
//! decides which cluster serves.

pub mod assignment;
pub mod cross_chain;
pub mod members;
mod offsets;
pub(crate) mod reported;
pub mod reset;
pub mod signature;
mod switch_points;

pub use offsets::{
    Backlog, Fetched, FirstUnread, FormerCommit, GroupPosition, Groups, Place, SavedGroups, Unread,
};
pub use switch_points::{Presence, Stay, beginning};
