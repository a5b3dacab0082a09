//! One rule, in the words and with the codes of Kafka's protocol.

use super::{ANY, USER};
use std::{fmt, net::IpAddr};

/// Makes an enum whose variants have a code in the protocol and a name in Kafka's tools.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $variant:ident = $code:literal, $word:literal;)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$about])* $variant = $code,)* }

        impl $name {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Its code in the protocol.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Its name, as Kafka's tools write it.
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)* }
            }

            /// The one with that code.
            pub fn coded(code: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.code() == code)
            }

            /// The one with that name, as Kafka's tools print it or as their options have it: `DESCRIBE_CONFIGS` or `DescribeConfigs`.
            pub fn named(word: &str) -> Option<Self> {
                let letters = |text: &str| text.replace('_', "").to_ascii_lowercase();
                Self::ALL.iter().copied().find(|value| letters(value.word()) == letters(word))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.word())
            }
        }
    };
}

words! {
    /// What a rule is about.
    Resource {
        /// A topic.
        Topic = 2, "TOPIC";
        /// A group of consumers.
        Group = 3, "GROUP";
        /// The cluster as a whole, always named `kafka-cluster`.
        Cluster = 4, "CLUSTER";
        /// A transactional id.
        TransactionalId = 5, "TRANSACTIONAL_ID";
        /// A delegation token.
        DelegationToken = 6, "DELEGATION_TOKEN";
        /// A user, whose tokens somebody else may make.
        User = 7, "USER";
    }
}

words! {
    /// How a rule names its resources.
    Pattern {
        /// By the whole name, or `*` for all.
        Literal = 3, "LITERAL";
        /// By the beginning of the name.
        Prefixed = 4, "PREFIXED";
    }
}

words! {
    /// What somebody wants to do.
    Operation {
        /// Everything.
        All = 2, "ALL";
        /// Read records, join groups, commit offsets.
        Read = 3, "READ";
        /// Write records, use a transactional id.
        Write = 4, "WRITE";
        /// Create topics.
        Create = 5, "CREATE";
        /// Delete topics, records, groups.
        Delete = 6, "DELETE";
        /// Change partitions, ACLs and the like.
        Alter = 7, "ALTER";
        /// See that it is there, and what it is like.
        Describe = 8, "DESCRIBE";
        /// What only brokers do.
        ClusterAction = 9, "CLUSTER_ACTION";
        /// See configurations.
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        /// Change configurations.
        AlterConfigs = 11, "ALTER_CONFIGS";
        /// Get a producer id.
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        /// Make delegation tokens for a user.
        CreateTokens = 13, "CREATE_TOKENS";
        /// See a user's delegation tokens.
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        /// Prepare a transaction for a commit in two phases.
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }
}

words! {
    /// What a rule says.
    Permission {
        /// No, whatever others say.
        Deny = 2, "DENY";
        /// Yes, unless another rule denies it.
        Allow = 3, "ALLOW";
    }
}

/// One rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry {
    /// What it is about.
    pub resource: Resource,
    /// How `name` is meant.
    pub pattern: Pattern,
    /// The resource's name, its beginning, or `*`.
    pub name: String,
    /// Whom it concerns, with the type: `User:alice`, or `User:*` for everybody.
    pub principal: String,
    /// The address that clients come from, or `*`.
    pub host: String,
    /// What it allows or denies.
    pub operation: Operation,
    /// Which of the two.
    pub permission: Permission,
}

impl Entry {
    /// Whether it is about every user, wherever he comes from.
    pub(super) fn is_for_everybody(&self) -> bool {
        self.principal.strip_prefix(USER) == Some(ANY) && self.host == ANY
    }

    /// Whether it is about this client.
    pub(super) fn concerns(&self, principal: &str, host: IpAddr) -> bool {
        let everybody = self.principal.strip_prefix(USER) == Some(ANY) && principal.starts_with(USER);
        // Compared as addresses: Kafka writes those of IPv6 in full.
        let here = || self.host.parse::<IpAddr>().is_ok_and(|named| named.to_canonical() == host);
        (self.principal == principal || everybody) && (self.host == ANY || here())
    }
}

impl Resource {
    /// Its number among [`ALL`](Self::ALL).
    pub fn index(self) -> usize {
        Self::ALL.iter().position(|resource| *resource == self).unwrap_or_default()
    }

    /// What can be done with such a resource.
    pub fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
            DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => &[Read, Write, Create, Describe, Delete, Alter, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Describe, Delete, DescribeConfigs, AlterConfigs],
            Self::Cluster => {
                &[Create, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, Alter, Describe]
            }
            Self::TransactionalId => &[Describe, Write, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}
