//! Policies applied to requests: new topics, more partitions, settings of topics, and group ids.

use super::{
    echo::{Echo, PLAIN, TOPICS},
    ruling::Ruling,
};
use crate::{
    config::traffic::{Policy, Setting},
    routes::TopicPattern,
    support::error,
    traffic::label,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};

const CREATE_TOPICS: ApiKey = ApiKey(19);
const ALTER_CONFIGS: ApiKey = ApiKey(33);
const CREATE_PARTITIONS: ApiKey = ApiKey(37);
const INCREMENTAL_ALTER_CONFIGS: ApiKey = ApiKey(44);
const SHARE_GROUP_HEARTBEAT: ApiKey = ApiKey(76);
const STREAMS_GROUP_HEARTBEAT: ApiKey = ApiKey(88);
/// `ResourceType` of a topic.
const TOPIC: i64 = 2;
const CREATED: Echo = Echo { asked: "Topics", answered: "Topics", copied: &[("Name", "Name")], ..PLAIN };
const GROWN: Echo = Echo { answered: "Results", ..CREATED };
const CONFIGURED: Echo = Echo {
    asked: "Resources",
    answered: "Responses",
    copied: &[("ResourceType", "ResourceType"), ("ResourceName", "ResourceName")],
    ..PLAIN
};

/// The policies of one client.
pub(crate) struct Policies<'a> {
    pub(crate) policies: Vec<&'a Policy>,
    pub(crate) topic_exists: &'a dyn Fn(&str) -> bool,
    /// Gets each violation with its message.
    pub(crate) report: &'a dyn Fn(&Policy, &str),
}

/// Whether a policy may object to a request of this API.
pub(crate) fn concerns(policy: &Policy, key: i16) -> bool {
    match ApiKey(key) {
        ApiKey::METADATA => !policy.topic_names.is_empty(),
        CREATE_TOPICS | ALTER_CONFIGS | CREATE_PARTITIONS | INCREMENTAL_ALTER_CONFIGS => true,
        ApiKey::OFFSET_COMMIT
        | ApiKey::JOIN_GROUP
        | ApiKey::TXN_OFFSET_COMMIT
        | ApiKey::CONSUMER_GROUP_HEARTBEAT
        | SHARE_GROUP_HEARTBEAT
        | STREAMS_GROUP_HEARTBEAT => !policy.group_ids.is_empty(),
        _ => false,
    }
}

impl Policies<'_> {
    /// Judges a request of an API that [`concerns`] the policies, and takes out what is refused.
    pub(crate) fn judge(&self, key: i16, request: &mut Struct) -> Ruling {
        match ApiKey(key) {
            ApiKey::METADATA => self.auto_creation(request),
            CREATE_TOPICS => self.sift(&CREATED, request, new_topic),
            CREATE_PARTITIONS => self.sift(&GROWN, request, |policy, topic| {
                count("partitions", policy.partitions.as_ref(), topic.int("Count"))
            }),
            ALTER_CONFIGS | INCREMENTAL_ALTER_CONFIGS => {
                self.sift(&CONFIGURED, request, |policy, resource| {
                    configs(policy, resource).filter(|_| resource.int("ResourceType") == TOPIC)
                })
            }
            _ => self.group(key, request),
        }
    }

    /// Reports all violations, and returns the message of the first one that is refused.
    fn refusal(&self, kind: &str, name: &str, check: &dyn Fn(&Policy) -> Option<String>) -> Option<String> {
        let mut refusal = None;
        for policy in self.policies.iter().filter(|policy| policy.selector.matches_topic(name)) {
            let Some(fault) = check(policy) else { continue };
            let message =
                format!("{kind} {} violates policy {}: {fault}", label(name.as_bytes()), policy.name);
            (self.report)(policy, &message);
            refusal = refusal.or(policy.enforced.then_some(message));
        }
        refusal
    }

    fn sift(
        &self,
        echo: &Echo,
        request: &mut Struct,
        check: fn(&Policy, &Struct) -> Option<String>,
    ) -> Ruling {
        let mut messages = Vec::new();
        let (mut refused, left) = echo.take(request, |element: &Value| {
            let element = element.as_struct()?;
            let name = element.opt_str("ResourceName").unwrap_or(element.str("Name"));
            // Applications create their topics at each start, and expect TOPIC_ALREADY_EXISTS.
            if element.has("NumPartitions") && (self.topic_exists)(name) {
                return None;
            }
            messages.push(self.refusal("topic", name, &|policy| check(policy, element))?);
            Some(error::POLICY_VIOLATION)
        });
        refused.iter_mut().zip(messages).for_each(|(result, message)| result.set("ErrorMessage", &*message));
        Ruling::parts(echo.answered, refused, left)
    }

    /// Metadata must not create a topic with a name that CreateTopics would refuse.
    fn auto_creation(&self, request: &mut Struct) -> Ruling {
        const FLAG: &str = "AllowAutoTopicCreation";
        let is_refused = |topic: &Struct| {
            let name = topic.str("Name");
            let is_new = !name.is_empty() && !(self.topic_exists)(name);
            is_new && self.refusal("topic", name, &|policy| named(&policy.topic_names, name)).is_some()
        };
        if !request.bool(FLAG) || !request.structs("Topics").any(is_refused) {
            return Ruling::Pass;
        }
        request.set(FLAG, false);
        Ruling::Change { edited: true, amendment: super::Amendment::new(|_| {}) }
    }

    fn group(&self, key: i16, request: &Struct) -> Ruling {
        let group = request.str("GroupId");
        match self.refusal("group", group, &|policy| named(&policy.group_ids, group)) {
            None => Ruling::Pass,
            Some(_) if matches!(ApiKey(key), ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT) => {
                TOPICS.refuse_all(request, error::INVALID_GROUP_ID)
            }
            Some(message) => Ruling::Answer(
                Struct::new().with("ErrorCode", error::INVALID_GROUP_ID).with("ErrorMessage", &*message),
            ),
        }
    }
}

fn new_topic(policy: &Policy, topic: &Struct) -> Option<String> {
    let len = |array: &[Value]| i64::try_from(array.len()).unwrap_or(i64::MAX);
    let partitions = |number| count("partitions", policy.partitions.as_ref(), number);
    let replicas = |number| count("replication factor", policy.replication_factor.as_ref(), number);
    named(&policy.topic_names, topic.str("Name"))
        .or_else(|| partitions(topic.int("NumPartitions")))
        .or_else(|| partitions(len(topic.array("Assignments"))))
        .or_else(|| replicas(topic.int("ReplicationFactor")))
        .or_else(|| topic.structs("Assignments").find_map(|placed| replicas(len(placed.array("BrokerIds")))))
        .or_else(|| configs(policy, topic))
}

fn named(patterns: &[TopicPattern], name: &str) -> Option<String> {
    if patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(name)) {
        return None;
    }
    let patterns: Vec<String> = patterns.iter().map(ToString::to_string).collect();
    Some(format!("its name must match {}", patterns.join(" or ")))
}

/// −1 asks for the default of the cluster, which its operators have chosen.
fn count(what: &str, setting: Option<&Setting>, number: i64) -> Option<String> {
    let setting = setting.filter(|setting| number > 0 && !setting.allows(&number.to_string()))?;
    Some(format!("{what} must be {setting}, not {number}"))
}

fn configs(policy: &Policy, resource: &Struct) -> Option<String> {
    // The operations DELETE and SUBTRACT set no value.
    let mut set =
        resource.structs("Configs").filter(|config| !matches!(config.int("ConfigOperation"), 1 | 3));
    set.find_map(|config| {
        let (name, setting) = policy.configs.iter().find(|(name, _)| name == config.str("Name"))?;
        let value = config.opt_str("Value").filter(|value| !setting.allows(value))?;
        Some(format!("{name} must be {setting}, not {}", label(value.as_bytes())))
    })
}
