//! The members of a group with their assignments, as its coordinators describe them.

use super::query::Query;
use crate::kafka::{
    Admin, CallError, OwnClient,
    admin::groups::{Group, Member, Protocol},
};
use pointsman_core::{
    limits::{LIST_PAGE, LIST_POSITIONS},
    support::error::{GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION},
};
use schemars::JsonSchema;
use serde::Serialize;

/// One page of a group's members.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Members")]
pub(crate) struct Page {
    /// The coordinator's word, such as `Stable`. `Dead`: it has no classic or consumer group of this name.
    state: String,
    /// As in `group.protocol`.
    #[schemars(extend("enum" = ["classic", "consumer"]))]
    protocol: &'static str,
    /// Rows on all pages.
    total: usize,
    members: Vec<Shown>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Shown {
    member_id: String,
    /// That of a static member.
    instance_id: Option<String>,
    client_id: String,
    /// The number of its partitions; `None`: its assignment is not that of a consumer.
    partitions: Option<usize>,
    /// At most 100 topics, with 2000 partitions each.
    assignment: Vec<Assigned>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Assigned {
    topic: String,
    partitions: Vec<i32>,
}

pub(crate) async fn list(client: &mut OwnClient, name: &str, query: &Query) -> Result<Page, CallError> {
    let mut group = describe(client, Protocol::Classic, name).await?;
    if group.members.is_empty() {
        match describe(client, Protocol::Heartbeat, name).await {
            Err(
                CallError::Unsupported(_)
                | CallError::Code { code: GROUP_ID_NOT_FOUND | UNSUPPORTED_VERSION, .. },
            ) => {}
            described => group = described?,
        }
    }
    Ok(Page {
        state: group.state,
        protocol: if group.protocol == Protocol::Classic { "classic" } else { "consumer" },
        total: group.members.len(),
        members: query.page(group.members, |a, b| (&a.client_id, &a.id).cmp(&(&b.client_id, &b.id)), show),
    })
}

async fn describe(client: &mut OwnClient, protocol: Protocol, name: &str) -> Result<Group, CallError> {
    let found = Admin::Session(client).describe(protocol, &[name.to_owned()]).await?.pop();
    found.unwrap_or_else(|| Err(CallError::Unanswered("the group was not described".into())))
}

fn show(member: &Member) -> Shown {
    let mut topics = member.assignment.clone().unwrap_or_default();
    let count = topics.iter().map(|(_, partitions)| partitions.len()).sum();
    topics.sort_unstable();
    let assigned = |(topic, mut partitions): (String, Vec<i32>)| {
        partitions.sort_unstable();
        partitions.truncate(LIST_POSITIONS);
        Assigned { topic, partitions }
    };
    Shown {
        member_id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        partitions: member.assignment.is_some().then_some(count),
        assignment: topics.into_iter().take(LIST_PAGE).map(assigned).collect(),
    }
}
