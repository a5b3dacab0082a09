//! Test tools that need the real thing: launchers of real Apache Kafka and of five real client libraries, the
//! reading of a cluster's logs, a checker of what clients saw against what clusters hold, and the drills
//! and the benchmark made of them.
//!
//! Nothing here may know how a proxy works: drill and benchmark judge any proxy by the same rules. The one exception
//! is the feature `sim`, whose models run Pointsman's own rules.

#[cfg(feature = "bench")]
pub mod bench;
#[cfg(feature = "shipped")]
pub mod browser;
#[cfg(feature = "launch")]
pub mod build;
#[cfg(feature = "drills")]
pub mod clients;
#[cfg(feature = "drills")]
pub mod conformance;
#[cfg(any(feature = "shipped", feature = "launch"))]
mod debian;
#[cfg(feature = "shipped")]
pub mod docs;
#[cfg(feature = "drills")]
pub mod drill;
pub mod etcd;
#[cfg(feature = "mirror")]
pub mod ferry;
#[cfg(feature = "launch")]
pub mod fleet;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub mod help;
#[cfg(feature = "drills")]
pub mod history;
pub mod judge;
#[cfg(feature = "drills")]
pub mod kfake;
#[cfg(feature = "drills")]
pub mod matrix;
#[cfg(feature = "launch")]
pub mod metrics;
#[cfg(feature = "shipped")]
pub mod overlay;
#[cfg(feature = "partitions")]
pub mod partitions;
#[cfg(feature = "launch")]
pub mod pointsman;
#[cfg(feature = "launch")]
mod proxies;
pub mod released;
pub mod rng;
#[cfg(feature = "launch")]
pub mod security;
#[cfg(feature = "sim")]
pub mod sim;
pub mod sites;
pub mod skip;
#[cfg(any(feature = "shipped", feature = "launch"))]
pub mod tools;

pub use pointsman_sandbox::local::{bad_response, cache, kafka, log, process};
