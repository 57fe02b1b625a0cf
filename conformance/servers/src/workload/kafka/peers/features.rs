//! A controller enables eligible leader replicas and disables them again, beside a broker that lacks them (KIP-584, KIP-966).

use highwater_conformance_history::kafka::Op;
use highwater_core::controller::{MetadataRecord as Record, RegisterBrokerRecord, RegisterControllerRecord};
use highwater_wire::ErrorCode;
use highwater_wire::messages::{IncrementalAlterConfigsRequest, UnregisterBrokerRequest};

use super::Halt;
use super::contents::Contents;
use super::image::{ACTIVE, ELIGIBLE_LEADERS, FENCED, WIDE, setting};
use super::others::{Attempt, Miss, Others};
use super::rollbacks::code_of;
use super::waiting::Change;
use crate::workload::Nemesis;
use crate::workload::kafka::admin::{SAFE_DOWNGRADE, TOPIC, UPGRADE, update_feature};
use crate::workload::kafka::scripts::{BROKER, DELETE, TOPICS};
use crate::workload::kafka::topic_settings::altering;
use crate::workload::kafka::topics::MIN_ISR;

/// It supports only level 0, and counts although it is fenced.
const OLD_BROKER: i32 = FENCED[1];

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let features = others.cluster.features.clone();
    for feature in others.cluster.features.iter_mut().filter(|it| it.name == ELIGIBLE_LEADERS) {
        feature.min_supported_version = 0;
    }
    let played = others.step(nemesis, TOPICS, "change the level of a feature", Others::change_level).await;
    others.cluster.features = features;
    played
}

impl Others {
    async fn change_level(&mut self) -> Attempt {
        let mut old = self.cluster.broker(OLD_BROKER);
        old.features.iter_mut().filter(|it| it.name == ELIGIBLE_LEADERS).for_each(|it| it.highest = 0);
        let mut records = self.other_controllers();
        records.extend([
            old.into(),
            setting(BROKER, "", MIN_ISR, Some("3")),
            setting(BROKER, &ACTIVE[0].to_string(), MIN_ISR, Some("2")),
            setting(TOPIC, WIDE.0, MIN_ISR, Some("2")),
        ]);
        let mut log = self.activate_with(&records).await?;
        // This shows that the controller is active.
        let _registration = self.register_broker(&mut log).await?;
        self.enable_feature(&mut log).await?;
        self.disable_feature(&mut log).await
    }

    /// Kafka changes no level before each controller has registered.
    fn other_controllers(&self) -> Vec<Record> {
        let context = &self.client.shared.context;
        let nodes = context.controllers.keys().filter(|node| **node != self.cluster.node);
        Vec::from_iter(nodes.map(|node| {
            let RegisterBrokerRecord { broker: controller, incarnation, endpoints, features, .. } =
                self.cluster.broker(context.ids[node]);
            let is_ready_to_migrate = false;
            Record::from(RegisterControllerRecord {
                controller,
                incarnation,
                is_ready_to_migrate,
                endpoints,
                features,
            })
        }))
    }

    /// From then on no broker has a minimum of its own. Those of the cluster and of topics stay.
    async fn enable_feature(&mut self, log: &mut Contents) -> Attempt {
        let (upgrade, refused) =
            (update_feature(ELIGIBLE_LEADERS, 1, UPGRADE), ErrorCode::INVALID_UPDATE_VERSION);
        self.expect_code("a level that a broker lacks", upgrade.clone(), |it| it.error_code, refused, log)
            .await?;
        let removal = UnregisterBrokerRequest { broker_id: OLD_BROKER };
        self.expect_code("that broker", removal, |it| it.error_code, ErrorCode::NONE, log).await?;
        self.expect_code("a level that all support", upgrade, |it| it.error_code, ErrorCode::NONE, log)
            .await?;
        let is_minimum = |record: &&Record| matches!(record, Record::Config(it) if it.key == MIN_ISR);
        let found = Vec::from_iter(log.metadata.iter().filter(is_minimum).cloned());
        if found == [setting(BROKER, &ACTIVE[0].to_string(), MIN_ISR, None)] {
            return Ok(());
        }
        Err(Miss::Late(format!(
            "it enabled {ELIGIBLE_LEADERS} with {found:?}, instead of deleting only the {MIN_ISR} of broker {}",
            ACTIVE[0]
        )))
    }

    /// Only then may the old broker return, and the cluster lack a minimum.
    async fn disable_feature(&mut self, log: &mut Contents) -> Attempt {
        let mut old = self.cluster.registration(OLD_BROKER);
        for feature in old.features.iter_mut().filter(|it| it.name == ELIGIBLE_LEADERS) {
            feature.max_supported_version = 0;
        }
        let mut older = old.clone();
        older.features.retain(|it| it.name != ELIGIBLE_LEADERS);
        for (what, request) in
            [("a broker without the level", old), ("a broker without the feature", older.clone())]
        {
            self.expect_code(what, request, |it| it.error_code, ErrorCode::UNSUPPORTED_VERSION, log).await?;
        }
        let downgrade = update_feature(ELIGIBLE_LEADERS, 0, SAFE_DOWNGRADE);
        self.expect_code("level 0", downgrade, |it| it.error_code, ErrorCode::NONE, log).await?;
        self.expect_code(
            "a broker without a disabled feature",
            older,
            |it| it.error_code,
            ErrorCode::NONE,
            log,
        )
        .await?;
        let deletion = altering((BROKER, ""), DELETE, &[(MIN_ISR, "")]);
        let code = code_of::<IncrementalAlterConfigsRequest>;
        self.expect_code("no minimum for the cluster at level 0", deletion, code, ErrorCode::NONE, log).await
    }

    async fn expect_code<R: Change>(
        &mut self,
        what: &str,
        request: R,
        code: fn(R::Response) -> i16,
        expected: ErrorCode,
        log: &mut Contents,
    ) -> Attempt {
        let voters = self.cluster.majority();
        let found = ErrorCode(code(self.ask_committing(request, &voters, log).await?));
        if found == expected {
            return Ok(());
        }
        Err(Miss::Late(format!(
            "it responded to {:?} for {what} with {found}, instead of {expected}",
            R::API_KEY
        )))
    }
}
