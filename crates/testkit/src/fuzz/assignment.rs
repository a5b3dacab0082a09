//! The assignment of a classic consumer: what is read was there, and a cut one is never taken for another one.

use crate::rng::Rng;
use pointsman_core::groups::assignment::parse;
use pointsman_sandbox::client::consumer::protocol::encode_assignment;

pub(super) fn run(data: &[u8]) {
    let Some(topics) = parse(data) else { return };
    let bytes: usize = topics.iter().map(|(name, partitions)| name.len() + 4 * partitions.len()).sum();
    assert!(bytes <= data.len(), "{bytes} bytes were read of {}", data.len());
    for end in 1..data.len().min(256) {
        assert!(parse(&data[..end]).is_none_or(|cut| cut == topics), "cut at {end}");
    }
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let count = rng.below(4);
    let topics = (0..count).map(|n| (format!("topic-{n}"), (0..).take(rng.below(5)).collect()));
    encode_assignment(&topics.collect()).to_vec()
}
