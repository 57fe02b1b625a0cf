//! Helpers shared by the group APIs.

use highwater_core::group::{Blob, GroupError, GroupRequest, GroupResponse};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::header::RequestHeader;
use highwater_wire::{ErrorCode, Request, Str, Uuid};

use super::{Answer, Begun, Context, Later, answered};
use crate::group::Reply;
use crate::runtime::Stopped;

/// The error for a coordinator response that does not match its request.
const OTHER: &str = "the coordinator returned the wrong type of response";

/// Hands a request to the coordinator of a group.
pub(super) async fn ask(context: &Context, group: &str, request: GroupRequest) -> Reply {
    let coordinators = &context.state.coordinators;
    coordinators.submit(coordinators.partition(group), request).await
}

/// Responds once the coordinator has replied.
pub(super) fn later<R>(
    header: &RequestHeader,
    reply: Reply,
    respond: impl FnOnce(GroupResponse) -> Option<R::Response> + Send + 'static,
) -> Begun
where
    R: Request + 'static,
{
    let header = header.clone();
    let later: Later = Box::pin(async move {
        match reply.get().await.map(respond) {
            Ok(Some(response)) => answered::<R>(&header, &response),
            Ok(None) => other(),
            Err(stopped) => stopped.into(),
        }
    });
    Begun::Later(later)
}

/// Closes the connection because the coordinator's response does not match the request.
pub(super) fn other() -> Answer {
    Answer::Close(OTHER.to_owned())
}

/// The protocol's error code, or 0 for no error.
pub(super) fn code(error: Option<GroupError>) -> i16 {
    error.map_or(0, GroupError::code)
}

/// Converts a wire string for the coordinator.
pub(super) fn owned(text: &Option<Str>) -> Option<String> {
    text.as_ref().map(ToString::to_string)
}

/// Converts a coordinator string for the wire.
pub(super) fn text(text: Option<String>) -> Option<Str> {
    text.map(Str::from)
}

/// Converts coordinator bytes for the wire.
pub(super) fn bytes(blob: Blob) -> bytes::Bytes {
    bytes::Bytes::from_owner(blob)
}

/// A topic in a request, by name or id.
#[derive(Debug, Default)]
pub(super) struct NamedTopic {
    pub(super) name: Str,
    pub(super) id: Uuid,
    pub(super) partitions: Vec<i32>,
}

/// A topic that exists.
#[derive(Debug)]
pub(super) struct FoundTopic {
    pub(super) name: String,
    pub(super) id: Uuid,
    /// Whether each requested partition exists.
    pub(super) partitions: Vec<bool>,
}

/// Looks up topics, in request order.
pub(super) async fn find_topics(
    context: &Context,
    by_ids: bool,
    named: Vec<NamedTopic>,
) -> Result<Vec<Option<FoundTopic>>, Stopped> {
    let find = move |node: &Node<RealDisk>| {
        let image = node.image();
        let find = |named: NamedTopic| {
            let id = if by_ids { named.id } else { image.topic_id(&named.name)? };
            let topic = image.topic(id)?;
            let is_there = |partition: &i32| topic.partitions.contains_key(partition);
            let partitions = named.partitions.iter().map(is_there).collect();
            Some(FoundTopic { name: topic.name.clone(), id, partitions })
        };
        named.into_iter().map(find).collect::<Vec<_>>()
    };
    context.node.look(find).await
}

/// The error for a partition that does not exist.
pub(super) fn unknown(by_ids: bool, topic: &Option<FoundTopic>) -> ErrorCode {
    if by_ids && topic.is_none() {
        ErrorCode::UNKNOWN_TOPIC_ID
    } else {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    }
}
