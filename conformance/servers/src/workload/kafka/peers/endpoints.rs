//! Moves voters and leaders to addresses that a node's voter set lacks (KIP-853).

use highwater_conformance_history::kafka::Op;
use highwater_core::batch::{Voter, VoterEndpoint};
use highwater_wire::messages::UpdateRaftVoterRequest;
use highwater_wire::messages::begin_quorum_epoch::request::LeaderEndpoint;
use highwater_wire::messages::update_raft_voter::request::{KRaftVersionFeature, Listener};
use tokio::time::{Instant, sleep};

use super::contents::Contents;
use super::followers::observer;
use super::listeners::Body;
use super::others::{Attempt, Miss, Others, QUIET, require};
use super::voter_sets::new_voter;
use super::{Halt, PATIENCE};
use crate::workload::kafka::client::TIMEOUT;
use crate::workload::{Nemesis, Requirement};

const FINDS_LEADER: Requirement =
    ("kraft/voters/6", "that a controller can find and follow a leader outside its voter set");
const UPDATES: Requirement =
    ("kraft/voters/8", "that a voter set lists each voter's directory id with its current endpoints");

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others
        .step(
            nemesis,
            FINDS_LEADER,
            "follow a leader at the address that it announces",
            Others::lead_from_outside,
        )
        .await?;
    others.step(nemesis, FINDS_LEADER, "name its leader's address", Others::ask_for_leader).await?;
    others.step(nemesis, UPDATES, "correct its own endpoints", Others::misplace_node).await?;
    others.step(nemesis, UPDATES, "record a voter's new endpoint", Others::update_voter).await
}

impl Others {
    async fn lead_from_outside(&mut self) -> Attempt {
        let tail = self.install(&[]).await?.log;
        self.enter_epoch(Some(new_voter()));
        let mut begin = self.cluster.begin(new_voter(), self.epoch);
        begin.leader_endpoints.extend(self.new_entry().endpoints.iter().map(|it| LeaderEndpoint {
            name: it.name.as_str().into(),
            host: it.host.as_str().into(),
            port: it.port,
        }));
        self.tell(begin).await?;
        let ((records, end), host) =
            (self.batches(tail, &[self.epoch]), self.cluster.followers.last().map(|it| it.id));
        for (from, records) in [(tail, records), (end, Vec::new())] {
            let is_fetch = |body: &Body| matches!(body, Body::Fetch { log, .. } if *log == from);
            let what = format!("fetch from offset {} to that address", from.1);
            self.next(&what, |it| Some(it.to) == host && is_fetch(&it.body))
                .await?
                .respond(self.with_records(records));
        }
        self.install(&[]).await.map(drop)
    }

    async fn ask_for_leader(&mut self) -> Attempt {
        self.lead(self.cluster.followers.len() - 1).await?;
        let request = self.cluster.fetch(observer(0), self.epoch, (0, 0));
        let found = self.client.ask(self.cluster.node, request, i16::MAX, TIMEOUT).await?.node_endpoints;
        let (leader, expected) = (self.leader.map(|it| it.id), self.new_entry().endpoints);
        let is_listed = |port| expected.iter().any(|it| i32::from(it.port) == port);
        match found.iter().any(|it| Some(it.node_id) == leader && is_listed(it.port)) {
            true => Ok(()),
            false => Err(Miss::Late(format!("it refers a fetch to {found:?}, instead of {expected:?}"))),
        }
    }

    /// A snapshot lists the node at another voter's address.
    async fn misplace_node(&mut self) -> Attempt {
        let mut voters = self.cluster.voters.clone();
        for own in voters.iter_mut().filter(|it| it.key.id.0 == self.cluster.leader.id) {
            own.endpoints = self.new_entry().endpoints;
        }
        let (before, began) = (self.updates(), Instant::now());
        let mut fetch = self.install_with(&voters, &[]).await?;
        while self.updates() == before {
            if began.elapsed() > PATIENCE {
                return Err(Miss::Late("it sent no UpdateRaftVoter".to_owned()));
            }
            sleep(QUIET).await;
            fetch = self.append(fetch, &[], -1).await?;
        }
        drop(fetch);
        self.install(&[]).await.map(drop)
    }

    pub(super) fn update_of(&self, voter: &Voter) -> UpdateRaftVoterRequest {
        let listeners = voter.endpoints.iter().map(|it| Listener {
            name: it.name.as_str().into(),
            host: it.host.as_str().into(),
            port: it.port,
        });
        UpdateRaftVoterRequest {
            cluster_id: Some(self.cluster.id.clone()),
            current_leader_epoch: self.epoch,
            voter_id: voter.key.id.0,
            voter_directory_id: voter.key.directory,
            listeners: listeners.collect(),
            k_raft_version_feature: KRaftVersionFeature {
                min_supported_version: voter.kraft_version_min,
                max_supported_version: voter.kraft_version_max,
            },
        }
    }

    /// The last voter gets a second listener, at the same address.
    async fn update_voter(&mut self) -> Attempt {
        let ((_, mut log), mut voters) = (self.begin_epoch().await?, self.cluster.voters.clone());
        let voter = &mut voters[self.place_of_last()];
        let name = self.cluster.listener.name.to_string();
        voter.endpoints.extend(voter.endpoints.first().cloned().map(|it| VoterEndpoint { name, ..it }));
        let request = self.update_of(voter);
        let wiped = UpdateRaftVoterRequest { voter_directory_id: new_voter().directory, ..request.clone() };
        let code = self.client.ask(self.cluster.node, wiped, i16::MAX, TIMEOUT).await?.error_code;
        require(UPDATES, code != 0, "accepted UpdateRaftVoter with another directory id")?;
        let has_all = |log: &Contents| voters.iter().all(|it| log.has_voter(it));
        self.ask_until_appended(request, |it| it.error_code, &mut log, "VotersRecord with it", has_all)
            .await?;
        self.commit(log.end).await?;
        self.install(&[]).await.map(drop)
    }
}
