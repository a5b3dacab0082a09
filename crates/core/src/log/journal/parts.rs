//! A record of the data: a line of JSON with partitions and lengths, and then their batches as the active cluster has them.

use crate::TopicPartition;
use bytes::Bytes;

/// The content of such a record.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Parts(pub Vec<(TopicPartition, Bytes)>);

impl Parts {
    /// The size of the batches.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(_, batches)| batches.len()).sum()
    }

    /// The value of its record.
    pub fn encode(&self) -> Vec<u8> {
        let list = Vec::from_iter(self.0.iter().map(|(partition, batches)| (partition, batches.len())));
        let mut value = format!("{}\n", serde_json::json!(list)).into_bytes();
        value.reserve(self.bytes());
        self.0.iter().for_each(|(_, batches)| value.extend_from_slice(batches));
        value
    }

    /// `None`: the value has another form.
    pub fn decode(mut value: Bytes) -> Option<Self> {
        let line = value.split_to(value.iter().position(|byte| *byte == b'\n')? + 1);
        let list: Vec<(TopicPartition, usize)> = serde_json::from_slice(&line).ok()?;
        let parts = list
            .into_iter()
            .map(|(partition, length)| (length <= value.len()).then(|| (partition, value.split_to(length))));
        let parts = parts.collect::<Option<Vec<_>>>()?;
        value.is_empty().then_some(Self(parts))
    }
}
