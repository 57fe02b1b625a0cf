//! Moves between the log directories of a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use highwater_client::TopicPartition;
use highwater_client::admin::Admin;
use highwater_wire::messages::alter_replica_log_dirs::request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use highwater_wire::{ErrorCode, Str};

use super::{BATCH, State, joined};
use crate::ToolError;

/// How often a broker is asked again for a replica that has yet to arrive.
const RETRY: Duration = Duration::from_millis(100);

/// A broker and a partition.
type Replica = (i32, TopicPartition);

/// The log directories of some replicas.
pub(super) type Directories = BTreeMap<Replica, Str>;

/// The directories that a file asks for, and what the live brokers say about those replicas.
#[derive(Default)]
pub(super) struct Moves {
    pub(super) wanted: Directories,
    pub(super) current: Directories,
    future: Directories,
    of_brokers: BTreeMap<i32, Vec<Str>>,
}

impl Moves {
    pub(super) async fn read(admin: &Admin, state: &State, wanted: Directories) -> Result<Self, ToolError> {
        let mut moves = Self { wanted, ..Self::default() };
        for broker in moves.brokers().into_iter().filter(|id| state.brokers.contains_key(id)) {
            for directory in admin.describe_log_dirs(broker).await? {
                for (topic, one) in
                    directory.topics.iter().flat_map(|it| it.partitions.iter().map(|one| (&it.name, one)))
                {
                    let replica = (broker, TopicPartition::new(topic.clone(), one.partition_index));
                    if moves.wanted.contains_key(&replica) {
                        let found = if one.is_future_key { &mut moves.future } else { &mut moves.current };
                        found.insert(replica, directory.log_dir.clone());
                    }
                }
                moves.of_brokers.entry(broker).or_default().push(directory.log_dir);
            }
        }
        // A broker takes only its own spelling, without a slash at the end.
        for ((broker, _), path) in &mut moves.wanted {
            let mut known = moves.of_brokers.get(broker).into_iter().flatten();
            if let Some(own) = known.find(|own| Path::new(&***own) == Path::new(&**path)) {
                *path = own.clone();
            }
        }
        Ok(moves)
    }

    pub(super) fn brokers(&self) -> BTreeSet<i32> {
        self.wanted.keys().map(|(broker, _)| *broker).collect()
    }

    pub(super) fn are_in_progress(&self) -> bool {
        !self.future.is_empty()
    }

    /// Checks that the brokers are up and have these directories.
    pub(super) fn check(&self, state: &State) -> Result<(), ToolError> {
        for ((broker, of), path) in &self.wanted {
            state.check_live(&[*broker])?;
            if let Some(known) = self.of_brokers.get(broker).filter(|known| !known.contains(path)) {
                let known = joined(known);
                return Err(ToolError::Refused(format!(
                    "{of}: broker {broker} has no log directory {path}, only {known}"
                )));
            }
        }
        Ok(())
    }

    /// Tells the brokers where to create their new replicas, so that those are not copied twice.
    pub(super) async fn announce(&self, admin: &Admin) -> Result<(), ToolError> {
        let mut new = self.wanted.clone();
        new.retain(|replica, _| !self.current.contains_key(replica));
        alter(admin, &mut new).await.map(drop)
    }

    /// Starts the moves. A new replica has `timeout` to arrive.
    pub(super) async fn execute(
        &self,
        admin: &Admin,
        timeout: Duration,
        out: &mut dyn Write,
    ) -> Result<(), ToolError> {
        let (mut left, began) = (self.wanted.clone(), Instant::now());
        loop {
            for ((broker, of), path) in alter(admin, &mut left).await? {
                writeln!(
                    out,
                    "Successfully started moving log directory to {path} for replica {of} with broker {broker}"
                )?;
            }
            if left.is_empty() {
                return Ok(());
            }
            if began.elapsed() >= timeout {
                return Err(ToolError::Refused(format!(
                    "Timed out before log directory moves could be started for: {}. Repeat this with --additional.",
                    joined(left.keys().map(name))
                )));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    pub(super) fn verify(&self, out: &mut dyn Write) -> Result<(), ToolError> {
        for (replica @ (broker, of), wanted) in &self.wanted {
            let line = match (self.current.get(replica), self.future.get(replica)) {
                (None, _) => format!("Partition {of} is not found in any live log dir on broker {broker}."),
                (_, Some(future)) if future == wanted => {
                    format!("Reassignment of replica {} is still in progress.", name(replica))
                }
                (_, Some(future)) => {
                    format!(
                        "Partition {of} on broker {broker} is being moved to log dir {future} instead of {wanted}."
                    )
                }
                (Some(current), None) if current == wanted => {
                    format!("Reassignment of replica {} completed successfully.", name(replica))
                }
                (Some(current), None) => {
                    format!(
                        "Partition {of} on broker {broker} is not being moved from log dir {current} to {wanted}."
                    )
                }
            };
            writeln!(out, "{line}")?;
        }
        Ok(())
    }

    /// A move is cancelled by asking for the replica's present directory.
    pub(super) async fn cancel(&mut self, admin: &Admin, out: &mut dyn Write) -> Result<(), ToolError> {
        let mut active = self.current.clone();
        active.retain(|replica, _| self.future.remove(replica).is_some());
        if active.is_empty() && !self.wanted.is_empty() {
            writeln!(out, "None of the specified partition moves are active.")?;
        }
        for (replica, path) in alter(admin, &mut active).await? {
            writeln!(
                out,
                "Successfully cancelled the move of replica {}, which stays in {path}",
                name(&replica)
            )?;
        }
        Ok(())
    }
}

fn name((broker, of): &Replica) -> String {
    format!("{of}-{broker}")
}

/// Returns the moves that have begun, and leaves in `wanted` those whose replica is not there.
async fn alter(admin: &Admin, wanted: &mut Directories) -> Result<Directories, ToolError> {
    let (all, mut begun) = (Vec::from_iter(wanted.clone()), Directories::new());
    let mut batches = BTreeMap::<_, Vec<&TopicPartition>>::new();
    all.iter().for_each(|((broker, of), path)| batches.entry((*broker, path)).or_default().push(of));
    for (&(broker, path), batch) in
        batches.iter().flat_map(|(to, all)| all.chunks(BATCH).map(move |it| (to, it)))
    {
        let topics = batch.chunk_by(|one, next| one.topic == next.topic).map(|run| AlterReplicaLogDirTopic {
            name: run[0].topic.clone(),
            partitions: run.iter().map(|of| of.partition).collect(),
        });
        let directory = AlterReplicaLogDir { path: path.clone(), topics: topics.collect() };
        for topic in admin.alter_replica_log_dirs(broker, vec![directory]).await? {
            for one in topic.partitions {
                let replica = (broker, TopicPartition::new(topic.topic_name.clone(), one.partition_index));
                match ErrorCode(one.error_code) {
                    ErrorCode::NONE => begun.extend(wanted.remove_entry(&replica)),
                    ErrorCode::REPLICA_NOT_AVAILABLE | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {}
                    error => {
                        return Err(ToolError::Refused(format!(
                            "broker {broker} cannot move {} to {path}: {error}",
                            replica.1
                        )));
                    }
                }
            }
        }
    }
    Ok(begun)
}
