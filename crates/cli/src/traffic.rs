//! `pointsman usage`, `limit`, `breaker` and `advise`: requests to the admin API, and their answers as tables.

use crate::{
    args::{Subject, TrafficArgs},
    http::Server,
    screen::words,
    status::{list, number, text},
    switch::encoded,
};
use pointsman_core::{
    config::traffic::{Quantity, bytes_text},
    date,
    traffic::usage::MEASURES,
};
use serde_json::{Value, json};
use std::{process::ExitCode, time::Duration};

/// Asks the admin API, and prints the answer.
pub(crate) fn run(args: &TrafficArgs) -> ExitCode {
    match page(args) {
        Ok(page) => crate::say(&page),
        Err(why) => crate::fail(&why),
    }
}

/// What the command prints.
pub(crate) fn page(args: &TrafficArgs) -> Result<String, String> {
    let (path, show): (_, fn(&Value) -> String) = match args.subject {
        Subject::Usage => ("usage", usage),
        Subject::Limits => ("limits", limits),
        Subject::Breakers => ("breakers", breakers),
        Subject::Advice => ("advice", advice),
    };
    let (server, mut parameters) = (Server::new(&args.admin)?, args.parameters.clone());
    let (code, body) = if let Some(action) = &args.action {
        let name = encoded(&server.virtual_cluster(parameters.remove("virtual_cluster").as_deref())?);
        server
            .post(&format!("/v1/virtual-clusters/{name}/{path}/{action}"), &json!(parameters).to_string())?
    } else {
        let pairs: Vec<String> =
            parameters.iter().map(|(key, value)| format!("{key}={}", encoded(value))).collect();
        server.get_any(&format!("/v1/{path}?{}", pairs.join("&")))?
    };
    match (code, serde_json::from_str::<Value>(&body)) {
        (200, _) if parameters.contains_key("format") => Ok(body),
        (200, Ok(_)) if args.json => Ok(body + "\n"),
        (200, Ok(answer)) => Ok(show(&answer)),
        (_, Ok(answer)) if answer["error"].is_string() => Err(text(&answer["error"]).into()),
        _ => Err(format!("status {code}: {}", body.trim())),
    }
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
fn table(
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
