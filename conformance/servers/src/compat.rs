//! Handles differences between brokers: old request versions, requests that are advertised but never
//! answered, and leaders without epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use highwater_client::{ClientError, Connection};
use highwater_conformance_suite::scenario::Member;
use highwater_wire::codec::{Form, Input, Output, Wire};
use highwater_wire::{ApiKey, ApiRequest, DecodeError, Message};

use crate::wire::Listener;

/// How many times a broker may ignore a request that it has never answered before the suite stops using it.
const TRIALS: u8 = 3;

/// A message that also supports the versions that Kafka 4 dropped, and is parsed as leniently as by Kafka's
/// Java client.
#[derive(Debug, Default)]
pub(crate) struct AllVersions<M>(pub(crate) M);

impl<M: Wire> Wire for AllVersions<M> {
    fn put(&self, form: Form, out: &mut Output) {
        self.0.put(form, out);
    }

    fn take(form: Form, input: &mut Input) -> Result<Self, DecodeError> {
        M::take(form, input).map(Self)
    }
}

impl<M: Message> Message for AllVersions<M> {
    const NAME: &'static str = M::NAME;
    const KEY: i16 = M::KEY;
    const VERSIONS: RangeInclusive<i16> = oldest(M::KEY, *M::VERSIONS.start())..=*M::VERSIONS.end();
    const FLEXIBLE_SINCE: i16 = M::FLEXIBLE_SINCE;

    fn decode(version: i16, bytes: Bytes) -> Result<Self, DecodeError> {
        Self::decode_lenient(version, bytes)
    }
}

impl<R: ApiRequest> ApiRequest for AllVersions<R> {
    const API_KEY: ApiKey = R::API_KEY;
    type Response = AllVersions<R::Response>;
}

/// The oldest version of an API that the suite speaks. The schemas of these four say which fields their old versions lack.
const fn oldest(key: i16, in_kafka_4: i16) -> i16 {
    let is_broader = key == ApiKey::Produce.key()
        || key == ApiKey::Fetch.key()
        || key == ApiKey::CreateTopics.key()
        || key == ApiKey::DeleteTopics.key();
    if is_broader { 0 } else { in_kafka_4 }
}

/// What the suite has learnt about the brokers of a cluster.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent findings")]
pub(crate) struct Dialect {
    /// The newest advertised version, by API key.
    newest: BTreeMap<i16, i16>,
    answered: BTreeSet<ApiKey>,
    /// How many times each request got no response from a serving node, and the last reason.
    unanswered: BTreeMap<ApiKey, (u8, String)>,
    /// Whether Metadata has ever returned a leader epoch.
    pub(crate) has_epochs: bool,
    /// Whether DescribeQuorum has ever described a quorum.
    pub(crate) has_quorum: bool,
    /// Whether a broker was ever named as the controller.
    pub(crate) has_controller: bool,
    /// Whether a topic got a different leader than requested.
    pub(crate) other_leader: bool,
    /// Whether a topic got different replicas than requested.
    pub(crate) other_replicas: bool,
}

impl Dialect {
    /// Records what a broker advertises.
    pub(crate) fn learn(&mut self, connection: &Connection) {
        self.newest = connection.versions().map(|(key, _, newest)| (key, newest)).collect();
    }

    /// Whether the brokers support an API in this version or later.
    pub(crate) fn has(&self, api: ApiKey, version: i16) -> bool {
        self.newest.get(&api.key()).is_some_and(|newest| *newest >= version) && self.given_up(api).is_none()
    }

    /// Why an API counts as missing although it is advertised.
    pub(crate) fn given_up(&self, api: ApiKey) -> Option<&str> {
        self.unanswered.get(&api).filter(|(count, _)| *count >= TRIALS).map(|(_, why)| why.as_str())
    }

    /// The version to use for a request.
    pub(crate) fn version<R: ApiRequest>(
        &self,
        to: &Connection,
        listener: Listener,
        highest: i16,
    ) -> Result<i16, ClientError> {
        if listener == Listener::Broker && self.given_up(R::API_KEY).is_some() {
            return Err(ClientError::Unsupported { place: to.place().to_owned(), api: R::API_KEY.name() });
        }
        to.version::<AllVersions<R>>(highest)
    }

    pub(crate) fn answered(&mut self, api: ApiKey) {
        self.answered.insert(api);
        self.unanswered.remove(&api);
    }

    /// Whether a missing response may mean that the broker lacks the API. A timeout counts only if the suite
    /// has an alternative request.
    pub(crate) fn is_on_trial(&self, api: ApiKey, timed_out: bool) -> bool {
        let is_basic =
            matches!(api, ApiKey::Metadata | ApiKey::Produce | ApiKey::Fetch | ApiKey::ListOffsets);
        let has_substitute = matches!(api, ApiKey::DescribeQuorum | ApiKey::DescribeTopicPartitions);
        !is_basic && !self.answered.contains(&api) && (has_substitute || !timed_out)
    }

    pub(crate) fn unanswered(&mut self, api: ApiKey, why: &str) {
        let (count, last) = self.unanswered.entry(api).or_default();
        *count += 1;
        why.clone_into(last);
    }
}

/// Numbers a partition's leaders in the order in which nodes report them, for brokers that do not report
/// leader epochs.
#[derive(Debug, Default)]
pub(crate) struct LeaderCount {
    /// The leader that each node last reported, and the number it got.
    said: BTreeMap<Member, (Option<Member>, u64)>,
}

impl LeaderCount {
    /// Returns the number of the leader that a node reports. A node that repeats its report keeps its number,
    /// so an outdated view has a lower one.
    pub(crate) fn epoch(&mut self, node: Member, leader: Option<Member>) -> u64 {
        let newest = self.said.values().copied().max_by_key(|(_, epoch)| *epoch);
        let epoch = match (newest, self.said.get(&node)) {
            (Some((named, epoch)), _) | (_, Some(&(named, epoch))) if named == leader => epoch,
            (Some((_, epoch)), _) => epoch + 1,
            (None, _) => 0,
        };
        self.said.insert(node, (leader, epoch));
        epoch
    }
}

#[cfg(test)]
mod tests {
    use highwater_wire::frame::Frame;
    use highwater_wire::messages::{FetchRequest, ProduceRequest, ProduceResponse};

    use super::*;

    #[test]
    fn old_versions_lack_the_later_fields() {
        // Length, key, version, correlation id and a null client id.
        const HEADER: usize = 14;
        let produce = |version| Frame::request(&AllVersions(ProduceRequest::default()), version, 0, None);
        assert_eq!(produce(2).map(|frame| frame.len() - HEADER), Ok(10));
        assert_eq!(produce(3).map(|frame| frame.len() - HEADER), Ok(12));
        let fetch = |version| Frame::request(&AllVersions(FetchRequest::default()), version, 0, None);
        assert_eq!(
            [2, 3, 4].map(|version| fetch(version).map(|frame| frame.len() - HEADER)),
            [16, 20, 21].map(Ok)
        );
        assert!(
            Frame::request(&ProduceRequest::default(), 2, 0, None).is_err(),
            "our broker has no version 2"
        );
    }

    #[test]
    fn bytes_after_an_answer_are_ignored() {
        assert!(AllVersions::<ProduceResponse>::decode(2, Bytes::from_static(&[0; 11])).is_ok());
    }

    #[test]
    fn outdated_view_keeps_the_lower_number() {
        let [n1, n2, n3] = [1, 2, 3].map(Member);
        let mut count = LeaderCount::default();
        let reports = [(n1, n1), (n2, n1), (n2, n2), (n1, n1), (n3, n2), (n1, n2), (n3, n1)];
        assert_eq!(reports.map(|(node, leader)| count.epoch(node, Some(leader))), [0, 0, 1, 0, 1, 1, 2]);
    }

    #[test]
    fn only_an_optional_request_that_was_never_answered_is_given_up() {
        let mut dialect = Dialect::default();
        assert!(
            !dialect.is_on_trial(ApiKey::Fetch, false) && !dialect.is_on_trial(ApiKey::ElectLeaders, true)
        );
        for _ in 0..TRIALS {
            assert!(
                dialect.given_up(ApiKey::ElectLeaders).is_none()
                    && dialect.is_on_trial(ApiKey::ElectLeaders, false)
            );
            dialect.unanswered(ApiKey::ElectLeaders, "closed");
        }
        assert_eq!(dialect.given_up(ApiKey::ElectLeaders), Some("closed"));
        dialect.answered(ApiKey::DeleteRecords);
        assert!(!dialect.is_on_trial(ApiKey::DeleteRecords, false));
    }
}
