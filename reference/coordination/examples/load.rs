//! A load generator for any ZooKeeper, to compare servers under the same client. It creates, updates and
//! reads nodes, and reports the rates.
//!
//! Usage: `load HOST:PORT,… [NODES [CLIENTS [OUTSTANDING [BYTES]]]]`. Each client has its own session on one
//! of the servers, and OUTSTANDING requests in flight.

use std::error::Error;
use std::io::{Write, stdout};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use zookeeper_client::{Acls, Client, CreateMode};

/// The operation applied to each node.
#[derive(Debug, Clone, Copy)]
enum Act {
    Create,
    Set,
    Get,
}

type Failure = Box<dyn Error + Send + Sync>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let servers = arguments.first().ok_or("where? load HOST:PORT,…")?;
    let number =
        |index: usize, default| arguments.get(index).map_or(Ok(default), |text| text.parse::<usize>());
    let (nodes, count, outstanding, bytes) =
        (number(1, 20_000)?, number(2, 9)?, number(3, 32)?, number(4, 100)?);
    let servers: Vec<&str> = servers.split(',').collect();
    let mut clients = Vec::new();
    for index in 0..count {
        let connector = Client::connector().with_session_timeout(Duration::from_secs(10));
        clients.push(connector.connect(servers[index % servers.len()]).await?);
    }
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let parent: Arc<str> = format!("/load-{}", std::process::id()).into();
    clients[0].create(&parent, b"", &options).await?;
    for client in &clients {
        client.sync("/").await?;
    }
    let data: Arc<[u8]> = vec![b'x'; bytes].into();
    for act in [Act::Create, Act::Set, Act::Get] {
        let (began, next) = (Instant::now(), Arc::new(AtomicUsize::new(0)));
        let mut workers = JoinSet::new();
        for worker in 0..count * outstanding {
            let client = clients[worker % count].clone();
            workers.spawn(work(act, client, next.clone(), nodes, parent.clone(), data.clone()));
        }
        let mut latencies = Vec::with_capacity(nodes);
        while let Some(took) = workers.join_next().await {
            latencies.extend(took??);
        }
        let rate = nodes as f64 / began.elapsed().as_secs_f64();
        latencies.sort_unstable();
        let at = |share: usize| latencies[(latencies.len() - 1) * share / 100].as_secs_f64() * 1000.0;
        let (middle, high) = (at(50), at(99));
        writeln!(stdout(), "{act:?} {rate:.0} a second, {middle:.2} ms, one in a hundred {high:.2} ms")?;
        for client in &clients {
            client.sync("/").await?;
        }
    }
    Ok(())
}

/// Runs one worker's share of the operations, and returns their latencies.
async fn work(
    act: Act,
    client: Client,
    next: Arc<AtomicUsize>,
    nodes: usize,
    parent: Arc<str>,
    data: Arc<[u8]>,
) -> Result<Vec<Duration>, Failure> {
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let mut latencies = Vec::new();
    loop {
        let node = next.fetch_add(1, Relaxed);
        if node >= nodes {
            return Ok(latencies);
        }
        let (path, began) = (format!("{parent}/{node}"), Instant::now());
        match act {
            Act::Create => drop(client.create(&path, &data, &options).await?),
            Act::Set => drop(client.set_data(&path, &data, None).await?),
            Act::Get => drop(client.get_data(&path).await?),
        }
        latencies.push(began.elapsed());
    }
}
