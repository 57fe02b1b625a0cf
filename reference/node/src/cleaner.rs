//! Runs the log cleaner: one pass at a time, one small step on each timer, so that requests are served in between.
//!
//! The compacted replicas take turns. After a round in which no pass was due, the cleaner waits for `log.cleaner.backoff.ms`.
//! A node without compacted topics has no timer.

use std::borrow::Cow;
use std::time::Duration;

use highwater_compression::DECOMPRESSED_MAX;
use highwater_core::batch::Codec;
use highwater_core::controller::Image;
use highwater_core::partition::Role;
use highwater_core::{Instant, Uuid};
use highwater_log::disk::Disk;
use highwater_log::{Compaction, Compression, LogError};

use crate::config::NodeConfig;
use crate::message::TopicPartition;
use crate::moves::MovePhase;
use crate::node::Node;
use crate::ports::{Fatal, Ports};
use crate::replica::Replica;
use crate::settings;
use crate::timers::Timer;

/// The time between two steps.
const PAUSE: Duration = Duration::from_millis(1);

/// How long to wait before compacting a log again after a failed pass.
const RETRY: Duration = Duration::from_secs(60);

/// How many replicas one step checks.
const LOOKS_MAX: usize = 256;

const FIRST: TopicPartition = TopicPartition { topic: Uuid::ZERO, partition: i32::MIN };
const LAST: TopicPartition = TopicPartition { topic: Uuid(u128::MAX), partition: i32::MAX };

/// The cleaner's state. A pass keeps its own state in its log.
#[derive(Debug, Default)]
pub(crate) struct Cleaner {
    armed: Option<Instant>,
    /// The replica whose pass is running.
    running: Option<TopicPartition>,
    round: Round,
}

/// A round, which checks each replica once.
#[derive(Debug, Default)]
struct Round {
    /// The replica that was checked last.
    last: Option<TopicPartition>,
    saw_compacted: bool,
    began_pass: bool,
}

impl Cleaner {
    /// Called when a topic is compacted. Starts the timer, unless it is already running or
    /// `log.cleaner.enable` is false.
    pub(crate) fn wake(&mut self, config: &NodeConfig, image: &Image, ports: &mut Ports) {
        let enable = config.topic_defaults.get("log.cleaner.enable");
        self.round.saw_compacted = true;
        let backoff = backoff(config, image);
        // A backoff that was lowered applies at once.
        let is_late =
            self.armed.is_none_or(|at| self.running.is_none() && at > ports.now + backoff.max(PAUSE));
        if is_late && !enable.is_some_and(|enable| enable.trim().eq_ignore_ascii_case("false")) {
            self.sleep(backoff, ports);
        }
    }

    /// Called when one of its queued reads has run.
    pub(crate) fn has_read(&mut self, ports: &mut Ports) {
        if self.running.is_none() && self.armed.is_some() {
            // The read says whether a pass is due, so another round follows without the backoff.
            self.round.began_pass |= self.round.last.is_some();
            self.sleep(PAUSE, ports);
        }
    }

    fn sleep(&mut self, time: Duration, ports: &mut Ports) {
        ports.timers.arm(Timer::Clean, &mut self.armed, Some(ports.now + time.max(PAUSE)));
    }
}

impl<D: Disk> Node<D> {
    /// Runs one step of the cleaner.
    pub(crate) fn clean(&mut self) -> Result<(), Fatal> {
        let Self { cleaner, config, ports, metadata, broker: Some(broker), .. } = self else { return Ok(()) };
        let image = &metadata.image;
        cleaner.armed = None;
        if let Some(id) = cleaner.running.take() {
            let mut bytes = 0;
            if let Some(replica) = broker.replicas.get_mut(&id) {
                if replica.keeps_tombstones(config) {
                    replica.log.keep_tombstones()?;
                }
                match replica.compaction().map(|_| replica.log.compact(replica.producers.state(), &Codecs)) {
                    Some(Ok(step)) => (bytes, cleaner.running) = (step.bytes, (!step.is_done).then_some(id)),
                    Some(Err(error)) => replica.give_up_compaction(&error, ports)?,
                    None => replica.log.cancel_compaction()?,
                }
                replica.producers.compacted(&mut replica.log);
            }
            let rate = settings::of_broker(config, image, "log.cleaner.io.max.bytes.per.second");
            let seconds = rate.filter(|rate| *rate >= 1.0).map_or(0.0, |rate| bytes as f64 / rate);
            cleaner.sleep(Duration::from_micros((seconds * 1e6) as u64), ports);
            return Ok(());
        }
        let now_ms = config.timestamp_ms(ports.now);
        let map_bytes = settings::of_broker(config, image, "log.cleaner.dedupe.buffer.size");
        let (round, mut looks) = (&mut cleaner.round, 0);
        for (id, replica) in broker.replicas.range_mut(round.last.unwrap_or(FIRST)..=LAST) {
            if round.last.replace(*id) == Some(*id) {
                continue;
            }
            looks += 1;
            round.saw_compacted |= replica.settings.compaction.is_some();
            if let Some(mut compaction) = replica.compaction()
                && replica.cleaner_paused.is_none_or(|until| until <= ports.now)
            {
                compaction.map_bytes = map_bytes.map_or(compaction.map_bytes, |bytes| bytes as u64);
                if replica.log.roll_for_compaction(&compaction, now_ms)? {
                    replica.producers.append(&replica.log, &[])?;
                    // A roll creates files, so end this step.
                    looks = LOOKS_MAX;
                }
                match replica.log.begin_compaction(&compaction, now_ms, replica.last_stable_offset()) {
                    Ok(true) => (round.began_pass, cleaner.running) = (true, Some(*id)),
                    Ok(false) => {}
                    Err(error) => replica.give_up_compaction(&error, ports)?,
                }
            }
            if looks == LOOKS_MAX || cleaner.running.is_some() {
                cleaner.sleep(PAUSE, ports);
                return Ok(());
            }
        }
        match std::mem::take(round) {
            Round { began_pass: true, .. } => cleaner.sleep(PAUSE, ports),
            Round { saw_compacted: true, .. } => cleaner.sleep(backoff(config, image), ports),
            _ => {}
        }
        Ok(())
    }
}

impl<D: Disk> Replica<D> {
    /// Its current compaction settings. `None` for a replica without a role, which has not caught up with the
    /// metadata and may have stale settings, and for one that is being moved.
    fn compaction(&self) -> Option<Compaction> {
        self.settings
            .compaction
            .filter(|_| self.core.role() != Role::Unassigned && self.move_phase == MovePhase::Idle)
    }

    /// Reports a failed pass (`compaction/crash/3`). It is fatal only if the log has become unusable.
    fn give_up_compaction(&mut self, error: &LogError, ports: &mut Ports) -> Result<(), Fatal> {
        let name = self.log.directory().to_owned();
        self.log.cancel_compaction().map_err(|_| Fatal::new(format!("compacting {name}"), error))?;
        self.cleaner_paused = Some(ports.now + RETRY);
        let cause = error.without_advice();
        ports.report(format!(
            "{name}: compaction failed, lost nothing, and is tried again in a minute: {cause}"
        ));
        Ok(())
    }
}

fn backoff(config: &NodeConfig, image: &Image) -> Duration {
    let ms = settings::of_broker(config, image, "log.cleaner.backoff.ms").unwrap_or(15_000.0);
    Duration::from_millis((ms as u32).into())
}

struct Codecs;

impl Compression for Codecs {
    fn decompress(&self, codec: Codec, payload: &[u8]) -> Option<Vec<u8>> {
        highwater_compression::decompress(codec, payload, DECOMPRESSED_MAX).ok().map(Cow::into_owned)
    }

    fn compress(&self, codec: Codec, records: &[u8]) -> Result<Vec<u8>, String> {
        highwater_compression::compress(codec, records)
            .map(Cow::into_owned)
            .map_err(|error| error.to_string())
    }
}
