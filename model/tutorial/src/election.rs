//! Your own protocol: one round of a leader election, as Stateright actors.

use std::borrow::Cow;

use stateright::Expectation;
use stateright::actor::{Actor, ActorModel, Id, LossyNetwork, Network, Out, model_peers, model_timeout};

/// A node that votes once.
#[derive(Clone)]
pub struct Voter {
    peers: Vec<Id>,
    campaigns: bool,
    saves_vote: bool,
}

/// What voters send each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// The sender asks for a vote.
    Request,
    /// The sender votes for the receiver.
    Grant,
}

/// What a voter keeps in memory.
#[derive(Debug, Clone, PartialEq, Hash)]
pub struct Ballot {
    voted_for: Option<Id>,
    supporters: Vec<Id>,
}

impl Voter {
    fn vote(&self, candidate: Id, ballot: &mut Cow<'_, Ballot>, out: &mut Out<Self>) {
        ballot.to_mut().voted_for = Some(candidate);
        if self.saves_vote {
            out.save(candidate);
        }
    }
}

impl Actor for Voter {
    type Msg = Message;
    type Timer = ();
    type State = Ballot;
    type Storage = Id;
    type Random = ();

    fn on_start(&self, _: Id, saved: &Option<Id>, out: &mut Out<Self>) -> Ballot {
        if self.campaigns && saved.is_none() {
            out.set_timer((), model_timeout());
        }
        Ballot { voted_for: *saved, supporters: Vec::new() }
    }

    fn on_timeout(&self, id: Id, ballot: &mut Cow<'_, Ballot>, _: &(), out: &mut Out<Self>) {
        if ballot.voted_for.is_none() {
            self.vote(id, ballot, out);
            ballot.to_mut().supporters = vec![id];
            out.broadcast(&self.peers, &Message::Request);
        }
    }

    fn on_msg(&self, _: Id, ballot: &mut Cow<'_, Ballot>, from: Id, message: Message, out: &mut Out<Self>) {
        match message {
            Message::Request if ballot.voted_for.is_none() => {
                self.vote(from, ballot, out);
                out.send(from, Message::Grant);
            }
            Message::Grant if !ballot.supporters.is_empty() && !ballot.supporters.contains(&from) => {
                ballot.to_mut().supporters.push(from);
            }
            Message::Request | Message::Grant => {}
        }
    }
}

/// An election with two candidates. Messages may be lost, and one voter at a time may crash and recover.
pub fn election(voters: usize, saves_vote: bool) -> ActorModel<Voter> {
    fn leaders(ballots: &[std::sync::Arc<Ballot>]) -> usize {
        ballots.iter().filter(|ballot| 2 * ballot.supporters.len() > ballots.len()).count()
    }
    let voter = |index| Voter { peers: model_peers(index, voters), campaigns: index < 2, saves_vote };
    ActorModel::new((), ())
        .actors((0..voters).map(voter))
        .init_network(Network::new_unordered_nonduplicating([]))
        .lossy_network(LossyNetwork::Yes)
        .max_crashes(1)
        .property(Expectation::Always, "one leader", |_, state| leaders(&state.actor_states) <= 1)
        .property(Expectation::Sometimes, "elected", |_, state| leaders(&state.actor_states) == 1)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use highwater_stateright::Highwater;
    use stateright::{Checker, HasDiscoveries};

    use super::election;

    #[test]
    fn at_most_one_voter_leads() {
        election(3, true)
            .highwater()
            .threads(2)
            .timeout(Duration::from_secs(600))
            .junit("target/election.xml")
            .html("target/election.html")
            .spawn_bfs()
            .join()
            .assert_properties();
    }

    #[test]
    fn a_vote_must_survive_a_crash() {
        let checker = election(3, false)
            .highwater()
            .finish_when(HasDiscoveries::AnyFailures)
            .svg("target/forgotten-vote.svg")
            .spawn_bfs()
            .join();
        assert_eq!(checker.assert_any_discovery("one leader").into_actions().len(), 8);
    }
}
