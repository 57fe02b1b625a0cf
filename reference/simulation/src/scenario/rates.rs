//! Draws the fault rates for each kind of world.

use highwater_core::Rng;

use super::draw::Profile;
use super::shape::Rates;
use crate::random::Draw;

/// Returns a value between `low` and `high` in `permille` of 1,000 worlds, and 0 in the rest.
fn on(rng: &mut Rng, permille: u32, low: u64, high: u64) -> u64 {
    let drawn = rng.between(low, high);
    if rng.permille(permille) { drawn } else { 0 }
}

/// Draws the rates of faults and client operations for a profile.
pub(super) fn rates(rng: &mut Rng, profile: Profile) -> Rates {
    if profile == Profile::Stale {
        return stale(rng);
    }
    let mut on = |permille: u32, low: u64, high: u64| on(rng, permille, low, high);
    match profile {
        Profile::Elections => Rates {
            lost_permille: on(800, 10, 250) as u32,
            broken_permille: on(300, 5, 50) as u32,
            twice_permille: on(500, 5, 100) as u32,
            late_permille: on(700, 10, 200) as u32,
            late_ms_max: on(1000, 20, 400),
            cut_every_ms: on(900, 20, 200),
            one_way_cut_every_ms: on(700, 20, 200),
            cut_ms_max: on(1000, 30, 300),
            crash_every_ms: on(600, 100, 600),
            power_loss_every_ms: on(700, 100, 600),
            wipe_every_ms: on(150, 1_000, 3_000),
            down_ms_max: on(1000, 10, 200),
            pause_every_ms: on(300, 100, 500),
            pause_ms_max: on(1000, 20, 200),
            clients: 1,
            produce_every_ms: on(1000, 50, 200),
            elect_every_ms: on(500, 100, 500),
            configure_every_ms: on(700, 20, 200),
            ..Rates::default()
        },
        Profile::Replicas => Rates {
            lost_permille: on(500, 5, 100) as u32,
            broken_permille: on(300, 5, 30) as u32,
            twice_permille: on(300, 5, 50) as u32,
            late_permille: on(700, 10, 150) as u32,
            late_ms_max: on(1000, 20, 600),
            cut_every_ms: on(700, 100, 800),
            one_way_cut_every_ms: on(700, 100, 800),
            cut_ms_max: on(1000, 50, 1_200),
            crash_every_ms: on(500, 300, 1_500),
            pause_every_ms: on(600, 200, 1_000),
            pause_ms_max: on(1000, 50, 1_200),
            shut_down_every_ms: on(300, 300, 2_000),
            down_ms_max: on(1000, 20, 600),
            clients: on(1000, 2, 4) as u32,
            produce_every_ms: on(1000, 3, 30),
            weak_acks_permille: 430,
            consume_every_ms: on(1000, 20, 100),
            elect_every_ms: on(700, 50, 300),
            ..Rates::default()
        },
        Profile::Leaders | Profile::Unclean => Rates {
            lost_permille: on(500, 5, 100) as u32,
            late_permille: on(900, 20, 250) as u32,
            late_ms_max: on(1000, 20, 600),
            cut_every_ms: on(700, 30, 300),
            one_way_cut_every_ms: on(700, 30, 300),
            cut_ms_max: on(1000, 60, 500),
            crash_every_ms: on(300, 300, 1_500),
            down_ms_max: on(1000, 20, 200),
            pause_every_ms: on(700, 50, 400),
            pause_ms_max: on(1000, 60, 500),
            clients: on(1000, 2, 4) as u32,
            produce_every_ms: on(1000, 3, 20),
            weak_acks_permille: on(1000, 100, 900) as u32,
            consume_every_ms: on(1000, 30, 100),
            elect_every_ms: on(800, 20, 150),
            ..Rates::default()
        },
        Profile::Tails => Rates {
            lost_permille: on(300, 5, 50) as u32,
            late_permille: on(600, 10, 200) as u32,
            late_ms_max: on(1000, 20, 1_000),
            cut_every_ms: on(500, 50, 800),
            one_way_cut_every_ms: on(300, 50, 800),
            cut_ms_max: on(1000, 50, 1_200),
            crash_every_ms: on(400, 200, 1_500),
            power_loss_every_ms: on(900, 150, 1_000),
            shut_down_every_ms: on(500, 300, 2_000),
            pause_every_ms: on(300, 200, 1_000),
            pause_ms_max: on(1000, 50, 1_200),
            wipe_every_ms: on(300, 500, 3_000),
            down_ms_max: on(1000, 20, 1_200),
            clients: on(1000, 1, 3) as u32,
            produce_every_ms: on(1000, 5, 40),
            weak_acks_permille: 430,
            consume_every_ms: on(1000, 20, 100),
            elect_every_ms: on(300, 100, 500),
            ..Rates::default()
        },
        Profile::Retries => Rates {
            lost_permille: on(500, 5, 100) as u32,
            broken_permille: on(300, 5, 50) as u32,
            late_permille: on(700, 10, 200) as u32,
            late_ms_max: on(1000, 20, 600),
            cut_every_ms: on(600, 50, 500),
            one_way_cut_every_ms: on(600, 50, 500),
            cut_ms_max: on(1000, 60, 500),
            crash_every_ms: on(700, 100, 1_000),
            power_loss_every_ms: on(250, 300, 1_500),
            shut_down_every_ms: on(400, 200, 1_500),
            down_ms_max: on(1000, 20, 400),
            pause_every_ms: on(500, 50, 400),
            pause_ms_max: on(1000, 60, 500),
            clients: on(1000, 2, 4) as u32,
            idempotent_clients: on(1000, 1, 4) as u32,
            copies_permille: on(900, 50, 500) as u32,
            copies_ms_max: on(1000, 1, 1_500),
            produce_every_ms: on(1000, 3, 20),
            weak_acks_permille: on(500, 50, 300) as u32,
            consume_every_ms: on(1000, 30, 100),
            elect_every_ms: on(800, 20, 150),
            ..Rates::default()
        },
        Profile::Calm => Rates {
            clients: on(1000, 2, 4) as u32,
            idempotent_clients: on(500, 1, 2) as u32,
            produce_every_ms: on(1000, 5, 300),
            weak_acks_permille: on(1000, 100, 500) as u32,
            consume_every_ms: on(1000, 10, 100),
            configure_every_ms: on(700, 50, 500),
            ..Rates::default()
        },
        Profile::Mixed | Profile::Lossy | Profile::Stale => Rates {
            lost_permille: on(500, 2, 100) as u32,
            broken_permille: on(500, 2, 30) as u32,
            twice_permille: on(500, 2, 60) as u32,
            late_permille: on(500, 5, 100) as u32,
            late_ms_max: on(1000, 10, 800),
            cut_every_ms: on(500, 200, 2_000),
            one_way_cut_every_ms: on(500, 200, 2_000),
            cut_ms_max: on(1000, 50, 2_000),
            crash_every_ms: on(500, 300, 3_000),
            power_loss_every_ms: on(500, 300, 3_000),
            shut_down_every_ms: on(300, 500, 3_000),
            down_ms_max: on(1000, 20, 2_000),
            pause_every_ms: on(400, 300, 3_000),
            pause_ms_max: on(1000, 50, 1_500),
            jump_every_ms: on(200, 500, 3_000),
            jump_ms_max: on(1000, 10, 1_000),
            disk_full_every_ms: on(200, 1_000, 5_000),
            flush_fails_every_ms: on(200, 1_000, 5_000),
            read_fails_every_ms: on(150, 1_000, 5_000),
            wipe_every_ms: on(if profile == Profile::Lossy { 300 } else { 100 }, 1_000, 6_000),
            clients: on(1000, 1, 4) as u32,
            produce_every_ms: on(1000, 3, 60),
            weak_acks_permille: 430,
            consume_every_ms: on(1000, 10, 150),
            create_topic_every_ms: on(300, 500, 3_000),
            delete_topic_every_ms: on(200, 1_000, 4_000),
            grow_topic_every_ms: on(200, 1_000, 4_000),
            elect_every_ms: on(500, 100, 1_500),
            unclean_every_ms: if profile == Profile::Lossy { on(500, 200, 1_500) } else { 0 },
            configure_every_ms: on(300, 300, 2_000),
            ..Rates::default()
        },
    }
}

/// Either leaders change while fetches are delayed across elections, or brokers come and go while an
/// `AlterPartition` request is delayed by a session.
fn stale(rng: &mut Rng) -> Rates {
    let fetches = rng.permille(600);
    let mut on = |permille: u32, low: u64, high: u64| on(rng, permille, low, high);
    let common = Rates {
        lost_permille: on(300, 2, 50) as u32,
        late_fetch_permille: on(1000, 50, 500) as u32,
        late_fetch_ms_max: on(1000, 50, 800),
        cut_every_ms: on(400, 50, 500),
        one_way_cut_every_ms: on(300, 50, 500),
        cut_ms_max: on(1000, 60, 400),
        pause_every_ms: on(300, 50, 500),
        pause_ms_max: on(1000, 60, 400),
        down_ms_max: on(1000, 5, 100),
        clients: on(1000, 1, 3) as u32,
        produce_every_ms: on(1000, 5, 60),
        weak_acks_permille: on(1000, 100, 900) as u32,
        consume_every_ms: on(500, 50, 200),
        ..Rates::default()
    };
    if fetches {
        Rates {
            shut_down_every_ms: on(800, 50, 500),
            crash_every_ms: on(400, 100, 800),
            elect_every_ms: on(900, 20, 100),
            ..common
        }
    } else {
        Rates {
            late_alter_permille: on(1000, 200, 900) as u32,
            late_alter_ms_max: on(1000, 100, 1_000),
            wipe_every_ms: on(800, 100, 800),
            power_loss_every_ms: on(600, 100, 800),
            crash_every_ms: on(400, 100, 800),
            shut_down_every_ms: on(400, 50, 500),
            elect_every_ms: on(500, 20, 150),
            ..common
        }
    }
}
