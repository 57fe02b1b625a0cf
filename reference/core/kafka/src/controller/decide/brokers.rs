//! Broker registration, heartbeats, fencing, controlled shutdown and unregistration.

use alloc::format;
use alloc::vec::Vec;

use super::isr::BrokerChange;
use super::{Decision, listed};
use crate::controller::directory_id;
use crate::controller::image::BrokerRegistration;
use crate::controller::message::{BrokerStatus, ControllerError, Heartbeat, RegisterBroker};
use crate::controller::record::{
    BrokerRegistrationChangeRecord, MetadataVersion, RegisterBrokerRecord, SupportedFeature,
    UnregisterBrokerRecord,
};
use crate::controller::rules::UncleanRegistration;
use crate::{NodeId, Offset};

/// What the active controller knows about a broker that is not in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) struct BrokerHeartbeatState {
    /// The lowest end offset of applied metadata among the active brokers.
    pub(in crate::controller) lowest_applied: Offset,
    /// The end offset of the records that moved the broker's leaderships away.
    pub(in crate::controller) moved_by: Offset,
}

impl Decision<'_> {
    /// Handles a new or repeated registration, and returns the broker epoch. `is_alive` says whether the
    /// current registration has a session.
    pub(in crate::controller) fn register(
        &mut self,
        request: &RegisterBroker,
        is_alive: bool,
    ) -> Result<i64, ControllerError> {
        let old = self.image.broker(request.id).cloned();
        self.check_registration(request, old.as_ref(), is_alive)?;
        let same = old.as_ref().filter(|old| old.incarnation == request.incarnation);
        let was_clean = old.as_ref().is_some_and(|old| old.epoch == request.previous_broker_epoch);
        let (epoch, fenced, in_controlled_shutdown) = match same {
            Some(same) => (same.epoch, same.fenced, same.in_controlled_shutdown),
            None => {
                self.begin_anew(request.id, was_clean);
                self.follow_replicas(request.id, &request.directories, was_clean);
                // The registration must be the last record, or its offset would not be known yet.
                (self.offset_of_next_record(), true, false)
            }
        };
        let feature = |(name, &(lowest, highest)): (&_, &(i16, i16))| SupportedFeature {
            name: Clone::clone(name),
            lowest,
            highest,
        };
        self.record(RegisterBrokerRecord {
            broker: request.id,
            is_migrating: false,
            incarnation: request.incarnation,
            broker_epoch: epoch,
            endpoints: request.listeners.clone(),
            features: request.features.iter().map(feature).collect(),
            rack: request.rack.clone(),
            fenced,
            in_controlled_shutdown,
            directories: request.directories.clone(),
            cordoned_directories: None,
        });
        Ok(epoch)
    }

    /// Admits a broker that registered elsewhere, and lets it lead.
    pub(in crate::controller) fn admit(&mut self, registration: RegisterBrokerRecord) {
        if self.image.broker(registration.broker).is_some() {
            self.begin_anew(registration.broker, false);
        }
        self.record(registration);
        self.elect_leaderless();
    }

    /// Removes the broker's previous incarnation from all leaderships and ISRs. Whether it stays eligible
    /// depends on whether it shut down cleanly.
    fn begin_anew(&mut self, broker: NodeId, was_clean: bool) {
        let hosted: Vec<_> = self.image.hosted_by(broker).collect();
        let loses = self.has_elr() && !was_clean;
        let change = match self.rules.unclean_registration() {
            UncleanRegistration::LeavesElr if loses => BrokerChange::LostRecords(broker),
            _ => BrokerChange::Goes(broker),
        };
        self.update_partitions(hosted, Some(change));
    }

    /// The offset that this decision's next record will get. It follows the earlier records, and the record
    /// that begins the transaction if one is needed.
    fn offset_of_next_record(&self) -> Offset {
        let before = self.records.len();
        let is_transaction =
            before + 1 > self.config.records_per_batch_max && self.version().has_transactions();
        self.next + before as Offset + Offset::from(is_transaction)
    }

    fn check_registration(
        &self,
        request: &RegisterBroker,
        old: Option<&BrokerRegistration>,
        is_alive: bool,
    ) -> Result<(), ControllerError> {
        let id = request.id.0;
        let invalid = |message| Err(ControllerError::new(ControllerError::INVALID_REGISTRATION, message));
        if id < 0 {
            return invalid(format!("broker id {id} is negative"));
        }
        if request.cluster != self.config.cluster {
            let message = format!(
                "broker {id} belongs to cluster {}, this is {}",
                request.cluster, self.config.cluster
            );
            return Err(ControllerError::new(ControllerError::INCONSISTENT_CLUSTER_ID, message));
        }
        if is_alive && old.is_some_and(|old| old.incarnation != request.incarnation) {
            let message = format!(
                "another process is registered as broker {id} and lives; if it was just restarted, try again when its session has ended"
            );
            return Err(ControllerError::new(ControllerError::DUPLICATE_BROKER_REGISTRATION, message));
        }
        if self.version().has_directories() {
            self.check_directories(request)?;
        }
        if !request.features.contains_key(MetadataVersion::FEATURE) {
            return invalid(format!(
                "broker {id} does not say which levels of {} it supports",
                MetadataVersion::FEATURE
            ));
        }
        for (name, &level) in self.image.features() {
            let (lowest, highest) = request.features.get(name).copied().unwrap_or((0, 0));
            if level < lowest || level > highest {
                let message = format!(
                    "broker {id} supports {name} from {lowest} to {highest}, the cluster is at {level}"
                );
                return Err(ControllerError::new(ControllerError::UNSUPPORTED_VERSION, message));
            }
        }
        Ok(())
    }

    fn check_directories(&self, request: &RegisterBroker) -> Result<(), ControllerError> {
        let id = request.id.0;
        let mut directories = request.directories.clone();
        directories.sort_unstable();
        let others = self.image.brokers().iter().filter(|(other, _)| **other != request.id);
        let owner = others
            .filter(|(_, other)| other.directories.iter().any(|directory| directories.contains(directory)))
            .map(|(other, _)| *other)
            .next();
        let message = if directories.is_empty() {
            format!("broker {id} names no log directory")
        } else if directory_id::is_reserved(directories[0]) {
            format!("broker {id} names the directory id {}, which is reserved", directories[0].0)
        } else if directories.windows(2).any(|pair| pair[0] == pair[1]) {
            format!("broker {id} names a log directory twice")
        } else if let Some(owner) = owner {
            format!("broker {id} names a log directory of broker {}", listed(&[owner]))
        } else {
            return Ok(());
        };
        Err(ControllerError::new(ControllerError::INVALID_REGISTRATION, message))
    }

    /// Handles a heartbeat, which may request a state change. The broker states of KIP-631 are fenced,
    /// unfenced, in controlled shutdown, and free to stop.
    pub(in crate::controller) fn heartbeat(
        &mut self,
        request: Heartbeat,
        status: BrokerHeartbeatState,
    ) -> Result<BrokerStatus, ControllerError> {
        self.check_broker_epoch(request.id, request.broker_epoch)?;
        let Some(broker) = self.image.broker(request.id) else {
            return Err(ControllerError::not_registered(request.id));
        };
        let caught_up = request.metadata_offset > broker.epoch;
        let (fenced, in_controlled_shutdown) = (broker.fenced, broker.in_controlled_shutdown);
        let should_shut_down = if fenced {
            // A broker that has begun to shut down cannot come back under the same registration.
            if !request.want_shut_down && !request.want_fence && caught_up && !in_controlled_shutdown {
                self.unfence(request.id);
            }
            request.want_shut_down
        } else if in_controlled_shutdown {
            status.moved_by <= status.lowest_applied && !self.leads_anything(request.id)
        } else if request.want_shut_down && !request.want_fence && self.leads_anything(request.id) {
            self.enter_controlled_shutdown(request.id);
            false
        } else {
            request.want_shut_down
        };
        if !fenced && (should_shut_down || request.want_fence && !in_controlled_shutdown) {
            self.fence(request.id);
        }
        let fenced = self.image.broker(request.id).is_some_and(|broker| broker.fenced);
        Ok(BrokerStatus { caught_up, fenced, should_shut_down })
    }

    fn leads_anything(&self, broker: NodeId) -> bool {
        let leads = |(topic, index)| {
            self.image.partition(topic, index).is_some_and(|partition| partition.leader == Some(broker))
        };
        self.image.hosted_by(broker).any(leads)
    }

    /// Removes the broker from its leaderships and ISRs, then fences it. In this order, any committed prefix
    /// is consistent.
    pub(in crate::controller) fn fence(&mut self, broker: NodeId) {
        let hosted: Vec<_> = self.image.hosted_by(broker).collect();
        self.update_partitions(hosted, Some(BrokerChange::Goes(broker)));
        self.change_broker_status(broker, 1, 0);
    }

    /// Fences several brokers, each as if the others were still active, so that one's records undo another's.
    pub(in crate::controller) fn fence_from_one_base(&mut self, brokers: &[NodeId]) {
        let mut all = Vec::new();
        for &broker in brokers {
            self.fence(broker);
            all.append(&mut self.records.clone());
            self.take_back();
        }
        all.into_iter().for_each(|record| self.record(record));
    }

    /// Unfences the broker, and elects it for partitions that have no leader.
    fn unfence(&mut self, broker: NodeId) {
        self.change_broker_status(broker, -1, 0);
        self.elect_leaderless();
    }

    /// Removes the broker from its leaderships and ISRs, while it keeps running for a time (KIP-841).
    fn enter_controlled_shutdown(&mut self, broker: NodeId) {
        self.change_broker_status(broker, 0, 1);
        let hosted: Vec<_> = self.image.hosted_by(broker).collect();
        self.update_partitions(hosted, Some(BrokerChange::Goes(broker)));
    }

    fn change_broker_status(&mut self, broker: NodeId, fenced: i8, in_controlled_shutdown: i8) {
        let Some(broker_epoch) = self.image.broker(broker).map(|broker| broker.epoch) else { return };
        self.record(BrokerRegistrationChangeRecord {
            broker,
            broker_epoch,
            fenced,
            in_controlled_shutdown,
            directories: Vec::new(),
            cordoned_directories: None,
        });
    }

    /// Unregisters the broker. Its replicas remain until they are reassigned.
    pub(in crate::controller) fn unregister(&mut self, broker: NodeId) -> Result<(), ControllerError> {
        let registration =
            self.image.broker(broker).ok_or_else(|| ControllerError::not_registered(broker))?;
        let broker_epoch = registration.epoch;
        let hosted: Vec<_> = self.image.hosted_by(broker).collect();
        self.update_partitions(hosted, Some(BrokerChange::Goes(broker)));
        self.record(UnregisterBrokerRecord { broker, broker_epoch });
        Ok(())
    }

    /// Elects leaders for leaderless partitions that have a candidate. This is needed after a configuration
    /// change, or after taking over from a controller that had not finished.
    pub(in crate::controller) fn elect_leaderless(&mut self) {
        let leaderless: Vec<_> = self.image.leaderless().collect();
        self.update_partitions(leaderless, None);
    }
}
