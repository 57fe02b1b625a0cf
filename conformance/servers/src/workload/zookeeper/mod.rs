//! The clients of ZooKeeper's protocol (`specs/workloads.md`).
//!
//! ```text
//! clients ──► requests: draws operations ──► session: sends and records them ──► codec, connection
//! ```

mod clients;
mod codec;
mod connection;
mod corruption;
mod ending;
mod errors;
mod fatal_crashes;
mod idle_watchers;
mod limits;
mod numbers;
mod peers;
mod quorums;
mod rejoins;
mod requests;
mod rest;
mod scripts;
mod session;
mod settings;
mod snapshots;
mod stalled_joins;
mod support;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::{Node, Outcome};
use highwater_conformance_history::zookeeper::{Leader, Op};
use highwater_supervisor::FileChange;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::message_rules::Cause;
use super::recorder::lock;
use super::{Completed, Context, Nemesis, Stop, Workload, early_end};
use clients::{Client, Role};
use connection::Report;
use requests::{Layout, Requests};
use session::{Reply, Session};
use support::Support;

/// How often each server is asked whether it leads.
const POLL: Duration = Duration::from_millis(100);

/// The timeout of the session that lasts through the restarts at the end.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How long the clients may take to close their sessions.
const CLOSING: Duration = Duration::from_secs(30);

/// The smallest `snapCount` that is drawn.
const FEWEST_TRANSACTIONS: &str = "150";

/// The limits on connections from one address, and from all. The suite has one address, so an ensemble gets only one of them.
const CONNECTIONS: &str = "maxClientCnxns";
const ALL_CONNECTIONS: &str = "maxCnxns";

/// Far more than the clients have open at once, and far fewer than they open.
const CONNECTIONS_MAX: usize = 300;

const LOG_DIRECTORY: &str = "dataLogDir";

const SNAP_SIZE_LIMIT: &str = "snapSizeLimitInKb";
const PURGE_INTERVAL: &str = "autopurge.purgeInterval";
const RETAINED_SNAPSHOTS: &str = "autopurge.snapRetainCount";

/// The setting for the user who may do anything, and `super` with the usual password.
const SUPER_DIGEST: &str = "DigestAuthenticationProvider.superDigest";
const SUPER_USER: &str = "super:lK75jTNcA+U9vtVEw5vB51mj/w4=";

/// The last zxid of each server that says that it leads.
type Leaders = Arc<Mutex<BTreeMap<Node, i64>>>;

pub(super) struct ZooKeeper {
    context: Context<Op>,
    /// The session that creates the znodes, and reads them at the end.
    session: Session,
    requests: Requests,
    leaders: Leaders,
    /// Whether the servers answer `srvr`.
    has_reports: bool,
    is_ending: Arc<AtomicBool>,
    clients: Vec<AbortHandle>,
}

/// Asks a server whether it leads, and records each epoch in which it does.
async fn monitor(context: Context<Op>, node: Node, leaders: Leaders) {
    let (mut before, mut recorded) = (None::<i64>, None);
    loop {
        let report = Report::of(&context.addresses[&node]).await.ok();
        let zxid = report.filter(|report| report.is_leader).map(|report| report.zxid);
        _ = match zxid {
            Some(zxid) => lock(&leaders).insert(node, zxid),
            None => lock(&leaders).remove(&node),
        };
        // For a moment a new leader still reports the last epoch's zxid.
        let is_committing =
            |zxid: &i64| before.is_some_and(|before| before < *zxid && before >> 32 == zxid >> 32);
        if let Some(epoch) = zxid.filter(is_committing).map(|zxid| (zxid >> 32) as u32)
            && recorded.replace(epoch) != Some(epoch)
        {
            let leader = Op::Leader(Leader { leader: Some(node), epoch: Some(epoch) });
            context.recorder.begin("monitor", Some(node), leader).ok(|_| {});
        }
        before = zxid;
        sleep(POLL * context.slowdown).await;
    }
}

/// Opening a session is a write, so only a server that has caught up with a quorum can do it.
async fn open_sessions(context: &Context<Op>) -> Result<(), String> {
    for node in context.nodes() {
        let mut session = Session::new(context, &format!("health{node}-{}", context.recorder.now()), TIMEOUT);
        session.call_on(node, vec![requests::sync()]).await?;
        session.close().await;
    }
    Ok(())
}

/// An earlier attempt may have created some of the znodes.
fn are_created(replies: Vec<Reply>) -> Result<(), String> {
    let error = replies.into_iter().filter_map(|reply| reply.error).find(|error| error != "NodeExists");
    error.map_or(Ok(()), |error| Err(format!("create: {error}")))
}

impl Workload for ZooKeeper {
    type Op = Op;

    const CLUSTERS_PER_CORE: usize = 4;
    const SIMULATED_CLUSTERS: u32 = 1;
    const QUORUM_ROLE: &str = "the ensemble";

    const MESSAGE_FAULTS: &[(&str, Cause)] = &[
        // A follower serves old data, or the leader commits with a bare quorum.
        ("hold COMMIT,INFORM to FOLLOWER_NODE", Cause::Always),
        ("delay 300ms all PROPOSAL,COMMIT,INFORM to FOLLOWER_NODE", Cause::Always),
        ("hold all PROPOSAL from LEADER_NODE", Cause::Always),
        ("hold all COMMIT from LEADER_NODE", Cause::Always),
        ("hold all ACK to LEADER_NODE", Cause::Always),
        ("hold REQUEST from FOLLOWER_NODE", Cause::Always),
        ("delay 300ms all REVALIDATE", Cause::Always),
        ("drop PROPOSAL to FOLLOWER_NODE", Cause::Always),
        // A server fails in each phase of synchronisation.
        ("hold ACKEPOCH", Cause::Failover),
        ("hold NEWLEADER", Cause::Failover),
        ("hold NEWLEADER", Cause::Rejoin),
        ("hold all NEWLEADER-ACK", Cause::Failover),
        ("hold UPTODATE", Cause::Failover),
        ("hold UPTODATE", Cause::Rejoin),
        ("repeat next 6 notification", Cause::Failover),
        ("hold next 2 notification", Cause::Failover),
    ];

    const RESETS: &[&str] = &[
        "notification state=looking",
        "notification state=leading",
        "FOLLOWERINFO,OBSERVERINFO",
        "LEADERINFO",
        "ACKEPOCH",
        "DIFF,TRUNC,SNAP",
        "NEWLEADER",
        "NEWLEADER-ACK",
        "UPTODATE",
    ];

    const SLOW_REPLICATION: &str = "delay 60ms all PROPOSAL,ACK";
    const STALLED_FOLLOWER: &str = "hold all PROPOSAL,INFORM to FOLLOWER_NODE";
    const UNHEARD_FOLLOWER: &str = "hold all ACK from FOLLOWER_NODE";

    fn settings(rng: &mut Rng, nodes: usize, seed: u64) -> Vec<(&'static str, String)> {
        let connections = CONNECTIONS_MAX.to_string();
        let choices: [(&str, &[&str]); 10] = [
            // With these a follower that returns gets the missing transactions from memory or from the log, or gets a snapshot.
            ("snapCount", &[FEWEST_TRANSACTIONS, FEWEST_TRANSACTIONS, "400", "1500", "100000"]),
            ("commitLogCount", &["5", "60", "500", "5000"]),
            ("snapshotSizeFactor", &["-1", "0.05", "0.33", "1"]),
            (SNAP_SIZE_LIMIT, &["", "", "200"]),
            // ZooKeeper 3.9.5 has failed to read its own log with 8 KiB. These exceed any burst of the workload.
            ("preAllocSize", &["1024", "2048"]),
            (PURGE_INTERVAL, &["", "1"]),
            ("extendedTypesEnabled", &["", "true", "true"]),
            (SUPER_DIGEST, &[SUPER_USER]),
            ("standaloneEnabled", if nodes == 1 { &["", "true"] } else { &[""] }),
            (CONNECTIONS, &[&connections]),
        ];
        let mut drawn = BTreeMap::from(choices.map(|(key, values)| (key, values[rng.usize(..values.len())])));
        if nodes == 2 {
            drawn.extend([(CONNECTIONS, "0"), (ALL_CONNECTIONS, &connections)]);
        }
        // A leader then purges logs that it would send to a follower.
        if nodes == 4 && seed % 2 == 1 {
            drawn.extend([
                ("snapCount", FEWEST_TRANSACTIONS),
                ("commitLogCount", "5000"),
                ("snapshotSizeFactor", "0.33"),
            ]);
        }
        // Only the size of the log then brings snapshots about.
        if seed % 8 == 2 {
            drawn.extend([("snapCount", "100000"), (SNAP_SIZE_LIMIT, "200"), (PURGE_INTERVAL, "1")]);
        }
        // A wipe empties it with the rest of the node's directory.
        if matches!(seed % 4, 1 | 2) {
            drawn.insert(LOG_DIRECTORY, "{{data}}/transactions");
        }
        // Otherwise the snapshots of the scripts' large znodes would fill gigabytes.
        if drawn["snapCount"] == FEWEST_TRANSACTIONS {
            drawn.insert(PURGE_INTERVAL, "1");
        }
        if !drawn[PURGE_INTERVAL].is_empty() {
            drawn.insert(RETAINED_SNAPSHOTS, "3");
        }
        drawn
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, it)| (key, it.to_owned()))
            .collect()
    }

    async fn start(context: Context<Op>, mut rng: Rng, nemesis: &mut Nemesis<'_, Op>) -> Result<Self, Stop> {
        // All kills or none: ZooKeeper never flushes what it finds in its log after a kill.
        nemesis.set_power_losses(context.seed % 4 != 2);
        let nodes = context.nodes();
        let Support { release, has_reports, has_acls } = support::find(&context, nemesis).await?;
        let open = |context: &Context<Op>, client| {
            let mut session = Session::new(context, client, TIMEOUT);
            session.user = has_acls.then_some("alice");
            session
        };
        let mut session = open(&context, "setup");
        // Without this line, the checks would take every server for a follower until the first leader is recorded.
        let unknown = context.recorder.begin("monitor", None, Op::Leader(Leader::default()));
        unknown.end(Outcome::Unknown, None, |_| {});
        let layout = Layout {
            root: format!("/{}workload", context.prefix),
            release,
            has_ttl: release >= (3, 6) && context.settings.contains_key("extendedTypesEnabled"),
            has_acls,
            owns_top: !context.is_shared,
            ballast: if context.is_shared { 2 } else { rng.choice([1, 8, 16, 32]).unwrap_or(1) },
        };

        let mut requests = Requests::new(&layout, "main", rng.fork());
        let create = async || {
            let mut replies = Vec::new();
            for batch in requests.setup().chunks(16) {
                replies.extend(session.call_on(nodes[0], batch.to_vec()).await?);
            }
            are_created(replies)
        };
        nemesis.until(&format!("the znodes under {}", layout.root), create).await?;
        let has_exact_zxids = support::has_exact_zxids(&context, &mut session, &layout, nemesis).await?;
        session.close().await;
        let context = Context { has_exact_zxids, ..context };
        let session = open(&context, "main");

        let (leaders, is_ending) = (Leaders::default(), Arc::new(AtomicBool::new(false)));
        let mut roles = Vec::new();
        for &node in &nodes {
            if has_reports {
                tokio::spawn(monitor(context.clone(), node, Arc::clone(&leaders)));
            }
            roles.extend([
                (format!("reader{node}a"), Role::Reader(node)),
                (format!("reader{node}b"), Role::Reader(node)),
                (format!("writer{node}"), Role::Writer(node)),
                (format!("pinger{node}"), Role::Pinger(node)),
            ]);
        }
        for (name, role, count) in [
            ("mover", Role::Mover, 2),
            ("watcher", Role::Watcher, 2),
            ("member", Role::Member, 2),
            ("idler", Role::Idler, 3),
            ("candidate", Role::Candidate, 3),
        ] {
            roles.extend((1..=count).map(|number| (format!("{name}{number}"), role)));
        }
        let spawn = |(name, role): (String, Role)| {
            let client = Client::new(&context, &layout, &name, role, rng.fork(), Arc::clone(&is_ending));
            context.statuses.spawn(&name, client.run())
        };
        let clients = roles.into_iter().map(spawn).collect();
        Ok(Self { context, session, requests, leaders, has_reports, is_ending, clients })
    }

    fn leaders(&self) -> BTreeMap<String, Node> {
        let latest = lock(&self.leaders).iter().max_by_key(|(_, zxid)| **zxid).map(|(node, _)| *node);
        latest.map(|node| (Self::QUORUM_ROLE.to_owned(), node)).into_iter().collect()
    }

    async fn health(&self) -> Result<(), String> {
        if !self.has_reports {
            return open_sessions(&self.context).await;
        }
        let mut reports = Vec::new();
        for (node, address) in self.context.addresses.iter() {
            reports.push(Report::of(address).await.map_err(|why| format!("n{node} {why}"))?);
        }
        // Someone else's ensemble may have more servers.
        let leaders = reports.iter().filter(|report| report.is_leader).count();
        match leaders == 1 || self.context.is_shared {
            true => Ok(()),
            false => Err(format!("{leaders} servers lead")),
        }
    }

    fn survives_crash(directory: &Path, change: FileChange, file: &Path) -> bool {
        fatal_crashes::survives(
            &directory.to_owned(),
            change,
            &file.file_name().unwrap_or_default().to_string_lossy(),
        )
    }

    fn survives_failed_open(file: &Path) -> bool {
        fatal_crashes::survives_failed_open(file)
    }

    fn served_without(&self, lost: Node) -> Vec<String> {
        let others = self.context.nodes().into_iter().filter(|node| *node != lost);
        others.map(|node| format!("writer{node}")).collect()
    }

    fn dropped_by_isolated(node: Node) -> Option<String> {
        Some(format!("pinger{node}"))
    }

    async fn finish(mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        // Each new leader restarts the timeouts, so only a time without faults shows that live sessions are kept.
        nemesis.sleep(clients::MEDIUM * 3 / 2).await?;
        self.is_ending.store(true, Relaxed);
        let end = Instant::now() + CLOSING;
        while Instant::now() < end && !self.clients.iter().all(AbortHandle::is_finished) {
            nemesis.sleep(POLL).await?;
        }
        self.clients.iter().for_each(AbortHandle::abort);
        self.end(nemesis).await?;
        if self.context.is_shared {
            return Ok(());
        }
        self.judge_errors();
        early_end::close_history(&self.context, nemesis)?;
        self.damage_files(nemesis).await?;
        scripts::run(&mut self, nemesis).await?;
        nemesis.show("limits and other settings");
        self.try_limits(nemesis).await?;
        self.change_settings(nemesis).await?;
        nemesis.show("played peers");
        peers::run(&self, nemesis).await
    }
}
