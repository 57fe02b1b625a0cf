//! Restarts a single node with an authorizer, for the scripts about ACLs. It keeps the authorizer afterwards, without any ACL.
//!
//! Clients and nodes are all `User:ANONYMOUS`, so a resource without ACLs is open. A quorum of several would need them as super users.

use highwater_conformance_history::kafka::Op;
use highwater_wire::acl::AclOperation::{Alter, ClusterAction};
use highwater_wire::acl::AclPermissionType::Allow;
use highwater_wire::acl::CLUSTER_NAME;
use highwater_wire::acl::ResourceType::Cluster;

use super::Kafka;
use super::client::{TIMEOUT, check, decided};
use super::last_settings::OFFSET_RETENTION;
use super::other_settings::{broker_settings, is_possible};
use super::scripts::{ACL_SCRIPTS, ACLS, Acl, creating_acls, deleting_acls};
use crate::workload::scripts::run_apart;
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

const CLASS: &str = "authorizer.class.name";
const STANDARD: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// No client has this principal. A script names it in an envelope.
pub(super) const SUPER_USER: &str = "User:nobody";

const SETTINGS: [(&str, &str); 5] = [
    (CLASS, STANDARD),
    ("allow.everyone.if.no.acl.found", "true"),
    ("super.users", SUPER_USER),
    // Kafka 4.3.1 also takes it for the timeout of a change of ACLs, and with -1 gives no response.
    ("connections.max.idle.ms", "600000"),
    (OFFSET_RETENTION.0, "60"),
];

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let completed = if nemesis.all().len() > 1 {
        Err(Reason::needs("a cluster with one node"))
    } else if let Err(why) = is_possible(kafka, nemesis) {
        Err(why)
    } else {
        play(kafka, nemesis).await?
    };
    kafka.shared.context.statuses.record_sequence("authorizer", completed.err());
    Ok(())
}

async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    nemesis.show("ACLs");
    match described_class(kafka, nemesis).await?.as_deref() {
        None => return Ok(Err(format!("the broker does not describe {CLASS}").into())),
        Some("") => {}
        Some(_) => return Ok(Err("the broker has an authorizer of its own".into())),
    }
    let node = nemesis.all()[0];
    kafka.shared.context.later_settings.set(&SETTINGS);
    nemesis.stop(node).await?;
    nemesis.repair()?;
    if let Err(why) = nemesis.await_acceptance(&SETTINGS, async || kafka.health().await).await? {
        return Ok(Err(why));
    }
    if described_class(kafka, nemesis).await?.as_deref() != Some(STANDARD) {
        return Ok(Err(format!("a restart does not pass {CLASS} and its settings on").into()));
    }

    // Any operation that the cluster allows would also be allowed on each topic.
    let needed = [ClusterAction, Alter].map(|operation| Acl::new(Allow, operation, Cluster, CLUSTER_NAME));
    let mut client = kafka.client("admin");
    let close = async || {
        let response = client.ask(node, creating_acls(&needed), i16::MAX, TIMEOUT).await;
        decided(response.and_then(|it| it.results.iter().try_for_each(|one| check(one.error_code))))
    };
    if nemesis.require(ACLS, "the cluster's ACLs", close).await?.is_err() {
        return Ok(Err("the broker has no CreateAcls".into()));
    }
    run_apart(ACL_SCRIPTS, kafka, nemesis).await?;
    let open = async || {
        let response = client.ask(node, deleting_acls(&[Acl::any("")]), i16::MAX, TIMEOUT).await;
        decided(response.and_then(|it| it.filter_results.iter().try_for_each(|one| check(one.error_code))))
    };
    if nemesis.require(ACLS, "the deletion of all ACLs", open).await?.is_err() {
        return Ok(Err("the broker has no DeleteAcls".into()));
    }
    // That is denied until the broker has applied the deletion.
    described_class(kafka, nemesis).await.map(|_| Ok(()))
}

async fn described_class(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Option<String>, Stop> {
    let known = broker_settings(kafka, nemesis, ACLS).await?.unwrap_or_default();
    Ok(known.iter().find(|it| it.name == CLASS).map(|it| it.value.as_deref().unwrap_or_default().to_owned()))
}
