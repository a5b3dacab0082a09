//! The terminal: taken over while the view shows, given back however it ends, and listened to.

use super::keys::Key;
use crossterm::{
    cursor::Show,
    event::{self, KeyEvent, KeyModifiers},
    execute,
    terminal::{EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode},
};
use ratatui::{
    Frame, Terminal,
    backend::{Backend, CrosstermBackend},
};
use std::{
    io::{self, BufWriter, IsTerminal, stdin, stdout},
    iter,
    mem::ManuallyDrop,
    panic,
    sync::{
        Once,
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc::{RecvTimeoutError, channel},
    },
    thread,
    time::Duration,
};
use tokio::sync::{mpsc, watch};

const INTERRUPT: KeyEvent = KeyEvent::new(Key::Char('c'), KeyModifiers::CONTROL);
/// Time between two frames.
const FRAME: Duration = Duration::from_millis(100);

/// What is shown, and what keys do to it.
pub(crate) trait View {
    /// What the screen is drawn from, besides the user's own choices.
    type Model: Clone;
    /// What the user can want of others.
    type Command: Copy;

    /// Draws everything. May note what a key needs to know of the screen.
    fn draw(&mut self, model: &Self::Model, frame: &mut Frame);

    /// Takes a key: changes what is chosen, or says what is to be done. Ctrl-C ends every view, and does not get here.
    fn press(&mut self, key: Key, model: &Self::Model) -> Option<Self::Command>;

    /// Whether this ends the view.
    fn quits(command: Self::Command) -> bool;
}

/// Whether colours are wanted.
pub(crate) fn colour() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Whether standard input and output are a terminal that can show the view.
pub(crate) fn possible() -> bool {
    let dumb = std::env::var_os("TERM").is_none_or(|term| term.is_empty() || term == "dumb");
    stdin().is_terminal() && stdout().is_terminal() && !dumb
}

/// Shows the newest model and sends what the user asks for, until the user quits, `models` or `commands` closes, or the terminal
/// goes away. In the end the terminal is as it was, and `commands` is closed: whoever obeys it need not know why.
///
/// Blocks: it wants a thread of its own, outside of the runtime. A command is dropped while the channel is full.
///
/// # Errors
///
/// The terminal refused, or a thread panicked meanwhile.
#[expect(clippy::needless_pass_by_value, reason = "both channels close when the view ends")]
pub(crate) fn show<V: View>(
    view: V,
    models: watch::Receiver<V::Model>,
    commands: mpsc::Sender<V::Command>,
) -> io::Result<()> {
    let guard = Guard::new()?;
    // Its own end would write to a terminal that may be gone, and panic; the guard does what is needed.
    let mut terminal = ManuallyDrop::new(Terminal::new(CrosstermBackend::new(BufWriter::new(stdout())))?);
    terminal.clear()?;
    let ended = run(&mut terminal, keyboard(), view, &models, &commands);
    drop(guard);
    ended
}

fn run<B: Backend, V: View>(
    terminal: &mut Terminal<B>,
    mut keys: impl Iterator<Item = Option<KeyEvent>>,
    mut view: V,
    models: &watch::Receiver<V::Model>,
    commands: &mpsc::Sender<V::Command>,
) -> io::Result<()> {
    loop {
        // The sender must not wait for the terminal.
        let model = models.borrow().clone();
        terminal
            .draw(|frame| view.draw(&model, frame))
            .map_err(|e| io::Error::other(format!("drawing: {e}")))?;
        let Some(key) = keys.next().filter(|key| *key != Some(INTERRUPT)) else { return Ok(()) };
        let key = key.filter(|key| !key.modifiers.intersects(KeyModifiers::CONTROL | KeyModifiers::ALT));
        if let Some(command) = key.and_then(|key| view.press(key.code, &model)) {
            // Where nobody has room for it, the user presses again.
            let _ = commands.try_send(command);
            if V::quits(command) {
                return Ok(());
            }
        }
        if models.has_changed().is_err() || commands.is_closed() {
            return Ok(());
        }
        if PANICKED.load(SeqCst) {
            return Err(io::Error::other("a thread panicked"));
        }
    }
}

/// Each key, or `None` after the time of a frame. It ends with the terminal.
///
/// The reader has its own thread, because crossterm never returns from a terminal that is gone.
fn keyboard() -> impl Iterator<Item = Option<KeyEvent>> {
    let (sender, keys) = channel();
    thread::spawn(move || -> io::Result<()> {
        while TAKEN.load(SeqCst) {
            if event::poll(FRAME)? && sender.send(event::read()?.as_key_press_event()).is_err() {
                break;
            }
        }
        Ok(())
    });
    iter::from_fn(move || match keys.recv_timeout(FRAME) {
        Ok(key) => Some(key),
        Err(RecvTimeoutError::Timeout) => stdin().is_terminal().then_some(None),
        Err(RecvTimeoutError::Disconnected) => PANICKED.load(SeqCst).then_some(None),
    })
}

/// Whether the terminal is taken over: whoever takes this back gives the terminal back, once.
static TAKEN: AtomicBool = AtomicBool::new(false);
/// A panic has given the terminal back already: its message stands where the view was.
static PANICKED: AtomicBool = AtomicBool::new(false);

/// Raw mode and the alternate screen, until it is dropped or any thread panics.
struct Guard;

impl Guard {
    fn new() -> io::Result<Self> {
        static HOOK: Once = Once::new();
        HOOK.call_once(give_back_on_panic);
        enable_raw_mode()?;
        TAKEN.store(true, SeqCst);
        let guard = Self;
        execute!(stdout(), EnterAlternateScreen)?;
        Ok(guard)
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        give_back();
    }
}

fn give_back_on_panic() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if give_back() {
            PANICKED.store(true, SeqCst);
        }
        previous(info);
    }));
}

/// Whether there was anything to give back.
fn give_back() -> bool {
    let taken = TAKEN.swap(false, SeqCst);
    if taken {
        // A terminal that is gone needs nothing.
        let _ = execute!(stdout(), LeaveAlternateScreen, Show);
        let _ = disable_raw_mode();
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;
    use ratatui::backend::TestBackend;

    /// Every character is a command, and `q` the last one.
    struct Letters;

    impl View for Letters {
        type Model = &'static str;
        type Command = char;

        fn draw(&mut self, model: &&'static str, frame: &mut Frame) {
            frame.render_widget(*model, frame.area());
        }

        fn press(&mut self, key: Key, _: &&'static str) -> Option<char> {
            if let Key::Char(letter) = key { Some(letter) } else { None }
        }

        fn quits(command: char) -> bool {
            command == 'q'
        }
    }

    /// The commands that these keys give, and how many keys were not read.
    fn shown(keys: &[KeyEvent], has_models: bool, has_listener: bool) -> (String, usize) {
        let ((models, seen), (sender, mut commands)) = (watch::channel("shown"), mpsc::channel(4));
        let _models = has_models.then_some(models);
        if !has_listener {
            commands.close();
        }
        let mut terminal = Terminal::new(TestBackend::new(100, 30)).expect("a screen");
        let mut keys = keys.iter().copied().map(Some);
        run(&mut terminal, &mut keys, Letters, &seen, &sender).expect("a good end");
        (iter::from_fn(|| commands.try_recv().ok()).collect(), keys.len())
    }

    #[test]
    fn keys_become_commands_until_the_user_quits() {
        let [m, q, down] = [Key::Char('m'), Key::Char('q'), Key::Down].map(KeyEvent::from);
        let alt = KeyEvent::new(Key::Char('x'), KeyModifiers::ALT);
        assert_eq!(shown(&[down, alt, m, q, m], true, true), ("mq".into(), 1));
        assert_eq!(shown(&[m, INTERRUPT, m], true, true), ("m".into(), 1));
    }

    #[test]
    fn it_ends_with_the_terminal_with_the_models_and_with_the_listener() {
        let unread = |has_models, has_listener| shown(&[Key::Down.into(); 3], has_models, has_listener).1;
        assert_eq!([unread(true, true), unread(false, true), unread(true, false)], [0, 2, 2]);
    }
}
