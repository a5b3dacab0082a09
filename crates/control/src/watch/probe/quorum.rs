//! Whether a broker reaches the metadata quorum.
//!
//! In KRaft the controller in Metadata proves nothing, because it may be any live broker. There are two better signs:
//! - The offset up to which the broker has read the metadata. Each ApiVersions response has it, and it moves every half
//!   second while there is a quorum. As long as it moves, no other check is needed.
//! - DescribeQuorum, which the broker forwards to the controller. A success proves a quorum. A timeout proves little:
//!   the request also hangs during an election, and for up to half a minute if the former controller is paused.
//!
//! So a broker counts as cut off only if for [`METADATA_QUORUM_GRACE`] its offset has not moved and no DescribeQuorum
//! has succeeded. These requests use their own connection, because a broker answers one request after the other.

use super::fair::{Timed, fair};
use crate::kafka::{Admin, CallError, Connection};
use pointsman_core::{
    config::Address,
    limits::METADATA_QUORUM_GRACE,
    support::error::{CLUSTER_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED},
};
use pointsman_socket::Dialer;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// Time until an unsupported or forbidden request is tried again, because versions and rights may change.
const ASK_AGAIN: Duration = Duration::from_secs(60);

/// DescribeQuorum is sent when the metadata offset has not moved for this long. By default it moves every half second.
const STILL: Duration = Duration::from_millis(1_500);
/// Deadline of one request. Several in a row must fail, so that one long pause of this process does not count.
const DEADLINE: Duration = Duration::from_secs(2);
const IN_A_ROW: u32 = 3;

/// The state of the connection to the metadata quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The broker reaches the quorum, or has not been asked yet.
    Well,
    /// This many requests since then have failed.
    Lost(Instant, u32),
    /// The broker does not support DescribeQuorum: it uses ZooKeeper, or is too old.
    Unsupported,
    /// The credentials do not allow DescribeQuorum.
    NotAllowed,
}

#[derive(Debug)]
struct Known {
    reach: Reach,
    /// The newest metadata offset, and when it last moved.
    offset: Option<(i64, Instant)>,
}

/// The result, which the probes share.
#[derive(Debug, Clone)]
pub(crate) struct QuorumWatch(Arc<Mutex<Known>>);

impl QuorumWatch {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Known { reach: Reach::Well, offset: None })))
    }

    pub(crate) fn reach(&self) -> Reach {
        self.known().reach
    }

    /// How long the broker has been cut off; `None`: it is not, or that is uncertain.
    pub(crate) fn cut_off(&self) -> Option<Duration> {
        match self.reach() {
            Reach::Lost(since, times) if times >= IN_A_ROW => {
                Some(since.elapsed()).filter(|elapsed| *elapsed >= METADATA_QUORUM_GRACE)
            }
            _ => None,
        }
    }

    /// Records a metadata offset.
    pub(crate) fn saw_offset(&self, offset: i64) {
        let mut known = self.known();
        if known.offset.is_some_and(|(before, _)| before == offset) {
            return;
        }
        let moved = known.offset.replace((offset, Instant::now())).is_some();
        if moved && matches!(known.reach, Reach::Lost(..)) {
            known.reach = Reach::Well;
        }
    }

    /// Whether the metadata offset has moved since then.
    fn moved_since(&self, then: Instant) -> bool {
        self.known().offset.is_some_and(|(_, at)| at >= then)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, reach: Reach) {
        self.known().reach = reach;
    }

    fn lost(&self, asked: Instant) {
        if self.moved_since(asked) {
            return;
        }
        let (since, times) = match self.reach() {
            Reach::Lost(since, times) => (since, times),
            _ => (asked, 0),
        };
        self.set(Reach::Lost(since, times.saturating_add(1)));
    }

    /// Checks the quorum until the task ends.
    pub(crate) async fn run(self, broker: Address, interval: Duration, dialer: Dialer) {
        let mut connection = None;
        let mut asked_once = false;
        loop {
            let asked = Instant::now();
            // The first request is always sent, because operators want to know whether it is supported.
            if std::mem::replace(&mut asked_once, true) && self.moved_since(asked - STILL) {
                sleep(interval).await;
                continue;
            }
            let pause = match fair(DEADLINE, ask(&broker, &dialer, &mut connection)).await {
                Timed::Done(answer) => self.take(&answer, asked, interval),
                Timed::Silent => {
                    connection = None;
                    self.lost(asked);
                    interval
                }
                Timed::Starved => {
                    connection = None;
                    interval
                }
            };
            sleep(pause).await;
        }
    }

    fn take(&self, answer: &Result<Option<i32>, CallError>, asked: Instant, interval: Duration) -> Duration {
        match answer {
            Ok(Some(leader)) if *leader >= 0 => self.set(Reach::Well),
            Ok(Some(_)) => self.lost(asked),
            Ok(None) => {
                self.set(Reach::Unsupported);
                return ASK_AGAIN;
            }
            Err(CallError::Code {
                code: TOPIC_AUTHORIZATION_FAILED | CLUSTER_AUTHORIZATION_FAILED, ..
            }) => {
                self.set(Reach::NotAllowed);
                return ASK_AGAIN;
            }
            Err(CallError::Code { .. }) => self.lost(asked),
            // The broker does not answer at all. The other probes notice that.
            Err(_) => {}
        }
        interval
    }
}

async fn ask(
    broker: &Address,
    dialer: &Dialer,
    kept: &mut Option<Connection>,
) -> Result<Option<i32>, CallError> {
    let mut connection = Connection::reopen(kept.take(), dialer, broker, DEADLINE).await?;
    let answer = Admin::Broker(&mut connection).quorum_leader().await;
    if matches!(answer, Ok(_) | Err(CallError::Code { .. })) {
        *kept = Some(connection);
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn questions_without_answer_cut_a_broker_off_after_the_grace() {
        let watch = QuorumWatch::new();
        let first = Instant::now();
        for _ in 0..3 {
            watch.lost(first);
            assert_eq!(watch.cut_off(), None);
        }
        advance(METADATA_QUORUM_GRACE).await;
        assert_eq!(watch.cut_off(), Some(METADATA_QUORUM_GRACE));
        assert_eq!(watch.take(&Ok(Some(1)), first, SECOND), SECOND);
        assert_eq!(watch.cut_off(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn one_long_pause_is_no_verdict() {
        let watch = QuorumWatch::new();
        watch.lost(Instant::now());
        advance(METADATA_QUORUM_GRACE * 10).await;
        assert_eq!(watch.cut_off(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_question_that_hangs_at_a_paused_controller_means_nothing_while_metadata_moves() {
        let watch = QuorumWatch::new();
        for offset in 0..30 {
            let asked = Instant::now();
            advance(SECOND).await;
            watch.saw_offset(offset);
            watch.lost(asked);
            assert_eq!(watch.cut_off(), None);
        }
        for _ in 0..8 {
            let asked = Instant::now();
            advance(SECOND).await;
            watch.saw_offset(29);
            watch.lost(asked);
        }
        assert!(watch.cut_off().is_some(), "now it stands still: {watch:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn where_the_question_cannot_be_asked_nothing_is_concluded() {
        let watch = QuorumWatch::new();
        assert_eq!(watch.take(&Ok(None), Instant::now(), SECOND), ASK_AGAIN);
        assert_eq!(watch.reach(), Reach::Unsupported);
        assert_eq!(
            watch.take(
                &Err(CallError::code(pointsman_wire::ApiKey::DESCRIBE_QUORUM, 31)),
                Instant::now(),
                SECOND
            ),
            ASK_AGAIN
        );
        advance(METADATA_QUORUM_GRACE * 2).await;
        assert_eq!((watch.reach(), watch.cut_off()), (Reach::NotAllowed, None));
    }
}
