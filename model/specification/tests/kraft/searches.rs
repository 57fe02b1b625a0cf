//! Exhaustive searches of the specification itself.

use highwater_search::fingerprint;
use highwater_specification::check::Specification;
use highwater_specification::kraft::{Flaw, Kraft, State};
use highwater_stateright::Highwater;
use stateright::{Checker, Expectation, HasDiscoveries, Model};

use crate::bounds;
use crate::ties::reachable;

/// The invariants that the search finds violated before it stops.
pub(crate) fn violations(model: Kraft) -> Vec<&'static str> {
    let invariants = model.properties().into_iter().filter(|one| one.expectation == Expectation::Always);
    let search =
        model.highwater().symmetry_with(Kraft::representative).finish_when(HasDiscoveries::AnyFailures);
    let done = search.spawn_bfs().join();
    assert_eq!(done.results().error(), None);
    invariants.map(|one| one.name).filter(|name| done.discovery(name).is_some()).collect()
}

#[test]
fn symmetry_loses_no_state() {
    for bounds in [bounds!(epochs: 2), bounds!(epochs: 1, observers: 1, changes: 1, snapshots: 1, wipes: 1)] {
        let model = Kraft::new(bounds);
        let view = |state: &State| fingerprint(&model.representative(state));
        assert!(
            reachable(&model, State::clone, view)
                == reachable(&model, |state| model.representative(state), view)
        );
    }
}

#[test]
#[ignore = "two minutes: .ci/specifications"]
fn full_every_flaw_shows_at_its_own_bounds() {
    for &(id, flaw, _, bounds) in Flaw::ALL {
        let mut model = Kraft::new(bounds);
        model.flaw = Some(flaw);
        assert_ne!(violations(model), [""; 0], "{id}");
    }
}
