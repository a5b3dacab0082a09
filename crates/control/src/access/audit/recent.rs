//! The newest entries of the audit log, for the admin API. They are in memory, because the log may be a pipe or may have been rotated.

use pointsman_core::limits::{AUDIT_LISTED, AUDIT_TAIL, AUDIT_TEXT};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Changes and refusals, each with its own room: somebody without a login must not push the changes out.
#[derive(Debug, Default)]
pub(crate) struct Recent(Mutex<[VecDeque<Listed>; 2]>);

/// An entry of the audit log. Texts are cut at 2 KiB.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AuditEntry")]
pub(crate) struct Listed {
    /// The time in UTC.
    pub(crate) at: String,
    /// With the scope `fleet`: the instance that has written it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instance: Option<Arc<str>>,
    pub(crate) user: Option<String>,
    pub(crate) from: Option<String>,
    pub(crate) agent: Option<String>,
    /// Of a Kafka client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) client_id: Option<String>,
    pub(crate) request: String,
    pub(crate) status: u64,
    /// It has only asked for the effect of a command.
    pub(crate) dry_run: bool,
    /// Those of `asked`, `before`, `after`, `count` and `suppressed` that it has, one line each.
    pub(crate) details: String,
    pub(crate) error: Option<String>,
}

impl Recent {
    /// Takes in the end of the file that earlier processes have written. Damaged lines are left out.
    pub(super) fn load(&self, path: &Path) -> io::Result<()> {
        let about = path.metadata()?;
        // Reading a pipe would take its content away.
        if !about.is_file() {
            return Ok(());
        }
        let (mut file, mut tail) = (File::open(path)?, Vec::new());
        file.seek(SeekFrom::Start(about.len().saturating_sub(AUDIT_TAIL)))?;
        file.take(AUDIT_TAIL).read_to_end(&mut tail)?;
        let lines = tail.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
        lines.for_each(|line: Value| self.add(&line));
        Ok(())
    }

    pub(super) fn add(&self, line: &Value) {
        let Some(entry) = Listed::of(line) else { return };
        let is_refusal = line["count"].is_number() || line["suppressed"].is_number();
        let entries = &mut self.kinds()[usize::from(is_refusal)];
        entries.truncate(AUDIT_LISTED - 1);
        entries.push_front(entry);
    }

    /// The changes and then the refusals, each with the newest first.
    pub(crate) fn all(&self) -> Vec<Listed> {
        self.kinds().iter().flatten().cloned().collect()
    }

    fn kinds(&self) -> MutexGuard<'_, [VecDeque<Listed>; 2]> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Listed {
    fn of(line: &Value) -> Option<Self> {
        let text = |key: &str| line[key].as_str().map(cut);
        let details = ["asked", "before", "after", "count", "suppressed"].into_iter();
        let details: Vec<String> =
            details.filter_map(|key| Some(format!("{key}: {}", line.get(key)?))).collect();
        Some(Self {
            at: text("at")?,
            instance: None,
            user: text("user"),
            from: text("from"),
            agent: text("agent"),
            client_id: text("client_id"),
            request: text("request")?,
            status: line["status"].as_u64()?,
            dry_run: line["asked"]["dry_run"] == true,
            details: cut(&details.join("\n")),
            error: text("error"),
        })
    }
}

fn cut(text: &str) -> String {
    let end = text.char_indices().find(|(at, _)| *at >= AUDIT_TEXT);
    end.map_or_else(|| text.into(), |(at, _)| format!("{}…", &text[..at]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_testkit::process::run_dir;
    use serde_json::json;
    use std::fs;

    #[test]
    fn a_change_outlasts_a_restart_damaged_lines_and_a_flood_of_refusals() {
        let change =
            json!({ "at": "1", "request": "switch", "status": 200, "asked": "€".repeat(AUDIT_TEXT) });
        let refusal = json!({ "at": "2", "request": "login", "status": 401, "count": 1 });
        let (old, flood) = ("€".repeat(1 << 19), format!("{refusal}\r\n").repeat(2 * AUDIT_LISTED));
        let (recent, path) = (Recent::default(), run_dir().join("recent-audit.log"));
        fs::write(&path, format!("{old}\n[]\n{change}\n{flood}{{\"at\"")).unwrap();

        recent.load(&path).unwrap();

        fs::remove_file(path).unwrap();
        let all = recent.all();
        assert_eq!((all.len(), &*all[0].request), (1 + AUDIT_LISTED, "switch"));
        assert!(all[0].details.ends_with("€…") && all[0].details.len() < AUDIT_TEXT + 8);
    }
}
