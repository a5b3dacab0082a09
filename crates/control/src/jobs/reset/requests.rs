//! What a reset asks about its group and its topics. Offsets are those that clients see.

use super::error::{Code, ResetError};
use crate::kafka::{
    Admin, CallError, OwnClient,
    admin::{
        groups::{Group, Protocol},
        offsets::Reader,
    },
};
use pointsman_core::{TopicPartition, log::Position, support::error};
use std::collections::BTreeMap;

/// Partitions without an offset are left out.
pub(super) type Offsets = BTreeMap<TopicPartition, i64>;

/// The requests for one group.
pub(super) struct Requests<'a> {
    pub(super) client: OwnClient,
    pub(super) group: &'a str,
}

impl Requests<'_> {
    pub(super) fn admin(&mut self) -> Admin<'_> {
        Admin::Session(&mut self.client)
    }

    /// The number of partitions of a topic.
    pub(super) async fn partitions(&mut self, topic: &str) -> Result<i32, ResetError> {
        // Older versions would create the topic.
        let found = self.admin().metadata(4, Some(&[topic.into()])).await?.topic()?;
        let found = found.ok_or_else(|| Code::NoTopic.because(format!("there is no topic {topic:?}")))?;
        Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
    }

    /// The group, whichever protocol it uses.
    pub(super) async fn describe(&mut self) -> Result<Group, ResetError> {
        let classic = self.describe_as(Protocol::Classic).await?;
        let protocol = &classic.protocol_type;
        if !matches!(&**protocol, "" | "consumer") {
            return Err(Code::Unsupported
                .because(format!("the group has the type {protocol:?}, expected \"consumer\"")));
        } else if !classic.members.is_empty() {
            return Ok(classic);
        }
        match self.describe_as(Protocol::Heartbeat).await {
            Err(
                CallError::Unsupported(_)
                | CallError::Code { code: error::GROUP_ID_NOT_FOUND | error::UNSUPPORTED_VERSION, .. },
            ) => Ok(classic),
            described => Ok(described?),
        }
    }

    async fn describe_as(&mut self, protocol: Protocol) -> Result<Group, CallError> {
        let groups = [self.group.to_owned()];
        let found = self.admin().describe(protocol, &groups).await?.pop();
        found.unwrap_or_else(|| Err(CallError::Unanswered("the group was not described".into())))
    }

    /// The committed offsets of a group.
    pub(super) async fn committed(&mut self, group: &str) -> Result<Offsets, ResetError> {
        Ok(numbers(self.admin().committed(group).await?, |commit| commit.offset))
    }

    pub(super) async fn offsets_at(
        &mut self,
        time: i64,
        logs: &[TopicPartition],
    ) -> Result<Offsets, ResetError> {
        let times: Vec<_> = logs.iter().map(|log| (log.clone(), time)).collect();
        Ok(numbers(self.admin().find(Reader::Consumer, &times).await?, |found| found.offset))
    }
}

fn numbers<T>(found: BTreeMap<TopicPartition, T>, offset: impl Fn(&T) -> i64) -> Offsets {
    let known = found.into_iter().filter(|(_, of)| offset(of) >= 0);
    known.map(|(log, of)| (log, Position::from_client(offset(&of)).number)).collect()
}
