//! Chooses each fetch at a leader, and compares what DescribeQuorum says of the replicas' progress (KIP-836).

use highwater_conformance_history::kafka::Op;
use highwater_wire::Uuid;
use highwater_wire::messages::describe_quorum::response::{PartitionData, ReplicaState};
use tokio::time::sleep;

use super::contents::Contents;
use super::followers::observer;
use super::messages::Replica;
use super::others::{Attempt, Miss, Others, QUIET};
use super::{FAR, Halt, played_uuid};
use crate::wire::describe_quorum;
use crate::workload::kafka::client::TIMEOUT;
use crate::workload::scripts::sorted;
use crate::workload::{Nemesis, Requirement};

const DESCRIBES: Requirement =
    ("clients/responses/9", "that DescribeQuorum shows each replica's valid fetches in the leader's epoch");

#[derive(Debug, PartialEq)]
enum CaughtUp {
    Never,
    Earlier,
    AtLastFetch,
}

/// A replica's log end offset, and when it last had the leader's whole log.
type Progress = (i64, CaughtUp);

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.step(nemesis, DESCRIBES, "describe the progress of its replicas", Others::catch_up).await
}

fn progress(replica: &ReplicaState) -> Progress {
    let caught_up = match replica.last_caught_up_timestamp {
        ..0 => CaughtUp::Never,
        time if time < replica.last_fetch_timestamp => CaughtUp::Earlier,
        _ => CaughtUp::AtLastFetch,
    };
    (replica.log_end_offset, caught_up)
}

fn describe(entries: &[Progress]) -> String {
    let entry = |(offset, caught_up): &Progress| match caught_up {
        CaughtUp::Never => format!("offset {offset} (never caught up)"),
        CaughtUp::Earlier => format!("offset {offset} (caught up before its last fetch)"),
        CaughtUp::AtLastFetch => format!("offset {offset} (caught up at its last fetch)"),
    };
    match entries {
        [] => "no entry".to_owned(),
        _ => Vec::from_iter(entries.iter().map(entry)).join(" and "),
    }
}

impl Others {
    async fn catch_up(&mut self) -> Attempt {
        let (voter, replica) = (self.cluster.followers[self.cluster.followers.len() - 1], observer(1));
        self.install(&[]).await?;
        let (tail, _) = self.elect().await?;
        self.fetch_each(&[voter, replica], tail).await?;

        let (tail, end) = self.elect().await?;
        self.commit(end).await?;
        self.expect_progress(voter, Some((-1, CaughtUp::Never)), "a new election").await?;
        self.expect_progress(replica, None, "a new election").await?;

        for it in [voter, replica] {
            self.fetch_each(&[it; 2], tail).await?;
            self.fetch_as(it, (self.epoch, FAR)).await?;
            self.ask(self.cluster.fetch(it, self.epoch + 1, end)).await?;
            self.expect_progress(
                it,
                Some((tail.1, CaughtUp::Never)),
                "fetches that lag, diverge or are refused",
            )
            .await?;
        }

        // With another directory it is an observer, and its entry as a voter stays as it was. A static voter has only one.
        let wiped = Replica { directory: played_uuid(voter.id), ..voter };
        self.fetch_as(wiped, (tail.0, tail.1 - 1)).await?;
        let offsets = (voter.directory != Uuid::ZERO).then_some(tail.1).into_iter().chain([tail.1 - 1]);
        let entries = Vec::from_iter(offsets.map(|offset| (offset, CaughtUp::Never)));
        self.expect_progress(voter, entries, "a fetch from a new disk").await?;
        let mut log = Contents::after(end);
        self.read_on(&mut log).await?;
        let before = log.end;
        self.register_broker(&mut log).await?;
        sleep(QUIET / 4).await;
        for after in ["a fetch from where the log ended at the previous one", "a fetch without progress"] {
            self.fetch_as(replica, before).await?;
            self.expect_progress(replica, Some((before.1, CaughtUp::Earlier)), after).await?;
        }
        sleep(QUIET / 4).await;
        self.read_on(&mut log).await?;
        self.fetch_as(replica, log.end).await?;
        for it in [replica, self.cluster.leader] {
            self.expect_progress(it, Some((log.end.1, CaughtUp::AtLastFetch)), "a fetch from the log's end")
                .await?;
        }
        self.install(&[]).await.map(drop)
    }

    async fn description(&mut self) -> Attempt<PartitionData> {
        let response = self.client.ask(self.cluster.node, describe_quorum(), i16::MAX, TIMEOUT).await?;
        let quorum = response.topics.into_iter().flat_map(|it| it.partitions).find(|it| it.error_code == 0);
        quorum.ok_or_else(|| Miss::Late("it refused DescribeQuorum".to_owned()))
    }

    /// A change that is not committed has already moved `changed` to the voters, or to the observers.
    pub(super) async fn expect_change(&mut self, voters: &[i32], changed: Replica) -> Attempt {
        let (quorum, id) = (self.description().await?, changed.id);
        let [listed, observers] =
            [&quorum.current_voters, &quorum.observers].map(|all| sorted(all.iter().map(|it| it.replica_id)));
        let entries = listed.iter().chain(&observers).filter(|it| **it == id).count();
        if listed == voters && entries == 1 {
            return Ok(());
        }
        Err(Miss::Late(format!(
            "DescribeQuorum has the voters {listed:?} and the observers {observers:?}, \
             instead of the voters {voters:?} and one entry for replica {id}"
        )))
    }

    /// The leader may append or resign at any time, but not in every attempt.
    async fn expect_progress(
        &mut self,
        replica: Replica,
        expected: impl IntoIterator<Item = Progress>,
        after: &str,
    ) -> Attempt {
        let quorum = self.description().await?;
        let all = quorum.current_voters.iter().chain(&quorum.observers);
        let found = Vec::from_iter(all.filter(|it| it.replica_id == replica.id).map(progress));
        let (id, expected) = (replica.id, Vec::from_iter(expected));
        if found == expected {
            return Ok(());
        }
        let (found, expected) = (describe(&found), describe(&expected));
        Err(Miss::Late(format!(
            "after {after}, DescribeQuorum has {found} for replica {id}, instead of {expected}"
        )))
    }
}
