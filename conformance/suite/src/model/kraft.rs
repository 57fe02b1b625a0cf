//! The model `kraft` as a target, driven one action at a time.
//!
//! - In the model, a restart is one action. Here a node is down from the crash until the start, and takes no
//!   part.
//! - In the model, vote requests and announcements persist, so they may arrive repeatedly. Here each is sent
//!   once, and a leader announces itself again on each beat.
//!
//! # Limits
//! Four voters, three client records per scenario, six records per log, epoch 7, and four fetches, responses
//! and votes in flight. There is no pre-vote. A follower's vote is forgotten, since it no longer matters.

use std::collections::{BTreeMap, BTreeSet};

use highwater_model::family::Family;
use highwater_model::kraft::state::{
    Fields, LOG_MAX, MESSAGES_MAX, Message, NODES_MAX, Node, kind, record_epoch, record_value, role,
};
use highwater_model::kraft::{Action, Bounds, Kraft, Rules, State};
use stateright::Model;

use crate::scenario::{Kind, Member, Role, Value};
use crate::targets::{
    Builder, Capability, Entry, Envelope, Fault, Lifecycle, Messages, NodeView, Quorum, Setup, System, Timers,
};

/// Builds quorums on the model.
#[derive(Debug, Clone, Copy, Default)]
pub struct KraftModel {
    rules: Rules,
}

impl KraftModel {
    /// The model with these rules.
    pub fn new(rules: Rules) -> Self {
        Self { rules }
    }

    /// The model with a flaw from its catalogue.
    ///
    /// # Errors
    /// If it has no flaw with this id.
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        let found = Kraft::flaws().iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id));
        let flaw =
            found.ok_or_else(|| format!("the model kraft has no flaw {id}; `highwater flaws` lists them"))?;
        let mut rules = Rules::default();
        (flaw.change)(&mut rules);
        Ok(Self { rules })
    }
}

impl Builder for KraftModel {
    fn name(&self) -> String {
        "model".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [
            C::Processes,
            C::LostTails,
            C::LostDisks,
            C::Timers,
            C::Messages,
            C::Quorum,
            C::Resign,
            C::NoPreVote,
            C::Pull,
            C::OpeningRecord,
            C::EagerAppends,
            C::Announcements,
            C::ResignedAfterRestart,
            C::DirectoryIds,
        ]
        .into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        setup.without_config()?;
        let nodes = setup.quorum.len();
        if nodes > NODES_MAX {
            return Err(Fault::Unsupported(format!("{nodes} voters: the model has room for {NODES_MAX}")));
        }
        let bounds = Bounds::widest(u8::try_from(nodes).unwrap_or(u8::MAX));
        let kraft = Kraft::new(bounds, self.rules);
        let state = kraft.init_states().remove(0);
        let members = setup.quorum.clone();
        Ok(Box::new(ModelSystem {
            kraft,
            state,
            members,
            down: BTreeSet::new(),
            values: Vec::new(),
            gone: BTreeSet::new(),
            rounds: BTreeMap::new(),
            names: BTreeMap::new(),
            last: 0,
        }))
    }
}

/// A quorum of the model and its current state.
struct ModelSystem {
    kraft: Kraft,
    state: State,
    members: Vec<Member>,
    /// The indices of nodes that crashed and have not restarted. The model may see them as not yet crashed or
    /// as already restarted. It makes no difference, since nothing happens to them.
    down: BTreeSet<u8>,
    /// The client values, starting with the model's value 1.
    values: Vec<Value>,
    /// The persistent items that are no longer in flight.
    gone: BTreeSet<Item>,
    /// How many times each epoch's leader has announced itself.
    rounds: BTreeMap<u8, u8>,
    names: BTreeMap<Item, u64>,
    last: u64,
}

/// Something that can be in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    Flying(Message),
    Vote { candidate: u8, voter: u8, epoch: u8 },
    Announcement { leader: u8, voter: u8, epoch: u8, round: u8 },
}

impl ModelSystem {
    fn index(&self, node: Member) -> Result<u8, Fault> {
        let place = self.members.iter().position(|member| *member == node);
        let place = place.and_then(|place| u8::try_from(place).ok());
        place.ok_or_else(|| Fault::Broken(format!("there is no {node}")))
    }

    fn member(&self, index: usize) -> Member {
        self.members[index]
    }

    fn node(&self, index: u8) -> &Node {
        &self.state.nodes[usize::from(index)]
    }

    /// Takes an action, if it is enabled.
    fn take(&mut self, action: Action) -> bool {
        let mut enabled = Vec::new();
        self.kraft.actions(&self.state, &mut enabled);
        let may = enabled.contains(&action);
        if may && let Some(next) = self.kraft.next_state(&self.state, action) {
            self.state = next;
            self.commit_alone();
            // Give each message an id at once, so it can still be identified after the model drops it as
            // stale.
            for message in self.state.in_flight().collect::<Vec<_>>() {
                self.name(Item::Flying(message));
            }
        }
        may
    }

    /// The model commits when a fetch arrives, so the only voter fetches from itself.
    fn commit_alone(&mut self) {
        let node = *self.node(0);
        if self.members.len() == 1 && node.leads() {
            let (epoch, end) = (node.ballot.epoch, node.end());
            let fetch =
                Fields { kind: kind::FETCH, epoch, offset: end.offset, last: end.epoch, ..Fields::default() };
            let (message, mut sent) = (Message::new(fetch), self.state);
            sent.send(message);
            self.state = self.kraft.next_state(&sent, Action::Deliver { message }).unwrap_or(self.state);
        }
    }

    fn name(&mut self, item: Item) -> u64 {
        *self.names.entry(item).or_insert_with(|| {
            self.last += 1;
            self.last
        })
    }

    /// Checks that the model has room for the next action.
    fn has_room(&self) -> Result<(), Fault> {
        let full = |node: &Node| node.log.len() >= LOG_MAX;
        if self.state.nodes.iter().any(full) {
            return Err(Fault::Unsupported(format!(
                "more than {LOG_MAX} records: the model has no more room in a log"
            )));
        }
        if self.state.nodes.iter().any(|node| node.ballot.epoch >= 7) {
            return Err(Fault::Unsupported("epoch 8: the model has no more epochs".to_owned()));
        }
        Ok(())
    }

    fn items(&self) -> Vec<Item> {
        let count = self.members.len() as u8;
        let mut items: Vec<Item> = Vec::new();
        for from in 0..count {
            let node = self.node(from);
            for to in (0..count).filter(|to| *to != from) {
                if node.asked > 0 {
                    items.push(Item::Vote { candidate: from, voter: to, epoch: node.asked });
                }
                if node.leads() {
                    let epoch = node.ballot.epoch;
                    let round = self.rounds.get(&epoch).copied().unwrap_or(0);
                    items.push(Item::Announcement { leader: from, voter: to, epoch, round });
                }
            }
        }
        items.extend(self.state.in_flight().map(Item::Flying));
        // The model drops messages that can no longer change anything. Here they stay in flight until they
        // arrive.
        let dead = |item: &Item| matches!(item, Item::Flying(_)) && !items.contains(item);
        let dead: Vec<Item> = self.names.keys().copied().filter(dead).collect();
        items.extend(dead);
        items.retain(|item| !self.gone.contains(item));
        items
    }

    fn item(&self, id: u64) -> Result<Item, Fault> {
        let found = self.items().into_iter().find(|item| self.names.get(item) == Some(&id));
        found.ok_or_else(|| Fault::Broken(format!("no message {id} is in flight")))
    }

    fn envelope(&mut self, item: Item) -> Envelope {
        let id = self.name(item);
        let (kind, from, to, text) = match item {
            Item::Vote { candidate, voter, epoch } => {
                (Kind::Vote, usize::from(candidate), usize::from(voter), format!("epoch {epoch}"))
            }
            Item::Announcement { leader, voter, epoch, .. } => {
                (Kind::Announcement, usize::from(leader), usize::from(voter), format!("epoch {epoch}"))
            }
            Item::Flying(message) => {
                let fields = message.fields();
                let kind = match fields.kind {
                    kind::VOTE_GRANTED => Kind::VoteAnswer,
                    kind::FETCH => Kind::Position,
                    _ => Kind::Records,
                };
                (kind, fields.from, fields.to, format!("epoch {}, offset {}", fields.epoch, fields.offset))
            }
        };
        Envelope { id, kind, from: self.member(from), to: self.member(to), text }
    }

    fn arrive(&mut self, item: Item, stays: bool) -> Result<(), Fault> {
        match item {
            Item::Flying(message) if stays => {
                // The response needs a slot next to the fetch that stays in flight.
                if message.fields().kind == kind::FETCH && self.state.in_flight().count() == MESSAGES_MAX {
                    return Err(Fault::Unsupported(format!(
                        "a copy of a fetch: the model has room for {MESSAGES_MAX} messages"
                    )));
                }
                // The model's state does not keep a copy that would change nothing, but its id is kept.
                match self.kraft.next_state(&self.state, Action::Duplicate { message }) {
                    Some(next) => self.state = next,
                    None => drop(self.take(Action::Deliver { message })),
                }
            }
            Item::Flying(message) => {
                self.names.remove(&item);
                self.take(Action::Deliver { message });
            }
            // An action that changes nothing is not enabled. The message then arrives, and is refused or
            // already known.
            Item::Vote { candidate, voter, .. } => {
                self.take(Action::RequestVote { voter, candidate });
            }
            Item::Announcement { voter, epoch, .. } => {
                self.take(Action::BeginQuorumEpoch { voter, epoch });
            }
        }
        if !stays && !matches!(item, Item::Flying(_)) {
            self.gone.insert(item);
        }
        Ok(())
    }
}

impl System for ModelSystem {
    crate::accessors! {
        lifecycle: Lifecycle;
        timers: Timers;
        messages: Messages;
        quorum: Quorum;
    }
}

impl Lifecycle for ModelSystem {
    fn kill(&mut self, node: Member) -> Result<(), Fault> {
        let node = self.index(node)?;
        self.take(Action::Restart { node, lost: false });
        self.down.insert(node);
        Ok(())
    }

    fn crash(&mut self, node: Member) -> Result<(), Fault> {
        let node = self.index(node)?;
        if !self.take(Action::Restart { node, lost: true }) {
            self.take(Action::Restart { node, lost: false });
        }
        self.down.insert(node);
        Ok(())
    }

    fn start(&mut self, node: Member) -> Result<(), Fault> {
        let node = self.index(node)?;
        self.down.remove(&node);
        Ok(())
    }

    fn wipe(&mut self, node: Member) -> Result<(), Fault> {
        let node = self.index(node)?;
        self.down.remove(&node);
        self.take(Action::Wipe { node });
        Ok(())
    }
}

impl Timers for ModelSystem {
    fn expire(&mut self, node: Member) -> Result<(), Fault> {
        self.has_room()?;
        let node = self.index(node)?;
        if self.node(node).leads() {
            return Err(Fault::Unsupported("a leader's timer: in the model a leader resigns".to_owned()));
        }
        // A non-voter does nothing when its timer fires.
        let _ = self.take(Action::FetchTimeout { node }) || self.take(Action::ElectionTimeout { node });
        Ok(())
    }

    fn beat(&mut self, node: Member) -> Result<(), Fault> {
        let node = self.index(node)?;
        let (leads, epoch) = (self.node(node).leads(), self.node(node).ballot.epoch);
        if leads {
            *self.rounds.entry(epoch).or_default() += 1;
        } else {
            self.take(Action::Fetch { node });
        }
        Ok(())
    }
}

impl Messages for ModelSystem {
    fn pending(&mut self) -> Result<Vec<Envelope>, Fault> {
        let mut envelopes: Vec<Envelope> = self.items().into_iter().map(|item| self.envelope(item)).collect();
        envelopes.sort_by_key(|envelope| envelope.id);
        Ok(envelopes)
    }

    fn deliver(&mut self, id: u64) -> Result<(), Fault> {
        let item = self.item(id)?;
        self.arrive(item, false)
    }

    fn lose(&mut self, id: u64) -> Result<(), Fault> {
        let item = self.item(id)?;
        match item {
            // A message can always be lost, though the model lists that action only when it frees a slot.
            Item::Flying(message) => {
                self.names.remove(&item);
                if self.state.in_flight().any(|other| other == message)
                    && let Some(next) = self.kraft.next_state(&self.state, Action::Lose { message })
                {
                    self.state = next;
                }
            }
            lasting => {
                self.gone.insert(lasting);
            }
        }
        Ok(())
    }

    fn duplicate(&mut self, id: u64) -> Result<(), Fault> {
        let item = self.item(id)?;
        self.arrive(item, true)
    }
}

impl Quorum for ModelSystem {
    fn append(&mut self, node: Member, value: &Value) -> Result<(), Fault> {
        let node = self.index(node)?;
        if !self.node(node).leads() {
            return Err(Fault::Refused("it does not lead".to_owned()));
        }
        if !self.take(Action::Append { node }) {
            return Err(Fault::Unsupported("another record: the model has room for three".to_owned()));
        }
        self.values.push(value.clone());
        Ok(())
    }

    fn resign(&mut self, node: Member) -> Result<(), Fault> {
        let node = self.index(node)?;
        match self.take(Action::Resign { node }) {
            true => Ok(()),
            false => Err(Fault::Refused("it does not lead".to_owned())),
        }
    }

    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault> {
        let index = self.index(node)?;
        if self.down.contains(&index) {
            return Ok(None);
        }
        let at = self.node(index);
        let named = |id: u8| (id > 0).then(|| self.member(usize::from(id - 1)));
        let entry = |record| {
            let value = usize::from(record_value(record)).checked_sub(1);
            Entry {
                epoch: record_epoch(record).into(),
                value: value.and_then(|place| self.values.get(place).cloned()),
            }
        };
        Ok(Some(NodeView {
            role: match at.role {
                role::LEADER => Role::Leader,
                role::FOLLOWER => Role::Follower,
                role::CANDIDATE => Role::Candidate,
                role::GONE => Role::Observer,
                _ => Role::Unattached,
            },
            epoch: at.ballot.epoch.into(),
            leader: if at.role == role::RESIGNED { None } else { named(at.leader) },
            voted: None,
            log_start: 0,
            log: at.log.records().map(entry).collect(),
            committed: at.high_watermark.into(),
        }))
    }
}
