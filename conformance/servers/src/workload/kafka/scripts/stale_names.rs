//! A script about requests that name a topic after it was deleted, or created again.

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::FetchRequest;

use super::records::{BY_NAME, batch_of};
use super::requests::Request;
use super::script::{LONG_MS, Script};
use crate::client::now;
use crate::workload::scripts::{Step, eventually, same};

/// The first entry of a response by name, whose error is not retried.
async fn by_name<R: Request>(s: &mut Script, node: Node, request: R) -> Step<Option<(ErrorCode, R::Part)>> {
    (s.node, s.version) = (Some(node), Some(R::HIGHEST.min(BY_NAME)));
    Ok(R::part(s.whole("a topic's name", request).await?))
}

/// The error and the high watermark of the partition in a response.
async fn fetch_end(s: &mut Script, node: Node, request: FetchRequest) -> Step<Option<(ErrorCode, i64)>> {
    let found = by_name(s, node, request).await?;
    Ok(found.and_then(|(code, it)| Some((code, it.responses.first()?.partitions.first()?.high_watermark))))
}

/// The write has the topic's id, so the broker leads the new log afterwards.
async fn create(s: &mut Script, node: Node, records: usize) -> Step {
    s.create_on(&[s.id_of(node)]).await?;
    s.node = Some(node);
    s.append(s.produce(batch_of("k", &vec![now(); records])), 0).await
}

/// A name means the new topic from the first request on, also in a fetch session. The old id means nothing.
pub(super) async fn stale_names(s: &mut Script) -> Step {
    let (node, none) = (s.client.shared.context.nodes()[0], ErrorCode::NONE);
    create(s, node, 1).await?;
    same("the end of the first topic", fetch_end(s, node, s.fetch(0)).await?, Some((none, 1)))?;
    let (old_write, old_fetch) = (s.produce_one("k"), s.fetch(0));
    s.ok("a topic", s.delete_topic()).await?;
    create(s, node, 2).await?;
    let found = by_name(s, node, s.produce_one("k")).await?.map(|(code, it)| (code, it.base_offset));
    same("the first write to a name that is used again", found, Some((none, 2)))?;
    s.node = Some(node);
    s.gets("a former topic's id", old_write, ErrorCode::UNKNOWN_TOPIC_ID).await?;
    s.node = Some(node);
    s.gets("a former topic's id", old_fetch, ErrorCode::UNKNOWN_TOPIC_ID).await?;

    let opened = by_name(s, node, FetchRequest { session_epoch: 0, ..s.fetch(0) }).await?;
    let session = opened.map(|it| it.1.session_id).filter(|id| *id != 0 && s.has_session_slots());
    let next = |s: &Script, session_epoch| match session {
        Some(session_id) => FetchRequest { session_id, session_epoch, ..Default::default() },
        None => s.fetch(0),
    };
    s.ok("a topic", s.delete_topic()).await?;
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    macro_rules! is_unknown {
        ($request:expr, $($field:ident),*) => {
            eventually!(
                s,
                "the error and the offsets for a deleted topic's name",
                by_name(s, node, $request).await?.map(|(code, it)| (code, [$(it.$field),*].into_iter().max())),
                Some((unknown, Some(-1)))
            )
        };
    }
    is_unknown!(s.look_up(LATEST, -1), offset, timestamp);
    is_unknown!(s.end_of(0, -1), end_offset);
    is_unknown!(s.delete_records(0), low_watermark);
    is_unknown!(s.produce_one("k"), base_offset, log_start_offset, log_append_time_ms);
    for request in [s.fetch(0), next(s, 1)] {
        let request = FetchRequest { max_wait_ms: LONG_MS, min_bytes: 1, ..request };
        same("a fetch of a deleted topic", fetch_end(s, node, request).await?, Some((unknown, -1)))?;
    }
    create(s, node, 5).await?;
    same("a session whose topic has returned", fetch_end(s, node, next(s, 2)).await?, Some((none, 5)))?;
    by_name(s, node, next(s, -1)).await.map(drop)
}
