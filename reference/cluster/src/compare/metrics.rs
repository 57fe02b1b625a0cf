//! Reads broker state from the metrics endpoint.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The timeout for a live node's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum size of a metrics page.
const PAGE_MAX: u64 = 4 << 20;

/// The minimum delay between polls of a node. The delay is also at least nine times the last response time.
const REST: Duration = Duration::from_millis(2);

/// The metrics that the experiments use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Seen {
    /// The number of partitions that it leads.
    pub(super) leads: u32,
    /// How many of those have a replica missing from the ISR.
    pub(super) under_replicated: u32,
    /// Whether it is the controller.
    pub(super) is_controller: bool,
}

/// Reads a node's metrics once.
pub(super) async fn look(address: SocketAddr) -> io::Result<Seen> {
    let page = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").await?;
        let mut page = String::new();
        stream.take(PAGE_MAX).read_to_string(&mut page).await?;
        Ok::<String, io::Error>(page)
    };
    let page = timeout(RESPONSE_TIMEOUT, page).await.map_err(|_| io::ErrorKind::TimedOut)??;
    let number = |name: &str| {
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let number = value.and_then(|value| value.parse::<u32>().ok());
        number.ok_or_else(|| io::Error::other(format!("the metrics do not include {name}")))
    };
    Ok(Seen {
        leads: number("kafka_server_replicamanager_leadercount")?,
        under_replicated: number("kafka_server_replicamanager_underreplicatedpartitions")?,
        is_controller: number("kafka_controller_kafkacontroller_activecontrollercount")? == 1,
    })
}

/// Polls nodes continuously.
pub(super) struct LeaderWatch {
    seen: mpsc::UnboundedReceiver<(i32, Seen, Instant, Duration)>,
    leads: BTreeMap<i32, u32>,
    _looks: JoinSet<()>,
}

/// The number of partitions known to have a leader at a given time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Led {
    pub(super) partitions: u32,
    pub(super) at: Instant,
    /// The time since the previous poll of the node that reported last.
    pub(super) unseen: Duration,
}

impl LeaderWatch {
    pub(super) fn open(nodes: impl IntoIterator<Item = (i32, SocketAddr)>) -> Self {
        let (tell, seen) = mpsc::unbounded_channel();
        let mut looks = JoinSet::new();
        for (id, address) in nodes {
            let tell = tell.clone();
            looks.spawn(async move {
                let mut last = Instant::now();
                loop {
                    let sent_at = Instant::now();
                    if let Ok(seen) = look(address).await {
                        let now = Instant::now();
                        if tell.send((id, seen, now, now - last)).is_err() {
                            return;
                        }
                        last = sent_at;
                    }
                    sleep(REST.max(sent_at.elapsed() * 9)).await;
                }
            });
        }
        Self { seen, leads: BTreeMap::new(), _looks: looks }
    }

    /// Waits for the next response and returns the updated total.
    pub(super) async fn next(&mut self) -> Led {
        let Some((id, seen, at, unseen)) = self.seen.recv().await else {
            // The polling tasks run for as long as `self` exists.
            return std::future::pending().await;
        };
        self.leads.insert(id, seen.leads);
        Led { partitions: self.leads.values().sum(), at, unseen }
    }
}
