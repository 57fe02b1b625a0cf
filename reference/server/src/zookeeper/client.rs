//! Executes an agent's ZooKeeper requests.

use std::pin::Pin;

use highwater_zookeeper_mode::{Mode, Node, Op, Stat, Watched, ZkRequest, ZkResponse, tree};
use tokio::sync::mpsc;
use zookeeper_client::{Client, CreateMode, Error, MultiWriteError};

use super::Job;
use super::access::acls;

/// A pending response.
pub(super) type PendingResponse = Pin<Box<dyn Future<Output = ZkResponse> + Send>>;

/// Starts a request. It has been sent by the time this returns.
pub(super) async fn ask(client: &Client, ask: ZkRequest, sets_acls: bool) -> PendingResponse {
    let client = client.clone();
    let mut pending: PendingResponse =
        Box::pin(async move { perform(&client, ask, sets_acls).await.unwrap_or(ZkResponse::Lost) });
    // The library sends a request when it is first polled.
    let first = std::future::poll_fn(|context| std::task::Poll::Ready(pending.as_mut().poll(context))).await;
    match first {
        std::task::Poll::Ready(answer) => Box::pin(std::future::ready(answer)),
        std::task::Poll::Pending => pending,
    }
}

async fn perform(client: &Client, ask: ZkRequest, sets_acls: bool) -> Result<ZkResponse, Error> {
    match ask {
        ZkRequest::Get(paths) => Ok(ZkResponse::Nodes(get(client, &paths).await?)),
        ZkRequest::Names(path) => Ok(ZkResponse::Names(names(client, &path).await?)),
        ZkRequest::Children(path) => {
            let names = names(client, &path).await?;
            let paths: Vec<String> = names.iter().map(|name| format!("{path}/{name}")).collect();
            let nodes = get(client, &paths).await?;
            let there = names.into_iter().zip(nodes).filter_map(|(name, node)| Some((name, node?)));
            Ok(ZkResponse::Children(there.collect()))
        }
        ZkRequest::Write(transactions) => write(client, &transactions, sets_acls).await,
    }
}

async fn names(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    match client.get_children(path).await {
        Ok((mut names, _)) => {
            names.sort_unstable();
            Ok(names)
        }
        Err(Error::NoNode) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Reads all the paths concurrently.
async fn get(client: &Client, paths: &[String]) -> Result<Vec<Option<Node>>, Error> {
    let pending: Vec<_> = paths.iter().map(|path| client.get_data(path)).collect();
    let mut nodes = Vec::with_capacity(paths.len());
    for pending in pending {
        nodes.push(match pending.await {
            Ok((data, stat)) => {
                let stat = Stat {
                    czxid: stat.czxid,
                    version: stat.version,
                    owner: stat.ephemeral_owner,
                    ctime_ms: stat.ctime,
                };
                Some(Node { data, stat })
            }
            Err(Error::NoNode) => None,
            Err(error) => return Err(error),
        });
    }
    Ok(nodes)
}

fn path(op: &Op) -> &str {
    match op {
        Op::Check { path, .. } | Op::Create { path, .. } | Op::Set { path, .. } | Op::Delete { path } => path,
    }
}

async fn write(client: &Client, transactions: &[Vec<Op>], sets_acls: bool) -> Result<ZkResponse, Error> {
    let mut pending = Vec::with_capacity(transactions.len());
    for ops in transactions {
        let mut writer = client.new_multi_writer();
        for op in ops {
            match op {
                Op::Check { path, version } => writer.add_check_version(path, *version)?,
                Op::Create { path, data, mode } => {
                    let mode = match mode {
                        Mode::Persistent => CreateMode::Persistent,
                        Mode::Ephemeral => CreateMode::Ephemeral,
                        Mode::Sequential => CreateMode::PersistentSequential,
                    };
                    writer.add_create(path, data, &mode.with_acls(acls(sets_acls, path)))?;
                }
                Op::Set { path, data, version } => writer.add_set_data(path, data, *version)?,
                Op::Delete { path } => writer.add_delete(path, None)?,
            }
        }
        pending.push(writer.commit());
    }
    // Report the first failure, since later ones may be caused by it. But wait for all to finish.
    let mut answer = ZkResponse::Written;
    for (ops, pending) in transactions.iter().zip(pending) {
        let refused = match pending.await {
            Ok(_) => continue,
            Err(MultiWriteError::OperationFailed { index, source }) => match source {
                Error::BadVersion | Error::NoNode | Error::NodeExists | Error::NotEmpty => {
                    ZkResponse::Refused {
                        path: ops.get(index).map(path).unwrap_or_default().to_owned(),
                        by_version: source == Error::BadVersion,
                    }
                }
                error => {
                    tracing::warn!("ZooKeeper refused a transaction: {error}");
                    ZkResponse::Lost
                }
            },
            Err(MultiWriteError::RequestFailed { source }) => {
                tracing::debug!("ZooKeeper did not respond to a transaction: {source}");
                ZkResponse::Lost
            }
        };
        if answer == ZkResponse::Written {
            answer = refused;
        }
    }
    Ok(answer)
}

/// Reports changes for as long as the session lasts.
pub(super) async fn watch(client: Client, watched: Watched, jobs: mpsc::UnboundedSender<Job>) {
    let path = match watched {
        Watched::Controller => tree::CONTROLLER,
        Watched::Brokers => tree::BROKER_IDS,
        Watched::Topics => tree::TOPICS,
        Watched::Deletions => tree::DELETE_TOPICS,
        Watched::Configs => tree::CONFIG_CHANGES,
        Watched::Directories => tree::DIRECTORY_EVENTS,
    };
    while !client.state().is_terminated() {
        let set = match watched {
            Watched::Controller => client.check_and_watch_stat(path).await.map(|(_, watcher)| watcher),
            _ => client.get_and_watch_children(path).await.map(|(_, _, watcher)| watcher),
        };
        let Ok(watcher) = set else {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            continue;
        };
        if jobs.send(Job::Input(highwater_zookeeper_mode::Input::Changed(watched))).is_err() {
            return;
        }
        watcher.changed().await;
    }
}
