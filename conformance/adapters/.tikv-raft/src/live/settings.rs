//! Library options and disk and network behaviour, randomized for each group.

use raft::{Config, NO_LIMIT};

const STALL_MS: u64 = 400;

/// SplitMix64.
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    /// Returns true with probability 1/`count`, or never if `count` is 0.
    pub fn one_in(&mut self, count: u64) -> bool {
        count > 0 && self.below(count) == 0
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }
}

/// Times are upper bounds in milliseconds. A rate of N means one in N, and 0 means never.
pub struct Settings {
    pub config: Config,
    pub latency: u64,
    pub loss_rate: u64,
    pub duplicate_rate: u64,
    /// Rate of messages that arrive several election timeouts late.
    pub straggler_rate: u64,
    /// Rate of lost messages that are reported with `report_unreachable`.
    pub report_rate: u64,
    /// If 0, each `Ready` is persisted before it is advanced.
    pub flush_time: u64,
    /// Rate of `Ready`s that an asynchronous node persists synchronously anyway.
    pub sync_rate: u64,
    /// How long a node collects messages and proposals before it takes the next `Ready`.
    pub ready_time: u64,
    pub apply_time: u64,
    /// Rate of flushes and apply batches that take several election timeouts.
    pub stall_rate: u64,
    /// Rate at which a node crashes and restarts right after sending messages while it has unflushed writes.
    pub reboot_rate: u64,
    pub slow_read_rate: u64,
    /// A snapshot is taken after this many entries.
    pub snapshot_interval: u64,
    /// Number of entries kept in the log even though a snapshot covers them.
    pub trailing: u64,
    /// Minimum and maximum padding bytes per entry.
    pub padding: (u64, u64),
    /// Rate of proposals forwarded by a follower.
    pub forward_rate: u64,
    /// Rate of proposals accompanied by a burst of other clients' entries.
    pub burst_rate: u64,
    /// Rate of leadership transfers per millisecond, shortly after a fault. Later transfers would unstick a
    /// stalled group.
    pub transfer_rate: u64,
    /// Rate of ticks that resize a follower's in-flight window.
    pub resize_rate: u64,
    /// Rate of leader ticks that propose a membership change.
    pub change_rate: u64,
    pub is_steady: bool,
    /// Whether stalls and new membership changes are paused because the last fault was long ago.
    pub relents: bool,
}

impl Settings {
    /// Picks the duration of a flush or apply that normally takes at most `usual`.
    pub fn duration(&self, usual: u64, rng: &mut Rng) -> u64 {
        let most = if rng.one_in(self.stall_rate) && !self.relents { STALL_MS } else { usual };
        rng.below(most + 1)
    }

    /// Stops all faults and delays. Membership changes continue until all nodes are voters again.
    pub fn make_steady(&mut self) {
        self.is_steady = true;
        self.latency = 1;
        (self.loss_rate, self.duplicate_rate, self.straggler_rate, self.reboot_rate) = (0, 0, 0, 0);
        (self.flush_time, self.ready_time, self.apply_time, self.stall_rate) = (0, 0, 0, 0);
        (self.forward_rate, self.burst_rate, self.transfer_rate) = (0, 0, 0);
    }

    pub fn padded(&self, data: &[u8], rng: &mut Rng) -> Vec<u8> {
        let (least, most) = self.padding;
        let count = least + if rng.one_in(2) { 0 } else { rng.below(most - least + 1) };
        [data, &vec![0; count as usize]].concat()
    }

    pub fn draw(rng: &mut Rng, nodes: usize, production: bool) -> Self {
        // The suite expects any majority of nodes to make progress. With four nodes, such a majority includes
        // a majority of any three voters.
        let change_rate = if nodes == 4 { rng.pick(&[0, 4, 10, 25]) } else { 0 };
        let max_size_per_msg = rng.pick(&[0, 40, 100, 1 << 20]);
        let config = Config {
            election_tick: 10,
            heartbeat_tick: rng.pick(&[1, 2, 3]),
            // Without these two options, nodes that disagree on membership may never learn each other's
            // terms.
            pre_vote: rng.one_in(2) || production || change_rate > 0,
            check_quorum: rng.one_in(2) || production || change_rate > 0,
            max_size_per_msg,
            max_inflight_msgs: rng.pick(&[1, 2, 3, 5, 16, 256]),
            max_uncommitted_size: rng.pick(&[
                NO_LIMIT,
                NO_LIMIT,
                max_size_per_msg + 8,
                max_size_per_msg + 30,
            ]),
            max_committed_size_per_ready: rng.pick(&[NO_LIMIT, 0, 40, 100]),
            skip_bcast_commit: rng.one_in(3),
            batch_append: rng.one_in(3),
            ..Config::default()
        };
        Self {
            config,
            latency: rng.pick(&[1, 3, 10]),
            loss_rate: rng.pick(&[0, 0, 100, 20]),
            duplicate_rate: rng.pick(&[0, 20]),
            straggler_rate: rng.pick(&[0, 0, 100, 20]),
            report_rate: rng.pick(&[0, 0, 1, 5]),
            flush_time: rng.pick(&[0, 3, 15]),
            sync_rate: rng.pick(&[0, 0, 4]),
            ready_time: rng.pick(&[0, 0, 4, 12]),
            apply_time: rng.pick(&[0, 0, 5, 30]),
            stall_rate: rng.pick(&[0, 0, 15, 60]),
            reboot_rate: rng.pick(&[0, 0, 10, 50]),
            slow_read_rate: rng.pick(&[0, 0, 7]),
            snapshot_interval: rng.pick(&[3, 8, 30, u64::MAX]),
            trailing: rng.pick(&[0, 2, 10]),
            padding: rng.pick(&[(0, 0), (0, 20), (0, 90), (50, 60)]),
            forward_rate: rng.pick(&[0, 0, 0, 3, 1]),
            burst_rate: rng.pick(&[0, 3, 10]),
            transfer_rate: rng.pick(&[0, 0, 50, 300]),
            resize_rate: rng.pick(&[0, 0, 1, 3]),
            change_rate,
            is_steady: false,
            relents: false,
        }
    }
}
