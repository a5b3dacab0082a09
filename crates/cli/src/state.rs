//! `pointsman state`: moves the state between a file and etcd.

use crate::{
    args::{StateAction, StateArgs},
    error::Error,
};
use pointsman_control::{
    reload,
    state::{self, FileStore, StateStore},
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
    let text = stored.text().map_err(|error| error.to_string())?;
    std::io::stdout().write_all(text.as_bytes()).map_err(|error| format!("standard output: {error}"))
}

fn import(config: &Config, runtime: &Runtime, file: &Path, replace: bool) -> Result<(), String> {
    if config.state == StateConfig::None {
        return Err("the configuration has `state: none`; name a place for the state".into());
    }
    let new = FileStore::shared(file).load().map_err(|error| error.to_string())?;
    let new = new.ok_or_else(|| format!("{} does not exist", file.display()))?;
    let store = runtime.block_on(state::open(config)).map_err(|error| error.to_string())?;
    let done = match store.load() {
        Ok(Some(old)) if !replace => {
            Err(format!("there is a state of generation {} already; `--replace` replaces it", old.generation))
        }
        Ok(_) => store.store(&new).map_err(|error| format!("the state cannot be stored: {error}")),
        Err(error) => Err(error.to_string()),
    };
    store.close();
    done.inspect(|()| eprintln!("pointsman: stored the state of generation {}", new.generation))
}
