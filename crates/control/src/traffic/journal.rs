//! The usage files of a virtual cluster. Lines are only appended, and each has a checksum, so a crash damages one line at most.
//!
//! ```text
//!  main/2026-12-24T09.minutes    a line for each key and flush; deleted after a day
//!  main/2026-12-24T09.hour       the sums of that hour, written when it has ended
//! ```
//!
//! A line has these fields, separated by tabs: the CRC-32C of the rest, the minute since the Unix epoch, the key and the counts.

use crate::text_file;
use pointsman_core::{
    limits,
    support::date,
    traffic::usage::{Counts, DIMENSIONS, Row, add, generalise},
};
use pointsman_wire::crc::crc32c;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt::Write as _,
    fs::{self, File, OpenOptions},
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    ops::Range,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

pub(crate) const MINUTE_MS: u64 = 60_000;
const MINUTES: &str = "minutes";
const HOUR: &str = "hour";
/// No valid line is longer.
const LINE: u64 = 8 << 10;
/// Bytes of lines that are collected for one write.
const CHUNK: usize = 32 << 10;

/// Takes the minute, key and counts of a row.
pub(super) type Visit<'a> = dyn FnMut(u64, [&str; DIMENSIONS.len()], &Counts) + 'a;

pub(super) struct Journal(PathBuf);

impl Journal {
    pub(super) fn new(directory: &Path, virtual_cluster: &str) -> Self {
        Self(directory.join(virtual_cluster))
    }

    /// The id by which a fleet knows these files. The first call makes it.
    pub(super) fn source(&self) -> io::Result<String> {
        let path = self.0.join("source");
        if !text_file::read(&path).is_ok_and(|id| !id.trim().is_empty()) {
            fs::create_dir_all(&self.0)?;
            text_file::replace(&path, &format!("{}\n", uuid::Uuid::new_v4().simple()))?;
        }
        Ok(text_file::read(&path)?.trim().into())
    }

    /// Takes out the rows that it has written.
    pub(super) fn append(&self, rows: &mut VecDeque<Row>) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        while let Some(hour) = rows.front().map(|row| row.minute / 60) {
            let count = rows.iter().take_while(|row| row.minute / 60 == hour).count();
            // After the clock was set back, or a write has failed, the hour may be summed up already.
            let (minutes, sums) = (self.path(hour, MINUTES), self.path(hour, HOUR));
            if minutes.exists() {
                remove(&sums)?;
            }
            append(if sums.exists() { &sums } else { &minutes }, rows.range(..count))?;
            rows.drain(..count);
        }
        Ok(())
    }

    /// Sums up the hours before `now`, and deletes what is too old.
    pub(super) fn compact(&self, now: u64, keep: Duration) -> io::Result<()> {
        for hour in self.hours()?.into_iter().filter(|hour| *hour < now) {
            let (minutes, sums) = (self.path(hour, MINUTES), self.path(hour, HOUR));
            if now - hour > keep.as_secs() / 3_600 {
                remove(&sums)?;
            } else if !sums.exists() {
                text_file::replace(&sums, &summed(&minutes, hour)?)?;
                File::open(&self.0)?.sync_all()?;
            }
            if now - hour > 24 {
                remove(&minutes)?;
            }
        }
        Ok(())
    }

    /// Visits the rows of the hours that touch these minutes. Returns the number of damaged lines.
    pub(super) fn read(&self, range: &Range<u64>, by_minute: bool, visit: &mut Visit<'_>) -> io::Result<u64> {
        let mut damaged = 0;
        for hour in
            self.hours()?.into_iter().filter(|hour| hour * 60 < range.end && range.start < hour * 60 + 60)
        {
            let is_whole = !by_minute && range.start <= hour * 60 && hour * 60 + 60 <= range.end;
            let kinds = if is_whole { [HOUR, MINUTES] } else { [MINUTES, HOUR] };
            if let Some(path) = kinds.map(|kind| self.path(hour, kind)).iter().find(|path| path.exists()) {
                damaged += read(path, visit)?;
            }
        }
        Ok(damaged)
    }

    fn path(&self, hour: u64, kind: &str) -> PathBuf {
        self.0.join(format!("{:.13}.{kind}", date::utc(hour * 60 * MINUTE_MS)))
    }

    /// The hours since the Unix epoch that have a file.
    fn hours(&self) -> io::Result<BTreeSet<u64>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(BTreeSet::new());
            }
            entries => entries?,
        };
        let mut hours = BTreeSet::new();
        for entry in entries {
            if let Some((hour, MINUTES | HOUR)) = entry?.file_name().to_string_lossy().split_once('.') {
                hours.extend(date::parse_utc(&format!("{hour}:00Z")).map(|ms| ms / MINUTE_MS / 60));
            }
        }
        Ok(hours)
    }
}

fn append<'a>(path: &Path, rows: impl Iterator<Item = &'a Row>) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    let before = file.metadata()?.len();
    // The rows are written again after an error, so none of them may stay.
    write_rows(&mut file, rows).and_then(|()| file.sync_data()).inspect_err(|_| drop(file.set_len(before)))
}

fn write_rows<'a>(file: &mut File, rows: impl Iterator<Item = &'a Row>) -> io::Result<()> {
    // The first line break ends what a crash may have left of a line.
    let mut text = String::from("\n");
    for row in rows {
        write_line(&mut text, row.minute, &row.key.names().join("\t"), &row.counts);
        if text.len() >= CHUNK {
            file.write_all(text.as_bytes())?;
            text.clear();
        }
    }
    file.write_all(text.as_bytes())
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
        .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// The text of an hour's file. Damaged lines stay countable.
fn summed(minutes: &Path, hour: u64) -> io::Result<String> {
    let mut sums: BTreeMap<String, Counts> = BTreeMap::new();
    let damaged = read(minutes, &mut |_, mut key, counts| {
        if sums.len() >= limits::USAGE_ROWS && !sums.contains_key(&key.join("\t")) {
            generalise(&mut key);
        }
        add(sums.entry(key.join("\t")).or_default(), counts);
    })?;
    let mut text: String = (0..damaged).map(|_| "?\n").collect();
    sums.iter().for_each(|(key, counts)| write_line(&mut text, hour * 60, key, counts));
    Ok(text)
}

fn read(path: &Path, visit: &mut Visit<'_>) -> io::Result<u64> {
    let (mut file, mut line, mut damaged) = (BufReader::new(File::open(path)?), Vec::new(), 0);
    while file.by_ref().take(LINE).read_until(b'\n', &mut line)? > 0 {
        let text = line.trim_ascii_end();
        damaged += u64::from(!text.is_empty() && read_line(text, visit).is_none());
        line.clear();
    }
    Ok(damaged)
}

fn write_line(text: &mut String, minute: u64, key: &str, counts: &Counts) {
    let fields = format!("{minute}\t{key}\t{}", counts.map(|count| count.to_string()).join("\t"));
    // Writing to a string cannot fail.
    let _ = writeln!(text, "{:08x}\t{fields}", crc32c(fields.as_bytes()));
}

fn read_line(line: &[u8], visit: &mut Visit<'_>) -> Option<()> {
    let (checksum, fields) = str::from_utf8(line).ok()?.split_once('\t')?;
    u32::from_str_radix(checksum, 16).ok().filter(|checksum| *checksum == crc32c(fields.as_bytes()))?;
    let mut fields = fields.split('\t');
    let minute = fields.next()?.parse().ok()?;
    let key = DIMENSIONS.map(|_| fields.next().unwrap_or_default());
    let mut counts = Counts::default();
    for count in &mut counts {
        *count = fields.next()?.parse().ok()?;
    }
    visit(minute, key, &counts);
    Some(())
}
