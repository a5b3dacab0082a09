//! A planned switch to the standby and back, and the check `versions`, which does that between two releases of Kafka.

use super::jobs::Writing;
use super::judge::Expected;
use super::stage::{NAMES, REPLICATED, Stage};
use crate::drill::traffic::table::Figure;

const TOPIC: &str = "versions";

pub(super) fn versions(stage: &mut Stage, figures: &mut Vec<Figure>) -> Result<(), String> {
    eprintln!("versions: from Kafka 2.8 and back");
    stage.create_topic(0, TOPIC, 3, &[])?;
    stage.start_pointsman(REPLICATED)?;
    stage.jobs.write(&stage.bootstrap(), TOPIC, Writing::transactions(6))?;
    there_and_back(stage, TOPIC, figures)
}

/// Verifies the copy in each direction. A consumer compares the clusters too, so that the verdict does not rest on `verify` alone.
pub(super) fn there_and_back(stage: &Stage, topic: &str, figures: &mut Vec<Figure>) -> Result<(), String> {
    let bootstrap = stage.bootstrap();
    stage.wait_copied(&[topic])?;
    let mut records = stage.jobs.read(&bootstrap, topic)?;
    records.first().ok_or_else(|| format!("{topic} has no records"))?;
    for target in [1, 0] {
        let (code, output) = stage.verify()?;
        let measured = if code == Some(0) { "0".to_owned() } else { format!("{code:?} ({output})") };
        figures.push(Figure::new(
            (&format!("{topic}: exit code of verify"), "0"),
            NAMES[target],
            &measured,
            code == Some(0),
        ));
        stage.switch(target)?;
        records.extend(stage.jobs.write(&bootstrap, topic, Writing::transactions(3))?);
        stage.wait_copied(&[topic])?;
        let faults = Expected::new(&records, false).faults(&stage.jobs.read(&bootstrap, topic)?);
        figures.push(Figure::none_of(
            &format!("{topic}: records that differ after a switch"),
            NAMES[target],
            &faults,
        ));
    }
    Ok(())
}
