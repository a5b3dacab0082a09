//! Histories from the events that drivers of client libraries print.

use super::{Ack, AppError, ClientHistory, Consumed};
use crate::clients::Event;

/// Nanoseconds for which a library on a busy machine may leave an answer unread. A planned switch is much shorter.
const LATE_READ: u64 = 500_000_000;

/// Takes over what the producer and the consumer driver of a client printed.
pub fn of_events(client: &str, produced: &[Event], consumed: &[Event]) -> ClientHistory {
    let mut history = ClientHistory { client: client.to_owned(), ..ClientHistory::default() };
    for event in produced.iter().chain(consumed) {
        add(&mut history, event);
    }
    history
}

fn add(history: &mut ClientHistory, event: &Event) {
    match event {
        Event::Ack { t, p, o, seq, sent } => {
            let value = format!("{}-{seq}", history.client);
            let after = sent.map_or(*t, |sent| sent.max(t.saturating_sub(LATE_READ)));
            history.acks.push(Ack { at: *t, after, partition: *p, offset: *o, value });
        }
        Event::Rec { t, p, o, v } => {
            history.consumed.push(Consumed { at: *t, partition: *p, offset: *o, value: v.clone() });
        }
        Event::Err { t, fatal, msg } => {
            history.errors.push(AppError { at: *t, fatal: *fatal, message: msg.clone() });
        }
        Event::Txn { .. } | Event::Note { .. } | Event::Done { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_has_come_after_its_record_was_sent_and_not_long_before_it_was_read() {
        let t = 3 * LATE_READ;
        let acks = [Some(t - 1), Some(0), None].map(|sent| Event::Ack { t, p: 0, o: 0, seq: 0, sent });

        let history = of_events("a", &acks, &[]);

        assert_eq!(Vec::from_iter(history.acks.iter().map(|ack| ack.after)), [t - 1, 2 * LATE_READ, t]);
    }
}
