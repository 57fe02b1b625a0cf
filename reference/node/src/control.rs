//! A node's controller core: routes requests to it and appends its records.

use std::collections::{BTreeMap, VecDeque};

use highwater_core::batch::BatchBuilder;
use highwater_core::controller::{
    Controller, ControllerError, ControllerRequest, ControllerResponse, Effect, KeptRecord, MetadataRecord,
    MetadataVersion, Reassignment,
};
use highwater_core::partition::PartitionError;
use highwater_core::{Epoch, Instant, NodeId, Token, Uuid};
use highwater_log::disk::Disk;

use crate::message::PeerRequest;
use crate::node::Node;
use crate::ports::{Caller, Fatal, RequestContext};

/// A controller core and its pending requests.
///
/// - `waiting` has an entry for each request that the core has accepted and not yet answered.
#[derive(Debug)]
pub(crate) struct Control {
    pub(crate) core: Controller,
    waiting: BTreeMap<Token, Caller>,
    next: Token,
    limit: usize,
    /// The SCRAM credentials of a new cluster.
    bootstrap: VecDeque<KeptRecord>,
}

impl Control {
    pub(crate) fn new(mut core: Controller, limit: usize, bootstrap: VecDeque<KeptRecord>) -> Self {
        core.reserve_bootstrap_records(bootstrap.len());
        Self { core, waiting: BTreeMap::new(), next: 0, limit, bootstrap }
    }

    /// Passes a request to the core. Returns an error response if too many are pending.
    pub(crate) fn ask(
        &mut self,
        now: Instant,
        caller: Caller,
        request: ControllerRequest,
    ) -> Option<ControllerResponse> {
        if self.waiting.len() >= self.limit {
            return Some(request.refused(too_many()));
        }
        let token = self.next;
        self.next += 1;
        self.waiting.insert(token, caller);
        self.core.handle(now, token, request);
        None
    }
}

/// The error for a request that arrives when too many are pending.
fn too_many() -> ControllerError {
    /// Kafka's `REQUEST_TIMED_OUT`, the closest match among its errors.
    const REQUEST_TIMED_OUT: i16 = 7;
    let message = "too many requests are pending; try again later".to_owned();
    ControllerError { code: REQUEST_TIMED_OUT, message }
}

impl<D: Disk> Node<D> {
    /// Runs [`Controller::assign_directories`] in a step of its own.
    ///
    /// # Errors
    /// The same, or if this node is not a controller.
    pub fn assign_directories(
        &mut self,
        now: Instant,
        broker: NodeId,
        broker_epoch: i64,
        replicas: &[(Uuid, i32, Uuid)],
    ) -> Result<Vec<Result<(), PartitionError>>, ControllerError> {
        self.decide(now, |core| core.assign_directories(broker, broker_epoch, replicas))
    }

    /// Runs [`Controller::alter_reassignments`] in a step of its own.
    ///
    /// # Errors
    /// If this node is not the active controller.
    pub fn alter_reassignments(
        &mut self,
        now: Instant,
        reassignments: &[Reassignment<'_>],
        may_change_factor: bool,
    ) -> Result<Vec<Result<(), ControllerError>>, ControllerError> {
        self.decide(now, |core| core.alter_reassignments(reassignments, may_change_factor))
    }

    fn decide<T>(
        &mut self,
        now: Instant,
        decide: impl FnOnce(&mut Controller) -> Result<T, ControllerError>,
    ) -> Result<T, ControllerError> {
        let mut result = Err(ControllerError::not_controller());
        self.step(now, |node| {
            if let Some(control) = &mut node.control {
                result = decide(&mut control.core);
            }
            Ok(())
        });
        result
    }

    /// Runs [`Controller::fail_directories`] in a step of its own, if this node is a controller.
    pub fn fail_directories(&mut self, now: Instant, broker: NodeId, broker_epoch: i64, failed: &[Uuid]) {
        self.step(now, |node| {
            if let Some(control) = &mut node.control {
                control.core.fail_directories(broker, broker_epoch, failed);
            }
            Ok(())
        });
    }

    /// Carries out the controller core's effects. Returns whether there were any.
    pub(crate) fn drain_controller(&mut self) -> Result<bool, Fatal> {
        let mut any = false;
        while let Some(effect) = self.control.as_mut().and_then(|control| control.core.poll()) {
            any = true;
            match effect {
                Effect::Append { epoch, records, metadata_version } => {
                    self.append_records(epoch, &records, metadata_version)?;
                }
                Effect::Reply { token, response } => {
                    let caller = self.control.as_mut().and_then(|control| control.waiting.remove(&token));
                    if let Some(caller) = caller {
                        self.controller_answered(caller, Some(response))?;
                    }
                }
            }
        }
        Ok(any)
    }

    fn append_records(
        &mut self,
        epoch: Epoch,
        records: &[MetadataRecord],
        metadata_version: MetadataVersion,
    ) -> Result<(), Fatal> {
        let now = self.ports.now;
        let count = u32::try_from(records.len()).map_err(|error| Fatal::new("a batch of metadata", error))?;
        let is_new = self.metadata.image.metadata_version().is_none();
        let timestamp = self.config.timestamp_ms(now);
        let appended = self.metadata.quorum.append(now, epoch, count, |extent| {
            let mut batch = BatchBuilder::new(extent.base, extent.epoch);
            let mut value = Vec::new();
            for record in records {
                value.clear();
                match (record, &mut self.control) {
                    // They take turns, so each attempt to begin the log writes them all, in however many batches.
                    (MetadataRecord::NoOp(_), Some(Control { bootstrap, .. }))
                        if is_new && !bootstrap.is_empty() =>
                    {
                        value.extend(bootstrap[0].bytes());
                        bootstrap.rotate_left(1);
                    }
                    _ => record.encode(metadata_version.of(record), &mut value),
                }
                batch.record(timestamp, None, Some(&value));
            }
            batch.build()
        })?;
        if let Some(control) = &mut self.control {
            match appended {
                Some(extent) => control.core.appended(extent),
                None => control.core.append_refused(now),
            }
        }
        self.drain_quorum()
    }

    /// Sends a request to the active controller, whether that is this node or another.
    pub(crate) fn ask_controller(&mut self, caller: Caller, request: ControllerRequest) -> Result<(), Fatal> {
        if self.config.zookeeper {
            return self.send_to_controller(crate::zookeeper_metadata::ELECTED, caller, request);
        }
        let Some(leader) = self.metadata.quorum.core().leader() else {
            return self.controller_answered(caller, None);
        };
        if leader == self.config.node_id {
            return self.serve_controller(caller, request);
        }
        if let Caller::Peer(token) = caller {
            // A node that is not the controller does not forward other brokers' requests.
            let refused = request.refused(ControllerError::not_controller());
            self.ports.answer_from_controller(Caller::Peer(token), Some(refused));
            return Ok(());
        }
        self.send_to_controller(leader, caller, request)
    }

    /// Sends a request through the driver. In ZooKeeper mode `to` is this node if the driver runs the controller itself.
    fn send_to_controller(
        &mut self,
        to: NodeId,
        caller: Caller,
        request: ControllerRequest,
    ) -> Result<(), Fatal> {
        let is_own = !matches!(caller, Caller::Client(_) | Caller::Peer(_));
        if !is_own && self.ports.outstanding() >= self.config.waiting_requests_max {
            return self.controller_answered(caller, Some(request.refused(too_many())));
        }
        let timeout = match caller {
            Caller::Register(_) | Caller::Heartbeat(_) => self.config.broker_session_timeout / 2,
            _ => self.config.controller_request_timeout,
        };
        self.ports.send(to, PeerRequest::Controller(request), RequestContext::Controller(caller), timeout);
        Ok(())
    }

    /// Passes a request to this node's controller core, which rejects it unless it is active.
    pub(crate) fn serve_controller(
        &mut self,
        caller: Caller,
        request: ControllerRequest,
    ) -> Result<(), Fatal> {
        if self.config.zookeeper {
            return self.send_to_controller(self.config.node_id, caller, request);
        }
        if let Caller::Register(_) = caller {
            self.end_earlier_session();
        }
        let refused = match &mut self.control {
            None => Some(request.refused(ControllerError::not_controller())),
            Some(control) => control.ask(self.ports.now, caller, request),
        };
        match refused {
            Some(response) => self.controller_answered(caller, Some(response)),
            None => Ok(()),
        }
    }

    /// Delivers the active controller's response to a caller, or `None` if there will be none.
    pub(crate) fn controller_answered(
        &mut self,
        caller: Caller,
        response: Option<ControllerResponse>,
    ) -> Result<(), Fatal> {
        match (&mut self.broker, caller) {
            (_, Caller::Peer(_) | Caller::Client(_)) => {
                self.ports.answer_from_controller(caller, response);
                Ok(())
            }
            (Some(broker), _) => broker.controller_answered(&mut self.ports, caller, response),
            (None, _) => Ok(()),
        }
    }
}
