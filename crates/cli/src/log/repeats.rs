//! Repeated events: the first have a line each, the others a count.
//!
//! This holds for every event from level INFO up, wherever it comes from, without a word at its call. Two events are the same if they come
//! from the same place in the code, are about the same virtual cluster and say the same; and one place has only so many lines, so that
//! nobody can fill the log by varying what he does. An event that stays frequent has one line in each
//! [`limits::LOG_INTERVAL`] until it has been quiet for one.

use pointsman_core::limits;
use std::{
    collections::{HashMap, hash_map::DefaultHasher},
    fmt::{self, Write},
    hash::{Hash, Hasher},
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
    info,
    span::{Attributes, Id},
    warn,
};
use tracing_subscriber::{Layer, layer::Context, registry::LookupSpan};

/// The events that were logged or suppressed in the current interval.
#[derive(Clone, Default)]
pub(super) struct Repeats(Arc<Mutex<HashMap<u64, Kind>>>);

#[derive(Default)]
struct Kind {
    lines: u32,
    suppressed: u64,
    /// The first suppressed event.
    example: String,
    grave: bool,
}

/// The virtual cluster of a span, as a hash.
struct Owner(u64);

impl Repeats {
    fn kinds(&self) -> MutexGuard<'_, HashMap<u64, Kind>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether an event may have a line. `place`: where it comes from and whom it is about.
    fn admits(&self, place: u64, text: &str, grave: bool) -> bool {
        let mut kinds = self.kinds();
        let bounds = [(hash((place, text)), limits::LOG_REPEATS), (place, limits::LOG_LINES)];
        for (key, most) in bounds {
            if let Some(kind) = kinds.get_mut(&key).filter(|kind| kind.lines >= most) {
                kind.suppressed += 1;
                if kind.suppressed == 1 {
                    text.clone_into(&mut kind.example);
                    kind.grave = grave;
                }
                return false;
            }
        }
        bounds.iter().for_each(|(key, _)| kinds.entry(*key).or_default().lines += 1);
        true
    }

    /// Ends an interval, and logs how many events were suppressed.
    pub(super) fn report_suppressed(&self) {
        let mut summaries = Vec::new();
        self.kinds().retain(|_, kind| {
            let count = mem::take(&mut kind.suppressed);
            if count > 0 {
                summaries.push((count, kind.grave, mem::take(&mut kind.example)));
            }
            count > 0
        });
        for (count, grave, example) in summaries {
            if grave {
                warn!("{count} more lines like this: {example}");
            } else {
                info!("{count} more lines like this: {example}");
            }
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Repeats {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut of = Text { only: Some("virtual_cluster"), text: String::new() };
        attributes.record(&mut of);
        if let Some(span) = context.span(id).filter(|_| !of.text.is_empty()) {
            span.extensions_mut().insert(Owner(hash(of.text)));
        }
    }

    fn event_enabled(&self, event: &Event<'_>, context: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        // Who asks for more wants to see all of it; and counts are not counted.
        if *metadata.level() > Level::INFO || metadata.target() == module_path!() {
            return true;
        }
        let mut logged = Text { only: None, text: String::new() };
        event.record(&mut logged);
        let spans = context.event_scope(event).into_iter().flatten();
        let owner = spans.filter_map(|span| span.extensions().get::<Owner>().map(|o| o.0)).next();
        let place = hash((metadata.callsite(), owner));
        self.admits(place, &logged.text, *metadata.level() <= Level::WARN)
    }
}

/// What stands in the fields of an event or span, as text.
struct Text {
    /// The field that is looked for, if not all are.
    only: Option<&'static str>,
    text: String,
}

impl Visit for Text {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if self.only.is_some_and(|only| only != field.name()) {
            return;
        }
        let gap = if self.text.is_empty() { "" } else { " " };
        let name = if field.name() == "message" { "" } else { field.name() };
        let is = if name.is_empty() { "" } else { "=" };
        // A String takes everything.
        let _ = write!(self.text, "{gap}{name}{is}{value:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;
    use tracing::{debug, info_span, subscriber::with_default};
    use tracing_subscriber::{fmt::layer, layer::SubscriberExt, registry};

    #[derive(Clone, Default)]
    struct Page(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Page {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("a test").write(bytes)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// The lines of what is logged within.
    fn log(within: impl FnOnce(&Repeats)) -> Vec<String> {
        let (page, repeats) = (Page::default(), Repeats::default());
        let to = page.clone();
        let fmt = layer().with_ansi(false).without_time().with_writer(move || to.clone());
        with_default(registry().with(fmt).with(repeats.clone()), || within(&repeats));
        let bytes = page.0.lock().expect("a test").clone();
        String::from_utf8(bytes).expect("text").lines().map(str::to_owned).collect()
    }

    fn refuse(reason: &str) {
        warn!(reason, "refused");
    }

    #[test]
    fn the_first_have_a_line_each_and_the_others_a_count_once_per_interval() {
        let logged = limits::LOG_REPEATS as usize;
        let lines = log(|repeats| {
            (0..1_000).for_each(|_| refuse("full"));
            refuse("empty");
            repeats.report_suppressed();
            (0..500).for_each(|_| refuse("full"));
            repeats.report_suppressed();
            repeats.report_suppressed();
            refuse("full");
        });
        assert_eq!(lines.len(), logged + 4, "{lines:#?}");
        let count = |number: usize| format!("{number} more lines like this: refused reason=full");
        assert!(lines[logged].ends_with("refused reason=\"empty\""), "{lines:#?}");
        assert!(lines[logged + 1].ends_with(&count(1_000 - logged)), "{lines:#?}");
        assert!(lines[logged + 2].ends_with(&count(500)), "{lines:#?}");
        assert!(lines[logged + 3].ends_with("refused reason=\"full\""), "quiet for an interval: {lines:#?}");
    }

    #[test]
    fn who_varies_what_he_does_cannot_fill_the_log_either_and_is_not_remembered() {
        let lines = log(|repeats| {
            (0..10_000).for_each(|size| refuse(&size.to_string()));
            assert_eq!(repeats.kinds().len(), limits::LOG_LINES as usize + 1);
            repeats.report_suppressed();
            repeats.report_suppressed();
            assert!(repeats.kinds().is_empty());
        });
        assert_eq!(lines.len(), limits::LOG_LINES as usize + 1);
    }

    #[test]
    fn one_virtual_cluster_does_not_hide_what_happens_to_another_and_details_are_never_counted() {
        let lines = log(|_| {
            info_span!("connection", virtual_cluster = %"noisy", peer = 1)
                .in_scope(|| (0..1_000).for_each(|_| refuse("full")));
            info_span!("connection", virtual_cluster = %"quiet", peer = 2).in_scope(|| refuse("full"));
            (0..1_000).for_each(|_| debug!("detail"));
        });
        assert_eq!(lines.iter().filter(|line| line.contains("quiet")).count(), 1);
        assert_eq!(lines.iter().filter(|line| line.contains("detail")).count(), 1_000);
    }
}
