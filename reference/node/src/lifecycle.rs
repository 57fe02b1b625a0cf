//! A broker's lifecycle with its controller: registration, heartbeats and controlled shutdown (KIP-631,
//! KIP-841).
//!
//! | state | sends | ends when |
//! |---|---|---|
//! | registering | `RegisterBroker`, retried with backoff | a response has a broker epoch, or it is told to stop before its first attempt |
//! | registered | `Heartbeat`, periodically and as soon as it has caught up with the metadata | it is told to stop, or its epoch is stale or unknown |
//! | leaving | `Heartbeat` that asks to shut down | the controller allows it, or the timeout expires |
//! | left | nothing | never |
//!
//! A broker that is told to stop while registering first tries to learn the outcome. It may be registered
//! without knowing, and the next start needs the newest broker epoch to show that this shutdown was clean
//! (KIP-966).
//!
//! A broker asks to stay fenced until it has applied its own registration, because only then does it know
//! what it leads.
//!
//! After a crash, a broker's registration is refused until its old session expires. A broker in the active
//! controller's process need not wait for that ([`Node::end_earlier_session`]).

use std::time::Duration;

use highwater_core::controller::{self, BrokerStatus, ControllerError, Heartbeat, RegisterBroker};
use highwater_core::{Instant, Offset, Uuid};
use highwater_log::disk::Disk;

use crate::config::NodeConfig;
use crate::node::Node;
use crate::ports::{Fatal, Ports};
use crate::timers::Timer;

/// The Kafka error codes that a broker acts on.
mod code {
    pub(super) const STALE_BROKER_EPOCH: i16 = 77;
    pub(super) const BROKER_ID_NOT_REGISTERED: i16 = 102;
    pub(super) const INCONSISTENT_CLUSTER_ID: i16 = 104;
}

/// A broker's next request to its controller.
#[derive(Debug)]
pub(crate) enum Call {
    /// A registration, with its attempt number.
    Register(u64, Box<RegisterBroker>),
    /// A heartbeat, with its attempt number.
    Heartbeat(u64, Heartbeat),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Registering,
    Registered { broker_epoch: i64 },
    Leaving { broker_epoch: i64 },
    Left,
}

/// A broker's registration state.
///
/// - At most one attempt is in flight, numbered `attempt`. Responses to other attempts are ignored.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    incarnation: Uuid,
    /// The newest broker epoch. Until this incarnation has one, it is that of the last shutdown if that was
    /// clean, and otherwise -1.
    newest: i64,
    state: State,
    status: BrokerStatus,
    caught_up: bool,
    attempt: u64,
    open: bool,
    is_expedited: bool,
    armed: Option<Instant>,
    shut_down: Option<Instant>,
    /// Whether it was told to stop while registering.
    leaves_when_registered: bool,
    reported: Option<i16>,
    /// When the active controller last reported the broker's standing.
    heard: Option<Instant>,
    heartbeat_interval: Duration,
    backoff: Duration,
}

impl Lifecycle {
    /// Creates the state of a starting broker. `previous_broker_epoch` is that of the last clean shutdown, or
    /// -1.
    pub(crate) fn new(
        config: &NodeConfig,
        incarnation: Uuid,
        previous_broker_epoch: i64,
        ports: &mut Ports,
    ) -> Self {
        let mut lifecycle = Self {
            incarnation,
            newest: previous_broker_epoch,
            state: State::Registering,
            status: BrokerStatus { caught_up: false, fenced: true, should_shut_down: false },
            caught_up: false,
            attempt: 0,
            open: false,
            is_expedited: false,
            armed: None,
            shut_down: None,
            leaves_when_registered: false,
            reported: None,
            heard: None,
            heartbeat_interval: config.broker_heartbeat_interval,
            backoff: config.broker_registration_backoff,
        };
        lifecycle.expedite(ports);
        lifecycle
    }

    /// The newest broker epoch, if registered.
    pub(crate) fn broker_epoch(&self) -> Option<i64> {
        match self.state {
            State::Registered { broker_epoch } | State::Leaving { broker_epoch } => Some(broker_epoch),
            State::Registering | State::Left => None,
        }
    }

    /// The broker epoch to record on a clean shutdown.
    pub(crate) fn newest_epoch(&self) -> i64 {
        self.newest
    }

    /// When the active controller last reported the broker's standing.
    pub(crate) fn last_heard(&self) -> Option<Instant> {
        self.heard
    }

    /// Whether the broker is fenced, according to the controller's last response.
    pub(crate) fn fenced(&self) -> bool {
        self.status.fenced
    }

    /// Whether the broker has left, or stopped before registering.
    pub(crate) fn left(&self) -> bool {
        self.state == State::Left
    }

    /// Sets whether the broker has applied its own registration.
    pub(crate) fn set_caught_up(&mut self, ports: &mut Ports, caught_up: bool) {
        if caught_up && !self.caught_up {
            self.expedite(ports);
        }
        self.caught_up = caught_up;
    }

    /// Starts a controlled shutdown that may take up to `timeout`.
    pub(crate) fn leave(&mut self, ports: &mut Ports, timeout: Duration) {
        match self.state {
            State::Registering if self.attempt == 0 => return self.depart(ports),
            State::Registering => self.leaves_when_registered = true,
            State::Registered { broker_epoch } => {
                self.state = State::Leaving { broker_epoch };
                self.expedite(ports);
            }
            State::Leaving { .. } | State::Left => return,
        }
        let deadline = Some(ports.now + timeout);
        ports.timers.arm(Timer::ShutDown, &mut self.shut_down, deadline);
    }

    /// Handles the timeout of [`Lifecycle::leave`].
    pub(crate) fn on_shutdown_timeout(&mut self, ports: &mut Ports) {
        self.shut_down = None;
        self.depart(ports);
    }

    /// Handles the timer for the next attempt.
    pub(crate) fn run_out(&mut self) {
        self.armed = None;
    }

    /// Returns the next request, if one is due and none is in flight. `listed` supplies the remaining fields
    /// of a registration.
    pub(crate) fn next_call(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        applied: Offset,
        listed: impl FnOnce(&NodeConfig) -> RegisterBroker,
    ) -> Option<Call> {
        if self.open || self.armed.is_some_and(|deadline| deadline > ports.now) || self.state == State::Left {
            return None;
        }
        ports.timers.arm(Timer::Lifecycle, &mut self.armed, None);
        self.open = true;
        self.is_expedited = false;
        self.attempt += 1;
        let Some(broker_epoch) = self.broker_epoch() else {
            let register = RegisterBroker {
                incarnation: self.incarnation,
                previous_broker_epoch: self.newest,
                ..listed(config)
            };
            return Some(Call::Register(self.attempt, Box::new(register)));
        };
        let heartbeat = Heartbeat {
            id: config.node_id,
            broker_epoch,
            metadata_offset: applied,
            want_fence: !self.caught_up,
            want_shut_down: matches!(self.state, State::Leaving { .. }),
        };
        Some(Call::Heartbeat(self.attempt, heartbeat))
    }

    /// Handles an attempt that got no response, or one from a node that is not the controller.
    pub(crate) fn failed(&mut self, ports: &mut Ports, attempt: u64) {
        if self.close(attempt) {
            self.pause(ports, self.backoff);
        }
    }

    /// Handles a registration response.
    pub(crate) fn registered(
        &mut self,
        ports: &mut Ports,
        attempt: u64,
        answer: Result<i64, ControllerError>,
    ) -> Result<(), Fatal> {
        if !self.close(attempt) || self.state != State::Registering {
            return Ok(());
        }
        match answer {
            Ok(broker_epoch) => {
                self.state = match self.leaves_when_registered {
                    true => State::Leaving { broker_epoch },
                    false => State::Registered { broker_epoch },
                };
                self.newest = broker_epoch;
                self.caught_up = false;
                self.reported = None;
                self.pause(ports, Duration::ZERO);
            }
            Err(error) if error.code == code::INCONSISTENT_CLUSTER_ID => {
                return Err(Fatal::new("the controller rejected this broker", error.message));
            }
            Err(error) => {
                self.report(ports, "registration", &error);
                self.pause(ports, self.backoff);
            }
        }
        Ok(())
    }

    /// Handles a heartbeat response.
    pub(crate) fn heard(
        &mut self,
        ports: &mut Ports,
        attempt: u64,
        answer: Result<BrokerStatus, ControllerError>,
    ) {
        if !self.close(attempt) || self.state == State::Left {
            return;
        }
        match answer {
            Ok(status) => {
                self.status = status;
                self.heard = Some(ports.now);
                self.reported = None;
                match self.state {
                    State::Leaving { .. } if status.should_shut_down => self.depart(ports),
                    // It is only waiting for leaderships to move, which happens soon.
                    State::Leaving { .. } => self.pause(ports, self.backoff),
                    _ => self.pause(ports, self.heartbeat_interval),
                }
            }
            Err(error)
                if error.code == code::STALE_BROKER_EPOCH || error.code == code::BROKER_ID_NOT_REGISTERED =>
            {
                self.report(ports, "heartbeat", &error);
                if matches!(self.state, State::Leaving { .. }) {
                    // It is permanently fenced, so it leads nothing.
                    return self.depart(ports);
                }
                self.state = State::Registering;
                self.status.fenced = true;
                self.caught_up = false;
                self.pause(ports, Duration::ZERO);
            }
            Err(error) => {
                self.report(ports, "heartbeat", &error);
                self.pause(ports, self.backoff);
            }
        }
    }

    /// Makes the next attempt due now, or as soon as the one in flight is answered.
    pub(crate) fn expedite(&mut self, ports: &mut Ports) {
        if self.open {
            self.is_expedited = true;
        } else {
            self.pause(ports, Duration::ZERO);
        }
    }

    fn close(&mut self, attempt: u64) -> bool {
        let mine = self.open && attempt == self.attempt;
        if mine {
            self.open = false;
        }
        mine
    }

    fn pause(&mut self, ports: &mut Ports, pause: Duration) {
        let deadline = Some(if self.is_expedited { ports.now } else { ports.now + pause });
        ports.timers.arm(Timer::Lifecycle, &mut self.armed, deadline);
    }

    fn depart(&mut self, ports: &mut Ports) {
        self.state = State::Left;
        ports.timers.arm(Timer::Lifecycle, &mut self.armed, None);
        ports.timers.arm(Timer::ShutDown, &mut self.shut_down, None);
    }

    /// Reports a rejection, unless it repeats the previous one.
    fn report(&mut self, ports: &mut Ports, of: &str, error: &ControllerError) {
        if self.reported.replace(error.code) != Some(error.code) {
            ports.report(format!("{of} refused by the controller ({}): {}", error.code, error.message));
        }
    }
}

impl<D: Disk> Node<D> {
    /// Expires the session of an earlier process on this node's directory, before its broker registers with its own
    /// controller. That process is dead, since this one has the directory's lock. It is fenced as on any expiry, and
    /// the registration then shows whether it stopped cleanly. A process on another directory keeps its session.
    pub(crate) fn end_earlier_session(&mut self) {
        let (Some(control), Some(broker)) = (&mut self.control, &self.broker) else { return };
        let id = self.config.node_id;
        let Some(old) = control.core.image().broker(id) else { return };
        // Before metadata version 3.7, registrations name no directories.
        let is_here = match old.directories.is_empty() {
            true => old.endpoints == self.config.listeners,
            false => old.directories.contains(&self.config.directory_id),
        };
        if is_here && old.incarnation != broker.lifecycle.incarnation {
            control.core.expire(self.ports.now, controller::Timer::Session(id));
        }
    }
}
