//! What a consumer got, judged as if both clusters were one log.

use std::collections::{HashMap, HashSet};

use super::ClientHistory;
use super::sequence::split;

/// Records that were acknowledged since a moment, and that a consumer did not get.
pub fn missing(consumer: &ClientHistory, producers: &[ClientHistory], since: u64) -> usize {
    let got: HashSet<&str> = consumer.consumed.iter().map(|record| record.value.as_str()).collect();
    let acks = producers.iter().flat_map(|producer| &producer.acks);
    acks.filter(|ack| ack.at >= since && !got.contains(ack.value.as_str())).count()
}

/// Records that first came after a later one of the same producer and partition.
pub fn out_of_order(consumer: &ClientHistory) -> usize {
    let (mut seen, mut newest) = (HashSet::new(), HashMap::new());
    let first = consumer.consumed.iter().filter(|record| seen.insert(&record.value));
    let late = first.filter(|record| {
        let Some((producer, number)) = split(&record.value) else { return false };
        let newest = newest.entry((producer, record.partition)).or_insert(number);
        *newest = number.max(*newest);
        number < *newest
    });
    late.count()
}

/// For each switch, the longest time without an acknowledgement or a record on one partition, in milliseconds. `switches`: when they began.
pub fn silences(client: &ClientHistory, switches: &[u64]) -> Vec<u64> {
    let acks = client.acks.iter().map(|ack| (ack.partition, ack.at));
    let mut events: Vec<_> =
        acks.chain(client.consumed.iter().map(|record| (record.partition, record.at))).collect();
    events.sort_unstable();
    let mut longest = vec![0; switches.len()];
    for pair in events.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
        // A silence belongs to the last switch before its end.
        if let Some(switch) = switches.iter().rposition(|begun| *begun <= pair[1].1) {
            longest[switch] = longest[switch].max((pair[1].1 - pair[0].1) / 1_000_000);
        }
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Ack, Consumed};

    #[test]
    fn gaps_disorder_and_silences_are_found() {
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
        assert_eq!(out_of_order(&consumer), 1, "a repetition is no disorder");
        assert_eq!(silences(&consumer, &[10_000_000, 40_000_000]), [30, 15]);
    }
}
