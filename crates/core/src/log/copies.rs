//! The spans as text, for the state file and for the copies on the clusters; and what a cluster's copy adds to the others.

use super::{
    ClusterId, Log, Places, Span, dropped::DROPPED, places::Tail, span::OPEN, switch::without_empty,
};
use std::{fmt, str::FromStr};

/// `first:cluster:real:end:since` for each span, with `;` between them; an open end, and a `since` of 0, are left empty. The
/// places of each standby follow as `|cluster/is_whole/diverged/spans`, with `!` behind the number of a void tail.
impl fmt::Display for Log {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        self.write_text(&mut text);
        out.write_str(&text)
    }
}

impl Log {
    /// Appends its text. Clients wait for that of all logs at a switch, and `write!` takes several times as long.
    pub(super) fn write_text(&self, out: &mut String) {
        write_spans(self.spans(), out);
        for of in self.all_places() {
            write_number("|", Some(of.cluster.0), out);
            write_number(if of.is_whole { "/1/" } else { "/0/" }, of.diverged(), out);
            out.push_str(if of.is_void() { "!/" } else { "/" });
            write_spans(of.spans(), out);
        }
    }
}

fn write_spans(spans: &[Span], out: &mut String) {
    for (index, span) in spans.iter().enumerate() {
        let Span { first, cluster, real, end, since, is_dropped } = *span;
        write_number(if index > 0 { ";" } else { "" }, Some(first), out);
        write_number(":", Some(cluster.0), out);
        write_number(":", Some(real), out);
        write_number(":", (end != OPEN).then_some(end), out);
        if since > 0 {
            write_number(":", Some(since), out);
            out.push_str(if is_dropped { ":dropped" } else { "" });
        } else if is_dropped {
            write_number(":", Some(DROPPED), out);
        }
    }
}

#[inline]
fn write_number(prefix: &str, number: Option<impl itoa::Integer>, out: &mut String) {
    out.push_str(prefix);
    if let Some(number) = number {
        out.push_str(itoa::Buffer::new().format(number));
    }
}

/// The text is none of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoLog;

impl FromStr for Log {
    type Err = NoLog;

    fn from_str(text: &str) -> Result<Self, NoLog> {
        let mut parts = text.split('|');
        let log = parts.next().and_then(spans).and_then(Self::of);
        log.and_then(|log| log.placed(parts.map(places).collect::<Option<_>>()?)).ok_or(NoLog)
    }
}

fn places(text: &str) -> Option<Places> {
    let mut parts = text.splitn(4, '/');
    let cluster = ClusterId(parts.next()?.parse().ok()?);
    let is_whole = parts.next().filter(|flag| matches!(*flag, "0" | "1"))? == "1";
    let tail = tail(parts.next()?)?;
    Some(Places { cluster, spans: spans(parts.next()?)?, is_whole, tail })
}

fn tail(text: &str) -> Option<Tail> {
    let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= 0);
    match text.strip_suffix('!') {
        Some(from) => number(from).map(Tail::Void),
        None if text.is_empty() => Some(Tail::None),
        None => number(text).map(Tail::Late),
    }
}

fn spans(text: &str) -> Option<Vec<Span>> {
    if text.is_empty() { Some(Vec::new()) } else { text.split(';').map(span).collect() }
}

fn span(text: &str) -> Option<Span> {
    let mut parts = text.split(':');
    let first = parts.next()?.parse().ok()?;
    let cluster = ClusterId(parts.next()?.parse().ok()?);
    let real = parts.next()?.parse().ok()?;
    let end = match parts.next()? {
        "" => OPEN,
        end => end.parse().ok()?,
    };
    let since = parts.next().map_or(Some(0), |since| since.parse().ok())?;
    let is_dropped = parts.next().map_or(Some(false), |word| (word == "dropped").then_some(true))?;
    parts.next().is_none().then_some(Span { first, cluster, real, end, since, is_dropped })
}

impl Log {
    /// Takes in what a cluster's copy says about the cluster's own spans: it was written before they were used, so of them it knows best.
    /// `end` is the end of its log, and closes a span that only the copy knows.
    #[must_use]
    pub fn merged(&self, copy: &Self, cluster: ClusterId, end: i64) -> Self {
        if self.open().cluster == cluster {
            return self.clone();
        }
        let ours = |first| self.spans().iter().find(|span| (span.cluster, span.first) == (cluster, first));
        let closed = |span: &Span| {
            let end = ours(span.first).map_or(end.max(span.real), |ours| ours.end);
            Span { end: if span.end == OPEN { end } else { span.end }, ..*span }
        };
        let theirs = copy.spans().iter().filter(|span| span.cluster == cluster).map(closed);
        let mut spans: Vec<Span> =
            self.spans().iter().filter(|span| span.cluster != cluster).copied().chain(theirs).collect();
        spans.sort_by_key(|span| span.first);
        Self::of(without_empty(spans)).unwrap_or_else(|| self.clone())
    }
}
