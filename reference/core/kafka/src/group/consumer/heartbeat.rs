//! ConsumerGroupHeartbeat. A request is checked completely before it changes anything.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use super::{
    Connections, ConsumerConfig, ConsumerGroup, ConsumerGroupHeartbeat, ConsumerGroupHeartbeatResponse,
    JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH, Update,
};
use crate::Instant;
use crate::group::context::CoordinatorContext;
use crate::group::record::consumer::{Change, ConsumerMember, CurrentAssignment, MemberState};
use crate::group::state::{Group, State};
use crate::group::{CoordinatorError, GroupError, Refusal, STRING_MAX};

/// The longest heartbeat interval of a member that waits for partitions, which nobody reads until it asks.
const WAITING_INTERVAL: Duration = Duration::from_millis(500);

impl ConsumerGroupHeartbeat {
    /// Performs the checks that do not need the group, and that Kafka makes on any broker.
    ///
    /// # Errors
    /// If a field is invalid or the assignor is unknown.
    pub fn check(&self, config: &ConsumerConfig) -> Result<(), Refusal> {
        if let Some(fault) = self.fault() {
            return Err(Refusal::new(GroupError::InvalidRequest, fault.into()));
        }
        let names = || config.assignors.iter().map(|assignor| assignor.name());
        match &self.server_assignor {
            Some(wanted) if !names().any(|name| name == wanted) => {
                let known = Vec::from_iter(names()).join(", ");
                let message = format!("ServerAssignor {wanted:.100} is not supported. Use one of: {known}.");
                Err(Refusal::new(CoordinatorError::UnsupportedAssignor, message))
            }
            _ => Ok(()),
        }
    }

    fn fault(&self) -> Option<&'static str> {
        let is_blank = |text: &str| text.trim().is_empty();
        let epoch = self.member_epoch;
        let joins = epoch == JOIN_EPOCH;
        let needs_id = !self.generates_member_id || epoch > JOIN_EPOCH || epoch == LEAVE_EPOCH;
        let optional = [&self.instance_id, &self.rack_id, &self.subscribed_topic_regex].into_iter().flatten();
        let mut strings = optional
            .chain([&self.group_id, &self.member_id, &self.client_id, &self.client_host])
            .chain(self.subscribed_topic_names.iter().flatten());
        let faults = [
            (needs_id && is_blank(&self.member_id), "The member id is empty."),
            (is_blank(&self.group_id), "The group id is empty."),
            (self.instance_id.as_deref().is_some_and(is_blank), "The instance id is empty."),
            (self.rack_id.as_deref().is_some_and(is_blank), "The rack id is empty."),
            (
                joins && self.rebalance_timeout_ms.is_none(),
                "A joining member must set its rebalance timeout.",
            ),
            (
                joins && !self.owned.as_ref().is_some_and(BTreeSet::is_empty),
                "A joining member must send an empty list of partitions.",
            ),
            (joins && !self.has_subscription(), "A joining member must send topics or a regular expression."),
            (epoch == STATIC_LEAVE_EPOCH && self.instance_id.is_none(), "Epoch -2 needs an instance id."),
            (epoch < STATIC_LEAVE_EPOCH, "The member epoch is below -2."),
            (strings.any(|text| text.len() > STRING_MAX), "A string is longer than 32,767 bytes."),
        ];
        faults.into_iter().find_map(|(is_found, fault)| is_found.then_some(fault))
    }

    fn has_subscription(&self) -> bool {
        self.subscribed_topic_names.is_some() || self.subscribed_topic_regex.is_some()
    }
}

impl Group {
    /// ConsumerGroupHeartbeat.
    pub(super) fn consumer_heartbeat(
        &mut self,
        context: &mut CoordinatorContext,
        now: Instant,
        update: &mut Update,
        request: ConsumerGroupHeartbeat,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        if let State::Dead { write } = self.state {
            context.delete_again(now, &self.id, write);
            return Err(GroupError::CoordinatorNotAvailable.into());
        }
        let Some(consumer) = &mut self.consumer else {
            if request.member_epoch != JOIN_EPOCH {
                return Err(self.not_a_consumer_group());
            }
            let mut consumer = self.to_consumer_group(context, now)?;
            let response = consumer.heartbeat(context, now, request)?;
            self.upgrade(context, now, update, consumer);
            return Ok(response);
        };
        if consumer.connections.get_mut(&request.member_id).is_some_and(|it| !it.admit(request.connection)) {
            // Clients retry after this error, with every field and without looking for another coordinator.
            let message =
                "The member has used a newer connection, so this heartbeat may be stale. Try again.";
            return Err(Refusal::new(GroupError::CoordinatorLoadInProgress, message.into()));
        }
        if request.member_epoch >= JOIN_EPOCH {
            return consumer.heartbeat(context, now, request);
        }
        let ConsumerGroupHeartbeat { member_id, member_epoch, instance_id, .. } = request;
        consumer.member(&member_id, instance_id.as_deref())?;
        if member_epoch == STATIC_LEAVE_EPOCH {
            consumer.leave_temporarily(now, &member_id);
        } else {
            self.fence_members(context, now, update, &BTreeSet::from([member_id.clone()]));
        }
        Ok(ConsumerGroupHeartbeatResponse { member_id, member_epoch, ..Default::default() })
    }
}

impl ConsumerGroup {
    /// Handles the heartbeat of a member that joins or stays.
    fn heartbeat(
        &mut self,
        context: &mut CoordinatorContext,
        now: Instant,
        request: ConsumerGroupHeartbeat,
    ) -> Result<ConsumerGroupHeartbeatResponse, Refusal> {
        self.admit(context, &request)?;
        // A member sends every field when it joins, and when it may have missed a response.
        let is_full =
            request.rebalance_timeout_ms.is_some() && request.has_subscription() && request.owned.is_some();
        let id = if request.member_id.is_empty() { context.member_id("consumer") } else { request.member_id };
        if request.member_epoch == JOIN_EPOCH
            && let Some(instance) = &request.instance_id
        {
            self.replace_static_member(context, now, instance, &id);
        }
        self.connections.insert(id.clone(), Connections::new(request.connection));
        let mut old = self.members.get(&id).cloned().unwrap_or_default();
        if request.member_epoch == JOIN_EPOCH {
            // Clients leave out the kind of subscription that they do not use, and a predecessor may have used it.
            (old.topics, old.regex) = Default::default();
        }
        let member = ConsumerMember {
            instance_id: request.instance_id.or(old.instance_id),
            rack_id: request.rack_id.or(old.rack_id),
            client_id: request.client_id,
            client_host: request.client_host,
            topics: request.subscribed_topic_names.map_or(old.topics, Into::into),
            regex: request.subscribed_topic_regex.unwrap_or(old.regex),
            rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(old.rebalance_timeout_ms),
            assignor: request.server_assignor.or(old.assignor),
            classic: None,
        };
        if let Some(filter) = request.filter.filter(|_| !member.regex.is_empty())
            && self.filters.insert(member.regex.clone(), filter.clone()) != Some(filter)
        {
            self.refreshed = None;
        }
        let is_changed = self.update_member(context, now, &id, member, request.owned.as_ref());
        let current = self.current(&id);
        let interval = context.image.config_of(&self.id).heartbeat_interval;
        let waits = self.assignment_epoch < self.epoch || current.state == MemberState::UnreleasedPartitions;
        Ok(ConsumerGroupHeartbeatResponse {
            member_epoch: current.epoch,
            heartbeat_interval: if waits { interval.min(WAITING_INTERVAL) } else { interval },
            assignment: (is_full || is_changed).then(|| current.assigned.keys().copied().collect()),
            member_id: id,
        })
    }

    fn admit(&self, context: &CoordinatorContext, request: &ConsumerGroupHeartbeat) -> Result<(), Refusal> {
        let (image, instance) = (&*context.image, request.instance_id.as_deref());
        if !self.has_room_for(context, &request.member_id) {
            let message = format!("The group is full: group.consumer.max.size is {}.", image.config.max_size);
            return Err(Refusal::new(GroupError::GroupMaxSizeReached, message));
        }
        if request.member_epoch != JOIN_EPOCH {
            self.member(&request.member_id, instance)?;
            check_epoch(self.current(&request.member_id), request)?;
        } else if let Some(holder) = instance.and_then(|instance| self.statics.get(instance))
            // A classic member cannot say that it has left for a while.
            && self.member(holder, None)?.classic.is_none()
            && self.current(holder).epoch != STATIC_LEAVE_EPOCH
        {
            let message = format!("Member {holder:.100} has this instance id, and has not left.");
            return Err(Refusal::new(CoordinatorError::UnreleasedInstanceId, message));
        }
        if let Some(regex) = &request.subscribed_topic_regex
            && !regex.is_empty()
            && !self.regexes.contains_key(regex)
            && let Err(why) = (image.resolve_regex)(regex, image)
        {
            let message = format!("`{regex:.200}` is not a valid regular expression: {why}.");
            return Err(Refusal::new(CoordinatorError::InvalidRegularExpression, message));
        }
        Ok(())
    }

    /// Keeps a static member's partitions and their epochs (`groups/commit/7`), until its session expires.
    fn leave_temporarily(&mut self, now: Instant, id: &str) {
        let mut current = CurrentAssignment { epoch: STATIC_LEAVE_EPOCH, ..self.current(id).clone() };
        current.revoking.clear();
        self.change(Change::Current(id.into(), Some(current)));
        self.time_revocation(now, id);
    }
}

/// `groups/consumer/4`
fn check_epoch(current: &CurrentAssignment, request: &ConsumerGroupHeartbeat) -> Result<(), Refusal> {
    let epoch = request.member_epoch;
    let missed_response = epoch < current.epoch
        && epoch == current.previous_epoch
        && request
            .owned
            .as_ref()
            .is_some_and(|owned| owned.iter().all(|it| current.assigned.contains_key(it)));
    if epoch == current.epoch || missed_response {
        return Ok(());
    }
    let message = format!("The member's epoch is {}, not {epoch}. It must rejoin.", current.epoch);
    Err(Refusal::new(CoordinatorError::FencedMemberEpoch, message))
}
