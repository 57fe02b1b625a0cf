//! `features`: modelled on Kafka's `FeatureCommand` (KIP-584).
//!
//! # Where it differs from Kafka
//! `--release-version` sets `metadata.version` and leaves the other features alone.
//!
//! # Not implemented
//! `version-mapping` and `feature-dependencies`.

use std::collections::BTreeMap;
use std::io::Write;

use clap::{Args, Subcommand};
use highwater_core::controller::MetadataVersion;
use highwater_wire::messages::ApiVersionsResponse;
use highwater_wire::messages::update_features::request::FeatureUpdateKey;

use crate::online::{EitherPlace, block_on};
use crate::storage::{release_level, release_name};
use crate::{ExitKind, ToolError};

/// The arguments of `features`.
#[derive(Debug, Clone, Args)]
#[command(infer_long_args = true)]
pub struct FeaturesArgs {
    #[command(flatten)]
    place: EitherPlace,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Clone, Subcommand)]
enum Command {
    /// Show each feature's supported and current levels
    Describe,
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
}

#[derive(Debug, Clone, Args)]
struct Levels {
    /// The release whose metadata.version to set, such as 4.0
    #[arg(long, alias = "metadata", value_name = "VERSION")]
    release_version: Option<String>,
    /// A level, as FEATURE=LEVEL; may be repeated
    #[arg(long, required_unless_present = "release_version", value_name = "FEATURE=LEVEL")]
    feature: Vec<String>,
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
    let downgrade = |loses: &bool| if *loses { UNSAFE_DOWNGRADE } else { SAFE_DOWNGRADE };
    let (verb, levels, upgrade_type, dry_run) = match &args.command {
        Command::Describe => {
            let features = block_on(async { Ok(args.place.admin(err).await?.describe_features().await?) })?;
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
    let updates = levels.iter().map(|(name, level)| FeatureUpdateKey {
        feature: name.as_str().into(),
        max_version_level: *level,
        allow_downgrade: upgrade_type != UPGRADE,
        upgrade_type,
    });
    let updated = block_on(async {
        Ok(args.place.admin(err).await?.update_features(updates.collect(), dry_run).await)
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
        if let Some(release) = &self.release_version {
            levels.insert(MetadataVersion::FEATURE.to_owned(), release_level(release)?.0);
        }
        for setting in &self.feature {
            let parsed = setting
                .split_once('=')
                .and_then(|(name, level)| Some((name.trim(), level.trim().parse().ok()?)));
            let Some((name, level @ 0..)) = parsed else {
                return Err(ToolError::Usage(format!(
                    "--feature: found {setting:?}, expected FEATURE=LEVEL, for example kraft.version=1."
                )));
            };
            if levels.insert(name.to_owned(), level).is_some() {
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
