//! Requests about share groups (KIP-932), and about the settings of groups.

use super::{ANY, Admin, Layout, check, strings};
use crate::kafka::CallError;
use pointsman_core::{
    TopicPartition,
    support::error::{GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND, UNKNOWN_MEMBER_ID},
};
use pointsman_wire::{ApiKey, Struct, Value};
use std::collections::BTreeMap;

const INCREMENTAL_ALTER_CONFIGS: ApiKey = ApiKey(44);
const LIST_CONFIG_RESOURCES: ApiKey = ApiKey(74);
const STARTS: Layout = Layout(["Topics", "TopicName", "Partitions", "PartitionIndex"]);
/// A resource type, and the source of a value that is set on it.
const GROUP: i8 = 32;
const SET_ON_GROUP: i64 = 8;

/// For each partition: the offset before which a share group has finished all records.
pub(crate) type Starts = BTreeMap<TopicPartition, i64>;
/// By group and name.
pub(crate) type GroupSettings = BTreeMap<(String, String), String>;

impl Admin<'_> {
    /// Those that this broker coordinates.
    pub(crate) async fn share_groups(&mut self) -> Result<Vec<String>, CallError> {
        let request = Struct::new().with("TypesFilter", strings(&["share"]));
        let answer = self.call(ApiKey::LIST_GROUPS, 5..=5, request).await?;
        Ok(answer.structs("Groups").map(|group| group.str("GroupId").into()).collect())
    }

    /// A partition has −1 if it has an error, or if the group has finished no record there yet.
    pub(crate) async fn share_starts(&mut self, group: &str) -> Result<Starts, CallError> {
        let (key, asked) = (ApiKey::DESCRIBE_SHARE_GROUP_OFFSETS, Struct::new().with("GroupId", group));
        let answer = self
            .send(key, 0..=1, Struct::new().with("Groups", vec![asked.with("Topics", Value::Null)]))
            .await?;
        let mut starts = Starts::new();
        for group in answer.structs("Groups") {
            check(key, group)?;
            starts.extend(STARTS.read(group, |partition| {
                check(key, partition).map_or(-1, |()| partition.int("StartOffset"))
            }));
        }
        Ok(starts)
    }

    /// Whether a group begins at the end of a partition that is new to it.
    pub(crate) async fn share_begins_at_end(&mut self, group: &str) -> Result<bool, CallError> {
        let asked = group_resource(group).with("ConfigurationKeys", strings(&["share.auto.offset.reset"]));
        let answer =
            self.call(ApiKey::DESCRIBE_CONFIGS, ANY, Struct::new().with("Resources", vec![asked])).await?;
        let mut settings = answer.structs("Results").flat_map(|group| group.structs("Configs"));
        Ok(settings.any(|setting| setting.str("Value") == "latest"))
    }

    /// Their ids.
    pub(crate) async fn share_members(&mut self, group: &str) -> Result<Vec<String>, CallError> {
        let request = Struct::new().with("GroupIds", strings(&[group]));
        let answer = self.call(ApiKey::SHARE_GROUP_DESCRIBE, 1..=1, request).await?;
        let members = answer.structs("Groups").flat_map(|group| group.structs("Members"));
        Ok(members.map(|member| member.str("MemberId").into()).collect())
    }

    /// Leaves the group in their names.
    pub(crate) async fn remove_share_members(
        &mut self,
        group: &str,
        members: &[String],
    ) -> Result<(), CallError> {
        for member in members {
            let leave =
                Struct::new().with("GroupId", group).with("MemberId", &**member).with("MemberEpoch", -1);
            match self.call(ApiKey::SHARE_GROUP_HEARTBEAT, 1..=1, leave).await {
                Ok(_) | Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// It creates the group. A coordinator accepts it only while that has no members.
    pub(crate) async fn set_share_starts(&mut self, group: &str, starts: &Starts) -> Result<(), CallError> {
        let request = STARTS
            .request(starts.iter().map(|(log, offset)| (log, Struct::new().with("StartOffset", *offset))));
        self.call(ApiKey::ALTER_SHARE_GROUP_OFFSETS, 0..=0, request.with("GroupId", group)).await.map(drop)
    }

    /// Deletes the start offsets of some topics, or with `None` the group. That too needs a group without members.
    pub(crate) async fn delete_share_starts(
        &mut self,
        group: &str,
        topics: Option<&[&str]>,
    ) -> Result<(), CallError> {
        let Some(topics) = topics else { return self.delete_group(group).await };
        let topics = Vec::from_iter(topics.iter().map(|topic| Struct::new().with("TopicName", *topic)));
        let request = Struct::new().with("GroupId", group).with("Topics", topics);
        is_gone(self.call(ApiKey::DELETE_SHARE_GROUP_OFFSETS, 0..=0, request).await)
    }

    /// Deletes a group of any kind, if it exists.
    pub(crate) async fn delete_group(&mut self, group: &str) -> Result<(), CallError> {
        let request = Struct::new().with("GroupsNames", strings(&[group]));
        is_gone(self.call(ApiKey::DELETE_GROUPS, ANY, request).await)
    }

    /// What is set on groups, also on those that do not exist yet. Groups whose settings the user may not read are left out.
    pub(crate) async fn group_settings(&mut self) -> Result<GroupSettings, CallError> {
        let request = Struct::new().with("ResourceTypes", vec![Value::from(GROUP)]);
        let listed = self.call(LIST_CONFIG_RESOURCES, 1..=1, request).await?;
        let resources =
            Vec::from_iter(listed.structs("ConfigResources").map(|listed| {
                group_resource(listed.str("ResourceName")).with("ConfigurationKeys", Value::Null)
            }));
        let mut settings = GroupSettings::new();
        if resources.is_empty() {
            return Ok(settings);
        }
        let answer =
            self.send(ApiKey::DESCRIBE_CONFIGS, ANY, Struct::new().with("Resources", resources)).await?;
        for group in
            answer.structs("Results").filter(|group| group.i16("ErrorCode") != GROUP_AUTHORIZATION_FAILED)
        {
            check(ApiKey::DESCRIBE_CONFIGS, group)?;
            let own = group.structs("Configs").filter(|setting| setting.int("ConfigSource") == SET_ON_GROUP);
            settings.extend(own.map(|setting| {
                ((group.str("ResourceName").into(), setting.str("Name").into()), setting.str("Value").into())
            }));
        }
        Ok(settings)
    }

    /// `None` removes it.
    pub(crate) async fn set_on_group(
        &mut self,
        group: &str,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), CallError> {
        let change = Struct::new()
            .with("Name", name)
            .with("ConfigOperation", i8::from(value.is_none()))
            .with("Value", value);
        let request =
            Struct::new().with("Resources", vec![group_resource(group).with("Configs", vec![change])]);
        self.call(INCREMENTAL_ALTER_CONFIGS, ANY, request).await.map(drop)
    }
}

fn group_resource(group: &str) -> Struct {
    Struct::new().with("ResourceType", GROUP).with("ResourceName", group)
}

fn is_gone(answer: Result<Struct, CallError>) -> Result<(), CallError> {
    match answer {
        Ok(_) | Err(CallError::Code { code: GROUP_ID_NOT_FOUND, .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
