//! Bounds the memory of a long run. Each scene holds whole logs, so only the last ones are kept in full.

use super::{Act, Scene};

/// A run of up to this many scenes is kept whole.
const WHOLE_MAX: usize = 500;

/// How many scenes of a longer run can be drawn.
const DRAWN: usize = 20;

/// How many scenes at the start of a run of this length cannot be drawn.
pub(crate) fn undrawn(scenes: usize) -> usize {
    if scenes > WHOLE_MAX { scenes - DRAWN } else { 0 }
}

/// Adds a scene, and drops the states and reads of those that will not be drawn.
pub(super) fn push(scenes: &mut Vec<Scene>, scene: Scene) {
    // The first one that is drawn is compared with the one before it.
    let dropped = |scenes: usize| undrawn(scenes).saturating_sub(1);
    let done = dropped(scenes.len());
    scenes.push(scene);
    let end = dropped(scenes.len());
    for scene in &mut scenes[done..end] {
        scene.views.clear();
        (scene.cluster, scene.ensemble) = (None, None);
        scene.acts.retain(|act| !matches!(act, Act::Consumed(_)));
    }
}
