//! Copies of a chain's state in a topic of a cluster (docs/decisions/0019-copies-of-the-state.md).
//!
//! A copy is a run of records in partition 0. Each value is a line `INDEX COUNT WRITER` and a part of the text. Copies are only appended, so an
//! interrupted writer leaves the copy before its own intact. An amendment is written like a copy, and belongs to the whole one before it.

mod partition;

use crate::{
    kafka::CallError,
    state::{amendment, chain_id::ChainId},
};
pub(crate) use partition::Partition;
use pointsman_core::{
    access::reserved::TOPIC_PREFIX,
    limits::{AMENDMENTS, COPY_CHUNK, COPY_RETENTION, MAX_STATE},
};
use std::{ops::Range, sync::Arc};

/// Characters of a writer's name that are shown.
const NAME: usize = 120;

/// The topic of a chain. With two underscores it gets no spans, is not compared between clusters, and MirrorMaker 2 leaves it out.
pub(crate) fn topic(chain: &ChainId) -> Arc<str> {
    let legal = |c: char| if c.is_ascii_alphanumeric() || "._-".contains(c) { c } else { '.' };
    format!("{TOPIC_PREFIX}{}", chain.name()).chars().map(legal).collect::<String>().into()
}

/// One record of a copy.
#[derive(Debug, PartialEq, Eq)]
struct Chunk<'a> {
    index: usize,
    count: usize,
    writer: &'a str,
    text: &'a [u8],
}

impl<'a> Chunk<'a> {
    fn parse(value: &'a [u8]) -> Option<Self> {
        let (line, text) = value.split_at(value.iter().position(|byte| *byte == b'\n')?);
        let mut words = std::str::from_utf8(line).ok()?.splitn(3, ' ');
        let (index, count) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        let chunk = Self { index, count, writer: words.next()?, text: &text[1..] };
        (index < count && count <= MAX_STATE / COPY_CHUNK && chunk.text.len() <= COPY_CHUNK).then_some(chunk)
    }
}

/// Puts a copy together from its last record to its first.
#[derive(Debug, Default)]
struct Backwards {
    /// The index, count and writer of the record that was taken last.
    last: Option<(usize, usize, String)>,
    parts: Vec<Vec<u8>>,
    /// The newest one.
    amendment: Option<Vec<u8>>,
}

impl Backwards {
    /// Takes the record before the last one. Returns the text with its amendment when it is complete.
    fn take(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        let text = self.take_part(value)?;
        if amendment::is_amendment(&text) {
            self.amendment.get_or_insert(text);
            return None;
        }
        // Its writer was then interrupted before it wrote the whole state.
        let line = self.amendment.take().filter(|line| !amendment::has_other_base(line, &text));
        Some([text, line.unwrap_or_default()].concat())
    }

    fn take_part(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        let Chunk { index, count, writer, text } = Chunk::parse(value)?;
        if self.last.take() != Some((index + 1, count, writer.to_owned())) {
            self.parts.clear();
            if index + 1 < count {
                return None;
            }
        }
        self.parts.insert(0, text.to_vec());
        self.last = Some((index, count, writer.to_owned()));
        (index == 0).then(|| self.parts.concat())
    }
}

impl Partition {
    /// The newest complete copy; `None`: there is none.
    pub(crate) async fn read_copy(&mut self) -> Result<Option<Vec<u8>>, CallError> {
        let mut copy = Backwards::default();
        for offset in self.offsets().await?.rev().take(COPY_RETENTION / COPY_CHUNK + AMENDMENTS) {
            if let Some(text) = copy.take(&self.read(offset).await?) {
                return Ok(Some(text));
            }
        }
        // Without its base it is no state, but it shows that there was one.
        Ok(copy.amendment)
    }

    /// Appends a copy. Returns the offsets from its first record to its last.
    pub(crate) async fn write_copy(&mut self, text: &[u8], writer: &str) -> Result<Range<i64>, CallError> {
        let (count, mut first, mut end) = (text.len().div_ceil(COPY_CHUNK), None, 0);
        for (index, part) in text.chunks(COPY_CHUNK).enumerate() {
            let value = [format!("{index} {count} {writer}\n").as_bytes(), part].concat();
            let offset = self.append(&value).await?;
            (first, end) = (first.or(Some(offset)), offset.saturating_add(1));
        }
        Ok(first.unwrap_or(end)..end)
    }

    /// Who has written the last record among these offsets. Without any it sends no request.
    pub(crate) async fn last_writer(&mut self, mut offsets: Range<i64>) -> Result<Option<String>, CallError> {
        let Some(last) = offsets.next_back() else { return Ok(None) };
        let value = self.read(last).await?;
        Ok(Chunk::parse(&value)
            .map(|chunk| chunk.writer.chars().filter(|c| !c.is_control()).take(NAME).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::config::Address;
    use pointsman_sandbox::{Cluster, ClusterSpec};
    use pointsman_socket::Dialer;
    use std::time::Duration;
    use tokio::time::{interval, timeout};

    fn newest(records: &[&str]) -> Option<String> {
        let mut copy = Backwards::default();
        let text = records.iter().rev().find_map(|value| copy.take(value.as_bytes()))?;
        String::from_utf8(text).ok()
    }

    #[test]
    fn the_newest_complete_copy_counts() {
        let whole = ["0 1 a\nolder", "0 2 a b\nne", "1 2 a b\nw"];
        let ignored: [&[&str]; 5] = [
            &[],
            &["0 3 a\nx", "1 3 a\ny"],
            &["0 2 one\nx", "1 2 another\ny"],
            &["", "\n", "hello", "1 1 a\n", "0 0 a\n", "-1 1 a\n", "\u{feff}0 1 a\nx"],
            &["18446744073709551614 18446744073709551615 a\n"],
        ];
        for rest in ignored {
            assert_eq!(newest(&[&whole[..], rest].concat()).as_deref(), Some("new"), "{rest:?}");
        }
        assert_eq!(newest(&whole[2..]), None, "its first record was deleted");
    }

    #[test]
    fn the_newest_amendment_counts_only_behind_its_base() {
        let [before, after] = amendment::tests::failover();
        let (whole, mut amender) = amendment::Amender::begin(&before, MAX_STATE).expect("a text");
        let [fence, last] = [&before, &after].map(|state| amender.amend(state).expect("a line"));
        let other = before.text().expect("a text");
        let read = |texts: [&str; 3]| {
            newest(&texts.map(|text| format!("0 1 a\n{text}")).each_ref().map(String::as_str))
        };

        assert_eq!(read([&whole, &fence, &last]), Some(format!("{whole}{last}")));
        assert_eq!(read([&whole, &other, &last]).as_ref(), Some(&other));
        assert_eq!(read([&whole, &last, &other]).as_ref(), Some(&other));
        assert_eq!(read([&fence, &fence, &last]), None);
    }

    #[tokio::test]
    async fn a_copy_of_several_records_is_read_back_and_names_its_writer() {
        let cluster = Cluster::start(ClusterSpec::new("a", 1)).await.expect("a sandbox");
        let servers = [Address { host: "127.0.0.1".into(), port: cluster.addresses()[0].port() }];
        let topic = topic(&ChainId::further("main", "a+b"));
        assert_eq!(&*topic, "__pointsman-main.a.b");
        let text: Vec<u8> = (0..=250).cycle().take(2 * COPY_CHUNK + 1).collect();
        let attempt = async || {
            let mut partition = Partition::create(&Dialer::default(), &servers, &topic).await?;
            let first = partition.write_copy(b"first", "one").await?;
            let second = partition.write_copy(&text, "one").await?;
            let before = partition.last_writer(first.end..second.start).await?;
            let other = partition.append(b"0 2 another\ninterrupted").await?;
            let after = partition.last_writer(second.end..other + 1).await?;
            Ok::<_, CallError>((partition.read_copy().await?, before, after))
        };
        let mut retries = interval(Duration::from_millis(50));
        let done = timeout(Duration::from_secs(120), async {
            loop {
                retries.tick().await;
                match attempt().await {
                    Ok(done) => return done,
                    Err(error) => eprintln!("{error}"),
                }
            }
        });
        let (read, before, after) = done.await.expect("in time");
        assert!(read.as_ref() == Some(&text));
        assert_eq!((before, after.as_deref()), (None, Some("another")));
    }
}
