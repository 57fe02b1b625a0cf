//! Discovery and synchronisation, with the server as a learner and as the leader.

use highwater_conformance_history::operation::Node;
use highwater_jute::encode;
use highwater_jute::quorum::{LearnerInfo, packet};
use highwater_net::TcpStream;
use tokio::time::{Instant, sleep};

use super::commits::Learners;
use super::wire::{FOLLOWING, Link, PATIENCE, QUIET, Vote};
use super::{LATER_ANSWER, LEADER, Peers, Played, SERVER, STRANGER, address, narrow, same, widen};
use crate::workload::Completed;
use crate::workload::zookeeper::connection::Report;

/// Zab 1.0.
pub(super) const PROTOCOL: i32 = 0x1_0000;

/// The first epoch that the server is offered. Those that follow soon need more than 16 bits.
const LARGE_EPOCH: i64 = (1 << 16) - 4;

/// Reads two snapshots of the same tree, and returns it. The second waits for a while, since a leader may send one at a time.
async fn read_in_turn(event: &str, fast: &mut Link, slow: &mut Link) -> Played<Vec<u8>> {
    let slowly = async {
        sleep(QUIET).await;
        slow.read_snapshot().await
    };
    let (tree, other) = tokio::join!(fast.read_snapshot(), slowly);
    let tree = tree?;
    same(&format!("the length of a snapshot during which {event}"), other?.len(), tree.len()).map(|()| tree)
}

/// The server as a learner.
impl Peers {
    /// Wins an election with a vote that is greater than the server's, and proposes its accepted epoch plus `ahead`.
    /// A follower's vote is reported as the result of an election that has ended.
    pub(super) async fn propose(
        &mut self,
        step: &str,
        greater: fn(Vote) -> Vote,
        ahead: i64,
    ) -> Played<(Link, Vote, i64)> {
        let own = self.new_round().await?;
        let vote = greater(Vote { leader: self.id(LEADER), ..own });
        let mut link = match vote.state {
            FOLLOWING => self.report_leader(step, vote).await?,
            _ => self.lead(step, &[(&self.supporters(), vote)]).await?,
        };
        let epoch = self.accepted.start() + ahead;
        widen(&mut self.accepted, epoch);
        link.send(packet::LEADER_INFO, epoch << 32, Some(encode(&PROTOCOL))).await?;
        if ahead >= 0 {
            let found = link.expect("ACKEPOCH", packet::ACK_EPOCH).await?;
            let current = if ahead == 0 { -1 } else { own.epoch as i32 };
            same("the zxid and current epoch in ACKEPOCH", found, (own.zxid, encode(&current)))?;
            self.accepted = epoch..=epoch;
        }
        Ok((link, own, epoch))
    }

    /// An epoch becomes the current one with NEWLEADER, also without a transaction, and no sooner.
    pub(super) async fn offer_new_epochs(&mut self) -> Played {
        let later_epoch = |it: Vote| Vote { epoch: it.epoch + 1, zxid: it.zxid - 1, ..it };
        let ahead = (LARGE_EPOCH - self.accepted.start()).max(3);
        let (mut link, own, epoch) =
            self.propose("an earlier zxid from a later epoch", later_epoch, ahead).await?;
        link.send(packet::DIFF, own.zxid, None).await?;
        widen(&mut self.current, epoch);
        link.send(packet::NEW_LEADER, epoch << 32, None).await?;
        same("the zxid in the ACK of NEWLEADER", link.expect("ACK", packet::ACK).await?.0, epoch << 32)?;
        self.current = epoch..=epoch;
        drop(link);

        let (mut link, own, _) =
            self.propose("a later zxid", |it| Vote { zxid: it.zxid + 1, ..it }, 1).await?;
        link.send(packet::DIFF, own.zxid, None).await?;
        // A late copy of the winning vote is no reason to leave.
        self.notify(&[LEADER], Vote { leader: self.id(LEADER), zxid: own.zxid + 1, ..own }).await?;
        same("whether it waits for NEWLEADER", link.is_quiet().await, true)?;
        drop(link);
        self.new_round().await.map(drop)
    }

    /// The accepted epoch gets an acknowledgement that does not count, and an earlier one gets none.
    pub(super) async fn offer_old_epochs(&mut self) -> Played {
        let (mut link, ..) = self.propose("a higher id", |it| it, -1).await?;
        same("its answer to an earlier epoch", link.receive().await?, None)?;
        drop(link);
        self.propose("a higher id", |it| it, 0).await.map(drop)
    }
}

/// The server as the leader.
impl Peers {
    async fn introduce(&mut self, peer: Node, accepted: i64) -> Played<Link> {
        let kind = if Some(peer) == self.observer { packet::OBSERVER_INFO } else { packet::FOLLOWER_INFO };
        self.introduce_as(kind, peer, accepted).await
    }

    /// Neither an unknown server nor an observer completes a quorum by calling itself a follower.
    pub(super) async fn pose_as_followers(&mut self) -> Played {
        self.elect().await?;
        let mut links = Vec::new();
        for peer in self.supporters().split_off(1).into_iter().chain(self.observer).chain([STRANGER]) {
            links.push(self.introduce_as(packet::FOLLOWER_INFO, peer, 0).await?);
        }
        for link in &mut links {
            let is_told = !link.is_quiet().await && link.receive().await?.is_some();
            same(
                "whether it proposes an epoch to a minority and to servers that are no voters",
                is_told,
                false,
            )?;
        }
        Ok(())
    }

    /// Learners may end their election before their leader does, and one of them leaves again. The server may
    /// refuse or close their connections, but must not leave them waiting.
    pub(super) async fn join_early(&mut self) -> Played {
        let (own, supporters) = (self.new_round().await?, self.supporters());
        // ZooKeeper listens only while it leads.
        if TcpStream::connect(address(&self.ports[&SERVER][1])).await.is_err() {
            return Ok(());
        }
        let (accepted, mut links) = (self.accepted.end() + 2, Vec::new());
        widen(&mut self.accepted, accepted + 1);
        for peer in supporters.iter().copied().chain([self.asker]) {
            links.push(self.introduce(peer, accepted).await?);
        }
        sleep(LATER_ANSWER).await;
        drop(links.pop());
        sleep(LATER_ANSWER).await;
        self.notify(&supporters, own).await?;
        for link in &mut links {
            let Some((kind, zxid, _)) = link.receive().await? else { break };
            let expected = (packet::LEADER_INFO, accepted + 1);
            same("the kind and epoch of its answer to an early learner", (kind, zxid >> 32), expected)?;
        }
        Ok(())
    }

    async fn introduce_as(&mut self, kind: i32, peer: Node, accepted: i64) -> Played<Link> {
        // It may listen only once it leads.
        let end = Instant::now() + PATIENCE;
        let mut link = loop {
            match TcpStream::connect(address(&self.ports[&SERVER][1])).await {
                Ok(stream) => break Link::new(stream, self.transcript.writer_for(peer)),
                Err(error) if Instant::now() > end => {
                    return Err(format!("its quorum port: {}", error.kind()));
                }
                Err(_) => sleep(QUIET / 3).await,
            }
        };
        let info = LearnerInfo { server_id: self.id(peer), protocol_version: PROTOCOL, config_version: 0 };
        link.send(kind, accepted << 32, Some(encode(&info))).await.map(|()| link)
    }

    /// These peers join, and only the last completes a quorum. [`LEADER`] has accepted the given epoch. Returns their links.
    /// One that is named twice in a row connects again, and leaves its first connection open.
    async fn discover(&mut self, peers: &[Node], accepted: i64) -> Played<Vec<(Node, Link)>> {
        let mut proposed = accepted.max(*self.accepted.start()) + 1..=accepted.max(*self.accepted.end()) + 1;
        widen(&mut self.accepted, *proposed.end());
        let (mut links, mut replaced) = (Vec::<(Node, Link)>::new(), Vec::new());
        for &peer in peers {
            if let Some((_, link)) = links.last_mut() {
                same("whether it waits for a quorum before LEADERINFO", link.is_quiet().await, true)?;
            }
            replaced.extend(links.pop_if(|(last, _)| *last == peer));
            links.push((peer, self.introduce(peer, if peer == LEADER { accepted } else { 0 }).await?));
        }
        for (_, link) in &mut links {
            let (zxid, version) = link.expect("LEADERINFO", packet::LEADER_INFO).await?;
            same("the counter and version in LEADERINFO", (zxid as u32, version), (0, encode(&PROTOCOL)))?;
            narrow("the epoch that it proposes", &mut proposed, zxid >> 32)?;
        }
        drop(replaced);
        self.accepted = proposed;
        Ok(links)
    }

    /// A peer joins once there is an epoch, and acknowledges it with this history.
    pub(super) async fn join(&mut self, peer: Node, current: i64, zxid: i64) -> Played<Link> {
        let mut link = self.introduce(peer, 0).await?;
        let (proposed, _) = link.expect("LEADERINFO", packet::LEADER_INFO).await?;
        same("the epoch for a late learner", proposed >> 32, *self.accepted.start())?;
        link.acknowledge_epoch(current, zxid).await.map(|()| link)
    }

    /// Neither an observer counts, nor a follower's second connection, nor a learner that had accepted the epoch before, nor one
    /// that is ahead of the leader.
    pub(super) async fn withhold_quorum(&mut self) -> Played {
        let own = self.elect().await?;
        // Its supporters may still be looking, and repeat their votes.
        self.notify(&self.supporters(), own).await?;
        let twice = self.repeater().map(|_| LEADER);
        let peers: Vec<Node> = self.observer.into_iter().chain(twice).chain(self.supporters()).collect();
        let mut links = self.discover(&peers, self.accepted.end() + 3).await?;
        for (peer, link) in &mut links {
            link.acknowledge_epoch(if *peer == LEADER { -1 } else { own.epoch }, own.zxid).await?;
        }
        if let Some(peer) = self.repeater() {
            links.push((peer, self.join(peer, own.epoch, own.zxid).await?));
        }
        same("whether it waits for a quorum after LEADERINFO", links[0].1.is_quiet().await, true)?;
        for (current, zxid) in [(own.epoch, own.zxid + 1), (own.epoch + 1, own.zxid - 1)] {
            let answer = self.join(self.asker, current, zxid).await?.receive().await?;
            same("its answer to a learner that is ahead", answer.map(|(kind, ..)| kind), None)?;
        }
        Ok(())
    }

    /// All acknowledge the epoch, and all but [`LEADER`] acknowledge NEWLEADER. Neither an observer makes up for it, nor a second
    /// connection. Then it does so too.
    pub(super) async fn withhold_establishment(&mut self, client_address: &str) -> Played<Learners> {
        let own = self.elect().await?;
        let peers: Vec<Node> = self.observer.into_iter().chain(self.supporters()).collect();
        let mut others = self.discover(&peers, 0).await?;
        let epoch = *self.accepted.end();
        widen(&mut self.current, epoch);
        for (_, link) in &mut others {
            link.acknowledge_epoch(own.epoch, own.zxid).await?;
        }
        let (_, mut decisive) = others.remove(usize::from(self.observer.is_some()));
        decisive.skip_synchronisation().await?;
        for (_, link) in &mut others {
            link.skip_synchronisation().await?;
            link.send(packet::ACK, epoch << 32, None).await?;
        }
        let mut replaced = None;
        if let Some(peer) = self.repeater() {
            let mut link = self.join(peer, own.epoch, own.zxid).await?;
            link.skip_synchronisation().await?;
            link.send(packet::ACK, epoch << 32, None).await?;
            replaced = others.pop();
            others.push((peer, link));
        }
        let watched = others.last_mut().map_or(&mut decisive, |(_, link)| link);
        same("whether it waits for a quorum after NEWLEADER", watched.is_quiet().await, true)?;
        let serves = Report::of(client_address).await.is_ok_and(|report| report.is_leader);
        same("whether it serves without a quorum", serves, false)?;
        drop(replaced);

        decisive.send(packet::ACK, epoch << 32, None).await?;
        decisive.begin_serving(epoch).await?;
        for (_, link) in &mut others {
            link.begin_serving(epoch).await?;
        }
        self.current = epoch..=epoch;
        Ok(Learners { decisive, others })
    }

    /// Elects the server, and a bare quorum acknowledges its epoch with this current epoch and last zxid. Returns its vote and their links.
    pub(super) async fn begin_synchronisation(
        &mut self,
        history: fn(Vote) -> (i64, i64),
    ) -> Played<(Vote, Vec<(Node, Link)>)> {
        let own = self.elect().await?;
        let mut links = self.discover(&self.supporters(), 0).await?;
        widen(&mut self.current, *self.accepted.end());
        let (current, zxid) = history(own);
        for (_, link) in &mut links {
            link.acknowledge_epoch(current, zxid).await?;
        }
        Ok((own, links))
    }

    /// Elects the server, and a bare quorum that has its history establishes its epoch.
    pub(super) async fn establish(&mut self) -> Played<(Vote, Vec<(Node, Link)>)> {
        let (own, mut links) = self.begin_synchronisation(|own| (own.epoch, own.zxid)).await?;
        let epoch = *self.accepted.end();
        for (_, link) in &mut links {
            link.skip_synchronisation().await?;
            link.send(packet::ACK, epoch << 32, None).await?;
        }
        for (_, link) in &mut links {
            link.begin_serving(epoch).await?;
        }
        Ok((own, links))
    }

    /// An empty learner joins. Returns its link, if a snapshot follows.
    async fn begin_snapshot(&mut self, peer: Node) -> Played<Option<Link>> {
        let mut link = self.join(peer, 0, 0).await?;
        Ok(matches!(link.receive().await?, Some((packet::SNAP, ..))).then_some(link))
    }

    /// Snapshots overlap: the later one ends first, then the earlier one, and then an earlier one is abandoned. Returns the tree,
    /// unless an empty learner got none. `first` stays a link of [`LEADER`], which the quorum needs.
    async fn overlap_snapshots(&mut self, first: &mut Link) -> Played<Option<Vec<u8>>> {
        let is_snapshot = matches!(first.receive().await?, Some((packet::SNAP, ..)));
        let Some(mut second) = self.begin_snapshot(self.asker).await?.filter(|_| is_snapshot) else {
            return Ok(None);
        };
        let tree = read_in_turn("a later snapshot ends", &mut second, first).await?;

        let Some(mut earlier) = self.begin_snapshot(self.asker).await? else { return Ok(None) };
        let Some(later) = self.begin_snapshot(LEADER).await? else { return Ok(None) };
        *first = later;
        read_in_turn("an earlier snapshot ends", &mut earlier, first).await?;

        let Some(abandoned) = self.begin_snapshot(self.asker).await? else { return Ok(None) };
        let Some(later) = self.begin_snapshot(LEADER).await? else { return Ok(None) };
        *first = later;
        drop(abandoned);
        sleep(LATER_ANSWER).await;
        let length = first.read_snapshot().await?.len();
        same("the length of a snapshot during which an earlier one is abandoned", length, tree.len())?;
        Ok(Some(tree))
    }

    /// Empty learners get the same snapshot, however slow they are. A late learner that is ahead loses its tail.
    /// Returns whether each of these could be played.
    pub(super) async fn ask_for_snapshots(&mut self) -> Played<[Completed; 2]> {
        let (own, mut links) = self.begin_synchronisation(|_| (0, 0)).await?;
        self.snapshot = self.overlap_snapshots(&mut links[0].1).await?;
        let compared = self
            .snapshot
            .as_ref()
            .map(drop)
            .ok_or_else(|| "the leader sent empty learners no snapshot".into());
        // ZooKeeper may report the start of an epoch, which is no transaction.
        if own.zxid as u32 == 0 {
            return Ok([compared, Err("the leader's last epoch had no transaction".into())]);
        }
        match self.join(self.asker, own.epoch, own.zxid + 1).await?.receive().await? {
            Some((packet::TRUNC | packet::SNAP, zxid, _)) if zxid <= own.zxid => Ok([compared, Ok(())]),
            other => {
                Err(format!("a learner that is ahead of {:#x} got {other:x?}, not TRUNC or SNAP", own.zxid))
            }
        }
    }
}
