//! The requests of a member of a classic group that reads nothing.

use super::{
    Admin, check,
    groups::{Group, Member},
};
use crate::kafka::{CallError, connection::CLIENT};
use bytes::Bytes;
use pointsman_core::{
    groups::members::Placeholder, limits::PLACEHOLDER_SESSION, support::error::MEMBER_ID_REQUIRED,
};
use pointsman_wire::{ApiKey, Struct};

/// Version 0 of a consumer's subscription, without topics and user data.
const NO_TOPICS: Bytes = Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]);

impl Admin<'_> {
    /// Forms an empty group, so that the members of `like` can join it. `None`: another one has come meanwhile, and this one has left.
    pub(crate) async fn join_alone(&mut self, like: &Group) -> Result<Option<Placeholder>, CallError> {
        let protocol = Struct::new().with("Name", &*like.assignor).with("Metadata", NO_TOPICS);
        let timeout = i32::try_from(PLACEHOLDER_SESSION.as_millis()).unwrap_or(i32::MAX);
        let join = Struct::new()
            .with("GroupId", &*like.id)
            .with("ProtocolType", &*like.protocol_type)
            .with("Protocols", vec![protocol])
            .with("SessionTimeoutMs", timeout)
            .with("RebalanceTimeoutMs", timeout);
        let joined = self.join(join).await?;
        let own =
            Placeholder { member: joined.str("MemberId").into(), generation: joined.i32("GenerationId") };
        if joined.structs("Members").count() != 1 {
            return self.leave(&like.id, &own.member).await.map(|()| None);
        }
        // A heartbeat would get the same error.
        self.send(
            ApiKey::SYNC_GROUP,
            0..=3,
            request(&like.id, &own.member).with("GenerationId", own.generation),
        )
        .await?;
        Ok(Some(own))
    }

    /// Versions from 4 on need a request for the id first (KIP-394), so they come second.
    async fn join(&mut self, mut request: Struct) -> Result<Struct, CallError> {
        if self.offers(ApiKey::JOIN_GROUP, 2..=3) {
            return self.call(ApiKey::JOIN_GROUP, 2..=3, request).await;
        }
        let answer = self.send(ApiKey::JOIN_GROUP, 4..=5, request.clone()).await?;
        if answer.i16("ErrorCode") != MEMBER_ID_REQUIRED {
            return check(ApiKey::JOIN_GROUP, &answer).map(|()| answer);
        }
        request.set("MemberId", answer.str("MemberId"));
        self.call(ApiKey::JOIN_GROUP, 4..=5, request).await
    }

    /// Returns the error code.
    pub(crate) async fn heartbeat(&mut self, group: &str, own: &Placeholder) -> Result<i16, CallError> {
        let request = request(group, &own.member).with("GenerationId", own.generation);
        Ok(self.send(ApiKey::HEARTBEAT, 0..=3, request).await?.i16("ErrorCode"))
    }

    pub(crate) async fn leave(&mut self, group: &str, member: &str) -> Result<(), CallError> {
        self.call(ApiKey::LEAVE_GROUP, 0..=2, request(group, member)).await.map(drop)
    }
}

impl Member {
    /// Whether a process of Pointsman has joined so.
    pub(crate) fn is_placeholder(&self) -> bool {
        self.client_id == CLIENT && self.assignment.as_ref().is_none_or(Vec::is_empty)
    }
}

fn request(group: &str, member: &str) -> Struct {
    Struct::new().with("GroupId", group).with("MemberId", member)
}
