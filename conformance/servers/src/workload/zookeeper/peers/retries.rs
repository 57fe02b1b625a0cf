//! A looking server that hears nothing must try again, since servers that have a leader send nothing unasked.

use highwater_conformance_history::zookeeper::Op;
use highwater_net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

use super::wire::{LOOKING, PATIENCE, QUIET, Vote, accept};
use super::{
    ASKS, Broken, CONTACT, COUNTS_VOTES, LEADER, Nemesis, Peers, Played, SERVER, Stop, failed, restart, same,
    what,
};
use crate::workload::{Completed, Requirement};

const NOTIFIES: Requirement =
    ("zab/vote/10", "that a looking server notifies the others again, also those that it could not reach");

const LEAVES: Requirement =
    ("zab/discovery/7", "that a learner waits for its leader no longer than `initLimit`");

impl Peers {
    /// The server restarts, and [`LEADER`] refuses its first election connection. That peer has no proxy for elections afterwards.
    pub(super) async fn refuse_connection(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
    ) -> Result<Completed, Stop> {
        let mut ports = nemesis.close_proxies(LEADER, "election");
        ports.push(self.ports[&LEADER][0].clone());
        restart(nemesis)?;
        if !nemesis.wait_for(CONTACT, async || self.ask().await.is_ok()).await? {
            return Ok(Err("the server was too slow to restart".into()));
        }
        nemesis.sleep(QUIET / 3).await?;
        let listeners = ports.iter().map(|(host, port)| TcpListener::bind(host, *port, 8));
        let mut listeners: Vec<_> = match listeners.collect() {
            Ok(listeners) => listeners,
            Err(error) => return Ok(Err(format!("the suite cannot listen for n{LEADER}: {error}").into())),
        };
        let connects = async || {
            let accepted = timeout(QUIET, accept(&mut listeners, "election")).await;
            accepted.map(drop).map_err(|_| format!("n{SERVER} has not connected since n{LEADER} refused it"))
        };
        nemesis.require(NOTIFIES, &what("connect again"), connects).await?;
        nemesis.require(NOTIFIES, &what("repeat its vote"), async || self.hear_unasked().await).await?;
        Ok(Ok(()))
    }

    /// [`LEADER`] is elected, and never listens for its learners.
    pub(super) async fn refuse_learner(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let elect = async || {
            let vote = Vote { leader: self.id(LEADER), ..self.new_round().await? };
            self.notify(&self.supporters(), vote).await?;
            self.await_end_of_round(vote).await.map(|()| vote.round)
        };
        let round = nemesis.require(COUNTS_VOTES, &what("end an election"), elect).await?;
        let looks_again = async || {
            let vote = self.ask().await?;
            same("whether it looks in a later round", vote.state == LOOKING && vote.round > round, true)
        };
        nemesis.require(LEAVES, &what("give up a leader that refuses its connections"), looks_again).await
    }

    /// Waits until the server has ended this vote's round, which it may leave again at once.
    async fn await_end_of_round(&mut self, vote: Vote) -> Played {
        for _ in 0..ASKS {
            sleep(QUIET).await;
            let found = self.ask().await?;
            if found.state != LOOKING || found.round > vote.round {
                return Ok(());
            }
        }
        Err("it still looks, although a quorum agrees".to_owned())
    }

    /// An open connection gets the vote again too.
    async fn hear_unasked(&mut self) -> Played {
        if !self.connections.contains_key(&self.asker) {
            self.ask().await?;
        }
        let mut connection = self.connections.remove(&self.asker).expect("it has been answered");
        let heard = match self.receive(&mut connection, Instant::now() + PATIENCE).await {
            Ok(_) => Ok(()),
            Err(Broken::TimedOut) => Err("no notification came".to_owned()),
            Err(broken) => return Err(failed(broken)),
        };
        self.connections.insert(self.asker, connection);
        heard
    }
}
