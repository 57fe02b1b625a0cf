//! Scripts about fetches that cannot be answered at once: their client does not read, or the log changes while they wait.

use std::io;

use highwater_conformance_history::kafka::LATEST;
use highwater_core::batch::HEADER_SIZE;
use highwater_wire::ErrorCode;
use highwater_wire::frame::Frame;
use highwater_wire::header::{correlation_of, decode_response};
use highwater_wire::messages::FetchRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::connections::interrupted;
use super::raw_connection::connect;
use super::records::{BY_NAME, DEBUGGING, batch_counts, batch_of};
use super::script::{LONG_MS, Script};
use crate::client::now;
use crate::workload::kafka::client::Failure;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Stage, Step, same, sleep_ms, wrong};

/// More than the buffers of a connection take on Linux.
const UNREAD_BYTES: usize = 6 << 20;

/// Time for a broker to fill them, or to park a fetch.
const PAUSE_MS: u64 = 400;

/// The socket takes only a part of some response. A broker may send large reads from its files, and small ones from memory.
/// It may read a closed segment in yet another way. The third batch closes the first segment.
pub(super) async fn unread_responses(s: &mut Script) -> Step {
    s.attempt.rely_on_leader();
    let node = s.client.any_node();
    // Another script lowers the brokers' limit.
    s.create_replicas(&[node], &[("max.message.bytes", "1000000"), ("segment.bytes", "1048576")]).await?;
    s.await_stage(Stage::Busy).await?;
    for (offset, count, read_from) in [(0, 150, 0), (150, 1500, 150), (1650, 1500, 150)] {
        let batch = batch_of("k", &vec![now(); count]);
        s.append(s.produce(batch.clone()), offset).await?;
        let (numbers, fetch) = (0..=(UNREAD_BYTES / batch.len()) as i32, s.fetch(read_from));
        let frame = |number| Frame::request(&fetch, BY_NAME, number, None).expect("a valid fetch").to_bytes();
        let broken = |error: io::Error| interrupted(s, Failure::NoResponse(error.to_string()));
        s.attempt.note_wait("responses that were not read at once".to_owned())?;
        let mut stream = connect(&s.client.shared.context, node).await.map_err(broken)?;
        stream.write_all(&Vec::from_iter(numbers.clone().flat_map(frame))).await.map_err(broken)?;
        stream.flush().await.map_err(broken)?;
        sleep_ms(PAUSE_MS).await;
        for number in numbers {
            let (step, length) =
                ("a response that was not read at once", stream.read_u32().await.map_err(broken)? as usize);
            same(
                &format!("whether {step} has the length of its batch"),
                (batch.len()..2 * batch.len()).contains(&length),
                true,
            )?;
            let mut bytes = vec![0; length];
            stream.read_exact(&mut bytes).await.map_err(broken)?;
            let bytes = bytes.into();
            same(&format!("the correlation id of {step}"), correlation_of(&bytes).ok(), Some(number))?;
            let response = decode_response::<FetchRequest>(BY_NAME, bytes)
                .map_err(|error| wrong(step, &error, &"a response"))?;
            let is_whole = whole_batches(&response.responses[0].partitions[0])
                .map(|it| *it.payload() == batch[HEADER_SIZE..]);
            same(&format!("whether {step} has its batch"), is_whole.collect(), vec![true])?;
        }
    }
    s.ok("a topic", s.delete_topic()).await
}

/// A tool's fetch waits as a consumer's does. One whose records are deleted meanwhile does not get them.
pub(super) async fn overtaken_fetches(s: &mut Script) -> Step {
    const WAIT_MS: i32 = 4000;
    let node = s.client.any_node();
    s.create_replicas(&[node], &[]).await?;
    let (mut reader, waiting) = (s.fork(), FetchRequest { min_bytes: 1, max_wait_ms: LONG_MS, ..s.fetch(0) });
    reader.version = Some(BY_NAME);
    let (woken, ()) = tokio::try_join!(
        reader.ok("a tool", FetchRequest { replica_id: DEBUGGING, ..waiting.clone() }),
        async {
            sleep_ms(PAUSE_MS).await;
            s.append(s.produce_one("a"), 0).await
        }
    )?;
    same("the batches that wake a tool's fetch", batch_counts(woken), vec![(0, 1)])?;

    let waiting = FetchRequest { min_bytes: 100_000, max_wait_ms: WAIT_MS, ..waiting };
    let began = tokio::time::Instant::now();
    let ((code, _), deleted) = tokio::try_join!(
        reader.ask("records that are deleted meanwhile", waiting, ErrorCode::OFFSET_OUT_OF_RANGE),
        async {
            sleep_ms(PAUSE_MS).await;
            s.ok("all records", s.delete_records(LATEST)).await?;
            s.append(s.produce_one("b"), 1).await.map(|()| began.elapsed())
        }
    )?;
    if deleted.as_millis() >= WAIT_MS as u128 {
        s.attempt.disturb();
    }
    same(
        "the error of a fetch whose records were deleted while it waited",
        code,
        ErrorCode::OFFSET_OUT_OF_RANGE,
    )
}
