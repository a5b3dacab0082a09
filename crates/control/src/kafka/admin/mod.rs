//! The requests that Pointsman makes for itself, with typed answers. Each file has one subject.
//!
//! Nothing here retries or has a deadline: callers take one from `client/`. Topics are named by name, never by id.

pub(crate) mod access;
pub(crate) mod creation;
pub(crate) mod disks;
pub(crate) mod groups;
mod membership;
pub(crate) mod offsets;
mod producers;
pub(crate) mod records;
pub(crate) mod shares;
pub(crate) mod topics;
pub(crate) mod transactions;

use super::{
    connection::Connection,
    error::{CallError, api_name},
    own_client::OwnClient,
};
use pointsman_core::{TopicPartition, access::reserved::is_of_rehearsal};
use pointsman_wire::{ApiKey, Struct, Value};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

/// Any version of an API.
pub(crate) const ANY: RangeInclusive<i16> = 0..=i16::MAX;
/// The layout of most messages.
const TOPICS: Layout = Layout(["Topics", "Name", "Partitions", "PartitionIndex"]);

/// Where requests go.
pub(crate) enum Admin<'a> {
    /// To one broker, in its own identifiers.
    Broker(&'a mut Connection),
    /// Through a session, which finds the brokers and translates as it does for a client.
    Session(&'a mut OwnClient),
}

/// The fields in which a message has its topics, their names, their partitions, and the index of each.
#[derive(Clone, Copy)]
struct Layout([&'static str; 4]);

impl Admin<'_> {
    /// Whether one of these versions can be used.
    pub(crate) fn offers(&self, key: ApiKey, versions: RangeInclusive<i16>) -> bool {
        match self {
            Self::Broker(broker) => broker.version(key, versions).is_some(),
            Self::Session(client) => client.version(key, versions).is_some(),
        }
    }

    /// Sends a request in the newest of these versions that can be used. The response may have error codes.
    pub(crate) async fn send(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: Struct,
    ) -> Result<Struct, CallError> {
        let mut answer = match self {
            Self::Broker(broker) => broker.call(key, versions, &request).await,
            Self::Session(client) => Box::pin(client.call(key, versions, &request)).await,
        }?;
        hide_rehearsals(key, &mut answer);
        Ok(answer)
    }

    /// As [`send`](Self::send), but fails if there is an error code anywhere in the response.
    pub(crate) async fn call(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: Struct,
    ) -> Result<Struct, CallError> {
        let answer = self.send(key, versions, request).await?;
        check_all(key, &answer).map(|()| answer)
    }
}

impl Layout {
    /// A request with an entry for each of these partitions. Those of a topic must be adjacent.
    fn request<'a>(self, entries: impl IntoIterator<Item = (&'a TopicPartition, Struct)>) -> Struct {
        let Self([topics, name, partitions, index]) = self;
        let mut all: Vec<(&str, Vec<Struct>)> = Vec::new();
        for ((topic, number), entry) in entries {
            match all.last_mut().filter(|(last, _)| *last == &**topic) {
                Some((_, entries)) => entries.push(entry.with(index, *number)),
                None => all.push((topic, vec![entry.with(index, *number)])),
            }
        }
        let topic =
            |(topic, entries): (&str, Vec<Struct>)| Struct::new().with(name, topic).with(partitions, entries);
        Struct::new().with(topics, all.into_iter().map(topic).collect::<Vec<_>>())
    }

    /// What `read` makes of the entry of each partition in a response.
    fn read<T>(self, answer: &Struct, read: impl Fn(&Struct) -> T) -> BTreeMap<TopicPartition, T> {
        let (Self([topics, name, partitions, index]), mut found) = (self, BTreeMap::new());
        for topic in answer.structs(topics) {
            let name: Arc<str> = topic.str(name).into();
            found.extend(
                topic.structs(partitions).map(|entry| ((name.clone(), entry.i32(index)), read(entry))),
            );
        }
        found
    }

    /// The entry of each partition in a response, or its error.
    fn take(self, key: ApiKey, mut answer: Struct) -> BTreeMap<TopicPartition, Result<Struct, CallError>> {
        let (Self([topics, name, partitions, index]), mut found) = (self, Vec::new());
        for topic in answer.structs_mut(topics) {
            let name: Arc<str> = topic.str(name).into();
            for entry in topic.structs_mut(partitions).map(std::mem::take) {
                found.push(((name.clone(), entry.i32(index)), check(key, &entry).map(|()| entry)));
            }
        }
        // That is faster than a search for each.
        BTreeMap::from_iter(found)
    }
}

/// Takes the groups and transactions of a rehearsal out of a list, so that no chain copies them or waits for them. The rehearsal itself
/// sees them without their prefix.
fn hide_rehearsals(key: ApiKey, answer: &mut Struct) {
    let (list, name): (_, fn(&Struct) -> &str) = match key {
        ApiKey::LIST_GROUPS => (answer.get_mut("Groups"), |group| group.str("GroupId")),
        ApiKey::LIST_TRANSACTIONS => {
            (answer.get_mut("TransactionStates"), |state| state.str("TransactionalId"))
        }
        _ => return,
    };
    if let Some(Value::Array(entries)) = list {
        entries.retain(|entry| !matches!(entry, Value::Struct(entry) if is_of_rehearsal(name(entry))));
    }
}

/// Fails if a response, or a part of one, has an error code of its own.
fn check(key: ApiKey, part: &Struct) -> Result<(), CallError> {
    let text = || part.opt_str("ErrorMessage").map(Into::into);
    match part.i16("ErrorCode") {
        0 => Ok(()),
        code => Err(CallError::Code { code, api: api_name(key), text: text() }),
    }
}

/// As [`check`], also for everything in it.
fn check_all(key: ApiKey, part: &Struct) -> Result<(), CallError> {
    check(key, part)?;
    part.fields().flat_map(|(field, _)| part.structs(field)).try_for_each(|inner| check_all(key, inner))
}

/// Fails unless all requested partitions are answered.
fn check_complete<'a, T>(
    key: ApiKey,
    mut requested: impl Iterator<Item = &'a TopicPartition>,
    found: &BTreeMap<TopicPartition, T>,
) -> Result<(), CallError> {
    let Some((topic, index)) = requested.find(|log| !found.contains_key(log)) else { return Ok(()) };
    Err(CallError::Unanswered(format!("the response to {} lacks {topic}:{index}", api_name(key))))
}

fn numbers(all: &[Value]) -> Vec<i32> {
    all.iter().filter_map(|number| number.as_int()?.try_into().ok()).collect()
}

fn strings(all: &[impl AsRef<str>]) -> Vec<Value> {
    all.iter().map(|text| text.as_ref().into()).collect()
}
