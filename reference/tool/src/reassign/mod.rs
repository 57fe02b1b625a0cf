//! `reassign`: modelled on Kafka's `ReassignPartitionsCommand`. `--drain` is our own.

mod directories;
mod files;
mod plan;
mod throttle;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args};
use highwater_client::admin::Admin;
use highwater_client::{ClientError, TopicPartition};
use highwater_wire::messages::alter_partition_reassignments::request::{
    ReassignablePartition, ReassignableTopic,
};
use highwater_wire::messages::list_partition_reassignments::response::OngoingPartitionReassignment;
use highwater_wire::{ErrorCode, Str};

use crate::online::{EitherPlace, block_on};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::{ExitKind, ToolError};
use directories::{Directories, Moves};
use plan::Racks;

/// How often `--drain` checks its progress.
const POLL: Duration = Duration::from_millis(500);

/// For how many checks a broker's metadata may lag behind the controller's.
const STALE_POLLS_MAX: u32 = 60;

/// The most partitions in one request.
const BATCH: usize = 1000;

/// Each partition's replicas.
type Assignment = BTreeMap<TopicPartition, Vec<i32>>;

type Moving = BTreeMap<TopicPartition, OngoingPartitionReassignment>;

/// The arguments of `reassign`.
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("action").required(true).args(["generate", "execute", "verify", "cancel", "list"])))]
#[command(group(ArgGroup::new("which").required(true).args(["reassignment_json_file", "topics_to_move_json_file", "drain", "list"])))]
#[command(like_kafka("reassign"))]
#[non_exhaustive]
pub struct ReassignArgs {
    #[command(flatten)]
    place: EitherPlace,
    /// Propose a reassignment, and change nothing
    #[arg(long, conflicts_with = "reassignment_json_file")]
    generate: bool,
    /// Start a reassignment
    #[arg(long)]
    execute: bool,
    /// Show whether a reassignment has completed, and if so remove the throttles
    #[arg(long)]
    verify: bool,
    /// Cancel a reassignment, and remove the throttles
    #[arg(long)]
    cancel: bool,
    /// List the reassignments in progress
    #[arg(long)]
    list: bool,
    /// The reassignment: {"partitions": [{"topic": "t", "partition": 0, "replicas": [1, 2], "log_dirs": ["any", "/data/b"]}]}
    #[arg(long, value_name = "FILE")]
    reassignment_json_file: Option<PathBuf>,
    /// The topics for --generate: {"topics": [{"topic": "t"}]}
    #[arg(long, value_name = "FILE", requires = "broker_list", conflicts_with_all = ["execute", "verify", "cancel"])]
    topics_to_move_json_file: Option<PathBuf>,
    /// Move all replicas off these brokers. With --execute, wait until they have none
    #[arg(long, value_name = "ID,…", value_delimiter = ',', conflicts_with_all = ["verify", "cancel"])]
    drain: Vec<i32>,
    /// The brokers that may get replicas [default with --drain: all other live ones]
    #[arg(long, value_name = "ID,…", value_delimiter = ',', conflicts_with_all = ["reassignment_json_file", "list"])]
    broker_list: Vec<i32>,
    /// Ignore the brokers' racks
    #[arg(long, conflicts_with_all = ["reassignment_json_file", "list"])]
    disable_rack_aware: bool,
    /// Execute even if other reassignments are in progress, or change their throttle
    #[arg(long, conflicts_with_all = NOT_EXECUTE)]
    additional: bool,
    /// Limit what each broker sends and receives for the move, in bytes per second
    #[arg(long, value_name = "RATE", allow_negative_numbers = true, conflicts_with_all = NOT_EXECUTE)]
    throttle: Option<i64>,
    /// Limit what each broker copies between its log directories, in bytes per second
    #[arg(long, value_name = "RATE", allow_negative_numbers = true, conflicts_with_all = NOT_EXECUTE)]
    replica_alter_log_dirs_throttle: Option<i64>,
    /// How long to wait for a new replica that is to go to a certain log directory
    #[arg(long, value_name = "MS", default_value_t = 10_000)]
    timeout: u64,
    /// Refuse to change a partition's number of replicas
    #[arg(long, conflicts_with_all = NOT_EXECUTE)]
    disallow_replication_factor_change: bool,
    /// Leave the throttles in place
    #[arg(long, conflicts_with_all = ["generate", "list"])]
    preserve_throttles: bool,
}

const NOT_EXECUTE: [&str; 4] = ["generate", "verify", "cancel", "list"];

/// Runs the tool.
///
/// # Errors
/// If a file is invalid, or the operation fails.
pub fn run(args: &ReassignArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let (out, err) = (&mut Printable(out), &mut Printable(err));
    if args.place.bootstrap_controller.is_some() && !args.list {
        return Err(ToolError::Usage("only --list works with --bootstrap-controller".to_owned()));
    }
    let (given, directories) =
        args.reassignment_json_file.as_deref().map(files::assignment).transpose()?.unzip();
    block_on(async {
        let admin = args.place.admin(err).await?;
        if args.list {
            return list(&moving(&admin).await?, out);
        }
        let state = State::read(&admin).await?;
        let moves = Moves::read(&admin, &state, directories.unwrap_or_default()).await?;
        let mut tool = Tool { args, admin, state, moves, out };
        let plan = match (given, &args.topics_to_move_json_file) {
            (Some(plan), _) => plan,
            (None, Some(path)) => tool.plan_topics(path)?,
            (None, None) => tool.plan_drain().await?,
        };
        match () {
            () if args.generate => tool.propose(&plan),
            () if args.verify => tool.verify(&plan).await,
            () if args.cancel => tool.cancel(&plan).await,
            () if args.drain.is_empty() => tool.execute(&plan).await,
            () => tool.drain(&plan).await,
        }
    })?;
    Ok(ExitKind::Success)
}

/// What the cluster says about its brokers and partitions.
struct State {
    /// The live ones.
    brokers: Racks,
    /// Each partition's replicas, without the removing ones.
    targets: Assignment,
    moving: Moving,
}

impl State {
    async fn read(admin: &Admin) -> Result<Self, ToolError> {
        let (moving, metadata) = (moving(admin).await?, admin.topics(None).await?);
        let mut targets = Assignment::new();
        for topic in metadata.topics {
            let of = |index| TopicPartition::new(topic.name.clone().unwrap_or_default(), index);
            targets
                .extend(topic.partitions.into_iter().map(|one| (of(one.partition_index), one.replica_nodes)));
        }
        targets.extend(
            moving.iter().map(|(of, one)| (of.clone(), without(&one.replicas, &one.removing_replicas))),
        );
        let brokers = metadata.brokers.into_iter().map(|broker| (broker.node_id, broker.rack)).collect();
        Ok(Self { brokers, targets, moving })
    }

    /// A partition's replicas, without the adding ones.
    fn original(&self, of: &TopicPartition) -> Vec<i32> {
        match self.moving.get(of) {
            Some(moving) => without(&moving.replicas, &moving.adding_replicas),
            None => self.targets.get(of).cloned().unwrap_or_default(),
        }
    }

    /// The file that undoes a plan.
    fn rollback(&self, plan: &Assignment, directories: &Directories) -> String {
        files::show(&plan.keys().map(|of| (of.clone(), self.original(of))).collect(), directories)
    }

    /// The partitions that are moving off these brokers, with their targets.
    fn leaving(&self, brokers: &[i32]) -> Assignment {
        let leaving =
            self.moving.iter().filter(|(_, one)| one.removing_replicas.iter().any(|id| brokers.contains(id)));
        leaving.map(|(of, _)| (of.clone(), self.targets[of].clone())).collect()
    }

    fn check_live(&self, brokers: &[i32]) -> Result<(), ToolError> {
        let Some(id) = brokers.iter().find(|id| !self.brokers.contains_key(id)) else { return Ok(()) };
        Err(ToolError::Refused(format!(
            "Unknown broker id {id}. The live brokers are {}.",
            joined(self.brokers.keys())
        )))
    }
}

struct Tool<'a> {
    args: &'a ReassignArgs,
    admin: Admin,
    state: State,
    moves: Moves,
    out: &'a mut dyn Write,
}

impl Tool<'_> {
    fn destinations(&self) -> Result<Racks, ToolError> {
        let ReassignArgs { broker_list, drain, disable_rack_aware, .. } = self.args;
        self.state.check_live(broker_list)?;
        let mut brokers = self.state.brokers.clone();
        brokers.retain(|id, _| !drain.contains(id) && (broker_list.is_empty() || broker_list.contains(id)));
        if *disable_rack_aware {
            brokers.values_mut().for_each(|rack| *rack = None);
        }
        if brokers.values().any(Option::is_some) && brokers.values().any(Option::is_none) {
            return Err(ToolError::Refused(
                "only some brokers have a rack; add --disable-rack-aware".to_owned(),
            ));
        }
        Ok(brokers)
    }

    fn plan_topics(&self, path: &Path) -> Result<Assignment, ToolError> {
        let (topics, mut current) = (files::topics(path)?, self.state.targets.clone());
        current.retain(|of, _| topics.contains(&of.topic));
        if let Some(name) =
            topics.iter().find(|&name| !current.contains_key(&TopicPartition::new(name.clone(), 0)))
        {
            return Err(ToolError::Refused(format!("Topic {name} not found.")));
        }
        plan::place(&current, &self.destinations()?, |_| true)
    }

    /// The plan includes the moves of a drain that was interrupted.
    async fn plan_drain(&self) -> Result<Assignment, ToolError> {
        let drained = &self.args.drain;
        let mut plan = self.state.leaving(drained);
        let moving = self.state.moving.values().map(|moving| &moving.replicas);
        let known = Vec::from_iter(self.state.targets.values().chain(moving).flatten().copied());
        let empty = without(drained, &known);
        if self.state.check_live(&empty).is_err() {
            self.state.check_live(&without(&empty, &self.admin.fenced_brokers().await?))?;
        }
        plan.extend(plan::place(&self.state.targets, &self.destinations()?, |id| drained.contains(&id))?);
        Ok(plan)
    }

    fn propose(&mut self, plan: &Assignment) -> Result<(), ToolError> {
        let (current, proposed) =
            (self.state.rollback(plan, &self.moves.current), files::show(plan, &self.moves.wanted));
        self.print(&["Current partition replica assignment", &current, ""])?;
        self.print(&["Proposed partition reassignment configuration", &proposed])
    }

    /// Refuses a plan before anything is changed.
    fn check(&self, plan: &Assignment, keeps_factor: bool) -> Result<(), ToolError> {
        let args = self.args;
        if !args.additional && self.state.moving.len() > self.state.leaving(&args.drain).len() {
            let message = "a reassignment is in progress. Add --additional to start another, or to change the throttle.";
            return Err(ToolError::Refused(message.to_owned()));
        }
        for (of, replicas) in plan {
            let current = self.state.targets.get(of);
            let current =
                current.ok_or_else(|| ToolError::Refused(format!("Unable to find partition: {of}")))?;
            self.state.check_live(&without(replicas, current))?;
            if self.state.moving.get(of).is_some_and(|moving| is_unreachable(moving, replicas)) {
                return Err(ToolError::Refused(format!(
                    "the reassignment of {of} cannot be changed to {}; --cancel it first",
                    joined(replicas)
                )));
            }
            // A controller checks this too, but only from version 1 of the request.
            if keeps_factor && current.len() != replicas.len() {
                return Err(ToolError::Refused(format!("the replication factor of {of} would change")));
            }
        }
        self.moves.check(&self.state)
    }

    async fn execute(&mut self, plan: &Assignment) -> Result<(), ToolError> {
        let (args, is_drain) = (self.args, !self.args.drain.is_empty());
        let keeps_factor = args.disallow_replication_factor_change || is_drain;
        self.check(plan, keeps_factor)?;
        let is_within_brokers =
            !self.moves.wanted.is_empty() && plan.iter().all(|(of, ids)| self.state.targets[of] == *ids);
        // No throttle must be left on a cluster that refuses all reassignments.
        let reassigns = match self.admin.alter_reassignments(Vec::new(), true).await {
            Err(ClientError::Unsupported { .. }) if is_within_brokers => false,
            Err(error @ ClientError::Unsupported { .. }) => {
                return Err(ToolError::Refused(format!(
                    "{error}. Highwater reassigns partitions only in KRaft mode."
                )));
            }
            answer => answer.map(|_| true)?,
        };
        self.print(&[
            "Current partition replica assignment",
            "",
            &self.state.rollback(plan, &self.moves.current),
            "",
        ])?;
        self.print(&["Save this to use as the --reassignment-json-file option during rollback"])?;
        let [between_brokers, between_directories] =
            [args.throttle, args.replica_alter_log_dirs_throttle].map(|rate| rate.filter(|rate| *rate >= 0));
        if !is_drain && between_brokers.or(between_directories).is_some() {
            self.print(&["Warning: the throttle stays until --verify finds the reassignment completed."])?;
        }
        if let Some(rate) = between_brokers {
            throttle::set(&self.admin, &self.state, plan, rate, self.out).await?;
        }
        if let Some(rate) = between_directories {
            throttle::set_for_directories(&self.admin, self.moves.brokers(), rate, self.out).await?;
        }
        if reassigns {
            self.moves.announce(&self.admin).await?;
            self.alter(plan, !keeps_factor).await?;
            let (s, names) = (plural(plan.len()), joined(plan.keys()));
            writeln!(self.out, "Successfully started partition reassignment{s} for {names}")?;
        }
        self.moves.execute(&self.admin, Duration::from_millis(args.timeout), self.out).await
    }

    async fn drain(&mut self, plan: &Assignment) -> Result<(), ToolError> {
        let drained = &self.args.drain;
        if !plan.is_empty() {
            self.execute(plan).await?;
        }
        let (mut shown, mut stale_polls) = (0, 0);
        loop {
            self.state = State::read(&self.admin).await?;
            let left = self.state.leaving(drained).len();
            let staying =
                self.state.targets.iter().find(|(_, ids)| ids.iter().any(|id| drained.contains(id)));
            match (left, staying) {
                (0, None) => break,
                (0, Some((of, _))) if stale_polls == STALE_POLLS_MAX => {
                    return Err(ToolError::Refused(format!(
                        "{of} was created or reassigned meanwhile; drain again"
                    )));
                }
                (0, Some(_)) => stale_polls += 1,
                _ if left == shown => {}
                _ => writeln!(self.out, "Waiting for {left} partition{}", plural(left))?,
            }
            shown = left;
            tokio::time::sleep(POLL).await;
        }
        if self.args.throttle.is_some() {
            self.clear_throttles(plan).await?;
        }
        Ok(writeln!(self.out, "No replicas are left on broker{} {}", plural(drained.len()), joined(drained))?)
    }

    async fn verify(&mut self, plan: &Assignment) -> Result<(), ToolError> {
        self.print(&["Status of partition reassignment:"])?;
        for (of, target) in plan {
            let found = self.state.original(of);
            if self.state.moving.contains_key(of) {
                writeln!(self.out, "Reassignment of partition {of} is still in progress.")?;
            } else if found == *target {
                writeln!(self.out, "Reassignment of partition {of} is completed.")?;
            } else {
                let (found, target) = (joined(found), joined(target));
                writeln!(
                    self.out,
                    "There is no active reassignment of partition {of}, but replica set is {found} rather than {target}."
                )?;
            }
        }
        self.moves.verify(self.out)?;
        if self.moves.wanted.is_empty() {
            writeln!(self.out)?;
        }
        self.clear_throttles(plan).await
    }

    async fn cancel(&mut self, plan: &Assignment) -> Result<(), ToolError> {
        let mut active = plan.clone();
        active.retain(|of, _| self.state.moving.remove(of).is_some());
        if active.is_empty() {
            self.print(&["None of the specified partition reassignments are active."])?;
        } else {
            self.alter(&active, true).await?;
            let (s, names) = (plural(active.len()), joined(active.keys()));
            writeln!(self.out, "Successfully cancelled partition reassignment{s} for: {names}")?;
        }
        self.moves.cancel(&self.admin, self.out).await?;
        self.clear_throttles(plan).await
    }

    /// All moves share a broker's rate, so it stays while there are any.
    async fn clear_throttles(&mut self, plan: &Assignment) -> Result<(), ToolError> {
        if self.args.preserve_throttles || !self.state.moving.is_empty() || self.moves.are_in_progress() {
            return Ok(());
        }
        throttle::clear(&self.admin, &self.state, plan, self.out).await
    }

    /// Starts these moves or, with `--cancel`, cancels them.
    async fn alter(&mut self, plan: &Assignment, may_change_factor: bool) -> Result<(), ToolError> {
        let mut failed = 0;
        for batch in plan.iter().collect::<Vec<_>>().chunks(BATCH) {
            let topics = batch.chunk_by(|(one, _), (next, _)| one.topic == next.topic).map(|run| {
                let partitions = run.iter().map(|&(of, replicas)| ReassignablePartition {
                    partition_index: of.partition,
                    replicas: (!self.args.cancel).then(|| replicas.clone()),
                });
                ReassignableTopic { name: run[0].0.topic.clone(), partitions: partitions.collect() }
            });
            for topic in self.admin.alter_reassignments(topics.collect(), may_change_factor).await? {
                for one in topic.partitions.into_iter().filter(|one| one.error_code != 0) {
                    let why = reason(one.error_code, one.error_message);
                    writeln!(self.out, "{}-{}: {why}", topic.name, one.partition_index)?;
                    failed += 1;
                }
            }
        }
        match failed {
            0 => Ok(()),
            _ => Err(ToolError::Refused(format!(
                "the controller refused {failed} of {} partitions",
                plan.len()
            ))),
        }
    }

    fn print(&mut self, lines: &[&str]) -> Result<(), ToolError> {
        Ok(lines.iter().try_for_each(|line| writeln!(self.out, "{line}"))?)
    }
}

/// The reassignments in progress.
pub(crate) async fn moving(admin: &Admin) -> Result<Moving, ClientError> {
    let partitions = admin.reassignments().await?.into_iter().flat_map(|topic| {
        topic
            .partitions
            .into_iter()
            .map(move |one| (TopicPartition::new(topic.name.clone(), one.partition_index), one))
    });
    Ok(partitions.collect())
}

fn list(moving: &Moving, out: &mut dyn Write) -> Result<(), ToolError> {
    if moving.is_empty() {
        return Ok(writeln!(out, "No partition reassignments found.")?);
    }
    writeln!(out, "Current partition reassignments:")?;
    for (of, one) in moving {
        let lists = [
            ("replicas", &one.replicas),
            ("adding", &one.adding_replicas),
            ("removing", &one.removing_replicas),
        ];
        write!(out, "{of}:")?;
        for (name, ids) in lists.into_iter().filter(|(_, ids)| !ids.is_empty()) {
            write!(out, " {name}: {}.", joined(ids))?;
        }
        writeln!(out)?;
    }
    Ok(())
}

/// Whether a controller would keep adding or removing replicas that contradict a new target (isr/reassign/1).
fn is_unreachable(moving: &OngoingPartitionReassignment, target: &[i32]) -> bool {
    let (adding, removing) = (without(target, &moving.replicas), without(&moving.replicas, target));
    adding.is_empty() && moving.adding_replicas.iter().any(|id| removing.contains(id))
        || removing.is_empty() && !moving.removing_replicas.is_empty()
}

fn without(all: &[i32], these: &[i32]) -> Vec<i32> {
    all.iter().copied().filter(|id| !these.contains(id)).collect()
}

fn joined(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

fn reason(code: i16, message: Option<Str>) -> String {
    message.map_or_else(|| ErrorCode(code).to_string(), |message| message.to_string())
}
