//! The guided stories of `guides.json`.
//!
//! A step there is a kind of action, and optionally what tells it from others of its kind: the lane of its first event (`n1`), the
//! route of its message (`n1>n2`), or a part of the action's `Debug` text.

use highwater_model::family::Usage;
use serde::{Deserialize, Serialize};

use crate::compare::lanes;
use crate::run::{Path, Run};

#[derive(Serialize, Deserialize)]
pub(crate) struct Guide {
    id: String,
    election: String,
    title: String,
    summary: String,
    run: Run,
    chapters: Vec<Chapter>,
    conclusion: String,
}

#[derive(Serialize, Deserialize)]
struct Chapter {
    title: String,
    text: String,
    steps: Vec<String>,
}

/// Every story, with the steps of its run filled in.
pub(crate) fn all() -> Result<Vec<Guide>, Usage> {
    let mut guides: Vec<Guide> =
        serde_json::from_str(include_str!("guides.json")).expect("guides.json is valid");
    for guide in &mut guides {
        guide.run = play(guide).map_err(|error| Usage(format!("the story {}: {error}", guide.id)))?;
    }
    Ok(guides)
}

fn play(guide: &Guide) -> Result<Run, Usage> {
    let model = guide.run.setup.open()?;
    let mut path = guide.run.replay(&model)?;
    let names = path.story().lanes;
    for (at, line) in guide.chapters.iter().flat_map(|chapter| &chapter.steps).enumerate() {
        let (kind, detail) = line.split_once(' ').unwrap_or((line, ""));
        let is_named = |(from, to): (usize, usize)| {
            detail == names[from].name || detail.split_once('>') == Some((&names[from].name, &names[to].name))
        };
        path.take(|path: &Path<'_>, step| {
            step.kind == kind
                && (path.action_name(at, step).contains(detail)
                    || path.events(at, step).first().map(lanes).is_some_and(is_named))
        })?;
    }
    Ok(path.run())
}
