//! Differences between brokers: old versions of requests, requests that are advertised and never answered, and leaders without epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use highwater_client::{ClientError, Connection};
use highwater_conformance::scenario::Member;
use highwater_wire::codec::{Form, Input, Output, Wire};
use highwater_wire::{Api, DecodeError, Message, Request};

use crate::wire::Listener;

/// How often a broker may leave a request unanswered that it has never answered, until the suite does without it.
const TRIALS: u8 = 3;

/// A message that also has the versions which Kafka 4 dropped, and is read as leniently as Kafka's Java client reads it.
#[derive(Debug, Default)]
pub(crate) struct Broad<M>(pub(crate) M);

impl<M: Wire> Wire for Broad<M> {
    fn put(&self, form: Form, out: &mut Output) {
        self.0.put(form, out);
    }

    fn take(form: Form, input: &mut Input) -> Result<Self, DecodeError> {
        M::take(form, input).map(Self)
    }
}

impl<M: Message> Message for Broad<M> {
    const NAME: &'static str = M::NAME;
    const KEY: i16 = M::KEY;
    const VERSIONS: RangeInclusive<i16> = oldest(M::KEY, *M::VERSIONS.start())..=*M::VERSIONS.end();
    const FLEXIBLE_SINCE: i16 = M::FLEXIBLE_SINCE;

    fn decode(version: i16, bytes: Bytes) -> Result<Self, DecodeError> {
        Self::decode_lenient(version, bytes)
    }
}

impl<R: Request> Request for Broad<R> {
    const API: Api = R::API;
    type Response = Broad<R::Response>;
}

/// The oldest version of an API that the suite speaks. The schemas of these four say which fields their old versions lack.
const fn oldest(key: i16, in_kafka_4: i16) -> i16 {
    let is_broader = key == Api::Produce.key()
        || key == Api::Fetch.key()
        || key == Api::CreateTopics.key()
        || key == Api::DeleteTopics.key();
    if is_broader { 0 } else { in_kafka_4 }
}

/// What the suite has learnt about the brokers of a cluster.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent findings")]
pub(crate) struct Dialect {
    /// By API key, the newest version that is advertised.
    newest: BTreeMap<i16, i16>,
    answered: BTreeSet<Api>,
    /// How often each request got no answer from a node that serves, and why at last.
    unanswered: BTreeMap<Api, (u8, String)>,
    /// Whether Metadata has ever had a leader epoch.
    pub(crate) has_epochs: bool,
    /// Whether DescribeQuorum has ever described one.
    pub(crate) has_quorum: bool,
    /// Whether a broker was ever named as the controller.
    pub(crate) has_controller: bool,
    /// Whether a topic got another leader than was asked for.
    pub(crate) other_leader: bool,
    /// Whether a topic got other replicas than were asked for.
    pub(crate) other_replicas: bool,
}

impl Dialect {
    /// Notes what a broker advertises.
    pub(crate) fn learn(&mut self, connection: &Connection) {
        self.newest = connection.versions().map(|(key, _, newest)| (key, newest)).collect();
    }

    /// Whether the brokers have an API, in this version or a later one.
    pub(crate) fn has(&self, api: Api, version: i16) -> bool {
        self.newest.get(&api.key()).is_some_and(|newest| *newest >= version) && self.given_up(api).is_none()
    }

    /// Why an API counts as missing although it is advertised.
    pub(crate) fn given_up(&self, api: Api) -> Option<&str> {
        self.unanswered.get(&api).filter(|(count, _)| *count >= TRIALS).map(|(_, why)| why.as_str())
    }

    /// The version in which a request goes out.
    pub(crate) fn version<R: Request>(
        &self,
        to: &Connection,
        listener: Listener,
        highest: i16,
    ) -> Result<i16, ClientError> {
        if listener == Listener::Broker && self.given_up(R::API).is_some() {
            return Err(ClientError::Unsupported { place: to.place().to_owned(), api: R::API.name() });
        }
        to.version::<Broad<R>>(highest)
    }

    pub(crate) fn answered(&mut self, api: Api) {
        self.answered.insert(api);
        self.unanswered.remove(&api);
    }

    /// Whether a missing answer may mean that the broker lacks the API. A time-out counts only where the suite has another way to ask.
    pub(crate) fn is_on_trial(&self, api: Api, timed_out: bool) -> bool {
        let is_basic = matches!(api, Api::Metadata | Api::Produce | Api::Fetch | Api::ListOffsets);
        let has_substitute = matches!(api, Api::DescribeQuorum | Api::DescribeTopicPartitions);
        !is_basic && !self.answered.contains(&api) && (has_substitute || !timed_out)
    }

    pub(crate) fn unanswered(&mut self, api: Api, why: &str) {
        let (count, last) = self.unanswered.entry(api).or_default();
        *count += 1;
        why.clone_into(last);
    }
}

/// Numbers the leaders of a partition in the order in which nodes report them, for brokers that tell no leader epochs.
#[derive(Debug, Default)]
pub(crate) struct LeaderCount {
    /// What each node reported last, and the number that it got.
    said: BTreeMap<Member, (Option<Member>, u64)>,
}

impl LeaderCount {
    /// The number of the leader that a node reports. A node that keeps its word keeps its number, so an outdated view has a lower one.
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
        // Length, key, version, correlation and a null client id.
        const HEADER: usize = 14;
        let produce = |version| Frame::request(&Broad(ProduceRequest::default()), version, 0, None);
        assert_eq!(produce(2).map(|frame| frame.len() - HEADER), Ok(10));
        assert_eq!(produce(3).map(|frame| frame.len() - HEADER), Ok(12));
        let fetch = |version| Frame::request(&Broad(FetchRequest::default()), version, 0, None);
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
        assert!(Broad::<ProduceResponse>::decode(2, Bytes::from_static(&[0; 11])).is_ok());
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
        assert!(!dialect.is_on_trial(Api::Fetch, false) && !dialect.is_on_trial(Api::ElectLeaders, true));
        for _ in 0..TRIALS {
            assert!(
                dialect.given_up(Api::ElectLeaders).is_none()
                    && dialect.is_on_trial(Api::ElectLeaders, false)
            );
            dialect.unanswered(Api::ElectLeaders, "closed");
        }
        assert_eq!(dialect.given_up(Api::ElectLeaders), Some("closed"));
        dialect.answered(Api::DeleteRecords);
        assert!(!dialect.is_on_trial(Api::DeleteRecords, false));
    }
}
