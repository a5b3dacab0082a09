//! Limits of the checks of whether a failover would work.

use std::time::Duration;

/// The time for one cluster. A round asks the active one, and then all standbys together.
pub const READINESS_CLUSTER: Duration = Duration::from_secs(8);
/// The time for a connection with its login.
pub const READINESS_CONNECT: Duration = Duration::from_secs(4);
/// Time to read ACLs, quotas and users, from all clusters at once. With twice [`READINESS_CLUSTER`] it is below [`READINESS_GRACE`].
pub const READINESS_ACCESS: Duration = Duration::from_secs(3);
/// Time between two such reads where no client depends on them. The answers can be large, and brokers log each refusal.
pub const READINESS_UNUSED_ACCESS: Duration = Duration::from_secs(60);
/// After this time a round sends no more requests for settings, for groups, or for transactional ids. Three of them leave 3.5 s of
/// [`READINESS_CLUSTER`].
pub const READINESS_SWEEP: Duration = Duration::from_millis(1_500);
/// A round is stale this long after the next one was due: twice [`READINESS_CLUSTER`], and time to compare.
pub const READINESS_GRACE: Duration = Duration::from_secs(20);
/// Topics whose settings a round reads on one cluster, with 20 requests. 20,000 take two rounds.
pub const READINESS_TOPICS: usize = 10_000;
/// Groups, and transactional ids, whose rights a round tries on one cluster. 5,000 take two rounds.
pub const READINESS_NAMES: usize = 2_500;
/// Bytes of such names that are kept for one cluster: 50,000 of 80 bytes.
pub const READINESS_NAME_BYTES: usize = 4_000_000;
/// Entries of `credentials` that a round tries on one standby.
pub const READINESS_LOGINS: usize = 32;
/// How long the rights on the active cluster count as known. Brokers log each denial.
pub const READINESS_ACTIVE_RIGHTS: Duration = Duration::from_secs(300);
/// Findings of one chain.
pub const READINESS_FINDINGS: usize = 50;
/// Characters of a finding's problem. Clients choose names of up to 32 kB.
pub const READINESS_PROBLEM: usize = 1_000;
/// Subjects of a schema registry that `check --live` compares, with one request each.
pub const COMPARED_SUBJECTS: usize = 1_000;
