//! A planted difference: one bit of one value in the standby's log files. Offsets, sizes and checksums stay valid.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::jobs::Writing;
use super::stage::Stage;
use crate::drill::traffic::table::Figure;

const TOPIC: &str = "planted";
/// Where a batch has its checksum, which covers all that follows.
const CHECKSUM: std::ops::Range<usize> = 17..21;

/// Writes one uncompressed batch. Returns a value that is not also a key.
pub(super) fn prepare(stage: &Stage) -> Result<String, String> {
    stage.create_topic(0, TOPIC, 1, &[])?;
    let writer = stage.jobs.begin_writer(&stage.clusters[0].bootstrap(), TOPIC, Writing::plain(1), "none")?;
    let record = stage.jobs.written(&[writer])?.into_iter().find(|record| record.key != record.value);
    record.and_then(|record| record.value).ok_or_else(|| format!("{TOPIC} has no records"))
}

/// Leaves the files as they were.
pub(super) fn check(stage: &Stage, value: &str) -> Result<Figure, String> {
    flip_replicas(stage, value)?;
    let (code, output) = stage.verify()?;
    flip_replicas(stage, value)?;
    let is_found = code == Some(1) && output.contains(&format!("topic {TOPIC}, partition 0, offset "));
    let measured = if is_found { "yes".to_owned() } else { format!("exit code {code:?} ({output})") };
    Ok(Figure::new(("kills: verify finds a planted difference", "yes"), "", &measured, is_found))
}

fn flip_replicas(stage: &Stage, value: &str) -> Result<(), String> {
    stage.brokers().into_iter().try_for_each(|broker| {
        let segment = format!("data-{broker}/{TOPIC}-0/{:020}.log", 0);
        let path = stage.clusters[1].log_file(broker).with_file_name(segment);
        flip_file(&path, value).map_err(|e| format!("{}: {e}", path.display()))
    })
}

/// Writes in place, because the broker has the file open.
fn flip_file(path: &Path, value: &str) -> io::Result<()> {
    let mut log = fs::read(path)?;
    flip(&mut log, value.as_bytes()).ok_or_else(|| io::Error::other(format!("no batch has {value}")))?;
    File::options().write(true).open(path)?.write_all_at(&log, 0)
}

/// Changes the case of the value's first letter.
fn flip(mut log: &mut [u8], value: &[u8]) -> Option<()> {
    loop {
        let length = u32::from_be_bytes(log.get(8..12)?.try_into().ok()?);
        let (batch, rest) = log.split_at_mut_checked(12 + length as usize)?;
        if let Some(at) = batch.windows(value.len()).position(|bytes| bytes.eq_ignore_ascii_case(value)) {
            batch[at] ^= b'a' ^ b'A';
            let checksum = crc32c::crc32c(batch.get(CHECKSUM.end..)?);
            batch[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
            return Some(());
        }
        log = rest;
    }
}
