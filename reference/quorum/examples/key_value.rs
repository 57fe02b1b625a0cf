//! A three-process key-value store that survives the loss of any one process.
//!
//! ```text
//! for id in 1 2 3; do key_value format $id /tmp/store; done     # once
//! for id in 1 2 3; do key_value run $id /tmp/store & done
//! cat /tmp/store/1.address                                      # where it serves members, and clients
//! ```
//! Each process listens on free ports and writes its addresses to the directory, where the others look them
//! up. Its data is in a subdirectory. Clients use a line protocol over TCP (`nc`):
//!
//! | request | response |
//! |---|---|
//! | `SET key value` | `OK offset`: the write is durable on a majority |
//! | `GET key` | `VALUE value` or `NONE`: the current value |
//! | `LIST` | `STATE applied key=value ...`: this process's local state, whatever its role |
//! | `STATUS` | `STATUS role epoch` |
//!
//! Only the leader serves `SET` and `GET`. Other members do nothing, and reply `LEADER id` if they know the
//! leader or `ELECTION` if not. `UNKNOWN` means that the leader lost leadership before it heard from a
//! majority.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use highwater_quorum::disk::RealDisk;
use highwater_quorum::{
    Addresses, Config, Epoch, Member, NodeId, Offset, ProposeError, Replica, StateMachine, Tcp,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// The maximum length of a client's line.
const LINE_MAX: u64 = 1 << 16;

/// The replicated state.
#[derive(Debug, Default)]
struct Store(BTreeMap<String, String>);

impl StateMachine for Store {
    type Answer = ();

    /// A record is `key value`, as the client sent it.
    fn apply(&mut self, _offset: Offset, _epoch: Epoch, record: &[u8]) {
        let record = String::from_utf8_lossy(record);
        if let Some((key, value)) = record.split_once(' ') {
            self.0.insert(key.to_owned(), value.to_owned());
        }
    }

    /// One line per key. Keys and values never contain a newline.
    fn snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        self.0.iter().try_for_each(|(key, value)| writeln!(out, "{key} {value}"))
    }

    fn restore(from: &mut dyn Read) -> io::Result<Self> {
        let mut store = Self::default();
        io::read_to_string(from)?.lines().for_each(|line| store.apply(0, 0, line.as_bytes()));
        Ok(store)
    }
}

fn config(id: i32) -> Config {
    let config = Config::new("key-value-example", id, [1, 2, 3]);
    Config { snapshot_bytes: 1 << 20, ..config.with_fetch_timeout(Duration::from_millis(800)) }
}

fn data(directory: &Path, id: i32) -> io::Result<RealDisk> {
    RealDisk::open(directory.join(id.to_string()))
}

/// Looks up a process's address for members: the first line of its address file. It may change at each start.
fn addresses(directory: PathBuf) -> Addresses {
    Arc::new(move |NodeId(id)| {
        let text = std::fs::read_to_string(directory.join(format!("{id}.address")))?;
        Ok(text.lines().next().unwrap_or_default().to_owned())
    })
}

/// Writes the address file atomically.
fn write_down(directory: &Path, id: i32, members: &TcpListener, clients: &TcpListener) -> io::Result<()> {
    let text = format!("{}\n{}\n", members.local_addr()?, clients.local_addr()?);
    let unfinished = directory.join(format!("{id}.address.new"));
    std::fs::write(&unfinished, text)?;
    std::fs::rename(unfinished, directory.join(format!("{id}.address")))
}

async fn run(id: i32, directory: PathBuf) -> Result<(), Box<dyn Error>> {
    let config = config(id);
    let members = TcpListener::bind("127.0.0.1:0").await?;
    let clients = TcpListener::bind("127.0.0.1:0").await?;
    let disk = data(&directory, id)?;
    write_down(&directory, id, &members, &clients)?;
    let tcp = Tcp::new(&config, members, addresses(directory));
    let member = Member::start(config, disk, Store::default(), tcp)?;
    let serving = member.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = clients.accept().await {
            let member = serving.clone();
            // One client disconnecting does not affect the others.
            tokio::spawn(async move { serve(stream, &member).await });
        }
    });
    Ok(member.ended().await?)
}

async fn serve(stream: TcpStream, member: &Member<Store>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (reader, mut writer) = stream.into_split();
    let mut reader = BufReader::new(reader);
    loop {
        let mut line = String::new();
        if (&mut reader).take(LINE_MAX).read_line(&mut line).await? == 0 || !line.ends_with('\n') {
            return Ok(());
        }
        let answer = answer(line.trim_end(), member).await;
        writer.write_all(format!("{answer}\n").as_bytes()).await?;
    }
}

async fn answer(line: &str, member: &Member<Store>) -> String {
    let reported = match line.split_once(' ') {
        Some(("SET", record)) if record.contains(' ') => {
            member.propose(record.to_owned()).await.map(|done| format!("OK {}", done.offset))
        }
        Some(("GET", key)) => {
            let key = key.to_owned();
            let found = member.read(move |store| store.0.get(&key).cloned()).await;
            found.map(|value| value.map_or_else(|| "NONE".to_owned(), |value| format!("VALUE {value}")))
        }
        None if line == "LIST" => member
            .look(|store, status| {
                let pairs = store.0.iter().map(|(key, value)| format!(" {key}={value}"));
                format!("STATE {}{}", status.applied, pairs.collect::<String>())
            })
            .await
            .map_err(|_| ProposeError::Stopped),
        None if line == "STATUS" => member
            .status()
            .await
            .map(|status| format!("STATUS {:?} {}", status.role, status.epoch))
            .map_err(|_| ProposeError::Stopped),
        _ => Ok("ERROR expected SET key value, GET key, LIST or STATUS".to_owned()),
    };
    reported.unwrap_or_else(|error| match error {
        ProposeError::NotLeader { leader: Some(NodeId(id)) } => format!("LEADER {id}"),
        ProposeError::NotLeader { leader: None } => "ELECTION".to_owned(),
        ProposeError::Unknown => "UNKNOWN".to_owned(),
        error => format!("ERROR {error}"),
    })
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [what, id, directory] = &arguments[..] else {
        return Err("expected: key_value format|run ID DIRECTORY, where ID is 1, 2 or 3".into());
    };
    let (id, directory) = (id.parse()?, PathBuf::from(directory));
    match what.as_str() {
        "format" => {
            Replica::<RealDisk, Store>::format(&config(id), &data(&directory, id)?)?;
            Ok(())
        }
        "run" => tokio::runtime::Runtime::new()?.block_on(run(id, directory)),
        other => Err(format!("found {other}, expected format or run").into()),
    }
}
