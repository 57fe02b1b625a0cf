//! Campaigns and announces leaders at a voter whose peers are dead. It wins no pre-vote, so only the suite moves its epoch.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{BeginQuorumEpochRequest, VoteRequest};
use tokio::time::Instant;

use super::followers::FENCES;
use super::messages::{LogEnd, QuorumRequest, Replica, Reply, pre};
use super::{Cluster, FAR, Halt, Peers, is_unencoded, played_uuid};
use crate::workload::deadline::POLL;
use crate::workload::kafka::client::{Client, Failure, TIMEOUT};
use crate::workload::{Nemesis, Requirement, Stop};

pub(super) const ONE_VOTE: Requirement =
    ("kraft/vote/1", "one vote in each epoch, for the first candidate, and none once its leader is known");
const COMPARES_LOGS: Requirement = ("kraft/vote/2", "a vote for a log only if it is at least as up to date");
pub(super) const STORES_VOTE: Requirement = ("kraft/vote/3", "that a vote outlasts a restart");
const REFUSES_INVALID: Requirement =
    ("kraft/vote/6", "that an invalid vote request is rejected, and changes nothing");
pub(super) const ADOPTS_EPOCH: Requirement =
    ("kraft/epoch/1", "that a voter adopts a later epoch, and rejects an earlier one");
const RESTARTS_RESIGNED: Requirement =
    ("kraft/epoch/2", "that a leader does not lead its epoch after a restart");
const KNOWS_ITSELF: Requirement =
    ("kraft/epoch/3", "that a voter rejects a request for another id or directory");
pub(super) const STORES_EPOCH: Requirement = ("kraft/epoch/7", "that an epoch outlasts a restart");
pub(super) const ASKS_FIRST: Requirement =
    ("kraft/prevote/1", "that a voter begins an epoch only with the pre-votes of a majority");
const PROTECTS_LEADER: Requirement =
    ("kraft/prevote/2", "that a voter rejects pre-votes only while it leads, or fetches from a leader");
const COMPARES_FOR_PRE_VOTE: Requirement =
    ("kraft/prevote/3", "a pre-vote for a log only if it is at least as up to date");
pub(super) const PROMISES_NOTHING: Requirement =
    ("kraft/prevote/4", "that pre-votes neither cast nor free a vote");

/// The distance between the played epochs. It tells them from those that the voter begins itself.
pub(super) const STRIDE: i32 = 100;

/// Time for a voter with short timeouts to ask for pre-votes, and to give up.
const ELECTION: Duration = Duration::from_millis(1100);

/// A response's error, and whether it grants a vote.
type Outcome = (ErrorCode, bool);

const GRANTED: Outcome = (ErrorCode::NONE, true);
const DENIED: Outcome = (ErrorCode::NONE, false);
const ACCEPTED: Outcome = DENIED;
const FENCED: Outcome = (ErrorCode::FENCED_LEADER_EPOCH, false);
const INVALID: Outcome = (ErrorCode::INVALID_REQUEST, false);
const NOT_LEADER: Outcome = (ErrorCode::NOT_LEADER_OR_FOLLOWER, false);
const WRONG_KEY: Outcome = (ErrorCode::INVALID_VOTER_KEY, false);

/// The voter, with what each of its responses must say.
struct Voter<'p, 'a, 'n> {
    peers: &'p mut Peers<'a, 'n>,
    epoch: i32,
    leader: Option<Replica>,
    /// Kafka still names a leader that has resigned.
    has_leader_resigned: bool,
    /// A log that is at least as up to date as its own, and two that are not.
    newer: LogEnd,
    older: [LogEnd; 2],
}

/// A follower may time out on a slow machine, so each voter needs to reject only one pre-vote.
pub(super) async fn ask_live_voters(client: &mut Client, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let mut peer = client.peer();
    for place in 0..nemesis.voters() {
        let mut is_denied = async || {
            let cluster = Cluster::of(client).await?;
            let (voters, epoch) = ([&cluster.followers[..], &[cluster.leader]].concat(), cluster.epoch);
            let voter = voters[place % voters.len()];
            let Some(candidate) = cluster.followers.iter().find(|it| it.id != voter.id) else {
                return Ok(Ok(()));
            };
            let node = client.node_of(voter.id).unwrap_or_default();
            let request = pre(cluster.vote_of(voter, *candidate, epoch, (epoch, FAR)));
            let reply = VoteRequest::reply(peer.ask(node, request, i16::MAX, TIMEOUT).await?);
            let is_denied = !reply.is_granted && reply.epoch == Some(epoch);
            Ok::<_, Failure>(is_denied.then_some(()).ok_or_else(|| format!("n{node} responds with {reply}")))
        };
        let attempt = async || is_denied().await.map_err(|failure| failure.to_string())?;
        nemesis.require(PROTECTS_LEADER, "a voter of a healthy quorum to reject a pre-vote", attempt).await?;
    }
    Ok(())
}

impl Peers<'_, '_> {
    /// The voter's log has the epoch that it leads, and reaches at least to `committed`.
    pub(super) async fn play_candidates(&mut self, committed: i64) -> Result<(), Halt> {
        let (epoch, [first, second]) =
            (self.cluster.epoch, [0, 1].map(|place| self.cluster.followers[place]));
        let context = &self.client.shared.context;
        if context.has_crashes || context.is_alone {
            self.restart()?;
            let reply = self.ask(self.cluster.fetch(first, epoch, (epoch, committed))).await?;
            self.require(
                RESTARTS_RESIGNED,
                reply.code != 0,
                &format!("responded to Fetch after a restart with {reply}"),
            )?;
        }
        let (newer, older) = ((epoch, FAR), [(epoch, committed - 1), (epoch - 1, FAR)]);
        let mut voter = Voter { peers: self, epoch, leader: None, has_leader_resigned: false, newer, older };
        voter.refuse_candidates(first).await?;
        voter.keep_vote(first, second).await?;
        voter.follow(first, second).await?;
        voter.outlive_leaders(first, second).await
    }

    fn restart(&mut self) -> Result<(), Stop> {
        self.started = super::restart(self.nemesis, &mut self.client, self.cluster.node)?;
        Ok(())
    }
}

impl Voter<'_, '_, '_> {
    /// It learns of an epoch in which it does not vote.
    async fn refuse_candidates(&mut self, candidate: Replica) -> Result<(), Halt> {
        self.enter_epoch(None);
        self.refuse_older_logs(candidate).await?;
        let (epoch, next) = (self.epoch, self.epoch + STRIDE);
        let invalid = [
            ("a log with the candidate's epoch", self.cluster().vote(candidate, next, (next, FAR))),
            ("a log with a later epoch", pre(self.cluster().vote(candidate, next, (next + 1, FAR)))),
            ("a negative offset", self.cluster().vote(candidate, next, (epoch, -1))),
        ];
        for (what, request) in invalid {
            self.gives(REFUSES_INVALID, what, request, INVALID).await?;
        }
        let foreign = VoteRequest {
            cluster_id: Some("other".into()),
            ..self.cluster().vote(candidate, next, self.newer)
        };
        let reply = self.peers.ask(foreign).await?;
        let found = format!("responded to Vote for another cluster with {reply}");
        self.peers.require(REFUSES_INVALID, reply.code == ErrorCode::INCONSISTENT_CLUSTER_ID.0, &found)?;
        let own = self.cluster().leader;
        for (what, voter) in [
            ("another voter", Replica { id: candidate.id, ..own }),
            ("another directory", Replica { directory: played_uuid(own.id), ..own }),
        ] {
            self.gives(
                KNOWS_ITSELF,
                what,
                self.cluster().vote_of(voter, candidate, epoch, self.newer),
                WRONG_KEY,
            )
            .await?;
        }
        self.refuse_other_epochs(ADOPTS_EPOCH, candidate).await?;

        self.peers.restart()?;
        self.refuse_other_epochs(STORES_EPOCH, candidate).await?;
        self.refuse_older_logs(candidate).await
    }

    async fn keep_vote(&mut self, rival: Replica, chosen: Replica) -> Result<(), Halt> {
        self.gives(COMPARES_FOR_PRE_VOTE, "a pre-vote with a longer log", pre(self.vote(rival)), GRANTED)
            .await?;
        let shorter = self.cluster().vote(chosen, self.epoch, (self.epoch - 1, 1));
        self.gives(
            COMPARES_LOGS,
            "a shorter log with a later epoch, after another's pre-vote",
            shorter.clone(),
            GRANTED,
        )
        .await?;
        self.gives(ONE_VOTE, "a second candidate", self.vote(rival), DENIED).await?;
        self.gives(ONE_VOTE, "the same candidate", shorter.clone(), GRANTED).await?;
        self.gives(PROMISES_NOTHING, "a second candidate's pre-vote", pre(self.vote(rival)), GRANTED).await?;
        self.gives(PROMISES_NOTHING, "a second candidate after its pre-vote", self.vote(rival), DENIED)
            .await?;

        self.peers.restart()?;
        self.gives(STORES_VOTE, "a second candidate after a restart", self.vote(rival), DENIED).await?;
        let began = Instant::now();
        while began.elapsed() < ELECTION {
            self.peers.nemesis.sleep(POLL).await?;
            self.gives(PROMISES_NOTHING, "a second candidate after a timeout", self.vote(rival), DENIED)
                .await?;
        }
        self.gives(STORES_VOTE, "the same candidate after a restart", shorter, GRANTED).await
    }

    /// It follows a candidate that it did not vote for, and then a leader whose election it has missed.
    async fn follow(&mut self, first: Replica, second: Replica) -> Result<(), Halt> {
        self.leader = Some(first);
        self.gives(ADOPTS_EPOCH, "the winner", self.cluster().begin(first, self.epoch), ACCEPTED).await?;
        self.gives(ONE_VOTE, "the winner, after a vote for another", self.vote(first), DENIED).await?;

        self.enter_epoch(Some(second));
        let begin = self.cluster().begin(second, self.epoch);
        for what in ["a later epoch", "the same leader"] {
            self.gives(ADOPTS_EPOCH, what, begin.clone(), ACCEPTED).await?;
        }
        self.gives(
            KNOWS_ITSELF,
            "another voter",
            BeginQuorumEpochRequest { voter_id: first.id, ..begin },
            WRONG_KEY,
        )
        .await?;
        self.gives(ONE_VOTE, "an epoch with a leader", self.vote(first), DENIED).await?;
        self.gives(PROTECTS_LEADER, "a pre-vote before any fetch", pre(self.vote(first)), GRANTED).await?;
        self.refuse_older_logs(first).await?;
        self.refuse_other_epochs(ADOPTS_EPOCH, first).await?;

        self.peers.restart()?;
        self.gives(ONE_VOTE, "an epoch with a leader, after a restart", self.vote(first), DENIED).await
    }

    /// A resignation frees no vote. The next epoch does.
    async fn outlive_leaders(&mut self, first: Replica, second: Replica) -> Result<(), Halt> {
        for (leader, candidate) in [(second, first), (first, second)] {
            self.has_leader_resigned = true;
            self.leader = Some(leader);
            self.gives(ADOPTS_EPOCH, "a leader", self.cluster().end(leader, self.epoch), ACCEPTED).await?;
            self.gives(PROTECTS_LEADER, "a pre-vote after a resignation", pre(self.vote(candidate)), GRANTED)
                .await?;
            self.gives(ONE_VOTE, "an epoch whose leader has resigned", self.vote(candidate), DENIED).await?;
            self.enter_epoch(None);
        }
        for (chosen, rival) in [(first, second), (second, first)] {
            self.gives(ONE_VOTE, "the first candidate of a later epoch", self.vote(chosen), GRANTED).await?;
            self.gives(ONE_VOTE, "a second candidate", self.vote(rival), DENIED).await?;
            self.enter_epoch(None);
        }
        Ok(())
    }

    async fn refuse_older_logs(&mut self, candidate: Replica) -> Result<(), Halt> {
        for (what, log) in ["a shorter log", "a longer log with an earlier epoch"].into_iter().zip(self.older)
        {
            let request = self.cluster().vote(candidate, self.epoch, log);
            self.gives(COMPARES_LOGS, what, request.clone(), DENIED).await?;
            self.gives(COMPARES_FOR_PRE_VOTE, &format!("a pre-vote with {what}"), pre(request), DENIED)
                .await?;
        }
        Ok(())
    }

    /// None of these requests may change its epoch or its leader.
    async fn refuse_other_epochs(&mut self, requirement: Requirement, peer: Replica) -> Result<(), Halt> {
        let (earlier, what) = (self.epoch - 1, "an earlier epoch");
        let vote = self.cluster().vote(peer, earlier, self.newer);
        self.gives(requirement, what, vote.clone(), FENCED).await?;
        self.gives(requirement, "a pre-vote in an earlier epoch", pre(vote), FENCED).await?;
        self.gives(requirement, what, self.cluster().begin(peer, earlier), FENCED).await?;
        self.gives(requirement, what, self.cluster().end(peer, earlier), FENCED).await?;
        let later = ("a later epoch", self.epoch + STRIDE, (ErrorCode::UNKNOWN_LEADER_EPOCH, false));
        for (what, epoch, outcome) in
            [(what, earlier, FENCED), later, ("an epoch that it does not lead", self.epoch, NOT_LEADER)]
        {
            self.gives(FENCES, what, self.cluster().fetch(peer, epoch, self.newer), outcome).await?;
            self.gives(
                FENCES,
                what,
                self.cluster().fetch_snapshot(peer, epoch, (self.cluster().epoch, FAR)),
                outcome,
            )
            .await?;
        }
        Ok(())
    }

    fn cluster(&self) -> &Cluster {
        &self.peers.cluster
    }

    fn vote(&self, candidate: Replica) -> VoteRequest {
        self.cluster().vote(candidate, self.epoch, self.newer)
    }

    /// The next request tells the voter of this.
    fn enter_epoch(&mut self, leader: Option<Replica>) {
        (self.epoch, self.leader, self.has_leader_resigned) = (self.epoch + STRIDE, leader, false);
    }

    async fn gives<R: QuorumRequest>(
        &mut self,
        requirement: Requirement,
        what: &str,
        request: R,
        (code, is_granted): Outcome,
    ) -> Result<(), Halt> {
        let reply = self.peers.ask(request).await?;
        if reply.epoch.is_some_and(|found| (self.epoch + 1..self.epoch + STRIDE).contains(&found)) {
            let found =
                format!("began an epoch while all other voters were dead, and responded with {reply}");
            return self.peers.require(ASKS_FIRST, false, &found);
        }
        let leader = self.leader.map(|it| it.id);
        let expected =
            Reply { code: code.0, epoch: Some(self.epoch), leader, is_granted, ..Reply::default() };
        let holds = (reply.code, reply.is_granted, reply.epoch) == (code.0, is_granted, expected.epoch)
            && (reply.leader == leader || self.has_leader_resigned && reply.leader.is_none());
        let found = format!("responded to {:?} for {what} with {reply}, instead of {expected}", R::API_KEY);
        self.peers.require(requirement, holds || is_unencoded::<R>(&reply), &found)
    }
}
