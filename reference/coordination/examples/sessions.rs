//! Opens many sessions, each with an ephemeral node: `sessions HOST:PORT,… COUNT [TIMEOUT-MS]`.
//!
//! It reports when all are open, and keeps them alive until it reads a line on standard input. It then
//! touches each once more and abandons them all at once, so that they expire together.

use std::error::Error;
use std::io::{Write, stdout};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use zookeeper_client::{Acls, Client, CreateMode};

/// How many clients connect at a time.
const AT_ONCE: usize = 200;

type Failure = Box<dyn Error + Send + Sync>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [servers, count, timeout @ ..] = &arguments[..] else {
        return Err("sessions HOST:PORT,… COUNT".into());
    };
    let servers: Vec<String> = servers.split(',').map(str::to_owned).collect();
    let count: usize = count.parse()?;
    let timeout = Duration::from_millis(timeout.first().map_or(Ok(10_000), |text| text.parse())?);
    let parent = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let first = Client::connect(&servers[0]).await?;
    first.create("/sessions", b"", &parent).await?;
    let (began, places) = (Instant::now(), Arc::new(Semaphore::new(AT_ONCE)));
    let mut opening = JoinSet::new();
    for index in 0..count {
        let (server, places) = (servers[index % servers.len()].clone(), places.clone());
        opening.spawn(async move {
            let _place = places.acquire().await?;
            let client = Client::connector().with_session_timeout(timeout).connect(&server).await?;
            let ephemeral = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
            client.create(&format!("/sessions/{index}"), b"", &ephemeral).await?;
            Ok::<_, Failure>(client)
        });
    }
    let mut clients = Vec::with_capacity(count);
    while let Some(client) = opening.join_next().await {
        clients.push(client??);
    }
    writeln!(stdout(), "{} sessions in {:.1} s", clients.len(), began.elapsed().as_secs_f64())?;
    let (ending, ended) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let read = std::io::stdin().lines().next();
        ending.send(read)
    });
    ended.await?;
    let mut touching = JoinSet::new();
    for client in clients.clone() {
        touching.spawn(async move { client.check_stat("/").await });
    }
    while let Some(touched) = touching.join_next().await {
        touched??;
    }
    // Exit without running destructors, since a dropped client would close its session.
    std::process::exit(0)
}
