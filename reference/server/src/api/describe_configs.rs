//! DescribeConfigs: effective values and their sources (KIP-133, KIP-226, KIP-524).
//!
//! Describes topics, groups, this broker, and the defaults for all brokers. Documentation strings are always null,
//! which Kafka's own response also allows.

use std::collections::HashSet;

use highwater_core::controller::{ConfigKey, ConfigResource, ControllerError, Image};
use highwater_log::disk::RealDisk;
use highwater_node::{ConfigSource, Node, TopicConfigEntry, config_type};
use highwater_wire::messages::create_topics::response::CreatableTopicConfigs;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_configs::response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use highwater_wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled, cluster};
use crate::authorizer::Access;
use crate::config::table::{self, Kind};
use crate::config::{ConsumerGroups, Place, ServerConfig, dynamic};
use crate::reconfigure;
use crate::translate::configs;

/// Kafka's resource type for broker loggers, which have no configuration here.
const BROKER_LOGGER: i8 = 8;

/// Kafka's source of a group's own setting.
const DYNAMIC_GROUP_CONFIG: i8 = 8;

/// Answers DescribeConfigs.
pub(super) async fn respond(
    call: Call<'_>,
    request: DescribeConfigsRequest,
) -> Handled<DescribeConfigsResponse> {
    let (config, access) = (call.context.config.clone(), call.access.clone());
    let described = call.context.node.look(move |node| {
        let synonyms = request.include_synonyms;
        // Describe each resource only once, since the response is many times larger than the request.
        let mut seen = HashSet::new();
        let mut is_new = |resource: &DescribeConfigsResource| {
            seen.insert((resource.resource_type, resource.resource_name.clone()))
        };
        let describe = |resource| describe(node, &config, &access, resource, synonyms);
        request.resources.into_iter().filter(|resource| is_new(resource)).map(describe).collect::<Vec<_>>()
    });
    Ok(DescribeConfigsResponse { results: described.await?, ..Default::default() })
}

fn describe(
    node: &Node<RealDisk>,
    config: &ServerConfig,
    access: &Access,
    wanted: DescribeConfigsResource,
    synonyms: bool,
) -> DescribeConfigsResult {
    let mut result = DescribeConfigsResult {
        resource_type: wanted.resource_type,
        error_message: None,
        ..Default::default()
    };
    match access
        .config(wanted.resource_type, &wanted.resource_name)
        .and_then(|()| entries(node, config, &wanted))
    {
        Ok(entries) => {
            let keys = wanted.configuration_keys.filter(|keys| !keys.is_empty());
            let is_wanted = |name: &Str| keys.as_ref().is_none_or(|keys| keys.contains(name));
            result.configs = entries.into_iter().filter(|entry| is_wanted(&entry.name)).collect();
            if !synonyms {
                result.configs.iter_mut().for_each(|entry| entry.synonyms.clear());
            }
        }
        Err(error) => {
            result.error_code = error.code;
            result.error_message = Some(error.message.into());
        }
    }
    result.resource_name = wanted.resource_name;
    result
}

fn entries(
    node: &Node<RealDisk>,
    config: &ServerConfig,
    wanted: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, ControllerError> {
    let refused = |code: ErrorCode, message: String| Err(ControllerError { code: code.0, message });
    if wanted.resource_type == BROKER_LOGGER {
        let message = "the loggers of this broker cannot be configured through the protocol".to_owned();
        return refused(ErrorCode::INVALID_REQUEST, message);
    }
    let image = node.image();
    match configs::resource(wanted.resource_type, &wanted.resource_name)? {
        group if group.group_id().is_some() => Ok(of_group(image, config, &ConfigKey::from(&group))),
        ConfigResource::Topic(name) if !cluster::is_valid_name(&name) => {
            refused(ErrorCode::INVALID_TOPIC_EXCEPTION, format!("{name:?} is not a valid topic name"))
        }
        ConfigResource::Topic(name) if image.topic_id(&name).is_none() => {
            refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, format!("there is no topic {name}"))
        }
        ConfigResource::Topic(name) => Ok(node.topic_config(&name).into_iter().map(of_topic).collect()),
        ConfigResource::Broker(None) => Ok(of_all_brokers(image)),
        ConfigResource::Broker(Some(id)) if id == node.id() => {
            let of_file = table::keys().iter().filter(|key| !key.is_internal).map(|key| key.name.to_owned());
            let others =
                reconfigure::settings_of(image, id).into_keys().filter(|name| table::find(name).is_none());
            Ok(of_file.chain(others).map(|name| of_broker(image, config, &name)).collect())
        }
        ConfigResource::Broker(Some(id)) => {
            let message = format!(
                "broker {} can describe only itself and the cluster-wide defaults (\"\"), not broker {}",
                node.id().0,
                id.0
            );
            refused(ErrorCode::INVALID_REQUEST, message)
        }
    }
}

fn of_topic(entry: TopicConfigEntry) -> DescribeConfigsResourceResult {
    let synonym = |set: &highwater_node::ConfigValue| DescribeConfigsSynonym {
        name: Str::from_static(set.name),
        value: Some(match set.source {
            ConfigSource::Topic => entry.value.as_str().into(),
            _ => set.value.as_str().into(),
        }),
        source: set.source as i8,
    };
    DescribeConfigsResourceResult {
        name: Str::from_static(entry.key.name),
        read_only: false,
        config_source: entry.source() as i8,
        is_sensitive: false,
        synonyms: entry.said.iter().map(synonym).collect(),
        config_type: config_type(entry.key.kind),
        documentation: None,
        value: Some(entry.value.into()),
    }
}

fn of_group(image: &Image, config: &ServerConfig, group: &ConfigKey) -> Vec<DescribeConfigsResourceResult> {
    let entry = |(name, of_brokers): (&str, &str)| {
        let mut entry = of_broker(image, config, of_brokers);
        if let value @ Some(_) = image.config(group, name).map(Str::from) {
            let source = DYNAMIC_GROUP_CONFIG;
            (entry.value, entry.config_source) = (value.clone(), source);
            entry.synonyms.insert(0, DescribeConfigsSynonym { name: name.into(), value, source });
        }
        DescribeConfigsResourceResult { name: name.into(), read_only: false, ..entry }
    };
    ConsumerGroups::group_keys().map(entry).collect()
}

/// The dynamic defaults for all brokers.
fn of_all_brokers(image: &Image) -> Vec<DescribeConfigsResourceResult> {
    let set = image.configs().get(&ConfigKey::brokers()).into_iter().flatten();
    let entry = |(name, value): (&String, &String)| {
        let key = dynamic::find(name);
        let is_sensitive = key.is_none_or(|key| key.kind == Kind::Password);
        let value = (!is_sensitive).then(|| Str::from(value.as_str()));
        let source = ConfigSource::AllBrokers as i8;
        let name = Str::from(name.as_str());
        let synonym = DescribeConfigsSynonym { name: name.clone(), value: value.clone(), source };
        DescribeConfigsResourceResult {
            name,
            value,
            read_only: false,
            config_source: source,
            is_sensitive,
            synonyms: vec![synonym],
            config_type: key.map_or(0, |key| key.kind.protocol_type()),
            documentation: None,
        }
    };
    set.map(entry).collect()
}

fn of_broker(image: &Image, config: &ServerConfig, name: &str) -> DescribeConfigsResourceResult {
    let key = dynamic::find(name);
    let is_sensitive = key.is_none_or(|key| key.kind == Kind::Password);
    let mine = ConfigKey::from(&ConfigResource::Broker(Some(config.node_id)));
    let setting = table::find(name).map(|key| config.setting(key));
    let of_file = setting.filter(|setting| setting.place != Place::Unset).and_then(|setting| setting.value);
    let sources = [
        (ConfigSource::Broker, image.config(&mine, name)),
        (ConfigSource::AllBrokers, image.config(&ConfigKey::brokers(), name)),
        (ConfigSource::File, of_file),
        (ConfigSource::Default, key.and_then(|key| key.default)),
    ];
    let synonym = |(source, value): (ConfigSource, Option<&str>)| {
        let value = value?;
        let value = (!is_sensitive).then(|| value.into());
        Some(DescribeConfigsSynonym { name: name.into(), value, source: source as i8 })
    };
    let synonyms: Vec<_> = sources.into_iter().filter_map(synonym).collect();
    let (value, source) = match synonyms.first() {
        Some(first) => (first.value.clone(), first.source),
        None => (None, ConfigSource::Default as i8),
    };
    DescribeConfigsResourceResult {
        name: name.into(),
        value,
        read_only: dynamic::refusal(name).is_some(),
        config_source: source,
        is_sensitive,
        synonyms,
        config_type: key.map_or(0, |key| key.kind.protocol_type()),
        documentation: None,
    }
}

/// A new topic's configuration for the CreateTopics response: its own settings over the inherited ones.
pub(super) fn of_new_topic(
    node: &Node<RealDisk>,
    name: &str,
    own: &[(String, String)],
) -> Vec<CreatableTopicConfigs> {
    let config = |entry: TopicConfigEntry| {
        let own = own.iter().find(|(key, _)| key == entry.key.name);
        let (value, source) = match own {
            // Kafka echoes the value as it was written here, though not in DescribeConfigs.
            Some((_, value)) => (value.as_str().into(), ConfigSource::Topic),
            None => (entry.value.as_str().into(), entry.source()),
        };
        CreatableTopicConfigs {
            name: Str::from_static(entry.key.name),
            value: Some(value),
            read_only: false,
            config_source: source as i8,
            is_sensitive: false,
        }
    };
    node.topic_config(name).into_iter().map(config).collect()
}
