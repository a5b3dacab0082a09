//! The settings that `pointsman init` recommends. They come from the binary under test, so that a day on sites follows every change of them.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::kafka::Cluster;
use crate::process::run;

/// The values of three keys, each a YAML mapping in one line.
pub(super) struct Recommended {
    /// Of a cluster.
    pub(super) health: String,
    /// Of the virtual cluster.
    pub(super) failover: String,
    pub(super) readiness: String,
}

impl Recommended {
    /// Runs `init` on the clusters of a chain. Its file stays in `dir`.
    pub(super) fn ask(binary: &Path, dir: &Path, chain: &[Cluster]) -> Result<Self, String> {
        let (file, mut init) = (dir.join("init.yaml"), Command::new(binary));
        init.arg("init").args(chain.iter().map(Cluster::bootstrap)).arg("--output").arg(&file);
        run("pointsman init", &mut init)?;
        let text = fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
        let value = |key: &str| {
            let rest = text.lines().find_map(|line| line.trim().strip_prefix(key)?.strip_prefix(": {"));
            let keys = rest.and_then(|rest| rest.rsplit_once('}')).map(|(keys, _comment)| keys);
            keys.map(|keys| format!("{{{keys}}}"))
                .ok_or_else(|| format!("{}: expected a line `{key}: {{ ... }}`", file.display()))
        };
        Ok(Self { health: value("health")?, failover: value("failover")?, readiness: value("readiness")? })
    }
}
