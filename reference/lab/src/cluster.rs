//! Runs hosts in a lab.

use std::fmt::Display;

use highwater_core::Instant;

use crate::host::Host;
use crate::{Driver, Lab};

type Core<C> = <<C as Cluster>::Host as Host>::Core;
type Record<C> = <<C as Cluster>::Host as Host>::Record;
type Effect<C> = <<C as Cluster>::Host as Host>::Effect;

/// A group of [hosts](crate::host) in a lab. A protocol says what its events and effects mean, and gets timers, flushes and a [`Driver`] in return.
pub trait Cluster: Sized {
    /// Identifies a host.
    type Id: Copy + Ord + Display;
    /// A message, or anything else that happens at a set time.
    type Event;
    /// A core with its disk.
    type Host: Host;

    /// The cluster's lab.
    fn lab_mut(&mut self) -> &mut Lab<Self::Id, Self::Event>;

    /// A host. Panics if there is none with this id.
    fn host(&self, id: Self::Id) -> &Self::Host;

    /// Like [`Cluster::host`].
    fn host_mut(&mut self, id: Self::Id) -> &mut Self::Host;

    /// Passes an event to a core, usually through [`Cluster::act`].
    fn on_event(&mut self, event: Self::Event);

    /// Sends the message of an effect, or checks an invariant. The host has already applied a write.
    fn on_effect(&mut self, id: Self::Id, effect: Effect<Self>, arrived: &[Record<Self>]);

    /// Checks the state of a host whose effects have all been carried out.
    fn after_step(&mut self, _id: Self::Id) {}

    /// See [`Driver::is_ready`].
    fn can_happen(&self, _index: usize) -> bool {
        true
    }

    /// Whether a host's flushes wait for [`Cluster::flush`]. Otherwise they complete at the end of the step.
    fn has_slow_disk(&self, id: Self::Id) -> bool;

    /// Describes a core's role. While the lab records a story, each change of it adds a line.
    fn role(_core: &Core<Self>) -> Option<String> {
        None
    }

    /// A host's core, while it runs.
    fn core(&self, id: Self::Id) -> Option<&Core<Self>> {
        self.host(id).core()
    }

    /// Passes an input to a core, if it runs, and carries out the effects. `arrived` are the records that came with the input.
    fn act(&mut self, id: Self::Id, arrived: &[Record<Self>], input: impl FnOnce(&mut Core<Self>, Instant)) {
        self.call(id, |host, now| host.core_mut().map(|core| input(core, now)));
        self.carry_out(id, arrived);
    }

    /// Calls a host, and leaves the effects for [`Cluster::carry_out`].
    fn call<T>(&mut self, id: Self::Id, action: impl FnOnce(&mut Self::Host, Instant) -> T) -> T {
        let (now, is_recording) = (self.lab_mut().time_of(id), self.lab_mut().story.is_recording());
        let role = |cluster: &Self| cluster.core(id).filter(|_| is_recording).and_then(Self::role);
        let before = role(self);
        let result = action(self.host_mut(id), now);
        if let Some(after) = role(self).filter(|after| before.as_ref() != Some(after)) {
            self.lab_mut().story.tell(|| format!("  {id} is {after}"));
        }
        result
    }

    /// Carries out a core's effects in order.
    fn carry_out(&mut self, id: Self::Id, arrived: &[Record<Self>]) {
        let now = self.lab_mut().time_of(id);
        while let Some(effect) = self.host_mut(id).poll(now, arrived) {
            self.on_effect(id, effect, arrived);
        }
        self.after_step(id);
        if !self.has_slow_disk(id) {
            self.flush(id);
        }
    }

    /// Completes a host's pending flush, if it has one.
    fn flush(&mut self, id: Self::Id) {
        if self.call(id, Host::flush) {
            self.carry_out(id, &[]);
        }
    }
}

impl<C: Cluster> Driver for C {
    type Id = C::Id;
    type Event = C::Event;
    type Violation = String;

    fn lab(&mut self) -> &mut Lab<C::Id, C::Event> {
        self.lab_mut()
    }

    fn receive(&mut self, event: C::Event) {
        self.on_event(event);
    }

    fn deadline(&self, id: C::Id) -> Option<Instant> {
        self.host(id).deadline()
    }

    fn wake(&mut self, id: C::Id) {
        self.call(id, Host::elapse);
        self.carry_out(id, &[]);
    }

    fn is_ready(&self, index: usize) -> bool {
        self.can_happen(index)
    }
}
