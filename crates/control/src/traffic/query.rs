//! Usage queries: their parameters, the sums over files and memory, and the answer as JSON or CSV.

use super::{
    archive::{Archive, Covered},
    journal::{Journal, MINUTE_MS},
};
use crate::metrics::AllMetrics;
use pointsman_core::{
    config::{parse_duration, user_principal},
    limits,
    support::date,
    traffic::usage::{Counts, DIMENSIONS, MEASURES, add},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
    io,
    ops::Range,
    sync::Arc,
};

/// The parameters of `GET /v1/usage`. Columns are indices into [`DIMENSIONS`]; the one behind them is the virtual cluster.
#[derive(Debug)]
pub(crate) struct Query {
    /// Minutes since the Unix epoch.
    range: Range<u64>,
    now: u64,
    by: Vec<usize>,
    filters: Vec<(usize, String)>,
    /// Minutes per row; `None`: one row for the whole range.
    step: Option<u64>,
    pub(crate) is_csv: bool,
    /// The other instances of a fleet are left out.
    pub(crate) is_local: bool,
}

/// The sums of a query.
#[derive(Debug, Default)]
pub(crate) struct Sums {
    /// By the first minute of the step, and the values of the columns, each followed by a tab.
    rows: HashMap<(u64, String), Counts>,
    recorded: Vec<Arc<str>>,
    damaged: u64,
    stopped: BTreeSet<String>,
}

/// Sums of usage.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Usage {
    /// The first minute, in Unix milliseconds.
    from_ms: u64,
    /// The end, which is not included.
    to_ms: u64,
    /// The dimensions of the rows.
    by: Vec<&'static str>,
    /// The virtual clusters with `usage`.
    recorded: Vec<Arc<str>>,
    /// Lines of usage files that were left out.
    damaged_lines: u64,
    /// The instances whose usage comes from etcd, because they have stopped or lost their files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stopped: Vec<String>,
    /// By time, then with the most bytes first.
    rows: Vec<UsageRow>,
}

/// One sum. An empty name means none.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct UsageRow {
    /// With `step`: its beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ms: Option<u64>,
    /// The virtual cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    virtual_cluster: Option<String>,
    /// The principal, such as User:alice.
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<String>,
    /// The client id.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<String>,
    /// The consumer group.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    /// The topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    /// The cluster that served it.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<String>,
    /// The zone of the client.
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<String>,
    /// The rack of the broker, or the region of its cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    broker_zone: Option<String>,
    /// Bytes of acknowledged batches.
    bytes_in: u64,
    /// Bytes of fetched batches.
    bytes_out: u64,
    /// Acknowledged records.
    records_in: u64,
    /// Fetched records.
    records_out: u64,
    /// Requests, which belong to no topic.
    requests: u64,
    /// New connections, which belong to no topic.
    connections: u64,
}

impl Query {
    pub(crate) fn parse(text: &str, now_ms: u64) -> Result<Self, String> {
        let now = now_ms / MINUTE_MS;
        let by = vec![column("principal")?, column("topic")?];
        let mut query = Self {
            range: 0..now + 1,
            now,
            by,
            filters: Vec::new(),
            step: None,
            is_csv: false,
            is_local: false,
        };
        let mut from = None;
        for pair in text.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = decoded(value).ok_or_else(|| format!("`{key}` is not percent-encoded UTF-8"))?;
            match (key, &*value) {
                ("from" | "to", "") => {}
                ("from", time) => from = Some(minute(time, now_ms)?),
                ("to", time) => query.range.end = minute(time, now_ms)?,
                ("by", names) => query.by = columns(names)?,
                ("step", "minute") => query.step = Some(1),
                ("step", "hour") => query.step = Some(60),
                ("step", "day") => query.step = Some(24 * 60),
                ("step", _) => return Err("`step` must be minute, hour or day".into()),
                ("format", "json" | "csv") => query.is_csv = value == "csv",
                ("format", _) => return Err("`format` must be json or csv".into()),
                ("scope", "fleet" | "instance") => query.is_local = value == "instance",
                ("scope", _) => return Err("`scope` must be fleet or instance".into()),
                ("principal", name) => query.filters.push((column(key)?, user_principal(name))),
                _ => query.filters.push((column(key)?, value)),
            }
        }
        query.range.start = from.unwrap_or(query.range.end.saturating_sub(60));
        if query.range.is_empty() {
            return Err("`from` must be in an earlier minute than `to`".into());
        }
        Ok(query)
    }

    /// Reads files, so it blocks.
    pub(crate) fn run(&self, metrics: &AllMetrics) -> io::Result<Sums> {
        let (mut sums, mut id) = (Sums::default(), (0, String::new()));
        for (name, metrics) in metrics {
            let Some(usage) = metrics.traffic.rules().config.usage.clone() else { continue };
            let mut visit = |minute: u64, key: [&str; DIMENSIONS.len()], counts: &Counts| {
                self.count((&mut sums, &mut id), (name, minute, key), counts);
            };
            let backlog = metrics.traffic.usage.backlog();
            for row in backlog.iter().chain(&metrics.traffic.usage.peek(self.now)) {
                visit(row.minute, row.key.names(), &row.counts);
            }
            if let Some(directory) = &usage.directory {
                let damaged =
                    Journal::new(directory, name).read(&self.range, self.step == Some(1), &mut visit)?;
                sums.damaged += damaged;
            }
            sums.recorded.push(name.clone());
        }
        Ok(sums)
    }

    /// Adds the usage in etcd for which no running instance has answered.
    pub(crate) async fn add_archived(
        &self,
        sums: &mut Sums,
        archive: &Archive,
        covered: &Covered,
    ) -> Result<(), String> {
        let mut id = (0, String::new());
        let read = archive.read(&self.range, covered, |instance, (_, name, key, minute), counts| {
            if self.count((sums, &mut id), (name, *minute, key.each_ref().map(String::as_str)), counts) {
                sums.stopped.insert(instance.into());
            }
        });
        let damaged = read.await?;
        sums.damaged += damaged;
        Ok(())
    }

    /// Adds a row of a virtual cluster, and returns whether it matches. `id`: memory that is used again.
    fn count(
        &self,
        (sums, id): (&mut Sums, &mut (u64, String)),
        (name, minute, key): (&str, u64, [&str; DIMENSIONS.len()]),
        counts: &Counts,
    ) -> bool {
        let value = |column: usize| key.get(column).copied().unwrap_or(name);
        if !self.range.contains(&minute) || self.filters.iter().any(|(at, wanted)| value(*at) != wanted) {
            return false;
        }
        id.0 = self.step.map_or(0, |step| minute - minute % step);
        id.1.clear();
        id.1.extend(self.by.iter().flat_map(|column| [value(*column), "\t"]));
        if let Some(sum) = sums.rows.get_mut(id) {
            add(sum, counts);
        } else if sums.rows.len() <= limits::USAGE_ROWS {
            sums.rows.insert(id.clone(), *counts);
        }
        true
    }

    pub(crate) fn json(&self, sums: &Sums) -> Usage {
        let rows = sums.sorted().into_iter().map(|((minute, values), counts)| {
            let mut names: [Option<String>; DIMENSIONS.len() + 1] = Default::default();
            for (column, value) in self.by.iter().zip(values.split('\t')) {
                names[*column] = Some(value.into());
            }
            let [principal, client_id, group, topic, cluster, zone, broker_zone, virtual_cluster] = names;
            let [bytes_in, bytes_out, records_in, records_out, requests, connections] = *counts;
            UsageRow {
                at_ms: self.step.map(|_| minute * MINUTE_MS),
                virtual_cluster,
                principal,
                client_id,
                group,
                topic,
                cluster,
                zone,
                broker_zone,
                bytes_in,
                bytes_out,
                records_in,
                records_out,
                requests,
                connections,
            }
        });
        Usage {
            from_ms: self.range.start * MINUTE_MS,
            to_ms: self.range.end * MINUTE_MS,
            by: self.names().collect(),
            recorded: sums.recorded.clone(),
            damaged_lines: sums.damaged,
            stopped: sums.stopped.iter().cloned().collect(),
            rows: rows.collect(),
        }
    }

    /// RFC 4180.
    pub(crate) fn csv(&self, sums: &Sums) -> String {
        let head: Vec<&str> =
            self.step.map(|_| "at").into_iter().chain(self.names()).chain(MEASURES).collect();
        let lines = sums.sorted().into_iter().map(|((minute, values), counts)| {
            let at = self.step.map(|_| date::utc(minute * MINUTE_MS));
            let cells = at.into_iter().chain(values.split_terminator('\t').map(cell));
            cells.chain(counts.map(|count| count.to_string())).collect::<Vec<_>>().join(",")
        });
        [head.join(",")].into_iter().chain(lines).map(|line| line + "\r\n").collect()
    }

    fn names(&self) -> impl Iterator<Item = &'static str> {
        self.by.iter().map(|column| name(*column))
    }
}

/// What an instance answers to the query of another one: its rows and damaged lines, or why it has none.
type Answer = Result<(Vec<((u64, String), Counts)>, u64), String>;

/// Answers the query of another instance. Reads files, so it blocks.
pub(crate) fn answer(parameters: &str, now_ms: u64, metrics: &AllMetrics) -> String {
    let sums =
        Query::parse(parameters, now_ms).and_then(|query| query.run(metrics).map_err(|e| e.to_string()));
    let text = |answer: Answer| serde_json::to_string(&answer).unwrap_or_default();
    let whole = text(sums.map(|sums| (sums.rows.into_iter().collect(), sums.damaged)));
    if whole.len() <= limits::FLEET_USAGE {
        whole
    } else {
        text(Err("too many rows to pass through etcd".into()))
    }
}

impl Sums {
    /// Adds the [`answer`] of another instance.
    pub(crate) fn add(&mut self, answer: Option<&str>) -> Result<(), String> {
        let answer: Answer = serde_json::from_str(answer.ok_or("no answer")?).map_err(|e| e.to_string())?;
        let (rows, damaged) = answer?;
        rows.into_iter().for_each(|(id, counts)| add(self.rows.entry(id).or_default(), &counts));
        self.damaged = self.damaged.saturating_add(damaged);
        Ok(())
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.rows.len() > limits::USAGE_ROWS
    }

    /// By time, then with the most bytes first.
    fn sorted(&self) -> Vec<(&(u64, String), &Counts)> {
        let mut rows: Vec<_> = self.rows.iter().collect();
        rows.sort_by_key(|&((minute, values), counts)| {
            (minute, Reverse(counts[0].saturating_add(counts[1])), values)
        });
        rows
    }
}

fn name(column: usize) -> &'static str {
    DIMENSIONS.get(column).copied().unwrap_or("virtual_cluster")
}

fn column(wanted: &str) -> Result<usize, String> {
    let found = (0..=DIMENSIONS.len()).find(|column| name(*column) == wanted);
    found.ok_or_else(|| {
        format!("unknown dimension `{wanted}`; there are virtual_cluster, {}", DIMENSIONS.join(", "))
    })
}

fn columns(names: &str) -> Result<Vec<usize>, String> {
    let mut columns = Vec::new();
    for name in names.split_terminator(',') {
        let column = column(name.trim())?;
        if !columns.contains(&column) {
            columns.push(column);
        }
    }
    Ok(columns)
}

fn minute(text: &str, now_ms: u64) -> Result<u64, String> {
    let duration = parse_duration(text.strip_prefix('-').unwrap_or(text));
    let ago = || Some(now_ms.saturating_sub(u64::try_from(duration?.as_millis()).ok()?));
    let ms = text.parse().ok().or_else(|| date::parse_utc(text)).or_else(ago);
    let forms = "2026-12-01, 2026-12-01T08:00Z, a duration before now such as 24h, or Unix milliseconds";
    ms.map(|ms| ms / MINUTE_MS).ok_or_else(|| format!("`{text}` is not a time; write {forms}"))
}

/// A value of a query string.
fn decoded(text: &str) -> Option<String> {
    let text = text.replace('+', " ");
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}

/// Clients choose their names. A spreadsheet may take one that does not begin with a letter for a formula, a number or a date, unless an
/// apostrophe precedes it.
pub(crate) fn cell(text: &str) -> String {
    let is_plain = text.chars().next().is_none_or(|first| first.is_alphabetic() || first == '_');
    format!("\"{}{}\"", if is_plain { "" } else { "'" }, text.replace('"', "\"\""))
}
