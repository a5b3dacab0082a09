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
    /// The numbers of the reports that are damaged, and left out.
    pub damaged: Vec<u64>,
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
    /// They cannot be read, or the text would be too large for an import.
    pub async fn new(state: &State, place: &StateConfig) -> Result<Self, String> {
        let (all, damaged) = Box::pin(read(place)).await?;
        let mut text = state.text().map_err(|error| error.to_string())?;
        if !all.is_empty() {
            let reports = serde_json::to_string(&all).map_err(|error| error.to_string())?;
            // Inside a string no name can look like `BODY`.
            text = text.replacen(
                BODY,
                &format!("\n\"reports\":{},\n{BODY}", json!([reports, digest(&reports)])),
                1,
            );
            if text.len() > MAX_STATE {
                return Err(format!("the state and its failover reports have more than {MAX_STATE} bytes"));
            }
        }
        Ok(Self { text, damaged })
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
