//! Votes for and against a candidate whose peers are dead, and follows it from the start of its epoch to the end.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_core::batch::ControlRecord;
use highwater_core::quorum::ReplicaKey;
use highwater_wire::ErrorCode;
use highwater_wire::messages::FetchRequest;
use highwater_wire::messages::fetch::response::PartitionData as Fetched;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::candidates::{ADOPTS_EPOCH, ASKS_FIRST, ONE_VOTE, PROMISES_NOTHING, STORES_EPOCH, STORES_VOTE};
use super::contents::Contents;
use super::followers::{COMMITS, PARKS, observer};
use super::listeners::{Body, Request};
use super::messages::{LogEnd, Replica, Reply};
use super::others::{Attempt, Miss, Others, PROMPTLY, QUIET, require};
use super::{FAR, Halt};
use crate::workload::scripts::sorted;
use crate::workload::{Nemesis, Requirement};

const COUNTS_OWN_EPOCH: Requirement = ("kraft/vote/4", "that a candidate counts only the votes of its epoch");
const NEEDS_MAJORITY: Requirement =
    ("kraft/vote/5", "that a candidate leads once a majority has voted for it, and no sooner");
const DESCRIBES_LOG: Requirement = ("kraft/vote/8", "that a vote request describes the candidate's log");
pub(super) const ANNOUNCES: Requirement =
    ("kraft/epoch/4", "that a leader sends BeginQuorumEpoch to each voter until it follows");
const NAMES_SUCCESSORS: Requirement =
    ("kraft/epoch/5", "that a leader that resigns tells each voter, and names the most caught-up first");
const RECORDS_ELECTION: Requirement =
    ("kraft/commit/2", "that an epoch begins with a LeaderChange record of its leader, voters and votes");
const COMMITS_OWN_EPOCH: Requirement =
    ("kraft/commit/1", "that a leader commits older records only with one of its own epoch");

/// Longer than one and a half fetch timeouts, and than any wait for a parked fetch.
const LONG: Duration = Duration::from_secs(25);

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.step(nemesis, ASKS_FIRST, "ask for pre-votes", Others::refuse_pre_votes).await?;
    others.step(nemesis, NEEDS_MAJORITY, "ask for votes", Others::refuse_votes).await?;
    others.step(nemesis, COUNTS_OWN_EPOCH, "campaign twice", Others::vote_late).await?;
    others.step(nemesis, ADOPTS_EPOCH, "give way to another candidate", Others::elect_another).await?;
    let epoch = others.step(nemesis, ONE_VOTE, "vote for itself", Others::compete).await?;
    others.restart(nemesis)?;
    let has_kept = async |others: &mut Others| {
        let found = others.state().await?;
        require(
            STORES_EPOCH,
            found.epoch >= Some(epoch),
            format!("campaigned in epoch {epoch}, and responded after a crash with {found}"),
        )?;
        others.require_own_vote(STORES_VOTE, epoch).await
    };
    others.step(nemesis, STORES_VOTE, "respond after a crash", has_kept).await?;
    others.step(nemesis, ANNOUNCES, "lead until it hears of a later epoch", Others::depose).await?;
    others.step(nemesis, NAMES_SUCCESSORS, "resign without a majority", Others::desert).await?;
    others.step(nemesis, COMMITS, "commit its epoch", Others::acknowledge).await?;
    others.step(nemesis, PARKS, "respond to parked fetches in time", Others::wait_at_end).await
}

pub(super) fn grant(request: Request) {
    let reply = Reply { is_granted: true, ..Reply::new(0, request.epoch, -1) };
    request.respond(reply);
}

impl Others {
    fn all(&self) -> Vec<Replica> {
        self.cluster.followers.clone()
    }

    async fn refuse_pre_votes(&mut self) -> Attempt {
        let requests = self.pre_votes(&self.all()).await?;
        self.grant_too_few(requests);
        let found = self.state().await?;
        require(
            ASKS_FIRST,
            found.epoch <= Some(self.epoch),
            "began an epoch although a majority had not granted its pre-vote",
        )
    }

    async fn refuse_votes(&mut self) -> Attempt {
        let (majority, mut late) = (self.cluster.majority(), self.pre_votes(&self.all()).await?);
        late.drain(..majority.len()).for_each(grant);
        self.epoch += 1;
        self.require_defeat(PROMISES_NOTHING, "pre-votes alone").await?;
        let mut requests = self.votes(&majority, false).await?;
        late.into_iter().for_each(grant);
        self.require_defeat(PROMISES_NOTHING, "pre-votes that came late").await?;
        requests.extend(self.votes(&self.all()[majority.len()..], false).await?);
        self.grant_too_few(requests);
        self.require_defeat(NEEDS_MAJORITY, "one vote less than a majority").await
    }

    /// Each candidacy lacks one vote, and gets its votes from other voters. The last voter's comes during the second.
    async fn vote_late(&mut self) -> Attempt {
        let (majority, mut requests) = (self.cluster.majority(), self.candidacy(&self.all()).await?);
        let late = requests.pop();
        self.grant_too_few(requests);
        self.require_defeat(NEEDS_MAJORITY, "one vote less than a majority").await?;
        let mut requests = self.candidacy(&majority).await?;
        requests.drain(1..).chain(late).for_each(grant);
        self.require_defeat(COUNTS_OWN_EPOCH, "a vote of an earlier epoch").await
    }

    /// A voter's refusal names the winner of the same epoch, and then of a later one.
    async fn elect_another(&mut self) -> Attempt {
        for later in [0, 1] {
            let mut requests = self.candidacy(&self.cluster.majority()).await?;
            (self.epoch, self.leader) = (self.epoch + later, self.all().pop());
            self.refuse(requests.remove(0));
            self.await_adoption("a refused vote that names the leader").await?;
        }
        Ok(())
    }

    /// Returns the epoch.
    async fn compete(&mut self) -> Attempt<i32> {
        self.candidacy(&self.cluster.majority()).await?;
        self.require_own_vote(ONE_VOTE, self.epoch).await.map(|()| self.epoch)
    }

    /// The first announcements are lost, and the next is refused.
    async fn depose(&mut self) -> Attempt {
        self.elect().await?;
        let is_begin = |body: &Body| *body == Body::Begin;
        drop(self.one_each(&self.all(), "BeginQuorumEpoch", is_begin).await?);
        let mut requests = self.one_each(&self.all(), "second BeginQuorumEpoch", is_begin).await?;
        self.enter_epoch(None);
        self.refuse(requests.remove(0));
        self.await_adoption("a fenced BeginQuorumEpoch").await
    }

    /// All voters fetch once, and one is ahead. Then only observers and a minority go on. Nothing is committed.
    async fn desert(&mut self) -> Attempt {
        let ((tail, _), all) = (self.elect().await?, self.all());
        let (ahead, behind) = (all[self.client.rng.usize(..all.len())], (tail.0, tail.1 - 1));
        let log_of = |replica: Replica| if replica.id == ahead.id { tail } else { behind };
        for voter in &all {
            self.fetch_as(*voter, log_of(*voter)).await?;
        }
        let loyal = [&self.cluster.majority()[1..], &[0, 1].map(observer)].concat();
        self.fetch_until_resigned(
            &loyal,
            log_of,
            "while only observers and a minority fetch (kraft/check-quorum/1)",
        )
        .await?;
        for request in self.one_each(&all, "EndQuorumEpoch", |body| matches!(body, Body::End { .. })).await? {
            let is_first =
                matches!(&request.body, Body::End { successors } if successors.first() == Some(&ahead.id));
            require(
                NAMES_SUCCESSORS,
                is_first,
                format!("sent {}, although voter {} had fetched most", request.body, ahead.id),
            )?;
            self.refuse(request);
        }
        Ok(())
    }

    /// Meanwhile all voters send Fetch and FetchSnapshot in an earlier epoch, which is no sign of support.
    pub(super) async fn fetch_until_resigned(
        &mut self,
        replicas: &[Replica],
        log_of: impl Fn(Replica) -> LogEnd,
        when: &str,
    ) -> Attempt {
        let began = Instant::now();
        while began.elapsed() < LONG {
            for replica in replicas {
                if self.ask(self.cluster.fetch(*replica, self.epoch, log_of(*replica))).await?.code != 0 {
                    return Ok(());
                }
            }
            for voter in self.all() {
                self.ask(self.cluster.fetch(voter, self.epoch - 1, (0, 0))).await?;
                self.ask(self.cluster.fetch_snapshot(voter, self.epoch - 1, (0, FAR))).await?;
            }
            sleep(QUIET).await;
        }
        Err(Miss::Late(format!("it leads on, {when}")))
    }

    /// As in Figure 8 of the Raft paper, all voters get the tail of an earlier epoch first.
    async fn acknowledge(&mut self) -> Attempt {
        let (tail, end) = self.elect().await?;
        self.require_leader_change(tail).await?;
        // It may have resigned by itself, but not in every attempt.
        let reply = self.ask(self.cluster.fetch(self.all()[0], self.epoch + 1, end)).await?;
        if (reply.code, reply.epoch) != (ErrorCode::UNKNOWN_LEADER_EPOCH.0, Some(self.epoch)) {
            return Err(Miss::Late(format!("it responded to a fetch in a later epoch with {reply}")));
        }
        self.fetch_each(&self.all(), tail).await?;
        sleep(QUIET).await;
        let found = self.fetch_as(observer(0), end).await?.high_watermark;
        let text = format!(
            "moved its high watermark to {found}, while no other voter had offset {}, where its epoch begins",
            tail.1
        );
        require(COMMITS_OWN_EPOCH, found < tail.1, text)?;
        self.commit(end).await
    }

    async fn require_leader_change(&mut self, tail: LogEnd) -> Attempt {
        let (mut log, own) = (Contents::after(tail), self.cluster.leader.id);
        self.read_on(&mut log).await?;
        let Some(ControlRecord::LeaderChange { leader, voters, granting, .. }) = log.control.first() else {
            return Err(Miss::Late("it served no LeaderChange record".to_owned()));
        };
        let ids = |keys: &[ReplicaKey]| sorted(keys.iter().map(|it| it.id.0));
        let with_own = |others: Vec<Replica>| sorted(others.iter().map(|it| it.id).chain([own]));
        let found = (leader.0, ids(voters), ids(granting));
        let expected = (own, with_own(self.all()), with_own(self.cluster.majority()));
        require(
            RECORDS_ELECTION,
            found == expected,
            format!("recorded the leader, voters and votes {found:?}, instead of {expected:?}"),
        )
    }

    /// A parked fetch outlasts those of other replicas. It ends with the leader's epoch, and then with a commit.
    async fn wait_at_end(&mut self) -> Attempt {
        for (is_deposed, event) in [(true, "its epoch ended"), (false, "it committed")] {
            let (tail, end) = self.elect().await?;
            // If this one were parked, it would fail when the leader resigns.
            let diverging = self.cluster.fetch(observer(1), self.epoch, (self.epoch, FAR));
            self.tell(FetchRequest { max_wait_ms: LONG.as_millis() as i32, ..diverging })
                .await
                .map_err(|miss| miss.after("a log diverged"))?;
            let parked = self.park(observer(1), end);
            sleep(QUIET).await;
            self.fetch_as(self.all()[0], tail).await?;
            let other = self.park(observer(2), end);
            sleep(QUIET).await;
            if parked.is_finished() || other.is_finished() {
                return Err(Miss::Late("it responded early to a fetch from its log's end".to_owned()));
            }
            match is_deposed {
                true => self.announce(0).await?,
                false => self.commit(end).await?,
            }
            for fetch in [parked, other] {
                if !matches!(timeout(PROMPTLY, fetch).await, Ok(Ok(true))) {
                    return Err(Miss::Late(format!("a parked fetch got no response when {event}")));
                }
            }
        }
        Ok(())
    }

    /// The task returns whether there was a response.
    fn park(&mut self, replica: Replica, log: LogEnd) -> JoinHandle<bool> {
        let request = FetchRequest {
            max_wait_ms: LONG.as_millis() as i32,
            ..self.cluster.fetch(replica, self.epoch, log)
        };
        let (mut client, node) = (self.client.peer(), self.cluster.node);
        tokio::spawn(async move { client.ask(node, request, i16::MAX, LONG).await.is_ok() })
    }

    pub(super) async fn commit(&mut self, end: LogEnd) -> Attempt {
        self.commit_with(&self.cluster.majority(), end).await
    }

    pub(super) async fn commit_with(&mut self, majority: &[Replica], end: LogEnd) -> Attempt {
        self.fetch_each(majority, end).await?;
        self.observe("commit what a majority has", |found| found.high_watermark >= end.1).await.map(drop)
    }

    /// A bare majority elects the node with a tail that is not committed. Returns the ends of that tail and of its log.
    pub(super) async fn elect(&mut self) -> Attempt<(LogEnd, LogEnd)> {
        self.log_ends.clear();
        let tail = self.lead_and_append().await?.log;
        for request in self.candidacy(&self.cluster.majority()).await? {
            let text =
                format!("sent {}, after a fetch from offset {} of epoch {}", request.body, tail.1, tail.0);
            require(DESCRIBES_LOG, request.body == Body::Vote { pre_vote: false, log: tail }, text)?;
            grant(request);
        }
        Ok((tail, self.await_own_record(tail).await?))
    }

    /// Waits until the node leads, and has appended to `tail`. Returns the end of its log.
    pub(super) async fn await_own_record(&mut self, tail: LogEnd) -> Attempt<LogEnd> {
        let epoch = self.epoch;
        let what = "lead with a bare majority, and append a record (kraft/vote/5, kraft/commit/2)";
        let has_begun = |found: &Fetched| {
            found.diverging_epoch.epoch == epoch && found.diverging_epoch.end_offset > tail.1
        };
        Ok((epoch, self.observe(what, has_begun).await?.diverging_epoch.end_offset))
    }

    /// Waits until it leads with the wanted offsets. A longer log of its epoch is told its log's end and its high watermark.
    async fn observe(&mut self, what: &str, is_so: impl Fn(&Fetched) -> bool) -> Attempt<Fetched> {
        let began = Instant::now();
        while began.elapsed() < PROMPTLY {
            let reply = self.ask(self.cluster.fetch(observer(0), self.epoch, (self.epoch, FAR))).await?;
            if reply.code == ErrorCode::NONE.0 && is_so(&reply.fetched) {
                return Ok(reply.fetched);
            }
            sleep(QUIET / 4).await;
        }
        Err(Miss::Late(format!("it did not {what}")))
    }

    pub(super) async fn fetch_as(&mut self, replica: Replica, log: LogEnd) -> Attempt<Fetched> {
        Ok(self.tell(self.cluster.fetch(replica, self.epoch, log)).await?.fetched)
    }

    pub(super) async fn fetch_each(&mut self, replicas: &[Replica], log: LogEnd) -> Attempt {
        for replica in replicas {
            self.fetch_as(*replica, log).await?;
        }
        Ok(())
    }

    /// The leader of a new epoch resigns in favour of the node, so that no timeout is needed.
    pub(super) async fn pre_votes(&mut self, voters: &[Replica]) -> Attempt<Vec<Request>> {
        self.enter_epoch(None);
        self.tell(self.cluster.end(voters[0], self.epoch)).await?;
        self.votes(voters, true).await
    }

    /// These voters grant their pre-votes. Returns the requests for their votes.
    pub(super) async fn candidacy(&mut self, voters: &[Replica]) -> Attempt<Vec<Request>> {
        self.pre_votes(voters).await?.into_iter().for_each(grant);
        self.epoch += 1;
        self.votes(voters, false).await
    }

    pub(super) async fn votes(&mut self, voters: &[Replica], is_pre_vote: bool) -> Attempt<Vec<Request>> {
        let what = if is_pre_vote { "request for a pre-vote" } else { "request for a vote" };
        self.one_each(
            voters,
            what,
            |body| matches!(body, Body::Vote { pre_vote, .. } if *pre_vote == is_pre_vote),
        )
        .await
    }

    fn grant_too_few(&self, mut requests: Vec<Request>) {
        requests.drain(..self.cluster.majority().len() - 1).for_each(grant);
        requests.into_iter().for_each(|request| self.refuse(request));
    }

    pub(super) async fn require_defeat(&mut self, requirement: Requirement, with: &str) -> Attempt {
        let has_won = self.state().await?.leader == Some(self.cluster.leader.id);
        require(requirement, !has_won, format!("became the leader with {with}"))
    }

    async fn require_own_vote(&mut self, requirement: Requirement, epoch: i32) -> Attempt {
        let reply = self.ask(self.cluster.vote(self.all()[0], epoch, (epoch - 1, FAR))).await?;
        require(
            requirement,
            !reply.is_granted,
            format!("campaigned in epoch {epoch}, and then voted for another candidate in it"),
        )
    }
}
