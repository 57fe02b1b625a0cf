//! `configs`: modelled on Kafka's `ConfigCommand`, for topics, brokers, their loggers, groups, client metrics and quotas.
//!
//! `--describe` prints the keys that were set, and `--all` adds the defaults. `--alter` sets and deletes
//! individual keys (KIP-339).

mod names;
mod quotas;
mod scram;

use std::collections::BTreeMap;
use std::io::Write;

use clap::{Args, ValueEnum};
use highwater_client::admin::{Admin, BROKER_LOGGER, ResourceKind};
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::{ErrorCode, Str};

use crate::online::{EitherPlace, block_on};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::settings::Settings;
use crate::topics::{check, warn_if_kafka_refuses};
use crate::{ExitKind, ToolError};
use names::EntityNames;

const SHORT_FORMS: [&str; 12] = [
    "topic",
    "broker",
    "broker_defaults",
    "broker_logger",
    "group",
    "client_metrics",
    "user",
    "user_defaults",
    "client",
    "client_defaults",
    "ip",
    "ip_defaults",
];

/// The arguments of `configs`.
#[derive(Debug, Clone, Args)]
#[command(group(clap::ArgGroup::new("action").required(true).multiple(false).args(["alter", "describe"])))]
#[command(group(clap::ArgGroup::new("entity").required(true).multiple(true).arg("entity_type").args(SHORT_FORMS)))]
#[command(like_kafka("configs"))]
pub struct ConfigsArgs {
    #[command(flatten)]
    place: EitherPlace,
    /// Change configuration
    #[arg(long)]
    alter: bool,
    /// Describe configuration
    #[arg(long)]
    describe: bool,
    /// With --describe: include defaults
    #[arg(long, requires = "describe")]
    all: bool,
    /// The type of entity: topics, brokers, broker-loggers, groups, client-metrics, ips, users or clients; the last two may be combined
    #[arg(long, value_name = "TYPE", value_parser = entity_type, conflicts_with_all = SHORT_FORMS)]
    entity_type: Vec<Entity>,
    #[command(flatten)]
    names: EntityNames,
    /// This topic: short for --entity-type topics --entity-name
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// This broker: short for --entity-type brokers --entity-name
    #[arg(long, value_name = "ID")]
    broker: Option<String>,
    /// The cluster-wide broker defaults: short for --entity-type brokers --entity-default
    #[arg(long)]
    broker_defaults: bool,
    /// This group: short for --entity-type groups --entity-name
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// This node's loggers: short for --entity-type broker-loggers --entity-name
    #[arg(long, value_name = "ID")]
    broker_logger: Option<String>,
    /// This subscription: short for --entity-type client-metrics --entity-name
    #[arg(long, value_name = "NAME")]
    client_metrics: Option<String>,
    /// This user: short for --entity-type users --entity-name
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// The defaults for users: short for --entity-type users --entity-default
    #[arg(long)]
    user_defaults: bool,
    /// This client id: short for --entity-type clients --entity-name
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    client: Option<String>,
    /// The defaults for clients: short for --entity-type clients --entity-default
    #[arg(long)]
    client_defaults: bool,
    /// This address: short for --entity-type ips --entity-name
    #[arg(long, value_name = "ADDRESS", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    ip: Option<String>,
    /// The defaults for ips: short for --entity-type ips --entity-default
    #[arg(long)]
    ip_defaults: bool,
    /// Keys to set, as KEY=VALUE,KEY=[VALUE,VALUE]
    #[arg(long, value_name = "LIST", conflicts_with = "describe")]
    add_config: Option<String>,
    /// A property file of keys to set
    #[arg(long, value_name = "FILE", conflicts_with_all = ["describe", "add_config"])]
    add_config_file: Option<std::path::PathBuf>,
    /// Keys to delete, as KEY,KEY; may be repeated
    #[arg(long, value_name = "LIST", conflicts_with = "describe")]
    delete_config: Vec<String>,
}

/// The kinds of entity that the first release could configure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum EntityType {
    /// Topics
    Topics,
    /// Brokers
    Brokers,
    /// Consumer groups
    Groups,
}

/// A type of entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entity {
    /// As in `--entity-type`.
    plural: &'static str,
    /// The protocol's resource type.
    kind: i8,
    /// The config source of values that are set on such an entity itself.
    source: i8,
}

const TOPICS: Entity = Entity { plural: "topics", kind: ResourceKind::Topic as i8, source: 1 };
const BROKERS: Entity = Entity { plural: "brokers", kind: ResourceKind::Broker as i8, source: 2 };
const LOGGERS: Entity = Entity { plural: "broker-loggers", kind: BROKER_LOGGER, source: 6 };
const METRICS: Entity = Entity { plural: "client-metrics", kind: 16, source: 7 };
const GROUPS: Entity = Entity { plural: "groups", kind: ResourceKind::Group as i8, source: 8 };
// These have quotas, and are no resources.
const USERS: Entity = Entity { plural: "users", kind: 0, source: 0 };
const CLIENTS: Entity = Entity { plural: "clients", kind: 0, source: 0 };
const IPS: Entity = Entity { plural: "ips", kind: 0, source: 0 };

/// An entity's type and name. `None` means all entities, and an empty name means the defaults.
type Named = (Entity, Option<String>);

/// The config source of the defaults for all brokers.
const ALL_BROKERS_SOURCE: i8 = 3;

impl Entity {
    fn singular(self) -> &'static str {
        self.plural.trim_end_matches('s')
    }
}

fn entity_type(text: &str) -> Result<Entity, String> {
    let all = [TOPICS, BROKERS, LOGGERS, GROUPS, METRICS, USERS, CLIENTS, IPS];
    let expected = || format!("expected one of {}", all.map(|entity| entity.plural).join(", "));
    all.into_iter().find(|entity| entity.plural == text).ok_or_else(expected)
}

/// Runs the tool.
///
/// # Errors
/// If the operation fails.
pub fn run(args: &ConfigsArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let entities = args.entities()?;
    let (entity, name) = args.checked(entities[0].clone())?;
    let changes = if args.alter { args.changes()? } else { Vec::new() };
    for change in &changes {
        if let (TOPICS, Some(value)) = (entity, &change.value) {
            warn_if_kafka_refuses(&change.name, value, err)?;
        }
    }
    block_on(async {
        let admin = args.place.admin(err).await?;
        if args.alter {
            alter(&entities, changes, &admin, out).await
        } else if quotas::entity_type(entity).is_some() {
            quotas::describe(&entities, &admin, out).await?;
            scram::describe(&entities, &admin, out).await
        } else {
            describe(args, entity, name, &admin, out).await
        }
    })?;
    Ok(ExitKind::Success)
}

impl ConfigsArgs {
    /// One entity, or a user and a client.
    fn entities(&self) -> Result<Vec<Named>, ToolError> {
        let named = [
            (TOPICS, &self.topic),
            (BROKERS, &self.broker),
            (LOGGERS, &self.broker_logger),
            (GROUPS, &self.group),
            (METRICS, &self.client_metrics),
            (CLIENTS, &self.client),
            (USERS, &self.user),
            (IPS, &self.ip),
        ];
        let defaults = [
            (BROKERS, self.broker_defaults),
            (CLIENTS, self.client_defaults),
            (USERS, self.user_defaults),
            (IPS, self.ip_defaults),
        ];
        let mut names = self.names.0.iter().cloned();
        let mut all: Vec<Named> = self.entity_type.iter().map(|entity| (*entity, names.next())).collect();
        all.extend(named.into_iter().filter(|(_, name)| name.is_some()).map(|(it, name)| (it, name.clone())));
        all.extend(
            defaults.into_iter().filter(|(_, is_given)| *is_given).map(|(it, _)| (it, Some(String::new()))),
        );
        let wrong = match all[..] {
            _ if names.next().is_some() => "each --entity-name and --entity-default needs an --entity-type",
            [_] | [(USERS, _), (CLIENTS, _)] | [(CLIENTS, _), (USERS, _)] => return Ok(all),
            _ => "give one entity, or a user and a client",
        };
        Err(ToolError::Usage(wrong.to_owned()))
    }

    fn checked(&self, (entity, name): Named) -> Result<Named, ToolError> {
        let plural = entity.plural;
        let wrong = match (entity, name.as_deref()) {
            (BROKERS | USERS | CLIENTS | IPS, Some("")) => return Ok((entity, name)),
            (_, Some("")) => format!("{plural} have no default entity; give --entity-name"),
            (BROKERS | LOGGERS, Some(id)) if id.parse::<i32>().is_err() => {
                format!("The entity name for {plural} must be a valid integer broker id, but it is: {id}")
            }
            (LOGGERS | METRICS, None) => format!("{plural} cannot be listed; give --entity-name"),
            (TOPICS | GROUPS, None) if self.place.bootstrap_controller.is_some() => {
                format!("a controller does not list {plural}; give --entity-name, or use --bootstrap-server")
            }
            _ => return Ok((entity, name)),
        };
        Err(ToolError::Usage(wrong))
    }

    fn changes(&self) -> Result<Vec<AlterableConfig>, ToolError> {
        const SET: i8 = 0;
        const DELETE: i8 = 1;
        let mut set = match &self.add_config_file {
            Some(path) => Settings::load(Some(path), &[])?.into_pairs(),
            None => BTreeMap::new(),
        };
        for item in self.add_config.iter().flat_map(|list| split(list)) {
            let (key, value) = item.split_once('=').ok_or_else(|| {
                // It may be part of a password.
                ToolError::Usage(
                    "--add-config: expected KEY=VALUE, with brackets around a value that has commas"
                        .to_owned(),
                )
            })?;
            let value = value.trim();
            let value = value.strip_prefix('[').and_then(|value| value.strip_suffix(']')).unwrap_or(value);
            set.insert(key.trim().to_owned(), value.trim().to_owned());
        }
        let set = set.into_iter().map(|(name, value)| AlterableConfig {
            name: name.into(),
            config_operation: SET,
            value: Some(value.into()),
        });
        let deleted = self.delete_config.iter().flat_map(|list| list.split(','));
        let deleted = deleted.map(|name| AlterableConfig {
            name: name.trim().into(),
            config_operation: DELETE,
            value: None,
        });
        let changes: Vec<AlterableConfig> = deleted.chain(set).collect();
        if changes.is_empty() {
            return Err(ToolError::Usage(
                "--alter needs one of --add-config, --add-config-file, --delete-config".to_owned(),
            ));
        }
        Ok(changes)
    }
}

/// Splits a list at commas outside brackets.
fn split(list: &str) -> Vec<String> {
    let mut items = vec![String::new()];
    let mut depth = 0_u32;
    for letter in list.chars() {
        match letter {
            '[' => depth += 1,
            ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        match (letter, depth) {
            (',', 0) => items.push(String::new()),
            _ => items.last_mut().into_iter().for_each(|item| item.push(letter)),
        }
    }
    items.retain(|item| !item.trim().is_empty());
    items
}

async fn alter(
    entities: &[Named],
    configs: Vec<AlterableConfig>,
    admin: &Admin,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let ([(entity, Some(name))] | [(entity, Some(name)), (_, Some(_))]) = entities else {
        return Err(ToolError::Usage("--alter needs --entity-name, or --entity-default".to_owned()));
    };
    if configs.iter().any(scram::is_credential) {
        scram::alter(entities, &configs, admin).await?;
    } else if quotas::entity_type(*entity).is_some() {
        quotas::alter(entities, configs, admin).await?;
    } else {
        let resource =
            AlterConfigsResource { resource_type: entity.kind, resource_name: name.as_str().into(), configs };
        for result in admin.alter_resource(resource).await? {
            check(result.error_code, result.error_message.as_ref(), name)?;
        }
    }
    match name.is_empty() {
        true => writeln!(out, "Completed updating default config for {} in the cluster.", entity.plural)?,
        false => writeln!(out, "Completed updating config for {} {name}.", entity.singular())?,
    }
    Ok(())
}

/// The names of all topics, nodes or groups.
async fn listed(entity: Entity, admin: &Admin) -> Result<Vec<Str>, ToolError> {
    Ok(match entity {
        TOPICS => admin.topics(None).await?.topics.into_iter().filter_map(|topic| topic.name).collect(),
        GROUPS => admin.list_groups(&[], &[]).await?.into_iter().map(|group| group.group_id).collect(),
        _ => {
            let nodes = admin.describe_cluster().await?.brokers;
            nodes.iter().map(|node| Str::from(node.broker_id.to_string())).chain([Str::new()]).collect()
        }
    })
}

async fn describe(
    args: &ConfigsArgs,
    entity: Entity,
    name: Option<String>,
    admin: &Admin,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let (singular, plural) = (entity.singular(), entity.plural);
    let missing =
        |name: &str| format!("The {singular} '{name}' doesn't exist and doesn't have dynamic config.");
    let names = match name.as_deref().map(Str::from) {
        Some(name)
            if matches!(entity, BROKERS | LOGGERS) && !listed(entity, admin).await?.contains(&name) =>
        {
            return match args.all {
                true => Err(ToolError::Refused(format!("found no live node {name}; give the id of one"))),
                false => Ok(writeln!(out, "{}", missing(&name))?),
            };
        }
        Some(name) => vec![name],
        None => listed(entity, admin).await?,
    };
    let is_named = name.is_some();
    for name in names {
        for mut result in admin.describe_resources(&[(entity.kind, name.clone())], true).await? {
            let own = if name.is_empty() { ALL_BROKERS_SOURCE } else { entity.source };
            result.configs.retain(|entry| args.all || entity == LOGGERS || entry.config_source == own);
            // A broker describes groups and subscriptions that it has never heard of.
            let is_bare = is_named && result.error_code == 0 && result.configs.is_empty();
            let is_missing = match entity {
                TOPICS => result.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0,
                GROUPS if is_bare && args.place.bootstrap_controller.is_none() => {
                    !listed(entity, admin).await?.contains(&name)
                }
                GROUPS | METRICS => is_bare,
                _ => false,
            };
            if is_missing && !args.all {
                writeln!(out, "{}", missing(&name))?;
                continue;
            }
            check(result.error_code, result.error_message.as_ref(), &name)?;
            let how = if args.all { "All" } else { "Dynamic" };
            match name.is_empty() {
                true => writeln!(out, "Default configs for {plural} in the cluster are:")?,
                false => writeln!(out, "{how} configs for {singular} {name} are:")?,
            }
            result.configs.sort_by(|one, other| one.name.cmp(&other.name));
            for entry in &result.configs {
                let synonyms: Vec<String> = entry
                    .synonyms
                    .iter()
                    .map(|synonym| {
                        let value = synonym.value.as_deref().unwrap_or("null");
                        format!("{}:{}={value}", source(synonym.source), synonym.name)
                    })
                    .collect();
                let value = entry.value.as_deref().unwrap_or("null");
                let (sensitive, synonyms) = (entry.is_sensitive, synonyms.join(", "));
                writeln!(out, "  {}={value} sensitive={sensitive} synonyms={{{synonyms}}}", entry.name)?;
            }
        }
    }
    Ok(())
}

/// Kafka's name for a config source.
fn source(source: i8) -> &'static str {
    match source {
        1 => "DYNAMIC_TOPIC_CONFIG",
        2 => "DYNAMIC_BROKER_CONFIG",
        3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        4 => "STATIC_BROKER_CONFIG",
        5 => "DEFAULT_CONFIG",
        6 => "DYNAMIC_BROKER_LOGGER_CONFIG",
        7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
        8 => "DYNAMIC_GROUP_CONFIG",
        _ => "UNKNOWN",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_list_in_brackets_stays_whole() {
        assert_eq!(split("a=1,b=[2,3],c="), ["a=1", "b=[2,3]", "c="]);
    }
}
