//! Limits of a rehearsal. Its steps, its clean-up and the storing of its result add up to less than 2 minutes.

use std::time::Duration;

/// The time for all steps before the clean-up.
pub const REHEARSAL_STEPS: Duration = Duration::from_secs(95);
/// The time for one of them: more than the 30 s after which most clients give up.
pub const REHEARSAL_STEP: Duration = Duration::from_secs(40);
/// The time for stopping the private virtual cluster, and removing its topics and groups.
pub const REHEARSAL_CLEAN_UP: Duration = Duration::from_secs(20);
/// The time for reading or storing a result.
pub const REHEARSAL_STORE: Duration = Duration::from_secs(4);
/// Time between two records that show that a rehearsal still runs.
pub const REHEARSAL_HEARTBEAT: Duration = Duration::from_secs(1);
/// A rehearsal without such a record for so long was killed. One append may take [`COPY_TIMEOUT`](super::COPY_TIMEOUT) in vain.
pub const REHEARSAL_SILENCE: Duration = Duration::from_secs(6);
/// Topics whose settings one rehearsal can take.
pub const REHEARSAL_MODELS: usize = 8;
/// Lines of the private virtual cluster's log in the report of a failure.
pub const REHEARSAL_LOG: usize = 60;
