//! Scripts about clients that exceed a quota of bytes (KIP-13, KIP-55, KIP-219). Each quota names a client id of its script.

use highwater_wire::ErrorCode;
use highwater_wire::messages::ProduceRequest;
use tokio::time::Instant;

use super::quotas::{CLIENT, CONSUME, Changes, Entity, PRODUCE, USER, altering};
use super::records::{batch_counts, batch_of};
use super::script::{Script, has_code, has_taken};
use crate::client::now;
use crate::workload::scripts::{Step, eventually, same, wrong};

/// Bytes per second, so that a byte takes a millisecond.
const RATE: f64 = 1000.0;
const AMPLE_RATE: f64 = 1e9;

/// By default the rate is measured over 10 to 11 s.
const WINDOW_MS: [i32; 2] = [10_000, 11_000];

/// A batch of so many records exceeds the quota by about 2.5 s.
const RECORDS: usize = 35;

/// Kafka also counts the bytes around a batch.
const OVERHEAD_MAX: i32 = 500;

/// A quota that this batch has exceeded is still exceeded after this time.
const EXCEEDED_MS: u64 = 1500;

fn large_batch() -> Vec<u8> {
    batch_of("k", &[now(); RECORDS])
}

/// The script's clients, by their quota for one direction.
struct Clients {
    limited: Script,
    /// Its id has the same quota, but with the default user it has an ample one.
    overridden: Script,
    /// It has a quota only for the other direction, or with another user.
    unlimited: Script,
    /// Gets its quota last, and shows when the quotas are in force. That one names its user, and overrides the default user's.
    probe: Script,
    /// The keys of the quotas for this direction and for the other.
    keys: [&'static str; 2],
}

impl Clients {
    /// Creates the topic with one large batch, and sets the quotas.
    async fn new(s: &mut Script, keys: [&'static str; 2]) -> Step<Self> {
        s.create_partitions(1).await?;
        s.append(s.produce(large_batch()), 0).await?;
        let [limited, overridden, unlimited, probe] =
            ["limited", "overridden", "unlimited", "probe"].map(|suffix| {
                let mut client = s.fork();
                client.client.name = format!("{}-{suffix}", s.name);
                client
            });
        let clients = Self { limited, overridden, unlimited, probe, keys };
        clients.alter_quotas(s, true).await.map(|()| clients)
    }

    async fn alter_quotas(&self, s: &mut Script, are_set: bool) -> Step {
        let [limited, overridden, unlimited, probe] =
            [&self.limited, &self.overridden, &self.unlimited, &self.probe].map(|it| &it.client.name);
        let [key, other_key] = self.keys;
        let [low, ample, other] = [(key, RATE), (key, AMPLE_RATE), (other_key, RATE)]
            .map(|(key, rate)| [(key, are_set.then_some(rate))]);
        let entries: [(Entity<'_>, Changes<'_>); 6] = [
            (&[(CLIENT, Some(limited))], &low),
            (&[(CLIENT, Some(overridden))], &low),
            (&[(USER, None), (CLIENT, Some(overridden))], &ample),
            (&[(CLIENT, Some(unlimited))], &other),
            (&[(USER, Some("stranger")), (CLIENT, Some(unlimited))], &low),
            (&[(USER, None), (CLIENT, Some(probe))], &ample),
        ];
        s.ok("quotas", altering(&entries, false)).await?;
        s.ok("a quota", altering(&[(&[(USER, Some("ANONYMOUS")), (CLIENT, Some(probe))], &low)], false))
            .await
            .map(drop)
    }
}

/// Returns the throttle time.
async fn write(s: &mut Script, batch: Vec<u8>) -> Step<i32> {
    let step = "a client with a quota";
    let response = s.whole(step, s.produce(batch)).await?;
    let throttle_ms = response.throttle_time_ms;
    has_code::<ProduceRequest>(step, response, ErrorCode::NONE).map(|()| throttle_ms)
}

/// Returns the throttle time, and the number of batches.
async fn read(s: &mut Script) -> Step<(i32, usize)> {
    let response = s.ok("a client with a quota", s.fetch(0)).await?;
    Ok((response.throttle_time_ms, batch_counts(response).iter().map(|it| it.1).sum()))
}

/// After that time, the large batch has been transferred at the quota's rate.
fn check_throttle_time(found_ms: i32) -> Step {
    let bytes = large_batch().len() as i32;
    let expected = bytes - WINDOW_MS[1]..=bytes + OVERHEAD_MAX - WINDOW_MS[0];
    match expected.contains(&found_ms) {
        true => Ok(()),
        false => Err(wrong(&format!("throttle_time_ms for {bytes} bytes"), &found_ms, &expected)),
    }
}

/// A write above the quota succeeds. It throttles all connections with its client id, and no others.
pub(super) async fn throttled_producer(s: &mut Script) -> Step {
    let mut clients = Clients::new(s, [PRODUCE, CONSUME]).await?;
    let Clients { limited, overridden, unlimited, probe, .. } = &mut clients;
    let step = "whether a write above the quota is throttled";
    eventually!(s, step, write(&mut probe.fork(), large_batch()).await? > 0, true);

    let (began, small_batch) = (Instant::now(), batch_of("k", &[now()]));
    s.attempt.set_deadline(EXCEEDED_MS);
    let throttle_ms = write(limited, large_batch()).await?;
    check_throttle_time(throttle_ms)?;
    let is_shared = write(&mut limited.fork(), small_batch.clone()).await? > 0;
    same("whether another connection of a throttled producer is throttled", is_shared, true)?;
    s.attempt.end_deadline();
    same("throttle_time_ms with an ample quota for the user", write(overridden, large_batch()).await?, 0)?;
    same("throttle_time_ms of a write with a quota for reads", write(unlimited, large_batch()).await?, 0)?;
    write(limited, small_batch).await?;
    has_taken("the next write on a throttled connection", began, throttle_ms)?;

    clients.alter_quotas(s, false).await?;
    let step = "throttle_time_ms of a write after the quota's removal";
    eventually!(s, step, write(&mut clients.limited.fork(), large_batch()).await?, 0);
    Ok(())
}

/// Kafka withholds the batch that would exceed the quota. A broker may also return it, and withhold what follows.
pub(super) async fn throttled_consumer(s: &mut Script) -> Step {
    let mut clients = Clients::new(s, [CONSUME, PRODUCE]).await?;
    let Clients { limited, overridden, unlimited, probe, .. } = &mut clients;
    eventually!(s, "whether a read above the quota is throttled", read(&mut probe.fork()).await?.0 > 0, true);

    let began = Instant::now();
    s.attempt.set_deadline(EXCEEDED_MS);
    let (throttle_ms, _) = read(limited).await?;
    check_throttle_time(throttle_ms)?;
    let (next_ms, batches) = read(&mut limited.fork()).await?;
    same("whether another connection of a throttled consumer is throttled", next_ms > 0, true)?;
    same("the batches that a throttled consumer gets", batches, 0)?;
    s.attempt.end_deadline();
    same("throttle_time_ms and batches with an ample quota for the user", read(overridden).await?, (0, 1))?;
    same("throttle_time_ms and batches with a quota for writes", read(unlimited).await?, (0, 1))?;
    read(limited).await?;
    has_taken("the next read on a throttled connection", began, throttle_ms)?;

    clients.alter_quotas(s, false).await?;
    let step = "throttle_time_ms and batches after the quota's removal";
    eventually!(s, step, read(&mut clients.limited.fork()).await?, (0, 1));
    Ok(())
}
