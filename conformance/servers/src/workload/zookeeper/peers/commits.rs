//! The server as the leader of an established epoch: what counts towards a commit, and what keeps it in office.

use bytes::BufMut;
use highwater_conformance_history::operation::Node;
use highwater_jute::quorum::{QuorumPacket, packet};
use highwater_jute::request::PathRequest;
use highwater_jute::{Id, OpCode, encode};

use super::wire::{Answers, LOOKING, Link, Packet, QUIET, write_packet};
use super::{LATER_ANSWER, LEADER, Peers, Played, same};

pub(super) const SESSION_TIMEOUT_MS: i32 = 30_000;

/// The learners of an epoch. Its quorum needs each follower.
pub(super) struct Learners {
    /// The link of [`LEADER`].
    pub(super) decisive: Link,
    pub(super) others: Vec<(Node, Link)>,
}

/// A client's request, as a follower forwards it.
fn forwarded(session: i64, xid: i32, op: OpCode, body: &[u8]) -> Vec<u8> {
    let mut data = Vec::new();
    data.put_i64(session);
    [xid, op.number()].into_iter().for_each(|field| data.put_i32(field));
    data.put_slice(body);
    data
}

/// What a follower forwards when a client opens a session.
fn create_session(session: i64) -> Vec<u8> {
    forwarded(session, 0, OpCode::CreateSession, &encode(&SESSION_TIMEOUT_MS))
}

impl Peers {
    /// `number` tells the sessions of an epoch apart.
    pub(super) fn session_id(&self, number: i64) -> i64 {
        (self.id(LEADER) << 56) + (self.accepted.end() << 32) + number
    }

    /// Makes the leader propose something.
    pub(super) async fn request_session(&self, link: &mut Link, number: i64) -> Played {
        link.send(packet::REQUEST, -1, Some(create_session(self.session_id(number)))).await
    }

    /// A packet has no length in front, and may be split within any field, also among its identities.
    pub(super) async fn request_in_pieces(&mut self) -> Played {
        let (_, mut links) = self.establish().await?;
        let auth = [("ip", "127.0.0.1"), ("digest", "alice:hash")]
            .map(|(scheme, id)| Id { scheme: scheme.to_owned(), id: id.to_owned() });
        let data = Some(create_session(self.session_id(1)));
        let request = QuorumPacket { kind: packet::REQUEST, zxid: -1, data, auth: Some(auth.into()) };
        let (_, link) = &mut links[0];
        link.send_in_pieces(&encode(&request), 3).await?;
        link.skip_to("PROPOSAL", packet::PROPOSAL, 0).await?;
        self.sync_in_turn(&mut links).await
    }

    /// Sessions and syncs arrive together. Each SYNC must come between the commits of the requests around it,
    /// since ZooKeeper's follower responds in the order of these packets.
    async fn sync_in_turn(&self, links: &mut [(Node, Link)]) -> Played {
        // Each session, and how many syncs follow it.
        let sessions = [(2, 1), (3, 2), (4, 0)].map(|(number, syncs)| (self.session_id(number), syncs));
        let (root, mut bytes) = (encode(&PathRequest { path: "/".to_owned() }), Vec::new());
        for (session, syncs) in sessions {
            write_packet(&mut bytes, packet::REQUEST, -1, Some(create_session(session)));
            for xid in 1..=syncs {
                let sync = forwarded(session, xid, OpCode::Sync, &root);
                write_packet(&mut bytes, packet::REQUEST, -1, Some(sync));
            }
        }
        links[0].1.send_bytes(&bytes).await?;
        let mut zxids = [0; 3];
        for ((session, _), zxid) in sessions.into_iter().zip(&mut zxids) {
            let opens = |it: &Packet| it.0 == packet::PROPOSAL && it.2.starts_with(&session.to_be_bytes());
            let (proposal, syncs) = links[0].1.find("PROPOSAL", opens).await?;
            same("the SYNCs before any proposal has a quorum", syncs, 0)?;
            *zxid = proposal.1;
        }
        // One write, so that the leader may commit them all at once.
        let mut acks = Vec::new();
        for zxid in (self.accepted.end() << 32) + 1..=zxids[2] {
            write_packet(&mut acks, packet::ACK, zxid, None);
        }
        for (_, link) in links.iter_mut() {
            link.send_bytes(&acks).await?;
        }
        for (zxid, syncs) in zxids.into_iter().zip([0, 1, 2]) {
            let (commit, found) =
                links[0].1.find("COMMIT", |it| it.0 == packet::COMMIT && it.1 >= zxid).await?;
            same("the next session's COMMIT, and the SYNCs before it", (commit.1, found), (zxid, syncs))?;
        }
        Ok(())
    }

    /// All acknowledge one proposal, and all but [`LEADER`] the next. Neither an observer makes up for it, nor a repeated ACK, nor
    /// a second connection. Returns whether the second proposal is committed all the same.
    pub(super) async fn withhold_commit(&mut self, learners: &mut Learners) -> Played<bool> {
        let (Learners { decisive, others }, epoch) = (learners, *self.accepted.end());
        let [first, second] = [1, 2].map(|counter| (epoch << 32) + counter);
        // Expired sessions may take these zxids first, which serves as well.
        for number in [1, 2] {
            self.request_session(decisive, number).await?;
        }
        decisive.skip_to("PROPOSAL", packet::PROPOSAL, second).await?;
        for (peer, link) in others.iter_mut() {
            if Some(*peer) != self.observer {
                link.skip_to("PROPOSAL", packet::PROPOSAL, second).await?;
            }
            for zxid in [first, second, second] {
                link.send(packet::ACK, zxid, None).await?;
            }
        }
        decisive.send(packet::ACK, first, None).await?;
        if decisive.skip_to("COMMIT", packet::COMMIT, first).await? >= second {
            return Ok(true);
        }
        if let Some(peer) = self.repeater() {
            let mut link = self.join(peer, epoch, second).await?;
            link.skip_synchronisation().await?;
            link.send(packet::ACK, epoch << 32, None).await?;
            link.begin_serving(epoch).await?;
            link.send(packet::ACK, second, None).await?;
            others.push((peer, link));
        }
        if decisive.follow(QUIET, Answers::Pings).await? >= Some(second) {
            return Ok(true);
        }
        // This shows that nothing else has held the commit back.
        decisive.send(packet::ACK, second, None).await?;
        decisive.skip_to("COMMIT", packet::COMMIT, second).await.map(|_| false)
    }

    /// The leader must step down, however many connections these learners answer pings on.
    pub(super) async fn stay_connected(&mut self, links: &mut [(Node, Link)], answers: Answers) -> Played {
        for (_, link) in links {
            // It may have closed any of them.
            drop(link.follow(LATER_ANSWER, answers).await);
        }
        same("its state", self.ask().await?.state, LOOKING)
    }
}
