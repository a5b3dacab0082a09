//! `pointsman failover`: holds or resumes the automatic moves of chains, and shows the reports of past ones.

mod reports;

use crate::{
    args::{FailoverAction, FailoverArgs},
    error::Error,
    http::Server,
    replication::accepted,
    say,
    status::{list, text},
    switch::encoded,
};
use serde_json::{Value, json};
use std::process::ExitCode;

pub(crate) fn run(args: &FailoverArgs) -> Result<ExitCode, Error> {
    let server = Server::new(&args.admin)?;
    let name = server.virtual_cluster(args.virtual_cluster.as_deref())?;
    let (verb, mut body, done) = match &args.action {
        FailoverAction::Hold { purpose, reason } => (
            "hold",
            json!({ "purpose": purpose, "reason": reason }),
            "automatic failover and failback are held",
        ),
        FailoverAction::Resume => ("resume", json!({}), "the hold has ended"),
        FailoverAction::Reports { action } => {
            return reports::run(&server, (&name, args.chain.as_deref()), action.as_ref());
        }
    };
    let path = format!("/v1/virtual-clusters/{}/{verb}", encoded(&name));
    let chains = match &args.chain {
        Some(chain) => vec![json!(chain)],
        None => all_chains(&server, &name)?,
    };
    for chain in chains {
        body["chain"] = chain;
        let decided = accepted(server.post(&path, &body.to_string())?)?;
        let label = decided["chain"].as_str().map_or(name.clone(), |chain| format!("{name}/{chain}"));
        say(&format!("{label}: {done}\n"))?;
    }
    say(next_step(&args.action))
}

/// The home chain needs no name.
fn all_chains(server: &Server, name: &str) -> Result<Vec<Value>, Error> {
    let status: Value = serde_json::from_str(&server.get("/v1/status")?).unwrap_or_default();
    let own = list(&status["virtual_clusters"]).iter().filter(|of| text(&of["name"]) == name);
    let further = own.flat_map(|of| list(&of["further_chains"])).map(|chain| chain["name"].clone());
    Ok(std::iter::once(Value::Null).chain(further).collect())
}

fn next_step(action: &FailoverAction) -> &'static str {
    match action {
        FailoverAction::Hold { purpose, .. } if purpose == "adopting" => {
            "Next: move the applications. When `pointsman clients` lists no direct ones, run `pointsman failover resume`.\n"
        }
        FailoverAction::Hold { purpose, .. } if purpose == "leaving" => {
            "Next: run `pointsman leave --dry-run`.\n"
        }
        FailoverAction::Hold { .. } => "Next: when you are done, run `pointsman failover resume`.\n",
        FailoverAction::Resume | FailoverAction::Reports { .. } => {
            "Next: run `pointsman readiness --wait 1m`.\n"
        }
    }
}
