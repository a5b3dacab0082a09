//! The settings of a topic as one cluster reports them.

use super::catalog::{self, ANY_TIME, ENDLESS_TOMBSTONES, OUTAGE_TOMBSTONES, TOMBSTONES_MS};
use crate::log::ClusterId;
use std::collections::BTreeMap;
use uuid::Uuid;

/// A topic on one cluster.
#[derive(Debug, Clone)]
pub struct Observed {
    pub(super) cluster: ClusterId,
    /// The first bits of the topic's id; 0: the cluster has no ids.
    pub(super) topic_id: u32,
    /// Its replication factor.
    pub replicas: usize,
    /// Whether it is known to have no record, so that no change can delete one.
    pub is_empty: bool,
    /// Whether copies may be written to it.
    pub takes_copies: bool,
    /// Whether another cluster may still deliver late records to it. A tombstone is all that keeps a late value from bringing its key back.
    pub(super) awaits_late: bool,
    pub(super) values: BTreeMap<String, Value>,
}

/// A setting on one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// The topic has the default of the brokers.
    Default(String),
    /// The topic has a value of its own.
    Override {
        /// That value.
        value: String,
        /// What it would have otherwise; `None`: the cluster does not show that.
        default: Option<String>,
    },
}

impl Observed {
    /// A topic that may have records. Settings that belong to one cluster are left out, and values without a limit get a form that
    /// other clusters accept.
    pub fn new(
        (cluster, topic_id): (ClusterId, Uuid),
        replicas: usize,
        values: impl IntoIterator<Item = (String, Value)>,
    ) -> Self {
        let mut values = BTreeMap::from_iter(values.into_iter().filter(|(name, _)| !catalog::is_local(name)));
        for (name, value) in &mut values {
            let (own, default) = match value {
                Value::Default(default) => (None, Some(default)),
                Value::Override { value, default } => (Some(value), default.as_mut()),
            };
            if name == TOMBSTONES_MS {
                let endless = [own, default].into_iter().flatten().filter(|ms| ms.starts_with('-'));
                endless.for_each(|ms| *ms = ENDLESS_TOMBSTONES.to_string());
            } else if let Some(default) =
                default.filter(|default| catalog::is_cap_of(name, default, ANY_TIME))
            {
                *default = ANY_TIME.into();
            }
        }
        Self {
            cluster,
            topic_id: topic_id.as_fields().0,
            replicas,
            is_empty: false,
            takes_copies: false,
            awaits_late: false,
            values,
        }
    }

    /// A standby may have late records of this topic. One that `is_up` delivers them at once, so for that no setting changes.
    pub fn note_late(&mut self, is_up: bool) {
        self.awaits_late |= !is_up || self.effective(TOMBSTONES_MS) == Some(OUTAGE_TOMBSTONES);
    }

    /// The value that applies.
    pub fn effective(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(Value::effective)
    }
}

impl Value {
    pub(super) fn effective(&self) -> &str {
        let (Self::Default(value) | Self::Override { value, .. }) = self;
        value
    }

    pub(super) fn own(&self) -> Option<&str> {
        matches!(self, Self::Override { .. }).then(|| self.effective())
    }

    pub(super) fn broker_default(&self) -> Option<&str> {
        match self {
            Self::Default(value) => Some(value),
            Self::Override { default, .. } => default.as_deref(),
        }
    }
}
