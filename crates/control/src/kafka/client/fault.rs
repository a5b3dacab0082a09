//! Why work on a cluster does not go on: a cluster, a partition and a cause.
//!
//! Code decides by these fields. The message is for people, and no code may read it.

use crate::kafka::CallError;
use pointsman_core::{TopicPartition, cluster::Cluster, log::copy::BadBatch, support::error};
use std::{fmt, sync::Arc};

/// The message of [`Cause::Throttled`].
pub(crate) const THROTTLED: &str = "the fetch quota of Pointsman's user is used up";

/// It is boxed, because it travels in results, and a copier has room for one in each partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault(Box<Fields>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Fields {
    /// The name of the cluster, if one is at fault. The message begins with it.
    cluster: Option<Arc<str>>,
    /// Where the maker knows it. It adds nothing to the message.
    partition: Option<TopicPartition>,
    cause: Cause,
    /// It needs an operator. Otherwise it should end by itself.
    is_lasting: bool,
}

/// What has happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A request has passed its deadline.
    NoAnswer,
    NoLeader,
    /// A broker answers a Fetch without any partition only for this reason (KIP-219). It then delays the next request of that connection.
    Throttled,
    /// A broker has answered with an error code. `text`: its own message, which is never empty.
    Code {
        api: &'static str,
        code: i16,
        text: Option<String>,
    },
    /// Any other [`CallError`], with its message.
    Call(String),
    BadBatch(BadBatch),
    /// The cluster cannot do its part. The words continue a sentence that begins with its name.
    Unfit(String),
    /// A condition of Pointsman's own, with its message.
    Own(String),
}

impl Fault {
    fn new(cause: Cause, is_lasting: bool) -> Self {
        Self(Box::new(Fields { cluster: None, partition: None, cause, is_lasting }))
    }

    /// A condition that should end by itself.
    pub(crate) fn transient(why: impl Into<String>) -> Self {
        Self::new(Cause::Own(why.into()), false)
    }

    /// A condition that needs an operator. `why` says what to do.
    pub(crate) fn lasting(why: impl Into<String>) -> Self {
        Self::new(Cause::Own(why.into()), true)
    }

    /// Names the cluster that is at fault.
    pub(crate) fn on(mut self, cluster: &Cluster) -> Self {
        self.0.cluster = Some(cluster.name.clone());
        self
    }

    /// Names the partition.
    pub(crate) fn at(mut self, partition: &TopicPartition) -> Self {
        self.0.partition = Some(partition.clone());
        self
    }

    /// The same fault after the last retry.
    pub(crate) fn into_lasting(mut self) -> Self {
        self.0.is_lasting = true;
        self
    }

    pub(crate) fn cause(&self) -> &Cause {
        &self.0.cause
    }

    /// Whether the cluster with this name is at fault.
    pub(crate) fn is_on(&self, cluster: &str) -> bool {
        self.0.cluster.as_deref() == Some(cluster)
    }

    /// Whether it needs an operator.
    pub(crate) fn is_lasting(&self) -> bool {
        self.0.is_lasting
    }

    /// Whether a retry can help.
    pub(crate) fn is_transient(&self) -> bool {
        !self.0.is_lasting
    }

    /// Whether it is the last one again, and so needs no log line. The partitions do not count, because not every maker knows one.
    pub(crate) fn repeats(&self, last: Option<&Self>) -> bool {
        last.is_some_and(|Self(last)| {
            last.cluster == self.0.cluster
                && last.cause == self.0.cause
                && last.is_lasting == self.0.is_lasting
        })
    }

    /// The message, for `map_err`.
    pub(crate) fn words(self) -> String {
        self.to_string()
    }
}

impl From<Cause> for Fault {
    fn from(cause: Cause) -> Self {
        let is_lasting = match &cause {
            Cause::Code { api, code, .. } => remedy(api, *code).is_some(),
            Cause::BadBatch(_) | Cause::Unfit(_) => true,
            Cause::NoAnswer | Cause::NoLeader | Cause::Throttled | Cause::Call(_) | Cause::Own(_) => false,
        };
        Self::new(cause, is_lasting)
    }
}

impl From<BadBatch> for Fault {
    fn from(error: BadBatch) -> Self {
        Cause::BadBatch(error).into()
    }
}

impl From<&CallError> for Cause {
    fn from(error: &CallError) -> Self {
        match error {
            CallError::Code { code, api, text } => {
                Self::Code { api, code: *code, text: text.clone().filter(|text| !text.is_empty()) }
            }
            _ => Self::Call(error.to_string()),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.0.cluster, self.cause()) {
            (None, cause) => write!(f, "{cause}"),
            (Some(cluster), cause @ (Cause::Code { .. } | Cause::Unfit(_))) => write!(f, "{cluster} {cause}"),
            (Some(cluster), cause) => write!(f, "{cluster}: {cause}"),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer => f.write_str("a broker does not answer"),
            Self::NoLeader => f.write_str("the partition has no leader"),
            Self::Throttled => f.write_str(THROTTLED),
            Self::Code { api, code, text } => {
                write!(f, "answers {api} with error code {code}")?;
                if let Some(text) = text {
                    write!(f, " ({text})")?;
                }
                remedy(api, *code).map_or(Ok(()), |remedy| write!(f, ": {remedy}"))
            }
            Self::BadBatch(error) => write!(f, "{error}"),
            Self::Call(words) | Self::Unfit(words) | Self::Own(words) => f.write_str(words),
        }
    }
}

/// What an operator has to do about an error code; `None`: a retry can help.
fn remedy(api: &str, code: i16) -> Option<&'static str> {
    const ACCEPT: &str = "make that cluster accept the topic and its settings";
    Some(match code {
        error::MESSAGE_TOO_LARGE | error::RECORD_LIST_TOO_LARGE => {
            "raise the topic's max.message.bytes and segment.bytes"
        }
        error::OFFSET_METADATA_TOO_LARGE => "raise offset.metadata.max.bytes there",
        error::INVALID_COMMIT_OFFSET_SIZE => "raise max.message.bytes of __consumer_offsets there",
        error::TOPIC_AUTHORIZATION_FAILED
        | error::GROUP_AUTHORIZATION_FAILED
        | error::CLUSTER_AUTHORIZATION_FAILED => "give Pointsman's user that right there",
        error::INVALID_TIMESTAMP => "let the topic accept the records' timestamps",
        error::INVALID_TOPIC_EXCEPTION | error::INVALID_CONFIG | error::POLICY_VIOLATION => ACCEPT,
        // Some vendors refuse a setting with it.
        error::INVALID_REQUEST
            if matches!(api, "CreateTopics" | "AlterConfigs" | "IncrementalAlterConfigs") =>
        {
            ACCEPT
        }
        error::INVALID_TRANSACTION_TIMEOUT => "raise transaction.max.timeout.ms there",
        error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => {
            "give Pointsman's user Write on the transactional id there"
        }
        error::INVALID_RECORD => "a record is invalid there, for example because it has no key",
        _ => return None,
    })
}
