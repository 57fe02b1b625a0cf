//! Seeded histories of concurrent clients on one znode, valid and corrupted.

use fastrand::Rng;

use super::operations;
use crate::History;
use crate::operation::{Operation, Outcome, Protocol};
use crate::zookeeper::index::Index;
use crate::zookeeper::registers::Registers;
use crate::zookeeper::zxids::Zxids;
use crate::zookeeper::{Call, Op, Plain, Stat, checks};

/// Operations that take effect 100 µs apart, and overlap. Each read follows a `sync`, and one write in ten has no response.
fn generate(rng: &mut Rng, count: u64, has_zxids: bool) -> Vec<Operation<Op>> {
    let (mut lines, mut zxid, has_stats) = (Vec::new(), 0, has_zxids || rng.bool());
    // Its data, version and mzxid.
    let mut znode: Option<(String, i32, i64)> = None;
    for number in 0..count {
        let (time, client) = (number * 100 + if number == 0 { 300 } else { 1000 }, format!("c{number}"));
        let (start, end) = (time - rng.u64(2..300), Some(time + rng.u64(..300)));
        let mut line = Operation {
            client,
            start,
            end,
            node: None,
            outcome: Outcome::Ok,
            error: None,
            op: Op::Sync(Plain::default()),
        };
        let kind = if number == 0 { 0 } else { rng.u8(..10) };
        let (is_read, current) = (kind >= 7, znode.as_ref().map_or(0, |it| it.1));
        let is_unknown = number > 0 && !is_read && rng.u8(..10) == 0;
        let version = rng
            .choice([None, None, Some(current), Some(current + 1)])
            .flatten()
            .filter(|_| (2..7).contains(&kind));
        let data = format!("v{number}");
        let error = match &znode {
            Some(_) if kind < 2 => Some("NodeExists"),
            None if kind >= 2 => Some("NoNode"),
            _ => version.filter(|version| *version != current).map(|_| "BadVersion"),
        };
        if !is_read && (!is_unknown || rng.bool()) {
            zxid += 1;
            match kind {
                _ if error.is_some() => {}
                0 | 1 => znode = Some((data.clone(), 0, zxid)),
                2 => znode = None,
                _ => znode = Some((data.clone(), current + 1, zxid)),
            }
        }
        let mut call = Call { path: "/a".to_owned(), version, ..Call::default() };
        let shown = znode.as_ref().filter(|_| error.is_none() && !is_unknown);
        call.data = if is_read { shown.map(|it| it.0.clone()) } else { (kind != 2).then_some(data) };
        call.zxid = (has_zxids && !is_unknown).then_some(zxid);
        call.stat = shown.filter(|_| has_stats).map(|it| {
            Box::new(Stat { version: Some(it.1), mzxid: has_zxids.then_some(it.2), ..Stat::default() })
        });
        if is_read {
            lines.push(Operation { end: Some(start), ..line.clone() });
            line.start += 1;
        }
        (line.outcome, line.error) = match error {
            _ if is_unknown => (Outcome::Unknown, None),
            Some(error) => (Outcome::Failed, Some(error.to_owned())),
            None => (Outcome::Ok, None),
        };
        line.op = [Op::Create, Op::Create, Op::Delete]
            .get(usize::from(kind))
            .copied()
            .unwrap_or(if is_read { Op::GetData } else { Op::SetData })(call);
        lines.push(line);
    }
    lines
}

/// Gives a read the response of an earlier one that differs.
fn make_stale(rng: &mut Rng, lines: &mut [Operation<Op>]) -> Option<()> {
    let is_read = |at: &usize| matches!(lines[*at].op, Op::GetData(_)) && lines[*at].is_ok();
    let reads: Vec<usize> = (0..lines.len()).filter(is_read).collect();
    let at = *rng.choice(reads.get(1..)?)?;
    let data = |at: usize| lines[at].op.call().map(|call| call.data.clone());
    let earlier = reads.iter().rfind(|other| **other < at && data(**other) != data(at))?;
    let Call { data, stat, .. } = lines[*earlier].op.call()?.clone();
    let call = lines[at].op.call_mut()?;
    (call.data, call.stat) = (data, stat);
    Some(())
}

#[test]
fn valid_histories_pass() {
    for seed in 0..40 {
        let findings = checks::run(&generate(&mut Rng::with_seed(seed), 500, seed % 2 == 0));
        assert_eq!(findings, crate::Findings::default(), "seed {seed}");
    }
}

#[test]
fn stale_read_is_found_by_its_zxid_and_survives_the_cut() {
    for seed in 0..40 {
        let rng = &mut Rng::with_seed(seed);
        let mut lines = generate(rng, 200, true);
        if make_stale(rng, &mut lines).is_some() {
            let history = Op::history(lines);
            let findings = history.check();
            let anomaly = findings.anomalies.first().unwrap_or_else(|| panic!("seed {seed}"));
            let cut = history.cut(anomaly);
            assert!(cut.len() < 30 && !cut.check().anomalies.is_empty(), "seed {seed}: {anomaly:?}");
        }
    }
}

#[test]
fn search_that_runs_out_of_steps_is_unverified() {
    let lines: String = (0..14).map(|n| format!("w{n} 1 1 2 ok set-data path=/a data=v{n}\n")).collect();
    let reads: String = (0..14).map(|n| format!("w{n} 1 3 4 ok get-data path=/a data=v{n}\n")).collect();
    let history = super::history(&(lines + &reads), '-');
    let index = Index::of(operations(&history));
    let registers = Registers::within(&index, &Zxids::of(&index), 0);
    assert!(registers.checked().is_ok() && registers.unverified[0].contains("gave up"));
}

#[test]
fn long_run_of_writes_without_responses_is_searched() {
    let verdict = |version: u32| {
        let mut lines = "a 1 1 2 ok create path=/a data=first stat.version=0\n".to_owned();
        for n in 0..120 {
            let expected = if n % 4 == 0 { format!("version={n}") } else { String::new() };
            lines += &format!("w{n} 1 {0} {0} unknown set-data path=/a data=v{n} {expected}\n", 3 + n);
        }
        lines += "a 1 200 201 ok sync\n";
        lines += &format!("a 1 202 203 ok get-data path=/a data=v117 stat.version={version}\n");
        let history = super::history(&lines, '-');
        let index = Index::of(operations(&history));
        let registers = Registers::within(&index, &Zxids::of(&index), 1_000_000);
        (registers.checked().is_ok(), registers.unverified.is_empty())
    };
    assert_eq!([verdict(70), verdict(118)], [(true, true); 2]);
    assert_ne!(verdict(121), (true, true));
}

/// Bursts of writes without responses, of which some take effect. After a burst a write shows the version, or a read the data too.
fn bursts(rng: &mut Rng) -> String {
    let mut lines = "a 1 1 2 ok create path=/a data=v0 stat.version=0\n".to_owned();
    let (mut time, mut version, mut data) = (0, 0, 0);
    for _ in 0..60 {
        let (length, is_lost) = (rng.choice([0, 2, 5, 20]).unwrap(), rng.u8(..3) == 0);
        for _ in 0..length {
            time += 10;
            let expected = if rng.u8(..8) == 0 { format!("version={version}") } else { String::new() };
            lines += &format!("w{time} 1 {time} {time} unknown set-data path=/a data=v{time} {expected}\n");
            if !is_lost {
                (version, data) = (version + 1, time);
            }
        }
        time += 10;
        let (synced, asked, end) = (time + 1, time + 2, time + 3);
        if rng.bool() {
            (version, data) = (version + 1, time);
            lines += &format!("a 1 {time} {end} ok set-data path=/a data=v{data} stat.version={version}\n");
        } else {
            lines += &format!("a 1 {time} {synced} ok sync\n");
            lines += &format!("a 1 {asked} {end} ok get-data path=/a data=v{data} stat.version={version}\n");
        }
    }
    lines
}

#[test]
fn bursts_of_writes_without_responses_are_linearized() {
    for seed in 0..3 {
        let history = super::history(&bursts(&mut Rng::with_seed(seed)), '-');
        let index = Index::of(operations(&history));
        let registers = Registers::of(&index, &Zxids::of(&index));
        assert!(registers.checked().is_ok() && registers.unverified.is_empty(), "seed {seed}: {registers:?}");
    }
}

/// Writes each history on one line with the search's verdict, for `tests/porcupine`.
#[test]
#[ignore = "needs Go: .ci/porcupine"]
fn histories_for_porcupine() {
    let case = |seed| {
        let rng = &mut Rng::with_seed(seed);
        let mut lines = generate(rng, 10 + seed % 70, false);
        (0..seed % 3).for_each(|_| _ = make_stale(rng, &mut lines));
        let history: History = Op::history(lines);
        let index = Index::of(operations(&history));
        let registers = Registers::of(&index, &Zxids::of(&index));
        assert!(registers.unverified.is_empty(), "seed {seed}");
        serde_json::json!({ "seed": seed, "linearizable": registers.checked().is_ok(), "lines": index.lines })
            .to_string()
    };
    let cases: Vec<String> = (0..1500).map(case).collect();
    std::fs::write(std::env::var("PORCUPINE_HISTORIES").unwrap(), cases.join("\n")).unwrap();
}
