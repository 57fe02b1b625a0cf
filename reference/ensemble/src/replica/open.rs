//! Recovery.

use std::collections::{BTreeMap, VecDeque};

use highwater_core::coordination::{Database, Loader, Rules as TreeRules, SessionIds, Settings};
use highwater_core::zab::{self, Epochs, Rules, Saved, Zab};
use highwater_core::{Instant, Rng, Zxid};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::clients::Clients;
use super::flushes::Flushes;
use super::{Metrics, Replica, Role, log_sent_bytes};
use crate::config::{Config, OpenError};
use crate::files::snapshot::{self, ChunkProgress, Writer};
use crate::files::{self, LogSettings, Opened, TransactionLog, epochs};
use crate::message::Output;

impl<D: Disk> Replica<D> {
    /// Opens a server's `dataDir`, which may be empty, or written by this server or by ZooKeeper. `seed`
    /// should differ on every start.
    ///
    /// # Errors
    /// If the directory belongs to another server or is damaged, or the settings are inconsistent. The error
    /// says how to fix it.
    pub fn open(config: Config, disk: D, seed: u64, now: Instant) -> Result<Self, OpenError> {
        Self::open_under(Rules::default(), TreeRules::default(), config, disk, seed, now)
    }

    /// Like `open`, but with non-standard protocol rules, for the suite's own tests.
    ///
    /// # Errors
    /// As [`Replica::open`].
    #[cfg(feature = "flaws")]
    pub fn open_flawed(
        rules: Rules,
        tree: TreeRules,
        config: Config,
        disk: D,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        Self::open_under(rules, tree, config, disk, seed, now)
    }

    fn open_under(
        rules: Rules,
        tree: TreeRules,
        config: Config,
        disk: D,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        let mut reports = Vec::new();
        let mut rng = Rng::new(seed);
        epochs::check_myid(&disk, config.id)?;
        files::create(&disk)?;
        let settings = Settings { seed: rng.roll(), ttl_nodes: config.ttl_nodes, rules: tree };
        let latest = snapshot::latest(&disk, &mut reports)?;
        files::check_snapshots(&disk, latest)?;
        let database = match latest {
            Some(zxid) => load(&disk, settings, zxid)?,
            None => begin(&disk, settings)?,
        };
        let base = database.last_zxid();
        let kept = LogSettings {
            preallocated: config.log_preallocated,
            recent_max: config.recent_max,
            recent_bytes_max: config.recent_bytes_max,
        };
        let snapshot_bytes = snapshot::size(&disk, base)?;
        let reach = log_sent_bytes(&config, snapshot_bytes);
        let (log, Opened { history, reports: found }) = TransactionLog::open(&disk, kept, base, reach)?;
        reports.extend(found);
        if config.voters.len() == 1 {
            files::check_reach(&disk, history.last())?;
        }
        let (accepted, current) = epochs::load(&disk)?;
        // ZooKeeper uses the log's epoch for a missing epoch file. The core does so only if both are missing.
        let last = history.last();
        let epochs = match (accepted, current) {
            (None, None) => Epochs::default(),
            (accepted, current) => {
                let current = current.unwrap_or(last.epoch);
                Epochs { accepted: accepted.unwrap_or(current), current }
            }
        };
        let core = zab::Config {
            me: config.id,
            participants: config.voters.clone(),
            observers: config.observers.clone(),
            tick: config.tick,
            init_limit: config.init_limit,
            sync_limit: config.sync_limit,
            ..zab::Config::new(config.id, Vec::new())
        };
        let zab = Zab::open(core, rules, Saved { epochs, history, committed: base }, now)
            .map_err(|error| OpenError { place: "the ensemble".to_owned(), message: error.to_string() })?;
        let origin_ms = config.clock_origin_ms.saturating_add_unsigned(now.0 / 1000);
        // Servers that started together should not all take snapshots at once.
        let every = config.snapshot_every.max(2);
        let snapshot_after = every / 2 + rng.below(u64::from(every / 2)) as u32;
        let mut replica = Self {
            members_version: members_version(&config.members),
            session_ids: SessionIds::new(config.id, origin_ms),
            config,
            disk,
            settings,
            zab,
            log,
            database,
            role: Role::Looking,
            led: Zxid::ZERO,
            now,
            carried: VecDeque::new(),
            logged: VecDeque::new(),
            unread: last,
            clients: Clients::default(),
            links: BTreeMap::new(),
            flushes: Flushes::default(),
            taking: None,
            restoring: None,
            since_snapshot: 0,
            snapshot_after,
            snapshot_bytes,
            outputs: reports.into_iter().map(Output::Report).collect(),
            has_updates: true,
            scratch: Vec::new(),
            metrics: Metrics::default(),
            keeps_digests: false,
            authentication: super::Authentication::default(),
            stopped: false,
        };
        replica.set_members();
        replica.carry_out_all()?;
        Ok(replica)
    }
}

/// Reads the latest snapshot.
fn load<D: Disk>(disk: &D, settings: Settings, zxid: Zxid) -> Result<Database, LogError> {
    let mut loader = Loader::new(settings);
    snapshot::read(disk, zxid, |bytes| {
        let progress = loader.read(bytes).map_err(|error| error.to_string())?;
        let left = bytes.len() - progress.used;
        Ok(if progress.is_complete { ChunkProgress::Done(left) } else { ChunkProgress::More(left) })
    })?;
    loader
        .finish(zxid)
        .ok_or_else(|| files::damaged("the latest snapshot", None, "no end", "one", "Remove it."))
}

/// Writes the initial state of a new ensemble as a snapshot, because ZooKeeper will not open a log without
/// one.
fn begin<D: Disk>(disk: &D, settings: Settings) -> Result<Database, LogError> {
    let mut database = Database::new(settings);
    let mut walk = database.begin_snapshot();
    let mut writer = Writer::create(disk, walk.zxid())?;
    let mut bytes = Vec::new();
    while database.write_snapshot(&mut walk, usize::MAX, &mut bytes) {}
    database.finish_snapshot(walk);
    writer.write(&bytes)?;
    writer.finish()?.publish(disk)?;
    Ok(database)
}

/// Parses the hexadecimal number in the `version=` line of the membership config.
fn members_version(members: &str) -> i64 {
    let version = members.lines().find_map(|line| line.strip_prefix("version="));
    version.and_then(|version| i64::from_str_radix(version.trim(), 16).ok()).unwrap_or(0)
}
