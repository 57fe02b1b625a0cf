//! Scripts that replay random sequences of requests, and expect the responses that were recorded from Kafka (`specs/recordings.md`).
//!
//! A sequence that differs before the first fault is played again at once, under new names and more slowly. So an unplanned election
//! seldom costs the scripts another attempt.

mod batches;
mod layout;
mod placeholders;
mod player;
mod recording;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::releases::Advertised;
use super::script::{LONG_MS, Script, needs};
use crate::workload::Reason;
use crate::workload::kafka::settings::CONSUMER_SESSION;
use crate::workload::recorder::lock;
use crate::workload::scripts::shares::{SHARES, share_of};
use crate::workload::scripts::{Attempt, End, PASSED_LATER, Stage, Step, together};
use crate::workload::transcript::Transcript;
use placeholders::Placeholders;
use player::{Pace, Player};
use recording::{Recording, Sequence};

/// How many sequences of a recording run at once.
const AT_ONCE: usize = 12;

/// No sequence begins after this time, so that slow brokers finish the stage.
const TIME: Duration = Duration::from_secs(12);

/// For each run of a sequence. In the last, only the nemesis limits the wait for a response.
const PACES: [Pace; 3] = [
    Pace { arrival: Duration::from_millis(15), response: Duration::from_secs(5) },
    Pace { arrival: Duration::from_millis(100), response: Duration::from_secs(5) },
    Pace { arrival: Duration::from_millis(300), response: Duration::from_millis(LONG_MS as u64) },
];

/// The topics that the sequences share and never change, with their numbers of partitions.
const SHARED_TOPICS: [(&str, usize); 3] = [("t", 2), ("u", 3), ("kept", 1)];

pub(super) async fn recorded_groups(s: &mut Script) -> Step {
    needs(s.client.shared.support().consumer_protocol, "KIP-848 groups")?;
    replay(s, &recording::GROUPS, &SHARED_TOPICS).await
}

pub(super) async fn recorded_transactions(s: &mut Script) -> Step {
    needs(s.client.shared.support().version_2, "transaction.version 2")?;
    replay(s, &recording::TRANSACTIONS, &SHARED_TOPICS).await
}

pub(super) async fn recorded_records(s: &mut Script) -> Step {
    replay(s, &recording::RECORDS, &[]).await
}

pub(super) async fn recorded_topics(s: &mut Script) -> Step {
    replay(s, &recording::TOPICS, &[]).await
}

struct Replay {
    recording: &'static Recording,
    advertised: Advertised,
    placeholders: Placeholders,
    /// The indexes of its sequences. The last begins first.
    share: Vec<usize>,
    /// Those that have not begun.
    left: Mutex<Vec<usize>>,
    /// Those that go on after the restart.
    unfinished: Mutex<Vec<(usize, Player)>>,
    /// The one that began first is reported, so that each attempt reports the same.
    failures: Mutex<BTreeMap<usize, (End, Transcript)>>,
}

async fn replay(s: &mut Script, recording: &'static Recording, topics: &[(&str, usize)]) -> Step {
    s.needs_setting(CONSUMER_SESSION)?;
    needs(s.is_kafka_4_3(), "DescribeLogDirs v5 (Kafka 4.3)")?;
    s.attempt.set_deadline(LONG_MS as u64 / 2);

    let mut placeholders = Placeholders { shared: s.name.to_string(), ..Placeholders::default() };
    for (number, (name, partitions)) in (1..).zip(topics) {
        let mut topic = s.other(name);
        topic.create_partitions(*partitions).await?;
        placeholders
            .variables
            .push((format!("$topic{number}"), hex::encode(topic.partition.id.0.to_be_bytes()).into()));
    }
    let (advertised, shared) = (s.advertised().await?, Arc::clone(&s.client.shared));
    let (context, statuses) = (&shared.context, &shared.context.statuses);
    let mut share = share(context.seed, recording.len());
    share.retain(|index| !statuses.has_replayed(&recording.names[*index]));
    for index in &share {
        statuses.record_replay(&recording.names[*index], Some(Reason::Unfinished));
    }
    let (left, (unfinished, failures)) = (Mutex::new(share.clone()), Default::default());
    let replay = Replay { recording, advertised, placeholders, share, left, unfinished, failures };

    // A failure is shown with the messages of its sequence alone.
    s.attempt.transcript().discard();
    s.await_stage(Stage::Busy).await?;
    let end = Instant::now() + TIME * context.slowdown;
    together((0..AT_ONCE).map(|_| replay.begin_all(s.fork(), end)).collect()).await?;
    replay.first_failure(&s.attempt)?;
    s.await_stage(Stage::Restarted).await?;
    let unfinished = std::mem::take(&mut *lock(&replay.unfinished));
    together(unfinished.into_iter().map(|(index, player)| replay.resume(index, player)).collect()).await?;
    replay.first_failure(&s.attempt)?;
    let is_played = |name: &String| {
        statuses.has_replayed(name)
            || context.shares.as_ref().is_some_and(|it| it.is_taken_by_other(context.seed, name))
    };
    needs(recording.names.iter().any(is_played), "recorded versions of its APIs")
}

/// The indexes of a seed's sequences. The next seed with this share begins at its other end, since a slow cluster plays only a part.
fn share(seed: u64, count: usize) -> Vec<usize> {
    let share = (share_of(seed)..count).step_by(SHARES);
    if (seed / SHARES as u64).is_multiple_of(2) { share.rev().collect() } else { share.collect() }
}

impl Replay {
    fn first_failure(&self, attempt: &Attempt) -> Step {
        let mut failures = lock(&self.failures);
        let first = self.share.iter().rev().find_map(|index| failures.remove(index));
        let Some((end, transcript)) = first else { return Ok(()) };
        attempt.set_transcript(transcript);
        Err(end)
    }

    fn next(&self, end: Instant) -> Option<usize> {
        lock(&self.left).pop_if(|_| Instant::now() < end && lock(&self.failures).is_empty())
    }

    async fn begin_all(&self, mut s: Script, end: Instant) -> Step {
        while let Some(index) = self.next(end) {
            let (context, name) = (&s.client.shared.context, &self.recording.names[index]);
            let sequence = self.recording.sequence(index);
            if let Some(api) = self.missing_api(&sequence) {
                context.statuses.record_replay(name, Some(format!("the broker lacks {api}").into()));
                continue;
            }
            if context.shares.as_ref().is_some_and(|it| !it.takes(context.seed, name)) {
                continue;
            }
            match self.begin(&mut s, &sequence).await {
                Ok(player) if sequence.restart < sequence.steps.len() && s.attempt.has_restart() => {
                    lock(&self.unfinished).push((index, player));
                }
                Ok(player) => self.pass(index, player).await,
                Err(failure) => drop(lock(&self.failures).insert(index, failure)),
            }
        }
        Ok(())
    }

    /// An API of the sequence that is not advertised in the recorded version.
    fn missing_api(&self, sequence: &Sequence) -> Option<String> {
        let missing = sequence.steps.iter().find(|step| {
            self.recording
                .layouts
                .of(&format!("{}Request", step.api), step.version)
                .is_ok_and(|layout| !self.advertised.has(layout.key, step.version))
        });
        missing.map(|step| format!("{} v{}", step.api, step.version))
    }

    /// Plays a sequence up to the restart.
    async fn begin(&self, s: &mut Script, sequence: &Sequence) -> Result<Player, (End, Transcript)> {
        let mut last = (End::Stalled, Transcript::default());
        for (run, pace) in PACES.into_iter().enumerate() {
            let script = Script { topics: Arc::default(), ..s.other(&format!("{}-{run}", sequence.seed)) };
            let mut player = Player::new(script, &self.recording.layouts, self.placeholders.clone());
            match player.play(sequence, 0..sequence.restart, pace).await {
                Ok(()) => {
                    if let End::Wrong { step, found } = last.0 {
                        let note = format!(
                            "{PASSED_LATER}in the recording of {}, {step}: {found}",
                            self.recording.subject
                        );
                        s.client.shared.context.statuses.note(note);
                    }
                    return Ok(player);
                }
                Err(end) => last = (end, player.transcript),
            }
            player.script.clean_up().await;
        }
        Err(last)
    }

    /// The restart comes only once, so a difference takes another attempt of the script.
    async fn resume(&self, index: usize, mut player: Player) -> Step {
        let sequence = self.recording.sequence(index);
        let pace = PACES[1 + usize::from(player.script.attempt.is_repeated())];
        match player.play(&sequence, sequence.restart..sequence.steps.len(), pace).await {
            Ok(()) => self.pass(index, player).await,
            Err(end) => drop(lock(&self.failures).insert(index, (end, player.transcript))),
        }
        Ok(())
    }

    async fn pass(&self, index: usize, player: Player) {
        player.script.client.shared.context.statuses.record_replay(&self.recording.names[index], None);
        player.script.clean_up().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn six_clusters_that_play_half_of_their_shares_play_everything() {
        let played = (1..=6).flat_map(|seed| share(seed, 60).split_off(10));
        assert_eq!(crate::workload::scripts::sorted(played), Vec::from_iter(0..60));
    }
}
