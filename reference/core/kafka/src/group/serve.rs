//! Request validation and dispatch that does not depend on a group's state.

use alloc::string::String;
use alloc::vec::Vec;

use super::message::*;
use super::state::{Group, millis};
use super::{Groups, Request, Response, Role, STRING_MAX, Transaction, admin, entry, offsets};
use crate::{Instant, Token};

/// Length of the suffix that a member id adds to the name: a dash and a UUID.
const MEMBER_ID_SUFFIX: usize = 37;

impl Groups {
    /// Handles a request. The response carries the same token and may come much later.
    pub fn submit(&mut self, now: Instant, token: Token, request: Request) {
        let error = match (&self.role, &request) {
            (Role::Leading { .. }, Request::Classic(request)) => self.check(request).err(),
            (
                Role::Leading { .. },
                Request::TxnOffsetCommit(OffsetCommit { group_id: id, .. }, _)
                | Request::ConsumerGroupDescribe(id),
            ) => (id.is_empty() || id.len() > STRING_MAX).then_some(GroupError::InvalidGroupId),
            (Role::Leading { .. }, _) => None,
            // A change of coordinator should not make members rejoin.
            (Role::Loading, Request::Classic(GroupRequest::Heartbeat(_))) => {
                return self.context.reply(token, GroupResponse::Heartbeat(None));
            }
            // Kafka's Java consumer throws if SyncGroup says that the coordinator is loading.
            (Role::Loading, Request::Classic(GroupRequest::Sync(_))) => Some(GroupError::RebalanceInProgress),
            (Role::Loading, _) => Some(GroupError::CoordinatorLoadInProgress),
            (Role::Standby, _) => Some(GroupError::NotCoordinator),
        };
        match error {
            Some(error) => self.context.reply(token, request.refused(error)),
            None => self.dispatch(now, token, request),
        }
    }

    fn dispatch(&mut self, now: Instant, token: Token, request: Request) {
        match request {
            Request::Classic(
                GroupRequest::Join(JoinGroup { ref group_id, .. })
                | GroupRequest::Sync(SyncGroup { ref group_id, .. })
                | GroupRequest::Heartbeat(Heartbeat { ref group_id, .. })
                | GroupRequest::Leave(LeaveGroup { ref group_id, .. }),
            ) if self.is_consumer_group(group_id) => self.enqueue(now, &group_id.clone(), token, request),
            Request::Classic(request) => self.serve(now, token, request),
            Request::ConsumerGroupHeartbeat(ref heartbeat) => {
                match heartbeat.check(&self.context.image.config) {
                    Ok(()) => self.enqueue(now, &heartbeat.group_id.clone(), token, request),
                    Err(refusal) => self.context.reply(token, Response::Refused(refusal)),
                }
            }
            Request::ConsumerGroupDescribe(ref id) => self.enqueue(now, &id.clone(), token, request),
            Request::List(request) => {
                self.context.reply(token, Response::List(admin::list(&self.groups, &request)))
            }
            Request::OffsetFetch(request, member) => self.fetch(token, request, member),
            Request::TxnOffsetCommit(request, transaction) => {
                self.commit(now, token, request, Some(transaction))
            }
            Request::CompleteTransaction(marker) => self.complete_transaction(now, token, marker),
        }
    }

    /// Performs the checks that do not need the request's group.
    fn check(&self, request: &GroupRequest) -> Result<(), GroupError> {
        let is_long = |name: &str| name.len() > STRING_MAX;
        let (group, must_be_named) = match request {
            GroupRequest::Join(request) => (&request.group_id, true),
            GroupRequest::Sync(request) => (&request.group_id, true),
            GroupRequest::Heartbeat(request) => (&request.group_id, true),
            GroupRequest::Leave(request) => (&request.group_id, true),
            // Consumers may commit with an empty group id (KIP-289 only discourages it).
            GroupRequest::OffsetCommit(request) => (&request.group_id, false),
            GroupRequest::OffsetDelete(request) => (&request.group_id, true),
            GroupRequest::OffsetFetch(_)
            | GroupRequest::Describe(_)
            | GroupRequest::List(_)
            | GroupRequest::Delete(_) => return Ok(()),
        };
        if is_long(group) || must_be_named && group.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        if let GroupRequest::Join(request) = request {
            let config = &self.context.config;
            let session = millis(request.session_timeout_ms);
            if session < config.session_timeout_min || session > config.session_timeout_max {
                return Err(GroupError::InvalidSessionTimeout);
            }
            let name = request.group_instance_id.as_ref().unwrap_or(&request.client_id);
            let mut others = [&request.protocol_type, &request.client_host, &request.client_id].into_iter();
            if name.len() > STRING_MAX - MEMBER_ID_SUFFIX
                || others.any(|name| is_long(name))
                || request.protocols.iter().any(|(name, _)| is_long(name))
            {
                return Err(GroupError::InvalidRequest);
            }
        }
        Ok(())
    }

    pub(super) fn serve(&mut self, now: Instant, token: Token, request: GroupRequest) {
        let Self { context, groups, .. } = self;
        let unknown = GroupError::UnknownMemberId;
        match request {
            GroupRequest::Join(request) => {
                let id = request.group_id.clone();
                let group = match groups.get_mut(id.as_str()) {
                    Some(group) => group,
                    None if request.member_id.is_empty() => entry(groups, &id),
                    None => {
                        let response = JoinGroupResponse::refused(unknown, &request.member_id);
                        return context.reply(token, GroupResponse::Join(response));
                    }
                };
                group.join(context, now, token, request);
                self.settle(&id);
            }
            GroupRequest::Sync(request) => {
                let Some(group) = groups.get_mut(request.group_id.as_str()) else {
                    return context.reply(token, GroupResponse::Sync(SyncGroupResponse::refused(unknown)));
                };
                let id = request.group_id.clone();
                group.sync(context, now, token, request);
                self.settle(&id);
            }
            GroupRequest::Heartbeat(request) => {
                let Some(group) = groups.get_mut(request.group_id.as_str()) else {
                    return context.reply(token, GroupResponse::Heartbeat(Some(unknown)));
                };
                let error = group.heartbeat(now, &request);
                let expires = group.members.get(&request.member_id).and_then(|member| member.expires);
                context.reply(token, GroupResponse::Heartbeat(error));
                self.arm(&request.group_id, expires);
            }
            GroupRequest::Leave(request) => {
                let Some(group) = groups.get_mut(request.group_id.as_str()) else {
                    let left = |member: LeavingMember| LeftMember {
                        member_id: member.member_id,
                        group_instance_id: member.group_instance_id,
                        error: Some(unknown),
                    };
                    let members = request.members.into_iter().map(left).collect();
                    let response = LeaveGroupResponse { error: None, members };
                    return context.reply(token, GroupResponse::Leave(response));
                };
                let id = request.group_id.clone();
                group.leave(context, now, token, request);
                self.settle(&id);
            }
            GroupRequest::OffsetCommit(request) => self.commit(now, token, request, None),
            GroupRequest::OffsetFetch(request) => self.fetch(token, request, None),
            GroupRequest::Describe(ids) => {
                let response = admin::describe(groups, &ids);
                context.reply(token, response);
            }
            GroupRequest::List(request) => {
                let groups = admin::list(groups, &request).into_iter().map(|(group, _)| group).collect();
                context.reply(token, GroupResponse::List(ListGroupsResponse { error: None, groups }));
            }
            GroupRequest::Delete(ids) => admin::delete(groups, context, now, token, ids),
            GroupRequest::OffsetDelete(request) => {
                let Some(group) = groups.get_mut(request.group_id.as_str()) else {
                    let error = Some(GroupError::GroupIdNotFound);
                    let response = OffsetDeleteResponse { error, topics: Vec::new() };
                    return context.reply(token, GroupResponse::OffsetDelete(response));
                };
                group.delete_offsets(context, now, token, request);
            }
        }
    }

    fn commit(
        &mut self,
        now: Instant,
        token: Token,
        request: OffsetCommit,
        transaction: Option<Transaction>,
    ) {
        let Self { context, groups, .. } = self;
        let id = request.group_id.clone();
        let group = match groups.get_mut(id.as_str()) {
            Some(group) => group,
            None => match offsets::may_create(&request) {
                Ok(()) => entry(groups, &id),
                Err(error) => {
                    let response = request.answered(Some(error));
                    return context.reply(token, GroupResponse::OffsetCommit(response));
                }
            },
        };
        let member = request.member_id.clone();
        group.commit(context, now, token, request, transaction);
        let expires = group.members.get(&member).and_then(|member| member.expires);
        let is_forgettable = group.is_forgettable();
        self.arm(&id, expires);
        if is_forgettable {
            self.settle(&id);
        }
    }

    /// Handles OffsetFetch. If stable offsets are required, first waits for in-flight writes that could
    /// change them.
    fn fetch(&mut self, token: Token, mut request: OffsetFetch, member: Option<(String, i32)>) {
        request.require_stable &= self.context.rules.stable_offsets();
        let group = self.groups.get(request.group_id.as_str());
        if let Some((consumer, (id, epoch))) = group.and_then(Group::live_consumer).zip(member)
            && let Err(error) = consumer.check_fetch(&id, epoch)
        {
            return self.context.reply(token, Response::Refused(error.into()));
        }
        let last = group.filter(|_| request.require_stable).and_then(|group| group.offsets.last_write());
        // Any write in flight may be the marker that makes an offset stable.
        let is_open = request.require_stable && group.is_some_and(|it| it.offsets.has_open_transaction());
        let last = if is_open { self.context.writes.keys().next_back().copied() } else { last };
        let oldest = self.context.writes.keys().next().copied().unwrap_or(u64::MAX);
        match last {
            Some(last) if oldest <= last => self.fetches.push_back((last, token, request)),
            _ => {
                let response = offsets::fetch(group, &request);
                self.context.reply(token, response);
            }
        }
    }
}
