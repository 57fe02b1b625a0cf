//! Lists and describes groups and transactional ids during the faults, most of all while a coordinator loads its log.
//!
//! A broker may lose a coordinator and get it back between two requests. So the requests are pipelined, and one counts only if it leaves
//! a name out twice, while the requests before, between and after the two agree on that name.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::offset_fetch::request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use highwater_wire::messages::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribeTransactionsRequest, DescribeTransactionsResponse,
    ListGroupsRequest, ListGroupsResponse, ListTransactionsRequest, ListTransactionsResponse,
    OffsetFetchRequest, OffsetFetchResponse,
};
use highwater_wire::{ApiKey, ErrorCode, Str};
use tokio::time::{sleep, timeout};

use super::client::{Client, Failure, Sendable, TIMEOUT};
use super::commits::FETCH_GROUPS_BY_NAME;
use super::scripts::{GROUPS, TRANSACTIONS};
use super::topics::Partition;
use super::txn_producer::TxnProducer;
use super::{EXPIRY_INTERVAL, IDLE_GROUP, Kafka, TRANSACTION_REPLICAS, members};
use crate::workload::schedule::FAILOVER;
use crate::workload::transcript::Transcript;
use crate::workload::{Nemesis, Requirement, Stop};

/// The longest and the shortest time between two rounds of requests.
const INTERVAL_MAX: Duration = Duration::from_secs(2);
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// How often each request is sent in a round.
const REPEATS: usize = 2;

/// What a response says about a name. Any other error says nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Found {
    Loading,
    Present,
    Absent,
}

type Names = BTreeMap<Str, Found>;

/// A response that is on its way.
type Awaited = Pin<Box<dyn Future<Output = Result<(ApiKey, Names), Failure>> + Send>>;

/// What a client asks about. All of these names exist for as long as it runs.
#[derive(Clone)]
enum Subject {
    /// Classic groups that have an offset for this partition.
    Groups(Vec<Str>, Partition),
    Transactions(Vec<Str>),
}

/// The names are consecutive, so each partition of an internal topic has one.
pub(super) async fn start(kafka: &mut Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let (support, mut client) = (kafka.shared.support(), kafka.client("listed"));
    let has = |key| support.is_current && kafka.shared.context.settings.contains_key(key);
    let mut subjects = Vec::new();
    if has(EXPIRY_INTERVAL) {
        let names = (1..=IDLE_GROUP).map(|number| members::group_name(&client, number).into());
        subjects.push(Subject::Groups(names.collect(), kafka.partitions[0].clone()));
    }
    if has(TRANSACTION_REPLICAS) && support.transactions {
        let prefix = &kafka.shared.context.prefix;
        let ids = Vec::from_iter((1..=3).map(|number| Str::from(format!("{prefix}listed-{number}"))));
        let mut left = ids.clone();
        let exist = async || {
            while let Some(id) = left.last()
                && TxnProducer::with_id(id.clone(), false).init(&mut client, false).await.is_ok()
            {
                left.pop();
            }
            left.is_empty()
        };
        match nemesis.wait_for(FAILOVER, exist).await? {
            true => subjects.push(Subject::Transactions(ids)),
            false => {
                let why = "their ids got no producer ids in time";
                kafka.shared.context.statuses.record_sequence("loading-transactions", Some(why.into()));
            }
        }
    }
    for subject in subjects {
        let statuses = kafka.shared.context.statuses.clone();
        statuses.record_sequence(subject.name(), Some("no coordinator was seen to load".into()));
        for node in kafka.shared.context.nodes() {
            let (name, subject) = (format!("{}-{node}", subject.name()), subject.clone());
            kafka.spawn(name.clone(), false, |client| run(client, node, subject));
            statuses.exempt(&name);
        }
    }
    Ok(())
}

async fn run(mut client: Client, node: Node, subject: Subject) {
    let shared = std::sync::Arc::clone(&client.shared);
    let statuses = &shared.context.statuses;
    loop {
        sleep(INTERVAL_MIN * shared.context.slowdown).await;
        // There would be no time to connect while it loads.
        drop(client.connect(node).await);
        _ = timeout(INTERVAL_MAX, shared.loads[&node].notified()).await;
        // Kafka serves what it has loaded before a failed read.
        let (transcript, had_read_errors) = (Transcript::default(), statuses.has_read_errors());
        client.transcript = Some(transcript.writer_named(&client.name));
        // The other clients tell whether the node serves.
        let Ok(responses) = subject.ask(&mut client, node).await else { continue };
        let agreed = agreed(&responses);
        if agreed.values().any(|found| *found == Found::Loading) {
            statuses.record_sequence(subject.name(), None);
        }
        let is_judged = !had_read_errors && !statuses.has_read_errors();
        if let Some(found) = contradiction(&agreed, &responses).filter(|_| is_judged) {
            return statuses.violate_after(transcript, subject.requirement(), format!("n{node} {found}"));
        }
    }
}

impl Subject {
    fn name(&self) -> &'static str {
        match self {
            Self::Groups(..) => "loading-groups",
            Self::Transactions(_) => "loading-transactions",
        }
    }

    fn requirement(&self) -> Requirement {
        match self {
            Self::Groups(..) => GROUPS,
            Self::Transactions(_) => TRANSACTIONS,
        }
    }

    /// The first request is also the last, and comes between the repetitions of the others.
    async fn ask(&self, client: &mut Client, node: Node) -> Result<Vec<(ApiKey, Names)>, Failure> {
        let mut sent = Vec::new();
        for repeat in 0..=REPEATS {
            match self {
                Self::Groups(names, partition) => {
                    if repeat > 0 {
                        sent.push(
                            send(client, node, ListGroupsRequest::default(), names, listed_groups).await?,
                        );
                        let request = DescribeGroupsRequest { groups: names.clone(), ..Default::default() };
                        sent.push(send(client, node, request, names, described_groups).await?);
                    }
                    sent.push(send(client, node, fetching(names, partition), names, fetched_groups).await?);
                }
                Self::Transactions(ids) => {
                    if repeat > 0 {
                        sent.push(
                            send(client, node, ListTransactionsRequest::default(), ids, listed_ids).await?,
                        );
                    }
                    let request = DescribeTransactionsRequest { transactional_ids: ids.clone() };
                    sent.push(send(client, node, request, ids, described_ids).await?);
                }
            }
        }
        let mut responses = Vec::new();
        for response in sent {
            responses.push(response.await?);
        }
        Ok(responses)
    }
}

fn contradiction(agreed: &Names, responses: &[(ApiKey, Names)]) -> Option<String> {
    // A group may be absent: Kafka reads groups at the high watermark, which a new coordinator may not know yet.
    let mut described = of_api(responses, ApiKey::DescribeTransactions).flatten();
    if let Some((id, _)) = described.find(|(_, found)| **found == Found::Absent) {
        return Some(format!("said in DescribeTransactions that the transactional id {id} does not exist"));
    }
    let first = responses.first()?.0.name();
    agreed.iter().find_map(|(name, found)| {
        let state = match found {
            Found::Loading => "said that its coordinator was loading",
            Found::Present => "found it",
            Found::Absent => return None,
        };
        let lacks = |api| of_api(responses, api).all(|names| names.get(name) == Some(&Found::Absent));
        let api = responses.iter().map(|it| it.0).find(|api| lacks(*api))?.name();
        Some(format!("did not know {name} in {api}, twice, while {first} before and after each {state}"))
    })
}

fn of_api(responses: &[(ApiKey, Names)], api: ApiKey) -> impl Iterator<Item = &Names> {
    responses.iter().filter(move |it| it.0 == api).map(|it| &it.1)
}

/// What all responses to the first request say alike.
fn agreed(responses: &[(ApiKey, Names)]) -> Names {
    let Some((api, mut first)) = responses.first().cloned() else { return Names::new() };
    first.retain(|name, found| of_api(responses, api).all(|names| names.get(name) == Some(found)));
    first
}

async fn send<R: Sendable>(
    client: &mut Client,
    node: Node,
    request: R,
    names: &[Str],
    read: fn(&R::Response, &Str) -> Option<Found>,
) -> Result<Awaited, Failure> {
    let highest = if R::API_KEY == ApiKey::OffsetFetch { FETCH_GROUPS_BY_NAME } else { i16::MAX };
    let (sent, names) = (client.send(node, request, highest).await?, names.to_vec());
    Ok(Box::pin(async move {
        let response = sent.response(TIMEOUT).await?;
        let found = names.into_iter().filter_map(|name| read(&response, &name).map(|found| (name, found)));
        Ok((R::API_KEY, found.collect()))
    }))
}

/// It does not ask for stable offsets, so Kafka reads them where it reads its lists.
fn fetching(names: &[Str], partition: &Partition) -> OffsetFetchRequest {
    let (name, partition_indexes) = (partition.name.clone(), vec![partition.index]);
    let topics = Some(vec![OffsetFetchRequestTopics { name, partition_indexes, ..Default::default() }]);
    let group = |id: &Str| OffsetFetchRequestGroup {
        group_id: id.clone(),
        topics: topics.clone(),
        ..Default::default()
    };
    OffsetFetchRequest { groups: names.iter().map(group).collect(), ..Default::default() }
}

fn found(code: i16, is_there: bool) -> Option<Found> {
    match ErrorCode(code) {
        ErrorCode::NONE if is_there => Some(Found::Present),
        ErrorCode::NONE | ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => {
            Some(Found::Absent)
        }
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Some(Found::Loading),
        _ => None,
    }
}

fn fetched_groups(response: &OffsetFetchResponse, name: &Str) -> Option<Found> {
    let group = response.groups.iter().find(|it| it.group_id == *name)?;
    let mut offsets = group.topics.iter().flat_map(|topic| &topic.partitions);
    found(group.error_code, offsets.any(|it| it.committed_offset >= 0))
}

fn listed_groups(response: &ListGroupsResponse, name: &Str) -> Option<Found> {
    found(response.error_code, response.groups.iter().any(|it| it.group_id == *name))
}

fn described_groups(response: &DescribeGroupsResponse, name: &Str) -> Option<Found> {
    let group = response.groups.iter().find(|it| it.group_id == *name)?;
    found(group.error_code, group.group_state != "Dead")
}

fn listed_ids(response: &ListTransactionsResponse, id: &Str) -> Option<Found> {
    found(response.error_code, response.transaction_states.iter().any(|it| it.transactional_id == *id))
}

fn described_ids(response: &DescribeTransactionsResponse, id: &Str) -> Option<Found> {
    found(response.transaction_states.iter().find(|it| it.transactional_id == *id)?.error_code, true)
}

#[cfg(test)]
mod tests {
    use super::Found::{Absent, Loading, Present};
    use super::*;

    /// The responses alternate between these two APIs. `None` is another error.
    fn judge(apis: [ApiKey; 2], found: [Option<Found>; 5]) -> Option<String> {
        let names = found.map(|found| Names::from_iter(found.map(|found| ("a".into(), found))));
        let responses = Vec::from_iter(apis.into_iter().cycle().zip(names));
        contradiction(&agreed(&responses), &responses)
    }

    fn of_groups(found: [Option<Found>; 5]) -> Option<String> {
        judge([ApiKey::OffsetFetch, ApiKey::ListGroups], found)
    }

    #[test]
    fn list_must_have_what_its_broker_loads_or_serves() {
        let found = |state| of_groups([state, Absent, state, Absent, state].map(Some)).unwrap();
        assert!(found(Loading).starts_with("did not know a in ListGroups, twice, while OffsetFetch"));
        assert!(found(Present).ends_with("found it"));
        assert_eq!(of_groups([Loading; 5].map(Some)), None);
    }

    #[test]
    fn coordinator_may_change_within_a_round() {
        assert_eq!(of_groups([Loading, Absent, Loading, Absent, Present].map(Some)), None);
        assert_eq!(of_groups([Present, Absent, Present, Present, Present].map(Some)), None);
        assert_eq!(of_groups([Some(Present), Some(Absent), None, Some(Absent), Some(Present)]), None);
    }

    #[test]
    fn only_a_group_may_seem_to_be_gone() {
        let apis = [ApiKey::DescribeTransactions, ApiKey::ListTransactions];
        assert_eq!(of_groups([Some(Absent); 5]), None);
        let found = judge(apis, [Absent, Loading, Present, Present, Present].map(Some));
        assert!(found.unwrap().ends_with("a does not exist"));
    }
}
