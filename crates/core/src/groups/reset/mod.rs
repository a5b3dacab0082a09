//! Offset reset of a running group: its targets, and what sessions have to know of it.
//!
//! The control plane removes the members from their group, and commits the targets while the group is empty. So the coordinator itself
//! refuses every older commit. Consumers without a group are moved by [`Seeks`]. See `docs/decisions/0024-offset-reset.md`.

mod holds;
mod seeks;
mod target;
mod unfenced;

pub use holds::Holds;
pub(crate) use seeks::Listed;
pub use seeks::{Seek, SeekProgress, Seeks, SeeksByPartition};
pub use target::{Known, Selection, Target};
pub(crate) use unfenced::UnfencedCommit;
pub use unfenced::UnfencedCommits;
