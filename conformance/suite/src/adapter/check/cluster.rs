//! The adapter checks for a cluster of brokers, in order.

use super::{ALL, CheckResult, Inspector, ONE, WITHIN_MS};
use crate::scenario::{Kind, Member, MessageSelector};
use crate::targets::cluster::{Acks, PartitionView, ReplicaView, Topic};
use crate::targets::probe::{ProbeParameter, ProbeRequest, ProbeResponse};
use crate::targets::{Capability as C, Setup};

use super::super::cluster::addresses;
use super::super::protocol::Act;
use super::super::{ClusterAct, EnvironmentAct};

fn topic(name: &str) -> Topic {
    Topic { name: name.to_owned(), replicas: ALL.to_vec(), min_isr: 2, unclean: None }
}

fn partition(node: Member) -> Act {
    ClusterAct::Partition { node, topic: "t".to_owned() }.into()
}

fn consume(node: Option<Member>) -> Act {
    ClusterAct::Consume { node, topic: "t".to_owned(), within_ms: WITHIN_MS }.into()
}

impl Inspector {
    /// Checks an adapter whose brokers the suite connects to directly.
    fn try_faults_alone(&mut self) -> CheckResult<()> {
        self.part = "kafka-protocol: addresses and faults";
        if let Some(listed) = self.get::<Vec<String>>(Act::Brokers)?
            && let Err(expected) = addresses(&listed, ALL.len())
        {
            self.judge(false, expected);
        }
        let (node, from, to) = (ONE, ONE, ALL[1]);
        let faults: [(C, Vec<Act>); 6] = [
            (C::Pauses, vec![EnvironmentAct::Pause { node }.into(), EnvironmentAct::Resume { node }.into()]),
            (
                C::Links,
                vec![EnvironmentAct::Cut { from, to }.into(), EnvironmentAct::Heal { from, to }.into()],
            ),
            (C::GracefulStop, vec![Act::Stop { node }, Act::Start { node }]),
            (C::Processes, vec![Act::Kill { node }, Act::Start { node }]),
            (C::LostTails, vec![Act::Crash { node }, Act::Start { node }]),
            (C::LostDisks, vec![Act::Wipe { node }]),
        ];
        for (capability, acts) in faults {
            if self.has(capability) {
                acts.into_iter().try_for_each(|act| self.done(act).map(drop))?;
            }
        }
        Ok(())
    }

    pub(super) fn try_cluster(&mut self) -> CheckResult<()> {
        self.part = "cluster: a topic, written and read";
        let setup = Setup { cluster: ALL.to_vec(), seed: 1, ..Setup::default() };
        if !self.build_of(&setup)? {
            return Ok(());
        }
        if self.has(C::KafkaProtocol) {
            return self.try_faults_alone();
        }
        let knows = |controller: &Option<Member>| controller.is_some();
        self.wait(ClusterAct::Controller { node: ONE }, "an active controller", knows)?;
        self.done(ClusterAct::Create(topic("t")))?;
        let Some(first) = self.led(ONE, None)? else { return Ok(()) };
        self.refused(ClusterAct::Create(topic("t")), "a topic of this name exists")?;
        self.writes(&["a", "b"], &[0, 1])?;
        let written = vec![(0, "a".to_owned()), (1, "b".to_owned())];
        let is_written = |read: &Vec<(u64, String)>| *read == written;
        self.wait(consume(None), "both records, each with its offset", is_written)?;
        let leader = first.leader.unwrap_or(ONE);
        let follower = if leader == ONE { Member(2) } else { ONE };
        self.wait(
            ClusterAct::Replica { node: leader, topic: "t".to_owned() },
            "no more than two records in the leader's log, and no high watermark beyond its end",
            |replica: &Option<ReplicaView>| {
                replica.is_some_and(|at| at.log_end.unwrap_or(2) == 2 && at.high_watermark.unwrap_or(2) <= 2)
            },
        )?;
        if self.has(C::FollowerReads) {
            self.part = "follower-reads: a consumer of a follower";
            self.wait(consume(Some(follower)), "both records", is_written)?;
        }
        if self.has(C::Probes) {
            self.part = "probes: a crafted request";
            let question = ProbeRequest::Metadata { topic: "t".to_owned() };
            let leads = ProbeResponse::Leader { node: Some(leader), epoch: first.leader_epoch.cast_signed() };
            let expected = format!("{leader} to lead, as it does by partition");
            self.wait(ClusterAct::Ask { node: ONE, question }, &expected, |answer: &ProbeResponse| {
                *answer == leads
            })?;
            let parameter = ProbeParameter::End;
            let request =
                ClusterAct::Landmark { node: leader, topic: Some("t".to_owned()), landmark: parameter };
            self.wait(request, "2, where the log ends", |end: &Option<i64>| *end == Some(2))?;
        }
        if self.has(C::LateMessages) {
            self.part = "late-messages: a fetch is held back";
            let selector = MessageSelector { kind: Kind::Fetch, from: follower, to: leader };
            self.done(EnvironmentAct::Hold(selector))?;
            self.wait(EnvironmentAct::Held(selector), "1, as soon as it fetches", |held: &u64| *held == 1)?;
            self.done(EnvironmentAct::Release(selector))?;
            self.wait(EnvironmentAct::Held(selector), "0, since it was released", |held: &u64| *held == 0)?;
            self.refused(EnvironmentAct::Release(selector), "none of these is held back")?;
        }
        if self.has(C::Pauses) {
            self.part = "pauses: a follower pauses and resumes";
            self.done(EnvironmentAct::Pause { node: follower })?;
            self.done(EnvironmentAct::Resume { node: follower })?;
        }
        if self.has(C::Links) {
            self.part = "links: a follower's link to the leader is cut and healed";
            self.done(EnvironmentAct::Cut { from: follower, to: leader })?;
            self.done(EnvironmentAct::Heal { from: follower, to: leader })?;
        }
        let ways = [
            (C::Processes, "processes: a node stops and restarts", Act::Kill { node: leader }),
            (C::GracefulStop, "graceful-stop: a node shuts down cleanly", Act::Stop { node: leader }),
            (C::LostTails, "lost-tails: a machine fails", Act::Crash { node: leader }),
        ];
        for (capability, part, end) in ways {
            if !self.has(capability) {
                continue;
            }
            self.part = part;
            if self.led(follower, None)?.is_none() {
                return Ok(());
            }
            self.done(end)?;
            self.wait(partition(leader), "null, since it is down", Option::<PartitionView>::is_none)?;
            self.led(follower, Some(leader))?;
            self.wait(consume(None), "what was acknowledged", is_written)?;
            self.done(Act::Start { node: leader })?;
        }
        self.part = "build again";
        if self.build_of(&setup)? {
            let blank = |view: &Option<PartitionView>| view.is_none();
            self.wait(partition(ONE), "null: the topic belonged to the previous system", blank)?;
        }
        Ok(())
    }

    fn writes(&mut self, values: &[&str], offsets: &[u64]) -> CheckResult<()> {
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        let (topic, acks) = ("t".to_owned(), Acks::All);
        let act = ClusterAct::Produce { node: None, topic, acks, values, within_ms: WITHIN_MS };
        if let Some(found) = self.get::<Vec<u64>>(act)? {
            self.judge(found == offsets, format!("the offsets {offsets:?}"));
        }
        Ok(())
    }

    /// Waits for a leader and for all replicas except `down` to be in sync, and returns the node's view of
    /// the topic.
    fn led(&mut self, node: Member, down: Option<Member>) -> CheckResult<Option<PartitionView>> {
        let in_sync: Vec<Member> = ALL.into_iter().filter(|member| Some(*member) != down).collect();
        let names: Vec<String> = in_sync.iter().map(Member::to_string).collect();
        let expected = format!("a leader, and {} in sync", names.join(", "));
        let is_so = |view: &Option<PartitionView>| {
            view.as_ref().is_some_and(|view| {
                view.leader.is_some_and(|leader| in_sync.contains(&leader)) && view.isr == in_sync
            })
        };
        Ok(self.wait(partition(node), &expected, is_so)?.flatten())
    }
}
