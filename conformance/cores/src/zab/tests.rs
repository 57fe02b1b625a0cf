use highwater_model::check::{Options, Outcome, search};
use stateright::{Checker, Model};

use super::*;
use crate::testing;

/// Small bounds that cover everything except faults.
const SMALL: Bounds = Bounds { restarts: 0, ..Bounds::DEFAULT };

/// Two servers, with every kind of event.
const TWO: Bounds = Bounds { servers: 2, epochs: 3, transactions: 3, restarts: 1, snapshots: 1, counter: 3 };

fn check(bounds: Bounds, threads: usize) -> Outcome<ZabCores> {
    let model = ZabCores::new(bounds, Rules::default());
    search(&model, &Options { threads, ..Options::default() })
}

fn assert_holds(bounds: Bounds, unique: u64, depth: u32) {
    testing::assert_holds(&check(bounds, 2), bounds, unique, depth);
}

#[test]
fn cores_without_faults_hold() {
    assert_holds(SMALL, 685_778, 53);
}

#[test]
fn cores_that_crash_hold() {
    assert_holds(Bounds { epochs: 1, restarts: 1, ..SMALL }, 115_424, 59);
}

#[test]
fn two_cores_with_three_epochs_hold() {
    assert_holds(TWO, 47_918, 43);
}

#[test]
fn counts_any_number_of_threads_the_same() {
    let bounds = Bounds { epochs: 1, ..SMALL };
    assert_eq!(testing::counts(&check(bounds, 1)), testing::counts(&check(bounds, 3)));
}

#[test]
fn counts_are_those_of_stateright() {
    let bounds = Bounds { epochs: 1, ..SMALL };
    let checker = ZabCores::new(bounds, Rules::default()).checker().spawn_bfs().join();
    assert_eq!(check(bounds, 1).unique, checker.unique_state_count() as u64);
}

#[cfg(feature = "flaws")]
mod flaws {
    use highwater_core::zab::FLAWS;

    use super::*;
    use crate::testing::flaws::{breaks, changed};

    /// Asserts that a flaw violates `property` in exactly `steps` steps.
    fn assert_breaks(id: &str, bounds: Bounds, property: &'static str, steps: usize) {
        let model = ZabCores::new(bounds, changed(FLAWS, id));
        assert_eq!(breaks(&model, [property]), [Some(steps)], "{id} {property}");
    }

    #[test]
    #[should_panic(expected = "an election does not end")]
    fn c01_vote_order_not_total() {
        check_with("C01", Bounds { epochs: 1, ..SMALL });
    }

    fn check_with(id: &str, bounds: Bounds) {
        search(&ZabCores::new(bounds, changed(FLAWS, id)), &Options::default());
    }

    #[test]
    fn c08_diff_without_truncation() {
        assert_breaks("C08", Bounds { transactions: 2, counter: 1, ..SMALL }, "process-consistency", 30);
    }

    #[test]
    fn c11_half_applied_snapshot() {
        assert_breaks("C11", TWO, "committed-durable", 22);
    }

    #[test]
    fn c13_new_leader_acked_from_memory() {
        assert_breaks("C13", TWO, "committed-durable", 19);
        assert_breaks("C13b", TWO, "committed-durable", 19);
    }

    #[test]
    fn c16_hole_passed_on() {
        assert_breaks("C16", Bounds { transactions: 2, ..SMALL }, "primary-order", 26);
    }

    #[test]
    fn c24_epoch_at_up_to_date() {
        assert_breaks("C24", SMALL, "committed-durable", 23);
    }

    #[test]
    fn c25_epoch_not_raised() {
        assert_breaks("C25", SMALL, "epoch-proposed-once", 7);
    }

    #[test]
    fn c26_no_epoch_quorum() {
        assert_breaks("C26", Bounds { epochs: 1, ..SMALL }, "epoch-proposed-once", 5);
    }

    #[test]
    fn c30_counter_overflow() {
        assert_breaks("C30", Bounds { transactions: 2, counter: 1, ..SMALL }, "integrity", 14);
    }

    #[test]
    fn c32_proposals_since_ack() {
        assert_breaks("C32", Bounds { epochs: 1, ..SMALL }, "stream-continuous", 19);
    }
}
