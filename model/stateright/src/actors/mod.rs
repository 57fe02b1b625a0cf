//! An `ActorModel` in packed form.
//!
//! Stateright clones and hashes the whole system for every step. But there are far fewer actor states,
//! messages and histories than combinations of them. So each is stored once (`pool.rs`), a state is a short
//! list of their numbers, and an actor's reaction to an input is computed once (`local.rs`). A real state is
//! assembled only for properties and the boundary, by patching the previously assembled one.
//!
//! Steps come in the model's order, so the results match the plain search. The tests compare the two.

mod local;
mod network;
mod pool;

use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use highwater_search::fingerprint;
use stateright::Model;
use stateright::actor::{Actor, ActorModel, ActorModelAction, ActorModelState, Envelope, Id, LossyNetwork};

use self::local::{Action, Local};
use self::network::{Kind, NONE};
pub(crate) use self::pool::FastMap;
use self::pool::{Pool, View};
use crate::search::Sink;
use crate::space::{Plain, Space};
use crate::subject::{FAULT, Subject, label, not_deterministic};
use crate::{Builder, Running, run};

/// A packed state is these two words, then one for each actor, then the network's list.
const HISTORY: usize = 0;
const LAST_DELIVERED: usize = 1;
const ACTORS: usize = 2;

/// The number of entries at which a thread clears a cache.
const REMEMBERED_MAX: usize = 1 << 18;

/// An actor that threads can share.
pub trait SharedActor:
    Actor<
        Msg: Ord + Send + Sync,
        Timer: Ord + Send + Sync,
        State: Send + Sync,
        Storage: Send + Sync,
        Random: Send + Sync,
    > + Send
    + Sync
    + 'static
{
}

impl<A> SharedActor for A where
    A: Actor<
            Msg: Ord + Send + Sync,
            Timer: Ord + Send + Sync,
            State: Send + Sync,
            Storage: Send + Sync,
            Random: Send + Sync,
        > + Send
        + Sync
        + 'static
{
}

/// A history that threads can share.
pub trait History: Clone + Debug + Hash + PartialEq + Send + Sync + 'static {}

impl<H: Clone + Debug + Hash + PartialEq + Send + Sync + 'static> History for H {}

impl<A: SharedActor, C: Send + Sync + 'static, H: History> Builder<ActorModel<A, C, H>> {
    /// Distinguishes states that differ only in which actor has a timer or a pending random choice.
    ///
    /// Stateright often hashes such states to the same value, and so visits only one of them. By default this
    /// search does too, and gets the same counts.
    pub fn exact_timers(self) -> Self {
        self.with(|plan| plan.settings.exact_timers = true)
    }

    /// Starts the breadth-first search in the background, with packed states.
    ///
    /// # Panics
    ///
    /// If this builder has already started one.
    #[must_use = "the search runs in the background; call join() or report(..)"]
    pub fn spawn_bfs(self) -> Running<ActorModel<A, C, H>> {
        let plan = self.take();
        let exact = plan.settings.exact_timers;
        let fingerprint =
            if exact { state_fingerprint::<A, H, true> } else { state_fingerprint::<A, H, false> };
        Running::spawn(plan, fingerprint, |shared, settings| {
            // The groups are a function of the model's own states and actions.
            if settings.grouping.is_some() {
                return run::run(shared, settings, &Plain);
            }
            let space = Packed {
                exact_timers: settings.exact_timers,
                locals: Arc::default(),
                envelopes: Arc::default(),
                histories: Arc::default(),
            };
            run::run(shared, settings, &space)
        })
    }

    /// The same as `spawn_bfs`: there is no depth-first search.
    #[must_use = "the search runs in the background; call join() or report(..)"]
    pub fn spawn_dfs(self) -> Running<ActorModel<A, C, H>> {
        self.spawn_bfs()
    }
}

/// The inputs to a state's fingerprint.
struct Parts<I> {
    exact_timers: bool,
    history: u64,
    last_delivered: u64,
    network: u64,
    locals: I,
}

impl<'a, A: Actor + 'a, I: Iterator<Item = &'a Local<A>> + Clone> Hash for Parts<I> {
    #[inline]
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        (self.history, self.last_delivered, self.network).hash(hasher);
        self.locals.clone().for_each(|local| hasher.write_u64(local.own));
        if self.exact_timers {
            self.locals
                .clone()
                .for_each(|local| (local.timer_words.len(), local.choice_words.len()).hash(hasher));
        }
        self.locals.clone().flat_map(|local| &local.timer_words).for_each(|word| hasher.write_u64(*word));
        hasher.write_u64(0);
        self.locals.clone().flat_map(|local| &local.choice_words).for_each(|word| hasher.write_u64(*word));
    }
}

/// The fingerprint that a state has in packed form.
fn state_fingerprint<A: SharedActor, H: Hash, const EXACT_TIMERS: bool>(
    state: &ActorModelState<A, H>,
) -> u64 {
    let locals: Vec<_> = (0..state.actor_states.len()).map(|actor| Local::of(state, actor)).collect();
    let (envelopes, last) = network::contents(&state.network);
    fingerprint(&Parts {
        exact_timers: EXACT_TIMERS,
        history: fingerprint(&state.history),
        last_delivered: last.as_ref().map_or(0, fingerprint),
        network: Kind::of(&state.network).digest(envelopes.iter().map(fingerprint)),
        locals: locals.iter(),
    })
}

struct Packed<A: Actor, H> {
    exact_timers: bool,
    locals: Arc<Pool<Local<A>>>,
    envelopes: Arc<Pool<Envelope<A::Msg>>>,
    histories: Arc<Pool<H>>,
}

/// An input to an actor.
#[derive(Clone, Copy)]
enum Input {
    /// The number of the envelope.
    Deliver(u32),
    /// The position among the actor's timers.
    Timeout(usize),
    Crash,
    Recover,
    /// The position among the actor's options.
    Choose(usize),
}

impl Input {
    fn code(self) -> u64 {
        match self {
            Self::Deliver(envelope) => u64::from(envelope) << 3,
            Self::Timeout(position) => (position as u64) << 3 | 1,
            Self::Crash => 2,
            Self::Recover => 3,
            Self::Choose(position) => (position as u64) << 3 | 4,
        }
    }
}

/// An actor's reaction, as pool numbers.
#[derive(Clone, Copy)]
struct Effect {
    local: u32,
    label: u32,
    /// A range of [`Scratch::sent`].
    sent: (u32, u32),
}

struct Scratch<A: Actor, H> {
    exact_timers: bool,
    kind: Kind,
    actors: usize,
    locals: View<Local<A>>,
    envelopes: View<Envelope<A::Msg>>,
    histories: View<H>,
    /// Cached reactions, keyed by actor, local state and input.
    effects: FastMap<(u64, u64), Option<Effect>>,
    sent: Vec<u32>,
    /// The history after an envelope is received (first map) or sent (second), keyed by history and envelope.
    recorded: [FastMap<(u32, u32), u32>; 2],
    /// The successor under construction.
    next: Vec<u32>,
    /// The most recently assembled state, and its packed form.
    assembled: Option<(ActorModelState<A, H>, Vec<u32>)>,
}

impl<A: SharedActor, C: Send + Sync + 'static, H: History> Space<ActorModel<A, C, H>> for Packed<A, H> {
    type Node = Box<[u32]>;
    type Scratch = Scratch<A, H>;

    fn scratch(&self, model: &ActorModel<A, C, H>) -> Scratch<A, H> {
        let mut scratch = Scratch {
            exact_timers: self.exact_timers,
            kind: Kind::of(&model.init_network),
            actors: model.actors.len(),
            locals: View::new(&self.locals),
            envelopes: View::new(&self.envelopes),
            histories: View::new(&self.histories),
            effects: FastMap::default(),
            sent: Vec::new(),
            recorded: Default::default(),
            next: Vec::new(),
            assembled: None,
        };
        scratch.assembled = model.init_states().pop().map(|state| {
            let words = scratch.pack(&state);
            (state, words)
        });
        scratch
    }

    fn pack(&self, scratch: &mut Scratch<A, H>, state: ActorModelState<A, H>) -> Box<[u32]> {
        scratch.pack(&state).into()
    }

    fn state<'a>(&self, scratch: &'a mut Scratch<A, H>, node: &'a Box<[u32]>) -> &'a ActorModelState<A, H> {
        scratch.learn(node);
        scratch.assemble(node)
    }

    fn expand(
        &self,
        subject: &Subject<'_, ActorModel<A, C, H>>,
        scratch: &mut Scratch<A, H>,
        node: &Box<[u32]>,
        _: &mut Vec<Action<A>>,
        sink: &mut Sink<'_, Box<[u32]>>,
    ) -> Result<(), String> {
        scratch.learn(node);
        scratch.forget_if_full();
        let (kind, actors) = (scratch.kind, scratch.actors);
        let (locals, list) = node[ACTORS..].split_at(actors);
        for position in (0..list.len()).filter(|_| subject.model.lossy_network == LossyNetwork::Yes) {
            if kind.offers(&scratch.envelopes, list, position) {
                scratch.begin(node).remove(ACTORS + actors + position);
                scratch.offer(subject, FAULT, sink);
            }
        }
        for (position, &envelope) in list.iter().enumerate() {
            let receiver = usize::from(scratch.envelopes.get(envelope).dst);
            if receiver < actors && kind.offers(&scratch.envelopes, list, position) {
                scratch.step(subject, node, receiver, Input::Deliver(envelope), sink)?;
            }
        }
        for (actor, &local) in locals.iter().enumerate() {
            for position in 0..scratch.locals.get(local).timer_words.len() {
                scratch.step(subject, node, actor, Input::Timeout(position), sink)?;
            }
        }
        let crashed = locals.iter().filter(|local| scratch.locals.get(**local).crashed).count();
        for (input, is_allowed, when_crashed) in
            [(Input::Crash, crashed < subject.model.max_crashes, false), (Input::Recover, crashed > 0, true)]
        {
            for (actor, &local) in locals.iter().enumerate().filter(|_| is_allowed) {
                if scratch.locals.get(local).crashed == when_crashed {
                    scratch.step(subject, node, actor, input, sink)?;
                }
            }
        }
        for (actor, &local) in locals.iter().enumerate() {
            for position in 0..scratch.locals.get(local).options {
                scratch.step(subject, node, actor, Input::Choose(position), sink)?;
            }
        }
        Ok(())
    }
}

impl<A: SharedActor, H: History> Scratch<A, H> {
    fn pack(&mut self, state: &ActorModelState<A, H>) -> Vec<u32> {
        let (envelopes, last) = network::contents(&state.network);
        let mut words = vec![
            self.histories.intern(fingerprint(&state.history), state.history.clone()),
            last.map_or(NONE, |last| self.envelope(last.to_cloned_msg())),
        ];
        for actor in 0..self.actors {
            let local = Local::of(state, actor);
            words.push(self.locals.intern(local.fingerprint(), local));
        }
        for envelope in envelopes {
            let number = self.envelope(envelope.to_cloned_msg());
            self.kind.send(&self.envelopes, &mut words, ACTORS + self.actors, number);
        }
        words
    }

    fn envelope(&mut self, envelope: Envelope<A::Msg>) -> u32 {
        self.envelopes.intern(fingerprint(&envelope), envelope)
    }

    /// Loads the pool entries that another thread may have added for this state.
    #[inline]
    fn learn(&mut self, words: &[u32]) {
        let (locals, list) = words[ACTORS..].split_at(self.actors);
        self.histories.learn(&[words[HISTORY]]);
        self.locals.learn(locals);
        self.envelopes.learn(list);
        if words[LAST_DELIVERED] != NONE {
            self.envelopes.learn(&[words[LAST_DELIVERED]]);
        }
    }

    fn forget_if_full(&mut self) {
        if self.effects.len() > REMEMBERED_MAX {
            self.effects.clear();
            self.sent.clear();
        }
        self.recorded.iter_mut().filter(|recorded| recorded.len() > REMEMBERED_MAX).for_each(FastMap::clear);
    }

    fn assemble(&mut self, words: &[u32]) -> &ActorModelState<A, H> {
        let (state, old) = self.assembled.as_mut().expect("an actor model has an initial state");
        if old[HISTORY] != words[HISTORY] {
            state.history.clone_from(self.histories.get(words[HISTORY]));
        }
        for actor in (0..self.actors).filter(|actor| old[ACTORS + actor] != words[ACTORS + actor]) {
            self.locals.get(words[ACTORS + actor]).write(state, actor);
        }
        let first = ACTORS + self.actors;
        let (before, after) =
            ((&old[first..], old[LAST_DELIVERED]), (&words[first..], words[LAST_DELIVERED]));
        network::update(&mut state.network, &self.envelopes, before, after);
        words.clone_into(old);
        state
    }

    /// Starts a successor as a copy of its predecessor.
    #[inline]
    fn begin(&mut self, words: &[u32]) -> &mut Vec<u32> {
        words.clone_into(&mut self.next);
        &mut self.next
    }

    /// Applies an input to one actor.
    #[inline]
    fn step<C: Send + Sync + 'static>(
        &mut self,
        subject: &Subject<'_, ActorModel<A, C, H>>,
        words: &[u32],
        actor: usize,
        input: Input,
        sink: &mut Sink<'_, Box<[u32]>>,
    ) -> Result<(), String> {
        let (model, first) = (subject.model, ACTORS + self.actors);
        let local = words[ACTORS + actor];
        let key = ((actor as u64) << 32 | u64::from(local), input.code());
        let effect = match self.effects.get(&key) {
            Some(effect) => *effect,
            None => {
                let effect = self.react(&model.actors[actor], Id::from(actor), local, input)?;
                *self.effects.entry(key).or_insert(effect)
            }
        };
        let Some(Effect { local, label, sent }) = effect else { return Ok(()) };
        self.begin(words)[ACTORS + actor] = local;
        if let Input::Deliver(envelope) = input {
            self.record(model, envelope, false);
            if self.kind == Kind::Duplicating {
                self.next[LAST_DELIVERED] = envelope;
            } else {
                let position = words[first..].iter().position(|number| *number == envelope);
                self.next.remove(first + position.expect("it is in flight"));
            }
        }
        for position in sent.0..sent.1 {
            let envelope = self.sent[position as usize];
            self.record(model, envelope, true);
            self.kind.send(&self.envelopes, &mut self.next, first, envelope);
        }
        self.offer(subject, label, sink);
        Ok(())
    }

    /// Runs an actor's handler. The result is cached, so it runs twice to check for determinism.
    #[cold]
    fn react(&mut self, actor: &A, id: Id, local: u32, input: Input) -> Result<Option<Effect>, String> {
        let local = self.locals.get(local);
        let action = match input {
            Input::Deliver(envelope) => {
                let Envelope { src, dst, msg } = Envelope::clone(self.envelopes.get(envelope));
                ActorModelAction::Deliver { src, dst, msg }
            }
            Input::Timeout(position) => local.timeout(id, position),
            Input::Crash => ActorModelAction::Crash(id),
            Input::Recover => ActorModelAction::Recover(id),
            Input::Choose(position) => local.choice(id, position),
        };
        let [reaction, again] = [(); 2].map(|()| local.react(actor, id, &action, self.kind == Kind::Ordered));
        let digest = |(local, sent): &local::Reaction<A>| {
            (local.fingerprint(), Kind::NonDuplicating.digest(sent.iter().map(fingerprint)))
        };
        if reaction.as_ref().map(digest) != again.as_ref().map(digest) {
            return Err(not_deterministic(&format!("the actor reacts in two ways to {action:?}")));
        }
        let Some((local, sent)) = reaction else { return Ok(None) };
        let first = self.sent.len() as u32;
        for envelope in sent {
            let number = self.envelope(envelope);
            self.sent.push(number);
        }
        Ok(Some(Effect {
            local: self.locals.intern(local.fingerprint(), local),
            label: label(&action, &mut String::new()),
            sent: (first, self.sent.len() as u32),
        }))
    }

    /// Adds an envelope to the successor's history.
    #[inline]
    fn record<C>(&mut self, model: &ActorModel<A, C, H>, envelope: u32, is_sent: bool) {
        let history = self.next[HISTORY];
        self.next[HISTORY] =
            *self.recorded[usize::from(is_sent)].entry((history, envelope)).or_insert_with(|| {
                let record = if is_sent { model.record_msg_out } else { model.record_msg_in };
                let Envelope { src, dst, msg } = &**self.envelopes.get(envelope);
                let changed =
                    record(&model.cfg, self.histories.get(history), Envelope { src: *src, dst: *dst, msg });
                changed.map_or(history, |changed| self.histories.intern(fingerprint(&changed), changed))
            });
    }

    /// Hands the successor to the search.
    #[inline]
    fn offer<C: Send + Sync + 'static>(
        &mut self,
        subject: &Subject<'_, ActorModel<A, C, H>>,
        label: u32,
        sink: &mut Sink<'_, Box<[u32]>>,
    ) {
        let next = std::mem::take(&mut self.next);
        if subject.symmetry.is_some() {
            let state = self.assemble(&next);
            if subject.model.within_boundary(state) {
                let key = subject.key(state);
                sink.add(key, label, (!sink.knows(key)).then(|| next[..].into()));
            }
        } else {
            // A known state is within the boundary, so only new ones are assembled.
            let key = self.fingerprint(&next);
            if sink.knows(key) {
                sink.add(key, label, None);
            } else if subject.model.within_boundary(self.assemble(&next)) {
                sink.add(key, label, Some(next[..].into()));
            }
        }
        self.next = next;
    }

    #[inline]
    fn fingerprint(&self, words: &[u32]) -> u64 {
        let (locals, list) = words[ACTORS..].split_at(self.actors);
        let last = words[LAST_DELIVERED];
        fingerprint(&Parts {
            exact_timers: self.exact_timers,
            history: self.histories.fingerprint(words[HISTORY]),
            last_delivered: if last == NONE { 0 } else { self.envelopes.fingerprint(last) },
            network: self.kind.digest(list.iter().map(|envelope| self.envelopes.fingerprint(*envelope))),
            locals: locals.iter().map(|local| &**self.locals.get(*local)),
        })
    }
}
