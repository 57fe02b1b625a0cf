//! The errors with which a leader refuses a change of its voters, or gives up waiting for one (KIP-853).

use highwater_conformance_history::kafka::Op;
use highwater_core::batch::Voter;
use highwater_wire::messages::{AddRaftVoterRequest, UpdateFeaturesRequest};
use highwater_wire::{ErrorCode, Uuid};
use tokio::time::{Instant, sleep};

use super::contents::{Contents, ids};
use super::image::FENCED;
use super::messages::{LogEnd, Replica};
use super::others::{Attempt, Miss, Others, QUIET};
use super::voter_sets::new_voter;
use super::waiting::Waiting;
use super::{Halt, PATIENCE, played_uuid};
use crate::workload::Nemesis;
use crate::workload::kafka::admin::{UPGRADE, update_feature};
use crate::workload::kafka::scripts::TOPICS;

const KRAFT_VERSION: &str = "kraft.version";

/// Kafka waits for its `controller.quorum.request.timeout.ms` instead.
const TIMEOUT_MS: i32 = 200;

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.step(nemesis, TOPICS, "refuse invalid changes of voters", Others::ask_invalidly).await?;
    others.step(nemesis, TOPICS, "give up an addition that is not committed", Others::add_in_vain).await?;
    others.step(nemesis, TOPICS, "give up a removal when it is deposed", Others::remove_in_vain).await
}

/// A static quorum is upgraded only if each broker supports that, and each voter has been heard from.
pub(super) async fn play_upgrades(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    for (obstacle, highest, silent) in [("an old broker", 0, 0), ("a silent voter", 1, 1)] {
        let upgrade = async |others: &mut Others| others.upgrade_in_vain(highest, silent).await;
        others.step(nemesis, TOPICS, &format!("refuse {KRAFT_VERSION} 1 beside {obstacle}"), upgrade).await?;
    }
    Ok(())
}

impl Others {
    async fn ask_invalidly(&mut self) -> Attempt {
        let (end, code) = (self.begin_epoch().await?.1.end, ErrorCode::INVALID_REQUEST);
        for (what, Replica { id, directory }) in [
            ("with a negative id", Replica { id: -1, ..new_voter() }),
            ("without a directory id", Replica { directory: Uuid::ZERO, ..new_voter() }),
        ] {
            let request =
                AddRaftVoterRequest { voter_id: id, voter_directory_id: directory, ..self.addition() };
            let addition = self.begin_request(request, |it| it.error_code);
            self.await_code(addition, code, what, end).await?;
            let removal = self.begin_request(self.removal(Replica { id, directory }), |it| it.error_code);
            self.await_code(removal, code, what, end).await?;
        }
        let valid = self.cluster.voters[self.place_of_last()].clone();
        let supporting = |kraft_version_min, kraft_version_max| Voter {
            kraft_version_min,
            kraft_version_max,
            ..valid.clone()
        };
        for (what, voter) in [
            ("with only an earlier kraft.version", supporting(0, 0)),
            ("with only a later kraft.version", supporting(2, 2)),
            ("with a negative kraft.version", supporting(-1, 1)),
            ("without a listener", Voter { endpoints: Vec::new(), ..valid.clone() }),
        ] {
            let update = self.begin_request(self.update_of(&voter), |it| it.error_code);
            self.await_code(update, code, what, end).await?;
        }
        Ok(())
    }

    /// The addition times out, and stays in the way of other changes. The leader then needs a majority of
    /// the new voters to go on.
    async fn add_in_vain(&mut self) -> Attempt {
        let ((_, mut log), code) = (self.begin_epoch().await?, ErrorCode::REQUEST_TIMED_OUT);
        let all = self.catch_up_new_voter(&mut log).await?;
        let (before, is_added) = (log.end, |log: &Contents| log.voters().is_some());
        let request = AddRaftVoterRequest { timeout_ms: TIMEOUT_MS, ..self.addition() };
        let addition =
            self.ask_until_appended(request, |it| it.error_code, &mut log, "VotersRecord", is_added).await?;
        self.await_code(addition, code, "whose record no voter fetches", before).await?;

        let (what, mut newer) = ("during another change", self.cluster.voters[self.place_of_last()].clone());
        newer.kraft_version_max += 1;
        let update = self.begin_request(self.update_of(&newer), |it| it.error_code);
        self.await_code(update, code, what, before).await?;
        let removal = self.begin_request(self.removal(all[0]), |it| it.error_code);
        self.await_code(removal, code, what, before).await?;

        let too_few = &all[..self.cluster.voters.len().div_ceil(2) - 1];
        let when = "while no majority of the new voters fetches (kraft/check-quorum/1)";
        self.fetch_until_resigned(too_few, |_| before, when).await
    }

    async fn remove_in_vain(&mut self) -> Attempt {
        let ((_, mut log), mut voters) = (self.begin_epoch().await?, ids(&self.cluster.voters));
        let before = log.end;
        let removal = self.remove(self.cluster.followers[0], &mut voters, &mut log).await?;
        self.announce(1).await?;
        self.await_code(removal, ErrorCode::NOT_LEADER_OR_FOLLOWER, "after it was deposed", before).await
    }

    /// One broker supports no level above `highest`, and so many voters are `silent`.
    async fn upgrade_in_vain(&mut self, highest: i16, silent: usize) -> Attempt {
        let mut broker = self.cluster.broker(FENCED[0]);
        broker.features.iter_mut().filter(|it| it.name == KRAFT_VERSION).for_each(|it| it.highest = highest);
        let mut log = self.activate_with(&[broker.into()]).await?;
        // This shows that the controller is active.
        let _registration = self.register_broker(&mut log).await?;
        let with_directory = |it: &Replica| Replica { directory: played_uuid(it.id), ..*it };
        let mut voters = Vec::from_iter(self.cluster.followers.iter().map(with_directory));
        voters.truncate(voters.len() - silent);
        self.fetch_each(&voters, log.end).await?;
        let request =
            UpdateFeaturesRequest { validate_only: true, ..update_feature(KRAFT_VERSION, 1, UPGRADE) };
        match ErrorCode(self.ask_committing(request, &voters, &mut log).await?.error_code) {
            ErrorCode::INVALID_UPDATE_VERSION => Ok(()),
            code => Err(Miss::Late(format!("it responded to UpdateFeatures with {code}"))),
        }
    }

    /// Meanwhile the voters fetch from `end`, which keeps a leader from resigning.
    async fn await_code(
        &mut self,
        mut request: Waiting,
        code: ErrorCode,
        what: &str,
        end: LogEnd,
    ) -> Attempt {
        let (began, api) = (Instant::now(), request.api);
        while request.result().is_none() && began.elapsed() < PATIENCE {
            for voter in self.cluster.followers.clone() {
                self.ask(self.cluster.fetch(voter, self.epoch, end)).await?;
            }
            sleep(QUIET / 12).await;
        }
        let found = match request.result() {
            Some(Err(failure)) if failure.is(code) => return Ok(()),
            Some(Err(failure)) => failure.to_string(),
            Some(Ok(())) => "a confirmation".to_owned(),
            None => "no response".to_owned(),
        };
        Err(Miss::Late(format!("a request of {api:?} {what} got {found}, instead of {code}")))
    }
}
