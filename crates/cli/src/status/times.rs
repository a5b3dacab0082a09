//! Moments and lengths of time, as `status` and `top` show them.

use super::number;
use pointsman_core::support::date;
use serde_json::Value;
use std::time::Duration;

const DAY_MS: u64 = 86_400_000;

/// `12s`, `3m 20s`, `5h 12m`, `3d 4h`.
pub(crate) fn duration(seconds: f64) -> String {
    let whole = Duration::try_from_secs_f64(seconds).unwrap_or_default().as_secs();
    let (days, hours, minutes) = (whole / 86_400, whole / 3_600 % 24, whole / 60 % 60);
    match whole {
        0..60 => format!("{whole}s"),
        60..3_600 => format!("{minutes}m {}s", whole % 60),
        3_600..86_400 => format!("{hours}h {minutes}m"),
        _ => format!("{days}d {hours}h"),
    }
}

/// A duration in milliseconds, formatted for people.
pub(crate) fn duration_ms(ms: u64) -> String {
    duration(Duration::from_millis(ms).as_secs_f64())
}

/// A moment in UTC, as in the log: `18:06:42Z`, or `2026-12-19 18:06:42Z` if it is a day away or more.
pub(crate) fn moment(at_ms: u64, now_ms: u64) -> String {
    let text = date::utc(at_ms);
    let (day, time) = text.split_once('T').unwrap_or_default();
    let time = time.split_once('.').map_or(time, |(seconds, _)| seconds);
    if at_ms.abs_diff(now_ms) < DAY_MS { format!("{time}Z") } else { format!("{day} {time}Z") }
}

/// `back to primary in 21s, at 18:07:03Z`, or what it takes for that.
pub(crate) fn failback_words(virtual_cluster: &Value) -> Option<String> {
    let failback = &virtual_cluster["failback"];
    let Some((to, seconds)) = failback["to"].as_str().zip(failback["in_s"].as_f64()) else {
        return conditions(virtual_cluster);
    };
    let at_ms = number(&failback["at_ms"]);
    let at = if at_ms > 0 { format!(", at {}", moment(at_ms, at_ms)) } else { String::new() };
    Some(format!("back to {to} in {}{at}", duration(seconds.ceil())))
}

/// The conditions for a failback of a chain that is not on its first cluster, while none is due.
fn conditions(virtual_cluster: &Value) -> Option<String> {
    let (active, preferred) = virtual_cluster["active"].as_str().zip(virtual_cluster["chain"][0].as_str())?;
    // A process of before does not say.
    let after = virtual_cluster.get("failback_after_s").filter(|_| active != preferred)?;
    let copy = if virtual_cluster["one_log"]["standbys"][0].is_object() { " and has caught up" } else { "" };
    Some(match after.as_f64() {
        Some(after) => format!("back to {preferred} when it has had quorum for {}{copy}", duration(after)),
        None => format!("back to {preferred} by command only"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_moment_has_its_date_from_a_day_on() {
        let at = 1_709_210_096_007;
        assert_eq!(moment(at, at + DAY_MS - 1), "12:34:56Z");
        assert_eq!(moment(at, at + DAY_MS), "2024-02-29 12:34:56Z");
    }

    #[test]
    fn status_says_when_clients_move_back_or_what_it_takes() {
        let status = |failback, after| json!({ "active": "b", "chain": ["a", "b"], "failback": failback, "failback_after_s": after });
        let due = json!({ "to": "a", "in_s": 20.2, "at_ms": 1_709_210_096_007_u64 });
        let words = |status: Value| failback_words(&status).unwrap_or_default();
        assert_eq!(words(status(due, json!(30.0))), "back to a in 21s, at 12:34:56Z");
        assert_eq!(words(status(Value::Null, json!(30.0))), "back to a when it has had quorum for 30s");
        assert_eq!(words(status(Value::Null, Value::Null)), "back to a by command only");
        assert_eq!(words(json!({ "active": "a", "chain": ["a", "b"], "failback_after_s": 30.0 })), "");
        assert_eq!(words(json!({ "active": "b", "chain": ["a", "b"] })), "", "an older process");
    }
}
