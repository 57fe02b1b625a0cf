//! The quotas of users, clients and addresses (KIP-546).

use std::io::Write;

use highwater_client::admin::Admin;
use highwater_wire::Str;
use highwater_wire::messages::DescribeClientQuotasRequest;
use highwater_wire::messages::alter_client_quotas::request::{EntityData, EntryData, OpData};
use highwater_wire::messages::describe_client_quotas::request::ComponentData;
use highwater_wire::messages::describe_client_quotas::{MATCH_ANY, MATCH_DEFAULT, MATCH_EXACT, response};
use highwater_wire::messages::incremental_alter_configs::request::AlterableConfig;

use super::{CLIENTS, Entity, IPS, Named, USERS};
use crate::ToolError;
use crate::print::java_float;
use crate::topics::check;

/// Each type, with its names in the protocol and in the output.
const TYPES: [(Entity, &str, &str); 3] =
    [(USERS, "user", "user-principal"), (CLIENTS, "client-id", "client-id"), (IPS, "ip", "ip")];

/// The protocol's name for this type, if it has quotas.
pub(super) fn entity_type(entity: Entity) -> Option<Str> {
    TYPES.iter().find(|(known, ..)| *known == entity).map(|(_, name, _)| Str::from_static(name))
}

fn component((entity, name): &Named) -> ComponentData {
    let (match_type, match_name) = match name.as_deref() {
        None => (MATCH_ANY, None),
        Some("") => (MATCH_DEFAULT, None),
        Some(name) => (MATCH_EXACT, Some(name.into())),
    };
    ComponentData { entity_type: entity_type(*entity).unwrap_or_default(), match_type, match_name }
}

async fn find(entities: &[Named], admin: &Admin) -> Result<Vec<response::EntryData>, ToolError> {
    let filter =
        DescribeClientQuotasRequest { components: entities.iter().map(component).collect(), strict: true };
    Ok(admin.describe_client_quotas(&filter).await?)
}

pub(super) async fn alter(
    entities: &[Named],
    changes: Vec<AlterableConfig>,
    admin: &Admin,
) -> Result<(), ToolError> {
    let mut ops = Vec::new();
    for AlterableConfig { name: key, value, .. } in changes {
        let number = value.map(|text| text.parse::<f64>()).transpose();
        let number = number.map_err(|_| ToolError::Usage(format!("{key}: a quota must be a number")))?;
        if number.is_none()
            && !find(entities, admin).await?.iter().flat_map(|it| &it.values).any(|it| it.key == key)
        {
            return Err(ToolError::Refused(format!("{key} is not set; --describe shows what is")));
        }
        ops.push(OpData { key, value: number.unwrap_or_default(), remove: number.is_none() });
    }
    let parts = entities
        .iter()
        .map(component)
        .map(|it| EntityData { entity_type: it.entity_type, entity_name: it.match_name });
    for result in admin.alter_client_quotas(vec![EntryData { entity: parts.collect(), ops }]).await? {
        check(result.error_code, result.error_message.as_ref(), "the quota")?;
    }
    Ok(())
}

pub(super) async fn describe(
    entities: &[Named],
    admin: &Admin,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    for entry in find(entities, admin).await? {
        let parts = TYPES.iter().filter_map(|(_, kind, shown)| {
            let name = &entry.entity.iter().find(|part| part.entity_type == *kind)?.entity_name;
            Some(
                name.as_ref()
                    .map_or_else(|| format!("the default {shown}"), |name| format!("{shown} '{name}'")),
            )
        });
        let values = entry.values.iter().map(|it| format!("{}={}", it.key, java_float(it.value)));
        let (parts, values) = (Vec::from_iter(parts).join(", "), Vec::from_iter(values).join(", "));
        writeln!(out, "Quota configs for {parts} are {values}")?;
    }
    Ok(())
}
