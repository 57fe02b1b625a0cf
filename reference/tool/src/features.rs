//! `features`: modelled on Kafka's `FeatureCommand` (KIP-584).

use std::collections::BTreeMap;
use std::io::Write;

use clap::{Args, Subcommand};
use highwater_core::controller::MetadataVersion;
use highwater_wire::messages::ApiVersionsResponse;
use highwater_wire::messages::update_features::request::FeatureUpdateKey;

use crate::online::{EitherPlace, block_on};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::releases::{self, Lookup};
use crate::storage::{release_level, release_name};
use crate::{ExitKind, ToolError};

/// The arguments of `features`.
#[derive(Debug, Clone, Args)]
#[command(like_kafka("features"), args_override_self = true, mut_group("where", |group| group.required(false)))]
pub struct FeaturesArgs {
    #[command(flatten)]
    place: EitherPlace,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Clone, Subcommand)]
enum Command {
    /// Show each feature's supported and current levels
    Describe {
        /// The node to ask [default: any]
        #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
        node_id: Option<i32>,
    },
    /// Raise feature levels
    Upgrade(Levels),
    /// Lower feature levels
    Downgrade {
        #[command(flatten)]
        levels: Levels,
        /// Allow a downgrade that loses metadata
        #[arg(long = "unsafe")]
        loses: bool,
    },
    /// Set features to level 0
    Disable {
        /// The feature; may be repeated
        #[arg(long, required = true, value_name = "FEATURE")]
        feature: Vec<String>,
        /// Allow a downgrade that loses metadata
        #[arg(long = "unsafe")]
        loses: bool,
        /// Check the change, and do not make it
        #[arg(long)]
        dry_run: bool,
    },
    #[command(flatten)]
    Lookup(Lookup),
}

#[derive(Debug, Clone, Args)]
struct Levels {
    /// The release whose levels to set for every feature, such as 4.0; version-mapping shows them
    #[arg(long, value_name = "VERSION")]
    release_version: Option<String>,
    /// The release whose metadata.version to set, and nothing else
    #[arg(long, value_name = "VERSION", conflicts_with = "release_version")]
    metadata: Option<String>,
    /// A level, as FEATURE=LEVEL; may be repeated
    #[arg(long, required_unless_present_any = ["release_version", "metadata"], value_name = "FEATURE=LEVEL", value_parser = releases::level)]
    feature: Vec<(String, i16)>,
    /// Check the change, and do not make it
    #[arg(long)]
    dry_run: bool,
}

/// The protocol's `upgrade_type`.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

/// Runs the tool.
///
/// # Errors
/// If the operation fails.
pub fn run(args: &FeaturesArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let downgrade = |loses: &bool| if *loses { UNSAFE_DOWNGRADE } else { SAFE_DOWNGRADE };
    let (verb, mut levels, upgrade_type, dry_run) = match &args.command {
        Command::Lookup(lookup) => return lookup.run(out),
        Command::Describe { node_id } => {
            let features = block_on(async {
                let admin = args.place.admin(err).await?;
                Ok(match node_id {
                    Some(node) => admin.describe_features_of(*node).await?,
                    None => admin.describe_features().await?,
                })
            })?;
            return describe(features, out);
        }
        Command::Upgrade(levels) => ("upgrade", levels.parse()?, UPGRADE, levels.dry_run),
        Command::Downgrade { levels, loses } => {
            ("downgrade", levels.parse()?, downgrade(loses), levels.dry_run)
        }
        Command::Disable { feature, loses, dry_run } => {
            ("disable", feature.iter().map(|name| (name.clone(), 0)).collect(), downgrade(loses), *dry_run)
        }
    };
    let release = match &args.command {
        Command::Upgrade(levels) | Command::Downgrade { levels, .. } => levels.release_version.as_deref(),
        _ => None,
    };
    let release = release.map(release_level).transpose()?;
    let updated = block_on(async {
        let admin = args.place.admin(err).await?;
        if let Some(release) = release {
            // An older cluster lacks some features, and would refuse the whole request.
            let supported = admin.describe_features().await?.supported_features;
            let wanted = releases::levels(release).filter(|(_, level)| *level > 0 || upgrade_type != UPGRADE);
            for (name, level) in
                wanted.filter(|(name, _)| supported.iter().any(|feature| feature.name == *name))
            {
                levels.entry(name.to_owned()).or_insert(level);
            }
        }
        let updates = levels.iter().map(|(name, level)| FeatureUpdateKey {
            feature: name.as_str().into(),
            max_version_level: *level,
            allow_downgrade: upgrade_type != UPGRADE,
            upgrade_type,
        });
        Ok(admin.update_features(updates.collect(), dry_run).await)
    })?;
    for (name, level) in &levels {
        let to = if verb == "disable" { String::new() } else { format!(" to {level}") };
        match (&updated, dry_run) {
            (Ok(()), true) => writeln!(out, "{name} can be {verb}d{to}.")?,
            (Ok(()), false) => writeln!(out, "{name} was {verb}d{to}.")?,
            (Err(error), true) => writeln!(out, "Can not {verb} {name}{to}. {}", error.plain())?,
            (Err(error), false) => writeln!(out, "Could not {verb} {name}{to}. {}", error.plain())?,
        }
    }
    let failed = || ToolError::Refused(format!("{0} out of {0} operation(s) failed.", levels.len()));
    updated.map(|()| ExitKind::Success).map_err(|_| failed())
}

impl Levels {
    fn parse(&self) -> Result<BTreeMap<String, i16>, ToolError> {
        let mut levels = BTreeMap::new();
        if let Some(release) = self.release_version.as_ref().or(self.metadata.as_ref()) {
            levels.insert(MetadataVersion::FEATURE.to_owned(), release_level(release)?.0);
        }
        for (name, level) in &self.feature {
            if levels.insert(name.clone(), *level).is_some() {
                return Err(ToolError::Usage(format!(
                    "--feature: found {name} twice, expected each feature once."
                )));
            }
        }
        Ok(levels)
    }
}

fn describe(mut features: ApiVersionsResponse, out: &mut dyn Write) -> Result<ExitKind, ToolError> {
    features.supported_features.sort_by(|one, other| one.name.cmp(&other.name));
    let epoch = features.finalized_features_epoch;
    let epoch = if epoch < 0 { "-".to_owned() } else { epoch.to_string() };
    for feature in &features.supported_features {
        let name: &str = &feature.name;
        let finalized = features.finalized_features.iter().find(|finalized| finalized.name == name);
        let levels =
            [feature.min_version, feature.max_version, finalized.map_or(0, |it| it.max_version_level)];
        let [min, max, level] = levels.map(|level| match name == MetadataVersion::FEATURE {
            true => release_name(MetadataVersion(level)),
            false => level.to_string(),
        });
        writeln!(
            out,
            "Feature: {name:40}  SupportedMinVersion: {min:15}  SupportedMaxVersion: {max:15}  FinalizedVersionLevel: {level:15}  Epoch: {epoch}"
        )?;
    }
    Ok(ExitKind::Success)
}
