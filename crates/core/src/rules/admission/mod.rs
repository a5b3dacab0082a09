//! What a client's request may do, as a broker with the same rules would decide.
//!
//! [`judge`] gets a request as the client sent it, before its identifiers are translated. It takes out what the client has no right to,
//! and says how that is answered; the rest goes on. A refusal has the error that Kafka gives, at the place where Kafka puts it, and what a
//! client may not see is taken out of answers. Requests with record batches, which are never taken apart as a whole, are judged by
//! [`judge_partitions`] instead, from what the scan noted.
//!
//! Nothing here looks at a socket or a clock, and nothing is decided about an api that `table` does not name.

mod acls;
mod cluster;
mod configs;
mod echo;
mod groups;
mod guard;
mod heartbeats;
mod offsets;
mod partitions;
pub(crate) mod policies;
mod ruling;
pub(crate) mod screen;
mod share;
mod table;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;
pub(crate) mod zones;

pub use guard::Guard;
pub(crate) use guard::LONGEST_NAME;
pub(crate) use heartbeats::topics_of as streams_topics;
pub use partitions::judge_partitions;
pub use ruling::{Amendment, Ruling};
pub use table::judge;
pub(crate) use table::{is_local, passes_unread, refusal};
