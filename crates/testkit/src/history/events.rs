//! Histories from the events that drivers of client libraries print.

use super::{Ack, AppError, ClientHistory, Consumed};
use crate::clients::Event;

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
        Event::Ack { t, p, o, seq } => {
            let value = format!("{}-{seq}", history.client);
            history.acks.push(Ack { at: *t, after: *t, partition: *p, offset: *o, value });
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
