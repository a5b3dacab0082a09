//! Limits of the channel between the instances of a fleet, and of serving without etcd.

use std::time::Duration;

/// Bytes of one frame: the largest collected response of 32 MiB, and room for what describes it.
pub const PEER_FRAME: usize = 40 << 20;
/// Handshakes in progress. A further connection ends the oldest one, so idle connections lock nobody out.
pub const PEER_HANDSHAKES: usize = 256;
/// Messages that wait for one peer, and streams that wait to be accepted for one purpose.
pub const PEER_QUEUE: usize = 64;
/// Deadline for opening a stream: TCP, TLS and the purpose.
pub const PEER_OPEN: Duration = Duration::from_secs(3);
/// Deadline for writing one frame.
pub const PEER_WRITE: Duration = Duration::from_secs(10);
/// A control plane that has not run for so long was paused.
pub const FLEET_PAUSE: Duration = Duration::from_secs(1);
/// Age of the last renewal at which an instance turns to its peers: 200 ms after the next one was due. A peer's renewal is at most 500 ms
/// younger, which leaves 500 ms of the permit for its answer.
pub const FAILSAFE_DOUBT: Duration = Duration::from_millis(700);
/// How long an instance that reaches etcd again vouches for those that do not yet: their requests to two silent members take 4 s.
pub const FAILSAFE_GRACE: Duration = Duration::from_secs(5);
/// The default of `state.fleet.failsafe_timeout`.
pub const FAILSAFE_TIMEOUT: Duration = Duration::from_secs(3_600);
