//! States of partitions, and what a controller must make of each (KIP-455, KIP-704, KIP-966).
//!
//! Each digit in a list is a broker of the played image: 0 to 2 are active, 3 and 4 are fenced, and 5 is in controlled shutdown.
//!
//! | key | meaning |
//! |---|---|
//! | `replicas`, `isr`, `elr`, `adding`, `removing` | the partition's lists. The first member of the ISR leads |
//! | `last` | its last known ELR |
//! | `lost` | the replicas in a directory that their broker no longer has |
//! | `failed`, `unassigned` | those whose directory has the reserved id for a lost one, or an unknown one |
//! | `recovering` | its leader recovery state |
//! | `min`, `unclean` | the topic's `min.insync.replicas` and `unclean.leader.election.enable`. With `cluster` it has none, and the cluster's 3 and `true` apply |
//! | `propose`, `target`, `new-min` | a request: broker 0's new ISR, a reassignment or its cancellation, and another minimum |
//! | `grow` | a request to validate so many more partitions on broker 0 |
//! | `length` | that of the topic's name |
//! | `since` | before Kafka 4.3, a reassignment waits for every replica that stays |

/// A state, and the keys that change.
pub(super) type Transition = (&'static str, &'static str);

/// Broker 0 is fenced or unregistered, or begins its controlled shutdown.
pub(super) const DEPARTURE: &[Transition] = &[
    ("replicas=012 isr=021", "isr=12"),
    ("replicas=021 isr=012", "isr=21"),
    ("replicas=012 isr=201", "isr=21"),
    ("replicas=012 isr=012 min=2", "isr=12"),
    ("replicas=012 isr=012 min=3", "isr=12 elr=0"),
    ("replicas=012 isr=10 elr=2 min=3", "isr=1 elr=02"),
    ("replicas=012 isr=02 elr=1 min=3", "isr=2 elr=01"),
    ("replicas=021 isr=0 elr=12 min=3", "isr=2 elr=01"),
    ("replicas=0351 isr=0 elr=135 min=4", "isr=1 elr=035"),
    ("replicas=01 isr=0", "isr= elr=0 last=0"),
    ("replicas=10 isr=0 recovering=true", "isr= elr=0 last=0"),
    ("replicas=031 isr=0 elr=3 min=2", "isr= elr=03 last=0"),
    ("replicas=031 isr=0 elr=3 min=2 unclean=true", "isr=1 elr= recovering=true"),
    ("replicas=03521 isr=0 unclean=true", "isr=2 recovering=true"),
    ("replicas=012 isr=0 lost=1 unclean=true", "isr=2 recovering=true"),
    ("replicas=012 isr=0 failed=1 unclean=true", "isr=2 recovering=true"),
    ("replicas=012 isr=012 unassigned=1", "isr=12"),
    ("replicas=012 isr=0 elr=1 min=3 new-min=2", "isr= elr=0 last=0"),
    ("replicas=03 isr=0 unclean=true", "isr= elr=0 last=0"),
    ("replicas=012 isr=012 min=cluster", "isr=12 elr=0"),
    ("replicas=01 isr=0 unclean=cluster", "isr=1 recovering=true"),
    ("replicas=01 isr=0 unclean=TRUE", "isr=1 recovering=true"),
    ("replicas=10 isr=1 min=2", ""),
    ("replicas=10 isr=1 elr=0 min=2", ""),
    ("replicas=130 isr=01 adding=13 removing=0", "isr=1"),
    ("replicas=031 isr=10 adding=03 removing=1", "isr=1"),
    ("replicas=10 isr=0 adding=1 removing=0", "isr= elr=0 last=0"),
];

/// Broker 3 is unfenced.
pub(super) const RETURN: &[Transition] = &[
    ("replicas=43 elr=34 last=4 min=2", "isr=3 elr=4 last="),
    ("replicas=43 elr=34 last=4 min=2 new-min=1", "elr= last="),
    ("replicas=34 last=3 min=2 new-min=1", "last="),
    ("replicas=4301 elr=34 last=4 min=4 new-min=cluster", "elr= last="),
    ("replicas=03 elr=3 last=3", "isr=3 elr= last="),
    ("replicas=34 elr=3 last=3 recovering=true", "isr=3 elr= last="),
    ("replicas=34 elr=4 last=3 min=2", ""),
    ("replicas=34 elr=4 last=4 unclean=true", "isr=3 elr= last= recovering=true"),
    ("replicas=03 last=3", "isr=3 last= recovering=true"),
    ("replicas=34 last=4", ""),
    ("replicas=34 last=3 lost=3", ""),
    ("replicas=34 elr=3 last=3 lost=3", ""),
    ("replicas=30 isr=0 elr=3 min=2", ""),
    ("replicas=03 elr=3 last=3 adding=0 removing=3", "isr=3 elr= last="),
];

/// The cluster's minimum is lowered, and then broker 3 is unfenced.
pub(super) const CLUSTER_MINIMUM: &[Transition] = &[
    ("replicas=430 elr=34 last=4 min=cluster", "elr= last="),
    ("replicas=012 isr=0 elr=12 min=cluster", "elr="),
];

/// Broker 3 registers after an unclean shutdown.
pub(super) const UNCLEAN_SHUTDOWN: &[Transition] = &[
    ("replicas=03 isr=0 elr=3 min=2", "elr="),
    ("replicas=034 isr=0 elr=34 min=3", "elr=4"),
    ("replicas=34 elr=34 last=3 min=2", "elr=4"),
    ("replicas=034 elr=34 last=0 min=3", "elr=4"),
    ("replicas=130 elr=3 last=0 min=2", "isr=0 elr= last= recovering=true"),
    ("replicas=03 elr=3 last=3", "elr="),
];

pub(super) const PREFERRED_ELECTION: &[Transition] = &[
    ("replicas=01 isr=01", ""),
    ("replicas=012 isr=21", ""),
    ("replicas=012 isr=210", "isr=012"),
    ("replicas=01 isr=1 unclean=true", ""),
    ("replicas=01 isr=1 elr=0 min=2", ""),
    ("replicas=013 isr=10 elr=3 min=3", "isr=01"),
    ("replicas=03 elr=3 last=3", ""),
    ("replicas=130 isr=01 adding=13 removing=0", "isr=10"),
];

pub(super) const UNCLEAN_ELECTION: &[Transition] = &[
    ("replicas=01 isr=1", ""),
    ("replicas=35 elr=3 last=3", ""),
    ("replicas=3510 elr=3 last=3 min=2", "isr=1 elr= last= recovering=true"),
    ("replicas=013 last=3 lost=0", "isr=1 last= recovering=true"),
    ("replicas=043 elr=3 last=3 adding=04 removing=3", "isr=0 elr= last= recovering=true"),
];

/// A request that changes nothing must be refused, unless it only validates. Brokers 3 and 5 have just repeated their registrations.
pub(super) const REQUESTS: &[Transition] = &[
    ("replicas=03 isr=0 propose=03", ""),
    ("replicas=05 isr=0 propose=05", ""),
    ("replicas=10 isr=0 propose=10", "isr=01"),
    ("replicas=01 isr=0 unassigned=01 propose=01", "isr=01"),
    ("replicas=0123 isr=0 lost=2 failed=3 propose=01", "isr=01"),
    ("replicas=012 isr=012 min=2 propose=01", "isr=01"),
    ("replicas=012 isr=012 min=2 propose=0", "isr=0 elr=12"),
    ("replicas=012 isr=0 elr=12 min=3 propose=01", "isr=01 elr=2"),
    ("replicas=012 isr=0 elr=12 min=2 propose=01", "isr=01 elr="),
    ("replicas=01 isr=0 recovering=true propose=0", "recovering=false"),
    ("replicas=10 isr=0 adding=1 propose=01", "isr=01 adding="),
    ("replicas=120 isr=0 adding=12 removing=0 propose=02", "isr=02"),
    ("replicas=210 isr=01 adding=12 removing=0 propose=012", "replicas=21 isr=21 adding= removing="),
    (
        "replicas=2031 isr=01 adding=2 removing=1 propose=012 since=4.3",
        "replicas=203 isr=02 adding= removing=",
    ),
    ("replicas=03124 isr=02 adding=1 removing=24 propose=012", "isr=012"),
    ("replicas=012 isr=02 removing=2 propose=012", "replicas=01 isr=01 removing="),
    (
        "replicas=0134 isr=0 min=3 adding=1 removing=4 propose=01 since=4.3",
        "replicas=013 isr=01 adding= removing=",
    ),
    (
        "replicas=0132 isr=02 elr=3 min=3 adding=1 removing=2 propose=012 since=4.3",
        "replicas=013 isr=01 adding= removing=",
    ),
    ("replicas=012 isr=012 target=210", "replicas=210"),
    ("replicas=012 isr=012 target=21", "replicas=21 isr=21"),
    ("replicas=021 isr=01 target=01", "replicas=01"),
    ("replicas=01 isr=01 min=2 target=0", "replicas=0 isr=0"),
    ("replicas=10 isr=10 target=32", "replicas=3201 adding=23 removing=01"),
    ("replicas=01 isr=0 unclean=true target=1", "replicas=10 removing=0"),
    ("replicas=01 isr=0 lost=1 target=120", "replicas=120 adding=2"),
    ("replicas=10 isr=0 adding=1 removing=0 target=2", "replicas=201 adding=2 removing=01"),
    ("replicas=130 isr=1 adding=13 removing=0 target=", ""),
    ("replicas=130 isr=1 elr=0 min=2 adding=13 removing=0 target=", ""),
    ("replicas=43 elr=3 last=3 adding=4 removing=3 target=", ""),
    ("replicas=130 isr=10 adding=13 removing=0 target=", "replicas=0 isr=0 adding= removing="),
    // Kafka begins no recovery at an unclean cancellation, so this partition is in one already.
    ("replicas=130 isr=1 adding=13 recovering=true unclean=true target=", "replicas=0 isr=0 adding="),
    ("replicas=10 isr=0 removing=0 target=", "removing="),
    ("replicas=103 isr=0 min=2 adding=1 target=", "replicas=03 adding="),
    ("replicas=1403 isr=01 elr=3 min=3 adding=14 target=", "replicas=03 isr=0 adding="),
    // The most that one request may add. The last directory's name would have 255 bytes.
    ("replicas=0 isr=0 length=249 grow=10000", ""),
];
