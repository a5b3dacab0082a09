//! The records of MirrorMaker's topic `<alias>.checkpoints.internal`, as Kafka's `Checkpoint.java` writes them.
//!
//! ```text
//!  key:    group (string), topic (string), partition (int32)
//!  value:  version (int16) = 0, upstream offset (int64), downstream offset (int64), metadata (string)
//! ```
//!
//! What cannot be read is skipped and named. The group then keeps an older checkpoint, or has none.

use pointsman_wire::{
    BatchHeader,
    batch::{ATTRIBUTES_AT, CRC_AT, HEADER_LEN, LOG_OVERHEAD},
    crc::crc32c,
    record::{next_record, varint},
};

/// The end of the names of these topics, with the default separator.
pub const SUFFIX: &str = ".checkpoints.internal";
/// The bits of a batch's attributes that name its codec.
const CODEC: i16 = 7;

/// One record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint<'a> {
    /// The group.
    pub group: &'a str,
    /// The topic, by its name on the target.
    pub topic: &'a str,
    /// The partition.
    pub partition: i32,
    /// `None`: the checkpoint was deleted.
    pub offsets: Option<Offsets>,
}

/// A commit on both clusters. Neither offset is negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offsets {
    /// What the group committed on the source.
    pub upstream: i64,
    /// An offset on the target, at or before the copy of the record at `upstream`.
    pub downstream: i64,
}

/// Why a batch or a record was skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Skipped {
    /// Pointsman has no decompressor.
    #[error("compressed records were skipped; set compression.type=uncompressed on the topic")]
    Compressed,
    /// The value has this version.
    #[error("records of the unknown version {0} were skipped")]
    Version(i16),
    /// The checksum is wrong, or the bytes are no checkpoint.
    #[error("damaged records were skipped")]
    Damaged,
}

/// The content of one fetch.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Fetched<'a> {
    /// In the order of the log.
    pub checkpoints: Vec<Checkpoint<'a>>,
    /// The last reason for skipping something.
    pub skipped: Option<Skipped>,
    /// The offset to fetch next. It is never below the one that was fetched.
    pub next: i64,
}

/// Reads the batches that a fetch from offset `from` has returned. The last one may be cut off.
pub fn read(mut batches: &[u8], from: i64) -> Fetched<'_> {
    let mut fetched = Fetched { next: from, ..Fetched::default() };
    while batches.len() >= HEADER_LEN {
        let sized = |header: BatchHeader| {
            let size = usize::try_from(header.batch_length).ok()? + LOG_OVERHEAD;
            (size >= HEADER_LEN).then_some((header, size))
        };
        let Some((header, size)) = BatchHeader::parse(batches).and_then(sized) else {
            fetched.skipped = Some(Skipped::Damaged);
            break;
        };
        let Some((batch, rest)) = batches.split_at_checked(size) else { break };
        if let Err(why) = fetched.add(&header, batch, from) {
            fetched.skipped = Some(why);
        }
        (batches, fetched.next) = (rest, fetched.next.max(header.last_offset().saturating_add(1)));
    }
    fetched
}

impl<'a> Fetched<'a> {
    fn add(&mut self, header: &BatchHeader, batch: &'a [u8], from: i64) -> Result<(), Skipped> {
        if batch[CRC_AT..ATTRIBUTES_AT] != crc32c(&batch[ATTRIBUTES_AT..]).to_be_bytes() {
            return Err(Skipped::Damaged);
        }
        if header.is_control() {
            return Ok(());
        }
        if header.attributes & CODEC != 0 {
            return Err(Skipped::Compressed);
        }
        let mut rest = &batch[HEADER_LEN..];
        for _ in 0..header.records_count {
            let record = next_record(&mut rest, header, batch).ok_or(Skipped::Damaged)?;
            match parse(record.content) {
                _ if record.offset < from => {}
                Ok(checkpoint) => self.checkpoints.push(checkpoint),
                Err(why) => self.skipped = Some(why),
            }
        }
        Ok(())
    }
}

/// `content`: key, value and headers of a record.
fn parse(mut content: &[u8]) -> Result<Checkpoint<'_>, Skipped> {
    let (group, topic, partition) = nullable(&mut content).flatten().and_then(key).ok_or(Skipped::Damaged)?;
    let offsets = nullable(&mut content).ok_or(Skipped::Damaged)?.map(offsets).transpose()?;
    Ok(Checkpoint { group, topic, partition, offsets })
}

fn key(mut key: &[u8]) -> Option<(&str, &str, i32)> {
    let (group, topic) = (string(&mut key)?, string(&mut key)?);
    let partition = i32::from_be_bytes(fixed(&mut key)?);
    (key.is_empty() && partition >= 0).then_some((group, topic, partition))
}

fn offsets(mut value: &[u8]) -> Result<Offsets, Skipped> {
    let version = fixed(&mut value).map(i16::from_be_bytes).ok_or(Skipped::Damaged)?;
    if version != 0 {
        return Err(Skipped::Version(version));
    }
    let mut offset = || fixed(&mut value).map(i64::from_be_bytes).filter(|offset| *offset >= 0);
    let (upstream, downstream) = offset().zip(offset()).ok_or(Skipped::Damaged)?;
    let is_whole = string(&mut value).is_some() && value.is_empty();
    is_whole.then_some(Offsets { upstream, downstream }).ok_or(Skipped::Damaged)
}

/// Takes a key or a value off the front. The inner `None` is null.
fn nullable<'a>(input: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match varint(input)? {
        -1 => Some(None),
        length => take(input, usize::try_from(length).ok()?).map(Some),
    }
}

fn string<'a>(input: &mut &'a [u8]) -> Option<&'a str> {
    let length = usize::try_from(i16::from_be_bytes(fixed(input)?)).ok()?;
    std::str::from_utf8(take(input, length)?).ok()
}

fn fixed<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    take(input, N)?.try_into().ok()
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, rest) = input.split_at_checked(length)?;
    *input = rest;
    Some(taken)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_wire::{
        batch::{CONTROL, patch_base_offset},
        record::keyed,
    };

    fn text(text: &str) -> Vec<u8> {
        [&u16::try_from(text.len()).unwrap().to_be_bytes()[..], text.as_bytes()].concat()
    }

    fn value(version: i16, upstream: i64, downstream: i64) -> Vec<u8> {
        [&version.to_be_bytes()[..], &upstream.to_be_bytes(), &downstream.to_be_bytes(), &text("mine")]
            .concat()
    }

    fn batch(offset: i64, group: &str, value: Option<&[u8]>) -> Vec<u8> {
        let key = [text(group), text("orders"), vec![0, 0, 0, 2]].concat();
        let mut batch = keyed(Some(&key), value, 0);
        assert!(patch_base_offset(&mut batch, offset));
        batch
    }

    fn with_attributes(mut batch: Vec<u8>, attributes: i16) -> Vec<u8> {
        batch[ATTRIBUTES_AT..][..2].copy_from_slice(&attributes.to_be_bytes());
        let crc = crc32c(&batch[ATTRIBUTES_AT..]);
        batch[CRC_AT..][..4].copy_from_slice(&crc.to_be_bytes());
        batch
    }

    #[test]
    fn a_log_that_is_cut_anywhere_yields_its_whole_batches() {
        let groups: Vec<String> = (0..12).map(|length| "ü".repeat(length * 7)).collect();
        let (mut log, mut ends, mut written) = (Vec::new(), Vec::new(), Vec::new());
        for (offset, group) in (0_i64..).zip(&groups) {
            let (upstream, downstream) = (offset << (5 * offset), i64::MAX >> (5 * offset));
            let offsets = (offset % 5 != 4).then_some(Offsets { upstream, downstream });
            log.extend(batch(offset, group, offsets.map(|_| value(0, upstream, downstream)).as_deref()));
            ends.push(log.len());
            written.push(Checkpoint { group, topic: "orders", partition: 2, offsets });
        }
        for cut in 0..=log.len() {
            let whole = ends.partition_point(|end| *end <= cut);
            let (checkpoints, next) = (written[..whole].to_vec(), i64::try_from(whole).unwrap());
            assert_eq!(read(&log[..cut], 0), Fetched { checkpoints, skipped: None, next }, "{cut}");
        }
        assert_eq!(read(&log, 7).checkpoints, written[7..]);
    }

    #[test]
    fn no_changed_byte_yields_another_checkpoint() {
        let sound = batch(3, "billing", Some(&value(0, 70, 50)));
        let wanted = read(&sound, 0).checkpoints;
        assert_eq!(wanted.len(), 1);
        for (at, byte) in (0..sound.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut changed = sound.clone();
            changed[at] = byte;
            let found = read(&changed, 0).checkpoints;
            assert!(found.is_empty() || found == wanted, "{at}: {byte}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_named_and_hides_nothing_behind_it() {
        let sound = value(0, 70, 50);
        let of = |value: &[u8]| batch(0, "first", Some(value));
        for (first, skipped) in [
            (of(&value(1, 70, 50)), Some(Skipped::Version(1))),
            (of(&value(0, 70, -1)), Some(Skipped::Damaged)),
            (of(&sound[..17]), Some(Skipped::Damaged)),
            (of(&[&sound[..], &[0]].concat()), Some(Skipped::Damaged)),
            (keyed(None, Some(&sound), 0), Some(Skipped::Damaged)),
            (with_attributes(of(&sound), 3), Some(Skipped::Compressed)),
            (with_attributes(of(&sound), CONTROL), None),
        ] {
            let log = [first, batch(1, "second", Some(&sound))].concat();
            let fetched = read(&log, 0);
            let groups: Vec<&str> = fetched.checkpoints.iter().map(|checkpoint| checkpoint.group).collect();
            assert_eq!((groups, fetched.skipped, fetched.next), (vec!["second"], skipped, 2));
        }
    }
}
