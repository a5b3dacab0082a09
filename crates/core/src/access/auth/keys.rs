//! The public keys of an issuer, as they were last read or fetched.
//!
//! ```text
//!  a login with an unknown key ─ want ─▶ wanted ─▶ whoever fetches keys ─ fetched ─▶ the login is looked at again
//! ```

use super::jwt::Keys;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

/// The newest keys, shared by the logins that need them and whoever fetches them.
#[derive(Debug, Default)]
pub struct KeysCell(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    keys: Arc<Keys>,
    /// Attempts to get newer ones that are over.
    attempts: u64,
    /// Somebody fetches them.
    fetched: bool,
    /// Why the last attempt failed, if it did.
    fault: Option<String>,
    wanted: bool,
    fetcher: Option<Waker>,
    logins: Vec<Waker>,
}

impl KeysCell {
    /// Keys that nobody can fetch anew.
    pub fn new(keys: Keys) -> Self {
        Self(Mutex::new(State { keys: Arc::new(keys), ..State::default() }))
    }

    /// None yet: somebody fetches them.
    pub fn of_fetcher() -> Self {
        Self(Mutex::new(State { fetched: true, ..State::default() }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The newest ones.
    pub fn load(&self) -> Arc<Keys> {
        self.state().keys.clone()
    }

    /// How many there are, and why the last attempt to get newer ones failed; `None`: nobody fetches them.
    pub fn fetching(&self) -> Option<(usize, Option<String>)> {
        let state = self.state();
        state.fetched.then(|| (state.keys.len(), state.fault.clone()))
    }

    /// How many attempts to get newer ones are over.
    pub fn attempts(&self) -> u64 {
        self.state().attempts
    }

    /// Asks for newer ones. Returns the number of [`attempts`](Self::attempts) until now; `None`: there will be none.
    pub fn want(&self) -> Option<u64> {
        let mut state = self.state();
        if !state.fetched {
            return None;
        }
        state.wanted = true;
        if let Some(waker) = state.fetcher.take() {
            waker.wake();
        }
        Some(state.attempts)
    }

    /// Wakes a task after the next attempt.
    pub fn wake_on_attempt(&self, waker: &Waker) {
        let mut state = self.state();
        if !state.logins.iter().any(|known| known.will_wake(waker)) {
            state.logins.push(waker.clone());
        }
    }

    /// For whoever fetches them: ready when a login wants newer ones.
    pub fn poll_wanted(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state();
        if state.wanted {
            return Poll::Ready(());
        }
        state.fetcher = Some(cx.waker().clone());
        Poll::Pending
    }

    /// An attempt is over. If it failed, what was known before still counts.
    pub fn fetched(&self, keys: Result<Keys, String>) {
        let mut state = self.state();
        state.fault = match keys {
            Ok(keys) => {
                state.keys = Arc::new(keys);
                None
            }
            Err(why) => Some(why),
        };
        state.attempts += 1;
        state.wanted = false;
        let logins = std::mem::take(&mut state.logins);
        drop(state);
        logins.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        task::Wake,
    };

    #[derive(Default)]
    struct Count(AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn who_wants_newer_keys_is_woken_by_the_next_attempt_whatever_it_brings() {
        assert_eq!(KeysCell::new(Keys::default()).want(), None);
        let cell = KeysCell::of_fetcher();
        let (fetcher, login) = (Arc::new(Count::default()), Arc::new(Count::default()));
        let waker = Waker::from(fetcher.clone());
        assert_eq!(cell.poll_wanted(&Context::from_waker(&waker)), Poll::Pending);
        assert_eq!(cell.want(), Some(0));
        for _ in 0..2 {
            cell.wake_on_attempt(&Waker::from(login.clone()));
        }
        assert_eq!(fetcher.0.load(Ordering::Relaxed), 1);
        assert_eq!(cell.poll_wanted(&Context::from_waker(&waker)), Poll::Ready(()));
        cell.fetched(Err("no answer".into()));
        assert_eq!(cell.fetching(), Some((0, Some("no answer".into()))));
        assert_eq!((cell.attempts(), login.0.load(Ordering::Relaxed)), (1, 1));
        assert_eq!(cell.poll_wanted(&Context::from_waker(&waker)), Poll::Pending);
    }
}
