//! Registers brokers that do not exist, and takes partitions of theirs through ISR changes and elections (KIP-631, KIP-497).

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_wire::messages::alter_partition::request::{BrokerState, PartitionData, TopicData};
use highwater_wire::messages::alter_partition::response::PartitionData as Altered;
use highwater_wire::messages::alter_partition_reassignments::request::{
    ReassignablePartition, ReassignableTopic,
};
use highwater_wire::messages::create_topics::request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use highwater_wire::messages::elect_leaders::request::TopicPartitions;
use highwater_wire::messages::{
    AllocateProducerIdsRequest, AlterPartitionReassignmentsRequest, AlterPartitionRequest,
    BrokerHeartbeatRequest, BrokerRegistrationRequest, CreateTopicsRequest, ElectLeadersRequest,
};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode, Str, Uuid};
use tokio::time::{Instant, sleep};

use super::{Cluster, FAR, PATIENCE, addresses, played_uuid};
use crate::workload::deadline::POLL;
use crate::workload::kafka::client::{Client, Sendable};
use crate::workload::kafka::scripts::{PREFERRED, REPLICAS, Request, UNCLEAN};
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::scripts::{ATTEMPTS_MAX, End, PASSED_LATER, Step, is_violation, same, sorted};
use crate::workload::{Completed, Nemesis, Stop};

const FIRST_ID: i32 = 9_000;

/// The time between heartbeats, and a silence that no useful `broker.session.timeout.ms` is shorter than.
const HEARTBEAT: Duration = Duration::from_millis(200);
const SESSION_MIN: Duration = Duration::from_secs(1);

/// How many partition epochs a decision of the controller may use up.
const SKIPPED_MAX: usize = 4;

const METADATA_VERSION: &str = "metadata.version";
const RECOVERING: i8 = 1;

/// What a heartbeat asks for: fencing, and a shutdown.
type Wish = (bool, bool);

const SERVE: Wish = (false, false);
const FENCE: Wish = (true, false);
const SHUT_DOWN: Wish = (false, true);

/// Whether a broker is fenced, and whether it should shut down.
type Status = (bool, bool);

const ACTIVE: Status = (false, false);
const FENCED: Status = (true, false);
const STOPPED: Status = (true, true);

struct Brokers<'a> {
    admin: &'a mut Client,
    peer: Client,
    cluster: Cluster,
    ids: [i32; 3],
    epochs: BTreeMap<i32, i64>,
    /// The metadata offsets of the brokers that must stay active.
    active: BTreeMap<i32, i64>,
    /// When their last heartbeats were sent.
    heard: Instant,
    /// Whether a session may have ended.
    is_disturbed: bool,
    /// The API of the last request.
    asked: ApiKey,
    topic: (Str, Uuid),
    leader_epoch: i32,
    partition_epoch: i32,
}

/// Judges the attempts as those of a script.
pub(super) async fn run(client: &mut Client, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    let statuses = client.shared.context.statuses.clone();
    let (mut wrong, mut number, mut last) = (Vec::new(), 0, String::new());
    for _ in 0..ATTEMPTS_MAX {
        let next = async || {
            number += 1;
            attempt(client, number).await
        };
        let Attempt { end, epoch, is_disturbed } =
            match nemesis.require(REPLICAS, "the played brokers", next).await {
                Err(Stop::Violated(REPLICAS, found)) => {
                    statuses.violate_after(statuses.played_peers().take(), REPLICAS, found);
                    return Ok(Ok(()));
                }
                result => result?,
            };
        let (step, found) = match end {
            Err(End::Wrong { step, found }) => (step, found),
            Err(End::Unsupported(why)) => return Ok(Err(why.into())),
            _ => {
                if !last.is_empty() {
                    statuses.note(format!("{PASSED_LATER}{last}"));
                }
                return Ok(Ok(()));
            }
        };
        last = format!("played brokers: {step}: {found}");
        let messages = statuses.played_peers().take();
        if is_disturbed || Cluster::find(client, nemesis).await?.epoch != epoch {
            continue;
        }
        wrong.push(step);
        if is_violation(&wrong) {
            statuses.violate_after(messages, REPLICAS, last);
            return Ok(Ok(()));
        }
    }
    Err(Stop::Inconclusive(format!("a sequence never ran undisturbed: {last}")))
}

/// An attempt that got all its responses.
struct Attempt {
    end: Step,
    /// The controller's.
    epoch: i32,
    is_disturbed: bool,
}

/// Fails with the request that got no response.
async fn attempt(client: &mut Client, number: i32) -> Result<Attempt, String> {
    let cluster = Cluster::of(client).await.map_err(|failure| failure.to_string())?;
    let (epoch, name) = (cluster.epoch, format!("{}played-{number}", client.shared.context.prefix));
    let mut brokers = Brokers {
        peer: client.peer(),
        admin: client,
        cluster,
        ids: [0, 1, 2].map(|place| FIRST_ID + 9 * number + place),
        epochs: BTreeMap::new(),
        active: BTreeMap::new(),
        heard: Instant::now(),
        is_disturbed: false,
        asked: ApiKey::BrokerRegistration,
        topic: (name.as_str().into(), Uuid::ZERO),
        leader_epoch: 0,
        partition_epoch: 0,
    };
    let end = brokers.play().await;
    if let Err(End::Stalled) = end {
        // Each attempt leaves brokers and topics behind.
        sleep(SESSION_MIN).await;
        return Err(format!("{:?} at n{}: no response", brokers.asked, brokers.cluster.node));
    }
    Ok(Attempt { end, epoch, is_disturbed: brokers.is_disturbed || brokers.heard.elapsed() > SESSION_MIN })
}

impl Brokers<'_> {
    async fn play(&mut self) -> Step {
        self.refuse_registrations().await?;
        self.join().await?;
        self.check_broker_epochs().await?;
        self.create_topic(&[(MIN_ISR, "1"), (UNCLEAN_ELECTION, "true")]).await?;
        self.refuse_changes().await?;
        self.change_isr().await?;
        self.shut_down().await?;
        self.recover().await?;
        self.hand_over().await?;
        self.begin_anew().await?;
        self.replace_followers().await?;
        self.elect_clean_follower().await?;
        self.stop_all().await?;
        if self.admin.shared.support().eligible_leaders {
            self.begin_anew().await?;
            self.prefer_isr().await?;
            self.prefer_elr("true").await?;
            self.prefer_elr("false").await?;
            self.elect_uncleanly().await?;
            self.stop_all().await?;
        }
        Ok(())
    }

    async fn refuse_registrations(&mut self) -> Step {
        let valid = self.cluster.registration(self.ids[0]);
        // A directory that an earlier attempt has registered would be refused for that reason.
        let [own, other] = [self.ids[0], self.ids[1]].map(played_uuid);
        let invalid = ErrorCode::INVALID_REGISTRATION;
        let foreign = BrokerRegistrationRequest { cluster_id: "other".into(), ..valid.clone() };
        self.register("another cluster", foreign, ErrorCode::INCONSISTENT_CLUSTER_ID).await?;
        for (step, log_dirs) in [
            ("no directory", vec![]),
            ("a reserved directory", vec![own, Uuid(1)]),
            ("a directory twice", vec![own, other, own]),
        ] {
            self.register(step, BrokerRegistrationRequest { log_dirs, ..valid.clone() }, invalid).await?;
        }
        let mut request = valid.clone();
        request.features.retain(|it| it.name != METADATA_VERSION);
        self.register("no metadata version", request, invalid).await?;
        for (step, shift) in [("only an older metadata version", -1), ("only a newer metadata version", 1)] {
            let mut request = valid.clone();
            for feature in request.features.iter_mut().filter(|it| it.name == METADATA_VERSION) {
                feature.min_supported_version += shift;
                feature.max_supported_version += shift;
            }
            self.register(step, request, ErrorCode::UNSUPPORTED_VERSION).await?;
        }
        Ok(())
    }

    /// A broker is unfenced once it asks, and has applied its own registration.
    async fn join(&mut self) -> Step {
        for id in self.ids {
            let epoch = self.register("a new broker", self.cluster.registration(id), ErrorCode::NONE).await?;
            self.epochs.insert(id, epoch);
            let beats = [
                ("a broker that lacks its registration", epoch - 1, SERVE, false, FENCED),
                ("a broker that is not ready", epoch, FENCE, true, FENCED),
                ("a broker that has caught up", epoch, SERVE, true, ACTIVE),
            ];
            for (step, offset, wish, is_caught_up, status) in beats {
                same(step, self.heartbeat(step, id, offset, wish).await?, (is_caught_up, status))?;
            }
            self.active.insert(id, epoch);
        }
        let (id, valid) = (self.ids[0], self.cluster.registration(self.ids[0]));
        let twin = BrokerRegistrationRequest { incarnation_id: played_uuid(0), ..valid.clone() };
        self.register(
            "another process with a live broker's id",
            twin,
            ErrorCode::DUPLICATE_BROKER_REGISTRATION,
        )
        .await?;
        let thief = BrokerRegistrationRequest { broker_id: FIRST_ID - 2, ..valid.clone() };
        self.register("another broker's directory", thief, ErrorCode::INVALID_REGISTRATION).await?;
        let step = "a repeated registration";
        same(step, self.register(step, valid, ErrorCode::NONE).await?, self.epochs[&id])?;
        same(step, self.heartbeat(step, id, 0, SERVE).await?.1, ACTIVE)
    }

    async fn check_broker_epochs(&mut self) -> Step {
        let (broker_id, stale) = (self.ids[0], ErrorCode::STALE_BROKER_EPOCH);
        let (own, step) = (self.epochs[&broker_id], "another broker epoch");
        for broker_epoch in [own - 1, own + 1] {
            let beat =
                BrokerHeartbeatRequest { broker_id, broker_epoch, want_fence: true, ..Default::default() };
            self.ask(step, beat, stale, |it| it.error_code).await?;
            self.ask(step, AllocateProducerIdsRequest { broker_id, broker_epoch }, stale, |it| it.error_code)
                .await?;
        }
        let mut next = 0;
        for _ in 0..2 {
            let request = AllocateProducerIdsRequest { broker_id, broker_epoch: own };
            let block = self.ask("a broker", request, ErrorCode::NONE, |it| it.error_code).await?;
            same("whether a block of producer ids is new", block.producer_id_start >= next, true)?;
            next = block.producer_id_start + i64::from(block.producer_id_len);
        }
        Ok(())
    }

    async fn create_topic(&mut self, configs: &[(&str, &str)]) -> Step {
        let config = |(name, value): (&str, &str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        };
        let topics = vec![CreatableTopic {
            name: self.topic.0.clone(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment {
                partition_index: 0,
                broker_ids: self.ids.to_vec(),
            }],
            configs: configs.iter().copied().map(config).collect(),
        }];
        let request =
            CreateTopicsRequest { topics, timeout_ms: PATIENCE.as_millis() as i32, validate_only: false };
        let created = self.call(request).await?.topics.pop().unwrap_or_default();
        self.topic.1 = created.topic_id;
        compare::<CreateTopicsRequest>("played brokers", created.error_code, ErrorCode::NONE)
    }

    async fn refuse_changes(&mut self) -> Step {
        let ([leader, second, _], invalid) = (self.ids, ErrorCode::INVALID_REQUEST);
        let valid = self.change(leader, &[leader]);
        let edited = |edit: fn(&mut PartitionData)| {
            let mut request = valid.clone();
            edit(&mut request.topics[0].partitions[0]);
            request
        };
        let mut unknown = valid.clone();
        unknown.topics[0].topic_id = played_uuid(0);
        let refused = [
            (
                "an earlier broker epoch",
                AlterPartitionRequest { broker_epoch: valid.broker_epoch - 1, ..valid.clone() },
                ErrorCode::STALE_BROKER_EPOCH,
            ),
            ("an unknown topic", unknown, ErrorCode::UNKNOWN_TOPIC_ID),
            (
                "an unknown partition",
                edited(|it| it.partition_index = 1),
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ),
            ("a later leader epoch", edited(|it| it.leader_epoch = 1), ErrorCode::NOT_CONTROLLER),
            ("a later partition epoch", edited(|it| it.partition_epoch = 1), ErrorCode::NOT_CONTROLLER),
            ("a recovery without an election", edited(|it| it.leader_recovery_state = RECOVERING), invalid),
            ("a follower's request", self.change(second, &[leader, second]), invalid),
            ("an ISR without the leader", self.change(leader, &[second]), invalid),
            ("a member twice", self.change(leader, &[leader, second, second]), invalid),
            ("a member without a replica", self.change(leader, &[leader, self.cluster.leader.id]), invalid),
        ];
        for (step, request, code) in refused {
            self.alter(step, request, code).await?;
        }
        Ok(())
    }

    /// Only an active broker joins the ISR, and only with its current epoch (KIP-841, KIP-903).
    async fn change_isr(&mut self) -> Step {
        let ([leader, second, third], all) = (self.ids, self.ids);
        let outdated = self.change(leader, &all);
        for step in ["a smaller ISR", "the same ISR"] {
            self.grant(step, self.change(leader, &[leader, second])).await?;
            same(&format!("the partition epoch after {step}"), self.partition_epoch, 1)?;
        }
        self.alter("an earlier partition epoch", outdated, ErrorCode::INVALID_UPDATE_VERSION).await?;
        let mut request = self.change(leader, &all);
        request.topics[0].partitions[0].new_isr_with_epochs[2].broker_epoch -= 1;
        self.alter("a member's earlier broker epoch", request, ErrorCode::INELIGIBLE_REPLICA).await?;
        self.turn("a follower that wants to be fenced", third, FENCE, FENCED).await?;
        self.alter("a fenced member", self.change(leader, &all), ErrorCode::INELIGIBLE_REPLICA).await?;
        self.turn("a follower that returns", third, SERVE, ACTIVE).await?;
        let mut request = self.change(leader, &all);
        request.topics[0].partitions[0].new_isr_with_epochs[2].broker_epoch = -1;
        self.grant("a member whose broker epoch is unknown", request).await
    }

    /// A leader may stop only when all active brokers know its successor.
    async fn shut_down(&mut self) -> Step {
        let ([former, leader, third], all) = (self.ids, self.ids);
        let outdated = self.change(former, &[former]);
        self.active.insert(leader, FAR);
        self.keep_alive().await?;
        self.active.remove(&former);
        for (step, wish) in [
            ("a leader that wants to shut down", SHUT_DOWN),
            ("a shutdown that one broker has not heard of", SHUT_DOWN),
            ("a wish to be fenced during that shutdown", (true, true)),
        ] {
            same(step, self.heartbeat(step, former, FAR, wish).await?.1, ACTIVE)?;
        }
        self.leader_epoch += 1;
        self.alter("an earlier leader epoch", outdated, ErrorCode::FENCED_LEADER_EPOCH).await?;
        self.alter("a member that shuts down", self.change(leader, &all), ErrorCode::INELIGIBLE_REPLICA)
            .await?;
        self.active.insert(third, FAR);
        self.keep_alive().await?;
        let (step, began) = ("a shutdown that all brokers have heard of", Instant::now());
        loop {
            let (_, status) = self.heartbeat(step, former, FAR, SHUT_DOWN).await?;
            if status != ACTIVE || began.elapsed() > PATIENCE {
                return same(step, status, STOPPED);
            }
            sleep(POLL).await;
        }
    }

    /// A leader that was elected uncleanly has no followers until it has recovered (KIP-704).
    async fn recover(&mut self) -> Step {
        let [_, former, leader] = self.ids;
        self.grant("a successor", self.change(former, &[former])).await?;
        self.turn("a leader that wants to be fenced", former, FENCE, FENCED).await?;
        self.leader_epoch += 1;
        self.turn("a leader that returns", former, SERVE, ACTIVE).await?;
        self.grant("a leader that recovers", recovering(self.change(leader, &[leader]))).await?;
        let request = recovering(self.change(leader, &[leader, former]));
        self.alter("a follower during a recovery", request, ErrorCode::INVALID_REQUEST).await?;
        self.grant("a leader that has recovered", self.change(leader, &[leader])).await
    }

    /// An expansion completes a move that removes the leader. Then no broker has anything to wait for.
    async fn hand_over(&mut self) -> Step {
        let [stopped, leader, former] = self.ids;
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![leader]) }];
        let topics = vec![ReassignableTopic { name: self.topic.0.clone(), partitions }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        let code = self.call(request).await?.error_code;
        compare::<AlterPartitionReassignmentsRequest>("played brokers", code, ErrorCode::NONE)?;
        self.alter(
            "the end of a move",
            self.change(former, &[former, leader]),
            ErrorCode::NEW_LEADER_ELECTED,
        )
        .await?;
        self.leader_epoch += 1;
        self.grant("the leader after a move", self.change(leader, &[leader])).await?;
        self.turn("a shutdown without partitions", former, SHUT_DOWN, STOPPED).await?;
        self.turn("a shutdown of a fenced broker", stopped, SHUT_DOWN, STOPPED).await?;
        self.turn("a shutdown of a leader that wants to be fenced", leader, (true, true), STOPPED).await
    }

    /// Three other brokers get a partition that needs them all.
    async fn begin_anew(&mut self) -> Step {
        self.ids = self.ids.map(|id| id + 3);
        for id in self.ids {
            let epoch = self.register("a new broker", self.cluster.registration(id), ErrorCode::NONE).await?;
            self.activate("a new broker", id, epoch).await?;
        }
        self.next_topic("3", "false").await
    }

    async fn next_topic(&mut self, min_isr: &str, unclean: &str) -> Step {
        self.topic.0 = format!("{}-next", self.topic.0).as_str().into();
        (self.leader_epoch, self.partition_epoch) = (0, 0);
        self.create_topic(&[(MIN_ISR, min_isr), (UNCLEAN_ELECTION, unclean)]).await
    }

    /// The followers fall silent, and new processes register once their sessions have ended. The leader's session is older, but its heartbeats
    /// renew it, so it keeps its partition and its leader epoch.
    async fn replace_followers(&mut self) -> Step {
        let ([leader, crashed, clean], began) = (self.ids, Instant::now());
        self.active.retain(|id, _| *id == leader);
        for (id, previous_broker_epoch) in
            [(crashed, self.epochs[&crashed] - 1), (clean, self.epochs[&clean])]
        {
            let (step, incarnation_id) = ("a broker whose session has ended", played_uuid(id + (1 << 20)));
            let request = BrokerRegistrationRequest {
                incarnation_id,
                previous_broker_epoch,
                ..addresses::moved(self.cluster.registration(id))
            };
            let response = loop {
                let response = self.send(request.clone()).await?;
                if response.error_code != ErrorCode::DUPLICATE_BROKER_REGISTRATION.0 {
                    break response;
                }
                if began.elapsed() > PATIENCE {
                    return Err(End::Unsupported(format!("a broker's session lasts more than {PATIENCE:?}")));
                }
                sleep(POLL).await;
            };
            compare::<BrokerRegistrationRequest>(step, response.error_code, ErrorCode::NONE)?;
            same(
                "whether a new process has a later broker epoch",
                response.broker_epoch > self.epochs[&id],
                true,
            )?;
            self.activate(step, id, response.broker_epoch).await?;
            self.asked = ApiKey::Fetch;
            addresses::is_recorded(&mut self.peer, &self.cluster, &request, response.broker_epoch).await?;
        }
        self.asked = ApiKey::Metadata;
        addresses::is_unlisted(self.admin, self.cluster.node, leader).await?;
        self.grant("a leader whose heartbeats have outlasted a session", self.change(leader, &[leader])).await
    }

    /// Only the follower that has named its last broker epoch is still eligible, although the other comes first (KIP-966).
    async fn elect_clean_follower(&mut self) -> Step {
        let [leader, _, clean] = self.ids;
        if self.admin.shared.support().eligible_leaders {
            self.turn("the last member of an ISR", leader, FENCE, FENCED).await?;
            self.leader_epoch += 1;
            self.grant("an eligible replica that has stopped cleanly", self.change(clean, &[clean])).await?;
            self.turn("a shutdown of a fenced broker that has caught up", leader, SHUT_DOWN, STOPPED).await?;
        }
        Ok(())
    }

    /// No election takes a replica from the ELR while the ISR has a member, not even the preferred one.
    async fn prefer_isr(&mut self) -> Step {
        let [first, second, third] = self.ids;
        for (former, isr) in [(first, &[second, third][..]), (second, &[third])] {
            self.turn("a leader that wants to be fenced", former, FENCE, FENCED).await?;
            self.leader_epoch += 1;
            self.turn("an eligible replica that returns", former, SERVE, ACTIVE).await?;
            self.elect(
                "a preferred replica in the ELR",
                PREFERRED,
                ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
            )
            .await?;
            self.elect("a leader below its minimum", UNCLEAN, ErrorCode::ELECTION_NOT_NEEDED).await?;
            self.grant("a member of the ISR behind one of the ELR", self.change(isr[0], isr)).await?;
        }
        self.grant("an eligible replica that has caught up", self.change(third, &[third, first])).await?;
        self.elect("a preferred replica in a small ISR", PREFERRED, ErrorCode::NONE).await?;
        self.leader_epoch += 1;
        self.grant("a preferred leader", self.change(first, &[first, third])).await
    }

    /// The ELR comes before the other replicas, also where unclean elections are enabled, and its leader need not recover.
    async fn prefer_elr(&mut self, unclean: &str) -> Step {
        let [former, _, eligible] = self.ids;
        self.next_topic("2", unclean).await?;
        self.grant("an ISR at its minimum", self.change(former, &[former, eligible])).await?;
        self.grant("an ISR below its minimum", self.change(former, &[former])).await?;
        self.turn("the last member of an ISR", former, FENCE, FENCED).await?;
        self.leader_epoch += 1;
        self.turn("a leader that returns", former, SERVE, ACTIVE).await?;
        let request = self.change(eligible, &[eligible]);
        self.alter("a recovery of a leader from the ELR", recovering(request), ErrorCode::INVALID_REQUEST)
            .await?;
        self.grant("a member of the ELR behind another replica", self.change(eligible, &[eligible])).await
    }

    /// While the whole ELR is fenced, only an unclean election finds a leader. The old ELR has another history from then on.
    async fn elect_uncleanly(&mut self) -> Step {
        let [eligible, other, leader] = self.ids;
        for id in [eligible, leader] {
            self.turn("a replica that wants to be fenced", id, FENCE, FENCED).await?;
        }
        self.elect("a fenced ELR", PREFERRED, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE).await?;
        self.elect("a replica outside a fenced ELR", UNCLEAN, ErrorCode::NONE).await?;
        // One epoch had no leader.
        self.leader_epoch += 2;
        self.grant("an unclean leader", recovering(self.change(other, &[other]))).await?;
        self.turn("an unclean leader that wants to be fenced", other, FENCE, FENCED).await?;
        self.turn("a replica that was eligible", eligible, SERVE, ACTIVE).await?;
        self.elect(
            "the ELR from before an unclean election",
            PREFERRED,
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
        )
        .await
    }

    async fn stop_all(&mut self) -> Step {
        for id in self.ids {
            self.turn("a shutdown of a broker that wants to be fenced", id, (true, true), STOPPED).await?;
        }
        Ok(())
    }
}

/// Requests.
impl Brokers<'_> {
    async fn register(
        &mut self,
        step: &str,
        request: BrokerRegistrationRequest,
        code: ErrorCode,
    ) -> Step<i64> {
        Ok(self.ask(step, request, code, |it| it.error_code).await?.broker_epoch)
    }

    fn beat(
        &self,
        broker_id: i32,
        current_metadata_offset: i64,
        (want_fence, want_shut_down): Wish,
    ) -> BrokerHeartbeatRequest {
        let broker_epoch = self.epochs[&broker_id];
        BrokerHeartbeatRequest {
            broker_id,
            broker_epoch,
            current_metadata_offset,
            want_fence,
            want_shut_down,
            ..Default::default()
        }
    }

    /// Also returns whether the broker has caught up.
    async fn heartbeat(&mut self, step: &str, id: i32, offset: i64, wish: Wish) -> Step<(bool, Status)> {
        let response =
            self.ask(step, self.beat(id, offset, wish), ErrorCode::NONE, |it| it.error_code).await?;
        Ok((response.is_caught_up, (response.is_fenced, response.should_shut_down)))
    }

    /// Changes a broker's status. It has applied nothing after its registration.
    async fn turn(&mut self, step: &str, id: i32, wish: Wish, status: Status) -> Step {
        let offset = self.epochs[&id];
        self.active.remove(&id);
        same(step, self.heartbeat(step, id, offset, wish).await?.1, status)?;
        self.active.extend((status == ACTIVE).then_some((id, offset)));
        Ok(())
    }

    /// Unfences a process that has just registered.
    async fn activate(&mut self, step: &str, id: i32, epoch: i64) -> Step {
        self.epochs.insert(id, epoch);
        same(step, self.heartbeat(step, id, FAR, SERVE).await?.1, ACTIVE)?;
        self.active.insert(id, FAR);
        Ok(())
    }

    async fn elect(&mut self, step: &str, election_type: i8, expected: ErrorCode) -> Step {
        let topic_partitions =
            Some(vec![TopicPartitions { topic: self.topic.0.clone(), partitions: vec![0] }]);
        let request =
            ElectLeadersRequest { election_type, topic_partitions, timeout_ms: PATIENCE.as_millis() as i32 };
        let (code, ()) = ElectLeadersRequest::part(self.send(request).await?).ok_or(End::Stalled)?;
        // The controller also elects preferred leaders on its own.
        if (election_type, expected, code) == (PREFERRED, ErrorCode::NONE, ErrorCode::ELECTION_NOT_NEEDED) {
            return Ok(());
        }
        compare::<ElectLeadersRequest>(step, code.0, expected)
    }

    async fn keep_alive(&mut self) -> Step {
        let sent = Instant::now();
        for (id, offset) in self.active.clone() {
            let code = self.call(self.beat(id, offset, SERVE)).await?.error_code;
            compare::<BrokerHeartbeatRequest>("an active broker", code, ErrorCode::NONE)?;
        }
        self.is_disturbed |= std::mem::replace(&mut self.heard, sent).elapsed() > SESSION_MIN;
        Ok(())
    }

    fn change(&self, broker_id: i32, isr: &[i32]) -> AlterPartitionRequest {
        let member = |id: &i32| BrokerState {
            broker_id: *id,
            broker_epoch: self.epochs.get(id).copied().unwrap_or(-1),
        };
        let partitions = vec![PartitionData {
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            new_isr_with_epochs: isr.iter().map(member).collect(),
            ..Default::default()
        }];
        let topics = vec![TopicData { topic_id: self.topic.1, partitions }];
        AlterPartitionRequest { broker_id, broker_epoch: self.epochs[&broker_id], topics }
    }

    /// The response must repeat the request.
    async fn grant(&mut self, step: &str, request: AlterPartitionRequest) -> Step {
        let (leader, asked) = (request.broker_id, request.topics[0].partitions[0].clone());
        let found = self.alter(step, request, ErrorCode::NONE).await?;
        self.partition_epoch = found.partition_epoch;
        let isr = sorted(asked.new_isr_with_epochs.iter().map(|it| it.broker_id));
        same(
            &format!("the leader, its epoch, the ISR and the recovery state after {step}"),
            (found.leader_id, found.leader_epoch, sorted(found.isr), found.leader_recovery_state),
            (leader, asked.leader_epoch, isr, asked.leader_recovery_state),
        )
    }

    /// The brokers read no metadata, so they find the partition epoch by trying the next ones.
    async fn alter(
        &mut self,
        step: &str,
        mut request: AlterPartitionRequest,
        expected: ErrorCode,
    ) -> Step<Altered> {
        let mut skipped = 0;
        loop {
            let response = self.send(request.clone()).await?;
            let found = response.topics.into_iter().flat_map(|it| it.partitions).next().unwrap_or_default();
            let code = if response.error_code == 0 { found.error_code } else { response.error_code };
            if code == expected.0 || code != ErrorCode::INVALID_UPDATE_VERSION.0 || skipped == SKIPPED_MAX {
                return compare::<AlterPartitionRequest>(step, code, expected).map(|()| found);
            }
            skipped += 1;
            self.partition_epoch += 1;
            request.topics[0].partitions[0].partition_epoch = self.partition_epoch;
        }
    }

    async fn ask<R: Sendable>(
        &mut self,
        step: &str,
        request: R,
        expected: ErrorCode,
        code: fn(&R::Response) -> i16,
    ) -> Step<R::Response> {
        let response = self.send(request).await?;
        compare::<R>(step, code(&response), expected).map(|()| response)
    }

    async fn send<R: Sendable>(&mut self, request: R) -> Step<R::Response> {
        if self.heard.elapsed() > HEARTBEAT {
            self.keep_alive().await?;
        }
        self.call(request).await
    }

    /// Requests about topics go to the broker's port.
    async fn call<R: Sendable>(&mut self, request: R) -> Step<R::Response> {
        self.asked = R::API_KEY;
        let is_admin = matches!(
            R::API_KEY,
            ApiKey::CreateTopics | ApiKey::AlterPartitionReassignments | ApiKey::ElectLeaders
        );
        let client = if is_admin { &mut *self.admin } else { &mut self.peer };
        let response = client.ask(self.cluster.node, request, i16::MAX, PATIENCE).await;
        response.map_err(|failure| match failure.is_unsupported() {
            true => End::Unsupported(failure.to_string()),
            false => End::Stalled,
        })
    }
}

fn recovering(mut request: AlterPartitionRequest) -> AlterPartitionRequest {
    request.topics[0].partitions[0].leader_recovery_state = RECOVERING;
    request
}

fn compare<R: ApiRequest>(step: &str, found: i16, expected: ErrorCode) -> Step {
    match ErrorCode(found) {
        ErrorCode::REQUEST_TIMED_OUT => Err(End::Stalled),
        found => same(&format!("{:?} for {step}", R::API_KEY), found.to_string(), expected.to_string()),
    }
}
