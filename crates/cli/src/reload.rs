//! `pointsman reload`: has a running process read its configuration file again.

use crate::{
    args::ReloadArgs,
    error::Error,
    http::Server,
    status::{list, text},
};
use pointsman_core::limits::FLEET_RELOAD_REQUEST;
use serde_json::Value;

/// Reloads, and says what has changed or why nothing has.
pub(crate) fn run(args: &ReloadArgs) -> Result<String, Error> {
    let server = Server::new(&args.admin)?;
    if args.all {
        let (code, body) = server.post_slow("/v1/fleet/reload", "", FLEET_RELOAD_REQUEST)?;
        return Ok(outcome_of_all(code, &body)?);
    }
    let (code, body) = server.post("/v1/config/reload", "")?;
    Ok(outcome(code, &body)?)
}

fn outcome_of_all(code: u16, body: &str) -> Result<String, String> {
    let answer: Value = serde_json::from_str(body).unwrap_or_default();
    let mut page = String::new();
    for (instance, reloaded) in answer["instances"].as_object().into_iter().flatten() {
        let name = if instance.is_empty() { String::new() } else { format!("{instance}: ") };
        let details = Vec::from_iter(list(&reloaded["details"]).iter().map(text));
        let lines = if details.is_empty() { &["nothing has changed"][..] } else { &details };
        page.extend(lines.iter().map(|line| format!("{name}{line}").replace(char::is_control, " ") + "\n"));
    }
    match code {
        200 => Ok(page),
        404 => {
            Err("the release of this instance reloads only itself: reload each instance without --all".into())
        }
        _ => Err(format!("{}\n{page}", answer["error"].as_str().unwrap_or(body.trim()))),
    }
}

fn outcome(code: u16, body: &str) -> Result<String, String> {
    let answer: Value = serde_json::from_str(body).unwrap_or_default();
    let lines =
        |key: &str| list(&answer[key]).iter().map(|line| format!("{}\n", text(line))).collect::<String>();
    if code == 200 {
        let changes = lines("changes");
        return Ok(if changes.is_empty() { "nothing has changed\n".into() } else { changes });
    }
    let fault = |fault: &Value| {
        let place = format!("{}:{}:{}", text(&fault["file"]), fault["line"], fault["column"]);
        format!(
            "{place}: {}: {}; {}\n",
            text(&fault["path"]),
            text(&fault["problem"]),
            text(&fault["remedy"])
        )
    };
    let faults: String = list(&answer["errors"]).iter().map(fault).collect();
    let error = answer["error"].as_str().unwrap_or(body.trim());
    Err(format!("{error}\n{}{faults}", lines("refused")))
}

#[cfg(test)]
mod tests {
    use super::outcome;

    #[test]
    fn every_answer_is_said_in_words() {
        assert_eq!(outcome(200, r#"{"changes":["cluster p: added"]}"#), Ok("cluster p: added\n".into()));
        assert_eq!(outcome(200, r#"{"changes":[]}"#), Ok("nothing has changed\n".into()));
        let refused =
            r#"{"error":"nothing was applied: these changes need a restart","refused":["limits: other"]}"#;
        let expected = "nothing was applied: these changes need a restart\nlimits: other\n";
        assert_eq!(outcome(409, refused), Err(expected.into()));
        let faults = r#"{"error":"nothing was applied","errors":[{"file":"p.yaml","line":8,"column":13,"path":"a.b",
            "problem":"expected a name","remedy":"write one"}]}"#;
        let expected = "nothing was applied\np.yaml:8:13: a.b: expected a name; write one\n";
        assert_eq!(outcome(422, faults), Err(expected.into()));
        assert_eq!(outcome(500, "oops"), Err("oops\n".into()));
    }
}
