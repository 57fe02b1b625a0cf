//! IncrementalAlterConfigs (KIP-339), and the older AlterConfigs (KIP-133), which unsets any key it omits.
//!
//! [`dynamic`] says which settings of a broker can change.

use std::collections::BTreeMap;

use highwater_core::controller::{
    ConfigChange, ConfigKey, ConfigOperation, ConfigResource, ControllerError, ControllerRequest,
    ControllerResponse, Image,
};
use highwater_wire::messages::alter_configs::{request as older, response as older_response};
use highwater_wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled, cluster, controller};
use crate::config::{Limits, ServerConfig, dynamic};
use crate::reconfigure;
use crate::translate::{self, configs};

/// The requested changes to a resource, or why they are invalid.
type RequestedConfigs = Result<(ConfigResource, Vec<ConfigChange>), ControllerError>;

/// The timeout for the controller, since these requests carry none.
const TIMEOUT_MS: i32 = 30_000;

/// Answers IncrementalAlterConfigs once the controller has decided.
pub(super) async fn respond(
    call: Call<'_>,
    request: IncrementalAlterConfigsRequest,
) -> Handled<IncrementalAlterConfigsResponse> {
    let resources = request.resources.iter();
    let names: Vec<(i8, Str)> =
        resources.map(|wanted| (wanted.resource_type, wanted.resource_name.clone())).collect();
    let wanted = request.resources.iter().map(configs::changes).collect();
    let results = alter(call, &names, wanted, request.validate_only).await?;
    let altered = names.iter().zip(results);
    let responses = altered.map(|((kind, name), result)| configs::altered(*kind, name, result)).collect();
    Ok(IncrementalAlterConfigsResponse { responses, ..Default::default() })
}

/// Answers AlterConfigs once the controller has decided.
///
/// Omitted keys are deleted if this node knows that they are set. Keys set concurrently by another client
/// survive.
pub(super) async fn respond_older(
    call: Call<'_>,
    request: AlterConfigsRequest,
) -> Handled<AlterConfigsResponse> {
    let resources = request.resources.iter();
    let names: Vec<(i8, Str)> =
        resources.map(|wanted| (wanted.resource_type, wanted.resource_name.clone())).collect();
    let wanted = call.context.node.look(move |node| {
        request
            .resources
            .iter()
            .map(|wanted| replacement(node.image(), wanted))
            .collect::<Vec<RequestedConfigs>>()
    });
    let results = alter(call, &names, wanted.await?, request.validate_only).await?;
    let altered = names.iter().zip(results);
    let responses = altered.map(|((kind, name), result)| {
        let (error_code, error_message) = translate::codes(result);
        older_response::AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type: *kind,
            resource_name: name.clone(),
        }
    });
    Ok(AlterConfigsResponse { responses: responses.collect(), ..Default::default() })
}

/// The changes that replace a resource's whole configuration with this one.
fn replacement(image: &Image, wanted: &older::AlterConfigsResource) -> RequestedConfigs {
    let resource = configs::resource(wanted.resource_type, &wanted.resource_name)?;
    let mut changes = Vec::with_capacity(wanted.configs.len());
    for config in &wanted.configs {
        let Some(value) = &config.value else {
            let message = format!("{} has no value; omit it to use the default", config.name);
            return Err(ControllerError { code: ErrorCode::INVALID_CONFIG.0, message });
        };
        changes.push(ConfigChange {
            key: config.name.to_string(),
            operation: ConfigOperation::Set(value.to_string()),
        });
    }
    let set = image.configs().get(&ConfigKey::from(&resource)).into_iter().flatten();
    let is_kept = |key: &String| wanted.configs.iter().any(|config| config.name == key.as_str());
    let left_out = set.filter(|(key, _)| !is_kept(key));
    changes.extend(
        left_out.map(|(key, _)| ConfigChange { key: key.clone(), operation: ConfigOperation::Delete }),
    );
    Ok((resource, changes))
}

/// Sends the valid changes to the controller. Returns one result per resource.
async fn alter(
    call: Call<'_>,
    names: &[(i8, Str)],
    wanted: Vec<RequestedConfigs>,
    validate_only: bool,
) -> Handled<Vec<Result<(), ControllerError>>> {
    let keys = wanted.iter().flatten().map(|(_, changes)| changes.len()).sum::<usize>();
    let bound = controller::check_parts(names.len().max(keys));
    let groups = wanted.iter().flatten().map(|(resource, _)| ConfigKey::from(resource));
    let groups: Vec<_> = groups.filter(|key| key.kind == ConfigKey::GROUP).collect();
    let looked = call.context.node.look(move |node| {
        let groups = groups.iter().filter_map(|key| node.image().configs().get_key_value(key));
        let groups: BTreeMap<_, _> = groups.map(|(key, own)| (key.clone(), own.clone())).collect();
        (reconfigure::settings_of(node.image(), node.id()), groups)
    });
    let (settings, mut groups) = looked.await?;
    let once = controller::named_once(names);
    let checked: Vec<RequestedConfigs> = names
        .iter()
        .zip(wanted)
        .map(|(name, wanted)| {
            once(&name)?;
            bound.clone()?;
            call.access.config(name.0, &name.1)?;
            let (resource, changes) = wanted?;
            match &resource {
                _ if resource.group_id().is_some() => {
                    let own = groups.remove(&ConfigKey::from(&resource)).unwrap_or_default();
                    check_group(&call.context.config, own, &changes)?
                }
                ConfigResource::Topic(name) => check_topic(name)?,
                ConfigResource::Broker(_) => {
                    check_broker(&call.context.config.limits, settings.clone(), &changes)?
                }
            }
            Ok((resource, changes))
        })
        .collect();
    let request = |changes| ControllerRequest::AlterConfigs { changes, validate_only };
    let results = |response| match response {
        ControllerResponse::AlterConfigs(results) => results,
        _ => Ok(Vec::new()),
    };
    Ok(controller::decide(call, &checked, controller::deadline(TIMEOUT_MS), request, results).await?)
}

fn check_topic(name: &str) -> Result<(), ControllerError> {
    if cluster::is_valid_name(name) {
        return Ok(());
    }
    let code = if name.is_empty() { ErrorCode::INVALID_REQUEST } else { ErrorCode::INVALID_TOPIC_EXCEPTION };
    let message =
        "a topic name must have 1 to 249 ASCII letters, digits, '.', '_' and '-', and cannot be \".\" or \"..\""
            .to_owned();
    Err(ControllerError { code: code.0, message })
}

/// Checks changes to a group's `settings` against this node's bounds.
fn check_group(
    config: &ServerConfig,
    mut settings: BTreeMap<String, String>,
    changes: &[ConfigChange],
) -> Result<(), ControllerError> {
    if config.zookeeper.is_some() {
        let message = "a cluster on ZooKeeper has no settings for groups".to_owned();
        return Err(ControllerError { code: ControllerError::INVALID_REQUEST, message });
    }
    for ConfigChange { key, operation } in changes {
        match operation {
            ConfigOperation::Delete => settings.remove(key),
            // The controller refuses the last two, because no setting is a list.
            ConfigOperation::Set(value)
            | ConfigOperation::Append(value)
            | ConfigOperation::Subtract(value) => settings.insert(key.clone(), value.clone()),
        };
    }
    config.consumer_groups.check(&settings, &Vec::from_iter(changes.iter().map(|change| &*change.key)))
}

/// Checks changes against this node's `settings` and the limits of its file. Any key may be deleted, since it may come from Kafka.
fn check_broker(
    limits: &Limits,
    mut settings: BTreeMap<String, String>,
    changes: &[ConfigChange],
) -> Result<(), ControllerError> {
    for ConfigChange { key, operation } in changes {
        match operation {
            ConfigOperation::Delete => drop(settings.remove(key)),
            ConfigOperation::Append(value) | ConfigOperation::Subtract(value) => dynamic::check(key, value)?,
            ConfigOperation::Set(value) => {
                dynamic::check(key, value)?;
                settings.insert(key.clone(), value.clone());
            }
        }
    }
    limits.changed_by(&settings).check_reachable()
}
