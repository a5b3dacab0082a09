//! `pointsman_group_lag` against `kafka-consumer-groups.sh` through Pointsman.

use super::LIMIT;
use crate::drill::bench::Bench;
use crate::drill::pingpong::migrate::MIGRATED;
use crate::metrics::Metrics;
use crate::process::{run, wait_for};

/// Fails unless both show the same lag above 0 for a client's group. The topic and the group must be at rest.
///
/// The metric uses polled end offsets, so the comparison is repeated.
pub(super) fn check(bench: &Bench, client: &str) -> Result<(), String> {
    let group = format!("{MIGRATED}-{client}");
    let labels = format!("group=\"{group}\",topic=\"{MIGRATED}\"");
    wait_for(LIMIT, || {
        let metric =
            Metrics::read(bench.place.admin_port)?.sum_of("pointsman_group_lag", |of| of.contains(&labels));
        let mut tool = bench.kafka.tool("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand");
        tool.args(["--bootstrap-server", &bench.place.bootstrap(), "--describe", "--group", &group]);
        let table = run("kafka-consumer-groups", tool.args(["--timeout", "120000"]))?;
        let shown = total(&table, &group).ok_or_else(|| format!("{client}: no lag in {table}"))?;
        if shown > 0 && shown.to_string() == metric.to_string() {
            eprintln!("{client}: pointsman_group_lag and kafka-consumer-groups both show {shown}");
            Ok(())
        } else {
            Err(format!("{client}: pointsman_group_lag is {metric}, kafka-consumer-groups shows {shown}"))
        }
    })
}

/// The sum of the column `LAG`. A partition without a commit has `-` there.
fn total(table: &str, group: &str) -> Option<i64> {
    let header = table.lines().find(|line| line.starts_with("GROUP"))?;
    let column = header.split_whitespace().position(|name| name == "LAG")?;
    let rows = table.lines().filter(|line| line.split_whitespace().next() == Some(group));
    Some(rows.filter_map(|row| row.split_whitespace().nth(column)?.parse::<i64>().ok()).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lags_of_all_partitions_with_a_commit_are_added_up() {
        let table = "Consumer group 'g' has no active members.\n\n\
                     GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID\n\
                     g     t     0         3              10             7   -\n\
                     g     t     1         -              10             -   -\n\
                     g     t     2         5              10             5   -\n";
        assert_eq!((total(table, "g"), total("Error", "g")), (Some(12), None));
    }
}
