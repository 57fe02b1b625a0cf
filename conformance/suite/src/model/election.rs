//! The model `zk-election` as a target: candidates on a coordination service that is one atomic state
//! machine.
//!
//! Its actions are not chosen one by one. While time passes, candidates run their recipe and the service
//! expires the sessions of dead clients, until nothing is left to do. The scenario decides what happens to
//! the candidates. The model's own properties are checked after each action.
//!
//! # Limits
//! A scenario may have four candidates and eight offers. There are no servers and no other znodes. A
//! candidate that withdraws its offer without leading dies, and gets a new session if it offers again,
//! because the model has no other action for this.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_model::check::{PropertyKind, Spec};
use highwater_model::coordination::Link;
use highwater_model::family::Family;
use highwater_model::zk_election::{
    Action, Bounds, CANDIDATES_MAX, OFFERS_MAX, Phase, Rules, State, ZkElection,
};
use stateright::Model;

use crate::scenario::{Client, Member};
use crate::targets::cluster::Clock;
use crate::targets::ensemble::{CandidateStatus, Candidates, LeadershipInterval, Sessions};
use crate::targets::{Builder, Capability, Fault, Setup, System};

/// The maximum number of actions before the model must settle.
const SETTLING_MAX: usize = 1_000;
/// The duration of an action, so that later actions get later times.
const ACTION: Duration = Duration::from_micros(1);

/// Builds systems of candidates on the model.
#[derive(Debug, Clone, Copy, Default)]
pub struct ElectionModel {
    rules: Rules,
}

impl ElectionModel {
    /// The model with a flaw from its catalogue.
    ///
    /// # Errors
    /// If it has no flaw with this id.
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        let found = ZkElection::flaws().iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id));
        let none = || format!("the model zk-election has no flaw {id}; `highwater flaws` lists them");
        let mut rules = Rules::default();
        (found.ok_or_else(none)?.change)(&mut rules);
        Ok(Self { rules })
    }
}

impl Builder for ElectionModel {
    fn name(&self) -> String {
        "model".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        [Capability::Candidates].into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        setup.without_config()?;
        let (candidates, offers) = (CANDIDATES_MAX as u8, OFFERS_MAX as u8);
        let model = ZkElection::new(Bounds { candidates, offers, storms: 0, stabilise: 0 }, self.rules);
        let state = model.init_states().remove(0);
        Ok(Box::new(ModelSystem {
            model,
            state,
            names: Vec::new(),
            wants: BTreeSet::new(),
            events: BTreeMap::new(),
            beliefs: Vec::new(),
            now: Duration::ZERO,
        }))
    }
}

/// The model and its current state.
struct ModelSystem {
    model: ZkElection,
    state: State,
    /// The client for each of the model's candidates.
    names: Vec<Client>,
    /// The candidates that should have an offer.
    wants: BTreeSet<u8>,
    events: BTreeMap<u8, u64>,
    beliefs: Vec<LeadershipInterval>,
    now: Duration,
}

impl ModelSystem {
    fn index(&mut self, name: Client) -> Result<u8, Fault> {
        if let Some(place) = self.names.iter().position(|known| *known == name) {
            return Ok(place as u8);
        }
        if self.names.len() == CANDIDATES_MAX {
            let why =
                format!("{name} after {CANDIDATES_MAX} others: the model has room for {CANDIDATES_MAX}");
            return Err(Fault::Unsupported(why));
        }
        self.names.push(name);
        Ok(self.names.len() as u8 - 1)
    }

    /// Takes an action if it changes anything, and checks the invariants.
    fn take(&mut self, action: Action) -> Result<(), Fault> {
        let Some(state) = self.model.next_state(&self.state, action) else { return Ok(()) };
        self.state = state;
        self.now += ACTION;
        if let Action::Wake { client } = action {
            *self.events.entry(client).or_default() += 1;
        }
        self.believe();
        let broken = self.model.claims().into_iter().find(|property| match property.kind {
            PropertyKind::Always(holds) => !holds(&self.model, &self.state),
            _ => false,
        });
        match broken {
            None => Ok(()),
            Some(property) => Err(Fault::Violated(format!(
                "{} ({}): it does not hold that {}",
                property.name, property.clause, property.summary
            ))),
        }
    }

    /// Records which candidates have started or stopped leading.
    fn believe(&mut self) {
        for (index, name) in self.names.iter().enumerate() {
            let client = self.state.clients[index];
            let token = client.phase.believes().then(|| u64::from(self.state.number(client.own)));
            let open =
                self.beliefs.iter_mut().find(|interval| interval.client == *name && interval.until.is_none());
            match (open, token) {
                (Some(interval), token) if token != Some(interval.token) => interval.until = Some(self.now),
                (None, Some(token)) => {
                    self.beliefs.push(LeadershipInterval {
                        client: *name,
                        token,
                        from: self.now,
                        until: None,
                    });
                }
                _ => {}
            }
        }
    }

    /// Whether the action happens by itself, without a scenario step.
    fn is_natural(&self, action: &Action) -> bool {
        let wants = |client: &u8| self.wants.contains(client);
        match action {
            Action::Offer { client, answered: true } => wants(client),
            Action::Connect { client } => wants(client),
            Action::List { .. }
            | Action::Watch { .. }
            | Action::Wake { .. }
            | Action::Write { .. }
            | Action::ExpireFormer { .. } => true,
            _ => false,
        }
    }

    /// Takes spontaneous actions until none are left.
    fn settle(&mut self) -> Result<(), Fault> {
        let mut actions = Vec::new();
        for _ in 0..SETTLING_MAX {
            actions.clear();
            self.model.actions(&self.state, &mut actions);
            let Some(action) = actions.iter().find(|action| self.is_natural(action)).copied() else {
                return Ok(());
            };
            self.take(action)?;
        }
        Err(Fault::Broken("the model does not come to rest".to_owned()))
    }

    /// Stops a candidate. If `is_told`, the service finds out at once.
    fn end(&mut self, client: Client, is_told: bool) -> Result<(), Fault> {
        let client = self.index(client)?;
        self.wants.remove(&client);
        self.take(Action::Crash { client })?;
        if is_told { self.settle() } else { Ok(()) }
    }
}

impl System for ModelSystem {
    crate::accessors! {
        clock: Clock;
        sessions: Sessions;
        candidates: Candidates;
    }
}

impl Clock for ModelSystem {
    fn pass(&mut self, time: Duration) -> Result<(), Fault> {
        self.now += time;
        self.settle()
    }

    fn elapsed(&mut self) -> Option<Duration> {
        Some(self.now)
    }
}

impl Sessions for ModelSystem {
    fn connect(&mut self, client: Client, _to: Option<Member>, _within: Duration) -> Result<(), Fault> {
        self.index(client).map(drop)
    }

    fn close(&mut self, client: Client) -> Result<(), Fault> {
        self.end(client, true)
    }

    fn kill(&mut self, client: Client) -> Result<(), Fault> {
        self.end(client, false)
    }

    fn expire(&mut self, client: Client) -> Result<(), Fault> {
        let client = self.index(client)?;
        self.take(Action::Disconnect { client })?;
        self.take(Action::Expire { client })
    }
}

impl Candidates for ModelSystem {
    fn offer(&mut self, client: Client) -> Result<(), Fault> {
        let client = self.index(client)?;
        if usize::from(self.state.created) == OFFERS_MAX {
            return Err(Fault::Unsupported(format!("another offer: the model has room for {OFFERS_MAX}")));
        }
        self.wants.insert(client);
        Ok(())
    }

    fn resign(&mut self, client: Client, _within: Duration) -> Result<(), Fault> {
        let index = self.index(client)?;
        self.wants.remove(&index);
        if self.state.clients[usize::from(index)].phase != Phase::LEADING {
            return self.end(client, true);
        }
        self.take(Action::Resign { client: index })?;
        // Let the others do all they can between the two steps of resigning.
        self.settle()?;
        self.take(Action::Leave { client: index })
    }

    fn standing(&mut self, client: Client) -> Result<CandidateStatus, Fault> {
        let index = self.index(client)?;
        let is = self.state.clients[usize::from(index)];
        Ok(CandidateStatus {
            offers: is.own != 0 && is.link != Link::DOWN,
            watches: is.phase == Phase::WAITING,
            leads: is.phase.believes().then(|| u64::from(self.state.number(is.own))),
            events: self.events.get(&index).copied().unwrap_or(0),
        })
    }

    fn beliefs(&mut self) -> Result<Vec<LeadershipInterval>, Fault> {
        Ok(self.beliefs.clone())
    }
}
