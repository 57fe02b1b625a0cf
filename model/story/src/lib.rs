//! A counterexample as a story, which a renderer can show without knowing the model.
//!
//! [`tell`] turns a [`check::Walk`](highwater_search::Walk) of a model that implements [`Storyboard`] into a
//! [`Story`]. The renderers see only the story:
//!
//! | form | for | where |
//! |---|---|---|
//! | transcript | a terminal, a review, a golden file | [`text::render`] |
//! | JSON | other programs; the schema is `specs/story.schema.json` | serde |
//! | space–time diagram | a README | [`svg::render`] |
//! | page to step through | studying a counterexample | [`html::render`] |
//! | ITF | Quint, Apalache and their tools | [`itf::render`] |
//!
//! [`explain`] says what went wrong, which each `render_explained` shows first. [`legend`] explains the notation.
//!
//! [`report`] holds the verdicts of a search with its story. With the feature `junit`, the module of that name renders them as JUnit XML.
//!
//! The renderers share three modules: [`words`] has the English phrases, [`messages`] pairs sends with
//! deliveries, and [`layout`] positions everything in the diagram, so that `svg` only draws.
//!
//! **Guarantees**, each a clause of `specs/story.md`: no story makes a renderer panic; text cannot inject
//! markup or terminal escapes; each rendering is self-contained; the same story gives the same bytes; the
//! work is linear in the story's size.
//!
//! Renderers know nothing about any protocol, only lanes, logs and messages. They read one field by name
//! (`epoch` or `term`, for colours), and use the role to tell whether a lane leads
//! ([`words::leads`]).

use serde_json::Value;

use highwater_search::{Spec, Walk};

pub mod explain;
pub mod explorer;
pub mod html;
pub mod itf;
#[cfg(feature = "junit")]
pub mod junit;
pub mod layout;
pub mod legend;
mod measure;
pub mod messages;
pub mod report;
mod story;
pub mod svg;
#[cfg(test)]
mod tests;
pub mod text;
pub mod words;

pub use story::{Event, Lane, LaneKind, LaneView, LogView, Mark, RecordView, Scene, Step, Story};

/// What a model must provide to the renderers.
pub trait Storyboard: Spec {
    /// The lanes of the diagram, in order.
    fn lanes(&self) -> Vec<Lane>;
    /// The view of each lane in `state`, in the order of [`Storyboard::lanes`].
    fn view(&self, state: &Self::State) -> Vec<LaneView>;
    /// The events of one step, in causal order.
    fn narrate(&self, before: &Self::State, action: &Self::Action, after: &Self::State) -> Vec<Event>;
    /// Names the well-known states on the path, such as `Figure 8 (a)`. Index 0 is the start.
    fn landmarks(&self, _walk: &Walk<Self>) -> Vec<(usize, String)> {
        Vec::new()
    }
}

/// The parts of a story that do not come from its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heading {
    /// The model's name.
    pub model: String,
    /// The flaw or rule that was switched, if any.
    pub switched: Option<String>,
    /// The property's name.
    pub claim: String,
    /// `always`, `sometimes`, `leads-to` or `deadlock`.
    pub kind: String,
    /// The clause that requires it.
    pub clause: String,
    /// The property in one sentence.
    pub summary: String,
    /// The command that reproduces the story.
    pub command: String,
}

impl Heading {
    /// The heading of a run that is about no property. Its kind is `path`.
    pub fn of_path(model: &str) -> Self {
        let (claim, clause, summary, command) = Default::default();
        Self {
            model: model.to_owned(),
            switched: None,
            claim,
            kind: "path".to_owned(),
            clause,
            summary,
            command,
        }
    }

    /// Builds a story from this heading and the given steps.
    pub fn over(self, lanes: Vec<Lane>, start: Scene, steps: Vec<Step>, loop_to: Option<usize>) -> Story {
        let Self { model, switched, claim, kind, clause, summary, command } = self;
        Story { model, switched, claim, kind, clause, summary, command, lanes, start, steps, loop_to }
    }
}

/// Builds the story of a path. `state` serializes a state in the model's readable form, which `--from`
/// accepts.
///
/// Landmarks for the same state are joined. A landmark past the end of the path is ignored.
pub fn tell<M: Storyboard>(
    model: &M,
    walk: &Walk<M>,
    heading: Heading,
    state: impl Fn(&M::State) -> Value,
) -> Story {
    let mut landmarks: Vec<Option<String>> = vec![None; walk.steps.len() + 1];
    for (index, name) in model.landmarks(walk) {
        match landmarks.get_mut(index) {
            Some(Some(earlier)) => *earlier = format!("{earlier}, {name}"),
            Some(empty) => *empty = Some(name),
            None => {}
        }
    }
    let mut landmarks = landmarks.into_iter();
    let mut scene = |of: &M::State| Scene {
        landmark: landmarks.next().flatten(),
        lanes: model.view(of),
        state: state(of),
    };

    let start = scene(&walk.start);
    let mut before = &walk.start;
    let mut steps = Vec::with_capacity(walk.steps.len());
    for (action, after) in &walk.steps {
        let kind = model.action_kinds().get(model.kind_of(action));
        steps.push(Step {
            action: kind.map_or_else(|| format!("{action:?}"), |name| (*name).to_string()),
            events: model.narrate(before, action, after),
            scene: scene(after),
        });
        before = after;
    }
    heading.over(model.lanes(), start, steps, walk.loop_to)
}
