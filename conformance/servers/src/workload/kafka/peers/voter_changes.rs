//! Asks a leader to add and remove voters (KIP-853), and chooses who has fetched what at each moment.

use highwater_conformance_history::kafka::Op;
use highwater_wire::messages::add_raft_voter::request::Listener;
use highwater_wire::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use tokio::time::sleep;

use super::contents::{Contents, ids};
use super::followers::observer;
use super::listeners::Body;
use super::messages::{LogEnd, Replica};
use super::others::{Attempt, Miss, Others, QUIET, require};
use super::rollbacks::AWAITS_COMMIT;
use super::snapshots::REPLACES;
use super::voter_sets::{USES_LAST_SET, new_voter};
use super::voters::grant;
use super::waiting::Waiting;
use super::{Halt, PATIENCE};
use crate::workload::{Nemesis, Requirement};

const ONE_AT_A_TIME: Requirement =
    ("kraft/voters/1", "that a leader changes no voter until its last change is committed");
const COMMITS_FIRST: Requirement =
    ("kraft/voters/3", "that a leader changes no voter until it has committed a record of its epoch");
const LEAVES: Requirement =
    ("kraft/voters/4", "that a leader that removes itself commits without itself, and then resigns");
const AWAITS_CATCH_UP: Requirement =
    ("kraft/voters/5", "that a leader adds only an observer that has caught up");

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let replace = async |others: &mut Others| {
        let voters = others.with_other_majority();
        others.install_with(&voters, &[]).await?;
        others.require_majority_of(&voters, "a snapshot with these voters").await
    };
    others.step(nemesis, REPLACES, "win a majority of a snapshot's voters", replace).await?;
    others
        .step(nemesis, COMMITS_FIRST, "hold back a change that comes too early", Others::remove_early)
        .await?;
    others.step(nemesis, AWAITS_CATCH_UP, "hold back a voter that lags", Others::add_early).await?;
    others.step(nemesis, USES_LAST_SET, "add one voter and remove another", Others::replace_voter).await?;
    others.step(nemesis, LEAVES, "remove itself and resign", Others::remove_leader).await
}

impl Others {
    /// All of the log before its epoch is committed, so its high watermark is where that epoch begins.
    async fn remove_early(&mut self) -> Attempt {
        let (tail, all) = (self.install(&[]).await?.log, self.cluster.followers.clone());
        self.candidacy(&self.cluster.majority()).await?.into_iter().for_each(grant);
        let end = self.await_own_record(tail).await?;
        self.fetch_each(&all, tail).await?;
        let removal = self.begin_request(self.removal(all[0]), |it| it.error_code);
        self.require_no_change(COMMITS_FIRST, end, "before it committed a record of its epoch").await?;
        self.require_refusal(COMMITS_FIRST, removal).await
    }

    async fn add_early(&mut self) -> Attempt {
        let (tail, log) = self.begin_epoch().await?;
        self.fetch_each(&[new_voter(); 2], tail).await?;
        let addition = self.begin_request(self.addition(), |it| it.error_code);
        self.require_no_change(AWAITS_CATCH_UP, log.end, "for an observer that has never had its whole log")
            .await?;
        self.require_refusal(AWAITS_CATCH_UP, addition).await
    }

    /// Each change lacks one fetch at first. The voter that is removed is ahead of the others.
    async fn replace_voter(&mut self) -> Attempt {
        let ((_, mut log), mut voters) = (self.begin_epoch().await?, ids(&self.cluster.voters));
        let all = self.catch_up_new_voter(&mut log).await?;
        let before = log.end;
        voters.push(new_voter().id);
        voters.sort_unstable();
        let is_added = |log: &Contents| log.voters().as_ref() == Some(&voters);
        let what = format!("VotersRecord with {voters:?}");
        let mut addition =
            self.ask_until_appended(self.addition(), |it| it.error_code, &mut log, &what, is_added).await?;
        let text = "added a voter without the directory id, the listeners or the kraft.version that it has";
        require(USES_LAST_SET, log.has_voter(&self.new_entry()), text)?;
        let too_few = &all[..voters.len() / 2 - 1];
        self.fetch_in_vain(USES_LAST_SET, too_few, (before, log.end), &voters).await?;
        self.expect_change(&voters, new_voter()).await?;
        let text = "confirmed AddRaftVoter before a majority of the new voters had it";
        require(AWAITS_COMMIT, !matches!(addition.result(), Some(Ok(()))), text)?;
        let early = self.begin_request(self.removal(all[0]), |it| it.error_code);
        self.require_no_change(ONE_AT_A_TIME, log.end, "while its last change was not committed").await?;
        drop(early);
        self.commit_with(&all[all.len() - voters.len() / 2..], log.end).await?;
        if !addition.await_confirmation("the change was committed").await? {
            return Err(Miss::Late("it refused an AddRaftVoter that it had committed".to_owned()));
        }

        let before = log.end;
        self.register_broker(&mut log).await?;
        self.fetch_each(too_few, log.end).await?;
        let removal = self.remove(all[0], &mut voters, &mut log).await?;
        self.fetch_in_vain(USES_LAST_SET, &all[..voters.len() / 2], (before, log.end), &voters).await?;
        self.expect_change(&voters, all[0]).await?;
        self.commit_with(&all[1..=voters.len() / 2], log.end).await?;
        match removal.await_confirmation("the change was committed").await? {
            true => Ok(()),
            false => Err(Miss::Late("it refused a RemoveRaftVoter that it had committed".to_owned())),
        }
    }

    /// It is a voter again at the end, since Kafka may not start otherwise.
    async fn remove_leader(&mut self) -> Attempt {
        let ((_, mut log), mut voters) = (self.begin_epoch().await?, ids(&self.cluster.voters));
        let (all, before) = (self.cluster.followers.clone(), log.end);
        self.remove(self.cluster.leader, &mut voters, &mut log).await?;
        let half = all.len() / 2;
        self.fetch_in_vain(LEAVES, &all[..half], (before, log.end), &voters).await?;
        self.expect_change(&voters, self.cluster.leader).await?;
        // Without these fetches it would resign for lack of a majority.
        self.fetch_until_resigned(&all, |_| log.end, "after its removal was committed").await?;
        self.next("EndQuorumEpoch", |it| matches!(it.body, Body::End { .. }))
            .await
            .map(|it| self.refuse(it))?;
        // It knows that its removal is committed, so it does not campaign even as the first successor.
        self.enter_epoch(None);
        self.tell(self.cluster.end(all[0], self.epoch)).await?;
        if self.await_campaign(3 * QUIET).await.is_ok() {
            return Err(Miss::Late("it campaigned after its removal was committed".to_owned()));
        }
        self.install(&[]).await.map(drop)
    }

    /// The node leads its real voters, which have all fetched its first record. Also returns where the log ended before that.
    pub(super) async fn begin_epoch(&mut self) -> Attempt<(LogEnd, Contents)> {
        self.install(&[]).await?;
        let (tail, end) = self.elect().await?;
        self.commit_with(&self.cluster.followers.clone(), end).await.map(|()| (tail, Contents::after(end)))
    }

    /// Returns the followers and the new voter, which have all fetched the log.
    pub(super) async fn catch_up_new_voter(&mut self, log: &mut Contents) -> Attempt<Vec<Replica>> {
        let all = [&self.cluster.followers[..], &[new_voter()]].concat();
        // A replica has caught up once it has what the leader had at its previous fetch.
        for _ in 0..2 {
            self.read_on(log).await?;
            self.fetch_each(&all, log.end).await?;
        }
        Ok(all)
    }

    pub(super) async fn remove(
        &mut self,
        voter: Replica,
        voters: &mut Vec<i32>,
        log: &mut Contents,
    ) -> Attempt<Waiting> {
        voters.retain(|id| *id != voter.id);
        let (what, is_gone) =
            (format!("VotersRecord with {voters:?}"), |log: &Contents| log.voters().as_ref() == Some(voters));
        self.ask_until_appended(self.removal(voter), |it| it.error_code, log, &what, is_gone).await
    }

    /// Only these replicas get from `before` to `end`, which is one too few.
    pub(super) async fn fetch_in_vain(
        &mut self,
        requirement: Requirement,
        replicas: &[Replica],
        (before, end): (LogEnd, LogEnd),
        voters: &[i32],
    ) -> Attempt {
        self.fetch_each(replicas, end).await?;
        sleep(QUIET).await;
        let (fetchers, reply) =
            (Vec::from_iter(replicas.iter().map(|it| it.id)), self.fetch_as(observer(0), end).await);
        let text =
            format!("records that only {fetchers:?} had fetched, after the voters changed to {voters:?}");
        let found = reply.map_err(|miss| miss.after(&format!("it had {text}")))?.high_watermark;
        require(requirement, found <= before.1, format!("committed {text}"))
    }

    async fn require_no_change(&mut self, requirement: Requirement, end: LogEnd, when: &str) -> Attempt {
        sleep(2 * QUIET).await;
        let mut log = Contents::after(end);
        self.read_on(&mut log).await?;
        let voters = log.voters().unwrap_or_default();
        require(requirement, voters.is_empty(), format!("changed the voters to {voters:?} {when}"))
    }

    /// A leader may let such a request wait, so it is deposed first.
    async fn require_refusal(&mut self, requirement: Requirement, request: Waiting) -> Attempt {
        self.announce(1).await?;
        let text = format!("confirmed a request of {:?} that it never committed", request.api);
        require(requirement, !request.await_confirmation("it was deposed").await?, text)
    }

    pub(super) fn addition(&self) -> AddRaftVoterRequest {
        let endpoints = self.new_entry().endpoints.into_iter();
        let listeners = endpoints.map(|it| Listener {
            name: it.name.as_str().into(),
            host: it.host.as_str().into(),
            port: it.port,
        });
        AddRaftVoterRequest {
            cluster_id: Some(self.cluster.id.clone()),
            timeout_ms: PATIENCE.as_millis() as i32,
            voter_id: new_voter().id,
            voter_directory_id: new_voter().directory,
            listeners: listeners.collect(),
            ack_when_committed: true,
        }
    }

    pub(super) fn removal(&self, voter: Replica) -> RemoveRaftVoterRequest {
        let cluster_id = Some(self.cluster.id.clone());
        RemoveRaftVoterRequest { cluster_id, voter_id: voter.id, voter_directory_id: voter.directory }
    }
}
