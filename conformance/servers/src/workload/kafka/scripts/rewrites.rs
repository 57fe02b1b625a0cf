//! Scripts about batches that the leader changes before it appends them.

use highwater_client::codec::{DECOMPRESSED_MAX, decompress};
use highwater_conformance_history::kafka::MAX_TIMESTAMP;
use highwater_core::batch::{self, BatchBuilder, Codec, Records};
use highwater_wire::ErrorCode;

use super::malformed_batches::refuse_malformed;
use super::records::{FILLER, batch_from, batch_of, compressed, decode};
use super::script::{HOUR_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::records::{self, Decoded};
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

/// The last bytes of a header's last offset delta, and of its number of records.
pub(super) const LAST_OFFSET_DELTA: usize = 26;
pub(super) const COUNT: usize = batch::HEADER_SIZE - 1;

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
        batch::set_max_timestamp(&mut bytes, time + 99);
        let request =
            s.produce(if codec == Codec::Lz4 { misnumbered(bytes, codec) } else { compressed(bytes, codec) });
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
    let mut stamped = batch_of("k", &[now()]);
    batch::stamp(&mut stamped, now());
    s.gets("a batch that claims an append time", s.produce(stamped), ErrorCode::INVALID_TIMESTAMP).await?;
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

/// Kafka 4.3.1 corrects the offsets only if the topic has another codec.
fn misnumbered(mut bytes: Vec<u8>, codec: Codec) -> Vec<u8> {
    // The first record's length is followed by its attributes, a timestamp delta of 0, and its offset delta.
    let length_bytes = 1 + bytes[batch::HEADER_SIZE..].iter().take_while(|byte| **byte >= 0x80).count();
    bytes[batch::HEADER_SIZE + length_bytes + 2] = 10;
    batch::seal(&mut bytes);
    compressed(bytes, codec)
}

/// Each record's offset from `base`, its timestamp, and its key, value and headers.
pub(super) fn contents(bytes: &[u8], base: i64) -> Result<Vec<String>, String> {
    let mut all = Vec::new();
    records::decode(bytes, &mut |it: Decoded<'_>| {
        all.push(format!("{:?}", (it.offset.wrapping_sub(base), it.time, it.key, it.value)));
        Ok(())
    })?;
    let mut lines = all.iter_mut();
    for one in batch::batches(bytes).map_while(Result::ok).filter(|it| !it.header().is_control()) {
        let payload = decompress(one.header().codec(), one.payload(), DECOMPRESSED_MAX);
        let payload = payload.map_err(|error| error.to_string())?;
        for (record, line) in Records::new(one.header(), &payload).flatten().zip(&mut lines) {
            line.extend(record.headers.iter().map(|it| format!(" {:?}", (it.key, it.value))));
        }
    }
    Ok(all)
}

/// A transaction's batches keep their records, and stay in the transaction, in each codec that the topic is set to.
pub(super) async fn topic_codecs(s: &mut Script) -> Step {
    let (mut producer, time) = (Producer::newest(s).await?, now());
    s.create_partitions(1).await?;
    let mut sequence = 0;
    for (name, codec, sent) in [
        ("uncompressed", Codec::None, Codec::Gzip),
        ("gzip", Codec::Gzip, Codec::Snappy),
        ("snappy", Codec::Snappy, Codec::Lz4),
        ("lz4", Codec::Lz4, Codec::Zstd),
        ("zstd", Codec::Zstd, Codec::Gzip),
    ] {
        s.ok("a codec", s.alter(SET, "compression.type", name)).await?;
        eventually!(
            s,
            "the stored codec",
            {
                let filler = s.produce(compressed(batch_of(FILLER, &[time]), sent));
                let offset = s.ok("a filler", filler).await?.base_offset;
                whole_batches(&s.read("a filler", s.fetch(offset)).await?)
                    .next()
                    .map(|it| it.header().codec())
            },
            Some(codec)
        );
        for is_misnumbered in [false, true] {
            let mut plain =
                BatchBuilder::default().producer(producer.id, producer.epoch, sequence).transactional();
            plain.record_with_headers(time + 1, Some(b"k"), Some(&[b'v'; 100]), &[("h", Some(b"first"))]);
            plain.record_with_headers(time + 2, Some(b"tombstone"), None, &[("h", Some(b"")), ("h", None)]);
            plain.record(time, None, Some(b""));
            let mut plain = plain.build();
            let expected = contents(&plain, 0);
            batch::set_max_timestamp(&mut plain, -1);
            let bytes = if is_misnumbered { misnumbered(plain, sent) } else { compressed(plain, sent) };
            let request = producer.write_of(s, bytes);
            let offset = s.ok("a batch in another codec", request).await?.base_offset;
            let data = s.read("a batch", s.fetch(offset)).await?;
            same(
                "the stored records",
                contents(data.records.as_deref().unwrap_or_default(), offset),
                expected,
            )?;
            let stored = whole_batches(&data).next().map(|batch| {
                let it = batch.header();
                (it.codec(), it.is_transactional(), it.producer_id, it.base_sequence, it.max_timestamp)
            });
            same("the stored header", stored, Some((codec, true, producer.id, sequence, time + 2)))?;
            sequence += 3;
        }
    }
    producer.end(s, false).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "")
}

/// No leader has this epoch. Some clients leave another value than -1 in their batches.
const FOREIGN_EPOCH: i32 = 1_000_000;

/// Valid batches with the least that a record and a header can take, and with fields at each width of a varint.
fn extreme_batches(time: i64) -> [(&'static str, Vec<u8>); 5] {
    let [mut least, mut bare, mut named, mut spread, mut wide] =
        std::array::from_fn(|_| BatchBuilder::new(0, FOREIGN_EPOCH));
    for _ in 0..3 {
        least.record(time, None, None);
    }
    bare.record_with_headers(time, None, None, &[("", None); 3]);
    let keys = Vec::from_iter((0..65).map(|count| "é".repeat(count)));
    let headers = Vec::from_iter(keys.iter().map(|key| (key.as_str(), Some(key.as_bytes()))));
    // With 65 records, the last offset delta takes two bytes too.
    for count in 0..65 {
        named.record_with_headers(
            time,
            Some(b""),
            None,
            &headers[..if count == 64 { 65 } else { count % 3 }],
        );
    }
    let ages = [6, 13, 20, 27, 34].into_iter().flat_map(|bits| [1_i64 << bits, (1_i64 << bits) + 1]);
    for age in std::iter::once(0).chain(ages) {
        spread.record((time - age).max(0), None, Some(b"v"));
    }
    // The last takes several blocks of snappy.
    for size in [63, 64, 8191, 8192, 40_000] {
        let value = Vec::from_iter((0..size).map(|place: u32| (place % 251) as u8));
        wide.record(time, Some(&value[..63]), Some(&value));
    }
    [
        ("the smallest records", least),
        ("the smallest headers", bare),
        ("many records and headers", named),
        ("timestamps far apart", spread),
        ("values of each width", wide),
    ]
    .map(|(name, builder)| (name, builder.build()))
}

/// Each field of a record stays as it is, whether the leader keeps the batch, compresses it or numbers it anew.
pub(super) async fn extreme_records(s: &mut Script) -> Step {
    s.create_as(s.topic(1, 1, &[("compression.type", "snappy")])).await?;
    for (step, plain) in extreme_batches(now()) {
        let expected = contents(&plain, 0);
        for bytes in [compressed(plain.clone(), Codec::Snappy), misnumbered(plain.clone(), Codec::Lz4), plain]
        {
            let offset = s.ok(step, s.produce(bytes)).await?.base_offset;
            let data = s.read(step, s.fetch(offset)).await?;
            let found = contents(data.records.as_deref().unwrap_or_default(), offset);
            same(&format!("the stored fields of {step}"), &found, &expected)?;
            let epoch = whole_batches(&data).next().map(|it| it.header().leader_epoch);
            same("whether a batch keeps its producer's leader epoch", epoch == Some(FOREIGN_EPOCH), false)?;
        }
    }
    Ok(())
}

/// Every record is checked, whatever the header says and however the batch is rewritten.
pub(super) async fn checked_records(s: &mut Script) -> Step {
    s.create(&[
        ("cleanup.policy", "compact"),
        ("compression.type", "uncompressed"),
        ("message.timestamp.before.max.ms", "3600000"),
    ])
    .await?;
    let (time, old) = (now(), now() - 2 * HOUR_MS);
    let (valid, invalid, untimely) =
        (batch_of("k", &[time; 2]), ErrorCode::INVALID_RECORD, ErrorCode::INVALID_TIMESTAMP);
    let counted = |count: u8| {
        let mut bytes = valid.clone();
        (bytes[COUNT], bytes[LAST_OFFSET_DELTA]) = (count, count - 1);
        batch::seal(&mut bytes);
        bytes
    };
    let mut both = BatchBuilder::default();
    both.record(time, None, None).record(old, Some(b"k"), None);
    for (step, bytes, code) in [
        ("more records than the header counts", counted(1), invalid),
        ("fewer records than the header counts", counted(3), invalid),
        ("a part of a batch", valid[..valid.len() - 1].to_vec(), invalid),
        ("an early record without a key", batch_of("", &[old]), invalid),
        ("a record without a key before an early one", both.build(), untimely),
        ("a misnumbered record without a key", misnumbered(batch_of("", &[time; 2]), Codec::Lz4), invalid),
        (
            "an early record after a misnumbered one",
            misnumbered(batch_of("k", &[time, old]), Codec::Lz4),
            untimely,
        ),
    ] {
        same("the offset of a refused batch", s.gets(step, s.produce(bytes), code).await?.base_offset, -1)?;
    }
    refuse_malformed(s).await?;
    // A partial batch after a whole one is dropped, and a record without a timestamp is within any limit.
    s.append(s.produce([&valid[..], &valid[..100]].concat()), 0).await?;
    s.append(s.produce(batch_of("timeless", &[-1])), 2).await?;
    let records = decode(&s.read("a batch", s.fetch(2)).await?, 2)?.0;
    same("the stored timestamps", records.iter().map(|it| it.timestamp).collect(), vec![None])
}

/// A batch that does not decompress is refused, and the next one in its request is stored.
pub(super) async fn garbled_neighbour(s: &mut Script) -> Step {
    s.create_partitions(2).await?;
    let valid = compressed(batch_of("k", &[now()]), Codec::Gzip);
    let mut garbled = valid.clone();
    garbled[batch::HEADER_SIZE..].fill(7);
    batch::seal(&mut garbled);
    s.append(s.produce(valid.clone()), 0).await?;
    let mut both = s.produce(garbled);
    s.partition.index = 1;
    s.append(s.produce(valid.clone()), 0).await?;
    both.topic_data[0].partition_data.extend(s.produce(valid).topic_data.remove(0).partition_data);
    let all = s.whole("a batch that does not decompress", both).await?.responses;
    let stored = all.iter().flat_map(|it| &it.partition_responses).map(|it| (it.index, it.error_code == 0));
    same("which of two compressed batches are stored", sorted(stored), vec![(0, false), (1, true)])
}
