//! The canary: one record that is written to a cluster with `acks=all`, and read back.

use super::{
    coordinators::Samples,
    kinds::CANARY,
    scope::{Member, Scope},
};
use crate::{
    kafka::{CallError, within},
    state::copies::Partition,
};
use pointsman_core::{
    access::reserved::CANARY_TOPIC,
    limits::READINESS_CLUSTER,
    observe::readiness::Finding,
    support::error::{
        COORDINATOR_NOT_AVAILABLE, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_OR_PARTITION,
    },
};
use std::time::Duration;
use tokio::time::sleep;
use uuid::Uuid;

/// Errors of a new topic and of an election, which clients retry too.
const RETRIED: [i16; 4] =
    [UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, COORDINATOR_NOT_AVAILABLE];
const RETRIES: usize = 3;
const PAUSE: Duration = Duration::from_millis(500);

/// `samples` must find their coordinators there. In passthrough mode a leader's address leads to Pointsman, so nothing is written.
pub(super) async fn check(scope: &Scope, member: &Member, samples: &Samples) -> Option<Finding> {
    if !scope.config.canary || scope.is_passthrough {
        return None;
    }
    let attempts = async {
        for _ in 0..RETRIES {
            match Box::pin(attempt(member, samples)).await {
                Err(CallError::Code { code, .. }) if RETRIED.contains(&code) => sleep(PAUSE).await,
                result => return result,
            }
        }
        Box::pin(attempt(member, samples)).await
    };
    let error = within(READINESS_CLUSTER, attempts).await.err()?;
    let name = &member.config.name;
    let problem = format!("the canary fails on {name}: {}", error.with_api());
    Some(CANARY.blocking_if(*name != scope.active.config.name).found(name, &problem))
}

async fn attempt(member: &Member, samples: &Samples) -> Result<(), CallError> {
    let mut partition = Partition::create(&member.dialer, &member.servers, &CANARY_TOPIC.into()).await?;
    let value = Uuid::new_v4().to_string().into_bytes();
    let offset = partition.append(&value).await?;
    if partition.read(offset).await? != value {
        return Err(CallError::Protocol(format!("offset {offset} has another record than was written")));
    }
    for (key_type, sample) in (0..).zip(samples) {
        if let Some(key) = sample {
            partition.find_coordinator(key_type, key).await?;
        }
    }
    Ok(())
}
