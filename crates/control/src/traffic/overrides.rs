//! `overrides_file`: the limits and open breakers that commands have set, kept over a restart in the form of those commands.

use crate::text_file;
use pointsman_core::{
    config::traffic::{BreakerRule, Limit},
    traffic::{Rules, Traffic},
};
use serde_json::{Value, json};
use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    time::Duration,
};

/// The most limits and breakers, with the longest names.
const MAX_FILE: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct Overrides {
    /// The file that was read. One that cannot be read is never overwritten.
    loaded: Option<PathBuf>,
    /// The revision of the rules that it holds.
    stored: u64,
}

impl Overrides {
    pub(super) fn is_due(&self, rules: &Rules) -> bool {
        rules.config.overrides_file.is_some() && rules.revision != self.stored
    }

    /// Reads the file if it is new, and writes it if the rules have changed.
    pub(super) fn sync(&mut self, traffic: &Traffic, now_ms: u64) -> Result<(), String> {
        let rules = traffic.rules();
        let Some(path) = rules.config.overrides_file.as_ref().filter(|_| self.is_due(&rules)) else {
            return Ok(());
        };
        if self.loaded.as_ref() != Some(path) {
            load(path, traffic, now_ms)
                .map_err(|why| format!("{}: {why}; fix or delete it", path.display()))?;
            self.loaded = Some(path.clone());
        }
        let rules = traffic.rules();
        let limits =
            rules.limits.iter().filter(|active| active.by_command).map(|active| active.limit.command());
        let breakers = rules.breakers.iter().filter(|breaker| breaker.by_command()).map(|breaker| {
            let until_ms = breaker.remaining(traffic.now()).map(|left| left.as_millis() + u128::from(now_ms));
            json!({ "open": breaker.rule.command(), "until_ms": until_ms })
        });
        let stored = json!({ "limits": limits.collect::<Value>(), "breakers": breakers.collect::<Value>() });
        text_file::replace(path, &format!("{stored:#}\n"))
            .map_err(|error| format!("{}: {error}", path.display()))?;
        self.stored = rules.revision;
        Ok(())
    }
}

/// Applies all of the file, or nothing.
fn load(path: &Path, traffic: &Traffic, now_ms: u64) -> Result<(), String> {
    let text = match text_file::read_up_to(path, MAX_FILE) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        text => text.map_err(|error| error.to_string())?,
    };
    let stored: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let list = |key: &str| stored[key].as_array().ok_or_else(|| format!("expected a list `{key}`"));
    let limits = list("limits")?.iter().map(|limit| Limit::parse(&limit.to_string()));
    let limits = limits.collect::<Result<Vec<_>, _>>()?;
    let mut breakers = Vec::new();
    for breaker in list("breakers")? {
        // Its cluster may have left the configuration.
        let rule =
            BreakerRule::parse(&breaker["open"].to_string(), breaker["open"]["cluster"].as_str().as_slice())?;
        let open_for =
            breaker["until_ms"].as_u64().map(|until| Duration::from_millis(until.saturating_sub(now_ms)));
        breakers.extend((open_for != Some(Duration::ZERO)).then_some(BreakerRule { open_for, ..rule }));
    }
    limits.iter().try_for_each(|limit| traffic.edit_limit(&limit.selector, |own| *own = limit.clone()))?;
    breakers.into_iter().try_for_each(|rule| traffic.open_breaker(rule))
}
