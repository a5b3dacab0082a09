//! Encodes answers about partitions, in the order of the request.

use crate::rules::{
    Partitions,
    request::{Scan, TopicRef},
};
use pointsman_wire::{
    error::EncodeError,
    schema::Field,
    value::{Pieces, Struct},
};
use std::ops::Range;

/// Writes the entry of a partition, given by its number, with the fields of the schema.
pub(crate) type Entry<'a> =
    dyn FnMut(&TopicRef, usize, &'static [Field], &mut Vec<u8>) -> Result<(), EncodeError> + 'a;

/// A topic of the request.
struct RequestedTopic<'a> {
    topic: &'a TopicRef,
    /// Its marker, where topics have such.
    marker: usize,
    partitions: Range<usize>,
    /// How many of these the answer includes.
    count: usize,
}

/// Encodes a body with the partitions that `is_included` selects, and the top-level fields of `root`. A topic without such partitions is
/// omitted, unless `empty` is set.
pub(crate) fn write(
    pieces: &Pieces,
    shape: &Partitions,
    scan: &Scan,
    root: &Struct,
    empty: bool,
    is_included: &dyn Fn(usize) -> bool,
    entry: &mut Entry<'_>,
) -> Result<Vec<u8>, EncodeError> {
    let topics = || {
        let topics = scan.by_topic().enumerate().map(|(number, (topic, partitions))| RequestedTopic {
            topic,
            marker: marker_of(scan, number),
            count: partitions.clone().filter(|number| is_included(*number)).count(),
            partitions,
        });
        topics.filter(|topic| empty || topic.count > 0)
    };
    let mut write = |requested: &RequestedTopic<'_>, fields, out: &mut Vec<u8>| {
        let (head, partitions) =
            (topic_entry(shape, requested.topic), (shape.response_partitions, requested.count));
        pieces.structure(fields, &head, partitions, out, &mut |fields, out| {
            let mut numbers = requested.partitions.clone().filter(|number| is_included(*number));
            numbers.try_for_each(|number| entry(requested.topic, number, fields, out))
        })
    };
    if shape.within.is_empty() {
        let array = (shape.response_topics, topics().count());
        return pieces.root(root, array, &mut |fields, out| {
            topics().try_for_each(|requested| write(&requested, fields, out))
        });
    }
    let topics: Vec<RequestedTopic<'_>> = topics().collect();
    let markers = || topics.chunk_by(|a, b| a.marker == b.marker);
    pieces.root(root, (shape.within, markers().count()), &mut |fields, out| {
        markers().try_for_each(|topics| {
            let producer = scan.markers.get(topics[0].marker).map_or(-1, |marker| marker.producer);
            let (head, array) =
                (Struct::new().with("ProducerId", producer), (shape.response_topics, topics.len()));
            pieces.structure(fields, &head, array, out, &mut |fields, out| {
                topics.iter().try_for_each(|requested| write(requested, fields, out))
            })
        })
    })
}

/// The entry of a topic of the request, without partitions.
fn topic_entry(shape: &Partitions, topic: &TopicRef) -> Struct {
    let entry = Struct::new().with("TopicId", topic.virtual_id.into_bytes());
    match (&topic.name, shape.response_name) {
        (Some(name), field) if !field.is_empty() => entry.with(field, &**name),
        _ => entry,
    }
}

/// The marker that a topic belongs to.
pub(crate) fn marker_of(scan: &Scan, topic: usize) -> usize {
    scan.markers.partition_point(|marker| marker.topics <= topic).saturating_sub(1)
}
