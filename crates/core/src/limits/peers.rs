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
/// Pause between two beacons of a member without etcd.
pub const BEACON_INTERVAL: Duration = Duration::from_secs(1);
/// A member without a beacon for so long has crashed. With a silent cluster they are 4 s apart, so two may be missing.
pub const BEACON_SILENCE: Duration = Duration::from_secs(10);
/// How long a start beside a leader waits for further clusters when one has answered. At a takeover clients wait meanwhile.
pub const BEACON_GRACE: Duration = Duration::from_millis(250);
/// Older beacons delay no start. The clocks of instances must differ by less.
pub const BEACON_AGE: Duration = Duration::from_secs(3_600);
/// Beacons that are read on each cluster, with one request each. So many instances can record their stop at the same moment.
pub const BEACONS: i64 = 16;
