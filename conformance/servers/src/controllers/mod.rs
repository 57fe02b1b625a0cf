//! Leads a cluster's KRaft controllers through a quorum's steps, by choosing which of their messages pass the proxies.

mod expiring;
mod gate;
mod logs;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::{Kind, Member, MessageSelector, Role};
use highwater_conformance_suite::targets::controllers::{Controllers, Leadership, needs_adapter};
use highwater_conformance_suite::targets::{Entry, Fault, NodeView};
use highwater_wire::messages::describe_quorum::response::PartitionData;

use crate::system::Cluster;
use expiring::Expiring;
use gate::{Fate, Gate, Link, Type};
use voters::Disks;

/// How long the logs may take to become equal, and the first leader to resign.
const SETTLING: Duration = Duration::from_secs(60);
/// A voter may refuse a pre-vote for one fetch timeout, after which the candidate waits for another.
const EXPIRING: Duration = Duration::from_secs(15);
/// A leader repeats its announcement after half a fetch timeout.
const SENDING: Duration = Duration::from_secs(3);
/// A node that asked for a pre-vote this recently is taken to be still asking.
const RECENT: Duration = Duration::from_millis(300);

/// The fields of a message that its step implies.
const IMPLIED: [&str; 4] = ["client-id", "replica", "topic", "partition"];

/// A quorum whose messages are stopped.
pub(crate) struct Stopped {
    gate: Gate,
    /// Where all logs ended then.
    start: logs::End,
    /// The log of each epoch's leader, as last seen.
    logs: BTreeMap<u64, Vec<Entry>>,
    /// The epoch of each node's latest candidacy.
    candidacies: BTreeMap<Member, u64>,
    /// Where a fetch is held for a later step.
    fetching: BTreeSet<Link>,
    disks: Disks,
    /// The last response to DescribeQuorum. A leader may give none until its epoch is committed.
    described: PartitionData,
}

impl Cluster {
    fn stopped(&mut self) -> Result<&mut Stopped, Fault> {
        self.stopped
            .as_mut()
            .ok_or_else(|| Fault::Broken("the quorum's messages have not been stopped".to_owned()))
    }

    fn turn(&mut self, decide: impl FnMut(Type, Link) -> Fate) -> Result<Vec<String>, Fault> {
        Ok(self.stopped()?.gate.turn(decide))
    }

    /// The quorum, if a node leads, has committed its whole log, and every voter has that.
    fn quorum_at_rest(&mut self) -> Result<Option<PartitionData>, Fault> {
        let quorum =
            self.members().into_iter().find_map(|node| self.quorum_of(node).transpose()).transpose()?;
        Ok(quorum.filter(|it| {
            it.high_watermark > 0
                && it.current_voters.iter().all(|one| one.log_end_offset == it.high_watermark)
        }))
    }

    /// A node's epoch, and whether it leads.
    fn standing(&mut self, node: Member) -> Result<Option<(u64, bool)>, Fault> {
        Ok(self.view(node)?.map(|view| (view.epoch, view.role == Role::Leader)))
    }

    /// Waits until all voters ask for pre-votes in one epoch. The requests tell them of each other's epochs.
    fn await_no_leader(&mut self, nodes: &[Member], deadline: Instant) -> Result<(), Fault> {
        let (mut asking, mut campaigns) = (BTreeSet::new(), false);
        while Instant::now() < deadline {
            self.turn(|message, (client, _)| {
                campaigns |= message == Type::Vote;
                asking.extend((message == Type::PreVote).then_some(client));
                if message == Type::PreVote { Fate::Delivered } else { Fate::Lost }
            })?;
            if campaigns {
                let lack = "the controllers campaign without a pre-vote (KIP-996), so their elections cannot be chosen";
                return Err(Fault::Unsupported(lack.to_owned()));
            }
            if asking.len() == nodes.len() {
                let all = nodes.iter().map(|node| self.standing(*node)).collect::<Result<Vec<_>, _>>()?;
                if all.iter().all(|one| matches!(one, Some((_, false))) && *one == all[0]) {
                    return Ok(());
                }
            }
        }
        Err(Fault::Broken(format!(
            "without messages, not every controller asked for pre-votes within {SETTLING:?}"
        )))
    }

    /// Waits for a request of one of these types on a link, and loses what is in its way. `None` if none came. One that has arrived is described.
    fn pass_request(&mut self, types: &[Type], link: Link, fate: Fate) -> Result<Option<String>, Fault> {
        // A fetch that has been held may be from an earlier epoch or offset.
        let is_fetch = types == [Type::Fetch];
        if is_fetch && !self.stopped()?.fetching.remove(&link) {
            self.turn(|message, on| if on == link { Fate::Lost } else { Fate::usual(message) })?;
        }
        let (deadline, mut is_sent) = (Instant::now() + SENDING, false);
        while Instant::now() < deadline {
            let mut arrived = self.turn(|message, on| match on == link {
                true if types.contains(&message) => {
                    is_sent = true;
                    fate
                }
                true => Fate::Lost,
                // Kafka has one fetch in flight, and tries another voter after it has lost one.
                false if is_fetch && (message, on.0) == (Type::Fetch, link.0) => Fate::Lost,
                false => Fate::usual(message),
            })?;
            if !arrived.is_empty() || is_sent && fate == Fate::Held {
                return Ok(Some(arrived.pop().unwrap_or_default()));
            }
        }
        Ok(None)
    }

    /// Delivers such a request, and waits until its receiver has handled it.
    fn bring_request(&mut self, types: &[Type], link: Link) -> Result<Option<String>, Fault> {
        let text = self.pass_request(types, link, Fate::Delivered)?;
        let (deadline, mut is_handled) = (Instant::now() + SENDING, text.is_none());
        while !is_handled && Instant::now() < deadline {
            self.turn(|message, on| {
                is_handled |= on == link && message.is_response();
                if on == link && message == Type::BeginQuorumEpochResponse {
                    Fate::Delivered
                } else {
                    Fate::usual(message)
                }
            })?;
        }
        Ok(text)
    }

    /// Delivers the response of one of these types that is held on a link.
    fn bring_response(&mut self, types: &[Type], link: Link) -> Result<Option<String>, Fault> {
        let wanted =
            |message, on| if on == link && types.contains(&message) { Fate::Delivered } else { Fate::Held };
        let text = self.turn(wanted)?.pop();
        // Its receiver's next request shows that it has been handled, but there may be none.
        let (deadline, mut is_handled) = (Instant::now() + RECENT, text.is_none());
        while !is_handled && Instant::now() < deadline {
            self.turn(|message, on| {
                is_handled |= on == link;
                Fate::usual(message)
            })?;
        }
        Ok(text)
    }
}

impl Controllers for Cluster {
    fn stop_messages(&mut self) -> Result<(), Fault> {
        let messages = self.proxies().ok_or_else(|| Fault::Unsupported("proxies".to_owned()))?;
        self.give_up();
        let deadline = Instant::now() + SETTLING;
        while Instant::now() < deadline {
            let quorum = self.quorum_at_rest()?;
            std::thread::sleep(RECENT);
            if let Some(quorum) = quorum {
                let start = (quorum.leader_epoch, quorum.high_watermark);
                let gate = Gate::close(messages.clone(), &self.members())?;
                if self.quorum_at_rest()?.is_some_and(|it| (it.leader_epoch, it.high_watermark) == start) {
                    self.stopped = Some(Stopped {
                        gate,
                        start,
                        logs: BTreeMap::new(),
                        candidacies: BTreeMap::new(),
                        fetching: BTreeSet::new(),
                        disks: Disks::of(&quorum),
                        described: quorum.clone(),
                    });
                    let ids = Vec::from_iter(quorum.current_voters.iter().map(|it| it.replica_id));
                    let voters = self.now(async |wire| wire.members_of(&ids))?;
                    return if voters.len() == 1 { Ok(()) } else { self.await_no_leader(&voters, deadline) };
                }
                gate.open();
            }
        }
        Err(Fault::Unsupported(format!(
            "the metadata log did not come to rest within {SETTLING:?}; the controllers must apply metadata.max.idle.interval.ms=0"
        )))
    }

    fn expire(&mut self, nodes: &[(Member, Vec<Member>)]) -> Result<(), Fault> {
        let mut waiting = BTreeMap::new();
        for (node, voters) in nodes {
            let silent = || Fault::Refused(format!("{node} does not respond"));
            let (epoch, led) = self.standing(*node)?.ok_or_else(silent)?;
            waiting.insert(*node, Expiring::new(voters, epoch, led));
        }
        // What they sent before is out of date.
        let fetching = self.stopped()?.fetching.clone();
        self.turn(|message, link| match waiting.contains_key(&link.0) && !fetching.contains(&link) {
            true if !message.is_response() => Fate::Lost,
            _ => Fate::usual(message),
        })?;
        let deadline = Instant::now() + EXPIRING;
        while let Some((first, expiring)) = waiting.first_key_value() {
            if Instant::now() >= deadline {
                return Err(Fault::Refused(format!(
                    "{first} {} within {} s",
                    expiring.lack(),
                    EXPIRING.as_secs()
                )));
            }
            let all_ask = waiting.values().all(Expiring::is_ready);
            self.turn(|message, (client, server)| match waiting.get_mut(&client) {
                Some(expiring) => expiring.decide(message, server, all_ask),
                None => Fate::usual(message),
            })?;
            for (node, expiring) in std::mem::take(&mut waiting) {
                match self.standing(node)? {
                    Some((epoch, leads)) if expiring.is_candidate(epoch, leads) => {
                        self.stopped()?.candidacies.insert(node, epoch);
                    }
                    Some((_, leads)) if expiring.is_done_without_candidacy(leads, all_ask) => {}
                    _ => _ = waiting.insert(node, expiring),
                }
            }
        }
        Ok(())
    }

    fn beat(&mut self, node: Member) -> Result<(), Fault> {
        let leader = self.view(node)?.and_then(|view| view.leader).filter(|leader| *leader != node);
        let Some(link) = leader.map(|leader| (node, leader)) else { return Ok(()) };
        self.pass_request(&[Type::Fetch], link, Fate::Held)?
            .ok_or_else(|| Fault::Refused(format!("{node} sent no fetch")))?;
        self.stopped()?.fetching.insert(link);
        Ok(())
    }

    fn bring(&mut self, selector: MessageSelector, pre_vote: bool) -> Result<String, Fault> {
        let MessageSelector { kind, from, to } = selector;
        let rounds = 1 + usize::from(pre_vote);
        let text = match kind {
            Kind::Vote => self.bring_request(&[Type::Vote, Type::PreVote][..rounds], (from, to))?,
            Kind::Announcement => self.bring_request(&[Type::BeginQuorumEpoch], (from, to))?,
            Kind::Position => {
                self.restore_start((from, to))?;
                self.bring_request(&[Type::Fetch], (from, to))?
            }
            Kind::VoteAnswer => {
                self.bring_response(&[Type::VoteResponse, Type::PreVoteResponse][..rounds], (to, from))?
            }
            Kind::Records => self.bring_response(&[Type::FetchResponse], (to, from))?,
            _ => return Err(needs_adapter()),
        };
        let text = text.ok_or_else(|| Fault::Refused(format!("{from} sent no such message")))?;
        let tells = |word: &&str| word.split_once('=').is_some_and(|(field, _)| !IMPLIED.contains(&field));
        Ok(text.split(' ').filter(tells).collect::<Vec<_>>().join(" "))
    }

    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault> {
        let start = self.stopped()?.start;
        let Some((mut view, _)) = self.of_node(node, async |wire| wire.controller_view(node, start).await)?
        else {
            return Ok(None);
        };
        let Stopped { gate, logs, candidacies, .. } = self.stopped()?;
        if view.role == Role::Leader {
            candidacies.remove(&node);
            logs.insert(view.epoch, view.log.clone());
            gate.note_log_end(node, (view.epoch, view.log_end()));
            return Ok(Some(view));
        }
        if view.role == Role::Unattached && candidacies.get(&node) == Some(&view.epoch) {
            view.role = Role::Candidate;
        }
        // By log matching, it has a prefix of the log of its last epoch's leader.
        if let Some((last, end)) = gate.log_end(node)
            && let Some(log) = logs.get(&last)
        {
            view.log = (view.log_start..end).zip(log).map(|(_, entry)| entry.clone()).collect();
        }
        Ok(Some(view))
    }

    fn lose_records(&mut self, leader: Member, follower: Member) -> Result<(), Fault> {
        let mut is_lost = false;
        self.turn(|message, link| {
            let is_it = (message, link) == (Type::FetchResponse, (follower, leader));
            is_lost |= is_it;
            if is_it { Fate::Lost } else { Fate::usual(message) }
        })?;
        if is_lost { Ok(()) } else { Err(Fault::Refused(format!("{leader} sent no such message"))) }
    }

    fn change_voters(&mut self, at: Member, voter: Member, adds: bool) -> Result<(), Fault> {
        self.append_change(at, voter, adds)
    }

    fn leadership(&mut self, node: Member) -> Result<Option<Leadership>, Fault> {
        self.read_leadership(node)
    }

    fn resume_messages(&mut self) {
        self.stopped.iter().for_each(|stopped| stopped.gate.open());
    }
}
