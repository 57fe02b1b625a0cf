//! A script about what the clients' reconnects hide: a server that loses its leader or its clients without a fault.

use std::time::Duration;

use tokio::time::Instant;

use super::client::{Script, exists, set};
use crate::workload::scripts::{End, Stage, Step, same, sleep_ms};
use crate::workload::zookeeper::numbers::number;

/// A longer `syncLimit` would hold the scripts up.
const LIMIT_MAX_MS: u64 = 15_000;

/// Each server keeps a connection for longer than `syncLimit`, with writes at all of them, and without any.
pub(super) async fn steady_servers(s: &mut Script) -> Step {
    let nodes = s.context.nodes();
    if nodes.len() == 1 {
        return Err(End::NotDrawn("several servers"));
    }
    s.begin().await?;
    let answer = s.word(nodes[0], "conf").await?;
    let (Some(tick), Some(ticks)) = (number(&answer, "tickTime=")?, number(&answer, "syncLimit=")?) else {
        return Err(End::Unsupported("`conf` does not tell `syncLimit`".to_owned()));
    };
    let tick = tick.unsigned_abs();
    let limit = tick.saturating_mul(ticks.unsigned_abs());
    if limit > LIMIT_MAX_MS {
        return Err(End::Unsupported(format!("`syncLimit` is longer than {LIMIT_MAX_MS} ms")));
    }
    // The other scripts wait meanwhile, so only ensembles with observers or with time to spare are left idle.
    let idles = s.context.voters < nodes.len() || nodes.len() == 2;
    for (stage, request) in
        idles.then_some((Stage::Quiet, exists("/"))).into_iter().chain([(Stage::Restarted, set(&s.root))])
    {
        s.attempt.await_stage(stage).await?;
        let mut clients = Vec::new();
        for &node in &nodes {
            clients.push(s.open(Some(node)).await?);
        }
        let end = Instant::now() + Duration::from_millis(limit + 2 * tick.min(limit));
        while Instant::now() < end {
            // A server that stalls may well be dropped.
            s.attempt.set_deadline(100 + limit / 3);
            sleep_ms(100).await;
            for client in &mut clients {
                let bytes = client.encode(&request);
                // The response shows whether the connection has ended.
                drop(client.send(&bytes).await);
            }
            for client in &mut clients {
                let step = format!("whether n{} has closed a connection without a fault", client.node());
                same(&step, client.gets_no_response().await?, false)?;
            }
        }
        s.attempt.end_deadline();
    }
    Ok(())
}
