//! DescribeAcls, CreateAcls and DeleteAcls, answered as by a Kafka without an authorizer.

use bytes::Bytes;
use highwater_wire::codec::{Form, Input, Output, Wire};
use highwater_wire::messages::create_acls::response::AclCreationResult;
use highwater_wire::messages::delete_acls::response::DeleteAclsFilterResult;
use highwater_wire::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use highwater_wire::{DecodeError, ErrorCode, Message, Str};

use super::controller;

const ERROR: i16 = ErrorCode::SECURITY_DISABLED.0;
const MESSAGE: Option<Str> = Some(Str::from_static("no authorizer is configured: ACLs are not supported"));

/// The code of a resource type, pattern type, operation or permission that the client itself does not know.
const UNKNOWN: i8 = 0;

pub(super) fn describe(version: i16, frame: &Bytes, out: &mut Output) -> Result<(), String> {
    respond(version, frame, out, |filter: DescribeAclsRequest| {
        let (resource, pattern) = (filter.resource_type_filter, filter.pattern_type_filter);
        check([[resource, pattern, filter.operation, filter.permission_type]].into_iter())?;
        Ok(DescribeAclsResponse { error_code: ERROR, error_message: MESSAGE, ..Default::default() })
    })
}

pub(super) fn create(version: i16, frame: &Bytes, out: &mut Output) -> Result<(), String> {
    respond(version, frame, out, |CreateAclsRequest { creations }| {
        let acls = creations.iter();
        check(acls.map(|it| [it.resource_type, it.resource_pattern_type, it.operation, it.permission_type]))?;
        let result = AclCreationResult { error_code: ERROR, error_message: message(creations.len()) };
        Ok(CreateAclsResponse { results: vec![result; creations.len()], ..Default::default() })
    })
}

pub(super) fn delete(version: i16, frame: &Bytes, out: &mut Output) -> Result<(), String> {
    respond(version, frame, out, |DeleteAclsRequest { filters }| {
        check(
            filters.iter().map(|it| {
                [it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type]
            }),
        )?;
        let error_message = message(filters.len());
        let result = DeleteAclsFilterResult { error_code: ERROR, error_message, ..Default::default() };
        Ok(DeleteAclsResponse { filter_results: vec![result; filters.len()], ..Default::default() })
    })
}

/// The message of each of `count` results. It is longer than an entry of the request, so very many get none.
fn message(count: usize) -> Option<Str> {
    MESSAGE.filter(|_| controller::check_parts(count).is_ok())
}

/// Kafka treats a request with an unknown code as malformed.
fn check(mut entries: impl Iterator<Item = [i8; 4]>) -> Result<(), &'static str> {
    match entries.any(|codes| codes.contains(&UNKNOWN)) {
        true => Err("has a resource type, pattern type, operation or permission type of 0 (unknown)"),
        false => Ok(()),
    }
}

/// Reads the request in `frame`, and writes what follows the response's correlation id.
fn respond<R: Message, A: Message>(
    version: i16,
    frame: &Bytes,
    out: &mut Output,
    answer: impl FnOnce(R) -> Result<A, &'static str>,
) -> Result<(), String> {
    let request = read(version, frame.clone()).map_err(|error| format!("{} v{version} {error}", R::NAME))?;
    let response = answer(request).map_err(|fault| format!("{} v{version} {fault}", R::NAME))?;
    if A::is_flexible(version) {
        out.put_varint(0); // tagged fields of the header
    }
    response.encode(version, out);
    Ok(())
}

fn read<R: Message>(version: i16, frame: Bytes) -> Result<R, DecodeError> {
    let (form, mut input) = (Form { version: 0, flexible: false, nullable: true }, Input::lenient(frame));
    let _key_version_and_correlation = i64::take(form, &mut input)?;
    let _client: Option<Str> = Wire::take(form, &mut input)?;
    if R::is_flexible(version) {
        input.tagged(|_, _| Ok(false))?;
    }
    R::decode_lenient(version, input.rest())
}
