//! Settings that would disturb the clients and the scripts. The ensembles that finish early restart with them at the end.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_conformance_suite::targets::Capability;
use tokio::time::Instant;

use super::connection::{Report, ask_word};
use super::numbers::number;
use super::scripts::{CURRENT, ENFORCEMENT_SCRIPTS, SESSIONS};
use super::session::Session;
use super::{Completed, Nemesis, POLL, Stop, ZooKeeper};
use crate::workload::scripts::run_apart;
use crate::workload::{DROPS_CLIENTS, Reason};

/// A key, its value, and what `conf` then reports. No two are equal, and none is a default.
type Setting = (&'static str, &'static str, i64);

const LEAST: &str = "minSessionTimeout";
const MOST: &str = "maxSessionTimeout";

/// A single server waits for nobody, so no recovery may take until its `initLimit` ends.
const OF_ONE: &[Setting] = &[
    ("tickTime", "700", 700),
    ("initLimit", "5000", 5000),
    ("syncLimit", "3", 3),
    (LEAST, "-1", 1400),
    (MOST, "-1", 14_000),
    ("clientPortListenBacklog", "77", 77),
];

const OF_TWO: &[Setting] = &[
    ("tickTime", "350", 350),
    ("initLimit", "33", 33),
    ("syncLimit", "6", 6),
    (LEAST, "1700", 1700),
    (MOST, "23000", 23_000),
];

/// A join then has as long as a heartbeat has with [`OF_TWO`].
const SHORT_JOINS: &[Setting] = &[("tickTime", "300", 300), ("initLimit", "7", 7), ("syncLimit", "9", 9)];

const WHITELIST: (&str, &str) = ("4lw.commands.whitelist", "srvr,conf, ruok");

/// `conf` does not report these, so they come with a setting that it does.
const ENFORCEMENT: [(&str, &str); 2] = [("enforce.auth.enabled", "true"), ("enforce.auth.schemes", "digest")];
const WITH_ENFORCEMENT: &[Setting] = &[(MOST, "41000", 41_000)];

/// Four times the `syncLimit` of [`OF_TWO`], and well within its `initLimit`.
const SILENCE: Duration = Duration::from_millis(8400);
const TRIES: usize = 3;

impl ZooKeeper {
    pub(super) async fn change_settings(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let (statuses, size) = (self.context.statuses.clone(), nemesis.all().len());
        let mut played = [
            Err(Reason::needs("an ensemble of one server")),
            Err(Reason::needs("an ensemble of two servers")),
            Err(Reason::needs("an ensemble of one or two servers")),
            Err(Reason::needs("an ensemble of two servers that have proxies")),
        ];
        if size == 2 && nemesis.has_proxies() {
            played[3] = match self.restart_with(nemesis, SHORT_JOINS, &[]).await? {
                Ok(()) => self.stall_joins(nemesis).await?,
                lack => lack,
            }
        }
        match size {
            1 => played[0] = self.restart_with(nemesis, OF_ONE, &[]).await?,
            2 => {
                played[1] = match self.restart_with(nemesis, OF_TWO, &[]).await? {
                    Ok(()) => self.silence_each(nemesis).await?,
                    lack => lack,
                }
            }
            _ => {}
        }
        if size <= 2 {
            played[2] = self.enforce_authentication(nemesis).await?;
        }
        let names = ["long-init-limit", "short-sync-limit", "enforced-authentication", "stalled-joins"];
        for (name, played) in names.into_iter().zip(played) {
            statuses.record_sequence(name, played.err());
        }
        Ok(())
    }

    /// It comes last, since the other clients do not all authenticate.
    async fn enforce_authentication(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        if !nemesis.has_real_processes() {
            return Ok(Err(Reason::needs("an ensemble of real processes")));
        }
        match self.restart_with(nemesis, WITH_ENFORCEMENT, &ENFORCEMENT).await? {
            Ok(()) => run_apart(ENFORCEMENT_SCRIPTS, self, nemesis).await.map(Ok),
            lack => Ok(lack),
        }
    }

    /// Each server must report and apply these settings and the [`WHITELIST`]. It gets those of `security` only with them, and may refuse those.
    async fn restart_with(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        settings: &[Setting],
        security: &[(&str, &str)],
    ) -> Result<Completed, Stop> {
        if self.requests.layout.release < CURRENT {
            return Ok(Err("the servers do not report 3.9 or later".into()));
        }
        if !nemesis.can(Capability::Processes) || self.context.settings.is_empty() {
            return Ok(Err("the servers cannot be restarted with other settings".into()));
        }
        let all = nemesis.all();
        // Its log then goes on after its last snapshot.
        let write = async || self.session.call_on(all[0], vec![self.requests.blind_write()]).await;
        nemesis.until("a write", write).await?;
        let before = nemesis.until("`conf`", async || self.reported(all[0], settings).await).await?;
        if before.iter().all(Option::is_none) {
            return Ok(Err("the servers do not answer `conf`".into()));
        }
        let given: Vec<_> = settings
            .iter()
            .map(|it| (it.0, it.1))
            .chain([WHITELIST])
            .chain(security.iter().copied())
            .collect();
        self.context.later_settings.set(&given);
        nemesis.kill(&all)?;
        nemesis.start(&all)?;
        if !security.is_empty()
            && let Err(why) =
                nemesis.await_acceptance(security, async || self.leader_of(&all).await.map(drop)).await?
        {
            return Ok(Err(why));
        }
        let shown = given.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ");
        nemesis
            .until(&format!("a leader after a restart with {shown}"), async || self.leader_of(&all).await)
            .await?;
        for node in all {
            if nemesis.until("`conf`", async || self.reported(node, settings).await).await? == before {
                return Ok(Err("the servers' settings did not change with a restart".into()));
            }
            let applies = async || self.applies(node, settings).await;
            nemesis.require(SESSIONS, &format!("n{node} to apply {shown}"), applies).await?;
        }
        Ok(Ok(()))
    }

    /// What `conf` says about each. A standalone server has no limits in ticks.
    async fn reported(&self, node: Node, settings: &[Setting]) -> Result<Vec<Option<i64>>, String> {
        match ask_word(&self.context.addresses[&node], "conf").await? {
            answer if answer.contains("not currently serving") => Err(format!("n{node} does not serve")),
            answer => settings.iter().map(|it| Ok(number(&answer, &format!("{}=", it.0))?)).collect(),
        }
    }

    async fn applies(&self, node: Node, settings: &[Setting]) -> Result<(), String> {
        for (&(key, _, expected), found) in settings.iter().zip(self.reported(node, settings).await?) {
            if let Some(found) = found.filter(|found| *found != expected) {
                return Err(format!("`conf` has {key}={found} instead of {expected}"));
            }
            let asked = match key {
                LEAST => Duration::from_millis(1),
                MOST => Duration::from_secs(3600),
                _ => continue,
            };
            let mut session = Session::new(&self.context, "bounds", asked);
            session.connect(node).await?;
            let granted = session.timeout.as_millis() as i64;
            session.close().await;
            if granted != expected {
                return Err(format!(
                    "a session that asks for {asked:?} gets {granted} ms instead of {expected}"
                ));
            }
        }
        for (word, is_listed, sign) in [("ruok", true, "imok"), ("mntr", false, "zk_")] {
            let answer = ask_word(&self.context.addresses[&node], word).await;
            if answer.is_ok_and(|answer| answer.contains(sign)) != is_listed {
                return Err(format!("it {} `{word}`", if is_listed { "does not answer" } else { "answers" }));
            }
        }
        Ok(())
    }

    /// A leader and a follower must give each other up after `syncLimit`. One that is too slow to answer `srvr` passes.
    async fn silence_each(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        if !nemesis.can(Capability::Pauses) {
            return Ok(Err("servers cannot be paused".into()));
        }
        let all = nemesis.all();
        'roles: for (role, leads) in [("leader", true), ("follower", false)] {
            for _ in 0..TRIES {
                // The write shows that both are in sync.
                let leader = self.require_service(nemesis, &all, 1).await?;
                let node = if leads { leader } else { nemesis.others(leader)[0] };
                nemesis.pause(&nemesis.others(node))?;
                let (address, end) = (&self.context.addresses[&node], Instant::now() + SILENCE);
                let mut serves = true;
                // The last question comes after the end, however slow the suite is.
                let mut is_late = false;
                while serves && !is_late {
                    nemesis.sleep(POLL).await?;
                    is_late = Instant::now() >= end;
                    serves = Report::of(address).await.is_ok();
                }
                nemesis.repair()?;
                if !serves {
                    continue 'roles;
                }
            }
            let found = format!(
                "{TRIES} times, a {role} still served after four times `syncLimit` without the other server"
            );
            return Err(Stop::Violated(DROPS_CLIENTS, found));
        }
        Ok(Ok(()))
    }
}
