//! The figures of the drill, from what the clients saw and what the four clusters hold.

use std::collections::{HashMap, HashSet};

use crate::drill::summary;
use crate::drill::traffic::table::Figure;
use crate::history::{ClientHistory, missing, out_of_order, silences};
use crate::log::ClusterLog;

/// The promises that hold over failovers too. Consumers must have what was acknowledged `since` that moment.
pub(super) fn delivery(
    phase: &str,
    produced: &[ClientHistory],
    consumed: &[ClientHistory],
    logs: &[ClusterLog],
    since: u64,
) -> Vec<Figure> {
    let line = |what: &str| format!("{phase}: {what}");
    let mut figures = Vec::new();
    for producer in produced {
        let (client, acks) = (&producer.client, &producer.acks);
        let lost = acks.iter().filter(|ack| copies(logs, &ack.value) == 0).count();
        figures.push(Figure::without_goal(&line("acknowledged"), client, &acks.len().to_string()));
        figures.push(zero(&line("lost"), client, lost));
    }
    for consumer in consumed {
        figures.push(zero(&line("skipped"), &consumer.client, missing(consumer, produced, since)));
    }
    figures.push(zero(&line("offsets with two records"), "", ambiguous_offsets(consumed)));
    let all = produced.iter().chain(consumed).flat_map(|client| &client.errors);
    let fatal: Vec<String> = all.filter(|error| error.fatal).map(|error| error.message.clone()).collect();
    figures.push(Figure::none_of(&line("fatal errors"), "", &fatal));
    figures
}

/// The further promises of planned moves. `moves`: when they began.
pub(super) fn exactness(
    produced: &[ClientHistory],
    consumed: &[ClientHistory],
    logs: &[ClusterLog],
    moves: &[u64],
) -> Vec<Figure> {
    let mut figures = Vec::new();
    for producer in produced {
        let duplicated = producer.acks.iter().filter(|ack| copies(logs, &ack.value) > 1).count();
        figures.push(zero("planned: duplicated", &producer.client, duplicated));
    }
    for consumer in consumed {
        let different: HashSet<&str> = consumer.consumed.iter().map(|record| record.value.as_str()).collect();
        figures.push(zero(
            "planned: read again",
            &consumer.client,
            consumer.consumed.len() - different.len(),
        ));
        figures.push(zero("planned: out of order", &consumer.client, out_of_order(consumer)));
    }
    for (role, clients) in [("producer", produced), ("consumer", consumed)] {
        for history in clients {
            let errors: Vec<String> = history.errors.iter().map(|error| error.message.clone()).collect();
            figures.push(Figure::none_of(
                &format!("planned: errors of the {role}"),
                &history.client,
                &errors,
            ));
            let silence = summary::Figure::of(silences(history, moves).into_iter().map(Some));
            let line = format!("planned: silence of the {role}, p50 / worst, s");
            figures.push(Figure::without_goal(&line, &history.client, &silence.to_string()));
        }
    }
    figures
}

fn zero(line: &str, client: &str, count: usize) -> Figure {
    Figure::new((line, "0"), client, &count.to_string(), count == 0)
}

fn copies(logs: &[ClusterLog], value: &str) -> usize {
    logs.iter().map(|log| log.copies(value)).sum()
}

/// Offsets at which consumers got different records.
fn ambiguous_offsets(consumed: &[ClientHistory]) -> usize {
    let mut values: HashMap<(u32, u64), HashSet<&str>> = HashMap::new();
    for record in consumed.iter().flat_map(|consumer| &consumer.consumed) {
        values.entry((record.partition, record.offset)).or_default().insert(record.value.as_str());
    }
    values.values().filter(|at_offset| at_offset.len() > 1).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::traffic::table::verdict;
    use crate::history::{Ack, Consumed};
    use crate::log::log_of;

    #[test]
    fn each_broken_promise_is_counted() {
        let ack = |value: &str| Ack { at: 0, after: 0, partition: 0, offset: 0, value: value.to_owned() };
        let read =
            |(offset, value): (u64, &str)| Consumed { at: 0, partition: 0, offset, value: value.to_owned() };
        let produced =
            [ClientHistory { acks: ["a-0", "a-1", "a-2"].map(ack).to_vec(), ..ClientHistory::default() }];
        let records = [(0, "a-1"), (0, "a-0"), (1, "a-1")].map(read).to_vec();
        let consumed = [ClientHistory { consumed: records, ..ClientHistory::default() }];
        let logs = [log_of(&["a-0", "a-1"]), log_of(&["a-1"])];

        let mut figures = delivery("planned", &produced, &consumed, &logs, 0);
        figures.extend(exactness(&produced, &consumed, &logs, &[0]));

        let broken =
            ["lost", "skipped", "offsets with two records", "duplicated", "read again", "out of order"];
        assert_eq!(
            verdict(&figures),
            Err(broken.map(|what| format!("planned: {what}: 1, expected 0")).join("\n"))
        );
    }
}
