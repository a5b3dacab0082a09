//! The state machine of a circuit breaker. Sessions add samples and read the state; the control plane advances it.
//!
//! ```text
//!  closed ─ trigger ─▶ slow ─ trigger persists ─▶ hold or refuse ─ after `for` ─▶ half-open ─ no trigger ─▶ closed
//!     ▲                 │                               ▲                            │
//!     └── after `for` ──┘                               └───────── trigger ──────────┘
//! ```
//!
//! A breaker without a limit skips `slow`, and one with mode `slow` goes no further.

use super::{bucket::Bucket, lock};
use crate::{
    Now,
    config::{
        duration_text,
        traffic::{BreakerMode, BreakerRule, Triggers, bytes_text},
    },
    limits,
    support::error::{
        KAFKA_STORAGE_ERROR, NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS_AFTER_APPEND, REQUEST_TIMED_OUT,
        UNKNOWN_SERVER_ERROR,
    },
};
use std::{
    sync::{
        Mutex,
        atomic::{AtomicU8, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// Errors of a broker in distress. Elections, switches and the mistakes of one client cause others.
const BROKER_ERRORS: [i16; 5] = [
    UNKNOWN_SERVER_ERROR,
    REQUEST_TIMED_OUT,
    NOT_ENOUGH_REPLICAS,
    NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    KAFKA_STORAGE_ERROR,
];
/// Fewer responses in a window say nothing about errors or latency.
const MIN_SAMPLES: u64 = 10;
/// A half-open breaker lets traffic pass during the first quarter of each such period, and judges it at the end. A share of the time
/// keeps batches in order, which one request in four would not.
const PROBE_PERIOD_MS: u128 = 1_000;

/// What a breaker does at present.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum State {
    /// Everything passes.
    Closed,
    /// Traffic passes at the breaker's limit.
    Slow,
    /// Nothing passes, and clients wait.
    Hold,
    /// Nothing passes, and applications get an error.
    Refuse,
    /// A part passes, as a trial.
    HalfOpen,
}

/// A circuit breaker in force.
#[derive(Debug)]
pub struct Breaker {
    /// Its configuration.
    pub rule: BreakerRule,
    state: AtomicU8,
    bucket: Option<Bucket>,
    window: Window,
    status: Mutex<Status>,
}

/// How a breaker came to its state.
#[derive(Debug, Clone, Default)]
pub struct Status {
    /// When it entered the state.
    pub since: Now,
    /// Why it is open; empty while it is closed.
    pub reason: String,
    /// How often it has opened.
    pub trips: u64,
    window_since: Now,
    terms: Option<u64>,
    /// Triggers are ignored until then.
    grace_until: Now,
    /// Errors or latency have opened it.
    pub(super) for_distress: bool,
    /// The counts of the window less those that other instances do not know of, modulo 2^64.
    shared: Samples,
}

#[derive(Debug, Default)]
struct Window {
    bytes: AtomicU64,
    throttled: AtomicU64,
    responses: AtomicU64,
    errors: AtomicU64,
    late: AtomicU64,
}

/// The counts of a window.
pub(super) type Samples = [u64; 5];

impl Window {
    fn counts(&self) -> [&AtomicU64; 5] {
        [&self.bytes, &self.throttled, &self.responses, &self.errors, &self.late]
    }
}

impl State {
    /// All states, in the order of their numbers.
    pub const ALL: [Self; 5] = [Self::Closed, Self::Slow, Self::Hold, Self::Refuse, Self::HalfOpen];

    /// The word in the admin API, metrics and log.
    pub fn word(self) -> &'static str {
        ["closed", "slow", "hold", "refuse", "half_open"][self as usize]
    }
}

impl Breaker {
    pub(super) fn new(rule: BreakerRule, now: Now) -> Self {
        let breaker = Self {
            state: AtomicU8::new(State::Closed as u8),
            bucket: rule.limit.map(|rate| Bucket::new(rate, Duration::from_secs(1))),
            window: Window::default(),
            status: Mutex::new(Status { since: now, window_since: now, ..Status::default() }),
            rule,
        };
        if breaker.by_command() {
            let reason = breaker.rule.reason.as_deref().unwrap_or("opened by command").to_owned();
            breaker.enter(breaker.strictest(), reason, &mut lock(&breaker.status), now);
        }
        breaker
    }

    /// The present state.
    pub fn state(&self) -> State {
        State::ALL[usize::from(self.state.load(Relaxed))]
    }

    /// How it came to this state.
    pub fn status(&self) -> Status {
        lock(&self.status).clone()
    }

    /// Whether a command has opened it.
    pub fn by_command(&self) -> bool {
        self.rule.triggers.is_none()
    }

    /// For how long it stays open at least; `None`: it is not open, or it waits for a command.
    pub fn remaining(&self, now: Now) -> Option<Duration> {
        let open_for =
            self.rule.open_for.filter(|_| !matches!(self.state(), State::Closed | State::HalfOpen))?;
        Some((lock(&self.status).since + open_for).saturating_sub(now))
    }

    pub(super) fn has_ended(&self) -> bool {
        self.by_command() && self.state() == State::Closed
    }

    pub(super) fn close(&self, now: Now) {
        self.enter(State::Closed, String::new(), &mut lock(&self.status), now);
    }

    /// Whether traffic has to wait at this moment.
    pub(crate) fn holds(&self, now: Now) -> bool {
        match self.state() {
            State::HalfOpen => now.as_millis() % PROBE_PERIOD_MS >= PROBE_PERIOD_MS / 4,
            state => state == State::Hold,
        }
    }

    /// The bucket that limits traffic in the present state.
    pub(crate) fn bucket(&self) -> Option<&Bucket> {
        self.bucket.as_ref().filter(|_| matches!(self.state(), State::Slow | State::HalfOpen))
    }

    pub(crate) fn note_bytes(&self, bytes: u64, now: Now) {
        self.window.bytes.fetch_add(bytes, Relaxed);
        if let Some(bucket) = self.bucket() {
            bucket.take(bytes, now);
            self.window.throttled.fetch_add(u64::from(!bucket.debt(now).is_zero()), Relaxed);
        }
    }

    /// A broker's response for so many partitions.
    pub(crate) fn note_responses(&self, count: u64, error: i16, latency: Duration) {
        let failed = BROKER_ERRORS.contains(&error);
        let Some(triggers) = self.rule.triggers.as_ref().filter(|_| failed || error == 0) else { return };
        self.window.responses.fetch_add(count, Relaxed);
        if failed {
            self.window.errors.fetch_add(count, Relaxed);
        }
        if triggers.p99.is_some_and(|p99| latency > p99) {
            self.window.late.fetch_add(count, Relaxed);
        }
    }

    /// Returns whether the state has changed. `terms` changes with each switch.
    pub(super) fn step(&self, now: Now, terms: u64) -> bool {
        let mut status = lock(&self.status);
        let state = self.state();
        let is_due = self.rule.open_for.is_some_and(|time| now >= status.since + time);
        let switched = status.terms.replace(terms).is_some_and(|before| before != terms);
        if switched {
            status.grace_until = now + limits::BREAKER_GRACE;
        }
        let next = match (&self.rule.triggers, state) {
            (None, _) => is_due.then_some(State::Closed),
            // The cluster in distress serves no more.
            _ if switched && status.for_distress => Some(State::Closed),
            (_, State::Hold | State::Refuse) => is_due.then_some(State::HalfOpen),
            (Some(triggers), _) => self.judge(triggers, is_due, &mut status, now),
        };
        let Some(next) = next.filter(|next| *next != state) else { return false };
        let reason = if next == State::Closed { String::new() } else { status.reason.clone() };
        self.enter(next, reason, &mut status, now);
        true
    }

    /// The next state, if a window has ended.
    fn judge(&self, triggers: &Triggers, is_due: bool, status: &mut Status, now: Now) -> Option<State> {
        let (state, time) = (self.state(), now.saturating_sub(status.window_since));
        let has_probed = state == State::HalfOpen
            && time.as_millis() >= PROBE_PERIOD_MS
            && self.window.responses.load(Relaxed) >= MIN_SAMPLES;
        if time < triggers.window && !has_probed {
            return None;
        }
        let counts = status.window_since >= status.grace_until;
        let distress = self.distress(triggers).filter(|_| counts);
        let overload = self.overload(triggers, time, is_due).filter(|_| counts);
        self.begin_window(status, now);
        let for_distress = distress.is_some();
        let Some(reason) = distress.or(overload) else {
            return (state == State::HalfOpen || is_due).then_some(State::Closed);
        };
        (status.reason, status.for_distress) = (reason, for_distress);
        Some(if state == State::Closed && self.bucket.is_some() { State::Slow } else { self.strictest() })
    }

    fn distress(&self, triggers: &Triggers) -> Option<String> {
        let Window { responses, errors, late, .. } = &self.window;
        let [responses, errors, late] = [responses, errors, late].map(|count| count.load(Relaxed));
        if responses < MIN_SAMPLES {
            return None;
        }
        if triggers.errors.is_some_and(|permille| errors * 1_000 >= permille * responses) {
            return Some(format!("{errors} of {responses} responses were broker errors"));
        }
        let p99 = duration_text(triggers.p99.filter(|_| late * 100 > responses)?);
        Some(format!("{late} of {responses} acknowledgements took longer than {p99}"))
    }

    fn overload(&self, triggers: &Triggers, time: Duration, is_due: bool) -> Option<String> {
        let trigger = triggers.rate?;
        if self.state() == State::Closed {
            let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1);
            let rate = self.window.bytes.load(Relaxed).saturating_mul(1_000) / millis;
            return (rate > trigger)
                .then(|| format!("{}/s is above {}/s", bytes_text(rate), bytes_text(trigger)));
        }
        // Demand cannot be measured behind a limit. A limit below the trigger may be too low for normal traffic, so it ends in time.
        // After a hold there is always a backlog, so a trial is not judged by its rate.
        let limit = self
            .rule
            .limit
            .filter(|limit| *limit >= trigger || !is_due || self.strictest() != State::Slow)?;
        let is_saturated = self.state() == State::Slow && self.window.throttled.load(Relaxed) > 0;
        is_saturated.then(|| format!("demand stays above {}/s", bytes_text(limit)))
    }

    fn strictest(&self) -> State {
        match self.rule.mode {
            BreakerMode::Slow => State::Slow,
            BreakerMode::Hold => State::Hold,
            BreakerMode::Refuse => State::Refuse,
        }
    }

    fn enter(&self, state: State, reason: String, status: &mut Status, now: Now) {
        status.trips += u64::from(self.state() == State::Closed && state != State::Closed);
        (status.since, status.reason) = (now, reason);
        self.state.store(state as u8, Relaxed);
        self.begin_window(status, now);
    }

    fn begin_window(&self, status: &mut Status, now: Now) {
        status.window_since = now;
        for (count, shared) in self.window.counts().into_iter().zip(&mut status.shared) {
            *shared = shared.wrapping_sub(count.swap(0, Relaxed));
        }
    }

    /// The samples of this instance since the last call.
    pub(super) fn report(&self) -> Samples {
        let mut status = lock(&self.status);
        let counts = self.window.counts().map(|count| count.load(Relaxed));
        let shared = std::mem::replace(&mut status.shared, counts);
        std::array::from_fn(|at| counts[at].wrapping_sub(shared[at]))
    }

    /// Adds the samples of another instance.
    pub(super) fn learn(&self, samples: Samples) {
        let mut status = lock(&self.status);
        for ((count, shared), sample) in self.window.counts().into_iter().zip(&mut status.shared).zip(samples)
        {
            count.fetch_add(sample, Relaxed);
            *shared = shared.wrapping_add(sample);
        }
    }

    /// Enters the state that it has on another instance.
    pub(super) fn follow(&self, state: State, reason: String, for_distress: bool, now: Now) {
        let mut status = lock(&self.status);
        if state != self.state() {
            status.for_distress = for_distress;
            self.enter(state, reason, &mut status, now);
        }
    }
}
