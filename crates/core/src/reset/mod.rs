//! Offset reset of a running group: its targets, and what sessions have to know of it.
//!
//! The control plane removes the members from their group, and commits the targets while the group is empty. So the coordinator itself
//! refuses every older commit. See `docs/decisions/0024-offset-reset.md`.

mod holds;
mod target;

pub use holds::Holds;
pub use target::{Known, Selection, Target};
