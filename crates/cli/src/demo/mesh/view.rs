//! The live view of the mesh demo: each topic with its route, cluster and counts. Keys kill and restart clusters.

use super::stage::{CLUSTERS, ROUTES, Stage, TOPICS, UNROUTED};
use crate::screen::{
    keys::Key,
    line::Pieces,
    terminal::{self, View},
    theme::Theme,
    words::number,
};
use ratatui::Frame;
use std::{cell::Cell, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};

const REFRESH: Duration = Duration::from_millis(100);

struct Screen;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Command {
    /// Kill this cluster, or start it again.
    Toggle(usize),
    Quit,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Up,
    Killed,
    Starting,
}

impl View for Screen {
    type Model = Vec<Pieces>;
    type Command = Command;

    fn draw(&mut self, lines: &Vec<Pieces>, frame: &mut Frame) {
        for (line, row) in lines.iter().zip(frame.area().rows()) {
            line.clone().put(row, frame.buffer_mut());
        }
    }

    fn press(&mut self, key: Key, _: &Vec<Pieces>) -> Option<Command> {
        match key {
            Key::Char('q') | Key::Esc => Some(Command::Quit),
            Key::Char(digit) => "1234".find(digit).map(Command::Toggle),
            _ => None,
        }
    }

    fn quits(command: Command) -> bool {
        command == Command::Quit
    }
}

/// Shows the stage until the user quits.
pub(super) async fn show(stage: &Stage) -> Result<(), String> {
    let (models, seen) = watch::channel(Vec::new());
    let (commands, asked) = mpsc::channel(CLUSTERS.len());
    let screen = tokio::task::spawn_blocking(move || terminal::show(Screen, seen, commands));
    let states = CLUSTERS.map(|_| Cell::new(State::Up));
    let refresh = async {
        while models.send(lines(stage, &states, Theme { colour: terminal::colour() })).is_ok() {
            sleep(REFRESH).await;
        }
    };
    let obeyed = tokio::select! {
        obeyed = obey(stage, &states, asked) => obeyed,
        () = refresh => Ok(()),
    };
    screen.await.map_err(|e| e.to_string())?.map_err(|e| format!("the terminal: {e}"))?;
    obeyed
}

async fn obey(
    stage: &Stage,
    states: &[Cell<State>],
    mut asked: mpsc::Receiver<Command>,
) -> Result<(), String> {
    while let Some(Command::Toggle(cluster)) = asked.recv().await {
        if states[cluster].get() == State::Up {
            states[cluster].set(State::Killed);
            stage.kill(cluster).await?;
        } else {
            states[cluster].set(State::Starting);
            stage.restart(cluster).await?;
            states[cluster].set(State::Up);
        }
    }
    Ok(())
}

fn lines(stage: &Stage, states: &[Cell<State>], theme: Theme) -> Vec<Pieces> {
    let counts =
        |[acked, unread, twice, errors]: [String; 4]| format!("{acked:>12}{unread:>9}{twice:>12}{errors:>8}");
    let head = counts(["acknowledged", "unread", "read twice", "errors"].map(Into::into));
    let mut lines = vec![
        Pieces::new(" Pointsman", theme.strong())
            .and(format!("  three clusters behind {}", stage.address), theme.plain()),
        Pieces::default(),
        Pieces::new(format!(" {:15}{:8}{:12}{head}", "topic", "route", "cluster"), theme.quiet()),
    ];
    for ((topic, chain), traffic) in TOPICS.into_iter().zip(&stage.traffic) {
        let (cluster, style) = stage
            .active(chain)
            .map_or(("none".into(), theme.bad()), |(name, _)| (name, theme.cluster(chain)));
        let tally = traffic.tally.borrow();
        let counts = counts([tally.acknowledged, tally.unread(), tally.duplicates, tally.errors].map(number));
        let route = Pieces::new(format!(" {topic:15}{:5}→  ", ROUTES[chain]), theme.plain());
        lines.push(route.and(format!("{cluster:12}"), style).and(counts, theme.plain()));
    }
    lines.push(Pieces::new(
        format!(" {UNROUTED:15}no route: it exists on c3, and clients do not see it"),
        theme.quiet(),
    ));
    lines.push(Pieces::default());
    for ((key, name), state) in (1..).zip(CLUSTERS).zip(states) {
        let (word, style) = match state.get() {
            State::Up => ("● up", theme.good()),
            State::Killed => ("✗ killed", theme.bad()),
            State::Starting => ("↻ starting", theme.warning()),
        };
        lines.push(
            Pieces::new(format!(" {key}"), theme.key())
                .and(format!("  {name:12}"), theme.bold())
                .and(word, style),
        );
    }
    let hints = [
        "",
        " Keys 1 to 4 kill a cluster or start it again; q quits.",
        " Try 2: its topics fail over to c2-standby, and the others go on.",
        " c1 has no standby and coordinates these groups: without it they cannot commit.",
        &format!(" Any Kafka client can join: kcat -b {} -L", stage.address),
    ];
    lines.extend(hints.map(|hint| Pieces::new(hint, theme.quiet())));
    lines
}
