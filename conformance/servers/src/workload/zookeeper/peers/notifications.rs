//! Election connections, and what the server says on them unasked. Its repeated votes hide a single loss, so each step has several.

use highwater_conformance_history::zookeeper::Op;
use tokio::time::{Instant, sleep};

use super::wire::{LOOKING, OBSERVING, PATIENCE, Vote, greeting};
use super::{
    ASKS, Broken, Connection, LATER_ANSWER, LEADER, Nemesis, Peers, Played, SERVER, Stop, address, failed,
    frame, what,
};
use crate::workload::Requirement;
use crate::workload::transcript::raw;

const ANNOUNCES: Requirement =
    ("zab/vote/4", "that a server notifies the voters when it adopts a later round");
const RECONNECTS: Requirement =
    ("zab/vote/14", "that a new election connection replaces the old one, and gets the latest notification");
const DROPS_INVALID: Requirement = ("zab/vote/13", "that an invalid notification has no effect");

/// The version of a greeting that may list several addresses.
const MULTI_ADDRESS: i64 = -65535;

/// One byte less than the oldest format of a notification.
const TOO_SHORT: usize = 27;

impl Peers {
    pub(super) async fn exchange_notifications(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        nemesis.require(ANNOUNCES, &what("announce its rounds"), async || self.raise_rounds().await).await?;
        nemesis.require(RECONNECTS, &what("take new connections"), async || self.reconnect().await).await?;
        nemesis.require(DROPS_INVALID, &what("keep its vote"), async || self.send_invalid().await).await
    }

    /// Waits until the asker gets this vote.
    async fn hear(&mut self, step: &str, vote: Vote) -> Played {
        let mut connection = self.connections.remove(&self.asker).expect("the asker has connected");
        let end = Instant::now() + PATIENCE;
        while Instant::now() < end {
            let frame = match self.receive(&mut connection, end).await {
                Err(Broken::TimedOut) => break,
                received => received.map_err(failed)?,
            };
            if Vote::read(&frame).is_some_and(|(found, _)| found == vote) {
                self.connections.insert(self.asker, connection);
                return Ok(());
            }
        }
        Err(format!("n{} was not sent {vote:?} after {step}", self.asker))
    }

    async fn raise_rounds(&mut self) -> Played {
        let own = self.new_round().await?;
        for round in (own.round + 1..).take(ASKS) {
            let lesser = Vote { state: LOOKING, leader: self.id(LEADER), zxid: 0, round, epoch: 0 };
            self.notify(&[LEADER], lesser).await?;
            self.hear("another voter's later round", Vote { round, ..own }).await?;
        }
        Ok(())
    }

    /// The old connections stay open, as after a loss of power.
    async fn reconnect(&mut self) -> Played {
        let (own, id) = (self.new_round().await?, self.id(self.asker));
        let usual = greeting(id, &address(&self.ports[&self.asker][0]));
        let greetings = [
            ("a greeting with an id alone", id.to_be_bytes().into()),
            ("a multi-address greeting", [&MULTI_ADDRESS.to_be_bytes(), &usual[size_of::<i64>()..]].concat()),
            ("a second connection", usual),
        ];
        let (server, mut replaced) = (address(&self.ports[&SERVER][0]), Vec::new());
        for (step, bytes) in greetings.iter().chain(&greetings) {
            let end = Instant::now() + PATIENCE;
            let mut connection = Connection::open(SERVER, &server, end).await.map_err(failed)?;
            self.transcript.writer_for(self.asker).sent(SERVER, (*step).to_owned(), raw(bytes));
            connection.send(bytes, end).await.map_err(failed)?;
            replaced.extend(self.connections.insert(self.asker, connection));
            self.hear(step, own).await?;
        }
        drop(replaced);
        self.new_round().await.map(drop)
    }

    /// Each would move the server to a later round. The connection must outlast them, and a frame that arrives in parts.
    async fn send_invalid(&mut self) -> Played {
        let own = self.new_round().await?;
        let later = Vote { leader: self.id(self.asker), round: own.round + 1, ..own };
        for state in [-1, OBSERVING, OBSERVING + 1] {
            self.notify(&[self.asker], Vote { state, ..later }).await?;
        }
        // Its lowest byte is the id of a voter.
        self.notify(&[self.asker], Vote { leader: later.leader + 256, ..later }).await?;
        let (mut whole, mut bytes) = (Vec::new(), Vec::new());
        later.write(&mut whole);
        frame(&mut bytes, |out| out.extend(&whole[..TOO_SHORT]));
        self.transcript.writer_for(self.asker).sent(SERVER, "a short notification".to_owned(), raw(&bytes));
        let connection = self.connections.get_mut(&self.asker).expect("it has just sent a vote");
        for part in [&bytes[..2], &bytes[2..9], &bytes[9..]] {
            connection.send(part, Instant::now() + PATIENCE).await.map_err(failed)?;
            sleep(LATER_ANSWER).await;
        }
        self.expect("invalid notifications", own).await
    }
}
