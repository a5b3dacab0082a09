//! The assignment of a classic consumer (`ConsumerProtocolAssignment`). The group's leader writes it, and no broker checks it.

use bytes::Buf;

/// Topics, each with its partitions.
pub type Assignment = Vec<(String, Vec<i32>)>;

/// Reads the part that all versions share, and leaves out topics without partitions. `None`: the bytes are no assignment.
pub fn parse(mut bytes: &[u8]) -> Option<Assignment> {
    let mut topics = Assignment::new();
    // A member has no bytes during a rebalance.
    if bytes.is_empty() {
        return Some(topics);
    }
    let _version = bytes.try_get_i16().ok()?;
    for _ in 0..bytes.try_get_u32().ok()? {
        let length = usize::from(bytes.try_get_u16().ok()?);
        let name = std::str::from_utf8(bytes.split_off(..length)?).ok()?;
        let count = bytes.try_get_u32().ok()?;
        let partitions: Vec<i32> = (0..count).map(|_| bytes.try_get_i32().ok()).collect::<Option<_>>()?;
        if !partitions.is_empty() {
            topics.push((name.into(), partitions));
        }
    }
    Some(topics)
}
