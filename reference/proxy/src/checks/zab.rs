//! The checks of the packets between a ZooKeeper leader and its learners.

use std::collections::{BTreeMap, BTreeSet};

use highwater_jute::quorum::packet;

use super::{Epochs, Findings, Passing, Seen, Shown};
use crate::message::{Field, Kind};

#[derive(Debug, Default)]
pub(super) struct Link {
    is_follower: bool,
    /// The accepted epoch that the learner began with.
    accepted: Option<Shown>,
    proposed_epoch: Option<Seen>,
    /// The latest zxid that the learner has, or has been sent.
    sent: i64,
    /// What it had been sent by NEWLEADER.
    synchronised: Option<i64>,
    proposal: Option<Shown>,
    /// Whether that proposal followed NEWLEADER.
    is_broadcast: bool,
    commit: Option<Shown>,
}

#[derive(Debug, Default)]
struct Epoch {
    /// By leader and follower: the latest zxid acknowledged, from the follower's ACK of NEWLEADER on.
    acks: BTreeMap<(i32, i32), Shown>,
    established: Option<Shown<i32>>,
}

/// The epochs that a server has shown to be on its disk.
#[derive(Debug, Default)]
struct Disk {
    accepted: Option<Shown>,
    current: Option<Shown>,
}

#[derive(Debug, Default)]
pub(super) struct Ensemble {
    /// Those that have led or followed. There may be more.
    voters: BTreeSet<i32>,
    epochs: Epochs<Epoch>,
    disks: BTreeMap<i32, Disk>,
}

impl Ensemble {
    pub(super) fn wiped(&mut self, node: i32) {
        self.disks.remove(&node);
        self.epochs.wiped();
    }

    pub(super) fn observe(&mut self, findings: &mut Findings, link: &mut Link, passing: &Passing<'_>) {
        let (fields, seen) = (&passing.message.common, passing.seen(None));
        let Some(epoch) = fields.number(Field::Epoch) else { return };
        let zxid = fields.number(Field::Zxid).unwrap_or(-1);
        let (learner, leader) = (passing.dialler, passing.server);
        match passing.message.kind {
            Kind::Packet(kind @ (packet::FOLLOWER_INFO | packet::OBSERVER_INFO)) => {
                link.is_follower = kind == packet::FOLLOWER_INFO;
                self.voters.extend(link.is_follower.then_some([learner, leader]).into_iter().flatten());
                link.accepted = Some((epoch, seen.clone()));
                self.stored(findings, passing, "accepted", (epoch, seen));
            }
            Kind::Packet(packet::LEADER_INFO) => {
                self.epochs.get(epoch);
                link.proposed_epoch = Some(seen);
            }
            Kind::Packet(packet::ACK_EPOCH) => {
                link.sent = zxid;
                let current = fields.number(Field::CurrentEpoch);
                if let Some((accepted, info)) = &link.accepted {
                    // Without a current epoch, the acknowledgement does not count.
                    findings.check(
                        "zab/discovery/4",
                        epoch > *accepted || epoch == *accepted && current.is_none(),
                        || {
                            let what = format!(
                                "n{learner} acknowledged epoch {epoch} after it had accepted epoch {accepted}"
                            );
                            (what, link.proposed_epoch.iter().chain([info, &seen]).cloned().collect())
                        },
                    );
                }
                self.stored(findings, passing, "accepted", (epoch, seen.clone()));
                current
                    .into_iter()
                    .for_each(|current| self.stored(findings, passing, "current", (current, seen.clone())));
            }
            Kind::Packet(packet::DIFF | packet::SNAP) => link.sent = link.sent.max(zxid),
            Kind::Packet(packet::NEW_LEADER) => {
                findings.is_uncounted |= fields.is(Field::Hierarchical);
                link.synchronised = Some(link.sent);
            }
            Kind::NewLeaderAck => {
                self.stored(findings, passing, "current", (epoch, seen.clone()));
                self.acknowledged(link, passing, epoch, (link.synchronised.unwrap_or(-1), seen));
            }
            Kind::Packet(packet::ACK) => self.acknowledged(link, passing, epoch, (zxid, seen)),
            Kind::Packet(packet::UP_TO_DATE) if link.is_follower => {
                self.established(findings, epoch, (leader, seen))
            }
            Kind::Packet(packet::UP_TO_DATE) => {
                let what = || format!("n{leader} sent the observer n{learner} UPTODATE in epoch {epoch}");
                self.majority(findings, "zab/sync/13", (epoch, None), (i64::MIN, seen), what);
            }
            Kind::Packet(packet::INFORM) if zxid >> 32 == epoch => {
                let what = || format!("n{leader} informed n{learner} of {zxid:#x}");
                self.majority(findings, "zab/broadcast/7", (epoch, None), (zxid, seen), what);
            }
            Kind::Packet(packet::PROPOSAL) => link.proposed(findings, passing, (zxid, seen)),
            Kind::Packet(packet::COMMIT) => {
                link.committed(findings, passing, (zxid, seen.clone()));
                // The history of earlier epochs is committed by NEWLEADER.
                if zxid >> 32 == epoch && link.is_follower {
                    let what = || format!("n{leader} committed {zxid:#x}");
                    self.majority(findings, "zab/broadcast/4", (epoch, Some(leader)), (zxid, seen), what);
                }
            }
            Kind::Packet(packet::COMMIT_AND_ACTIVATE | packet::INFORM_AND_ACTIVATE) => {
                findings.is_uncounted = true;
                link.commit = None;
            }
            _ => {}
        }
    }

    /// A learner shows its accepted or its current epoch.
    fn stored(&mut self, findings: &mut Findings, passing: &Passing<'_>, which: &str, now: Shown) {
        let learner = passing.dialler;
        if !findings.has_same_disk(learner, passing.opened) {
            return;
        }
        let disk = self.disks.entry(learner).or_default();
        let last = if which == "accepted" { &mut disk.accepted } else { &mut disk.current };
        if let Some((before, earlier)) = last.as_ref().filter(|(_, earlier)| earlier.at() < passing.opened) {
            findings.check("zab/log/1", now.0 >= *before, || {
                let what = format!("n{learner}'s {which} epoch went back from {before} to {}", now.0);
                (what, vec![earlier.clone(), now.1.clone()])
            });
        }
        if last.as_ref().is_none_or(|(before, _)| *before < now.0) {
            *last = Some(now);
        }
    }

    fn acknowledged(&mut self, link: &Link, passing: &Passing<'_>, epoch: i64, now: Shown) {
        let Some(known) = self.epochs.get(epoch).filter(|_| link.is_follower) else { return };
        let latest = known.acks.entry((passing.server, passing.dialler)).or_insert_with(|| now.clone());
        if latest.0 < now.0 {
            *latest = now;
        }
    }

    fn established(&mut self, findings: &mut Findings, epoch: i64, now: Shown<i32>) {
        let leader = now.0;
        let what = || format!("n{leader} sent UPTODATE in epoch {epoch}");
        self.majority(findings, "zab/sync/13", (epoch, Some(leader)), (i64::MIN, now.1.clone()), what);
        if self.epochs.is_remembered(epoch)
            && let Some(known) = self.epochs.get(epoch)
        {
            let first = known.established.get_or_insert_with(|| now.clone());
            findings.check_leader("zab/safety/4", first, &now, || format!("epoch {epoch}"));
        }
    }

    /// Checks that a leader and the followers that have acknowledged a zxid are a majority. An observer may learn from a
    /// follower, so its link names no leader, and all acknowledgements of the epoch count.
    fn majority(
        &mut self,
        findings: &mut Findings,
        clause: &'static str,
        (epoch, leader): (i64, Option<i32>),
        (zxid, seen): Shown,
        what: impl Fn() -> String,
    ) {
        let needed = self.voters.len() / 2;
        let Some(known) = self.epochs.get(epoch) else { return };
        let links = (leader.unwrap_or(i32::MIN), i32::MIN)..=(leader.unwrap_or(i32::MAX), i32::MAX);
        let acks = known.acks.range(links).map(|(_, ack)| ack);
        let count = acks.clone().filter(|(acknowledged, _)| *acknowledged >= zxid).count();
        findings.check_counted(clause, count >= needed, || {
            let what = format!("{} when {count} followers had acknowledged it and {needed} had to", what());
            (what, acks.map(|(_, ack)| ack.clone()).chain([seen]).collect())
        });
    }
}

impl Link {
    fn proposed(&mut self, findings: &mut Findings, passing: &Passing<'_>, now: Shown) {
        let (zxid, is_broadcast) = (now.0, self.is_broadcast);
        if let Some((before, earlier)) = &self.proposal {
            findings.check(
                "zab/broadcast/1",
                if is_broadcast { zxid.checked_sub(1) == Some(*before) } else { zxid > *before },
                || {
                    let what = format!(
                        "n{} proposed {zxid:#x} to n{} after {before:#x}",
                        passing.server, passing.dialler
                    );
                    (what, vec![earlier.clone(), now.1.clone()])
                },
            );
        }
        // The first proposal of an epoch follows any of an earlier one.
        self.is_broadcast =
            self.synchronised.is_some() && passing.message.common.number(Field::Epoch) == Some(zxid >> 32);
        (self.sent, self.proposal) = (self.sent.max(zxid), Some(now));
    }

    fn committed(&mut self, findings: &mut Findings, passing: &Passing<'_>, now: Shown) {
        let (zxid, leader, learner) = (now.0, passing.server, passing.dialler);
        findings.check("zab/safety/9", zxid <= self.sent, || {
            let what = format!("n{leader} sent n{learner} the commit of {zxid:#x}, but not its proposal");
            (what, self.proposal.iter().map(|(_, seen)| seen).chain([&now.1]).cloned().collect())
        });
        if let Some((before, earlier)) = &self.commit {
            findings.check("zab/broadcast/4", zxid > *before, || {
                let what =
                    format!("n{leader} sent n{learner} the commit of {zxid:#x} after that of {before:#x}");
                (what, vec![earlier.clone(), now.1.clone()])
            });
        }
        self.commit = Some(now);
    }
}
