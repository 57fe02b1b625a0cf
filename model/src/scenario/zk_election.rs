//! `zk-election`, for candidates on an ensemble. They list, watch and wake by themselves, so the steps are offers and faults.

use super::{Run, Script, script};
use crate::zk_election::{Action, CANDIDATES_MAX, Phase, ZkElection};

pub(crate) fn write(run: &Run<'_, ZkElection>) -> Script {
    let (mut steps, mut offers, mut cut_off) = (Vec::new(), [false; CANDIDATES_MAX], [false; CANDIDATES_MAX]);
    let say = |verb: &str, client: u8| format!("{verb} c{}", client + 1);
    let mut expiring = Vec::new();
    for (place, step) in run.walk.iter().enumerate() {
        // A lost connection matters only if its session survives, and not every target can cut a client off.
        let survives = |client: u8| {
            let ends = [Action::Expire { client }, Action::Crash { client }];
            let mut rest = run.walk[place..]
                .iter()
                .map(|later| later.action)
                .take_while(|action| !ends.contains(action));
            rest.any(|action| action == Action::Connect { client } || action == Action::Resume { client })
        };
        match step.action {
            Action::Offer { client, answered } if !offers[usize::from(client)] => {
                offers[usize::from(client)] = true;
                // A candidate creates the parent first, and then its offer.
                let lost = [
                    "hold create-answer",
                    "hold create-answer",
                    "offer",
                    "deliver create-answer",
                    "drop create-answer",
                ];
                let verbs: &[&str] = if answered || !survives(client) { &["offer"] } else { &lost };
                steps.extend(verbs.iter().map(|verb| say(verb, client)));
            }
            Action::Resign { client } | Action::Crash { client } if offers[usize::from(client)] => {
                offers[usize::from(client)] = false;
                steps.push(say(
                    if step.after.clients[usize::from(client)].phase == Phase::IDLE {
                        "kill"
                    } else {
                        "resign"
                    },
                    client,
                ));
            }
            Action::Disconnect { client } | Action::Pause { client }
                if offers[usize::from(client)] && survives(client) =>
            {
                cut_off[usize::from(client)] = true;
                steps.push(say("isolate", client));
            }
            Action::Connect { client } | Action::Resume { client } if cut_off[usize::from(client)] => {
                cut_off[usize::from(client)] = false;
                steps.push(say("heal", client));
            }
            Action::Expire { client } => expiring.push(client),
            Action::Return { storm: true } => expiring.extend((0..).take(CANDIDATES_MAX)),
            Action::Return { storm: false } => {
                steps.push("kill n1; kill n2; kill n3; start n1; start n2; start n3".to_owned())
            }
            _ => {}
        }
        steps.extend(
            expiring
                .drain(..)
                .filter(|client| offers[usize::from(*client)])
                .map(|client| say("expire", client)),
        );
    }
    steps.extend(
        (0..).zip(cut_off).filter(|(_, is_cut_off)| *is_cut_off).map(|(client, _)| say("heal", client)),
    );
    steps.extend(offers.contains(&true).then(|| "expect one leads for 1s".to_owned()));
    script("needs: candidates\nensemble: n1 n2 n3", steps)
}
