//! One actor's local state and its reaction to an input. This mirrors `ActorModel::next_state`.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use highwater_search::fingerprint;
use stateright::actor::{
    Actor, ActorModelAction, ActorModelState, Command, Envelope, Id, Out, RandomChoices, Timers, is_no_op,
    is_no_op_with_timer,
};

pub(super) type Action<A> = ActorModelAction<<A as Actor>::Msg, <A as Actor>::Timer, <A as Actor>::Random>;

/// One actor's part of a state.
pub(super) struct Local<A: Actor> {
    state: Arc<A::State>,
    storage: Option<A::Storage>,
    pub(super) crashed: bool,
    timers: Timers<A::Timer>,
    choices: RandomChoices<A::Random>,
    /// The fingerprint of the state, the storage and the crashed flag.
    pub(super) own: u64,
    /// What Stateright hashes for the timers and for the choices: one word each, with no length.
    pub(super) timer_words: Vec<u64>,
    pub(super) choice_words: Vec<u64>,
    /// The number of values that it can choose from.
    pub(super) options: usize,
}

impl<A: Actor> PartialEq for Local<A> {
    fn eq(&self, other: &Self) -> bool {
        (&self.state, &self.storage, self.crashed, &self.timers, &self.choices)
            == (&other.state, &other.storage, other.crashed, &other.timers, &other.choices)
    }
}

/// Records the input of a hash.
struct Words(Vec<u64>);

impl Words {
    fn of(value: &impl Hash) -> Vec<u64> {
        let mut words = Self(Vec::new());
        value.hash(&mut words);
        words.0
    }
}

impl Hasher for Words {
    fn write(&mut self, bytes: &[u8]) {
        self.0.push(fingerprint(&bytes));
    }

    fn finish(&self) -> u64 {
        fingerprint(&self.0)
    }
}

/// An actor's new local state and the messages that it sends.
pub(super) type Reaction<A> = (Local<A>, Vec<Envelope<<A as Actor>::Msg>>);

impl<A: Actor> Local<A> {
    fn new(
        state: Arc<A::State>,
        storage: Option<A::Storage>,
        crashed: bool,
        timers: Timers<A::Timer>,
        choices: RandomChoices<A::Random>,
    ) -> Self {
        Self {
            own: fingerprint(&(&state, &storage, crashed)),
            timer_words: Words::of(&timers),
            choice_words: Words::of(&choices),
            options: choices.map.values().map(Vec::len).sum(),
            state,
            storage,
            crashed,
            timers,
            choices,
        }
    }

    pub(super) fn of<H>(state: &ActorModelState<A, H>, actor: usize) -> Self {
        Self::new(
            Arc::clone(&state.actor_states[actor]),
            state.actor_storages[actor].clone(),
            state.crashed[actor],
            state.timers_set[actor].clone(),
            state.random_choices[actor].clone(),
        )
    }

    /// Writes this part into a full state.
    pub(super) fn write<H>(&self, state: &mut ActorModelState<A, H>, actor: usize) {
        state.actor_states[actor] = Arc::clone(&self.state);
        state.actor_storages[actor].clone_from(&self.storage);
        state.crashed[actor] = self.crashed;
        if state.timers_set[actor] != self.timers {
            state.timers_set[actor] = self.timers.clone();
        }
        if state.random_choices[actor] != self.choices {
            state.random_choices[actor] = self.choices.clone();
        }
    }

    pub(super) fn fingerprint(&self) -> u64 {
        fingerprint(&(self.own, &self.timer_words, &self.choice_words))
    }

    /// The expiry of the timer at this position in the model's order.
    pub(super) fn timeout(&self, id: Id, position: usize) -> Action<A>
    where
        A::Timer: Ord,
    {
        let mut timers: Vec<_> = self.timers.iter().collect();
        timers.sort();
        ActorModelAction::Timeout(id, timers[position].clone())
    }

    /// The random choice at this position in the model's order.
    pub(super) fn choice(&self, id: Id, position: usize) -> Action<A> {
        let options =
            self.choices.map.iter().flat_map(|(key, values)| values.iter().map(move |value| (key, value)));
        let mut options: Vec<_> = options.collect();
        options.sort();
        let (key, random) = options[position];
        ActorModelAction::SelectRandom { actor: id, key: key.clone(), random: random.clone() }
    }

    /// Returns `None` if the action is not a step. A message that changes nothing is a step only in an
    /// ordered network.
    pub(super) fn react(
        &self,
        actor: &A,
        id: Id,
        action: &Action<A>,
        is_ordered: bool,
    ) -> Option<Reaction<A>> {
        let mut state = Cow::Borrowed(&*self.state);
        let mut out = Out::new();
        let (mut timers, mut choices) = (self.timers.clone(), self.choices.clone());
        let mut crashed = self.crashed;
        match action {
            ActorModelAction::Drop(_) => unreachable!("no actor takes part in the loss of a message"),
            ActorModelAction::Deliver { .. } if crashed => return None,
            ActorModelAction::Deliver { src, msg, .. } => {
                actor.on_msg(id, &mut state, *src, msg.clone(), &mut out);
                if is_no_op(&state, &out) && !is_ordered {
                    return None;
                }
            }
            ActorModelAction::Timeout(_, timer) => {
                actor.on_timeout(id, &mut state, timer, &mut out);
                if is_no_op_with_timer(&state, &out, timer) {
                    return None;
                }
                timers.cancel(timer);
            }
            ActorModelAction::Crash(_) => {
                timers.cancel_all();
                choices.map.clear();
                crashed = true;
            }
            ActorModelAction::Recover(_) => {
                state = Cow::Owned(actor.on_start(id, &self.storage, &mut out));
                crashed = false;
            }
            ActorModelAction::SelectRandom { key, random, .. } => {
                actor.on_random(id, &mut state, random, &mut out);
                choices.remove(key);
            }
        }
        let mut storage = self.storage.clone();
        let mut sent = Vec::new();
        for command in out {
            match command {
                Command::Send(dst, msg) => sent.push(Envelope { src: id, dst, msg }),
                Command::SetTimer(timer, _) => _ = timers.set(timer),
                Command::CancelTimer(timer) => _ = timers.cancel(&timer),
                Command::ChooseRandom(key, values) if values.is_empty() => _ = choices.remove(&key),
                Command::ChooseRandom(key, values) => choices.insert(key, values),
                Command::Save(saved) => storage = Some(saved),
            }
        }
        let state = match state {
            Cow::Borrowed(_) => Arc::clone(&self.state),
            Cow::Owned(state) => Arc::new(state),
        };
        Some((Self::new(state, storage, crashed, timers, choices), sent))
    }
}
