//! What a client reads, beyond a single request.

mod copies;
mod deletions;
mod fetch_sessions;
pub(crate) mod logs;
mod share;
mod topic_ids;

use super::{Peer, traffic::followers::Followers};
use crate::rules::numbers::request::Reader;
use share::ShareSession;
use std::collections::VecDeque;

/// What a client reads.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// Fetch sessions, and the broker that has each.
    fetch_sessions: VecDeque<(i32, Peer)>,
    share: Option<ShareSession>,
    /// `None`: it has only ever read from leaders.
    pub(super) followers: Option<Followers>,
    /// What the rules of one log need.
    pub(super) reader: Reader,
    deletion: Option<Box<deletions::HeldDeletion>>,
}

impl Reads {
    pub(crate) fn end_fetch_sessions(&mut self) {
        self.fetch_sessions.clear();
    }

    /// All sessions end: clients name what they read anew.
    pub(crate) fn end_sessions(&mut self) {
        self.fetch_sessions.clear();
        self.share = None;
    }

    /// The sessions of a broker are gone.
    pub(crate) fn forget(&mut self, peer: Peer) {
        self.fetch_sessions.retain(|(_, of)| *of != peer);
        self.share.iter_mut().for_each(|share| share.leave(peer));
        self.followers.iter().for_each(|followers| followers.lose(peer));
    }
}
