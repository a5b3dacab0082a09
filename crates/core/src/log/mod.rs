//! One log per partition, whichever clusters hold its records: the rules of docs/decisions/0015-one-log.md.
//!
//! An offset of one cluster means nothing on another. So clients see *numbers*: a [`Log`] is a list of [`Span`]s, and says which offset of which
//! cluster a number stands for. Before the first switch numbers are offsets, and nothing here is called ([`Log::is_identity`]).
//!
//! Everything here is a pure function of logs, the live [`Clusters`], and what the clusters answer. Nothing here sends a request, waits, or
//! remembers a client.
//!
//! # How a session uses it
//!
//! A snapshot has the [`Clusters`] of a chain and its [`Logs`]. Each field below has 8 bytes on the wire and is replaced in place; −1 and below stay.
//!
//! | API | to the cluster | to the client |
//! | --- | --- | --- |
//! | Produce | the open span's cluster | `BaseOffset`: [`Log::written`] |
//! | Fetch | [`Log::read`] chooses cluster and `FetchOffset`. `CurrentLeaderEpoch` and `LastFetchedEpoch` are −1 unless the section is in the open span. What it passed goes to [`Passed`], unless the [`Outage`] makes it wait | batches: [`Section::has`], [`Section::base`], [`Section::epoch`]; aborted transactions: [`Section::base`]; high watermark and last stable offset: [`Section::watermark`] |
//! | ListOffsets | latest: the open span's cluster; by time: every live cluster | [`Log::latest`], [`Log::earliest`], [`Log::at_time`] |
//! | OffsetForLeaderEpoch | [`Log::end_of_epoch`] says whether the leader is asked | [`Span::number`] of [`Log::open`] |
//! | OffsetCommit | [`Log::commit`]: `home` in the client's own request, then `others` without a member | an error of any of them |
//! | TxnOffsetCommit, EndTxn | [`Log::commit`]: `home` in the transaction, `others` after its commit | the coordinator's answer |
//! | OffsetFetch | every live cluster | members: [`Log::standing`] or [`Log::standing_since`], then [`Log::resume`], after [`Log::repairs`] were written; others: [`Log::last_commit`]. The leader epoch is −1, except in the open span of a replicated log |
//! | DeleteRecords | [`Log::deletions`]; refused if one of these clusters is not live | the lowest [`Log::first_on`] |
//!
//! The session remembers a [`Member`] for each partition whose position it returned, and where a group without a commit began. The control plane
//! describes each switch of the chain ([`ChainSwitch`]), and stores the logs that come of it ([`SavedLogs`]) before they take effect.

mod chain_switch;
mod clusters;
mod commit;
mod commit_copy;
mod copied;
mod copies;
pub mod copy;
mod corrections;
mod count;
mod cut;
mod deletions;
mod dropped;
mod entry;
mod intrusion;
mod invariants;
pub mod journal;
mod list;
mod logs;
mod migrate;
pub mod migration;
pub mod mirror;
mod offset;
mod outage;
mod partition;
mod passed;
mod places;
mod position;
mod prepared;
mod promotion;
mod read;
mod repeat;
mod replay;
mod replicated;
mod rule;
mod saved;
mod scattered;
mod scope;
pub mod settings;
mod span;
pub mod standby;
mod standing;
mod switch;
pub mod switchover;
pub mod synchronous;
mod table;
mod tails;
mod topics;
mod usage;

pub use crate::fleet::facts::Deletion;
pub use chain_switch::{Back, ChainSwitch, Holding};
pub use clusters::{ClusterId, Clusters, Generation};
pub use commit::{Commit, JoinAgain, Member};
pub use commit_copy::{CommitCopy, CommitStep};
pub use copies::NoLog;
pub use corrections::{Corrections, Fate, Missed, SeenCorrections};
pub use deletions::{PendingDeletions, SeenDeletion, SeenDeletions};
pub use entry::{Entry, Stamp};
pub use intrusion::{Intrusion, Repair};
pub use invariants::BrokenLog;
pub use logs::Logs;
pub use offset::{BrokerOffset, VirtualOffset};
pub use outage::{Blocked, Depth, Outage};
pub use partition::Log;
pub use passed::Passed;
pub use places::{Places, Stage};
pub use position::Position;
pub use prepared::Prepared;
pub use read::{Reading, Section};
pub use repeat::Repeat;
pub use replay::{Alias, Replay, ReplayStage, ReplayedTails, ReplayedTransaction};
pub use rule::Rule;
pub use saved::{FleetLogs, SavedLogs};
pub use scope::SyncScope;
pub use span::{OPEN, Span};
pub use standing::Standing;
pub use switch::{Rest, Returned, Switch};
pub use tails::Tails;
pub use topics::{DueDeletions, Topics};
pub use usage::{SpanUsage, TopicSpans};

#[cfg(test)]
mod laws;
#[cfg(test)]
mod places_tests;
#[cfg(test)]
mod promotion_tests;
#[cfg(test)]
mod tests;
