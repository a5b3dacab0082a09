//! What a request asks of a log that lies on several clusters.

use crate::log::{ClusterId, Clusters, Log, Section};
use smallvec::SmallVec;

/// ListOffsets: the end of the log.
pub(super) const LATEST: i64 = -1;
/// ListOffsets: the start of the log.
pub(super) const EARLIEST: i64 = -2;
/// ListOffsets: the record with the latest time.
pub(super) const MAX_TIMESTAMP: i64 = -3;
/// ListOffsets: the last record in the remote tier (KIP-1005).
pub(super) const LATEST_TIERED: i64 = -5;
/// ListOffsets 0: the start of some segment.
pub(super) const SEGMENT: i64 = i64::MIN;

/// Whether any cluster can have the record that ListOffsets asks for by this time.
pub(super) fn is_anywhere(time: i64) -> bool {
    time >= 0 || time == MAX_TIMESTAMP
}

/// What a request asks of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// The active cluster is asked. Either its offsets are the numbers of the log, or the request has none.
    Home,
    /// Fetch: the records of this section.
    Section(Section),
    /// Fetch: nothing can be read now.
    Nothing,
    /// ListOffsets: this time, or one of the numbers below 0 that stand for a place.
    Time(i64),
    /// ListOffsets: this number, which is known here.
    Known(i64),
    /// DeleteRecords: all records before this number; `None`: all that there are.
    Before(Option<i64>),
}

impl Asked {
    /// Whether the request itself can go to the active cluster, and its answer can pass while it arrives.
    pub(crate) fn is_plain(&self) -> bool {
        match self {
            Self::Home => true,
            Self::Time(time) => !is_anywhere(*time),
            Self::Section(section) => !section.is_screened(),
            _ => false,
        }
    }

    /// The clusters that are asked. `None`: one of them cannot be asked now.
    pub(crate) fn clusters(
        &self,
        log: Option<&Log>,
        clusters: &Clusters,
    ) -> Option<SmallVec<[ClusterId; 2]>> {
        let mut asked: SmallVec<[ClusterId; 2]> = SmallVec::new();
        match (self, log) {
            (Self::Nothing | Self::Known(_), _) => {}
            (Self::Section(section), _) => asked.push(section.cluster()),
            (Self::Time(time), Some(log)) if is_anywhere(*time) => {
                for span in log.spans().iter().filter(|span| span.is_read() && clusters.is_live(span.cluster))
                {
                    if !asked.contains(&span.cluster) {
                        asked.push(span.cluster);
                    }
                }
            }
            (Self::Before(number), Some(log)) => {
                asked.extend(log.deletions(*number).into_iter().map(|(cluster, _)| cluster));
            }
            _ => asked.push(clusters.home),
        }
        asked.iter().all(|cluster| clusters.is_live(*cluster)).then_some(asked)
    }
}
