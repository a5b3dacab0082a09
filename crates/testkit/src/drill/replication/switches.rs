//! A planned switch to the standby and back, and the check `versions`, which does that between two releases of Kafka.

use super::jobs::Writing;
use super::records::{add_read, add_written, placed};
use super::stage::{NAMES, REPLICATED, Stage};
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{EXACT, Trial};
use crate::judge::promises::{Event, Mode};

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
    let (bootstrap, mut moves) = (stage.bootstrap(), Trial::new(Mode::Asynchronous));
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
        let begun = moves.now();
        stage.switch(target)?;
        moves.note(Event::Switch, begun);
        records.extend(stage.jobs.write(&bootstrap, topic, Writing::transactions(3))?);
        stage.wait_copied(&[topic])?;
        let mut trial = moves.clone();
        add_written(&mut trial, &records, placed);
        add_read(&mut trial, "the log", &stage.jobs.read(&bootstrap, topic)?, placed);
        figures.extend(trial.judge(EXACT).figures(&format!("{topic}, after a switch"), NAMES[target]));
    }
    Ok(())
}
