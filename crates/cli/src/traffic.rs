//! `pointsman usage`, `limit`, `breaker`, `advise`, `clients` and `connections`: requests to the admin API, and their answers as tables.

use crate::{
    args::{BreakerAction, LimitAction, TrafficCommand, given},
    error::Error,
    http::Server,
    screen::words,
    status::{list, number, text},
    switch::encoded,
};
use pointsman_core::{
    config::traffic::{Quantity, bytes_text},
    support::date,
    traffic::usage::MEASURES,
};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// Asks the admin API, and returns what to print.
pub(crate) fn run(command: &TrafficCommand) -> Result<String, Error> {
    let (path, show, common): (_, fn(&Value) -> String, _) = match command {
        TrafficCommand::Usage { common, .. } => ("usage", usage, common),
        TrafficCommand::Limit { common, .. } => ("limits", limits, common),
        TrafficCommand::Breaker { common, .. } => ("breakers", breakers, common),
        TrafficCommand::Advise(scoped) => ("advice", advice, &scoped.common),
        TrafficCommand::Clients { scoped, .. } => ("clients", clients, &scoped.common),
        TrafficCommand::Connections(scoped) => ("connections", connections, &scoped.common),
    };
    let (server, (action, parameters)) = (Server::new(&common.admin)?, request(command));
    let mut parameters: Map<String, Value> = given(&parameters).collect();
    let (code, body) = if let Some(action) = action {
        let named = parameters.remove("virtual_cluster").unwrap_or_default();
        let name = encoded(&server.virtual_cluster(named.as_str())?);
        server
            .post(&format!("/v1/virtual-clusters/{name}/{path}/{action}"), &json!(parameters).to_string())?
    } else {
        let pairs: Vec<String> =
            parameters.iter().map(|(key, value)| format!("{key}={}", encoded(text(value)))).collect();
        server.get_any(&format!("/v1/{path}?{}", pairs.join("&")))?
    };
    match (code, serde_json::from_str::<Value>(&body)) {
        (200, _) if parameters.contains_key("format") => Ok(body),
        (200, Ok(answer)) => {
            list(&answer["warnings"]).iter().for_each(|line| eprintln!("pointsman: warning: {}", text(line)));
            let show = if answer["preview"].is_object() { preview } else { show };
            Ok(if common.json { body + "\n" } else { show(&answer) })
        }
        (_, Ok(answer)) if answer["error"].is_string() => Err(Error::Failed(text(&answer["error"]).into())),
        _ => Err(Error::Failed(format!("status {code}: {}", body.trim()))),
    }
}

/// The action, unless the command only reads, and the parameters.
fn request(command: &TrafficCommand) -> (Option<&str>, Value) {
    match command {
        TrafficCommand::Usage { query, csv, .. } => {
            let mut query = json!(query);
            query["format"] = csv.then_some("csv").into();
            (None, query)
        }
        TrafficCommand::Limit { action: Some(LimitAction::Set(it)), .. } => (Some("set"), json!(it)),
        TrafficCommand::Limit { action: Some(LimitAction::Remove(it)), .. } => (Some("remove"), json!(it)),
        TrafficCommand::Breaker { action: Some(BreakerAction::Open(it)), .. } => (Some("open"), json!(it)),
        TrafficCommand::Breaker { action: Some(BreakerAction::Close(it)), .. } => (Some("close"), json!(it)),
        TrafficCommand::Advise(scoped) | TrafficCommand::Connections(scoped) => {
            (None, json!({ "scope": scoped.scope }))
        }
        TrafficCommand::Clients { query, scoped } => {
            let mut query = json!(query);
            query["scope"] = json!(scoped.scope);
            (None, query)
        }
        _ => (None, Value::Null),
    }
}

fn preview(answer: &Value) -> String {
    let preview = &answer["preview"];
    let effects: Vec<&str> = list(&preview["effects"]).iter().map(text).collect();
    // Clients choose their ids, which must not control the terminal.
    let [topics, clients] = ["topics", "client_ids"].map(|key| {
        let mut names: Vec<String> =
            list(&preview[key]).iter().map(|name| format!("{:?}", text(name))).collect();
        let more = number(&preview[format!("{key}_total")]).saturating_sub(names.len() as u64);
        names.extend((more > 0).then(|| format!("and {more} more")));
        if names.is_empty() { "none".into() } else { names.join(", ") }
    });
    format!(
        "{}\n\nmatching topics:  {topics}\nmatching clients: {clients}\n\nIt is a dry run, so nothing has changed.\n",
        effects.join("\n")
    )
}

fn usage(answer: &Value) -> String {
    if list(&answer["recorded"]).is_empty() {
        return "Usage is not recorded. Set `usage: true` for a virtual cluster, and reload.\n".into();
    }
    let minute = |ms: &Value| format!("{:.16}Z", date::utc(number(ms)));
    let at = answer["rows"][0].get("at_ms").map(|_| "at");
    let columns: Vec<&str> =
        at.into_iter().chain(list(&answer["by"]).iter().map(text)).chain(MEASURES).collect();
    let rows = table(&answer["rows"], &columns, "No traffic.", &|row, column| match column {
        "at" => Some(minute(&row["at_ms"])),
        "bytes_in" | "bytes_out" => Some(bytes_text(number(&row[column]))),
        _ => None,
    });
    let damaged = match number(&answer["damaged_lines"]) {
        0 => String::new(),
        lines => format!("\nwarning: damaged lines in the usage files are left out: {lines}\n"),
    };
    format!("{} to {}\n\n{rows}{damaged}", minute(&answer["from_ms"]), minute(&answer["to_ms"]))
}

fn limits(answer: &Value) -> String {
    let columns =
        [&["virtual_cluster", "name", "source"][..], &Quantity::ALL.map(Quantity::word), &["throttled"]];
    table(&answer["limits"], &columns.concat(), "No limits.", &|row, column| match column {
        "name" if row["shared"] == true => Some(format!("{} (shared)", text(&row[column]))),
        "produce" | "fetch" => Some(bytes_text(row[column].as_u64()?) + "/s"),
        "requests" | "connection_rate" => Some(words::number(row[column].as_u64()?) + "/s"),
        _ => None,
    })
}

fn breakers(answer: &Value) -> String {
    let columns =
        ["virtual_cluster", "name", "side", "source", "state", "limit", "remaining", "trips", "reason"];
    table(&answer["breakers"], &columns, "No circuit breakers.", &|row, column| match column {
        "limit" => Some(bytes_text(row[column].as_u64()?) + "/s"),
        "remaining" => Some(words::length(Duration::from_millis(row["remaining_ms"].as_u64()?))),
        _ => None,
    })
}

fn clients(answer: &Value) -> String {
    let rows = &answer["clients"];
    let mut columns = vec!["virtual_cluster", "client_id", "principal", "address", "software", "connections"];
    columns.extend(rows[0].get("instances").map(|_| "instances"));
    let shown = table(rows, &columns, "No clients.", &|row, column| match column {
        "instances" => Some(list(&row[column]).iter().map(text).collect::<Vec<_>>().join(", ")),
        _ => printable(&row[column]),
    });
    let shown = match number(&answer["total"]).saturating_sub(list(rows).len() as u64) {
        0 => shown,
        more => format!("{shown}and {more} more; use --search or --limit\n"),
    };
    answer["direct"]
        .as_object()
        .into_iter()
        .flatten()
        .fold(shown, |page, (chain, found)| page + &direct(chain, found))
}

pub(crate) fn direct(chain: &str, found: &Value) -> String {
    let topics = list(&found["topics"]).iter().map(|topic| json!({ "written_topic": topic }));
    let rows = Value::from_iter(topics.chain(list(&found["groups"]).iter().cloned()));
    let shown = table(&rows, &["written_topic", "group", "hosts", "client_ids"], "", &|row, column| {
        printable(&row[column]).or_else(|| {
            list(&row[column]).iter().filter_map(printable).reduce(|all, next| all + ", " + &next)
        })
    });
    format!(
        "\n{chain}: clients bypass Pointsman (topics: {}, groups: {})\n{shown}",
        found["topic_count"], found["group_count"]
    )
}

fn connections(answer: &Value) -> String {
    let rows = &answer["connections"];
    let instance = rows[0].get("instance").map(|_| "instance");
    let columns: Vec<_> = instance
        .into_iter()
        .chain(["at", "virtual_cluster", "client", "principal", "count", "reason", "detail"])
        .collect();
    table(rows, &columns, "No closed connections.", &|row, column| match column {
        "at" => Some(date::utc(number(&row["at_ms"]))),
        _ => printable(&row[column]),
    })
}

/// A client's text must not control the terminal.
fn printable(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(|text| text.replace(char::is_control, "?"))
}

fn advice(answer: &Value) -> String {
    if list(&answer["observed"]).is_empty() {
        return "Clients are not observed. Set `advice: true` for a virtual cluster, and reload.\n".into();
    }
    let paragraphs = list(&answer["findings"]).iter().map(|finding| {
        let keys = ["client_id", "principal", "host", "virtual_cluster", "evidence", "change", "benefit"];
        let [client, principal, host, name, evidence, change, benefit] = keys.map(|key| text(&finding[key]));
        format!("{client} ({principal} from {host}, {name}): {evidence}\n  change:  {change}\n  benefit: {benefit}\n")
    });
    paragraphs.reduce(|page, next| page + "\n" + &next).unwrap_or_else(|| "No problems found.\n".into())
}

/// Columns of numbers are aligned to the right. `special` formats the cells that are not shown as they are.
pub(crate) fn table(
    rows: &Value,
    columns: &[&str],
    empty: &str,
    special: &dyn Fn(&Value, &str) -> Option<String>,
) -> String {
    let rows = list(rows);
    if rows.is_empty() {
        return format!("{empty}\n");
    }
    let mut lines = vec![String::new(); rows.len() + 1];
    for column in columns {
        let cell = |row: &Value| {
            let plain = || row[column].as_str().filter(|text| !text.is_empty()).unwrap_or("-").to_owned();
            special(row, column).or(row[column].as_u64().map(words::number)).unwrap_or_else(plain)
        };
        let cells: Vec<String> =
            [column.replace('_', " ")].into_iter().chain(rows.iter().map(cell)).collect();
        let width = cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0);
        let is_number = rows.iter().any(|row| row[column].is_number());
        for (line, cell) in lines.iter_mut().zip(cells) {
            *line += &if is_number { format!("{cell:>width$}  ") } else { format!("{cell:width$}  ") };
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned() + "\n").collect()
}
