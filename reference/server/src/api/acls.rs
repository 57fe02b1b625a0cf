//! DescribeAcls, CreateAcls and DeleteAcls (KIP-140).

use std::collections::{BTreeSet, HashSet};

use highwater_core::Uuid;
use highwater_core::controller::{ControllerError, KeptRecord, KeptRecords};
use highwater_log::disk::RealDisk;
use highwater_net::seed;
use highwater_node::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::create_acls::request::AclCreation;
use highwater_wire::messages::create_acls::response::AclCreationResult;
use highwater_wire::messages::delete_acls::request::DeleteAclsFilter;
use highwater_wire::messages::delete_acls::response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use highwater_wire::messages::describe_acls::response::{AclDescription, DescribeAclsResource};
use highwater_wire::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};

use super::controller::{self, Checked};
use super::forwarded::{self, Forwarded};
use super::{Call, Handled, ResponseAction};
use crate::authorizer::{Acl, AclFilter};
use crate::kept;
use crate::translate::{codes, rejection};

/// Answers DescribeAcls from this node's metadata.
pub(super) async fn describe(call: Call<'_>, request: DescribeAclsRequest) -> Handled<DescribeAclsResponse> {
    let wanted = [
        request.resource_type_filter,
        request.pattern_type_filter,
        request.operation,
        request.permission_type,
    ];
    check_known(call, [wanted])?;
    if let refused @ Err(_) = check_enabled(call) {
        let (error_code, error_message) = codes(refused);
        return Ok(DescribeAclsResponse { error_code, error_message, ..Default::default() });
    }
    let resources = call.context.node.look(move |node| {
        let names = [&request.resource_name_filter, &request.principal_filter, &request.host_filter];
        let filter = AclFilter::new(wanted, names.map(Option::as_deref));
        let mut acls: Vec<_> =
            Acl::all(node.kept()).map(|(_, acl)| acl).filter(|acl| filter.matches(acl)).collect();
        acls.sort_unstable();
        acls.chunk_by(|a, b| (a.resource, a.name, a.pattern) == (b.resource, b.name, b.pattern))
            .map(described)
            .collect()
    });
    Ok(DescribeAclsResponse { resources: resources.await?, ..Default::default() })
}

/// Describes the ACLs of one resource pattern.
fn described(acls: &[Acl<'_>]) -> DescribeAclsResource {
    let entry = |acl: &Acl<'_>| AclDescription {
        principal: acl.principal.into(),
        host: acl.host.into(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    };
    DescribeAclsResource {
        resource_type: acls[0].resource as i8,
        resource_name: acls[0].name.into(),
        pattern_type: acls[0].pattern as i8,
        acls: acls.iter().map(entry).collect(),
    }
}

/// Answers CreateAcls.
pub(super) async fn create(call: Call<'_>, request: CreateAclsRequest) -> Handled<CreateAclsResponse> {
    check_known(call, request.creations.iter().map(creation_codes))?;
    match check_enabled(call).and(controller::check_parts(request.creations.len())) {
        Ok(()) => forwarded::respond(call, request).await,
        Err(error) => Ok(request.refused(&error)),
    }
}

/// Answers DeleteAcls.
pub(super) async fn delete(call: Call<'_>, request: DeleteAclsRequest) -> Handled<DeleteAclsResponse> {
    check_known(call, request.filters.iter().map(filter_codes))?;
    match check_enabled(call).and(controller::check_parts(request.filters.len())) {
        Ok(()) => forwarded::respond(call, request).await,
        Err(error) => Ok(request.refused(&error)),
    }
}

fn check_enabled(call: Call<'_>) -> Checked<()> {
    let (config, code) = (&call.context.config, ErrorCode::SECURITY_DISABLED);
    match config.authorizer {
        Some(_) => Ok(()),
        None => Err(rejection(
            code,
            format!("no authorizer is configured on node {}: set authorizer.class.name", config.node_id.0),
        )),
    }
}

/// Kafka treats a request with a code that the client itself does not know as malformed.
fn check_known(call: Call<'_>, entries: impl IntoIterator<Item = [i8; 4]>) -> Handled<()> {
    if entries.into_iter().any(|codes| codes.contains(&0)) {
        let fault = "has a resource type, pattern type, operation or permission type of 0 (unknown)";
        return Err(ResponseAction::Close(format!("{} {fault}", call.header.api.name())));
    }
    Ok(())
}

fn creation_codes(it: &AclCreation) -> [i8; 4] {
    [it.resource_type, it.resource_pattern_type, it.operation, it.permission_type]
}

fn filter_codes(it: &DeleteAclsFilter) -> [i8; 4] {
    [it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type]
}

fn to_acl(it: &AclCreation) -> Acl<'_> {
    Acl::new(creation_codes(it), [&it.resource_name, &it.principal, &it.host])
}

fn existing(kept: &KeptRecords) -> HashSet<Acl<'_>> {
    Acl::all(kept).map(|(_, acl)| acl).collect()
}

/// The records for the valid ACLs that do not exist yet.
fn additions(kept: &KeptRecords, creations: &[AclCreation]) -> (Vec<KeptRecord>, CreateAclsResponse) {
    let (mut known, mut records, mut response) = (existing(kept), Vec::new(), CreateAclsResponse::default());
    for acl in creations.iter().map(to_acl) {
        let id = Uuid((u128::from(seed()) << 64) | u128::from(seed()));
        let added = acl.record(id).map(|record| records.extend(known.insert(acl).then_some(record)));
        let (error_code, error_message) = codes(added);
        response.results.push(AclCreationResult { error_code, error_message });
    }
    (records, response)
}

/// The records that remove what the filters match.
fn removals(
    kept: &KeptRecords,
    filters: &[DeleteAclsFilter],
) -> Checked<(Vec<KeptRecord>, DeleteAclsResponse)> {
    let (acls, mut ids, mut response) =
        (Vec::from_iter(Acl::all(kept)), Vec::new(), DeleteAclsResponse::default());
    for it in filters {
        let names = [&it.resource_name_filter, &it.principal_filter, &it.host_filter];
        let filter = AclFilter::new(filter_codes(it), names.map(Option::as_deref));
        let (error_code, error_message) = codes(filter.check_codes());
        let mut matching_acls = Vec::new();
        for (id, acl) in acls.iter().filter(|(_, acl)| error_code == 0 && filter.matches(acl)) {
            if ids.len() == kept::RECORDS_MAX {
                return Err(kept::too_large());
            }
            ids.push(*id);
            matching_acls.push(DeleteAclsMatchingAcl {
                error_code: 0,
                error_message: None,
                resource_type: acl.resource as i8,
                resource_name: acl.name.into(),
                pattern_type: acl.pattern as i8,
                principal: acl.principal.into(),
                host: acl.host.into(),
                operation: acl.operation as i8,
                permission_type: acl.permission as i8,
            });
        }
        response.filter_results.push(DeleteAclsFilterResult { error_code, error_message, matching_acls });
    }
    Ok((BTreeSet::from_iter(ids).into_iter().map(Acl::removal).collect::<Checked<_>>()?, response))
}

impl Forwarded for CreateAclsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<CreateAclsResponse> {
        let creations = self.creations.clone();
        let changed = kept::change(call.context, move |node| Ok(additions(node.kept(), &creations))).await;
        Ok(changed.unwrap_or_else(|error| self.refused(&error)))
    }

    fn refused(&self, error: &ControllerError) -> CreateAclsResponse {
        let count = self.creations.len();
        let result =
            AclCreationResult { error_code: error.code, error_message: controller::message(error, count) };
        CreateAclsResponse { results: vec![result; count], ..Default::default() }
    }

    fn codes(response: &CreateAclsResponse) -> Vec<i16> {
        response.results.iter().map(|result| result.error_code).collect()
    }

    fn is_applied(&self, response: &CreateAclsResponse, node: &Node<RealDisk>) -> bool {
        let known = existing(node.kept());
        self.creations
            .iter()
            .zip(&response.results)
            .all(|(it, result)| result.error_code != 0 || known.contains(&to_acl(it)))
    }
}

impl Forwarded for DeleteAclsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<DeleteAclsResponse> {
        let filters = self.filters.clone();
        let changed = kept::change(call.context, move |node| removals(node.kept(), &filters)).await;
        Ok(changed.unwrap_or_else(|error| self.refused(&error)))
    }

    fn refused(&self, error: &ControllerError) -> DeleteAclsResponse {
        let error_message = controller::message(error, self.filters.len());
        let result = DeleteAclsFilterResult { error_code: error.code, error_message, ..Default::default() };
        DeleteAclsResponse { filter_results: vec![result; self.filters.len()], ..Default::default() }
    }

    fn codes(response: &DeleteAclsResponse) -> Vec<i16> {
        response.filter_results.iter().map(|result| result.error_code).collect()
    }

    fn is_applied(&self, response: &DeleteAclsResponse, node: &Node<RealDisk>) -> bool {
        let known = existing(node.kept());
        response.filter_results.iter().flat_map(|result| &result.matching_acls).all(|it| {
            let codes = [it.resource_type, it.pattern_type, it.operation, it.permission_type];
            !known.contains(&Acl::new(codes, [&it.resource_name, &it.principal, &it.host]))
        })
    }
}
