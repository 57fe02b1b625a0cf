//! Which model is played, with which rules and bounds.

use std::collections::BTreeMap;

use highwater_model::family::stepper::Stepper;
use highwater_model::family::{self, Request, Searches, Switch, Usage};
use serde::{Deserialize, Serialize};

/// The arguments of `highwater explore`, as JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Setup {
    pub(crate) model: String,
    flaw: Option<String>,
    without: Vec<String>,
    control: Option<String>,
    bounds: BTreeMap<String, i64>,
    granularity: Option<String>,
    from: Option<String>,
}

/// A model that is ready to play.
pub(crate) struct Model {
    /// Names every bound and the granularity, so that a change of rules keeps them.
    pub(crate) setup: Setup,
    pub(crate) request: Request,
    pub(crate) stepper: Box<dyn Stepper>,
}

impl Setup {
    pub(crate) fn of(model: &str, request: &Request) -> Self {
        let mut setup = Self {
            model: model.to_owned(),
            bounds: request.bounds.iter().cloned().collect(),
            granularity: request.grain.clone(),
            from: request.from.clone(),
            ..Self::default()
        };
        match request.switch.clone() {
            Switch::Nothing => {}
            Switch::Flaw(id) => setup.flaw = Some(id),
            Switch::Without(rules) => setup.without = rules,
            Switch::Control(name) => setup.control = Some(name),
        }
        setup
    }

    pub(crate) fn with_correct_rules(&self) -> Self {
        Self { flaw: None, without: Vec::new(), control: None, ..self.clone() }
    }

    pub(crate) fn open(&self) -> Result<Model, Usage> {
        let entry = family::find(&self.model)?;
        let switch = match (&self.flaw, self.without.as_slice(), &self.control) {
            (None, [], None) => Switch::Nothing,
            (Some(id), [], None) => Switch::Flaw(id.clone()),
            (None, rules, None) => Switch::Without(rules.to_vec()),
            (None, [], Some(name)) => Switch::Control(name.clone()),
            _ => return Err(Usage("give only one of flaw, without and control".to_owned())),
        };
        let mut request = Request {
            bounds: self.bounds.clone().into_iter().collect(),
            grain: self.granularity.clone(),
            switch,
            from: self.from.clone(),
            ..Request::default()
        };
        // A flaw that only stops progress needs the bounds of the liveness search.
        if entry.plan(&request)?.iter().all(|planned| planned.search() == "liveness") {
            request.searches = Searches::Liveness;
        }
        let stepper = entry.stepper(&request)?;
        let id_of = |name: &String| {
            let mut flaws = entry.card().flaws.into_iter();
            Some(flaws.find(|flaw| flaw.id.eq_ignore_ascii_case(name) || flaw.name == name)?.id.to_owned())
        };
        let setup = Self {
            flaw: self.flaw.as_ref().and_then(id_of),
            bounds: stepper
                .bounds()
                .into_iter()
                .filter_map(|(name, value)| Some((name, value.as_i64()?)))
                .collect(),
            granularity: Some(stepper.granularity().to_owned()),
            ..self.clone()
        };
        Ok(Model { setup, request, stepper })
    }
}
