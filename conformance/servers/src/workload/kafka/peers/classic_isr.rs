//! A controller elects without eligible leader replicas, as in a cluster that was upgraded from Kafka 3. Its log shows each decision.

use highwater_conformance_history::kafka::Op;
use highwater_core::controller::{MetadataRecord as Record, NO_LEADER};
use highwater_wire::messages::BrokerHeartbeatRequest;

use super::contents::Contents;
use super::image::{ACTIVE, BROKER_EPOCH, COMPACTED, ELIGIBLE_LEADERS, nodes, setting};
use super::others::{Attempt, Miss, Others};
use super::{FAR, Halt};
use crate::workload::Nemesis;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::scripts::REPLICAS;
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let features = others.cluster.features.clone();
    others
        .cluster
        .features
        .iter_mut()
        .filter(|it| it.name == ELIGIBLE_LEADERS)
        .for_each(|it| it.min_supported_version = 0);
    let played =
        others.step(nemesis, REPLICAS, "elect without eligible leader replicas", Others::lose_replicas).await;
    others.cluster.features = features;
    played
}

impl Others {
    /// The last member stays in the ISR, and only it may lead again. A session may end meanwhile, so no single attempt is a violation.
    async fn lose_replicas(&mut self) -> Attempt {
        let settings = [(MIN_ISR, "2"), (UNCLEAN_ELECTION, "false")];
        self.install(&settings.map(|(key, value)| setting(TOPIC, COMPACTED.0, key, Some(value)))).await?;
        let (_, end) = self.elect().await?;
        let ([_, last, first], mut log) = (ACTIVE, Contents::after(end));
        let (mut leader, mut isr, mut elr) = (first, nodes(&[first, last]), Vec::new());
        for (broker_id, want_fence, expected) in
            [(first, true, last), (last, true, NO_LEADER), (first, false, NO_LEADER), (last, false, last)]
        {
            self.commit(log.end).await?;
            let request = BrokerHeartbeatRequest {
                broker_id,
                broker_epoch: BROKER_EPOCH,
                current_metadata_offset: FAR,
                want_fence,
                ..Default::default()
            };
            let is_wanted =
                |it: &Record| matches!(it, Record::BrokerRegistrationChange(it) if it.broker.0 == broker_id);
            let what = format!("{} of broker {broker_id}", if want_fence { "fencing" } else { "unfencing" });
            self.ask_until_appended(
                request,
                |it| it.error_code,
                &mut log,
                &what,
                |log| log.metadata.iter().any(is_wanted),
            )
            .await?;
            for record in log.metadata.drain(..) {
                if let Record::PartitionChange(it) = record
                    && it.topic == COMPACTED.1
                {
                    leader = if it.leader < NO_LEADER { leader } else { it.leader };
                    (isr, elr) = (it.isr.unwrap_or(isr), it.elr.unwrap_or(elr));
                    elr.extend(it.last_known_elr.unwrap_or_default());
                }
            }
            if leader != expected || isr != nodes(&[last]) || !elr.is_empty() {
                return Err(Miss::Late(format!(
                    "after the {what} a partition has the leader {leader}, the ISR {isr:?} and \
                     the ELR or last known ELR {elr:?}, instead of {expected}, only {last} and none"
                )));
            }
        }
        Ok(())
    }
}
