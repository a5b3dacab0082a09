//! `pointsman state`: moves the state and its failover reports between a file and etcd.

use crate::{
    args::{StateAction, StateArgs},
    error::Error,
};
use pointsman_control::{
    reload,
    state::{self, Export, ExportedReports, FileStore, StateStore},
};
use pointsman_core::config::{Config, StateConfig};
use std::{io::Write, path::Path};
use tokio::runtime::Runtime;

/// Carries it out, and says what became of it.
pub(crate) fn run(args: &StateArgs) -> Result<(), Error> {
    let config = reload::check(args.config.path()?).map_err(|faults| faults.to_string())?;
    let runtime = Runtime::new().map_err(|error| error.to_string())?;
    match &args.action {
        StateAction::Export => Ok(export(&config, &runtime)?),
        StateAction::Import { file } => Ok(import(&config, &runtime, file, args.replace)?),
    }
}

fn export(config: &Config, runtime: &Runtime) -> Result<(), String> {
    let _in_runtime = runtime.enter();
    let stored = state::reader(config).and_then(|store| store.load()).map_err(|error| error.to_string())?;
    let stored = stored.ok_or("there is no state yet: Pointsman stores one when it runs")?;
    let Export { text, warnings } = runtime.block_on(Export::new(&stored, &config.state))?;
    for warning in warnings {
        eprintln!("pointsman: warning: {warning}");
    }
    std::io::stdout().write_all(text.as_bytes()).map_err(|error| format!("standard output: {error}"))
}

fn import(config: &Config, runtime: &Runtime, file: &Path, replace: bool) -> Result<(), String> {
    if config.state == StateConfig::None {
        return Err("the configuration has `state: none`; name a place for the state".into());
    }
    let new = FileStore::shared(file).load().map_err(|error| error.to_string())?;
    let new = new.ok_or_else(|| format!("{} does not exist", file.display()))?;
    let reports = runtime.block_on(ExportedReports::read(file))?;
    let store = runtime.block_on(state::open(config)).map_err(|error| error.to_string())?;
    let done = match store.load() {
        Ok(Some(old)) if !replace => {
            Err(format!("there is a state of generation {} already; `--replace` replaces it", old.generation))
        }
        // The state comes last, so that a failed import can be repeated as it is.
        Ok(_) => runtime.block_on(reports.store(&config.state)).and_then(|count| {
            store.store(&new).map(|()| count).map_err(|error| format!("the state cannot be stored: {error}"))
        }),
        Err(error) => Err(error.to_string()),
    };
    store.close();
    let reports = match done? {
        0 => String::new(),
        1 => ", and 1 failover report".into(),
        count => format!(", and {count} failover reports"),
    };
    eprintln!("pointsman: stored the state of generation {}{reports}", new.generation);
    Ok(())
}
