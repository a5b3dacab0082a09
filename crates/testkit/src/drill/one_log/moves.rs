//! The moves that applications share: planned ones, and then a failover with the return of the lost cluster.
//!
//! One producer writes during the planned moves. The applications that must be exact are judged when it has ended. A second producer writes
//! during the failover, which may repeat records.

use super::options::Part;
use super::stage::{Application, INPUT, LIMIT, PARTITIONS, RATE, Stage};
use crate::clients::{Driver, Program};
use crate::drill::traffic::table::{self, Figure};
use crate::drill::trial::{EXACT, Trial};
use crate::history::of_events;
use crate::judge::promises::{Event, Mode};
use crate::process::wait_for;

/// Starts the applications of a part.
pub(super) type Start = fn(&Stage, Part, &Program) -> Result<Vec<Box<dyn Application>>, String>;

struct Running {
    part: Part,
    application: Box<dyn Application>,
    /// Why it does not continue. Nothing waits for it then.
    stall: Option<String>,
}

struct Round {
    running: Vec<Running>,
    /// The moves, and the producers that have ended.
    trial: Trial,
    figures: Vec<Figure>,
}

pub(super) fn play(
    stage: &mut Stage,
    parts: &[(Part, Program)],
    start: Start,
) -> Result<Vec<Figure>, String> {
    stage.create_topic(INPUT, PARTITIONS, &[])?;
    let _pointsman = stage.pointsman("one-log-moves.log", true)?;
    let mut round = Round { running: Vec::new(), trial: Trial::new(Mode::OneLog), figures: Vec::new() };
    for (part, program) in parts {
        match start(stage, *part, program) {
            Ok(all) => round.running.extend(all.into_iter().map(|application| Running {
                part: *part,
                application,
                stall: None,
            })),
            Err(why) => round.figures.push(Figure::failure(part.name(), "", &why)),
        }
    }
    round.planned(stage)?;
    round.finish(stage, |part| !part.has_failover());
    if !round.running.is_empty() {
        match round.failover(stage) {
            Ok(()) => round.finish(stage, Part::has_failover),
            Err(why) => round.figures.push(Figure::failure("failover", "", &why)),
        }
    }
    Ok(round.figures)
}

impl Round {
    fn planned(&mut self, stage: &Stage) -> Result<(), String> {
        let producer = stage.producer("planned", INPUT)?;
        self.wait_progress(stage, &producer, "at the start")?;
        for number in 0..stage.options.moves {
            self.switch(stage, number)?;
            self.wait_progress(stage, &producer, &format!("after move {number}"))?;
        }
        self.end_producer(producer);
        Ok(())
    }

    fn failover(&mut self, stage: &mut Stage) -> Result<(), String> {
        let producer = stage.producer("failover", INPUT)?;
        if !stage.options.moves.is_multiple_of(2) {
            self.switch(stage, stage.options.moves)?;
        }
        self.wait_progress(stage, &producer, "before the failover")?;
        self.set_frozen(true);
        stage.wait_written(&producer)?;
        eprintln!("the primary is killed");
        let killed = self.trial.now();
        stage.bench.primary.kill(&[0]);
        self.set_frozen(false);
        self.wait_progress(stage, &producer, "after the failover")?;
        self.trial.note_failover(killed);
        self.wait_newest(stage, &producer);
        eprintln!("the primary returns");
        let restarted = self.trial.now();
        stage.bench.primary.restart(&[0])?;
        stage.bench.primary.wait_ready()?;
        self.wait_progress(stage, &producer, "after the primary's return")?;
        self.trial.note_return(restarted, true);
        self.end_producer(producer);
        Ok(())
    }

    fn switch(&mut self, stage: &Stage, number: usize) -> Result<(), String> {
        let begun = self.trial.now();
        stage.switch(number).map(|()| self.trial.note(Event::Switch, begun))
    }

    fn set_frozen(&mut self, is_frozen: bool) {
        self.running.iter_mut().for_each(|running| running.application.set_frozen(is_frozen));
    }

    /// Waits until the producer has written and each application has handled further records, so that every move meets them at work.
    fn wait_progress(&mut self, stage: &Stage, producer: &Driver, when: &str) -> Result<(), String> {
        let before: Vec<usize> =
            self.running.iter().map(|of| of.application.progress().unwrap_or(0)).collect();
        stage.wait_written(producer).map_err(|why| format!("{when}: {why}"))?;
        for (running, before) in self.running.iter_mut().zip(before).filter(|(of, _)| of.stall.is_none()) {
            let waited = wait_for(stage.options.observe, || match running.application.progress() {
                Ok(count) if count < before + RATE as usize => Err(format!("it stands at {count} records")),
                ended => Ok(ended),
            });
            running.stall = waited.and_then(|ended| ended).err().map(|why| format!("{when}: {why}"));
            if let Some(why) = &running.stall {
                eprintln!("{} {}: {why}", running.part.name(), running.application.name());
            }
        }
        Ok(())
    }

    /// Waits until each application has the newest record. Progress alone could come from what it had fetched before the failover.
    fn wait_newest(&mut self, stage: &Stage, producer: &Driver) {
        let newest = producer.look(|events| of_events(producer.client(), events, &[]).acks.pop());
        let value = newest.map(|ack| ack.value).unwrap_or_default();
        for running in self.running.iter_mut().filter(|of| of.stall.is_none()) {
            let waited = wait_for(stage.options.observe, || {
                running
                    .application
                    .has_consumed(&value)
                    .then_some(())
                    .ok_or_else(|| format!("{value} is missing"))
            });
            running.stall = waited.err().map(|why| format!("while the primary is down: {why}"));
        }
    }

    fn end_producer(&mut self, producer: Driver) {
        let name = producer.client().to_owned();
        self.trial.add_producer(&name, true, &producer.finish(LIMIT));
        self.figures.extend(self.trial.judge(EXACT).figures("producer", &name));
    }

    fn finish(&mut self, stage: &Stage, is_due: fn(Part) -> bool) {
        for Running { part, application, stall } in
            self.running.extract_if(.., |running| is_due(running.part))
        {
            let (name, count) = (application.name(), self.trial.acknowledged());
            let failover = if part.has_failover() { " and a failover" } else { "" };
            let line = format!("{}: continues over {} moves{failover}", part.name(), stage.options.moves);
            let measured = stall.clone().unwrap_or_else(|| format!("yes, with an input of {count} records"));
            self.figures.push(Figure::new((&line, "yes"), name, &measured, stall.is_none()));
            let judged = application.finish(stage, self.trial.clone());
            let judged = judged.unwrap_or_else(|why| vec![Figure::failure(part.name(), name, &why)]);
            eprintln!(
                "{} {name}: {}",
                part.name(),
                table::verdict(&judged).err().as_deref().unwrap_or("done")
            );
            self.figures.extend(judged);
        }
    }
}
