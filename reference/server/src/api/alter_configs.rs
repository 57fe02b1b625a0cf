//! IncrementalAlterConfigs (KIP-339), and the older AlterConfigs (KIP-133), which unsets any key it omits.
//!
//! Only topic configuration and its broker-level defaults can change at runtime. Other keys are rejected with
//! a message saying where to set them.

use highwater_core::controller::{
    ConfigChange, ConfigKey, ConfigOperation, ConfigResource, ControllerError, ControllerRequest,
    ControllerResponse, Image, topic_config_of_broker,
};
use highwater_wire::messages::alter_configs::{request as older, response as older_response};
use highwater_wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled, cluster, controller};
use crate::config::table;
use crate::translate::{self, configs, rejection};

/// The requested changes to a resource, or why they are invalid.
type Wanted = Result<(ConfigResource, Vec<ConfigChange>), ControllerError>;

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
        request.resources.iter().map(|wanted| replacement(node.image(), wanted)).collect::<Vec<Wanted>>()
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
fn replacement(image: &Image, wanted: &older::AlterConfigsResource) -> Wanted {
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
    wanted: Vec<Wanted>,
    validate_only: bool,
) -> Handled<Vec<Result<(), ControllerError>>> {
    let keys = wanted.iter().flatten().map(|(_, changes)| changes.len()).sum::<usize>();
    let bound = controller::check_parts(names.len().max(keys));
    let once = controller::named_once(names);
    let checked: Vec<Wanted> = names
        .iter()
        .zip(wanted)
        .map(|(name, wanted)| {
            once(&name)?;
            bound.clone()?;
            let (resource, changes) = wanted?;
            check(&resource, &changes)?;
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

/// Checks what the controller does not: topic names and broker configuration.
fn check(resource: &ConfigResource, changes: &[ConfigChange]) -> Result<(), ControllerError> {
    if let ConfigResource::Topic(name) = resource {
        if cluster::is_valid_name(name) {
            return Ok(());
        }
        let code =
            if name.is_empty() { ErrorCode::INVALID_REQUEST } else { ErrorCode::INVALID_TOPIC_EXCEPTION };
        let message =
            "a topic name must have 1 to 249 ASCII letters, digits, '.', '_' and '-', and cannot be \".\" or \"..\""
                .to_owned();
        return Err(ControllerError { code: code.0, message });
    }
    for ConfigChange { key, operation } in changes {
        let Some((of_topics, synonym)) = topic_config_of_broker(key) else {
            // Unknown keys may be deleted, since they may come from another version.
            match (table::find(key), operation) {
                (None, ConfigOperation::Delete) => continue,
                (None, _) => {
                    let message = format!("unknown broker configuration {key:?}");
                    return Err(rejection(ErrorCode::INVALID_CONFIG, message));
                }
                (Some(_), _) => {
                    let message = format!(
                        "{key} cannot be changed while the broker is running: set it in the broker's properties file"
                    );
                    return Err(rejection(ErrorCode::INVALID_REQUEST, message));
                }
            }
        };
        if let ConfigOperation::Set(value) = operation
            && let Err(expected) = synonym.check(of_topics, value)
        {
            return Err(rejection(ErrorCode::INVALID_CONFIG, format!("{key}: {value:?} is not {expected}")));
        }
    }
    Ok(())
}
