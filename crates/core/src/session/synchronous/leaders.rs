//! The leader epoch in which a broker has written a batch. The answer to a Produce does not name it.
//!
//! A broker can restart without its last writes and lead again, before any poll of the metadata has seen it go. New records then get offsets
//! that the marks cover. But a restart ends all connections, so each connection asks its broker once for each topic.

use super::Held;
use crate::{
    Now,
    log::synchronous::Need,
    rules::{Context, k03_metadata},
    session::{Output, Peer, Session, complete::body_at, links::Purpose},
};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Struct},
};
use std::sync::Arc;

/// A topic whose epochs an acknowledgement waits for.
#[derive(Debug)]
pub(super) struct Question {
    leader: Peer,
    topic: Arc<str>,
    is_sent: bool,
}

impl Session {
    /// The questions that the present connections have not answered.
    pub(super) fn open_questions(&self, needs: &[Need], cx: &Context<'_>) -> Vec<Question> {
        let question = |need: &Need| {
            let (topic, index) = &need.of.0;
            let leader = cx.leader(topic, *index)?;
            let is_open = self.has_epochs(leader, topic) != Some(true);
            is_open.then(|| Question { leader, topic: topic.clone(), is_sent: false })
        };
        needs.iter().filter_map(question).collect()
    }

    /// `None`: it was not asked on the present connection.
    fn has_epochs(&self, leader: Peer, topic: &str) -> Option<bool> {
        self.links.get(&leader)?.epochs.get(topic).copied()
    }

    /// Sends the questions that are due, and drops those with an answer.
    pub(super) fn ask_leaders(&mut self, held: &mut Held, out: &mut Output) {
        held.questions.retain(|of| self.has_epochs(of.leader, &of.topic) != Some(true));
        for Question { leader, topic, is_sent } in held.questions.iter_mut().filter(|of| !of.is_sent) {
            *is_sent = self.has_epochs(*leader, topic).is_some() || self.ask_epochs(*leader, topic, out);
        }
    }

    fn ask_epochs(&mut self, leader: Peer, topic: &Arc<str>, out: &mut Output) -> bool {
        let Some(version) = self.virtual_cluster.api_versions.newest(ApiKey::METADATA) else { return false };
        let topics = vec![Struct::new().with("Name", &**topic)];
        let body = Struct::new().with("Topics", topics).with("AllowAutoTopicCreation", false);
        let frame = |id| value::encode_request(ApiKey::METADATA.0, version, id, Some("pointsman"), &body);
        let is_sent = self.ask(leader, Purpose::Epochs { topic: topic.clone(), version }, frame, out);
        if is_sent {
            self.links.entry(leader).or_default().epochs.insert(topic.clone(), false);
        }
        is_sent
    }

    /// Whether a connection has ended without its answer, or that lacks the topic.
    pub(super) fn has_lost_question(&self, held: &Held) -> bool {
        held.questions.iter().any(|of| of.is_sent && self.has_epochs(of.leader, &of.topic).is_none())
    }

    pub(crate) fn epochs_response(
        &mut self,
        leader: Peer,
        (topic, version): (Arc<str>, i16),
        frame: &[u8],
        now: Now,
    ) -> Result<(), DecodeError> {
        let body = &frame[body_at(ApiKey::METADATA, version, frame)?..];
        let observed = k03_metadata::observe(version, body, false)?;
        if let Some(cx) = self.views.of(leader) {
            cx.active.cluster.topology.merge(&observed, now);
        }
        self.refresh();
        let epochs = &mut self.links.entry(leader).or_default().epochs;
        // With ZooKeeper a broker can lead before it has any metadata.
        _ = if observed.topics.is_empty() { epochs.remove(&topic) } else { epochs.insert(topic, true) };
        Ok(())
    }
}
