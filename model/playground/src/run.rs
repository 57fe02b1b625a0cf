//! A run: as the page keeps it, and replayed on its model.

use highwater_model::check::fingerprint;
use highwater_model::family::stepper::{AnyState, Transition};
use highwater_model::family::{Execution, Usage};
use highwater_model::trace::{Event, Story};
use serde::{Deserialize, Serialize};

use crate::setup::{Model, Setup};
use crate::verdict::{self, Violated};

const STEPS_MAX: usize = 500;

/// A run as the page and its links keep it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Run {
    pub(crate) setup: Setup,
    /// The index of the initial state.
    start: usize,
    /// The id of each step.
    steps: Vec<String>,
}

/// A path through a model.
#[derive(Clone)]
pub(crate) struct Path<'a> {
    pub(crate) model: &'a Model,
    pub(crate) start: AnyState,
    pub(crate) steps: Vec<Transition>,
}

impl Run {
    pub(crate) fn replay<'a>(&self, model: &'a Model) -> Result<Path<'a>, Usage> {
        let mut path = Path::new(model, self.start)?;
        for id in &self.steps {
            path.take(|path, step| path.id(path.steps.len(), step) == *id)?;
        }
        Ok(path)
    }

    /// The run that passes through the states of a trace.
    pub(crate) fn of_trace(text: &str) -> Result<Self, Usage> {
        let execution = Execution::read(text, None)?;
        if !execution.is_replayed() {
            return Err(Usage(
                "it is not a trace of one of these models; `highwater explain` can draw it".to_owned(),
            ));
        }
        let story = &execution.story;
        let mut request = execution.request.clone();
        let start_in = |model: &Model| {
            model.stepper.starts().iter().position(|start| model.stepper.readable(start) == story.start.state)
        };
        request.from = None;
        let start = start_in(&Setup::of(&story.model, &request).open()?);
        request.from = start.is_none().then(|| story.start.state.to_string());
        let model = Setup::of(&story.model, &request).open()?;
        let mut path = Path::new(&model, start.unwrap_or(0))?;
        for told in &story.steps {
            path.take(|_, step| {
                step.kind == told.action && model.stepper.readable(&step.after) == told.scene.state
            })?;
        }
        Ok(path.run())
    }
}

impl<'a> Path<'a> {
    pub(crate) fn new(model: &'a Model, start: usize) -> Result<Self, Usage> {
        let state = model.stepper.starts().into_iter().nth(start);
        let start =
            state.ok_or_else(|| Usage(format!("{} has no initial state {start}", model.setup.model)))?;
        Ok(Self { model, start, steps: Vec::new() })
    }

    /// The state after `at` steps.
    pub(crate) fn state(&self, at: usize) -> &AnyState {
        self.steps[..at].last().map_or(&self.start, |step| &step.after)
    }

    /// The steps that are possible after `at` steps.
    pub(crate) fn possible(&self, at: usize) -> Vec<Transition> {
        self.model.stepper.transitions(self.state(at)).into_iter().flatten().collect()
    }

    pub(crate) fn action_name(&self, at: usize, step: &Transition) -> String {
        self.model.stepper.action_name(self.state(at), step)
    }

    pub(crate) fn events(&self, at: usize, step: &Transition) -> Vec<Event> {
        self.model.stepper.narrate(self.state(at), step)
    }

    /// A hash of the action. Unlike an index, a damaged one names no other step.
    pub(crate) fn id(&self, at: usize, step: &Transition) -> String {
        format!("{:08x}", fingerprint(&self.action_name(at, step)) >> 32)
    }

    /// Appends the first possible step that is `wanted`.
    pub(crate) fn take(&mut self, wanted: impl Fn(&Self, &Transition) -> bool) -> Result<(), Usage> {
        let at = self.steps.len();
        if at >= STEPS_MAX {
            return Err(Usage(format!("a run has at most {STEPS_MAX} steps")));
        }
        let step = self.possible(at).into_iter().find(|step| wanted(self, step));
        let name = &self.model.setup.model;
        self.steps.push(step.ok_or_else(|| Usage(format!("step {} is not possible in {name}", at + 1)))?);
        Ok(())
    }

    pub(crate) fn start_index(&self) -> usize {
        let starts = self.model.stepper.starts();
        starts.iter().position(|start| *start == self.start).expect("a path begins in an initial state")
    }

    pub(crate) fn run(&self) -> Run {
        let steps = self.steps.iter().enumerate().map(|(at, step)| self.id(at, step)).collect();
        Run { setup: self.model.setup.clone(), start: self.start_index(), steps }
    }

    pub(crate) fn story(&self) -> Story {
        self.model.stepper.story(&self.start, &self.steps)
    }

    /// The path with its explanation, which is about the first property that its end violates.
    pub(crate) fn execution(&self) -> Result<Execution, Usage> {
        self.execution_about(verdict::at_end(self)?.first())
    }

    /// The path as its model judges it. The story names the suspected property only if that is violated.
    pub(crate) fn execution_about(&self, suspected: Option<&Violated>) -> Result<Execution, Usage> {
        let Model { setup, request, stepper } = self.model;
        let mut story = self.story();
        story.model.clone_from(&setup.model);
        story.start.state = stepper.readable(&self.start);
        for (told, step) in story.steps.iter_mut().zip(&self.steps) {
            told.scene.state = stepper.readable(&step.after);
        }
        if let Some(violated) = suspected {
            violated.name.clone_into(&mut story.claim);
            story.loop_to = violated.loop_to;
        }
        Execution::of_story(request, &story)
    }
}
