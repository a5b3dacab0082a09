//! Switch points and the consumer drain on one connection: how consumers move when each cluster keeps its own offsets.

mod drain;
pub(super) mod positions;
mod validation;

pub(super) use drain::Drain;
