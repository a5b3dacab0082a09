//! The reports of failovers in the text of `pointsman state export`.
//!
//! They stand beside the state with a checksum of their own, so an older release imports the same text without them.

use super::{
    Reports,
    facts::{All, Change},
};
use crate::state::{State, checksum::digest, text::BODY};
use pointsman_core::{config::StateConfig, limits::MAX_STATE};
use serde::Deserialize;
use serde_json::json;
use std::{fs, path::Path};

/// A state with its reports.
#[derive(Debug)]
pub struct Export {
    /// It is a valid state file.
    pub text: String,
    /// Which reports are left out, and why.
    pub warnings: Vec<String>,
}

/// The reports that belong to a state file.
#[derive(Debug)]
pub struct ExportedReports(All);

#[derive(Deserialize)]
struct Envelope {
    /// Their JSON, and its checksum.
    reports: Option<(String, String)>,
}

impl Export {
    /// Adds the reports that are stored at `place` to its state.
    ///
    /// # Errors
    /// The state has no text. No fault of a report keeps it from being exported.
    pub async fn new(state: &State, place: &StateConfig) -> Result<Self, String> {
        let mut text = state.text().map_err(|error| error.to_string())?;
        let without = |text, why: &str| Self {
            text,
            warnings: vec![format!("the failover reports are left out: {why}")],
        };
        let (all, damaged) = match Box::pin(read(place)).await {
            Ok(read) => read,
            Err(why) => return Ok(without(text, &why)),
        };
        if !all.is_empty() {
            let reports = serde_json::to_string(&all).map_err(|error| error.to_string())?;
            // Inside a string no name can look like `BODY`.
            let whole = text.replacen(
                BODY,
                &format!("\n\"reports\":{},\n{BODY}", json!([reports, digest(&reports)])),
                1,
            );
            if whole.len() > MAX_STATE {
                return Ok(without(text, &format!("with them the state has more than {MAX_STATE} bytes")));
            }
            text = whole;
        }
        let warnings =
            damaged.iter().map(|id| format!("failover report {id} is damaged, and is left out")).collect();
        Ok(Self { text, warnings })
    }
}

impl ExportedReports {
    /// Those in an exported file, or else those beside the state file of a process. The caller has checked its state.
    ///
    /// # Errors
    /// They cannot be read, or are damaged.
    pub async fn read(file: &Path) -> Result<Self, String> {
        let bytes = fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
        let damaged = |why: String| format!("the failover reports in {} are damaged: {why}", file.display());
        // Amendments can follow it.
        let first = serde_json::Deserializer::from_slice(&bytes).into_iter::<Envelope>().next();
        let envelope = first.transpose().map_err(|error| damaged(error.to_string()))?;
        match envelope.and_then(|envelope| envelope.reports) {
            Some((text, checksum)) if checksum == digest(&text) => {
                serde_json::from_str(&text).map(Self).map_err(|error| damaged(error.to_string()))
            }
            Some(_) => Err(damaged("their checksum does not match".into())),
            None => Ok(Self(Box::pin(read(&StateConfig::File(file.into()))).await?.0)),
        }
    }

    /// Stores them at `place`, and returns their number. Reports of other failovers stay there, and keep their numbers.
    ///
    /// # Errors
    /// They cannot be stored.
    pub async fn store(self, place: &StateConfig) -> Result<usize, String> {
        let changes = Vec::from_iter(self.0.into_iter().map(|(id, facts)| Change::Imported(id, facts)));
        let count = changes.len();
        if count > 0 {
            let stored = Box::pin(Reports::new(place).add(changes)).await;
            stored.map_err(|why| format!("the failover reports cannot be stored: {why}"))?;
        }
        Ok(count)
    }
}

/// The reports, and the numbers of damaged ones.
async fn read(place: &StateConfig) -> Result<(All, Vec<u64>), String> {
    let reports = Reports::new(place);
    reports.refresh().await.map_err(|why| format!("the failover reports cannot be read: {why}"))?;
    let store = reports.store.lock().await;
    let damaged = store.versions.keys().filter(|id| !store.stored.contains_key(*id)).copied().collect();
    Ok((store.stored.clone(), damaged))
}
