//! Scripts about batches that the leader changes before it appends them.

use highwater_conformance_history::kafka::MAX_TIMESTAMP;
use highwater_core::batch::{self, BatchBuilder, Codec};
use highwater_wire::ErrorCode;

use super::records::{batch_from, batch_of, compressed, decode};
use super::script::{HOUR_MS, Script};
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Stage, Step, same};

/// Where a batch of [`batch_from`] has its first record's offset delta.
const OFFSET_DELTA: usize = batch::HEADER_SIZE + 4;

/// A batch keeps its producer and its timestamps in the topic's codec, and with corrected offsets.
pub(super) async fn recompression(s: &mut Script) -> Step {
    s.create(&[("compression.type", "uncompressed"), ("max.message.bytes", "1000")]).await?;
    let (id, time) = (s.producer_id().await?, now());
    let large = compressed(batch_of("k", &[time; 3]), Codec::Gzip);
    s.gets("a batch that outgrows the limit", s.produce(large), ErrorCode::MESSAGE_TOO_LARGE).await?;
    let codecs = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd, Codec::None];
    for (offset, codec) in (0..).step_by(2).zip(codecs) {
        let times = [time + offset + 1, time + offset];
        let mut bytes = batch_from(BatchBuilder::default().producer(id, 1, offset as i32), "k", &times);
        if codec == Codec::Lz4 {
            bytes[OFFSET_DELTA] = 10;
        }
        batch::set_max_timestamp(&mut bytes, time + 99);
        let request = s.produce(compressed(bytes, codec));
        s.append(request.clone(), offset).await?;
        s.append(request, offset).await?;
        let data = s.read("a batch", s.fetch(offset)).await?;
        let stored = whole_batches(&data).map(|it| (it.header().codec(), it.header().producer_epoch));
        same("the stored codec and producer epoch", stored.collect(), vec![(Codec::None, 1)])?;
        let found: Vec<_> =
            decode(&data, offset)?.0.iter().filter_map(|it| it.offset.zip(it.timestamp)).collect();
        same("the offsets and timestamps", found, (offset..).zip(times).collect())?;
        same("the newest record after an overstated header", s.offset(MAX_TIMESTAMP).await?, offset)?;
    }
    Ok(())
}

/// The append time replaces any timestamp, and a retry gets the original's.
pub(super) async fn append_time(s: &mut Script) -> Step {
    s.create(&[("message.timestamp.type", "LogAppendTime"), ("message.timestamp.before.max.ms", "1000")])
        .await?;
    let producer = BatchBuilder::default().producer(s.producer_id().await?, 0, 0);
    let request = s.produce(batch_from(producer, "k", &[1, now() + 99 * HOUR_MS]));
    let time = s.ok("timestamps beyond the limits", request.clone()).await?.log_append_time_ms;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        let found = s.ok("a retry", request.clone()).await?;
        same("a retry's offset and append time", (found.base_offset, found.log_append_time_ms), (0, time))?;
        let records = decode(&s.read("a batch", s.fetch(0)).await?, 0)?.0;
        same("the timestamps", records.iter().map(|it| it.timestamp).collect(), vec![Some(time); 2])?;
        same("the offset after the append time", s.offset(time + 1).await?, -1)?;
    }
    Ok(())
}
