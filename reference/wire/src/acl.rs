//! The codes in the messages about ACLs (KIP-140, KIP-290).

use std::fmt;

/// The name of the only resource of type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// The literal name that stands for every resource of a type, and the host that stands for every address.
pub const WILDCARD: &str = "*";

macro_rules! codes {
    ($(#[$doc:meta] $kind:ident { $($variant:ident $code:literal $name:literal,)* })*) => {$(
        #[$doc]
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i8)]
        #[non_exhaustive]
        pub enum $kind {
            /// A code that Kafka 4.3 does not have.
            Unknown = 0,
            /// In a filter, matches all.
            Any = 1,
            $(#[doc = concat!("`", $name, "`.")] $variant = $code,)*
        }

        impl $kind {
            /// All but `Unknown`.
            pub const KNOWN: &[Self] = &[Self::Any, $(Self::$variant,)*];
        }

        impl From<i8> for $kind {
            fn from(code: i8) -> Self {
                match code { 1 => Self::Any, $($code => Self::$variant,)* _ => Self::Unknown }
            }
        }

        impl fmt::Display for $kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { Self::Unknown => "UNKNOWN", Self::Any => "ANY", $(Self::$variant => $name,)* })
            }
        }
    )*};
}

codes! {
    /// What an ACL protects.
    ResourceType {
        Topic 2 "TOPIC",
        Group 3 "GROUP",
        Cluster 4 "CLUSTER",
        TransactionalId 5 "TRANSACTIONAL_ID",
        DelegationToken 6 "DELEGATION_TOKEN",
        User 7 "USER",
    }

    /// How an ACL's name is read. In a filter, `Match` finds every ACL that applies to a resource.
    PatternType {
        Match 2 "MATCH",
        Literal 3 "LITERAL",
        Prefixed 4 "PREFIXED",
    }

    /// What an ACL allows or denies.
    AclOperation {
        All 2 "ALL",
        Read 3 "READ",
        Write 4 "WRITE",
        Create 5 "CREATE",
        Delete 6 "DELETE",
        Alter 7 "ALTER",
        Describe 8 "DESCRIBE",
        ClusterAction 9 "CLUSTER_ACTION",
        DescribeConfigs 10 "DESCRIBE_CONFIGS",
        AlterConfigs 11 "ALTER_CONFIGS",
        IdempotentWrite 12 "IDEMPOTENT_WRITE",
        CreateTokens 13 "CREATE_TOKENS",
        DescribeTokens 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit 15 "TWO_PHASE_COMMIT",
    }

    /// Whether an ACL allows or denies.
    AclPermissionType {
        Deny 2 "DENY",
        Allow 3 "ALLOW",
    }
}

impl ResourceType {
    /// The operations that a resource of this type has.
    pub fn operations(self) -> &'static [AclOperation] {
        use AclOperation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
            DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
            Self::Unknown | Self::Any => &[],
        }
    }
}
