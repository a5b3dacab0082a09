//! `pointsman offsets`: which cluster holds which offsets of a topic.

use crate::{
    args::OffsetsArgs,
    error::Error,
    http::Server,
    status::{list, text},
    switch::encoded,
};
use serde_json::Value;
use std::fmt::Write;

/// Asks the admin API, and returns a table.
pub(crate) fn run(args: &OffsetsArgs) -> Result<String, Error> {
    let server = Server::new(&args.admin)?;
    let name = server.virtual_cluster(args.virtual_cluster.as_deref())?;
    let mut path = format!("/v1/virtual-clusters/{}/offsets/{}", encoded(&name), encoded(&args.topic));
    path.extend(args.group.as_deref().map(|group| format!("/groups/{}", encoded(group))));
    let (code, body) = server.get_any(&path)?;
    Ok(page(code, &body, args.json)?)
}

fn page(code: u16, body: &str, json: bool) -> Result<String, String> {
    let answer: Value = serde_json::from_str(body).map_err(|_| format!("no JSON: {}", body.trim()))?;
    match (code, answer["error"].as_str(), answer["remedy"].as_str()) {
        (200, ..) if json => Ok(format!("{body}\n")),
        (200, ..) => Ok(table(&answer)),
        (_, Some(error), Some(remedy)) => Err(format!("{error}: {remedy}")),
        (_, Some(error), None) => Err(error.to_owned()),
        _ => Err(format!("status {code}: {}", body.trim())),
    }
}

/// A line for each span.
fn table(answer: &Value) -> String {
    let mut lines = vec![["partition", "clients see", "cluster", "offsets there"].map(str::to_owned)];
    for partition in list(&answer["partitions"]) {
        let mut number = partition["partition"].to_string();
        for span in list(&partition["spans"]) {
            let (first, there) = (whole(&span["first"]), whole(&span["cluster_first"]));
            let records = span["end"].as_i64().map(|end| end - first);
            let state = if span["live"] == true { "" } else { " (left out)" };
            let cluster = span["cluster"].as_str().unwrap_or("not in the configuration");
            let number = std::mem::take(&mut number);
            lines.push([number, range(first, records), format!("{cluster}{state}"), range(there, records)]);
        }
    }
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths = [width(0), width(1), width(2)];
    let mut page = format!("topic {}\n\n", text(&answer["topic"]));
    for [partition, seen, cluster, there] in &lines {
        let [a, b, c] = widths;
        // Writing to a string does not fail.
        let _ = writeln!(page, "{partition:>a$}  {seen:b$}  {cluster:c$}  {there}");
    }
    if let Some(group) = answer["group"].as_str() {
        let _ = writeln!(page, "\ngroup {group}\n");
        for partition in list(&answer["partitions"]) {
            let _ =
                writeln!(page, "partition {}: {}", partition["partition"], position(&partition["committed"]));
        }
    }
    page
}

fn position(at: &Value) -> String {
    if at.is_null() {
        return "no committed offset".into();
    }
    let cluster = at["cluster"].as_str().unwrap_or("a cluster that is not in the configuration");
    let behind = at["lag"].as_i64().map(|lag| format!("; {lag} records behind")).unwrap_or_default();
    format!("at {}, which is offset {} on {cluster}{behind}", at["offset"], at["cluster_offset"])
}

fn whole(value: &Value) -> i64 {
    value.as_i64().unwrap_or(0)
}

/// `None`: there will be more.
fn range(first: i64, records: Option<i64>) -> String {
    match records {
        Some(0) => "none".into(),
        Some(records) => format!("{first} to {}", first + records - 1),
        None => format!("from {first}"),
    }
}

#[cfg(test)]
mod tests {
    use super::page;

    const ANSWER: &str = r#"{"topic":"orders","partitions":[
        {"partition":0,"end":231,"spans":[
            {"first":0,"end":200,"cluster":"primary","cluster_first":0,"live":false},
            {"first":201,"end":null,"cluster":"secondary","cluster_first":70,"live":true}]},
        {"partition":1,"end":null,"spans":[
            {"first":0,"end":0,"cluster":"primary","cluster_first":0,"live":false},
            {"first":1,"end":null,"cluster":"secondary","cluster_first":0,"live":true}]}]}"#;

    #[test]
    fn each_span_is_a_line() {
        let expected = "\
topic orders

partition  clients see  cluster             offsets there
        0  0 to 199     primary (left out)  0 to 199
           from 201     secondary           from 70
        1  none         primary (left out)  none
           from 1       secondary           from 0
";
        assert_eq!(page(200, ANSWER, false).as_deref(), Ok(expected));
        assert_eq!(page(200, ANSWER, true), Ok(format!("{ANSWER}\n")));
    }

    #[test]
    fn a_refusal_is_said_with_its_remedy() {
        let body = r#"{"error":"there is no topic \"x\"","code":"no_topic","remedy":"name another"}"#;
        assert_eq!(page(404, body, false), Err("there is no topic \"x\": name another".into()));
        assert!(page(502, "<html>", false).is_err());
    }
}
