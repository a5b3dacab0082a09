//! What an automatic failover means for applications that have not moved to Pointsman yet.

use std::collections::BTreeSet;

/// Groups that the note names.
const LISTED: usize = 10;

const NOTE: &str = "note: an automatic failover leaves applications that still connect directly on the lost cluster\n  \
    once it is back, their records reach the active cluster late and keep that topic's copy stopped, and you have to move their consumers\n  \
    `pointsman readiness` names them; to avoid this, run `pointsman failover hold --for adopting` after the start\n";

/// `groups`: those with members on the primary.
pub(super) fn note(groups: &Result<BTreeSet<String>, String>) -> String {
    match groups {
        Ok(groups) if groups.is_empty() => NOTE.into(),
        Ok(groups) => {
            // Clients choose these names, and they go to a terminal.
            let mut names =
                Vec::from_iter(groups.iter().take(LISTED).map(|name| name.escape_debug().to_string()));
            names.extend((groups.len() > LISTED).then(|| format!("and {} more", groups.len() - LISTED)));
            format!("{NOTE}  groups with members on the primary now: {}\n", names.join(", "))
        }
        Err(why) => format!("{NOTE}  the groups of the primary cannot be listed: {why}\n"),
    }
}
