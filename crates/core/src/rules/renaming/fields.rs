//! Renaming of decoded messages. The schema marks most names; `Walk::field` has the others.

use super::{
    acls,
    consumer_protocol::{self, Layout},
};
use crate::routes::renaming::{Direction, Named, Renaming};
use pointsman_wire::{ApiKey, Entity, Field, Message, Struct, Value};

impl Renaming {
    /// Gives a request the cluster's names, or a response the client's. A response loses all entries outside the prefix.
    ///
    /// # Errors
    /// The request cannot be confined to the prefix, and must not be sent.
    pub fn rename(&self, message: &Message, body: &mut Struct) -> Result<(), String> {
        let key = ApiKey(message.key);
        // Its topic is the metadata log, which belongs to the whole cluster.
        if key == ApiKey::DESCRIBE_QUORUM {
            return Ok(());
        }
        let walk = Walk { renaming: self, key, direction: direction(message) };
        walk.structure(message.fields, body)
            .ok_or_else(|| format!("it has a pattern that cannot be renamed ({self})"))
    }
}

pub(super) fn direction(message: &Message) -> Direction {
    if message.is_request() { Direction::ToCluster } else { Direction::ToClient }
}

/// What a field names according to the schema.
pub(super) fn named(field: &Field) -> Option<Named> {
    match field.entity {
        Entity::TopicName => Some(Named::Topic),
        Entity::GroupId => Some(Named::Group),
        Entity::TransactionalId => Some(Named::Transaction),
        _ => None,
    }
}

/// Each step returns `None` if its value has no equivalent on the other side.
struct Walk<'a> {
    renaming: &'a Renaming,
    key: ApiKey,
    direction: Direction,
}

impl Walk<'_> {
    fn structure(&self, fields: &[Field], of: &mut Struct) -> Option<()> {
        fields.iter().try_for_each(|field| self.field(field, of))
    }

    fn field(&self, field: &Field, of: &mut Struct) -> Option<()> {
        let named = match (self.key, field.name) {
            // Transactional ids get the same prefix.
            (ApiKey::FIND_COORDINATOR, "Key" | "CoordinatorKeys") => Some(Named::Group),
            // A wildcard has another pattern type on the cluster. So all types are listed, and the mesh selects.
            (ApiKey::DESCRIBE_ACLS, "ResourceNameFilter")
                if of.get(field.name).is_null() && of.int("PatternTypeFilter") > acls::ANY =>
            {
                of.set("PatternTypeFilter", acls::ANY);
                None
            }
            (
                ApiKey::DESCRIBE_ACLS | ApiKey::CREATE_ACLS | ApiKey::DELETE_ACLS,
                "ResourceName" | "ResourceNameFilter",
            ) => {
                return acls::rename(self.renaming, self.direction, of, field.name);
            }
            // Configurations.
            (_, "ResourceName") => match of.int("ResourceType") {
                2 => Some(Named::Topic),
                32 => Some(Named::Group),
                _ => None,
            },
            _ => named(field),
        };
        of.get_mut(field.name).map_or(Some(()), |value| self.value(field, named, value))
    }

    fn value(&self, field: &Field, named: Option<Named>, value: &mut Value) -> Option<()> {
        let hides = self.direction == Direction::ToClient;
        match value {
            Value::Array(all) if hides => all.retain_mut(|one| self.value(field, named, one).is_some()),
            Value::Array(all) => all.iter_mut().try_for_each(|one| self.value(field, named, one))?,
            Value::Struct(inner) => match self.structure(field.ty.fields(), inner) {
                None if field.name == "NextCursor" => *value = Value::Null,
                result => result?,
            },
            Value::String(text) => self.text(field, named, text)?,
            Value::Bytes(bytes) => {
                let topic = |name: &str| self.renaming.name(self.direction, Named::Topic, name);
                if let Some(new) = layout(field).and_then(|of| consumer_protocol::renamed(of, bytes, &topic))
                {
                    *bytes = new;
                }
            }
            _ => {}
        }
        Some(())
    }

    fn text(&self, field: &Field, named: Option<Named>, text: &mut String) -> Option<()> {
        *text = match (named, field.name) {
            (Some(named), _) => self.renaming.name(self.direction, named, text)?,
            _ if text.is_empty() => return Some(()),
            (_, "TransactionalIdPattern") => self.renaming.cluster_pattern(text),
            // The mesh has expanded or refused them. A broker would match them with all its topics.
            (_, "SubscribedTopicRegex" | "SourceTopicRegex") if self.direction == Direction::ToCluster => {
                return None;
            }
            (_, name) if name.ends_with("ErrorMessage") || name == "StatusDetail" => {
                self.renaming.client_text(text)
            }
            _ => return Some(()),
        };
        Some(())
    }
}

/// The layout of a bytes field in JoinGroup, SyncGroup and DescribeGroups.
fn layout(field: &Field) -> Option<Layout> {
    match field.name {
        "Metadata" | "MemberMetadata" => Some(Layout::Subscription),
        "Assignment" | "MemberAssignment" => Some(Layout::Assignment),
        _ => None,
    }
}
