//! What a consumer got, judged as if both clusters were one log.

use std::collections::HashSet;

use super::ClientHistory;

/// Records that were acknowledged since a moment, and that a consumer did not get.
pub fn missing(consumer: &ClientHistory, producers: &[ClientHistory], since: u64) -> usize {
    let got: HashSet<&str> = consumer.consumed.iter().map(|record| record.value.as_str()).collect();
    let acks = producers.iter().flat_map(|producer| &producer.acks);
    acks.filter(|ack| ack.at >= since && !got.contains(ack.value.as_str())).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Ack, Consumed};

    #[test]
    fn gaps_are_found() {
        let read = |(ms, value): (u64, &str)| Consumed {
            at: ms * 1_000_000,
            partition: 0,
            offset: 0,
            value: value.into(),
        };
        let consumed = [(0, "a-1"), (30, "a-4"), (35, "b-0"), (50, "a-1"), (57, "a-2")].map(read).to_vec();
        let consumer = ClientHistory { consumed, ..ClientHistory::default() };
        let ack = |at| Ack { at, after: at, partition: 0, offset: 0, value: format!("a-{at}") };
        let producers = [ClientHistory { acks: (0..5).map(ack).collect(), ..ClientHistory::default() }];
        assert_eq!((missing(&consumer, &producers, 0), missing(&consumer, &producers, 1)), (2, 1));
    }
}
