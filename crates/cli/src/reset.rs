//! `pointsman reset-offsets`: resets the offsets of a running group, and waits until its members are back.

use crate::{
    args::ResetArgs,
    http::Server,
    status::{list, text},
    switch::encoded,
};
use serde_json::{Value, json};
use std::{
    process::ExitCode,
    thread::sleep,
    time::{Duration, Instant},
};

/// Members notice a reset at their next heartbeat. Those that are silent for longer than a session (45 s) have most likely ended.
const REJOIN: Duration = Duration::from_secs(45);
/// Most libraries commit every 5 s.
const NEXT_COMMIT: Duration = Duration::from_secs(6);
const POLL: Duration = Duration::from_millis(250);
/// The exit code if offsets may have changed.
const UNCERTAIN: u8 = 3;

pub(crate) fn run(args: &ResetArgs) -> ExitCode {
    reset(args).unwrap_or_else(|why| crate::fail(&why))
}

/// An error means that nothing has changed.
fn reset(args: &ResetArgs) -> Result<ExitCode, String> {
    let path = format!(
        "/v1/virtual-clusters/{}/groups/{}/reset",
        encoded(&args.virtual_cluster),
        encoded(&args.group)
    );
    let mut body = json!({ "topics": args.topics, "to": args.to, "dry_run": args.dry_run });
    if let Some(id) = &args.id {
        body["id"] = id.as_str().into();
    }
    let server = Server::new(&args.admin)?;
    // Fails for a wrong address or login. So a later failure means that the reset may have begun.
    server.get_any("/v1/config")?;
    let (status, answer) = match server.post(&path, &body.to_string()) {
        Ok((status, answer)) => {
            (status, serde_json::from_str(&answer).unwrap_or_else(|_| json!({ "error": answer.trim() })))
        }
        Err(why) => (504, json!({ "error": why })),
    };
    if status != 200 {
        let lost =
            (status == 504 && !args.dry_run).then_some("offsets may have changed: check them with --dry-run");
        let why: Vec<&str> =
            [answer["error"].as_str(), answer["remedy"].as_str(), lost].into_iter().flatten().collect();
        let failure = crate::fail(&why.join("; "));
        return Ok(if lost.is_some() || answer["code"] == "incomplete" { UNCERTAIN.into() } else { failure });
    }
    if args.json {
        return Ok(crate::say(&format!("{answer}\n")));
    }
    print!("{}", page(&answer));
    let has_members = answer["members"] != 0;
    if !has_members {
        println!(
            "the group has no members; consumers that choose their own partitions (assign) are not moved"
        );
    }
    match answer["outcome"].as_str() {
        Some("committed") if has_members => follow(&server, &path),
        Some("committed") => {
            if let Err(why) = check_targets(polls(&server, &path)) {
                crate::fail(why);
                return Ok(UNCERTAIN.into());
            }
        }
        _ => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// The progress until the next commit is due. `None`: that request has failed.
fn polls(server: &Server, path: &str) -> impl Iterator<Item = Option<Value>> {
    let begun = Instant::now();
    std::iter::from_fn(move || {
        (begun.elapsed() < NEXT_COMMIT).then(|| {
            sleep(POLL);
            progress(server, path)
        })
    })
}

/// Watches a group without members for a commit of a consumer that does not join it. An answer makes up for the failures before it.
fn check_targets(polls: impl Iterator<Item = Option<Value>>) -> Result<(), &'static str> {
    let mut is_known = true;
    for poll in polls {
        is_known = poll.is_some();
        let Some(now) = poll else { continue };
        if now["overwritten"].as_u64() > Some(0) {
            return Err(
                "a client that is no member has overwritten the targets; stop the consumers that use assign, and reset again",
            );
        }
        if now["rejoined"] != 0 {
            break;
        }
    }
    if is_known {
        Ok(())
    } else {
        Err(
            "the targets are committed, but it is unknown whether a client has overwritten them; check them with --dry-run",
        )
    }
}

fn progress(server: &Server, path: &str) -> Option<Value> {
    serde_json::from_str(&server.get(path).ok()?).ok()
}

fn page(report: &Value) -> String {
    let mut rows =
        vec![["partition", "committed", "target", "read again", "skipped", "lag after"].map(str::to_owned)];
    for moved in list(&report["partitions"]) {
        let [committed, target, end] = ["committed", "target", "end"].map(|field| moved[field].as_i64());
        let between = |from: Option<i64>, to: Option<i64>| Some((to? - from?).max(0));
        let numbers =
            [committed, target, between(target, committed), between(committed, target), between(target, end)];
        let [a, b, c, d, e] = numbers.map(|number| number.map_or("-".into(), |number| number.to_string()));
        rows.push([format!("{}:{}", text(&moved["topic"]), moved["partition"]), a, b, c, d, e]);
    }
    let widths: [usize; 6] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    let line = |row: &[String; 6]| {
        let numbers: Vec<String> =
            row.iter().zip(widths).skip(1).map(|(cell, width)| format!("{cell:>width$}")).collect();
        format!("{:width$}  {}\n", row[0], numbers.join("  "), width = widths[0])
    };
    let outcome = match report["outcome"].as_str() {
        Some("dry_run") => {
            format!("dry run: nothing has changed; members that would rejoin: {}", report["members"])
        }
        Some("repeated") => {
            format!("reset {} was committed earlier; nothing has changed now", text(&report["id"]))
        }
        _ => format!("reset {} is committed", text(&report["id"])),
    };
    let warnings: Vec<String> =
        list(&report["warnings"]).iter().map(|warning| format!("warning: {}\n", text(warning))).collect();
    format!("{}\n{outcome}\n{}", rows.iter().map(line).collect::<String>(), warnings.concat())
}

/// Prints how many members have rejoined, whenever that changes.
fn follow(server: &Server, path: &str) {
    let (begun, mut shown) = (Instant::now(), Value::from(0));
    while begun.elapsed() < REJOIN {
        let Some(progress) = progress(server, path) else { break };
        if progress["rejoined"] != shown {
            shown = progress["rejoined"].clone();
            println!("{shown} of {} members have rejoined", progress["members"]);
        }
        if progress["done"] == true {
            return println!("the group is stable");
        }
        sleep(POLL);
    }
    println!(
        "the group is not known to be complete yet; members continue at the new offsets when they rejoin"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_request_neither_ends_the_watch_nor_counts_as_success() {
        let answer = |overwritten: u64| Some(json!({ "rejoined": 0, "overwritten": overwritten }));
        let check = |polls: [Option<Value>; 2]| check_targets(polls.into_iter());
        assert_eq!(check([None, answer(0)]), Ok(()));
        assert!(check([None, answer(1)]).unwrap_err().contains("no member"));
        assert!(check([answer(0), None]).unwrap_err().contains("unknown"));
    }
}
