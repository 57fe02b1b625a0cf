//! The verbs of the transcripts in `tests/scripts/quorum`, beside the [common ones](network_verb).
//!
//! | command | effect |
//! |---|---|
//! | `cluster voters=3 observers=0 pre-vote=false timed=false batch=N` | starts nodes n1, n2, ... with blank disks |
//! | `campaign n1` | fires its election or fetch timeout |
//! | `expire n1 TIMER` | fires that timer |
//! | `elapse MS` | like `run`, but no message arrives |
//! | `drop`, `fail`, `duplicate` | select like `deliver`. They lose the message; lose it and tell the sender; deliver it and keep it in flight |
//! | `append n1 x y` | appends records |
//! | `ask n1 n2 epoch=E end=OFFSET@EPOCH` | delivers to n1 an old vote request from n2 |
//! | `resign n1`, `crash n1`, `start n1`, `wipe n1` | a crash loses the unflushed records |
//! | `slow n1`, `flush n1` | makes flushes wait for `flush`; completes one |
//! | `snapshot n1 END`, `forget n1 START` | takes a snapshot; deletes the log before an offset |
//! | `status` | prints each node's role and log |
//!
//! Messages to or from an isolated node are lost on delivery. The effects of a message are indented below it. A record is `offset:value@epoch`, and the end
//! of a log is `offset@epoch`. All properties are checked after every command.

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::quorum::{Config, Input, Request, Rules, Timer, VoteRequest};
use highwater_lab::transcript::{Args, Outcome, Script, check_folder, for_each_selected, network_verb};
use highwater_lab::{Cluster, Driver};

use crate::quorum::world::{Body, Envelope, World, cluster};

#[test]
fn transcripts() {
    check_folder("tests/scripts/quorum", 41, || World::new(Rules::default()));
}

/// Runs the commands of a transcript with these rules. Returns the final world, or the first error.
#[cfg(feature = "flaws")]
pub(crate) fn play(rules: Rules, script: &str) -> Result<World, String> {
    let mut world = World::new(rules);
    highwater_lab::transcript::play(&mut world, script).map(|_| world)
}

impl Script for World {
    fn run(&mut self, verb: &str, args: &mut Args<'_>) -> Outcome<String> {
        self.lab.story.record();
        match verb {
            "cluster" => {
                let (voters, observers) = (args.key_or("voters", 3)?, args.key_or("observers", 0)?);
                let (pre_vote, timed) = (args.key_or("pre-vote", false)?, args.key_or("timed", false)?);
                *self = cluster(self.rules, voters, observers, |config| {
                    if timed {
                        *config = Config::new(config.me, config.voters.clone());
                    }
                    config.pre_vote = pre_vote;
                });
                self.batch = args.key_or("batch", usize::MAX)?;
            }
            "campaign" => {
                let id = args.id()?;
                let core = self.core(id).ok_or("it is down")?;
                let timer = core.timers().find(|timer| matches!(timer, Timer::Election | Timer::Fetch));
                self.expire(id, timer.ok_or("it does not wait for an election")?);
            }
            "expire" => {
                let (id, name): (_, String) = (args.id()?, args.pos("timer")?);
                let core = self.core(id).ok_or("it is down")?;
                let timer = core.timers().find(|timer| format!("{timer:?}").eq_ignore_ascii_case(&name));
                self.expire(id, timer.ok_or_else(|| format!("{name} is not armed"))?);
            }
            "elapse" => {
                self.holds_messages = true;
                self.pass(Duration::from_millis(args.pos("milliseconds")?));
                self.holds_messages = false;
            }
            "drop" | "fail" => {
                for_each_selected(self, args, false, |world, index| world.lose(index, verb == "fail"))?
            }
            "duplicate" => for_each_selected(self, args, true, World::duplicate)?,
            "append" => {
                let id = args.id()?;
                if !args.rest().into_iter().all(|value| self.append(id, Some(value))) {
                    return Err("it does not lead".into());
                }
            }
            "ask" => {
                let (voter, candidate) = (args.id()?, args.id()?);
                let end = args.take_key("end").and_then(|end| end.split_once('@'));
                let (offset, epoch) = end.ok_or("expected end=OFFSET@EPOCH")?;
                let key =
                    |id: NodeId| self.members.get(&id).map(|member| member.config.me).ok_or("no such node");
                let request = VoteRequest {
                    epoch: args.key("epoch")?,
                    candidate: key(candidate)?,
                    voter: key(voter)?,
                    last_epoch: epoch.parse()?,
                    last_offset: offset.parse()?,
                    pre_vote: false,
                };
                self.receive(Envelope {
                    from: candidate,
                    to: voter,
                    body: Body::Request(Request::Vote(request)),
                });
            }
            "resign" => self.input(args.id()?, Input::Resign),
            "crash" => self.crash(args.id()?),
            "start" => self.start(args.id()?)?,
            "wipe" => self.wipe(args.id()?),
            "slow" => self.member(args.id()?).slow_disk = true,
            "flush" => self.flush(args.id()?),
            "snapshot" => self.take_snapshot(args.id()?, args.pos("end offset")?),
            "forget" => self.forget_before(args.id()?, args.pos("start offset")?),
            "status" => return Ok(self.status()),
            _ => network_verb(self, verb, args)?,
        }
        self.check()?;
        Ok(self.lab.story.take())
    }
}
