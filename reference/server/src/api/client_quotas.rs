//! DescribeClientQuotas and AlterClientQuotas (KIP-546).

use std::collections::BTreeMap;
use std::net::IpAddr;

use highwater_core::controller::{ControllerError, KeptKind, KeptRecord, KeptRecords, KeptValue};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::messages::alter_client_quotas::request::{EntryData, OpData};
use highwater_wire::messages::alter_client_quotas::response as altered;
use highwater_wire::messages::describe_client_quotas::request::ComponentData;
use highwater_wire::messages::describe_client_quotas::{
    MATCH_ANY, MATCH_DEFAULT, MATCH_EXACT, response as described,
};
use highwater_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
};
use highwater_wire::{ErrorCode, Str};

use super::controller::{self, Checked};
use super::forwarded::Forwarded;
use super::{Call, Handled};
use crate::kept;
use crate::quotas::{self, CLIENT_ID, CONSUMER_BYTE_RATE, Entity, IP, PRODUCER_BYTE_RATE, USER};
use crate::translate::{codes, rejection};

/// Each key: whether it is for addresses, and its maximum if it is a whole number.
const KEYS: [(&str, bool, Option<f64>); 5] = [
    (PRODUCER_BYTE_RATE, false, Some(i64::MAX as f64)),
    (CONSUMER_BYTE_RATE, false, Some(i64::MAX as f64)),
    ("request_percentage", false, None),
    ("controller_mutation_rate", false, None),
    ("connection_creation_rate", true, Some(i32::MAX as f64)),
];

fn invalid<T>(why: impl ToString) -> Checked<T> {
    Err(rejection(ErrorCode::INVALID_REQUEST, why))
}

/// Answers DescribeClientQuotas from this node's metadata.
pub(super) async fn describe(
    call: Call<'_>,
    request: DescribeClientQuotasRequest,
) -> Handled<DescribeClientQuotasResponse> {
    if let refused @ Err(_) = check_filter(&request.components) {
        let (error_code, error_message) = codes(refused);
        return Ok(DescribeClientQuotasResponse {
            error_code,
            error_message,
            entries: None,
            throttle_time_ms: 0,
        });
    }
    let entries = call.context.node.look(move |node| {
        let found = quotas::all(node.kept()).into_iter().filter(|(entity, _)| is_wanted(&request, entity));
        let part = |(kind, name): (&str, Option<&str>)| described::EntityData {
            entity_type: kind.into(),
            entity_name: name.map(Str::from),
        };
        let value = |(key, value): (&str, f64)| described::ValueData { key: key.into(), value };
        let entries = found.map(|(entity, values)| described::EntryData {
            entity: entity.into_iter().map(part).collect(),
            values: values.into_iter().map(value).collect(),
        });
        entries.collect()
    });
    Ok(DescribeClientQuotasResponse { entries: Some(entries.await?), ..Default::default() })
}

fn check_filter(components: &[ComponentData]) -> Checked<()> {
    for it in components {
        if !["", USER, CLIENT_ID, IP].contains(&&*it.entity_type) {
            return Err(rejection(
                ErrorCode::UNSUPPORTED_VERSION,
                "the entity types are user, client-id and ip",
            ));
        }
        if !matches!(
            (it.match_type, &it.match_name),
            (MATCH_EXACT, Some(_)) | (MATCH_DEFAULT | MATCH_ANY, None)
        ) {
            return invalid("a filter needs match type 0 with a name, or 1 or 2 without one");
        }
    }
    if components.is_empty() { Ok(()) } else { check_types(components.iter().map(|it| &*it.entity_type)) }
}

fn check_types<'a>(types: impl Iterator<Item = &'a str>) -> Checked<()> {
    match Vec::from_iter(types.take(3))[..] {
        [USER | CLIENT_ID | IP] | [USER, CLIENT_ID] | [CLIENT_ID, USER] => Ok(()),
        _ => invalid("an entity is a user, a client-id, both, or an ip"),
    }
}

fn is_wanted(request: &DescribeClientQuotasRequest, entity: &Entity<'_>) -> bool {
    let has = |it: &ComponentData| {
        entity
            .get(&*it.entity_type)
            .is_some_and(|name| it.match_type == MATCH_ANY || *name == it.match_name.as_deref())
    };
    request.components.iter().all(has) && (!request.strict || entity.len() == request.components.len())
}

fn entity_of(entry: &EntryData) -> Entity<'_> {
    entry.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref())).collect()
}

/// The operations that would change an entity's quotas.
fn outstanding<'a>(
    entry: &'a EntryData,
    current: Option<&BTreeMap<&str, f64>>,
) -> impl Iterator<Item = &'a OpData> {
    entry.ops.iter().filter(move |op| {
        current.and_then(|values| values.get(&*op.key)) != (!op.remove).then_some(&op.value)
    })
}

fn check_entry(entry: &EntryData, entity: &Entity<'_>) -> Checked<()> {
    check_types(entity.keys().copied())?;
    if entity.values().any(|name| *name == Some("")) {
        return invalid("an entity's name is empty; use null for the default");
    }
    if entity.get(IP).copied().flatten().is_some_and(|name| name.parse::<IpAddr>().is_err()) {
        return invalid("the name of an ip entity must be an IP address");
    }
    let once = controller::named_once(entry.ops.iter().map(|op| &op.key));
    entry.ops.iter().try_for_each(|op| once(&&op.key))?;
    let keys = KEYS.iter().filter(|(_, is_for_ip, _)| *is_for_ip == entity.contains_key(IP));
    for OpData { key, value, .. } in entry.ops.iter().filter(|op| !op.remove) {
        let Some((_, _, whole_max)) = keys.clone().find(|(known, ..)| key == known) else {
            let known = Vec::from_iter(keys.map(|(known, ..)| *known)).join(", ");
            return invalid(format!("found the key {:.100}, expected one of {known}", &**key));
        };
        if *value <= 0.0 || !value.is_finite() {
            return invalid(format!("{key} must be a number above 0"));
        }
        if let Some(max) = whole_max.filter(|max| value > max || value.fract() > 0.0) {
            return invalid(format!("{key} must be a whole number up to {max}"));
        }
    }
    Ok(())
}

/// The records for the valid entries.
fn alterations(
    kept: &KeptRecords,
    request: &AlterClientQuotasRequest,
) -> Checked<(Vec<KeptRecord>, AlterClientQuotasResponse)> {
    controller::check_parts(request.entries.iter().map(|entry| entry.ops.len().max(1)).sum())?;
    let (current, once) = (quotas::all(kept), controller::named_once(request.entries.iter().map(entity_of)));
    let (mut records, mut response) = (Vec::new(), AlterClientQuotasResponse::default());
    for entry in &request.entries {
        let entity = entity_of(entry);
        let record = |op: &OpData| {
            let parts = entity.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned)));
            let values = vec![
                KeptValue::Entity(parts.collect()),
                KeptValue::Text(Some(op.key.to_string())),
                KeptValue::Float(if op.remove { 0 } else { op.value.to_bits() }),
                KeptValue::Boolean(op.remove),
            ];
            kept::record(KeptKind::ClientQuota, values)
        };
        let own: Checked<Vec<_>> = once(&entity)
            .and(check_entry(entry, &entity))
            .and_then(|()| outstanding(entry, current.get(&entity)).map(record).collect());
        response.entries.push(result(entry, codes(own.map(|own| records.extend(own)))));
    }
    if request.validate_only {
        records.clear();
    }
    Ok((records, response))
}

fn result(entry: &EntryData, (error_code, error_message): (i16, Option<Str>)) -> altered::EntryData {
    let parts = entry
        .entity
        .iter()
        .cloned()
        .map(|part| altered::EntityData { entity_type: part.entity_type, entity_name: part.entity_name });
    altered::EntryData { error_code, error_message, entity: parts.collect() }
}

impl Forwarded for AlterClientQuotasRequest {
    async fn decide(self, call: Call<'_>) -> Handled<AlterClientQuotasResponse> {
        let request = self.clone();
        let changed = kept::change(call.context, move |node| alterations(node.kept(), &request)).await;
        Ok(changed.unwrap_or_else(|error| self.refused(&error)))
    }

    fn refused(&self, error: &ControllerError) -> AlterClientQuotasResponse {
        let message = controller::message(error, self.entries.len());
        let entries = self.entries.iter().map(|entry| result(entry, (error.code, message.clone())));
        AlterClientQuotasResponse { entries: entries.collect(), ..Default::default() }
    }

    fn codes(response: &AlterClientQuotasResponse) -> Vec<i16> {
        response.entries.iter().map(|entry| entry.error_code).collect()
    }

    fn is_applied(&self, response: &AlterClientQuotasResponse, node: &Node<RealDisk>) -> bool {
        // Kafka's controller answers in any order, so the entries are only counted.
        let current = quotas::all(node.kept());
        let missing = self
            .entries
            .iter()
            .filter(|entry| outstanding(entry, current.get(&entity_of(entry))).next().is_some());
        self.validate_only
            || missing.count() <= response.entries.iter().filter(|entry| entry.error_code != 0).count()
    }
}
