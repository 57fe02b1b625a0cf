//! Metrics in the OpenMetrics text format for Prometheus, under the names that exporters give Kafka's JMX
//! beans.
//!
//! Counters are updated as events happen. Gauges (leaders, epochs, offsets) are sampled on each scrape.
//!
//! | name | covers |
//! |---|---|
//! | `kafka_server_brokertopicmetrics_*` | client records and bytes, summed over all topics |
//! | `kafka_network_requestmetrics_*` | request counts and latencies, by API |
//! | `kafka_network_socketserver_*`, `kafka_server_socketservermetrics_*` | connections |
//! | `kafka_server_replicamanager_*` | this broker's replicas |
//! | `kafka_controller_kafkacontroller_*` | the cluster, on the active controller; 0 on all others |
//! | `kafka_server_raftmetrics_*` | this node's view of the metadata quorum |
//!
//! # Not implemented
//! - Per-topic metrics, producer and consumer throttling metrics, and JVM metrics.
//! - Kafka reports request times as quantiles of a sample. Here they are histograms in milliseconds, from
//!   which any quantile can be derived.

mod gauges;
mod page;

use std::sync::Arc;
use std::time::Duration;

pub(crate) use page::serve;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

use gauges::Gauges;
use highwater_wire::ApiKey;

/// The label that names an API.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabel {
    request: &'static str,
}

/// A server's metrics.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    gauges: Gauges,
    /// Indexed by API key.
    apis: Vec<Option<ApiMetrics>>,
    /// Records appended by producers.
    pub(crate) messages_in: Counter,
    /// Their bytes.
    pub(crate) bytes_in: Counter,
    /// Bytes of records sent to consumers.
    pub(crate) bytes_out: Counter,
    /// Partitions rejected in Produce requests.
    pub(crate) failed_produces: Counter,
    /// Connections closed for misbehaving.
    pub(crate) connections_closed: Counter,
}

#[derive(Debug)]
struct ApiMetrics {
    requests: Counter,
    milliseconds: Histogram,
}

impl Metrics {
    /// Creates the metrics, all at zero.
    pub(crate) fn new() -> Arc<Self> {
        let mut registry = Registry::default();
        let mut counter = |name: &str, help: &str| {
            let counter = Counter::default();
            registry.register(name, help, counter.clone());
            counter
        };
        let topics = "kafka_server_brokertopicmetrics";
        let messages_in = counter(&format!("{topics}_messagesin"), "Records appended by producers");
        let bytes_in = counter(&format!("{topics}_bytesin"), "Bytes of records appended by producers");
        let bytes_out = counter(&format!("{topics}_bytesout"), "Bytes of records sent to consumers");
        let failed_produces =
            counter(&format!("{topics}_failedproducerequests"), "Partitions rejected in Produce requests");
        let connections_closed = counter(
            "kafka_network_socketserver_connectionsclosed",
            "Connections closed for sending bad requests or not reading responses",
        );
        let apis = Self::of_apis(&mut registry);
        let gauges = Gauges::new(&mut registry);
        Arc::new(Self {
            registry,
            gauges,
            apis,
            messages_in,
            bytes_in,
            bytes_out,
            failed_produces,
            connections_closed,
        })
    }

    fn of_apis(registry: &mut Registry) -> Vec<Option<ApiMetrics>> {
        let requests = Family::<RequestLabel, Counter>::default();
        let times = Family::<RequestLabel, Histogram>::new_with_constructor(|| {
            // From 62 us to 65 s.
            Histogram::new(exponential_buckets(0.0625, 4.0, 11))
        });
        registry.register(
            "kafka_network_requestmetrics_requests",
            "Requests that got a response",
            requests.clone(),
        );
        registry.register(
            "kafka_network_requestmetrics_totaltimems",
            "Milliseconds from a request until its response was ready",
            times.clone(),
        );
        let mut apis = Vec::new();
        for api in ApiKey::ALL {
            let label = RequestLabel { request: api.name() };
            let key = usize::try_from(api.key()).unwrap_or(0);
            apis.resize_with(apis.len().max(key + 1), || None);
            apis[key] = Some(ApiMetrics {
                requests: requests.get_or_create(&label).clone(),
                milliseconds: times.get_or_create(&label).clone(),
            });
        }
        apis
    }

    /// Records a response for the API with this key, and its latency.
    pub(crate) fn answered(&self, key: i16, took: Duration) {
        let api = usize::try_from(key).ok().and_then(|key| self.apis.get(key)?.as_ref());
        if let Some(api) = api {
            api.requests.inc();
            api.milliseconds.observe(took.as_secs_f64() * 1_000.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_counted_by_the_name_of_their_api() {
        let metrics = Metrics::new();
        metrics.answered(ApiKey::Vote.key(), Duration::from_millis(3));
        metrics.answered(-1, Duration::ZERO);
        metrics.answered(i16::MAX, Duration::ZERO);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &metrics.registry).expect("text");
        assert!(text.contains("kafka_network_requestmetrics_requests_total{request=\"Vote\"} 1"), "{text}");
        assert!(text.contains("kafka_network_requestmetrics_requests_total{request=\"Fetch\"} 0"));
        assert!(text.contains("kafka_network_requestmetrics_totaltimems_count{request=\"Vote\"} 1"));
    }
}
