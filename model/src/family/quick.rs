//! The bounds of `check --quick`: several small searches of each model, each with a few of its features.
//!
//! They were chosen to show the catalogue's flaws in few states. After a change, run `highwater flaws --check --quick`.

use super::request::FINE;
use super::{Family, Request, Searches};

/// The search, its granularity, and its bounds. A bound that is not named has its minimum.
type Search = (Searches, &'static str, &'static str);

const fn safety(bounds: &'static str) -> Search {
    (Searches::Safety, FINE, bounds)
}

const fn liveness(bounds: &'static str) -> Search {
    (Searches::Liveness, FINE, bounds)
}

const fn atomic_fetch(bounds: &'static str) -> Search {
    (Searches::Safety, "atomic-fetch", bounds)
}

const SEARCHES: [(&str, &[Search]); 8] = [
    (
        "zab",
        &[
            safety("servers=3 epochs=3 transactions=1 counter=3 restarts=1"),
            safety("servers=3 epochs=2 transactions=2 counter=3 restarts=1 snapshots=1"),
            safety("servers=3 epochs=3 transactions=2 counter=1"),
            (Searches::Liveness, "full-election", "servers=3 epochs=3 counter=3 restarts=1 stabilise=1"),
        ],
    ),
    (
        "zk-election",
        &[safety("candidates=3 offers=3"), liveness("candidates=2 offers=4 storms=1 stabilise=1")],
    ),
    (
        "zk-controller",
        &[
            safety("brokers=2 partitions=1 epochs=2 leader-epochs=2 shrinks=1 messages=1 faults=2"),
            safety("brokers=2 partitions=2 epochs=2 leader-epochs=1 messages=2 faults=1"),
            liveness("brokers=2 partitions=1 epochs=3 leader-epochs=5 messages=1 faults=1 stabilise=1"),
        ],
    ),
    (
        "isr",
        &[
            safety("nodes=2 epochs=3 records=2 messages=2 changes=3 crashes=1 min-isr=2"),
            safety("nodes=2 epochs=3 records=3 messages=1 changes=3 min-isr=1 unfence=1"),
            atomic_fetch(
                "nodes=3 epochs=2 records=1 messages=1 changes=4 crashes=1 min-isr=2 atomic-fetch=1",
            ),
            atomic_fetch("nodes=3 epochs=3 records=1 messages=1 changes=4 min-isr=1 atomic-fetch=1"),
            atomic_fetch("nodes=3 epochs=3 records=2 messages=1 changes=2 min-isr=2 atomic-fetch=1"),
            liveness("nodes=2 epochs=3 records=1 messages=2 changes=7 crashes=1 min-isr=2 stabilise=1"),
        ],
    ),
    (
        "kraft",
        &[
            safety("nodes=3 epochs=1 records=2 messages=2 restarts=1 duplicates=1 faults=1"),
            safety("nodes=3 epochs=3 messages=2 duplicates=1 faults=1"),
            safety("nodes=3 epochs=2 records=1 messages=2 restarts=1 resignations=1 faults=1 wipes=1"),
            safety("nodes=3 epochs=4 messages=1 faults=1"),
            liveness("nodes=3 epochs=4 records=1 messages=2 resignations=1 faults=1 stable-after=1"),
        ],
    ),
    (
        "raft",
        &[
            safety("nodes=3 epochs=2 records=1 messages=2 restarts=1"),
            safety("nodes=3 epochs=4 messages=1"),
            liveness("nodes=3 epochs=4 records=1 messages=1 restarts=1 stabilise=1"),
            liveness("nodes=3 epochs=5 records=1 messages=1 stabilise=1"),
        ],
    ),
    (
        "kraft-voters",
        &[
            safety("nodes=2 voters=2 epochs=3 changes=2"),
            safety("nodes=3 voters=3 epochs=2 changes=2 timers=1"),
            safety("nodes=4 voters=4 epochs=2 changes=1"),
            safety("nodes=3 voters=3 epochs=2 records=1 wipes=1 snapshots=1"),
            safety("nodes=3 voters=1 epochs=2 changes=2 restarts=1 snapshots=1"),
            safety("nodes=4 voters=3 epochs=2 records=1 snapshots=1"),
            safety("nodes=3 voters=3 epochs=3 changes=2 snapshots=1"),
        ],
    ),
    (
        "raft-members",
        &[
            safety("nodes=2 voters=2 epochs=2 changes=1 records=1 timers=1"),
            safety("nodes=3 voters=1 epochs=2 changes=2 restarts=1"),
            safety("nodes=3 voters=3 epochs=2 changes=2"),
            safety("nodes=3 voters=3 epochs=2 changes=1 joint=1"),
            safety("nodes=3 voters=3 epochs=2 restarts=1 timers=1 transfers=1"),
            safety("nodes=4 voters=3 epochs=2 timers=1"),
        ],
    ),
];

/// A request for each of the model's searches, with every bound by name.
pub(super) fn requests<F: Family>() -> impl Iterator<Item = Request> {
    let (_, searches) =
        SEARCHES.iter().find(|(model, _)| *model == F::NAME).expect("every model has quick bounds");
    searches.iter().map(|&(searches, granularity, bounds)| {
        let least = F::bound_table().iter().map(|bound| (bound.name.to_owned(), bound.min.into()));
        let named = bounds.split(' ').map(|bound| {
            let (name, value) = bound.split_once('=').expect("NAME=NUMBER");
            (name.to_owned(), value.parse().expect("NAME=NUMBER"))
        });
        Request {
            bounds: least.chain(named).collect(),
            grain: Some(granularity.to_owned()),
            searches,
            ..Request::default()
        }
    })
}
