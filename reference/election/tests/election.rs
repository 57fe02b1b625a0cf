//! Elections against a running service. `HIGHWATER_ZOOKEEPER` lists its servers as comma-separated
//! `HOST:PORT`. `.ci/zookeeper-cases` starts one.

use std::net::SocketAddr;
use std::time::Duration;

use highwater_election::zookeeper_client::{Client, Error as Cause, SessionInfo};
use highwater_election::{Election, Ended, Error, Offer};
use highwater_ports::Reservations;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The timeout for any operation on the service.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

fn servers() -> String {
    std::env::var("HIGHWATER_ZOOKEEPER")
        .expect("HIGHWATER_ZOOKEEPER names the servers, such as 127.0.0.1:2181")
}

/// Creates a separate election for each test.
fn election(of: &str) -> Election {
    let moment = std::time::UNIX_EPOCH.elapsed().expect("a clock").as_nanos();
    Election::new(servers(), format!("/election-tests/{of}-{moment}")).session(Duration::from_secs(4))
}

async fn in_time<T>(what: impl Future<Output = T>) -> T {
    timeout(WAIT_TIMEOUT, what).await.expect("it happens in time")
}

/// Whether the candidate is still waiting after much longer than a handover takes.
async fn waits(offer: &mut Offer) -> bool {
    timeout(Duration::from_millis(300), offer.lead()).await.is_err()
}

#[tokio::test]
#[ignore = "needs a ZooKeeper: .ci/zookeeper-cases"]
async fn candidates_lead_in_the_order_of_their_offers_with_growing_tokens() {
    let election = election("order");
    let mut first = election.clone().named("first").offer().await.expect("an offer");
    let mut second = election.clone().named("second").offer().await.expect("an offer");
    let mut third = election.clone().named("third").offer().await.expect("an offer");
    let token = in_time(first.lead()).await.expect("the first leads").token();
    assert!(waits(&mut second).await && waits(&mut third).await);
    assert_eq!(third.leader().await, Ok(Some(b"first".to_vec())));
    // A middle candidate resigns. The leader is unchanged, and the successor finds its new predecessor.
    second.resign().await.expect("it is withdrawn");
    assert!(waits(&mut third).await);
    assert!(in_time(first.lead()).await.expect("it still leads").holds());
    first.resign().await.expect("it is withdrawn");
    assert!(in_time(third.lead()).await.expect("the third leads").token() > token);
}

#[tokio::test]
#[ignore = "needs a ZooKeeper: .ci/zookeeper-cases"]
async fn session_has_one_offer_however_often_it_is_made() {
    let client = Client::connect(&servers()).await.expect("a session");
    let election = election("single");
    let first = election.offer_on(&client).await.expect("an offer");
    // Simulates a cancelled call or a lost response.
    let again = election.offer_on(&client).await.expect("an offer");
    assert_eq!((first.path(), first.token()), (again.path(), again.token()));
}

/// Takes over a session and closes it. Repeats until it has expired, because a client closes it in the background.
async fn end(session: SessionInfo) {
    loop {
        match Client::connector().with_session(session.clone()).connect(&servers()).await {
            Err(Cause::SessionExpired) => return,
            taken => drop(taken),
        }
    }
}

#[tokio::test]
#[ignore = "needs a ZooKeeper: .ci/zookeeper-cases"]
async fn leader_whose_session_ends_meanwhile_gives_way_to_the_next() {
    let election = election("session");
    let (_reserved, address, task, client) = through_relay().await;
    let mut first = election.offer_on(&client).await.expect("an offer");
    let mut second = election.offer().await.expect("an offer");
    let leadership = in_time(first.lead()).await.expect("it leads");
    // A server closes the connection of a session that it ends, so a leadership always ends in doubt first.
    task.abort();
    assert_eq!(in_time(leadership.ended()).await, Ended::Doubt);
    assert!(!leadership.holds());
    drop(leadership);
    assert!(waits(&mut second).await);
    in_time(end(client.session().clone())).await;
    let task = tokio::spawn(relay(TcpListener::bind(address).await.expect("the same port")));
    assert_eq!(in_time(first.lead()).await.err(), Some(Error::SessionOver));
    assert!(in_time(second.lead()).await.expect("the next leads").holds());
    task.abort();
}

/// Forwards connections until it is aborted, which closes them all.
async fn relay(listener: TcpListener) {
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((mut near, _)) = listener.accept().await {
        let server = servers().split(',').next().map(str::to_owned).expect("a server");
        connections.spawn(async move {
            let mut far = TcpStream::connect(server).await.expect("the service");
            // Broken connections are the point of this relay.
            let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
        });
    }
}

/// A client whose only server is a relay, with that relay's port, address and task.
async fn through_relay() -> (Reservations, SocketAddr, JoinHandle<()>, Client) {
    let mut reserved = Reservations::default();
    let listener =
        TcpListener::bind(("127.0.0.1", reserved.any().expect("a free port"))).await.expect("a port");
    let address = listener.local_addr().expect("its address");
    let task = tokio::spawn(relay(listener));
    let client = Client::connector().with_session_timeout(Duration::from_secs(10));
    let client = client.connect(&address.to_string()).await.expect("a session");
    (reserved, address, task, client)
}

#[tokio::test]
#[ignore = "needs a ZooKeeper: .ci/zookeeper-cases"]
async fn leader_that_loses_its_connection_is_in_doubt_and_leads_on_in_its_session() {
    let (_reserved, address, task, client) = through_relay().await;
    let mut offer = election("doubt").offer_on(&client).await.expect("an offer");
    let leadership = in_time(offer.lead()).await.expect("it leads");
    let token = leadership.token();
    assert!(leadership.holds());
    task.abort();
    assert_eq!(in_time(leadership.ended()).await, Ended::Doubt);
    assert!(!leadership.holds());
    drop(leadership);
    assert!(waits(&mut offer).await);
    let task = tokio::spawn(relay(TcpListener::bind(address).await.expect("the same port")));
    assert_eq!(in_time(offer.lead()).await.expect("it leads again").token(), token);
    task.abort();
}

#[tokio::test]
#[ignore = "needs a ZooKeeper: .ci/zookeeper-cases"]
async fn offer_that_somebody_deletes_ends_the_leadership() {
    let mut offer = election("deleted").offer().await.expect("an offer");
    let (client, path) = (offer.client().clone(), offer.path());
    let leadership = in_time(offer.lead()).await.expect("it leads");
    client.delete(&path, None).await.expect("it is deleted");
    assert_eq!(in_time(leadership.ended()).await, Ended::OfferGone);
    drop(leadership);
    assert_eq!(in_time(offer.lead()).await.err(), Some(Error::OfferGone(path)));
}
