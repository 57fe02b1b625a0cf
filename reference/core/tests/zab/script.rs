//! The verbs of the transcripts in `tests/scripts/zab`, beside the [common ones](network_verb).
//!
//! | command | effect |
//! |---|---|
//! | `ensemble participants=3 observers=0 counters=N` | creates servers s1, s2, ... with blank disks, but does not start them |
//! | `start s1 s2`, `crash s1`, `resign s1` | a crash loses the unflushed transactions |
//! | `expire s1 TIMER` | fires that timer |
//! | `lose` | selects like `deliver`, and drops the message. A connection breaks with it |
//! | `propose s1 x y` | proposes transactions as one batch |
//! | `sync s1 TOKEN` | asks the leader to respond once all its proposals are committed |
//! | `cut s1 s2` | breaks the connection between them |
//! | `slow s1`, `flush s1` | makes flushes wait for `flush`; completes one |
//! | `snapshot s1` | takes a snapshot, and drops the log that it covers |
//! | `spare-log s1` | makes it send a snapshot to learners that lack anything committed so far |
//! | `status` | prints each server's role and log |
//!
//! Messages to or from an isolated server wait. The effects of a message are indented below it. A zxid is `epoch.counter`, and a vote is
//! `leader@zxid/epoch`. All properties are checked after every command.

use highwater_core::zab::{Input, Rules};
use highwater_lab::Cluster;
use highwater_lab::transcript::{Args, Name, Outcome, Script, check_folder, for_each_selected, network_verb};

use crate::zab::random::TIMERS;
use crate::zab::world::{World, ensemble};

#[test]
fn transcripts() {
    check_folder("tests/scripts/zab", 27, || World::new(Rules::default()));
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
            "ensemble" => {
                let (participants, observers) =
                    (args.key_or("participants", 3)?, args.key_or("observers", 0)?);
                let counters = args.take_key("counters").map(str::parse).transpose()?;
                *self = ensemble(self.rules, participants, observers, |config| {
                    config.counter_max = counters.unwrap_or(config.counter_max);
                });
            }
            "start" => {
                for id in args.rest() {
                    self.start(Name::parse(id)?)?;
                }
            }
            "crash" => self.crash(args.id()?),
            "expire" => {
                let (id, name): (_, String) = (args.id()?, args.pos("timer")?);
                let timer = TIMERS.into_iter().find(|timer| format!("{timer:?}").eq_ignore_ascii_case(&name));
                let core = self.core(id).ok_or("it is down")?;
                let running = timer.filter(|&timer| core.runs_out(timer).is_some());
                self.expire(id, running.ok_or_else(|| format!("{name} does not run"))?);
            }
            "lose" => for_each_selected(self, args, false, World::lose)?,
            "propose" => {
                let id = args.id()?;
                if !self.propose(id, &args.rest()) {
                    self.lab.story.tell(|| format!("{id} refuses: it does not lead"));
                }
            }
            "sync" => self.input(args.id()?, Input::Sync { token: args.pos("token")? }),
            "resign" => self.input(args.id()?, Input::Resign),
            "cut" => self.cut(self.link_between(args.id()?, args.id()?).ok_or("they are not connected")?),
            "slow" => self.member(args.id()?).slow_disk = true,
            "flush" => self.flush(args.id()?),
            "snapshot" => self.snapshot(args.id()?),
            "spare-log" => self.spare_log(args.id()?),
            "status" => return Ok(self.status()),
            _ => network_verb(self, verb, args)?,
        }
        self.check()?;
        Ok(self.lab.story.take())
    }
}
