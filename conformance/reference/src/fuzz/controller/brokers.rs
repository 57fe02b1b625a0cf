//! Registrations, heartbeats and sessions in the model.

use highwater_core::NodeId;
use highwater_core::controller::{
    BrokerRegistration, BrokerStanding, ControllerError as Error, Heartbeat, Image, RegisterBroker,
    RegisterBrokerRecord, SupportedFeature,
};

use super::model::{Model, VERSION, supports};
use super::{CLUSTER, CheckResult, Fact, Run, SESSION, Session, Verdict, unless};

pub(super) fn listed(features: &std::collections::BTreeMap<String, (i16, i16)>) -> Vec<SupportedFeature> {
    let feature =
        |(name, &(lowest, highest)): (&String, _)| SupportedFeature { name: name.clone(), lowest, highest };
    features.iter().map(feature).collect()
}

fn registration(
    request: &RegisterBroker,
    epoch: i64,
    fenced: bool,
    in_controlled_shutdown: bool,
) -> BrokerRegistration {
    BrokerRegistration {
        epoch,
        incarnation: request.incarnation,
        endpoints: request.listeners.clone(),
        features: request.features.clone(),
        rack: request.rack.clone(),
        fenced,
        in_controlled_shutdown,
        directories: request.directories.clone(),
        cordoned_directories: None,
        is_migrating: false,
    }
}

impl Model {
    fn edit(&mut self, id: NodeId, change: fn(&mut BrokerRegistration)) {
        self.brokers.get_mut(&id).into_iter().for_each(change);
    }

    pub(super) fn fence(&mut self, id: NodeId, image: &Image) {
        if !self.brokers[&id].fenced {
            self.remove_from_partitions(id, false, image);
            self.edit(id, |broker| broker.fenced = true);
        }
    }
}

impl Run<'_> {
    fn begin_session(&mut self, id: NodeId) {
        self.sessions.insert(id, Session { ends: self.now + SESSION, applied: 0, moved_by: self.end });
    }

    pub(super) fn register(&mut self, request: &RegisterBroker) -> Verdict {
        let (model, id, directories) = (&mut self.model, request.id, &request.directories);
        let old = model.brokers.get(&id).cloned();
        let same = old.as_ref().filter(|old| old.incarnation == request.incarnation);
        let is_taken =
            |directory| model.brokers.iter().any(|it| *it.0 != id && it.1.directories.contains(directory));
        let is_unfit = |at: usize| {
            directories[at].0 < 100
                || directories[..at].contains(&directories[at])
                || is_taken(&directories[at])
        };
        let has_unfit_disks =
            model.version() >= 17 && (directories.is_empty() || (0..directories.len()).any(is_unfit));
        let lacks_level =
            model.features.iter().any(|(name, level)| !supports(&request.features, name, *level));
        unless(&[
            (
                id.0 < 0 || has_unfit_disks || !request.features.contains_key(VERSION),
                Error::INVALID_REGISTRATION,
            ),
            (request.cluster != CLUSTER, Error::INCONSISTENT_CLUSTER_ID),
            (same.is_none() && self.sessions.contains_key(&id), Error::DUPLICATE_BROKER_REGISTRATION),
            (lacks_level, Error::UNSUPPORTED_VERSION),
        ])?;
        let was_clean = old.as_ref().is_some_and(|old| old.epoch == request.previous_broker_epoch);
        let new = if let Some(same) = same {
            registration(request, same.epoch, same.fenced, same.in_controlled_shutdown)
        } else {
            model.remove_from_partitions(id, !was_clean, self.core.image());
            registration(request, self.registered_at, true, false)
        };
        let epoch = new.epoch;
        model.brokers.insert(id, new);
        if same.is_none() {
            model.follow_replicas(id, was_clean);
        }
        self.begin_session(id);
        Ok(Fact::Numbers(epoch, 0))
    }

    /// Admits a broker that has registered in ZooKeeper, which takes effect at once.
    pub(super) fn admit(&mut self, request: &RegisterBroker) -> CheckResult {
        self.chance.step(format_args!("a registration elsewhere: {request:?}"));
        let (id, epoch) = (request.id, self.end);
        let record = RegisterBrokerRecord {
            broker: id,
            is_migrating: false,
            incarnation: request.incarnation,
            broker_epoch: epoch,
            endpoints: request.listeners.clone(),
            features: listed(&request.features),
            rack: request.rack.clone(),
            fenced: false,
            in_controlled_shutdown: false,
            directories: request.directories.clone(),
            cordoned_directories: None,
        };
        self.core.admit(self.now, record);
        self.drain()?;
        if self.model.brokers.contains_key(&id) {
            self.model.remove_from_partitions(id, true, self.core.image());
        }
        self.model.brokers.insert(id, registration(request, epoch, false, false));
        self.model.elect_leaderless(self.core.image());
        self.begin_session(id);
        self.settle("controller/broker/5")
    }

    pub(super) fn heartbeat(&mut self, request: &Heartbeat) -> Verdict {
        let (model, image, id) = (&mut self.model, self.core.image(), request.id);
        model.check_broker_epoch(id, request.broker_epoch)?;
        let BrokerRegistration { fenced, in_controlled_shutdown: is_leaving, epoch, .. } = model.brokers[&id];
        let caught_up = request.metadata_offset > epoch;
        let moved_by =
            self.sessions.get(&id).filter(|_| is_leaving).map_or(self.end, |session| session.moved_by);
        let mut should_shut_down = request.want_shut_down;
        if fenced {
            if caught_up && !is_leaving && !request.want_fence && !request.want_shut_down {
                model.edit(id, |broker| broker.fenced = false);
                model.elect_leaderless(image);
            }
        } else if is_leaving {
            let knows = |(other, session): (&NodeId, &Session)| {
                !model.is_active(*other) || session.applied >= moved_by
            };
            should_shut_down = self.sessions.iter().all(knows) && !model.leads_anything(id);
        } else if request.want_fence {
            model.fence(id, image);
        } else if request.want_shut_down && model.leads_anything(id) {
            model.edit(id, |broker| broker.in_controlled_shutdown = true);
            model.remove_from_partitions(id, false, image);
            should_shut_down = false;
        }
        self.sessions
            .insert(id, Session { ends: self.now + SESSION, applied: request.metadata_offset, moved_by });
        if should_shut_down {
            model.fence(id, image);
            self.sessions.remove(&id);
        }
        Ok(Fact::Standing(BrokerStanding { caught_up, fenced: model.brokers[&id].fenced, should_shut_down }))
    }

    pub(super) fn unregister(&mut self, id: NodeId) -> Verdict {
        unless(&[(!self.model.brokers.contains_key(&id), Error::BROKER_ID_NOT_REGISTERED)])?;
        self.model.remove_from_partitions(id, false, self.core.image());
        self.model.brokers.remove(&id);
        self.sessions.remove(&id);
        Ok(Fact::None)
    }
}
