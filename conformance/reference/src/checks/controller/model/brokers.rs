//! Registrations, heartbeats and sessions in the model.

use highwater_core::controller::{
    BrokerRegistration, BrokerStatus, ControllerError as Error, Heartbeat, Image, RegisterBroker,
};
use highwater_core::{Instant, NodeId, Offset};

use super::{Content, Context, Expected, Model, VERSION, supports, unless};

#[derive(Clone)]
pub(super) struct Session {
    ends: Instant,
    /// How far the broker has applied the metadata.
    applied: Offset,
    /// The end offset of the decision that moved its leaderships away.
    moved_by: Offset,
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

    fn fence(&mut self, id: NodeId, image: &Image) {
        if !self.brokers[&id].fenced {
            self.remove_from_partitions(id, false, image);
            self.edit(id, |broker| broker.fenced = true);
        }
    }

    pub(crate) fn has_session(&self, id: NodeId) -> bool {
        self.sessions.contains_key(&id)
    }

    fn begin_session(&mut self, id: NodeId, context: Context<'_>) {
        let ends = context.now + self.config.session_timeout;
        self.sessions.insert(id, Session { ends, applied: 0, moved_by: context.end });
    }

    /// Makes it the active controller at `now`, with its log at `end`. `former` is the broker on the former
    /// leader's node, and when that was last heard from.
    pub(crate) fn take_over(
        &mut self,
        now: Instant,
        end: Offset,
        former: Option<(NodeId, Instant)>,
        image: &Image,
    ) {
        let timeout = self.config.session_timeout;
        self.sessions.clear();
        for (&id, _) in self.brokers.iter().filter(|(_, broker)| !broker.fenced) {
            let heard = former.filter(|(former, _)| *former == id).map_or(now, |(_, heard)| heard);
            let ends = (heard + timeout).max(now + timeout / 4);
            self.sessions.insert(id, Session { ends, applied: 0, moved_by: end });
        }
        self.rebalance_at = self.config.rebalance_interval.map(|interval| now + interval);
        if self.features.is_empty() {
            for (name, level) in self.config.bootstrap_features.clone() {
                self.set_level(&name, level);
            }
        }
        self.elect_leaderless(image);
    }

    /// When the next unfenced broker's session ends, or the next rebalance is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let ends =
            self.sessions.iter().filter(|(id, _)| !self.brokers[id].fenced).map(|(_, session)| session.ends);
        ends.chain(self.rebalance_at).min()
    }

    pub(crate) fn elapse(&mut self, now: Instant, image: &Image) {
        let expired: Vec<NodeId> =
            self.sessions.iter().filter(|(_, it)| it.ends <= now).map(|(id, _)| *id).collect();
        for id in expired {
            self.fence(id, image);
            self.sessions.remove(&id);
        }
        if self.rebalance_at.is_some_and(|at| at <= now) {
            self.rebalance_at = self.config.rebalance_interval.map(|interval| now + interval);
            self.rebalance(image);
        }
    }

    pub(super) fn register(&mut self, request: &RegisterBroker, context: Context<'_>) -> Expected {
        let (id, directories) = (request.id, &request.directories);
        let old = self.brokers.get(&id).cloned();
        let same = old.as_ref().filter(|old| old.incarnation == request.incarnation);
        let is_taken =
            |directory| self.brokers.iter().any(|it| *it.0 != id && it.1.directories.contains(directory));
        let is_unfit = |at: usize| {
            directories[at].0 < 100
                || directories[..at].contains(&directories[at])
                || is_taken(&directories[at])
        };
        let has_unfit_disks =
            self.version() >= 17 && (directories.is_empty() || (0..directories.len()).any(is_unfit));
        let lacks_level =
            self.features.iter().any(|(name, level)| !supports(&request.features, name, *level));
        unless(&[
            (
                id.0 < 0 || has_unfit_disks || !request.features.contains_key(VERSION),
                Error::INVALID_REGISTRATION,
            ),
            (request.cluster != self.config.cluster, Error::INCONSISTENT_CLUSTER_ID),
            (same.is_none() && self.sessions.contains_key(&id), Error::DUPLICATE_BROKER_REGISTRATION),
            (lacks_level, Error::UNSUPPORTED_VERSION),
        ])?;
        let was_clean = old.as_ref().is_some_and(|old| old.epoch == request.previous_broker_epoch);
        let new = if let Some(same) = same {
            registration(request, same.epoch, same.fenced, same.in_controlled_shutdown)
        } else {
            self.remove_from_partitions(id, !was_clean, context.image);
            registration(request, context.registered_at, true, false)
        };
        let epoch = new.epoch;
        self.brokers.insert(id, new);
        if same.is_none() {
            self.follow_replicas(id, was_clean);
        }
        self.begin_session(id, context);
        Ok(Content::Numbers(epoch, 0))
    }

    /// Admits a broker that has registered in ZooKeeper, which takes effect at once.
    pub(crate) fn admit(&mut self, request: &RegisterBroker, context: Context<'_>) {
        let (id, epoch) = (request.id, context.registered_at);
        if self.brokers.contains_key(&id) {
            self.remove_from_partitions(id, true, context.image);
        }
        self.brokers.insert(id, registration(request, epoch, false, false));
        self.elect_leaderless(context.image);
        self.begin_session(id, context);
    }

    pub(super) fn heartbeat(&mut self, request: &Heartbeat, context: Context<'_>) -> Expected {
        let (image, id) = (context.image, request.id);
        self.check_broker_epoch(id, request.broker_epoch)?;
        let BrokerRegistration { fenced, in_controlled_shutdown: is_leaving, epoch, .. } = self.brokers[&id];
        let caught_up = request.metadata_offset > epoch;
        let moved_by =
            self.sessions.get(&id).filter(|_| is_leaving).map_or(context.end, |session| session.moved_by);
        let mut should_shut_down = request.want_shut_down;
        if fenced {
            if caught_up && !is_leaving && !request.want_fence && !request.want_shut_down {
                self.edit(id, |broker| broker.fenced = false);
                self.elect_leaderless(image);
            }
        } else if is_leaving {
            let knows = |(other, session): (&NodeId, &Session)| {
                !self.is_active(*other) || session.applied >= moved_by
            };
            should_shut_down = self.sessions.iter().all(knows) && !self.leads_anything(id);
        } else if request.want_fence {
            self.fence(id, image);
        } else if request.want_shut_down && self.leads_anything(id) {
            self.edit(id, |broker| broker.in_controlled_shutdown = true);
            self.remove_from_partitions(id, false, image);
            should_shut_down = false;
        }
        self.sessions.insert(
            id,
            Session {
                ends: context.now + self.config.session_timeout,
                applied: request.metadata_offset,
                moved_by,
            },
        );
        if should_shut_down {
            self.fence(id, image);
            self.sessions.remove(&id);
        }
        Ok(Content::Standing(BrokerStatus { caught_up, fenced: self.brokers[&id].fenced, should_shut_down }))
    }

    pub(super) fn unregister(&mut self, id: NodeId, image: &Image) -> Expected {
        unless(&[(!self.brokers.contains_key(&id), Error::BROKER_ID_NOT_REGISTERED)])?;
        self.remove_from_partitions(id, false, image);
        self.brokers.remove(&id);
        self.sessions.remove(&id);
        Ok(Content::None)
    }
}
