//! Votes that must not end an election, and those that must.

use highwater_conformance_history::operation::Node;
use highwater_jute::Record;
use highwater_jute::quorum::{LearnerInfo, packet};
use highwater_net::TcpListener;
use tokio::time::{sleep, timeout};

use super::epochs::PROTOCOL;
use super::wire::{FOLLOWING, LEADING, Link, PATIENCE, Vote, accept};
use super::{LATER_ANSWER, LEADER, Peers, Played, SERVER, STRANGER, narrow, same};

impl Peers {
    /// Sends votes that would have a quorum if they counted, or were adopted.
    pub(super) async fn send_idle_votes(&mut self) -> Played {
        let (supporters, own) = (self.supporters(), self.new_round().await?);
        let rival = Vote { leader: self.id(LEADER), ..own };
        let greater = Vote { epoch: own.epoch + 1, ..rival };
        for (step, vote) in [
            (
                "a later zxid from an earlier epoch",
                Vote { epoch: own.epoch - 1, zxid: own.zxid + 1, ..rival },
            ),
            ("an earlier zxid of a higher id", Vote { zxid: own.zxid - 1, ..rival }),
            ("a greater vote from an earlier round", Vote { round: own.round - 1, ..greater }),
            ("support from an earlier round", Vote { round: own.round - 1, ..own }),
            ("a vote with the zxid -1", Vote { zxid: -1, ..greater }),
            ("a vote for a server that is no voter", Vote { leader: self.id(self.asker) + 1, ..greater }),
        ] {
            self.notify(&supporters, vote).await?;
            self.expect(step, own).await?;
        }
        self.notify(&[&supporters[1..], &[STRANGER]].concat(), own).await?;
        self.expect("the support of an unknown server", own).await?;
        if let Some(observer) = self.observer {
            self.notify(&[&supporters[1..], &[observer]].concat(), own).await?;
            self.expect("an observer's support", own).await?;
        }
        if supporters.len() > 1 {
            let own = self.new_round().await?;
            self.notify(&[LEADER], own).await?;
            self.expect("a minority's support", own).await?;
            let own = self.new_round().await?;
            self.notify(&supporters[1..], own).await?;
            self.expect("support from two rounds", own).await?;
            let greater = Vote { round: own.round, ..greater };
            self.notify(&[LEADER], greater).await?;
            self.expect("one greater vote", greater).await?;
            self.new_round().await?;
        }
        Ok(())
    }

    /// The peers say that their election has ended, in another round.
    pub(super) async fn report_leaders(&mut self) -> Played {
        let (voters, own) = (self.voters(), self.new_round().await?);
        let following = Vote { state: FOLLOWING, leader: self.id(LEADER), round: own.round + 5, ..own };
        let leading = Vote { state: LEADING, ..following };
        // These would be a quorum with the leader, and are none without it.
        let minority = &voters[1..=self.supporters().len()];
        for (step, from, vote) in [
            ("a leader without followers", &voters[..1], leading),
            ("followers from another epoch", minority, Vote { epoch: own.epoch + 1, ..following }),
            ("followers from before its restart", &voters[..], Vote { leader: own.leader, ..following }),
            ("followers of a silent leader", &voters[1..], following),
        ] {
            self.notify(from, vote).await?;
            // A vote of its own round makes it count that round again.
            sleep(LATER_ANSWER).await;
            self.notify_round(own.round).await?;
            self.expect(step, own).await?;
        }
        self.report_leader("a leader and its followers", following).await.map(drop)
    }

    /// Like [`Self::lead`], after all other voters have ended their election with this follower's vote.
    pub(super) async fn report_leader(&mut self, step: &str, following: Vote) -> Played<Link> {
        let (voters, leading) = (self.voters(), Vote { state: LEADING, ..following });
        self.lead(step, &[(&voters[1..], following), (&voters[..1], leading)]).await
    }

    /// Sends votes after which the server must follow [`LEADER`]. Returns its link, once it has told its accepted epoch.
    pub(super) async fn lead(&mut self, step: &str, votes: &[(&[Node], Vote)]) -> Played<Link> {
        let ports = self.proxy_ports.iter().chain([&self.ports[&LEADER][1]]);
        let listeners: Result<Vec<_>, _> =
            ports.map(|(host, port)| TcpListener::bind(host, *port, 8)).collect();
        let mut listeners =
            listeners.map_err(|error| format!("the suite cannot listen for n{LEADER}: {error}"))?;
        for (from, vote) in votes {
            self.notify(from, *vote).await?;
        }
        let accepted = timeout(PATIENCE, accept(&mut listeners, "quorum")).await;
        let following = Vote { state: FOLLOWING, ..votes[0].1 };
        if self.ask().await? != following {
            self.expect(step, following).await?;
        }
        let mut link = Link::new(
            accepted.map_err(|_| "it did not connect to its leader")?,
            self.transcript.writer_for(LEADER),
        );
        let (zxid, info) = link.expect("FOLLOWERINFO", packet::FOLLOWER_INFO).await?;
        let info = LearnerInfo::read(&mut &info[..]).map_err(|error| format!("its FOLLOWERINFO: {error}"))?;
        same(
            "its id and protocol version",
            (info.server_id, info.protocol_version),
            (self.id(SERVER), PROTOCOL),
        )?;
        narrow("its accepted epoch", &mut self.accepted, zxid >> 32).map(|()| link)
    }

    /// Its supporters have ended the round before any of their votes reaches it. They are a quorum only with its own.
    pub(super) async fn elect_as_followers(&mut self) -> Played {
        let own = self.new_round().await?;
        self.notify(&self.supporters(), Vote { state: FOLLOWING, ..own }).await?;
        self.expect("followers from its own round", Vote { state: LEADING, ..own }).await
    }

    /// Elects the server. Returns its vote.
    pub(super) async fn elect(&mut self) -> Played<Vote> {
        let own = self.new_round().await?;
        self.notify(&self.supporters(), own).await?;
        self.expect("a quorum's support", Vote { state: LEADING, ..own }).await.map(|()| own)
    }
}
