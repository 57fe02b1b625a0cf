//! `groups --reset-offsets`.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};

use clap::Args;
use highwater_client::TopicPartition;
use highwater_client::admin::{Admin, CommittedOffset, OffsetSpec};
use highwater_text::printable;
use highwater_wire::Str;

use super::time::{duration, instant};
use super::{GroupsArgs, describe, offsets_file};
use crate::print::paragraph;
use crate::{ExitKind, ToolError, now_ms, table};

/// The target of an offset reset.
#[derive(Debug, Clone, Args)]
#[group(id = "scenario", multiple = false)]
pub(super) struct ResetArgs {
    /// Reset to the earliest offset
    #[arg(long, requires = "reset_offsets")]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long, requires = "reset_offsets")]
    to_latest: bool,
    /// Reset to the current offset
    #[arg(long, requires = "reset_offsets")]
    to_current: bool,
    /// Reset to this offset
    #[arg(long, value_name = "OFFSET", requires = "reset_offsets", allow_negative_numbers = true)]
    to_offset: Option<i64>,
    /// Shift by this many records; backwards if negative
    #[arg(long, value_name = "N", requires = "reset_offsets", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time, such as 2026-01-31T12:00:00.000; UTC unless an offset such as +05:00 follows
    #[arg(long, value_name = "TIME", requires = "reset_offsets")]
    to_datetime: Option<String>,
    /// Reset to this long ago, such as PT1H30M or P7D
    #[arg(long, value_name = "DURATION", requires = "reset_offsets")]
    by_duration: Option<String>,
}

pub(super) type Plan = BTreeMap<TopicPartition, i64>;

pub(super) async fn run(
    args: &GroupsArgs,
    admin: &Admin,
    groups: &[Str],
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    if !args.execute && !args.dry_run {
        writeln!(err, "warning: nothing is changed without --execute; --dry-run silences this warning")?;
    }
    let mut exit = ExitKind::Success;
    let mut plans = Vec::new();
    let file = args.from_file.as_deref().map(|path| offsets_file::read(path, groups)).transpose()?;
    for group in groups {
        let state = describe::look_up(admin, group).await?.map(|described| described.state);
        if let Some(state) = state.filter(|state| state != "Empty") {
            paragraph(
                out,
                format_args!(
                    "Error: Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
                ),
            )?;
            exit = ExitKind::Problems;
            continue;
        }
        let plan = match &file {
            Some(plans) => within_logs(admin, plans.get(group).cloned().unwrap_or_default()).await?,
            None => plan(args, admin, group).await?,
        };
        if args.execute {
            commit(admin, group, &plan).await?;
        }
        plans.push((group, plan));
    }
    let rows =
        plans.iter().flat_map(|(group, plan)| plan.iter().map(move |(of, offset)| (*group, of, offset)));
    if args.export {
        for (group, of, offset) in rows {
            let group = if args.group.len() == 1 {
                String::new()
            } else {
                format!("{},", offsets_file::quote(group))
            };
            let line = format!("{group}{},{},{offset}", offsets_file::quote(&of.topic), of.partition);
            // A file must hold the names as they are.
            let line = if std::io::stdout().is_terminal() { printable(&line) } else { line.as_str().into() };
            out.write_all(format!("{line}\n").as_bytes())?;
        }
        return Ok(exit);
    }
    let rows = rows.map(|(group, of, offset)| {
        vec![group.to_string(), of.topic.to_string(), of.partition.to_string(), offset.to_string()]
    });
    writeln!(out)?;
    let columns = [("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10), ("NEW-OFFSET", 0)];
    table::print(&columns, &Vec::from_iter(rows), " ", "", out)?;
    Ok(exit)
}

async fn commit(admin: &Admin, group: &Str, plan: &Plan) -> Result<(), ToolError> {
    let offset = |(of, offset): (&TopicPartition, &i64)| {
        (of.clone(), CommittedOffset { offset: *offset, leader_epoch: -1, metadata: None })
    };
    let offsets = plan.iter().map(offset).collect();
    for (of, code) in admin.alter_group_offsets(group, &offsets).await? {
        if code.is_error() {
            return Err(ToolError::Refused(format!("group {group}, partition {of}: {code}")));
        }
    }
    Ok(())
}

async fn plan(args: &GroupsArgs, admin: &Admin, group: &Str) -> Result<Plan, ToolError> {
    let committed = admin.group_offsets(group, None).await?;
    let partitions: Vec<TopicPartition> = match (args.all_topics, args.topic.is_empty()) {
        (true, _) => committed.keys().cloned().collect(),
        (false, false) => args.partitions(admin).await?,
        (false, true) => {
            return Err(ToolError::Usage("--reset-offsets needs --topic NAME or --all-topics".to_owned()));
        }
    };
    check_partitions(admin, &partitions).await?;
    let reset = &args.reset;
    let at = |spec: OffsetSpec| list(admin, &partitions, spec);
    let plan: Plan = if reset.to_earliest {
        at(OffsetSpec::Earliest).await?
    } else if reset.to_latest {
        at(OffsetSpec::Latest).await?
    } else if let Some(text) = &reset.to_datetime {
        by_time(admin, &partitions, instant(text)?).await?
    } else if let Some(text) = &reset.by_duration {
        let ago = i64::try_from(duration(text)?.as_millis()).unwrap_or(i64::MAX);
        by_time(admin, &partitions, now_ms().saturating_sub(ago).max(0)).await?
    } else if reset.to_current || reset.shift_by.is_some() || reset.to_offset.is_some() {
        let (starts, ends) = (at(OffsetSpec::Earliest).await?, at(OffsetSpec::Latest).await?);
        let mut plan = Plan::new();
        for (of, end) in ends {
            let start = starts.get(&of).copied().unwrap_or(0);
            let current = committed.get(&of).map(|committed| committed.offset);
            let wanted = match (reset.to_offset, reset.shift_by, current) {
                (Some(offset), _, _) => offset,
                (_, Some(by), Some(current)) => current.saturating_add(by),
                (_, Some(_), None) => {
                    return Err(ToolError::Refused(format!(
                        "group {group} has no committed offset for {of} to shift from; use another reset option"
                    )));
                }
                (_, None, current) => {
                    plan.insert(of, current.unwrap_or(end));
                    continue;
                }
            };
            plan.insert(of, wanted.max(start).min(end));
        }
        plan
    } else {
        return Err(ToolError::Usage(
            "--reset-offsets needs one of --to-earliest, --to-latest, --to-current, --to-offset, --shift-by, \
             --to-datetime, --by-duration, --from-file"
                .to_owned(),
        ));
    };
    Ok(plan)
}

async fn list(admin: &Admin, partitions: &[TopicPartition], spec: OffsetSpec) -> Result<Plan, ToolError> {
    let specs = partitions.iter().map(|of| (of.clone(), spec)).collect();
    admin.list_offsets(&specs).await?.into_iter().map(|(of, listed)| Ok((of, listed?.offset))).collect()
}

/// Looks up offsets by time. Uses the log end if no record is that recent.
async fn by_time(admin: &Admin, partitions: &[TopicPartition], timestamp: i64) -> Result<Plan, ToolError> {
    let found = list(admin, partitions, OffsetSpec::Timestamp(timestamp)).await?;
    let ends = list(admin, partitions, OffsetSpec::Latest).await?;
    let end = |of: &TopicPartition| ends.get(of).copied().unwrap_or(0);
    Ok(found
        .into_iter()
        .map(|(of, offset)| (of.clone(), if offset < 0 { end(&of) } else { offset }))
        .collect())
}

/// Clamps each offset to its log's range, as Kafka's tool does.
async fn within_logs(admin: &Admin, mut plan: Plan) -> Result<Plan, ToolError> {
    let partitions: Vec<TopicPartition> = plan.keys().cloned().collect();
    check_partitions(admin, &partitions).await?;
    let starts = list(admin, &partitions, OffsetSpec::Earliest).await?;
    for (of, end) in list(admin, &partitions, OffsetSpec::Latest).await? {
        let start = starts.get(&of).copied().unwrap_or(0);
        plan.entry(of).and_modify(|offset| *offset = start.max(*offset).min(end));
    }
    Ok(plan)
}

/// Rejects partitions that do not exist. Asking for their offsets would retry until the timeout.
async fn check_partitions(admin: &Admin, partitions: &[TopicPartition]) -> Result<(), ToolError> {
    for of in partitions {
        if !admin.cluster().topic(&of.topic).await?.partitions.contains_key(&of.partition) {
            return Err(ToolError::Refused(format!("topic {} has no partition {}", of.topic, of.partition)));
        }
    }
    Ok(())
}
