//! Scripts about clients that send faster than a server commits, or than they read. A server may slow them down, but they
//! keep their connections and get every response, and its other clients are served meanwhile.

use highwater_jute::CreateMode::Ephemeral;
use highwater_jute::request::{CreateRequest, MultiRequest};
use highwater_jute::{Request, Response};

use super::client::{Client, Script, create, creation, delete, exists, reading, set};
use super::watches::{PERSISTENT, RECURSIVE, add};
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, wrong};
use crate::workload::zookeeper::{ALL_CONNECTIONS, CONNECTIONS};

/// A server may give up a client that has read nothing for longer than this.
const UNREAD_MAX_MS: u32 = 20_000;

/// How long a server gets to fill a socket's buffers.
const FILLING_MS: u64 = 100;

/// These responses exceed 64 MiB and a socket's buffers together. ZooKeeper's response cache keeps one copy of the data.
const ZNODE_BYTES: usize = 1_000_000;
const READS: usize = 80;

/// More of them than a socket's buffers hold.
const BEYOND_BUFFERS: usize = 12;

impl Script {
    /// From now on the server may not hear this client, so a failure counts only while its session must last.
    fn expect_throttling(&self, client: &Client) {
        self.attempt.set_deadline((client.session.timeout.unsigned_abs() / 2).min(UNREAD_MAX_MS).into());
    }

    /// The reads wait behind the create, so that all become due at once. Then the script's znode changes.
    async fn pile_up(
        &self,
        client: &mut Client,
        other: &mut Client,
        first: CreateRequest,
        read: &Request,
    ) -> Step {
        let path = first.path.clone();
        self.expect_throttling(client);
        client.post([vec![Request::Create(first)], vec![read.clone(); READS]].concat()).await?;
        eventually!(self, "whether a slow reader's znode exists", other.stat(&path).await?.is_some(), true);
        sleep_ms(FILLING_MS).await;
        other.ok("a znode that a slow reader watches", set(&self.root)).await?;
        client.next_ok("a slow reader's write", other).await.map(drop)
    }
}

/// A watch fires while its client has asked for far more than it has read. Later the client resumes its session in that state.
pub(super) async fn unread_responses(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Busy).await?;
    let mut other = s.begin().await?;
    let mut client = s.open(Some(other.node())).await?;
    let [large, small] = ["large", "small"].map(|name| s.path(name));
    let (data, read) = (Some(vec![1; ZNODE_BYTES]), Request::GetData(reading(&large)));
    client.ok("a watch", add(&s.root, PERSISTENT)).await?;

    let first = CreateRequest { data: data.clone(), ..creation(&large, Ephemeral) };
    s.pile_up(&mut client, &mut other, first, &read).await?;
    for number in 0..READS {
        let response = client.next_ok("a read behind a large write", &mut other).await?;
        let is_intact = matches!(response, Response::GetData(it) if it.data == data);
        same("whether a slow reader's data is intact", is_intact, true)?;
        // These arrive as the server gets room again, and must not overtake the requests that it has held back.
        if number >= BEYOND_BUFFERS {
            client.post(vec![exists(&large)]).await?;
        }
    }
    client.skip_responses().await?;
    client.fires("unread responses", exists(&large), &["changed .", "children ."]).await?;

    s.pile_up(&mut client, &mut other, creation(&small, Ephemeral), &read).await?;
    for _ in 0..BEYOND_BUFFERS {
        client.next_ok("a read behind a small write", &mut other).await?;
    }
    let mut next = s.connect(Some(client.node()), client.resumption()).await?;
    same("a slow reader's resumed session", &next.session, &client.session)?;
    let both = Request::MultiRead(MultiRequest { ops: vec![read; 2] });
    next.gets("a response beyond `jute.maxbuffer`", both, "Ok Ok").await?;
    next.ok("a session", Request::CloseSession(())).await.map(drop)
}

/// Events pile up for a client without requests in flight. It gets them all, and a response to the request that it then sends.
pub(super) async fn unread_events(s: &mut Script) -> Step {
    const NAME_BYTES: usize = 250_000;
    // Each event is a transaction of its size too, for which only small ensembles have time.
    let changes = if s.context.nodes().len() <= 2 && !s.context.is_alone { 40 } else { 2 };
    s.attempt.await_stage(Stage::Busy).await?;
    let mut writer = s.begin().await?;
    let mut watcher = s.open(Some(writer.node())).await?;
    let name = "a".repeat(NAME_BYTES);
    let path = s.path(&name);
    s.expect_throttling(&watcher);
    watcher.ok("a watch", add(&s.root, RECURSIVE)).await?;
    let writes = [
        vec![(create(&path), "created")],
        vec![(set(&path), "changed"); changes],
        vec![(delete(&path), "deleted")],
    ];
    let mut events = Vec::new();
    for (request, kind) in writes.into_iter().flatten() {
        writer.ok("a znode with a long name", request).await?;
        events.push(format!("{kind} ./{name}"));
    }
    watcher.post(vec![exists(&s.root)]).await?;
    sleep_ms(FILLING_MS).await;
    watcher.next_ok("a read behind unread events", &mut writer).await?;
    let events: Vec<&str> = events.iter().map(String::as_str).collect();
    watcher.fires("a pause in reading", exists(&s.root), &events).await
}

/// Many clients together exceed `globalOutstandingLimit`, with reads that wait behind writes. No later write may be refused.
pub(super) async fn crowded_pipelines(s: &mut Script) -> Step {
    // An ensemble of two has the time and the connections for a hundred times the default.
    let is_large = [CONNECTIONS, ALL_CONNECTIONS].iter().all(|key| s.context.settings.contains_key(*key))
        && !s.context.is_alone;
    let (sessions, reads) = if is_large { (105, 990) } else { (6, 200) };
    s.attempt.await_stage(Stage::Busy).await?;
    let (mut other, gate) = (s.begin().await?, s.path("gate"));
    s.expect_throttling(&other);
    let mut clients = Vec::new();
    for _ in 0..sessions {
        clients.push(s.open(Some(other.node())).await?);
    }
    let _rule =
        is_large.then(|| s.attempt.add_rule(&format!("delay 400ms all PROPOSAL path={gate}"))).transpose()?;
    clients[0].post(vec![create(&gate)]).await?;
    let pipeline = [vec![set(&s.root)], vec![exists(&s.root); reads], vec![set(&s.root)]].concat();
    for client in &mut clients {
        client.post(pipeline.clone()).await?;
    }
    other.ok("a client beside a crowd", set(&s.root)).await?;
    clients[0].next_ok("a write before a crowd", &mut other).await?;
    for client in &mut clients {
        let mut seen = 0;
        for _ in &pipeline {
            seen = match client.next_ok("a request in a crowd", &mut other).await? {
                Response::SetData(stat) if stat.version > seen => stat.version,
                Response::Exists(stat) if stat.version >= seen => stat.version,
                found => {
                    return Err(wrong(
                        "a stat in a crowd",
                        &found,
                        &format!("one that follows version {seen}"),
                    ));
                }
            };
        }
        client.post(vec![Request::CloseSession(())]).await?;
    }
    for client in &mut clients {
        client.skip_responses().await?;
    }
    let version = other.stat(&s.root).await?.map(|it| it.version);
    same("the version after a crowd's writes", version, Some(2 * sessions + 1))
}
