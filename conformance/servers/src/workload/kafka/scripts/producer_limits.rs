//! Scripts about transactions with the first producer id, and in the last epoch.

use std::time::Duration;

use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::script::{LONG_MS, Script};
use super::transactions::Producer;
use crate::workload::kafka::epochs::{LAST_EPOCH, advance, aged_ids};
use crate::workload::kafka::support::first_transactional_id;
use crate::workload::scripts::{End, Stage, Step, same};

/// How long a script uses up the epochs that were left after the faults.
const AGEING: Duration = Duration::from_secs(20);

impl Script {
    /// A fork with a transactional id that is the same in each attempt.
    fn with_id(&mut self, name: Str) -> Self {
        Self { name, ..self.fork() }
    }

    /// Creates the group, and returns a fork for each id whose epochs were used up.
    async fn with_aged_ids(&mut self) -> Step<[Self; 3]> {
        self.needs_transactions()?;
        if self.client.nodes().len() > 1 {
            return Err(End::NotDrawn("a single broker"));
        }
        self.create_group(1).await?;
        Ok(aged_ids(&self.client).map(|id| self.with_id(id)))
    }

    /// The group that is named after the topic must have this offset, and the topic these keys.
    async fn has_committed(&mut self, keys: &str, offset: i64) -> Step {
        let s = &mut self.with_id(self.partition.name.clone());
        s.await_stable().await?;
        same("the committed keys", s.keys(true).await?.as_str(), keys)?;
        same("the committed offset", s.offsets().await?, vec![offset])
    }
}

impl Producer {
    /// Writes a record, and an offset of the group that is named after the topic.
    async fn transform(&mut self, s: &mut Script, key: &str, offset: i64) -> Step {
        self.write(s, key).await?;
        let request = self.commit(s, offset);
        s.with_id(request.group_id.clone()).ok("an offset", request).await
    }

    async fn in_last_epoch(s: &mut Script, timeout_ms: i32) -> Step<Self> {
        let until = Instant::now() + AGEING;
        let mut epoch = Self::newest(s).await?.epoch;
        while epoch != LAST_EPOCH - 1 {
            if Instant::now() > until {
                return Err(End::Unsupported("there was no time to use up a producer's epochs".to_owned()));
            }
            epoch = match advance(&mut s.client, &s.name, epoch, LAST_EPOCH - 1).await {
                Ok(epoch @ ..LAST_EPOCH) => epoch,
                result => {
                    // A request that was given up may still take an epoch.
                    if result.is_err() {
                        s.attempt.disturb();
                    }
                    Self::newest(s).await?.epoch
                }
            };
        }
        let producer = Self::new(s, true, timeout_ms).await?;
        same("the last epoch", producer.epoch, LAST_EPOCH).map(|()| producer)
    }

    /// Goes on under the id that a response has given it.
    fn take_id(&mut self, (id, epoch): (i64, i16)) -> Step {
        same(
            "whether the id after the last epoch is new, and its epoch",
            (id >= 0 && id != self.id, epoch),
            (true, 0),
        )?;
        (self.id, self.epoch) = (id, epoch);
        self.sequences.clear();
        Ok(())
    }
}

/// The producer with the id 0 aborts, commits, and has a transaction open during the restart.
pub(super) async fn first_producer(s: &mut Script) -> Step {
    let own = &mut s.with_id(first_transactional_id(&s.client));
    let mut producer = Producer::newest(own).await?;
    if producer.id != 0 {
        return Err(End::NotDrawn("a transactional id that got the producer id 0"));
    }
    s.create_group(1).await?;
    own.partition = s.partition.clone();
    producer.transform(own, "a", 2).await?;
    producer.end(own, true).await?;
    producer.transform(own, "aborted", 3).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("a pending offset", s.fetch_offset(true), ErrorCode::UNSTABLE_OFFSET_COMMIT).await?;
        same("whether an open transaction is read", s.keys(true).await?.contains("aborted"), false)?;
    }
    own.await_stage(Stage::Restarted).await?;
    producer.end(own, false).await?;
    s.has_committed("a", 2).await
}

/// After its last epoch a producer gets a new id, from EndTxn or from InitProducerId. A retry under the old id gets the same.
pub(super) async fn last_epoch(s: &mut Script) -> Step {
    let [ending, bumping, _] = &mut s.with_aged_ids().await?;
    let (mut ender, mut bumper) = tokio::try_join!(
        Producer::in_last_epoch(ending, LONG_MS),
        Producer::in_last_epoch(bumping, LONG_MS)
    )?;

    ender.transform(ending, "a", 2).await?;
    let (zombie, end) = (ender.clone(), ender.decision(ending, true));
    let given = ending.ok("the last epoch", end.clone()).await?;
    ender.take_id((given.producer_id, given.producer_epoch))?;
    s.has_committed("a", 2).await?;
    let again = ending.ok("a retry in the last epoch", end.clone()).await?;
    same("the producer that a retry gets", (again.producer_id, again.producer_epoch), (ender.id, 0))?;
    let earlier = Producer { epoch: LAST_EPOCH - 1, ..zombie.clone() };
    let (step, unmapped) = ("the old id before its last epoch", ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    earlier.try_end(ending, step, true, unmapped).await?;
    zombie.try_end(ending, "an abort under the old id", false, ErrorCode::INVALID_TXN_STATE).await?;
    ending.gets("the old id", zombie.add(ending), unmapped).await?;
    let late = zombie.next_write(ending, "late");
    let (code, _) = ending.ask("the last epoch", late, ErrorCode::NONE).await?;
    same("whether a write under the old id fails", code.is_error(), true)?;

    let bump = bumping.init(LONG_MS, (bumper.id, bumper.epoch));
    let given = bumping.ok("the last epoch", bump.clone()).await?;
    bumper.take_id((given.producer_id, given.producer_epoch))?;
    for (step, producer) in [
        ("the old id in the new id's epoch", (bump.producer_id, 0)),
        ("another id in the last epoch", (zombie.id, LAST_EPOCH)),
    ] {
        bumping.gets(step, bumping.init(LONG_MS, producer), ErrorCode::PRODUCER_FENCED).await?;
    }
    let again = bumping.ok("a retry in the last epoch", bump).await?;
    same("the producer that a retry gets", (again.producer_id, again.producer_epoch), (bumper.id, 0))?;

    bumper.transform(bumping, "b", 3).await?;
    ending.await_stage(Stage::Restarted).await?;
    // An earlier release may not store the previous producer id.
    if s.is_kafka_4_3() {
        let it = ending.ok("a retry in the last epoch", end).await?;
        same("the producer that a retry gets", (it.producer_id, it.producer_epoch), (ender.id, 0))?;
    }
    for (own, producer) in [(bumping, &mut bumper), (ending, &mut ender)] {
        own.await_stage(Stage::Restarted).await?;
        producer.write(own, "c").await?;
        producer.end(own, true).await?;
    }
    s.await_stage(Stage::Restarted).await?;
    s.has_committed("a b c c", 3).await
}

/// A transaction in the last epoch times out like any other, and the next producer gets a new id.
pub(super) async fn last_timeout(s: &mut Script) -> Step {
    const TIMEOUT_MS: i32 = 300;
    let [.., own] = &mut s.with_aged_ids().await?;
    let old = Producer::in_last_epoch(own, TIMEOUT_MS).await?;
    // On a slow machine the timeout comes first.
    own.ask("a partition", old.add(own), ErrorCode::NONE).await?;
    let write = old.next_write(own, "aborted");
    own.ask("the last epoch", write, ErrorCode::NONE).await?;
    own.await_state("CompleteAbort").await?;
    let mut new = Producer::newest(own).await?;
    same("whether the id after the last epoch is new", new.id != old.id, true)?;
    new.transform(own, "a", 2).await?;
    new.end(own, true).await?;
    s.has_committed("a", 2).await
}
