//! `pointsman switch`: asks a running process to switch, and waits until it has.

mod preview;

use crate::status::{list, text};
use crate::{
    args::{SwitchArgs, given},
    error::Error,
    http::Server,
};
use pointsman_core::limits::{CONSUMER_DRAIN_MAX, FORM_WAIT, TRANSACTION_WAIT_MAX};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// A switch takes milliseconds; one whose connections do not follow, a quarter of a second; one that waits for a copy, up to 20 s. Groups
/// may be formed and transactions may end before, and consumers may stay for longer.
const DONE: Duration = FORM_WAIT
    .saturating_add(TRANSACTION_WAIT_MAX)
    .saturating_add(CONSUMER_DRAIN_MAX)
    .saturating_add(Duration::from_secs(10));
const AGAIN: Duration = Duration::from_millis(20);

/// Switches, or gives the decision back.
pub(crate) fn run(args: &SwitchArgs) -> Result<String, Error> {
    let (what, body) = match &args.to {
        Some(to) => ("switch", wish(to, args)),
        None => ("automatic", args.chain.as_ref().map_or(Value::Null, |chain| json!({ "chain": chain }))),
    };
    let server = Server::new(&args.admin)?;
    let name = &server.virtual_cluster(args.virtual_cluster.as_deref())?;
    let path = format!("/v1/virtual-clusters/{}/{what}", encoded(name));
    let begun = Instant::now();
    let (code, body) = server.post(&path, &body.to_string())?;
    let is_unsure = serde_json::from_str(&body).is_ok_and(|body: Value| body["code"] == "no_answer");
    let decided = accepted(server.address(), code, &body).map_err(if is_unsure {
        Error::Uncertain
    } else {
        Error::Failed
    })?;
    if args.dry_run {
        let (refused, words) = preview::words(name, &decided);
        return if refused { Err(Error::Failed(words)) } else { Ok(words) };
    }
    list(&decided["warnings"]).iter().for_each(|warning| eprintln!("pointsman: {}", text(warning)));
    if decided["to"].is_null() {
        let active = decided["from"].as_str().unwrap_or("no cluster");
        let what = if args.give_up_waiting { "all topics are served" } else { "automatic again" };
        return Ok(format!("{name}: {what}; {active} is active"));
    }
    loop {
        let seen = server.get("/v1/status").map(|body| outcome(&body, name, &decided, begun));
        match seen {
            Ok(Some(outcome)) => return outcome,
            Ok(None) if begun.elapsed() < DONE => std::thread::sleep(AGAIN),
            Ok(None) => {
                return Err(Error::Uncertain(format!(
                    "{name}: no end of the switch within {DONE:?}; see the log"
                )));
            }
            Err(error) => {
                return Err(Error::Uncertain(format!(
                    "{name}: decided, but what became of it is unknown: {error}"
                )));
            }
        }
    }
}

/// The body of the request.
fn wish(to: &str, args: &SwitchArgs) -> Value {
    let SwitchArgs { force, accept_differences, give_up_waiting, dry_run, chain, reason, .. } = args;
    let optional = json!({ "accept_differences": accept_differences, "cut_off_direct": args.cut_off_direct,
        "give_up_waiting": give_up_waiting, "dry_run": dry_run, "chain": chain, "reason": reason });
    [("to".into(), to.into()), ("force".into(), (*force).into())]
        .into_iter()
        .chain(given(&optional))
        .collect()
}

/// What was decided, or why not.
fn accepted(admin: &str, code: u16, body: &str) -> Result<Value, String> {
    let answer: Value = serde_json::from_str(body)
        .map_err(|_| format!("{admin} answered {code}, and not as an admin API does: {}", body.trim()))?;
    if code == 200 {
        return Ok(answer);
    }
    let error = answer["error"].as_str().unwrap_or("refused");
    if answer["code"] == "topics_differ" {
        let differences = preview::differences(&answer["differences"], &answer["differences_total"]);
        return Err(format!(
            "{error}:\n{differences}\nCreate them there as they are here, or add --accept-differences"
        ));
    }
    Err(match answer["remedy"].as_str() {
        Some(remedy) => format!("{error}: {remedy}"),
        None => error.to_owned(),
    })
}

/// The chain that the decision is for, in the status of its virtual cluster. The home chain has the same fields as the virtual cluster.
fn chain_of<'a>(virtual_cluster: &'a Value, decided: &Value) -> Option<&'a Value> {
    let Some(name) = decided["chain"].as_str() else { return Some(virtual_cluster) };
    list(&virtual_cluster["further_chains"]).iter().find(|chain| chain["name"] == name)
}

/// What the status says of the switch; `None`: it is still in progress. The history has a switch when its cluster is active, and
/// that is after no connection uses anything older any more; consumers follow when nothing is drained.
fn outcome(status: &str, name: &str, decided: &Value, begun: Instant) -> Option<Result<String, Error>> {
    let status: Value = serde_json::from_str(status).unwrap_or_default();
    let virtual_cluster = status["virtual_clusters"].as_array()?.iter().find(|v| v["name"] == name)?;
    let chain = chain_of(virtual_cluster, decided)?;
    let of_decision = |s: &&Value| s["generation"].as_u64() >= decided["generation"].as_u64();
    let mut switches = chain["switches"].as_array()?.iter().rev().filter(of_decision);
    let switch = switches.next()?;
    // With one log the new cluster serves only when the spans are stored.
    let opens_logs =
        chain["one_log"].is_object() && chain["active"].is_null() && !chain["switches"][0]["to"].is_null();
    if opens_logs || !chain["draining"].is_null() {
        return None;
    }
    if let Some(revert) =
        switches.next().filter(|next| next["cause"] == "behind" && next["from"] != next["to"])
    {
        return Some(Err(Error::Uncertain(format!("{name}: {}", text(&revert["reason"])))));
    }
    let cluster = |key: &str| switch[key].as_str().unwrap_or("none").to_owned();
    let words =
        format!("{name}: {} → {}, generation {}", cluster("from"), cluster("to"), switch["generation"]);
    if switch["to"] == decided["to"] {
        let drain = drain_words(&switch["drain"]);
        return Some(Ok(format!("{words}, in {} ms{drain}", begun.elapsed().as_millis())));
    }
    let wanted = decided["to"].as_str().unwrap_or("none");
    let why = match switch["cause"].as_str() {
        Some("behind") if chain["replication"] == "none" => {
            "a leader did not report its end offset; switch again, or use --force, which delivers its last records late"
        }
        Some("behind") => {
            let detail = switch["reason"].as_str().and_then(|reason| reason.split_once(": "));
            &format!("it lacked records; {}", detail.map_or("see the log", |(_, detail)| detail))
        }
        _ => "it lost quorum meanwhile",
    };
    Some(Err(Error::Uncertain(format!("{words}, not {wanted}: {why}"))))
}

/// How consumers followed, where they stayed for a while.
fn drain_words(drain: &Value) -> String {
    let Some(ended) = drain["ended"].as_str() else { return String::new() };
    let took = drain["took_ms"].as_f64().unwrap_or(0.0);
    format!("; consumers followed {took:.0} ms after produces ({ended})")
}

/// A name as one part of a path.
pub(crate) fn encoded(name: &str) -> String {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-._~".contains(&b);
    name.bytes().map(|b| if plain(b) { char::from(b).to_string() } else { format!("%{b:02X}") }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(switches: &Value) -> String {
        json!({ "virtual_clusters": [{ "name": "main", "switches": switches }] }).to_string()
    }

    #[test]
    fn the_first_switch_of_the_decision_tells_how_it_ended() {
        let decided = json!({ "generation": 8, "from": "a", "to": "b" });
        let entry = |generation: u64, to: Value| json!({ "generation": generation, "from": "a", "to": to });
        let of = |switches: &Value| outcome(&status(switches), "main", &decided, Instant::now());

        assert_eq!(of(&json!([])), None);
        assert_eq!(of(&json!([entry(7, json!("a"))])), None, "an older one");
        let done = of(&json!([entry(12, json!("a")), entry(9, json!("b")), entry(2, json!("a"))]));
        assert!(matches!(done, Some(Ok(w)) if w.starts_with("main: a → b, generation 9, in ")));
        let behind = json!({ "generation": 9, "from": "a", "to": "a", "cause": "behind" });
        let words = "main: a → a, generation 9, not b: it lacked records; see the log";
        assert_eq!(of(&json!([behind])), Some(Err(Error::Uncertain(words.into()))));
        let drained = json!({ "took_ms": 320.0, "ended": "complete" });
        let mut followed = entry(9, json!("b"));
        followed["drain"] = drained;
        let words = "ms; consumers followed 320 ms after produces (complete)";
        assert!(matches!(of(&json!([followed])), Some(Ok(w)) if w.ends_with(words)));
        let lost = of(&json!([entry(9, Value::Null)]));
        assert_eq!(
            lost,
            Some(Err(Error::Uncertain(
                "main: a → none, generation 9, not b: it lost quorum meanwhile".into()
            )))
        );
    }

    #[test]
    fn a_switch_is_not_over_while_consumers_stay() {
        let decided = json!({ "generation": 8, "from": "a", "to": "b" });
        let switches = json!([{ "generation": 9, "from": "a", "to": "b" }]);
        let draining = json!({ "cluster": "a", "leaving": false });
        let status =
            json!({ "virtual_clusters": [{ "name": "main", "switches": switches, "draining": draining }] });
        assert_eq!(outcome(&status.to_string(), "main", &decided, Instant::now()), None);
    }

    #[test]
    fn a_refusal_is_said_with_its_remedy() {
        let body = r#"{"error":"b has no quorum","code":"no_quorum","remedy":"see its brokers"}"#;
        assert_eq!(accepted("x:1", 409, body), Err("b has no quorum: see its brokers".into()));
        let error = accepted("x:1", 200, "<html>").expect_err("no JSON");
        assert_eq!(error, "x:1 answered 200, and not as an admin API does: <html>");
    }

    #[test]
    fn a_refusal_for_topics_lists_them_and_says_how_to_go_on() {
        let body = json!({
            "error": "b differs in 2 topics that clients use", "code": "topics_differ", "remedy": "accept", "differences_total": 2,
            "differences": [
                { "difference": "missing", "topic": "orders", "in_use": true },
                { "difference": "partitions", "topic": "users", "expected": 6, "found": 3, "in_use": true },
            ],
        });
        let expected = "b differs in 2 topics that clients use:\n  orders: missing\n  users: 3 partitions, expected 6\n\
                        Create them there as they are here, or add --accept-differences";
        assert_eq!(accepted("x:1", 409, &body.to_string()), Err(expected.into()));
    }

    #[test]
    fn a_name_stays_one_part_of_the_path() {
        assert_eq!(encoded("main-1"), "main-1");
        assert_eq!(encoded("a/b c"), "a%2Fb%20c");
    }
}
