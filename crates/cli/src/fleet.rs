//! `pointsman fleet`: ends the wait for former instances.

use crate::{
    args::{FleetAction, FleetArgs},
    error::Error,
    http::Server,
    status::{list, text},
};
use serde_json::Value;

pub(crate) fn run(FleetArgs { action: FleetAction::Forget, admin }: &FleetArgs) -> Result<String, Error> {
    let (code, body) = Server::new(admin)?.post("/v1/fleet/forget", "")?;
    let answer: Value = serde_json::from_str(&body).unwrap_or_default();
    if code != 200 {
        return Err(Error::Failed(answer["error"].as_str().unwrap_or(body.trim()).into()));
    }
    let names: Vec<&str> = list(&answer["forgotten"]).iter().map(text).collect();
    Ok(match names.is_empty() {
        true => "this instance waits for nobody\n".into(),
        false => format!("the fleet no longer waits for {}\n", names.join(", ")),
    })
}
