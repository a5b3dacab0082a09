//! Reserved names and stamps in frames. Every client is screened, so this walks the bytes and decodes nothing.

use crate::{access::reserved, snapshot::VirtualCluster};
use pointsman_wire::{ApiKey, DecodeError, Edits, Entity, Event, Kind, Message, Writer, walk};
use uuid::Uuid;

/// Bytes of commit metadata that are escaped. The protocol could not carry more with the escape, and no broker stores that much.
const LONGEST: usize = i16::MAX as usize - 4;

/// What was found in a request.
#[derive(Debug, Default)]
pub(crate) struct Screened {
    /// Whether it may name a reserved topic or group, and so has to be judged.
    pub(crate) is_suspect: bool,
    /// The escapes in commit metadata.
    pub(crate) edits: Edits,
}

/// An array of a response that is being walked.
struct Array {
    head: Event,
    /// Where its current element starts.
    element: usize,
    is_hidden: bool,
    removed: u32,
}

/// Screens the body of a request. Any text counts, because the schema does not mark all names.
pub(crate) fn request(
    message: &'static Message,
    version: i16,
    body: &[u8],
    of: &VirtualCluster,
) -> Result<Screened, DecodeError> {
    let mut found = Screened::default();
    walk(message, version, body, |event, bytes| match text(event, bytes) {
        Some(text) if event.field.name == "CommittedMetadata" => {
            let fitting = String::from_utf8_lossy(&text[..text.len().min(LONGEST)]);
            if let Some(escaped) = reserved::escaped(&fitting) {
                replace_text(event, &escaped, message.is_flexible(version), &mut found.edits);
            }
        }
        Some(text) => found.is_suspect |= reserved::is_topic(text) || reserved::is_group(text),
        None => found.is_suspect |= has_reserved_id(event, bytes, of),
    })?;
    Ok(found)
}

/// Whether responses of an API can have reserved names that the request does not have, or commit metadata.
pub(crate) fn concerns_response(key: ApiKey, of: &VirtualCluster) -> bool {
    match key.0 {
        // Metadata. A mesh makes its own list of topics.
        3 => of.routes.is_none(),
        // OffsetFetch, ListGroups, DescribeLogDirs, ElectLeaders, ListPartitionReassignments, ListTransactions,
        // ConsumerGroupHeartbeat, ConsumerGroupDescribe, ListConfigResources, DescribeTopicPartitions, DescribeShareGroupOffsets.
        9 | 16 | 35 | 43 | 46 | 66 | 68 | 69 | 74 | 75 | 90 => true,
        _ => false,
    }
}

/// The edits that remove reserved topics and groups from the body of a response, and escapes from its commit metadata.
pub(crate) fn response(
    message: &'static Message,
    version: i16,
    body: &[u8],
    of: &VirtualCluster,
) -> Result<Edits, DecodeError> {
    let (mut edits, mut arrays, flexible) = (Edits::new(), Vec::<Array>::new(), message.is_flexible(version));
    let is_metadata = ApiKey(message.key) == ApiKey::METADATA;
    if is_metadata && !body.windows(reserved::TOPIC_PREFIX.len()).any(reserved::is_topic) {
        return Ok(edits);
    }
    walk(message, version, body, |event, bytes| match (event.kind, arrays.last_mut()) {
        (Kind::ArrayStart { .. }, _) => {
            arrays.push(Array { head: *event, element: 0, is_hidden: false, removed: 0 });
        }
        (Kind::ArrayEnd, _) => arrays.pop().into_iter().for_each(|array| array.recount(flexible, &mut edits)),
        (Kind::ElementStart { .. }, Some(array)) => (array.element, array.is_hidden) = (event.at, false),
        (Kind::ElementEnd, Some(array)) if array.is_hidden => {
            edits.replace(array.element, event.at - array.element, &[]);
            array.removed += 1;
        }
        (Kind::Text { .. }, _) if event.field.name == "Metadata" => {
            let stored = text(event, bytes).and_then(|text| str::from_utf8(text).ok());
            if let Some(metadata) = stored.and_then(reserved::unescaped) {
                replace_text(event, metadata, flexible, &mut edits);
            }
        }
        (Kind::Text { .. }, Some(array)) => array.is_hidden |= has_reserved_name(event, bytes),
        (Kind::Scalar, Some(array)) if !is_metadata => array.is_hidden |= has_reserved_id(event, bytes, of),
        _ => {}
    })?;
    Ok(edits)
}

/// Whether this is the virtual or a real id of a reserved topic.
pub(crate) fn is_reserved_id(id: Uuid, of: &VirtualCluster) -> bool {
    let mut clusters = of.chains.iter().flat_map(|chain| &chain.clusters);
    let real = || clusters.find_map(|cluster| cluster.topology.load().topic_names.get(&id).cloned());
    !id.is_nil() && of.topic_ids.name(id).or_else(real).is_some_and(|name| reserved::is_topic(&*name))
}

impl Array {
    fn recount(&self, flexible: bool, edits: &mut Edits) {
        if let (Kind::ArrayStart { count: Some(count) }, 1..) = (self.head.kind, self.removed) {
            let mut head = Vec::new();
            Writer::new(&mut head).array_len(Some((count - self.removed) as usize), flexible);
            edits.replace(self.head.at, self.head.len, &head);
        }
    }
}

fn has_reserved_id(event: &Event, bytes: &[u8], of: &VirtualCluster) -> bool {
    event.field.entity == Entity::TopicId && Uuid::from_slice(bytes).is_ok_and(|id| is_reserved_id(id, of))
}

fn has_reserved_name(event: &Event, bytes: &[u8]) -> bool {
    text(event, bytes).is_some_and(|name| match event.field.entity {
        Entity::TopicName => reserved::is_topic(name),
        Entity::GroupId => reserved::is_group(name),
        Entity::TransactionalId => reserved::is_of_rehearsal(name),
        _ => event.field.name == "ResourceName" && (reserved::is_topic(name) || reserved::is_group(name)),
    })
}

fn text<'a>(event: &Event, bytes: &'a [u8]) -> Option<&'a [u8]> {
    let Kind::Text { prefix, null: false } = event.kind else { return None };
    bytes.get(usize::from(prefix)..)
}

fn replace_text(event: &Event, text: &str, flexible: bool, edits: &mut Edits) {
    let mut bytes = Vec::new();
    Writer::new(&mut bytes).string(text, flexible);
    edits.replace(event.at, event.len, &bytes);
}
