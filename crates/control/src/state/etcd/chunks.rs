//! Cuts a text into chunks that mostly stay the same when a part of the text changes.
//!
//! A chunk ends behind a line that says so by its hash, not by its place. So a new line changes the chunk that it is in, and
//! only that one has to be stored again.

use crate::state::checksum::digest;
use pointsman_core::limits::ETCD_CHUNK;
use std::{collections::BTreeMap, sync::Arc};

/// The texts of chunks by their names.
pub(super) type Chunks = BTreeMap<String, Arc<str>>;

/// One line in so many ends a chunk.
const LINES: u64 = 512;

/// A part of a text, named by its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Chunk {
    pub(super) name: String,
    pub(super) text: Arc<str>,
}

/// The chunks of a text, in order. None is longer than [`ETCD_CHUNK`].
pub(super) fn split(text: &str) -> Vec<Chunk> {
    let (mut chunks, mut from, mut at) = (Vec::new(), 0, 0);
    let mut cut = |from: &mut usize, to: usize| {
        if to > *from {
            let text = &text[*from..to];
            chunks.push(Chunk { name: digest(text), text: text.into() });
            *from = to;
        }
    };
    for line in text.split_inclusive('\n') {
        if at + line.len() - from > ETCD_CHUNK {
            cut(&mut from, at);
        }
        at += line.len();
        while at - from > ETCD_CHUNK {
            let end = text.floor_char_boundary(from + ETCD_CHUNK);
            cut(&mut from, end);
        }
        if line.len() > ETCD_CHUNK || hash(line).is_multiple_of(LINES) {
            cut(&mut from, at);
        }
    }
    cut(&mut from, text.len());
    chunks
}

/// The upper half of FNV-1a, which depends on all of the line. It is the same in every process, so that another one cuts at the same places.
fn hash(line: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    line.bytes().fold(0xcbf2_9ce4_8422_2325, step) >> 32
}

#[cfg(test)]
mod tests {
    use super::{Chunk, split};
    use pointsman_core::limits::ETCD_CHUNK;
    use std::collections::BTreeSet;

    fn text(lines: u32) -> String {
        (0..lines).map(|line| format!("  \"group-{line}\": {{ \"topic\": \"{line}@7\" }},\n")).collect()
    }

    fn joined(chunks: &[Chunk]) -> String {
        chunks.iter().map(|chunk| &*chunk.text).collect()
    }

    #[test]
    fn the_chunks_are_the_text_and_none_is_too_long() {
        let long = format!("{{\n\"{}\"\n}}", "ä".repeat(ETCD_CHUNK));
        for text in [String::new(), "{}".into(), text(20_000), long] {
            let chunks = split(&text);
            assert_eq!(joined(&chunks), text);
            assert!(chunks.iter().all(|chunk| (1..=ETCD_CHUNK).contains(&chunk.text.len())));
        }
    }

    #[test]
    fn a_new_line_changes_one_chunk_or_two() {
        let before = text(20_000);
        let at = before.find("  \"group-9000\"").expect("the line");
        let after = format!("{}  \"new\": {{}},\n{}", &before[..at], &before[at..]);
        let names: BTreeSet<String> = split(&before).into_iter().map(|chunk| chunk.name).collect();
        assert!(names.len() > 20, "{}", names.len());
        let new = split(&after).into_iter().filter(|chunk| !names.contains(&chunk.name)).count();
        assert!((1..=2).contains(&new), "{new} of {}", names.len());
    }
}
