//! `quorum`: modelled on Kafka's `MetadataQuorumCommand`.
//!
//! `describe --status` and `describe --replication` query either brokers, which forward to the leader, or the
//! controllers directly. `add-controller` and `remove-controller` change the voters.

mod voters;

use std::io::Write;

use clap::{Args, Subcommand};
use highwater_client::admin::QuorumDescription;
use highwater_log::files::uuid;
use highwater_text::printable_json;
use highwater_wire::Uuid;
use highwater_wire::messages::describe_quorum::response::{Listener, ReplicaState};

use crate::online::{EitherPlace, block_on};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::{ExitKind, ToolError, now_ms, table};

/// The arguments of `quorum`.
#[derive(Debug, Clone, Args)]
#[command(like_kafka("quorum"), args_override_self = true)]
pub struct QuorumArgs {
    #[command(flatten)]
    place: EitherPlace,
    #[command(subcommand)]
    command: Command,
}

/// [`QuorumCommand`] is exhaustive, so the other commands are beside it.
#[derive(Debug, Clone, Subcommand)]
enum Command {
    #[command(flatten)]
    Describe(QuorumCommand),
    /// Make a running controller a voter; --command-config is its properties file
    AddController(voters::AddArgs),
    /// Remove a controller from the voters
    RemoveController(voters::RemoveArgs),
}

/// What `quorum` can do.
#[derive(Debug, Clone, Subcommand)]
pub enum QuorumCommand {
    /// Describe the metadata quorum
    Describe(DescribeArgs),
}

/// The arguments of `quorum describe`.
#[derive(Debug, Clone, Args)]
#[command(group(clap::ArgGroup::new("what").required(true).multiple(false).args(["status", "replication"])))]
pub struct DescribeArgs {
    /// Show the leader, epoch, high watermark and voters
    #[arg(long)]
    status: bool,
    /// Show the log end offset and last fetch time of each voter and observer
    #[arg(long)]
    replication: bool,
    /// Show times as milliseconds ago
    #[arg(long, requires = "replication")]
    human_readable: bool,
}

/// Runs the tool.
///
/// # Errors
/// If the operation fails.
pub fn run(args: &QuorumArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    let what = match &args.command {
        Command::Describe(QuorumCommand::Describe(what)) => what,
        Command::AddController(add) => return voters::add(&args.place, add, out),
        Command::RemoveController(remove) => return voters::remove(&args.place, remove, out, err),
    };
    let (cluster_id, answer) = block_on(ask(args, err))?;
    let leader = answer.quorum.leader_id;
    let replica =
        |replicas: &[ReplicaState]| replicas.iter().find(|replica| replica.replica_id == leader).cloned();
    // A leader that has removed itself is an observer until that is committed.
    let leader = replica(&answer.quorum.current_voters)
        .or_else(|| replica(&answer.quorum.observers))
        .ok_or_else(|| {
            ToolError::Refused(format!("the quorum reports leader {leader}, which is not among its voters"))
        })?;
    match what.replication {
        true => replication(&answer, &leader, what.human_readable, out)?,
        false => status(&cluster_id, &answer, &leader, out)?,
    }
    Ok(ExitKind::Success)
}

async fn ask(args: &QuorumArgs, err: &mut dyn Write) -> Result<(String, QuorumDescription), ToolError> {
    let admin = args.place.admin(err).await?;
    let answer = admin.describe_quorum().await?;
    Ok((admin.describe_cluster().await?.cluster_id.to_string(), answer))
}

fn status(
    cluster_id: &str,
    answer: &QuorumDescription,
    leader: &ReplicaState,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let quorum = &answer.quorum;
    let last = quorum.current_voters.iter().min_by_key(|voter| voter.log_end_offset).unwrap_or(leader);
    let times = (leader.last_caught_up_timestamp, last.last_caught_up_timestamp);
    let lag_time = match times {
        _ if last.replica_id == leader.replica_id => 0,
        (leader, follower) if leader >= 0 && follower >= 0 => leader - follower,
        _ => -1,
    };
    let shown = |replicas: &[ReplicaState]| {
        let replicas: Vec<String> = replicas.iter().map(|replica| described(answer, replica)).collect();
        format!("[{}]", replicas.join(", "))
    };
    writeln!(out, "ClusterId:              {cluster_id}")?;
    writeln!(out, "LeaderId:               {}", quorum.leader_id)?;
    writeln!(out, "LeaderEpoch:            {}", quorum.leader_epoch)?;
    writeln!(out, "HighWatermark:          {}", quorum.high_watermark)?;
    writeln!(out, "MaxFollowerLag:         {}", leader.log_end_offset - last.log_end_offset)?;
    writeln!(out, "MaxFollowerLagTimeMs:   {lag_time}")?;
    writeln!(out, "CurrentVoters:          {}", shown(&quorum.current_voters))?;
    writeln!(out, "CurrentObservers:       {}", shown(&quorum.observers))?;
    Ok(())
}

/// `{"id": 1, "directoryId": "…", "endpoints": ["CONTROLLER://127.0.0.1:9093"]}`
fn described(answer: &QuorumDescription, replica: &ReplicaState) -> String {
    let directory = match replica.replica_directory_id {
        Uuid::ZERO => "null".to_owned(),
        id => format!("\"{}\"", uuid::format(id)),
    };
    let node = answer.nodes.iter().find(|node| node.node_id == replica.replica_id);
    let endpoints = node.iter().flat_map(|node| &node.listeners).map(|Listener { name, host, port }| {
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_string() };
        printable_json(&serde_json::Value::from(format!("{name}://{host}:{port}")).to_string())
    });
    let endpoints = match endpoints.collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => none,
        list => format!(", \"endpoints\": [{list}]"),
    };
    format!("{{\"id\": {}, \"directoryId\": {directory}{endpoints}}}", replica.replica_id)
}

fn replication(
    answer: &QuorumDescription,
    leader: &ReplicaState,
    human_readable: bool,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let now = now_ms();
    let time = |time: i64| match (time, human_readable) {
        (..0, _) => "-1".to_owned(),
        (time, false) => time.to_string(),
        (time, true) => format!("{} ms ago", now.saturating_sub(time).max(0)),
    };
    let quorum = &answer.quorum;
    let followers = quorum.current_voters.iter().filter(|voter| voter.replica_id != leader.replica_id);
    let all = [(leader, "Leader")].into_iter().chain(followers.map(|voter| (voter, "Follower"))).chain(
        quorum.observers.iter().filter(|observer| *observer != leader).map(|observer| (observer, "Observer")),
    );
    let head = [
        "NodeId",
        "DirectoryId",
        "LogEndOffset",
        "Lag",
        "LastFetchTimestamp",
        "LastCaughtUpTimestamp",
        "Status",
    ];
    let mut rows: Vec<Vec<String>> = Vec::new();
    for (replica, role) in all {
        rows.push(vec![
            replica.replica_id.to_string(),
            uuid::format(replica.replica_directory_id),
            replica.log_end_offset.to_string(),
            (leader.log_end_offset - replica.log_end_offset).to_string(),
            time(replica.last_fetch_timestamp),
            time(replica.last_caught_up_timestamp),
            role.to_owned(),
        ]);
    }
    Ok(table::print(&head.map(|heading| (heading, 0)), &rows, "\t", "\t", out)?)
}
