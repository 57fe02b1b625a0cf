//! Tests of a running member, over TCP and a real disk.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use highwater_quorum::disk::RealDisk;
use highwater_quorum::{
    ChangeError, Config, Epoch, Member, NodeId, Offset, ProposeError, Replica, ReplicaKey, RoleName,
    StateMachine, Tcp, Uuid, VoterError,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[derive(Default)]
struct Count(u64);

impl StateMachine for Count {
    type Answer = u64;

    fn apply(&mut self, _offset: Offset, _epoch: Epoch, _record: &[u8]) -> u64 {
        self.0 += 1;
        self.0
    }

    fn snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&self.0.to_be_bytes())
    }

    fn restore(from: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = [0; 8];
        from.read_exact(&mut bytes)?;
        Ok(Self(u64::from_be_bytes(bytes)))
    }
}

async fn started(directory: &std::path::Path) -> (Member<Count>, SocketAddr) {
    let config = Config::new("member-test", 1, [1]);
    let disk = RealDisk::open(directory).expect("a directory of its own");
    Replica::<_, Count>::format(&config, &disk).expect("blank, or its own");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let tcp = Tcp::new(&config, listener, Tcp::fixed([(1, address.to_string())]));
    let member = Member::start(config, disk, Count::default(), tcp).expect("a sound disk");
    (member, address)
}

async fn commit(member: &Member<Count>) -> u64 {
    loop {
        match member.propose("record").await {
            Err(ProposeError::NotLeader { leader: None }) => tokio::task::yield_now().await,
            done => return done.expect("a majority of one").answer,
        }
    }
}

#[tokio::test]
async fn member_that_is_started_again_goes_on() {
    let directory = tempfile::tempdir().expect("a directory");
    let (member, _) = started(directory.path()).await;
    assert_eq!(commit(&member).await, 1);
    let status = member.status().await.expect("it runs");
    assert_eq!((status.role, status.serves), (RoleName::Leader, true));
    member.stop().await.expect("in good order");
    assert_eq!(member.propose("late").await, Err(ProposeError::Stopped));

    let (member, _) = started(directory.path()).await;
    assert_eq!(commit(&member).await, 2);
}

#[tokio::test]
async fn member_of_which_all_are_dropped_lets_go_of_its_disk() {
    let directory = tempfile::tempdir().expect("a directory");
    let (member, _) = started(directory.path()).await;
    commit(&member).await;
    drop(member);
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(10);
    while RealDisk::open(directory.path()).is_err() {
        assert!(tokio::time::Instant::now() < deadline, "the disk is still in use");
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn nonsense_ends_its_own_connection_only() {
    let directory = tempfile::tempdir().expect("a directory");
    let (member, address) = started(directory.path()).await;
    let nonsense: [&[u8]; 5] = [
        b"GET / HTTP/1.1\r\n\r\n",
        &(-1_i32).to_be_bytes(),
        &i32::MAX.to_be_bytes(),
        // Produce, which a quorum does not serve.
        &[0, 0, 0, 10, 0, 0, 0, 9, 0, 0, 0, 1, 0, 0],
        // Vote v2 with no body.
        &[0, 0, 0, 11, 0, 52, 0, 2, 0, 0, 0, 1, 0, 0, 0],
    ];
    for bytes in nonsense {
        let mut stream = TcpStream::connect(address).await.expect("it listens");
        stream.write_all(bytes).await.expect("there is room");
        let mut answer = Vec::new();
        // The server may close the connection with data still unread.
        let read = stream.read_to_end(&mut answer).await;
        assert!(read.is_err() || answer.is_empty(), "{bytes:?} got a response: {answer:?}");
    }
    assert_eq!(commit(&member).await, 1);
}

/// Polls until `attempt` returns a value.
async fn eventually<T>(attempt: impl AsyncFn() -> Option<T>) -> T {
    let poll = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), poll).await.expect("within a minute")
}

#[tokio::test]
async fn member_joins_by_a_snapshot_and_takes_over_from_the_first() {
    let homes = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let listen = async |address: &str| TcpListener::bind(address).await.ok();
    let listeners = [listen("127.0.0.1:0").await.unwrap(), listen("127.0.0.1:0").await.unwrap()];
    let addresses =
        Tcp::fixed((1..).zip(listeners.iter().map(|each| each.local_addr().unwrap().to_string())));
    let start = |id: i32, listener| {
        // Snapshot after every record, so that the voters can only come from a snapshot.
        let config = Config { snapshot_bytes: 1, ..Config::new("member-test", id, [1]) };
        let disk = RealDisk::open(homes[id as usize - 1].path()).unwrap();
        let format = if id == 1 {
            Replica::<_, Count>::format_standalone
        } else {
            Replica::<_, Count>::format_joining
        };
        let key = ReplicaKey { id: NodeId(id), directory: format(&config, &disk).unwrap() };
        let tcp = Tcp::new(&config, listener, addresses.clone());
        (Member::start(config, disk, Count::default(), tcp).unwrap(), key)
    };
    let [one, two] = listeners;
    let (first, first_key) = start(1, one);
    assert_eq!(commit(&first).await, 1);
    let absent = ReplicaKey { id: NodeId(2), directory: Uuid(7) };
    assert_eq!(first.add_voter(absent).await, Err(VoterError::Refused(ChangeError::NotCaughtUp)));

    let (second, second_key) = start(2, two);
    eventually(async || first.add_voter(second_key).await.ok()).await;
    assert_eq!(first.voters().await.unwrap(), [first_key, second_key]);
    assert_eq!(commit(&first).await, 2);
    first.remove_voter(first_key).await.unwrap();
    assert_eq!(eventually(async || second.propose("x").await.ok()).await.answer, 3);
    assert_eq!(first.status().await.unwrap().role, RoleName::Observer);

    first.stop().await.unwrap();
    second.stop().await.unwrap();
    let (second, _) = start(2, listen("127.0.0.1:0").await.unwrap());
    assert_eq!(second.voters().await.unwrap(), [second_key]);
    assert_eq!(commit(&second).await, 4);
}
