//! Topics inside the subscriptions and assignments of classic groups. Coordinators read them: the offsets of a topic that no member
//! subscribes to expire.
//!
//! Old versions of the APIs do not say a group's protocol. So whatever has this layout is renamed, and the way back restores it exactly.
//! The user data of assignors stays as it is: only members read it.

use bytes::Bytes;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// Version, topics, user data, from version 1 the owned partitions.
    Subscription,
    /// Version, partitions, user data.
    Assignment,
}

type Rename<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The bytes with other topics. `None`: they have another layout, or `rename` refuses a topic.
pub(super) fn renamed(layout: Layout, bytes: &[u8], rename: Rename<'_>) -> Option<Bytes> {
    let mut copier = Copier { rest: bytes, out: Vec::with_capacity(bytes.len()), rename };
    copier.copy(2)?;
    copier.topics(layout == Layout::Assignment)?;
    let user_data = copier.length()?;
    copier.copy(user_data)?;
    // Some clients give a version above 0 and no owned partitions.
    if layout == Layout::Subscription && !bytes.starts_with(&[0, 0]) && !copier.rest.is_empty() {
        copier.topics(true)?;
    }
    copier.copy(copier.rest.len())?;
    Some(copier.out.into())
}

struct Copier<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    rename: Rename<'a>,
}

impl Copier<'_> {
    fn copy(&mut self, len: usize) -> Option<()> {
        self.out.extend_from_slice(self.rest.split_off(..len)?);
        Some(())
    }

    /// Copies a length or count. Null counts as 0.
    fn length(&mut self) -> Option<usize> {
        let length = i32::from_be_bytes(*self.rest.first_chunk()?);
        self.copy(4)?;
        Some(usize::try_from(length).unwrap_or(0))
    }

    fn topics(&mut self, with_partitions: bool) -> Option<()> {
        for _ in 0..self.length()? {
            let len = usize::try_from(i16::from_be_bytes(*self.rest.first_chunk()?)).ok()?;
            let name = (self.rename)(std::str::from_utf8(&self.rest.split_off(..2 + len)?[2..]).ok()?)?;
            self.out.extend(i16::try_from(name.len()).ok()?.to_be_bytes());
            self.out.extend(name.as_bytes());
            if with_partitions {
                let partitions = self.length()?;
                self.copy(partitions.checked_mul(4)?)?;
            }
        }
        Some(())
    }
}
