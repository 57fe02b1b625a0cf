//! A script about the requests that need an operation on the cluster, while there is an [authorizer](crate::workload::kafka::authorizer).
//!
//! The suite's own principal must keep its permissions. So the script acts as a broker, and forwards the requests of others (KIP-590).

use std::net::Ipv4Addr;

use highwater_wire::ErrorCode;
use highwater_wire::acl::AclOperation::{self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe};
use highwater_wire::acl::AclPermissionType::Allow;
use highwater_wire::acl::CLUSTER_NAME;
use highwater_wire::acl::ResourceType::{Cluster, Topic};
use highwater_wire::messages::{
    AddRaftVoterRequest, CreateTopicsRequest, EnvelopeRequest, ListPartitionReassignmentsRequest,
    RemoveRaftVoterRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};

use super::acls::{Acl, OTHER_HOST, creating_acls, deleting_acls};
use super::controllers::Admin;
use super::credentials::deleting_credential;
use super::envelopes::envelope;
use super::quotas::validating_quota;
use super::requests::Request;
use super::script::Script;
use super::topics::{PREFERRED, TIMEOUT_MS, UNKNOWN_BROKER, creating};
use crate::wire::describe_quorum;
use crate::workload::kafka::admin::{UPGRADE, update_feature};
use crate::workload::kafka::authorizer::SUPER_USER;
use crate::workload::scripts::{Step, eventually};

/// For each of these there is a principal that may do only that on the cluster.
const OPERATIONS: [AclOperation; 6] = [Describe, Alter, AlterConfigs, ClusterAction, Create, Delete];

const DENIALS: [ErrorCode; 2] =
    [ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ErrorCode::TOPIC_AUTHORIZATION_FAILED];

/// The client that an envelope names, and what it may do on the cluster.
struct Requester {
    principal: String,
    host: Ipv4Addr,
    allowed: Vec<AclOperation>,
}

impl Requester {
    fn with_only(operation: AclOperation) -> Self {
        let implied = matches!(operation, Alter | Delete).then_some(Describe);
        let allowed = [operation].into_iter().chain(implied).collect();
        Self { principal: format!("User:may-{operation}"), host: OTHER_HOST, allowed }
    }

    fn envelope<R: Request>(&self, request: &R, version: i16) -> Step<EnvelopeRequest> {
        // Version 0, the type and the name as compact strings, no token and no tagged fields.
        let mut principal = vec![0_u8, 0];
        for part in self.principal.split(':') {
            principal.push(part.len() as u8 + 1);
            principal.extend(part.bytes());
        }
        principal.extend([0_u8, 0]);
        Ok(EnvelopeRequest {
            request_principal: Some(principal.into()),
            client_host_address: self.host.octets().to_vec().into(),
            ..envelope(request, version)?
        })
    }
}

struct Requesters {
    s: Script,
    controller: Admin,
    all: Vec<Requester>,
}

impl Requesters {
    /// Forwards a request for each. Those who may not do this must get a denial, and the others anything else.
    async fn require_with<R: Request>(
        &mut self,
        operation: AclOperation,
        (request, version): (R, i16),
        code: fn(R::Response) -> Option<ErrorCode>,
    ) -> Step {
        let Self { s, controller, all } = self;
        // These two stand in for the same operation on each topic.
        let denial = DENIALS[usize::from([Create, Delete].contains(&operation))];
        for it in all.iter() {
            // The controller's authorizer may get the ACLs after their creation was confirmed.
            eventually!(
                s,
                &format!("the denial of {:?} for {} from {}", R::API_KEY, it.principal, it.host),
                {
                    let response = controller.relay::<R>(it.envelope(&request, version)?, version).await?;
                    code(response).filter(|code| DENIALS.contains(code))
                },
                (!it.allowed.contains(&operation)).then_some(denial)
            );
        }
        Ok(())
    }

    async fn require<R: Request>(&mut self, operation: AclOperation, request: R) -> Step {
        self.require_with(operation, (request, R::HIGHEST), |response| Some(R::part(response)?.0)).await
    }
}

/// A controller judges a forwarded request by the principal and the host in its envelope. No request here changes anything.
pub(super) async fn forwarded_principals(s: &mut Script) -> Step {
    let (_, mut controller, _) = s.controllers().await?;
    let valid = envelope(&describe_quorum(), 0)?;
    for principal in [&b"\0\0\x05Us"[..], &b"\0\x63\x05User\x02a\0\0"[..]] {
        let request = EnvelopeRequest { request_principal: Some(principal.to_vec().into()), ..valid.clone() };
        controller
            .gets("an invalid principal", request, ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE)
            .await?;
    }
    let request = EnvelopeRequest { client_host_address: vec![127_u8, 0, 1].into(), ..valid };
    controller.gets("an invalid host", request, ErrorCode::INVALID_REQUEST).await?;

    let mut all = Vec::from(OPERATIONS.map(Requester::with_only));
    // With this ACL the script's topic, which does not exist, is closed to all of them.
    let mut acls = vec![Acl::new(Allow, Describe, Topic, &s.name)];
    for it in &all {
        acls.push(Acl::new(Allow, it.allowed[0], Cluster, CLUSTER_NAME).for_remote(&it.principal));
    }
    s.ok("the ACLs of other principals", creating_acls(&acls)).await?;
    all.push(Requester { host: Ipv4Addr::LOCALHOST, allowed: Vec::new(), ..Requester::with_only(Alter) });
    all.push(Requester { principal: SUPER_USER.to_owned(), host: OTHER_HOST, allowed: OPERATIONS.to_vec() });
    let mut all = Requesters { s: s.fork(), controller, all };

    all.require(Describe, describe_quorum()).await?;
    all.require(Describe, ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics: None }).await?;
    all.require(AlterConfigs, validating_quota(s)).await?;
    all.require(Alter, creating_acls(&acls[..1])).await?;
    all.require(Alter, deleting_acls(&[Acl::any(&format!("{}-unknown", s.name))])).await?;
    all.require(Alter, s.elect(PREFERRED, 0)).await?;
    all.require(Alter, s.reassign(None)).await?;
    all.require(Alter, UnregisterBrokerRequest { broker_id: UNKNOWN_BROKER }).await?;
    let update = update_feature("unknown.version", 1, UPGRADE);
    all.require(Alter, UpdateFeaturesRequest { validate_only: true, ..update }).await?;
    all.require(Alter, AddRaftVoterRequest { cluster_id: Some("other".into()), ..Default::default() })
        .await?;
    all.require(Alter, RemoveRaftVoterRequest { cluster_id: Some("other".into()), ..Default::default() })
        .await?;
    all.require_with(Alter, (deleting_credential(s), 0), |it| {
        Some(ErrorCode(it.results.first()?.error_code))
    })
    .await?;
    all.require(Create, CreateTopicsRequest { validate_only: true, ..creating(s.topic(1, 1, &[])) }).await?;
    all.require_with(Delete, (s.delete_topic(), 5), |it| Some(ErrorCode(it.responses.first()?.error_code)))
        .await
}
