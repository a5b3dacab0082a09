//! The short table of the guide's page Guarantees: the rows of the recommended set-up, in plain words.

use super::{COPIED_WITHIN, Effect, Event, Mode, Promise, SERVED_WITHIN};
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guide/guarantees.md");
const HEAD: &str = "| what happens | `synchronous` loses | `asynchronous` loses | clients wait at most |\n";
const MODES: [Mode; 2] = [Mode::Synchronous, Mode::Asynchronous];

/// Each has the events that follow each other in it.
const LINES: [(&str, &[Event]); 7] = [
    ("you switch to the standby", &[Event::Switch]),
    ("the active cluster dies", &[Event::Failover]),
    ("it hangs", &[Event::Hang, Event::Failover]),
    ("some of its partitions fail", &[Event::PartialOutage]),
    ("the standby fails", &[Event::Standby]),
    ("an instance of Pointsman dies", &[Event::Instance]),
    ("links between sites fail", &[Event::Cut]),
];

#[test]
fn the_guide_has_the_promises_of_the_recommended_set_up() {
    let mut page = fs::read_to_string(PAGE).unwrap();
    let start = page.find(HEAD).expect("the head of the table");
    let end = start + page[start..].find("|\n\n").expect("the end of the table") + 2;

    page.replace_range(start..end, &table());

    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(fs::read_to_string(PAGE).unwrap() == page, "{PAGE} is stale (UPDATE_GOLDEN=1 writes it)");
}

fn table() -> String {
    let lines = LINES.map(|(title, events)| {
        let [synchronous, asynchronous] = MODES.map(|mode| loss(mode, events));
        format!("| {title} | {synchronous} | {asynchronous} | {} |\n", wait(events))
    });
    format!("{HEAD}{}|\n{}", "| --- ".repeat(4), lines.concat())
}

/// Panics at a loss that has no plain words, so that the guide cannot leave it out.
fn loss(mode: Mode, events: &[Event]) -> String {
    let mut words = "nothing".to_owned();
    for effect in events.iter().flat_map(|event| Promise::of(mode, *event).lost) {
        match effect {
            Effect::UncopiedLost => words = format!("the last {} s of writes", COPIED_WITHIN.as_secs()),
            Effect::Other(text) if text.ends_with("it is a failover") => {
                words = loss(mode, &[Event::Failover]);
            }
            // The page lists it among the exceptions.
            Effect::Other(text) if text.starts_with("a transaction is whole or absent") => {}
            // The first needs a fleet without peers, and the second loses no record.
            Effect::OffsetsForgotten | Effect::CopyPauses => {}
            _ => panic!("the guide has no words for the loss {effect:?}"),
        }
    }
    words
}

/// The longer wait of the two modes.
fn wait(events: &[Event]) -> String {
    let waits = MODES.map(|mode| {
        let (mut seconds, mut since, mut groups) = (0, "", "");
        for effect in events.iter().flat_map(|event| Promise::of(mode, *event).paused) {
            match effect {
                Effect::Pause(pause) => seconds += pause,
                Effect::UntilStable => {
                    seconds += SERVED_WITHIN.as_secs();
                    since = " after the last change of a link";
                }
                Effect::Lasts if events == [Event::Instance] => since = " after they reach another one",
                Effect::Session => groups = "; groups also wait for their session timeout",
                Effect::Other("that of the failover") if events.contains(&Event::Failover) => {}
                _ => panic!("the guide has no words for the pause {effect:?}"),
            }
        }
        (seconds, since, groups)
    });
    let (seconds, since, groups) = waits.into_iter().max().expect("two modes");
    format!("{seconds} s{since}{groups}")
}
