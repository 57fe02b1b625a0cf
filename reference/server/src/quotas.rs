//! Client quotas on the bytes of Produce and Fetch (KIP-13, KIP-55, KIP-219).
//!
//! The clients that share a quota share a token bucket. A request that overdraws it is served, and its response
//! says how long the bucket needs to recover. The connection's next Produce or Fetch waits for that time.
//!
//! # Differences from Kafka
//! - Kafka measures the rate in sampled windows. The bucket holds as much as those allow an idle client.
//! - Kafka withholds the records of the fetch that exceeds the quota. Here the following fetches get none.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_core::controller::{KeptKind, KeptRecords, KeptValue};
use tokio::time::{Instant, sleep_until};

use crate::api::Call;
use crate::kept::Cached;
use crate::runtime::Stopped;

pub(crate) const USER: &str = "user";
pub(crate) const CLIENT_ID: &str = "client-id";
pub(crate) const IP: &str = "ip";
pub(crate) const PRODUCER_BYTE_RATE: &str = "producer_byte_rate";
pub(crate) const CONSUMER_BYTE_RATE: &str = "consumer_byte_rate";

/// The longest throttle time that a response can state.
const THROTTLE_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// Whom a quota applies to: a name for each type, or none for the default.
pub(crate) type Entity<'a> = BTreeMap<&'a str, Option<&'a str>>;

/// The quotas in the metadata, by entity and key.
pub(crate) fn all(kept: &KeptRecords) -> BTreeMap<Entity<'_>, BTreeMap<&str, f64>> {
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for record in kept.of(KeptKind::ClientQuota) {
        if let [KeptValue::Entity(parts), KeptValue::Text(Some(key)), KeptValue::Float(bits), _] =
            record.values()
        {
            let entity = parts.iter().map(|(kind, name)| (kind.as_str(), name.as_deref())).collect();
            all.entry(entity).or_default().insert(key.as_str(), f64::from_bits(*bits));
        }
    }
    all
}

/// Values by one type of an entity.
#[derive(Debug, Default)]
struct ByName<T> {
    named: BTreeMap<String, T>,
    default: T,
    /// For entities without this type.
    absent: T,
}

impl<T: Default> ByName<T> {
    fn entry(&mut self, entity: &Entity<'_>, kind: &str) -> &mut T {
        match entity.get(kind) {
            Some(Some(name)) => self.named.entry((*name).to_owned()).or_default(),
            Some(None) => &mut self.default,
            None => &mut self.absent,
        }
    }

    /// The values that apply, the most specific first. Each comes with the name, unless all names share it.
    fn find<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a T, Option<&'a str>)> {
        let own = self.named.get(name).into_iter().chain([&self.default]);
        own.map(move |value| (value, Some(name))).chain([(&self.absent, None)])
    }
}

/// The quotas by user, client id and key.
#[derive(Debug, Default)]
struct Rates(ByName<ByName<BTreeMap<String, f64>>>);

impl From<&KeptRecords> for Rates {
    fn from(kept: &KeptRecords) -> Self {
        let mut rates = Self::default();
        for (entity, values) in all(kept).into_iter().filter(|(entity, _)| !entity.contains_key(IP)) {
            let values =
                values.into_iter().filter(|(_, rate)| *rate > 0.0).map(|(key, rate)| (key.to_owned(), rate));
            rates.0.entry(&entity, USER).entry(&entity, CLIENT_ID).extend(values);
        }
        rates
    }
}

impl Rates {
    /// A client's quota, with the user and client id of those who share it.
    fn find<'a>(&'a self, key: &str, user: &'a str, client: &'a str) -> Option<(f64, [Option<&'a str>; 2])> {
        self.0.find(user).find_map(|(clients, user)| {
            clients.find(client).find_map(|(rates, client)| Some((*rates.get(key)?, [user, client])))
        })
    }
}

/// A server's quotas, and their use.
#[derive(Debug, Default)]
pub(crate) struct Quotas {
    rates: Cached<Rates>,
    /// Client ids can be long, so a bucket is known by a hash.
    hasher: RandomState,
    usage: Arc<Mutex<Usage>>,
}

#[derive(Debug, Default)]
struct Usage {
    /// When each bucket will be full again. A changed quota has a new bucket.
    full_at: HashMap<u64, Instant>,
    /// Until when each connection is throttled.
    throttled: HashMap<SocketAddr, Instant>,
}

/// The quota that a request counts against.
#[derive(Debug)]
pub(crate) struct Quota {
    usage: Arc<Mutex<Usage>>,
    bucket: u64,
    connection: SocketAddr,
    bytes_per_second: f64,
    /// How long an empty bucket takes to fill.
    window: Duration,
}

impl Quota {
    /// Finds a request's quota, and waits while its connection is throttled.
    pub(crate) async fn wait(call: Call<'_>, key: &str) -> Result<Option<Self>, Stopped> {
        if !call.context.node.catalog().has_quotas {
            return Ok(None);
        }
        Box::pin(Self::find_and_wait(call, key)).await
    }

    async fn find_and_wait(call: Call<'_>, key: &str) -> Result<Option<Self>, Stopped> {
        let quotas = &call.context.state.quotas;
        let (_, rates) = quotas.rates.get(&call.context.node).await?;
        let (user, client) = (call.principal.parts().1, call.header.client.as_deref().unwrap_or_default());
        let Some((bytes_per_second, shared_by)) = rates.find(key, user, client) else { return Ok(None) };
        let quota = Self {
            usage: quotas.usage.clone(),
            bucket: quotas.hasher.hash_one((key, shared_by, bytes_per_second.to_bits())),
            connection: call.client.address,
            bytes_per_second,
            window: call.context.config.quota_window.min(THROTTLE_MAX),
        };
        let throttled = quota.usage().throttled.remove(&quota.connection);
        if let Some(end) = throttled {
            sleep_until(end).await;
        }
        Ok(Some(quota))
    }

    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many bytes a full bucket holds.
    pub(crate) fn burst_bytes(&self) -> i32 {
        (self.bytes_per_second * self.window.as_secs_f64()) as i32
    }

    /// Counts bytes. Returns for how many milliseconds the connection is now throttled.
    pub(crate) fn record(&self, bytes: usize, now: Instant) -> i32 {
        let mut usage = self.usage();
        let cost = Duration::try_from_secs_f64(bytes as f64 / self.bytes_per_second).unwrap_or(Duration::MAX);
        let owed =
            usage.full_at.get(&self.bucket).map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        let owed = owed.saturating_add(cost).min(self.window + THROTTLE_MAX);
        set_time(&mut usage.full_at, self.bucket, now, owed);
        let throttle = owed.saturating_sub(self.window);
        if !throttle.is_zero() {
            set_time(&mut usage.throttled, self.connection, now, throttle);
        }
        i32::try_from(throttle.as_millis()).unwrap_or(i32::MAX)
    }
}

/// Sets a time in the future. Those in the past are dropped before the map would grow.
fn set_time<K: Eq + Hash>(times: &mut HashMap<K, Instant>, key: K, now: Instant, after: Duration) {
    if times.len() == times.capacity() {
        times.retain(|_, time| *time > now);
        times.reserve(times.len());
    }
    times.insert(key, now + after);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_specific_quota_applies() {
        let (user, client, any_user, any_client) =
            ((USER, Some("u")), (CLIENT_ID, Some("c")), (USER, None), (CLIENT_ID, None));
        let rising: [&[_]; 8] = [
            &[any_client],
            &[client],
            &[any_user],
            &[any_user, any_client],
            &[any_user, client],
            &[user],
            &[user, any_client],
            &[user, client],
        ];
        let mut rates = Rates::default();
        for (rate, parts) in (1..).map(|rate: u8| f64::from(rate)).zip(rising) {
            let entity: Entity<'_> = parts.iter().copied().collect();
            rates.0.entry(&entity, USER).entry(&entity, CLIENT_ID).insert("key".into(), rate);
            let shared_by = [entity.get(USER).map(|_| "u"), entity.get(CLIENT_ID).map(|_| "c")];
            assert_eq!(rates.find("key", "u", "c"), Some((rate, shared_by)));
        }
        assert_eq!(rates.find("key", "x", "y"), Some((4.0, [Some("x"), Some("y")])));
        assert_eq!(rates.find("other", "u", "c"), None);
    }

    #[test]
    fn client_gets_one_window_at_once_and_then_its_rate() {
        let (connection, window) = (([127, 0, 0, 1], 1).into(), Duration::from_secs(10));
        let mut quota =
            Quota { usage: Arc::default(), bucket: 0, connection, bytes_per_second: 1000.0, window };
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (second, bytes, throttle_ms) in [
            (0, 10_000, 0),
            (0, 2000, 2000),
            (1, 0, 1000),
            (2, 500, 500),
            (100, 11_000, 1000),
            (100, usize::MAX, i32::MAX),
        ] {
            assert_eq!(quota.record(bytes, at(second)), throttle_ms);
        }
        for bucket in 100..1000 {
            quota.bucket = bucket;
            quota.record(1, at(bucket));
        }
        assert!(quota.usage().full_at.len() < 10, "full buckets are forgotten");
    }
}
