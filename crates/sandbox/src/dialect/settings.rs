//! A dialect's rules for the settings of topics, applied.

use super::admin::{Admin, Rule};
use crate::{
    client::batch::decode,
    configs::{self, Setting},
    errors::{INVALID_CONFIG, INVALID_RECORD},
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// An error code, and its message.
type Refusal = (i16, String);

impl Admin {
    /// The settings that a topic is described with, each with this dialect's default.
    pub(crate) fn topic_settings(&self) -> impl Iterator<Item = Setting> + '_ {
        let all = configs::TOPIC.iter().chain(self.further);
        all.filter(|(name, ..)| !matches!(self.rule(name), Rule::Ignored | Rule::Unknown))
            .map(|&(name, default, kind)| (name, self.default(name).unwrap_or(default), kind))
    }

    /// `None`: it has Kafka's.
    pub(crate) fn default(&self, name: &str) -> Option<&'static str> {
        self.defaults.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }

    /// The override that is stored for a requested one, or for a removal. `before`: those of the topic; `None`: it is being created.
    pub(crate) fn admit(
        &self,
        name: &str,
        value: Option<&str>,
        before: Option<&BTreeMap<String, String>>,
    ) -> Result<Option<String>, Refusal> {
        let rule = self.rule(name);
        if matches!((rule, before), (Rule::Ignored, _) | (Rule::Unknown, None)) {
            return Ok(None);
        }
        let invalid = |error: configs::SettingError| (INVALID_CONFIG, error.to_string());
        let known = self.topic_settings().find(|(known, ..)| *known == name);
        let (_, default, kind) = known.ok_or_else(|| invalid(configs::SettingError::Unknown(name.into())))?;
        if let Some(value) = value.filter(|value| !matches!((rule, *value), (Rule::Unlimited, "-1"))) {
            configs::check(name, value, kind).map_err(invalid)?;
        }
        let number = value.and_then(|value| value.parse::<i64>().ok());
        let after = value.unwrap_or(default);
        let present = before.map(|before| before.get(name).map_or(default, String::as_str));
        let compacts = |policy: &str| policy.contains("compact");
        let is_refused = match rule {
            Rule::Capped(most) if number > Some(*most) => return Ok(Some(most.to_string())),
            Rule::Within(range) => number.is_some_and(|number| !range.contains(&number)),
            Rule::Fixed => value.is_some(),
            Rule::Default => after != default,
            Rule::AtCreation => present.is_some_and(|present| present != after),
            Rule::Stepwise => present == Some("delete") && after.contains(','),
            Rule::KeepsCompaction => present.is_some_and(|present| compacts(present) != compacts(after)),
            Rule::Free | Rule::Unlimited | Rule::Capped(_) | Rule::Ignored | Rule::Unknown => false,
        };
        if is_refused {
            return Err((self.refusal, format!("this cluster does not accept {name}={after}")));
        }
        Ok(value.map(Into::into))
    }

    fn rule(&self, name: &str) -> &Rule {
        self.rules.iter().find(|(known, _)| *known == name).map_or(&self.other_rule, |(_, rule)| rule)
    }
}

/// Refuses a batch that lacks the schema ids which the topic's overrides demand. An id is a zero and four further bytes, and no registry is
/// asked for it. Compressed batches are not opened.
pub(crate) fn check_schema_ids(overrides: &BTreeMap<String, String>, batch: &Bytes) -> Result<(), i16> {
    let [keys, values] = ["redpanda.key.schema.id.validation", "redpanda.value.schema.id.validation"]
        .map(|name| overrides.get(name).is_some_and(|value| value == "true"));
    if !keys && !values {
        return Ok(());
    }
    let lacks_id = |part: &Option<Bytes>| !matches!(part.as_deref(), Some([0, _, _, _, _, ..]));
    let mut records = decode(batch, 0).unwrap_or_default().records.into_iter().map(|stored| stored.record);
    if records.any(|record| (keys && lacks_id(&record.key)) || (values && lacks_id(&record.value))) {
        return Err(INVALID_RECORD);
    }
    Ok(())
}
