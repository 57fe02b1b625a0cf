//! Renders steps as text and paths as diagrams for Stateright's Explorer.

use stateright::Path;

use super::layout::Frame;
use super::{Heading, Story, Storyboard, svg, tell, words};
use highwater_search::Walk;

/// Implements the two methods of [`stateright::Model`] that the Explorer calls, using the model's
/// [`Storyboard`]. Use it inside a model's `impl Model`.
#[macro_export]
macro_rules! explorer_views {
    () => {
        #[inline]
        fn format_step(&self, before: &Self::State, action: Self::Action) -> Option<String> {
            let after = self.next_state(before, action)?;
            Some($crate::explorer::step(self, before, action, &after))
        }

        #[inline]
        fn as_svg(&self, path: stateright::Path<Self::State, Self::Action>) -> Option<String> {
            $crate::explorer::diagram(self, path)
        }
    };
}

/// Describes one step: its events as sentences, then the resulting state of each lane.
pub fn step<M: Storyboard>(model: &M, before: &M::State, action: M::Action, after: &M::State) -> String {
    describe(&story(model, &Walk { start: *before, steps: vec![(action, *after)], loop_to: None }))
}

/// Describes each step of a story, as [`step`] does.
pub fn describe(story: &Story) -> String {
    let mut lines: Vec<String> = Vec::new();
    for step in &story.steps {
        lines.extend(step.events.iter().map(|event| words::sentence(story, event, false)));
        for (index, lane) in step.scene.lanes.iter().enumerate() {
            let fields = lane.fields.iter().map(|(name, value)| format!("{name}={value}"));
            let parts: Vec<String> = [words::lane_name(story, index).into_owned(), words::role(lane)]
                .into_iter()
                .chain(fields)
                .chain(words::log_of(lane))
                .filter(|part| !part.is_empty())
                .collect();
            lines.push(parts.join("  "));
        }
    }
    lines.join("\n")
}

/// Renders a path as a space-time diagram. Returns `None` if the path is empty.
pub fn diagram<M: Storyboard>(model: &M, path: Path<M::State, M::Action>) -> Option<String> {
    let visited = path.into_vec();
    let (start, _) = *visited.first()?;
    let action_and_state = |pair: &[(M::State, Option<M::Action>)]| Some((pair[0].1?, pair[1].0));
    let steps = visited.windows(2).filter_map(action_and_state).collect();
    Some(draw(&story(model, &Walk { start, steps, loop_to: None })))
}

/// Renders a story as [`diagram`] does.
pub fn draw(story: &Story) -> String {
    svg::render(story, &Frame { standalone: false, ..Frame::default() })
}

/// The story of a path that is about no property. Its scenes have no `state`.
pub fn story<M: Storyboard>(model: &M, walk: &Walk<M>) -> Story {
    let heading = Heading {
        model: String::new(),
        switched: None,
        claim: String::new(),
        kind: "path".to_owned(),
        clause: String::new(),
        summary: String::new(),
        command: String::new(),
    };
    tell(model, walk, heading, |_| serde_json::Value::Null)
}
