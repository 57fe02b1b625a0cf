//! Sends harmless requests between the steps of a schedule, and checks the responses against the observed
//! state.
//!
//! A replica is probed when its reported state changes. Requests carry the leader epoch, so a response
//! belongs to that epoch however late it arrives. Probes take time, so they are skipped in scenarios that are
//! judged by their steps.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::{PartitionReport, Player};
use crate::checks::Observation;
use crate::checks::isr::Exchange;
use crate::checks::isr::fetch::{BadRequest, Defect, DivergingFetch, EpochEnd, FetchFromEmptyLog};
use crate::checks::isr::read::{ConsumerRead, LatestOffset};
use crate::play::probe::probes;
use crate::play::{Act, End, ProbeExchange};
use crate::scenario::Member;
use crate::targets::Fault;
use crate::targets::cluster::PartitionView;
use crate::targets::probe::{Edge, ProbeParameter, ProbeRequest, ProbeResponse};

/// No schedule gets this many epochs ahead.
const FAR_AHEAD: i64 = 100_000;
/// How many random requests a leader gets each time.
const PROBES: usize = 3;

/// The audit's state.
#[derive(Default)]
pub(super) struct Audit {
    /// What each replica reported when it was last probed.
    last_reports: BTreeMap<(String, Member), PartitionReport>,
    /// The last ListOffsets(latest) result, by topic and leader epoch.
    latest: BTreeMap<String, BTreeMap<i64, i64>>,
}

/// A replica under audit.
struct Subject<'a> {
    topic: &'a str,
    node: Member,
    view: &'a PartitionView,
    epoch: i64,
    end: i64,
    /// Another replica that requests can be sent on behalf of.
    peer: Option<Member>,
}

impl Subject<'_> {
    fn fetch(
        &self,
        reader: Option<Member>,
        epoch: i64,
        offset: i64,
        last_epoch: Option<i64>,
    ) -> ProbeRequest {
        let topic = self.topic.to_owned();
        ProbeRequest::Fetch { topic, reader, epoch: Some(epoch), offset, last_epoch, broker_epoch: None }
    }

    fn list(&self, at: Edge, epoch: i64) -> ProbeRequest {
        ProbeRequest::ListOffsets { topic: self.topic.to_owned(), at, epoch: Some(epoch) }
    }

    fn end_of(&self, epoch: i64, current: i64) -> ProbeRequest {
        ProbeRequest::EndOffset { topic: self.topic.to_owned(), epoch, current: Some(current) }
    }
}

/// A node that does not respond violates no rule.
fn if_answered<T>(result: Result<T, Fault>) -> Result<Option<T>, End> {
    match result {
        Ok(answer) => Ok(Some(answer)),
        Err(Fault::Refused(_) | Fault::InDoubt(_) | Fault::Unsupported(_)) => Ok(None),
        Err(fault) => Err(fault.into()),
    }
}

impl Player {
    /// Probes the replicas that have changed in `self.seen`. Returns whether there were any.
    pub(super) fn audit(&mut self) -> Result<bool, End> {
        let mut changed = Vec::new();
        for (topic, nodes) in &self.seen.topics {
            for (node, said) in nodes.iter().filter(|(_, said)| said.replica.is_some()) {
                let key = (topic.clone(), *node);
                if self.audit.last_reports.get(&key) != Some(said) {
                    changed.push((key, said.clone()));
                }
            }
        }
        // Probe leaders first. A new leader is most interesting before its followers have fetched.
        changed
            .sort_by_key(|((_, node), said)| said.partition.as_ref().and_then(|it| it.leader) != Some(*node));
        let any = !changed.is_empty();
        for ((topic, node), said) in changed {
            if let (Some(view), Some(end)) = (&said.partition, said.replica.and_then(|it| it.log_end)) {
                self.audit_replica(&topic, node, view, end.cast_signed())?;
            }
            self.audit.last_reports.insert((topic, node), said);
        }
        Ok(any)
    }

    fn audit_replica(
        &mut self,
        topic: &str,
        node: Member,
        view: &PartitionView,
        end: i64,
    ) -> Result<(), End> {
        let (epoch, leads) = (view.leader_epoch.cast_signed(), view.leader == Some(node));
        // The same state gets the same requests, so a failure survives the removal of unrelated steps.
        let state = (node, epoch, end, &view.isr, &view.elr, &self.environment.cut, &self.environment.down);
        let rng = &mut Rng::with_seed(highwater_model::check::fingerprint(&state));
        let replicas = self.topics.iter().filter(|it| it.name == topic).flat_map(|it| &it.replicas);
        let peer = rng.choice(replicas.copied().filter(|other| *other != node).collect::<Vec<_>>());
        let subject = Subject { topic, node, view, epoch, end, peer };
        if self.environment.system.probes().is_some() {
            let confirmed = leads && self.latest_offset(&subject)?;
            if self.is_simulated && confirmed {
                (0..PROBES).try_for_each(|_| self.probe_leader(&subject, rng))?;
                self.probe_controller(&subject, rng)?;
            } else if self.is_simulated && !leads && rng.bool() {
                self.probe_fence(&subject, epoch, rng)?;
            }
        }
        if self.is_simulated && end > 0 && rng.u8(..3) == 0 {
            match self.consume(topic, Some(node)) {
                Ok(()) | Err(End::NotYet { .. } | End::Fault(Fault::Unsupported(_))) => {}
                Err(end) => return Err(end),
            }
        }
        Ok(())
    }

    /// Sends one probe, and passes its response to `observe` unless it is an error, which is always allowed.
    fn probe(
        &mut self,
        node: Member,
        question: ProbeRequest,
        observe: impl FnOnce(&mut Self, Exchange<'_>) -> Result<(), End>,
    ) -> Result<Option<ProbeResponse>, End> {
        let answer = if_answered(probes(self.environment.system.as_mut())?.ask(node, &question))?;
        let Some(answer) = answer else { return Ok(None) };
        if !matches!(answer, ProbeResponse::Refused { .. })
            && let Err(end) = observe(self, Exchange { node, request: &question, response: &answer })
        {
            if matches!(end, End::Broken(_)) {
                self.environment.acts.push(Act::Asked(ProbeExchange { node, question, answer }));
            }
            return Err(end);
        }
        Ok(Some(answer))
    }

    fn probe_with_defect(&mut self, node: Member, question: ProbeRequest, defect: Defect) -> Result<(), End> {
        self.probe(node, question, |_, exchange| Ok(BadRequest { exchange, defect }.check()?)).map(drop)
    }

    /// A leader's high watermark, or `None` if it can no longer be determined.
    fn high_watermark(&mut self, leader: &Subject<'_>) -> Result<Option<i64>, End> {
        if !self.is_simulated {
            return Ok(None);
        }
        let partitions = self.partitions()?;
        let committed = partitions.replica(leader.node, leader.topic)?.and_then(|it| it.high_watermark);
        let is_unchanged = partitions.partition(leader.node, leader.topic)?.as_ref() == Some(leader.view);
        Ok(committed.filter(|_| is_unchanged).map(u64::cast_signed))
    }

    /// Checks that the end offset never decreases. Returns whether the node confirms that it leads the epoch.
    fn latest_offset(&mut self, leader: &Subject<'_>) -> Result<bool, End> {
        let Subject { topic, node, epoch, .. } = *leader;
        let since = if self.history.may_lose(topic) { epoch } else { 0 };
        let reported =
            self.audit.latest.get(topic).into_iter().flat_map(|reported| reported.range(since..=epoch));
        let least = reported.map(|(_, offset)| *offset).max().unwrap_or(0);
        let answer = self.probe(node, leader.list(Edge::Latest, epoch), |player, exchange| {
            let may_have_lost_records = player.partitions()?.lost_by_right(topic).is_some();
            let high_watermark = player.high_watermark(leader)?;
            Ok(LatestOffset { exchange, least, may_have_lost_records, high_watermark }.check()?)
        })?;
        if let Some(ProbeResponse::Offset { offset, .. }) = answer {
            self.audit.latest.entry(topic.to_owned()).or_default().insert(epoch, offset);
            return Ok(true);
        }
        Ok(matches!(answer, Some(ProbeResponse::Refused { error }) if error == "OFFSET_NOT_AVAILABLE"))
    }

    /// Sends a leader-only request for an epoch that the node does not lead.
    fn probe_fence(&mut self, subject: &Subject<'_>, epoch: i64, rng: &mut Rng) -> Result<(), End> {
        let (question, defect) = match rng.u8(..5) {
            0 | 1 if subject.peer.is_some() => {
                (subject.fetch(subject.peer, epoch, subject.end, None), Defect::FollowerEpoch)
            }
            2 if epoch != subject.epoch => {
                (subject.fetch(None, epoch, subject.end, None), Defect::ClientEpoch)
            }
            3 => (subject.end_of(subject.epoch, epoch), Defect::ClientEpoch),
            _ => (
                subject.list(if rng.bool() { Edge::Latest } else { Edge::Earliest }, epoch),
                Defect::ClientEpoch,
            ),
        };
        self.probe_with_defect(subject.node, question, defect)
    }

    fn probe_leader(&mut self, leader: &Subject<'_>, rng: &mut Rng) -> Result<(), End> {
        let Subject { node, epoch, end, .. } = *leader;
        let offset = rng.i64(0..=end + 1);
        let question = match rng.u8(..12) {
            0 | 1 if epoch > 0 => return self.probe_fence(leader, rng.i64(0.max(epoch - 2)..epoch), rng),
            2 => return self.probe_fence(leader, epoch + FAR_AHEAD, rng),
            3..=5 => return self.probe_epoch_end(leader, rng),
            6 => {
                let question =
                    ProbeRequest::DeleteRecords { topic: leader.topic.to_owned(), before: end + FAR_AHEAD };
                return self.probe_with_defect(node, question, Defect::BeyondLog);
            }
            7 => leader.list(Edge::Earliest, epoch),
            8 => return self.probe_as_member(leader, rng),
            _ => leader.fetch(None, epoch, offset, Some(rng.i64(-1..=epoch + 1)).filter(|last| *last >= 0)),
        };
        let observe = |player: &mut Self, exchange: Exchange<'_>| {
            Ok(ConsumerRead { exchange, high_watermark: player.high_watermark(leader)? }.check()?)
        };
        self.probe(node, question, observe).map(drop)
    }

    /// OffsetForLeaderEpoch and a diverging fetch must agree on where an epoch ends.
    fn probe_epoch_end(&mut self, leader: &Subject<'_>, rng: &mut Rng) -> Result<(), End> {
        let (requested, current) = (rng.i64(0..=leader.epoch + 1), leader.epoch);
        let answer = self.probe(leader.node, leader.end_of(requested, current), |_, exchange| {
            Ok(EpochEnd { exchange, requested, leader_epoch: current, log_end: leader.end }.check()?)
        })?;
        let Some(ProbeResponse::EpochEnd { epoch, end }) = answer else { return Ok(()) };
        if requested >= current || end < 0 {
            return Ok(());
        }
        let offset = if epoch < requested { rng.i64(end.min(1)..=end + 1) } else { end + 1 };
        let question = leader.fetch(leader.peer, current, offset.max(1), Some(requested));
        let observe = |_: &mut Self, exchange: Exchange<'_>| {
            Ok(DivergingFetch { exchange, last_epoch: requested, epoch_end: end }.check()?)
        };
        self.probe(leader.node, question, observe).map(drop)
    }

    /// Sends a fetch with no leader epoch, or from an older incarnation. It claims no records, so it may be
    /// served but cannot diverge.
    fn probe_as_member(&mut self, leader: &Subject<'_>, rng: &mut Rng) -> Result<(), End> {
        let Some(member) = leader.peer.filter(|peer| leader.view.isr.contains(peer)) else { return Ok(()) };
        let registered = self.landmark(leader.node, leader.topic, &ProbeParameter::BrokerEpoch(member))?;
        let Some(registered) = registered.filter(|registered| *registered > 0) else { return Ok(()) };
        let (epoch, stated) =
            if rng.bool() { (None, registered) } else { (Some(leader.epoch), registered - 1) };
        let (topic, reader, broker_epoch) = (leader.topic.to_owned(), Some(member), Some(stated));
        let question =
            ProbeRequest::Fetch { topic, reader, epoch, offset: 0, last_epoch: None, broker_epoch };
        self.probe(leader.node, question, |_, exchange| Ok(FetchFromEmptyLog(exchange).check()?)).map(drop)
    }

    fn landmark(
        &mut self,
        node: Member,
        topic: &str,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, End> {
        Ok(if_answered(probes(self.environment.system.as_mut())?.landmark(node, Some(topic), parameter))?
            .flatten())
    }

    /// Sends an AlterPartition with one defect.
    fn probe_controller(&mut self, leader: &Subject<'_>, rng: &mut Rng) -> Result<(), End> {
        // A controller without a majority would keep the probe waiting.
        let runs = |node| self.seen.controller.contains_key(node);
        if !self.controllers.iter().all(runs)
            || self.controllers.len() > 1 && !self.environment.cut.is_empty()
        {
            return Ok(());
        }
        let Some(&Some(controller)) = self.seen.controller.get(&leader.node) else { return Ok(()) };
        let version = self.landmark(controller, leader.topic, &ProbeParameter::PartitionEpoch)?;
        let registered =
            self.landmark(controller, leader.topic, &ProbeParameter::BrokerEpoch(leader.node))?;
        let (Some(mut partition_epoch), Some(mut stated)) = (version, registered) else { return Ok(()) };
        let (mut from, mut leader_epoch, mut isr) = (leader.node, leader.epoch, leader.view.isr.clone());
        let replicas = self.topics.iter().find(|it| it.name == leader.topic).map(|it| &it.replicas);
        let stranger =
            self.environment.members.iter().find(|node| replicas.is_some_and(|all| !all.contains(node)));
        let defect = rng.u8(..9);
        match (defect, leader.peer, stranger) {
            (0, ..) if partition_epoch > 0 => partition_epoch -= 1,
            (1, ..) if leader_epoch > 0 => leader_epoch -= 1,
            (2, ..) if stated > 0 => stated -= 1,
            (3, ..) => partition_epoch += FAR_AHEAD,
            (4, ..) => leader_epoch += FAR_AHEAD,
            (5, Some(peer), _) => from = peer,
            (6, _, Some(stranger)) => isr.push(*stranger),
            (7, ..) => isr.extend(rng.choice(&leader.view.isr)),
            (8, ..) => isr.retain(|member| *member != from),
            _ => return Ok(()),
        }
        let (topic, broker_epoch) = (leader.topic.to_owned(), (from == leader.node).then_some(stated));
        let question =
            ProbeRequest::AlterPartition { topic, from, leader_epoch, partition_epoch, broker_epoch, isr };
        let defect = if defect < 2 { Defect::OutdatedProposal } else { Defect::InvalidProposal };
        self.probe_with_defect(controller, question, defect)
    }
}
