//! Turns a path of any model into a story, using the `Debug` output of its states and actions.

mod actors;
mod debug;

use highwater_search::Walk;
use highwater_story::{Event, Heading, Lane, LaneKind, LaneView, Mark, Scene, Step, Story};

use self::debug::{Compound, entry, stable};
use crate::Checkable;
use crate::subject::is_of_actors;

/// The field that holds the name of a variant.
const VARIANT: &str = "is";

/// Builds the story. An actor model gets one lane per actor, and any other model one lane with the state's
/// fields.
pub(crate) fn tell<M: Checkable>(model: &M, walk: &Walk<M>, heading: Heading) -> Story {
    let states = std::iter::once(&walk.start).chain(walk.steps.iter().map(|(_, state)| state));
    let states: Vec<String> = states.map(stable).collect();
    let systems: Option<Vec<_>> = states
        .iter()
        .map(|state| actors::System::parse(state).filter(|_| is_of_actors::<M::Action>()))
        .collect();
    let scene = |index: usize| Scene {
        landmark: None,
        lanes: systems.as_ref().map_or_else(|| vec![view(&states[index])], |systems| systems[index].views()),
        state: states[index].clone().into(),
    };
    let step = |(index, (action, _)): (usize, &(M::Action, M::State))| {
        let text = stable(action);
        let events = match &systems {
            Some(systems) => {
                // Messages in flight in the initial state were sent on startup.
                let mut events = if index == 0 { systems[0].sent_on_start() } else { Vec::new() };
                events.extend(actors::events(&systems[index], &text, &systems[index + 1]));
                events
            }
            None => {
                let own = model.format_action(action);
                let text = if own == format!("{action:?}") { text.clone() } else { own };
                vec![Event::Note { lane: 0, mark: Mark::Plain, text }]
            }
        };
        let name = debug::name(&text);
        Step {
            action: if name.is_empty() { "step" } else { name }.to_owned(),
            events,
            scene: scene(index + 1),
        }
    };
    let one_lane = || vec![Lane { name: "state".to_owned(), kind: LaneKind::Node }];
    let lanes = systems.as_ref().map_or_else(one_lane, |systems| systems[0].lanes());
    let steps = walk.steps.iter().enumerate().map(step).collect();
    let mut story = heading.over(lanes, scene(0), steps, walk.loop_to);
    (0..story.lanes.len()).for_each(|lane| omit_constant_name(&mut story, lane));
    story
}

/// A value in the Informal Trace Format, read from its `Debug` output. A struct becomes a record.
pub fn itf_value(value: &impl std::fmt::Debug) -> serde_json::Value {
    debug::itf(&stable(value), debug::DEPTH_MAX)
}

/// Drops a struct's name. `Debug` prints it like a variant's name, but it never changes.
fn omit_constant_name(story: &mut Story, lane: usize) {
    let first = story.start.lanes[lane].fields.first().filter(|(name, _)| name == VARIANT).cloned();
    let scenes = std::iter::once(&mut story.start).chain(story.steps.iter_mut().map(|step| &mut step.scene));
    let lists: Vec<_> = scenes.map(|scene| &mut scene.lanes[lane].fields).collect();
    if first.is_some() && lists.iter().all(|fields| fields.len() > 1 && fields.first() == first.as_ref()) {
        lists.into_iter().for_each(|fields| _ = fields.remove(0));
    }
}

/// Splits a value into fields. A variant that wraps a struct, as in `Server(State { .. })`, becomes the role.
fn view(text: &str) -> LaneView {
    let mut view = LaneView { up: true, role: String::new(), fields: Vec::new(), log: None };
    let mut value = text;
    while let Some(Compound { name, bracket: '(', items }) = Compound::parse(value)
        && let [inner] = items[..]
        && !name.is_empty()
        && Compound::parse(inner).is_some_and(|inner| !inner.name.is_empty())
    {
        name.clone_into(&mut view.role);
        value = inner;
    }
    let named = |(position, item): (usize, &&str)| match entry(item) {
        Some((name, value)) => (name.to_owned(), value.to_owned()),
        None => (format!(".{position}"), (*item).to_owned()),
    };
    view.fields = match Compound::parse(value) {
        Some(Compound { name, bracket, items })
            if name.is_empty() == (bracket == '(') && bracket != '[' && !items.is_empty() =>
        {
            // A step may change nothing but the variant.
            let kind = (!name.is_empty()).then(|| (VARIANT.to_owned(), name.to_owned()));
            kind.into_iter().chain(items.iter().enumerate().map(named)).collect()
        }
        _ => vec![("value".to_owned(), value.to_owned())],
    };
    view
}
