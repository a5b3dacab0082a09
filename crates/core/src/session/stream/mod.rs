//! Large Fetch responses and Produce requests, which pass while they arrive.

mod fetch;
pub(super) mod produce;
mod produce_parts;

pub use crate::rules::Intake;
pub use fetch::{STREAM_HEAD, Stream};
