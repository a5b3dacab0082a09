//! What `switch --dry-run` says, from the preview of the admin API.

use crate::status::{copy_faults, list, number, standby_words, text};
use serde_json::Value;

/// Lines of a list; the API has more.
const LISTED: usize = 20;

/// Whether the switch would be refused, and what it would meet.
pub(super) fn words(name: &str, answer: &Value) -> (bool, String) {
    let preview = &answer["preview"];
    let from = answer["from"].as_str().unwrap_or("none");
    let mut lines = vec![format!("{name}: {from} → {}: dry run, nothing was changed", text(&answer["to"]))];
    match number(&preview["differences_total"]) {
        0 => lines.push("no topic differs".into()),
        total => {
            lines.push(format!("{total} topics differ:"));
            lines.push(differences(&preview["differences"], &preview["differences_total"]));
        }
    }
    if let Some(copy) = preview.get("copy") {
        lines.extend(standby_words(copy).into_iter().chain(copy_faults(copy)));
    }
    let unread = list(&preview["unread"]);
    if unread.is_empty() {
        lines.push(format!("no group has unread records on {from}"));
    } else {
        lines.push(format!("about so many records are unread on {from}, by group:"));
        let group = |unread: &Value| format!("{}: {}", text(&unread["group"]), number(&unread["records"]));
        lines.push(listed(unread.iter().map(group), number(&preview["unread_total"])));
    }
    lines.push(format!("{} client connections", number(&preview["connections"])));
    let direct =
        serde_json::from_value::<pointsman_core::observe::direct::DirectClients>(preview["direct"].clone())
            .ok();
    lines.extend(match &direct {
        Some(direct) if direct.is_empty() => Some("no client bypasses Pointsman".into()),
        Some(direct) => Some(format!("direct clients would be cut off: {direct}")),
        None => preview.get("copy").map(|_| "it is not known whether clients bypass Pointsman".into()),
    });
    match number(&preview["open_transactions"]) {
        0 => {}
        1 => lines.push("1 open transaction, which may end first".into()),
        open => lines.push(format!("{open} open transactions, which may end first")),
    }
    let behind =
        |name: &Value| format!("instance {} is behind: the switch may wait for its lease", text(name));
    lines.extend(list(&preview["instances_behind"]).iter().map(behind));
    let silent = |name: &Value| format!("instance {} does not answer", text(name));
    lines.extend(list(&preview["instances_silent"]).iter().map(silent));
    lines.extend(list(&preview["notes"]).iter().map(|note| format!("note: {}", text(note))));
    let refused = preview["refused"].as_bool() == Some(true);
    if refused {
        let needed =
            match (direct.is_some_and(|direct| !direct.is_empty()), number(&preview["differences_in_use"])) {
                (false, _) => "--accept-differences",
                (true, 0) => "--cut-off-direct",
                (true, _) => "--accept-differences and --cut-off-direct",
            };
        lines.push(format!("It would be refused without {needed}"));
    }
    (refused, lines.join("\n"))
}

/// A line for each topic.
pub(super) fn differences(differences: &Value, total: &Value) -> String {
    let topic = |difference: &Value| {
        let how = match difference["found"].as_u64() {
            Some(found) => format!("{found} partitions, expected {}", number(&difference["expected"])),
            None => "missing".into(),
        };
        let unused = if difference["in_use"].as_bool() == Some(false) { " (no client uses it)" } else { "" };
        format!("{}: {how}{unused}", text(&difference["topic"]))
    };
    listed(list(differences).iter().map(topic), number(total))
}

fn listed(items: impl Iterator<Item = String>, total: u64) -> String {
    let mut lines: Vec<String> = items.take(LISTED).map(|item| format!("  {item}")).collect();
    let more = total.saturating_sub(u64::try_from(lines.len()).unwrap_or(u64::MAX));
    if more > 0 {
        lines.push(format!("  and {more} more"));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_dry_run_says_what_the_switch_would_meet() {
        let unread: Vec<Value> =
            (0..21_u64).map(|n| json!({ "group": format!("g{n}"), "records": 100 - n })).collect();
        let preview = json!({
            "refused": true, "differences_total": 2, "unread": unread, "unread_total": 23, "connections": 7,
            "open_transactions": 2, "notes": ["beware"], "instances_silent": ["proxy-3"],
            "differences": [
                { "difference": "missing", "topic": "orders", "in_use": true },
                { "difference": "missing", "topic": "old", "in_use": false },
            ],
        });
        let answer = json!({ "generation": 7, "from": "a", "to": "b", "preview": preview });
        let (refused, words) = words("main", &answer);
        assert!(refused);
        for line in [
            "main: a → b: dry run, nothing was changed",
            "2 topics differ:",
            "  orders: missing",
            "  old: missing (no client uses it)",
            "  g0: 100",
            "  and 3 more",
            "7 client connections",
            "2 open transactions, which may end first",
            "instance proxy-3 does not answer",
            "note: beware",
            "It would be refused without --accept-differences",
        ] {
            assert!(words.lines().any(|l| l == line), "expected {line:?} in\n{words}");
        }
    }
}
