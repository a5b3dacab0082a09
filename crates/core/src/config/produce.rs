//! `produce` of a cluster: what it demands of record batches.

use super::{
    error::Problems,
    read::{Field, Keys},
    values::parse_size,
};
use pointsman_wire::batch::HEADER_LEN;
use std::fmt;

/// What a cluster demands of Produce requests. The default demands nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProduceConfig {
    /// Whether `acks=1` is raised to `acks=all`.
    pub acks_all: bool,
    /// The largest record batch, as it is sent.
    pub max_batch_bytes: Option<usize>,
    /// A bit for each refused codec, by its number in a batch's attributes.
    pub refused_codecs: u8,
}

const KEYS: Keys = Keys { known: &["min_acks", "max_batch_bytes", "compression"], later: &[] };
const ACKS: [(&str, bool); 3] = [("1", false), ("all", true), ("-1", true)];
const CODECS: [(&str, u8); 5] = [("none", 0), ("gzip", 1), ("snappy", 2), ("lz4", 3), ("zstd", 4)];

impl ProduceConfig {
    /// Whether batches may have the codec with this number, which is below 8.
    pub fn allows_codec(&self, codec: u8) -> bool {
        self.refused_codecs & (1 << codec) == 0
    }
}

impl fmt::Display for ProduceConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let acks = if self.acks_all { "all" } else { "1" };
        write!(f, "min_acks {acks}")?;
        if let Some(bytes) = self.max_batch_bytes {
            write!(f, ", max_batch_bytes {bytes}")?;
        }
        if self.refused_codecs != 0 {
            let allowed = CODECS.iter().filter(|(_, codec)| self.allows_codec(*codec));
            write!(f, ", compression [{}]", allowed.map(|(name, _)| *name).collect::<Vec<_>>().join(", "))?;
        }
        Ok(())
    }
}

pub(super) fn read_produce(field: &Field<'_>, problems: &mut Problems) -> Option<ProduceConfig> {
    let remedy = "write e.g. produce: { min_acks: all, max_batch_bytes: 1MiB, compression: [lz4, zstd] }";
    let table = field.table(&KEYS, "a mapping", remedy, problems)?;
    Some(ProduceConfig {
        acks_all: table.get("min_acks").and_then(|field| field.choice(&ACKS, problems)).unwrap_or(false),
        max_batch_bytes: table.get("max_batch_bytes").and_then(|field| read_size(field, problems)),
        refused_codecs: table.get("compression").map_or(0, |field| !read_codecs(field, problems)),
    })
}

fn read_codecs(field: &Field<'_>, problems: &mut Problems) -> u8 {
    let codecs = field.list("a list of codecs", "write e.g. compression: [none, lz4, zstd]", problems);
    codecs.iter().filter_map(|codec| codec.choice(&CODECS, problems)).fold(0, |bits, codec| bits | 1 << codec)
}

fn read_size(field: &Field<'_>, problems: &mut Problems) -> Option<usize> {
    let (expected, remedy) = ("a size above the 61 bytes of an empty batch", "write e.g. 500kB or 1MiB");
    let text = field.text(expected, remedy, problems)?;
    let size = parse_size(text).and_then(|size| usize::try_from(size).ok()).filter(|size| *size > HEADER_LEN);
    if size.is_none() {
        field.expected(expected, remedy, problems);
    }
    size
}
