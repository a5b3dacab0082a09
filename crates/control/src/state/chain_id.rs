//! The identity of a chain in events, commands and the stored state.

use std::{
    borrow::Borrow,
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

/// A chain of a virtual cluster. The home chain is called as the virtual cluster, and another one `main/orders`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChainId {
    name: Arc<str>,
    /// How much of it is the name of the virtual cluster. In a configuration names have no slash, in a command they may have one.
    virtual_cluster: usize,
}

impl ChainId {
    /// The home chain of a virtual cluster.
    pub fn home(virtual_cluster: &Arc<str>) -> Self {
        Self { name: virtual_cluster.clone(), virtual_cluster: virtual_cluster.len() }
    }

    /// Another chain, which only some topics have.
    pub fn further(virtual_cluster: &str, name: &str) -> Self {
        Self { name: format!("{virtual_cluster}/{name}").into(), virtual_cluster: virtual_cluster.len() }
    }

    /// The virtual cluster that the chain belongs to.
    pub fn virtual_cluster(&self) -> &str {
        &self.name[..self.virtual_cluster]
    }

    /// The chain's own name; `None`: it is the home chain.
    pub fn own_name(&self) -> Option<&str> {
        self.name[self.virtual_cluster..].strip_prefix('/')
    }

    /// The name in log messages.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl Hash for ChainId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // As its name alone, by which it can be looked up.
        self.name.hash(state);
    }
}

impl fmt::Display for ChainId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}

impl Borrow<str> for ChainId {
    fn borrow(&self) -> &str {
        &self.name
    }
}
