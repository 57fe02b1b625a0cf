//! Scripts that store and describe quotas (KIP-546). No client has the names of their entities.

use std::collections::BTreeMap;

use highwater_wire::ErrorCode;
use highwater_wire::messages::alter_client_quotas::request::{EntityData, EntryData, OpData};
use highwater_wire::messages::describe_client_quotas::request::ComponentData;
use highwater_wire::messages::describe_client_quotas::{MATCH_ANY, MATCH_DEFAULT, MATCH_EXACT};
use highwater_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

use super::script::Script;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

pub(super) const USER: &str = "user";
pub(super) const CLIENT: &str = "client-id";
const IP: &str = "ip";
pub(super) const PRODUCE: &str = "producer_byte_rate";
pub(super) const CONSUME: &str = "consumer_byte_rate";
const TIME: &str = "request_percentage";
const MUTATIONS: &str = "controller_mutation_rate";
const CONNECTIONS: &str = "connection_creation_rate";

/// Each type with its name, or none for the default.
pub(super) type Entity<'a> = &'a [(&'a str, Option<&'a str>)];

/// Each key with its value, or none for a removal.
pub(super) type Changes<'a> = &'a [(&'a str, Option<f64>)];

type Quotas = BTreeMap<Vec<(String, Option<String>)>, BTreeMap<String, f64>>;

fn owned<'a>(parts: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> Vec<(String, Option<String>)> {
    sorted(parts.map(|(kind, name)| (kind.to_owned(), name.map(str::to_owned))))
}

pub(super) fn altering(
    entries: &[(Entity<'_>, Changes<'_>)],
    validate_only: bool,
) -> AlterClientQuotasRequest {
    let entries = entries.iter().map(|(entity, changes)| {
        let parts = entity
            .iter()
            .map(|it| EntityData { entity_type: it.0.into(), entity_name: it.1.map(Into::into) });
        let ops = changes.iter().map(|it| OpData {
            key: it.0.into(),
            value: it.1.unwrap_or(0.0),
            remove: it.1.is_none(),
        });
        EntryData { entity: parts.collect(), ops: ops.collect() }
    });
    AlterClientQuotasRequest { entries: entries.collect(), validate_only }
}

/// A valid change that is only validated.
pub(super) fn validating_quota(s: &Script) -> AlterClientQuotasRequest {
    altering(&[(&[(CLIENT, Some(&*s.name))], &[(PRODUCE, Some(1e9))])], true)
}

fn describing(filter: &[(&str, i8, Option<&str>)], strict: bool) -> DescribeClientQuotasRequest {
    let components = filter.iter().map(|&(kind, match_type, name)| ComponentData {
        entity_type: kind.into(),
        match_type,
        match_name: name.map(Into::into),
    });
    DescribeClientQuotasRequest { components: components.collect(), strict }
}

/// Those whose entity has the script's name.
async fn describe(s: &mut Script, request: DescribeClientQuotasRequest) -> Step<Quotas> {
    let entries = s.ok("quotas", request).await?.entries.unwrap_or_default();
    let own = entries.iter().filter(|it| it.entity.iter().any(|it| it.entity_name.as_ref() == Some(&s.name)));
    Ok(Quotas::from_iter(own.map(|it| {
        let entity = owned(it.entity.iter().map(|it| (&*it.entity_type, it.entity_name.as_deref())));
        (entity, it.values.iter().map(|it| (it.key.to_string(), it.value)).collect())
    })))
}

/// Waits until each running node has these quotas, and compares what each kind of filter finds there.
async fn await_quotas(s: &mut Script, known: &Quotas, stage: Stage) -> Step {
    let name = s.name.clone();
    let ways =
        [None, Some((MATCH_EXACT, Some(&*name))), Some((MATCH_DEFAULT, None)), Some((MATCH_ANY, None))];
    for node in s.running_nodes(stage) {
        eventually!(
            s,
            "all quotas",
            &{
                s.node = Some(node);
                describe(s, describing(&[], false)).await?
            },
            known
        );
    }
    for number in 0..2 * ways.len() * ways.len() {
        let (strict, parts) = (number % 2 == 0, [(USER, ways[number / 2 % 4]), (CLIENT, ways[number / 8])]);
        let filter = Vec::from_iter(parts.into_iter().filter_map(|(kind, way)| Some((kind, way?.0, way?.1))));
        let mut expected = known.clone();
        expected.retain(|entity, _| {
            let has = |&(kind, way, name): &(&str, i8, Option<&str>)| {
                entity.iter().any(|it| it.0 == kind && (way == MATCH_ANY || it.1.as_deref() == name))
            };
            filter.iter().all(has) && (!strict || entity.len() == filter.len())
        });
        (s.node, s.version) = (s.running_nodes(stage).pop(), Some(s.client.rng.i16(0..=1)));
        let found = describe(s, describing(&filter, strict)).await?;
        same(&format!("the quotas for filter {number}"), found, expected)?;
    }
    Ok(())
}

/// None of these requests changes a quota.
async fn refuse(s: &mut Script, name: Option<&str>) -> Step {
    const INVALID: ErrorCode = ErrorCode::INVALID_REQUEST;
    // This address is reserved for documentation.
    let (user, address, valid) = ((USER, name), (IP, Some("192.0.2.1")), (PRODUCE, Some(9.0)));
    let (connections, most) = ((CONNECTIONS, Some(9.0)), f64::from(i32::MAX));
    let invalid: [(&str, Entity<'_>, Changes<'_>); 13] = [
        ("no entity", &[], &[valid]),
        ("an unknown type", &[user, ("group", name)], &[valid]),
        ("an empty name", &[user, (CLIENT, Some(""))], &[valid]),
        ("a user with an address", &[user, address], &[connections]),
        ("an unknown key", &[user], &[valid, ("rate", Some(1.0))]),
        ("a key of addresses", &[user], &[connections]),
        ("a key of users", &[address], &[valid]),
        ("the same key twice", &[user], &[valid, (PRODUCE, None)]),
        ("zero", &[user], &[valid, (TIME, Some(0.0))]),
        ("a negative rate", &[user], &[(MUTATIONS, Some(-1.0))]),
        ("a fraction of a byte", &[user], &[(CONSUME, Some(1.5))]),
        ("too many bytes", &[user], &[(PRODUCE, Some(1e19))]),
        ("too many connections", &[address], &[(CONNECTIONS, Some(most + 1.0))]),
    ];
    for (step, entity, changes) in invalid {
        s.gets(step, altering(&[(entity, changes)], false), INVALID).await?;
    }
    let request = altering(&[(&[user], &[valid]), (&[address], &[(CONNECTIONS, Some(most))])], true);
    s.ok("validate_only", request).await?;
    for (step, filter, code) in [
        ("an empty type", &[("", MATCH_ANY, None)][..], INVALID),
        ("an unknown type", &[("group", MATCH_ANY, None)], ErrorCode::UNSUPPORTED_VERSION),
        ("the same type twice", &[(USER, MATCH_ANY, None); 2], INVALID),
        ("a client with an address", &[(CLIENT, MATCH_ANY, None), (IP, MATCH_ANY, None)], INVALID),
        ("an exact match without a name", &[(USER, MATCH_EXACT, None)], INVALID),
        ("a default with a name", &[(USER, MATCH_DEFAULT, name)], INVALID),
        ("any name, with a name", &[(USER, MATCH_ANY, name)], INVALID),
        ("an unknown kind of match", &[(USER, 3, None)], INVALID),
        ("addresses", &[(IP, MATCH_ANY, None)], ErrorCode::NONE),
    ] {
        s.gets(step, describing(filter, false), code).await?;
    }
    Ok(())
}

/// Quotas are set, changed and removed. An entity goes with its last one.
pub(super) async fn stored_quotas(s: &mut Script) -> Step {
    let (name, mut known) = (s.name.clone(), Quotas::new());
    let (user, client) = ((USER, Some(&*name)), (CLIENT, Some(&*name)));
    let first: [(Entity<'_>, Changes<'_>); 4] = [
        (&[user], &[(PRODUCE, Some(1e12)), (CONSUME, Some(1.0)), (TIME, Some(0.5)), (MUTATIONS, Some(2.5))]),
        (&[client], &[(CONSUME, Some(3.0)), (PRODUCE, None)]),
        (&[user, client], &[(PRODUCE, Some(4.0))]),
        (&[(CLIENT, None), user], &[(TIME, Some(500.0))]),
    ];
    let second: [(Entity<'_>, Changes<'_>); 3] = [
        (&[user], &[(CONSUME, Some(6.0)), (TIME, None), (MUTATIONS, Some(2.5))]),
        (&[client], &[(CONSUME, None)]),
        (&[client, user], &[(CONSUME, Some(7.0))]),
    ];
    let none = [PRODUCE, CONSUME, TIME, MUTATIONS].map(|key| (key, None));
    let last = first.map(|(entity, _)| (entity, &none[..]));
    for (stage, entries) in
        [(Stage::Healthy, &first[..]), (Stage::NodeLost, &second), (Stage::Restarted, &last)]
    {
        s.await_stage(stage).await?;
        match stage {
            Stage::NodeLost => refuse(s, user.1).await?,
            Stage::Restarted => await_quotas(s, &known, stage).await?,
            _ => {}
        }
        s.version = Some(i16::from(stage != Stage::Healthy));
        let results = s.ok("quotas", altering(entries, false)).await?.entries;
        let found = results
            .iter()
            .map(|it| owned(it.entity.iter().map(|it| (&*it.entity_type, it.entity_name.as_deref()))));
        same(
            "the entities with a result",
            sorted(found),
            sorted(entries.iter().map(|it| owned(it.0.iter().copied()))),
        )?;
        for (entity, changes) in entries {
            let values = known.entry(owned(entity.iter().copied())).or_default();
            values.retain(|key, _| changes.iter().all(|it| it.0 != key));
            values.extend(changes.iter().filter_map(|&(key, value)| Some((key.to_owned(), value?))));
        }
        known.retain(|_, values| !values.is_empty());
        await_quotas(s, &known, stage).await?;
    }
    Ok(())
}
