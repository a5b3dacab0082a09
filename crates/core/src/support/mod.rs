//! Small tools that every other folder may use. They know nothing of clusters, clients or the configuration.

pub mod broken;
pub(crate) mod counter;
pub mod date;
pub mod error;
#[cfg(test)]
pub(crate) mod search;
pub mod secret;
#[cfg(test)]
pub(crate) mod seeded;
pub(crate) mod sequence;
pub mod table;
pub mod text;
pub mod work;
