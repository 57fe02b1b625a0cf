//! Scripts about what the four-letter words report, where that is exact in ZooKeeper.

use highwater_conformance_history::operation::Node;
use highwater_jute::connect::ConnectRequest;
use highwater_jute::request::{SetDataRequest, watcher};
use highwater_jute::{CreateMode, Request};

use super::client::{Client, Script, create, create_as, delete, exists, multi, new_session, watching};
use super::watches::{PERSISTENT, RECURSIVE, add, of_kind};
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms, sorted, wrong};
use crate::workload::zookeeper::connection::{Report, ask_word};
use crate::workload::zookeeper::numbers::{metric, number};
use crate::workload::zookeeper::{CONNECTIONS, LOG_DIRECTORY};

const COUNTS: [&str; 5] =
    ["znode_count", "ephemerals_count", "approximate_data_size", "watch_count", "global_sessions"];

/// How often `mntr` is asked for a change that may follow its response.
const POLLS: usize = 5;

/// The indented lines under a heading.
fn under(answer: &str, heading: &str) -> Vec<String> {
    let lines = answer.lines().skip_while(|line| *line != heading).skip(1);
    sorted(lines.map_while(|line| line.strip_prefix('\t')).map(str::to_owned))
}

pub(super) fn lacks(key: &str) -> End {
    End::Unsupported(format!("cons or srvr has no field {key}"))
}

impl Script {
    pub(super) async fn word(&mut self, node: Node, word: &str) -> Step<String> {
        loop {
            match ask_word(&self.context.addresses[&node], word).await {
                Ok(answer) if answer.contains("not in the whitelist") => {
                    return Err(End::Unsupported(format!("the servers do not answer `{word:.4}`")));
                }
                Ok(answer) if !answer.is_empty() && !answer.contains("not currently serving") => {
                    return Ok(answer);
                }
                other => self.attempt.retry(wrong(&word[..4], &other, &"an answer")).await?,
            }
        }
    }

    async fn counts(&mut self, node: Node) -> Step<Vec<i64>> {
        let answer = self.word(node, "mntr").await?;
        let counts: Option<_> = COUNTS.iter().map(|name| metric(&answer, name)).collect::<Result<_, _>>()?;
        counts.ok_or_else(|| End::Unsupported("`mntr` lacks some of ZooKeeper's counts".to_owned()))
    }

    /// Returns the first request of a new session that changes the [`COUNTS`] wrongly, and how.
    async fn miscounted(&mut self, node: Node) -> Step<Option<String>> {
        let mut client = self.open(Some(node)).await?;
        let [a, b] = ["a", "b"].map(|name| self.path(&format!("{:x}{name}", client.session.session_id)));
        let size = (a.len() + b"first".len()) as i64;
        let write = |data| Request::SetData(SetDataRequest { path: a.clone(), data, version: -1 });
        let steps = [
            (create(&a), [1, 0, size, 0, 0]),
            (create_as(&b, CreateMode::Ephemeral), [1, 1, size, 0, 0]),
            (multi([delete(&b), create(&a)]), [0; 5]),
            (Request::GetData(watching(&a)), [0, 0, 0, 1, 0]),
            (Request::Exists(watching(&a)), [0; 5]),
            (Request::GetChildren(watching(&a)), [0, 0, 0, 1, 0]),
            (write(None), [0, 0, -5, -1, 0]),
            (write(Some(vec![1; 100])), [0, 0, 100, 0, 0]),
            (delete(&a), [-1, 0, -size - 95, -1, 0]),
            (add(&a, PERSISTENT), [0, 0, 0, 2, 0]),
            (add(&b, RECURSIVE), [0, 0, 0, 1, 0]),
            (Request::RemoveWatches(of_kind(&a, watcher::ANY)), [0, 0, 0, -2, 0]),
            (Request::CloseSession(()), [-1, -1, -size, -1, -1]),
        ];
        let mut before = self.counts(node).await?;
        for (request, expected) in steps {
            let (op, mut found) = (request.op(), Vec::new());
            client.ok("a change of the counts", request).await?;
            for poll in 0..POLLS {
                sleep_ms(20 * poll as u64).await;
                found = self.counts(node).await?.iter().zip(&before).map(|(now, then)| now - then).collect();
                if found == expected {
                    break;
                }
            }
            if found != expected {
                return Ok(Some(format!("{op} changes {COUNTS:?} by {found:?}, not by {expected:?}")));
            }
            before.iter_mut().zip(expected).for_each(|(count, change)| *count += change);
        }
        Ok(None)
    }

    /// How far `srvr`'s zxid, its node count and that of `mntr` are from what a client reads.
    async fn differences(&mut self, client: &mut Client) -> Step<[Option<i64>; 3]> {
        // ZooKeeper holds the root twice.
        let (nodes, node) = (i64::from(client.descendants("/").await?) + 2, client.node());
        let report = Report::of(&self.context.addresses[&node]).await.ok();
        let served = number(&self.word(node, "srvr").await?, "Node count: ")?;
        let monitored = metric(&self.word(node, "mntr").await?, COUNTS[0])?;
        Ok([
            report.map(|it| it.zxid - client.zxid),
            served.map(|it| it - nodes),
            monitored.map(|it| it - nodes),
        ])
    }
}

/// No other script acts in this stage. Their sessions may expire in it, so each comparison is repeated until it holds.
pub(super) async fn monitored_counts(s: &mut Script) -> Step {
    s.begin().await?;
    s.attempt.await_stage(Stage::StillLost).await?;
    let (lost, nodes, voters) = (s.attempt.lost()?, s.context.nodes(), s.context.voters);
    for (place, &node) in nodes.iter().enumerate().filter(|(_, node)| **node != lost) {
        eventually!(s, "a wrong count in mntr", s.miscounted(node).await?, None);
        let mut client = s.open(Some(node)).await?;
        eventually!(
            s,
            "the errors in the zxid and the node counts",
            s.differences(&mut client).await?,
            [Some(0); 3]
        );
        let mode = match s.word(node, "srvr").await?.contains("Mode: leader") {
            true => "leader",
            false if place < voters => "follower",
            false => "observer",
        };
        let learners = [nodes.len() - 2, voters - 2, nodes.len() - voters];
        eventually!(
            s,
            "the state, and a leader's learners, followers and observers",
            {
                let answer = s.word(node, "mntr").await?;
                let count = |name| metric(&answer, name);
                let counts = [count("learners")?, count("synced_followers")?, count("synced_observers")?];
                client.ok("a server that still serves", exists("/")).await?;
                (answer.contains(&format!("zk_server_state\t{mode}")), (mode == "leader").then_some(counts))
            },
            (true, (mode == "leader").then_some(learners.map(|count| Some(count as i64))))
        );
    }
    Ok(())
}

/// Each server lists a session's connection, data watches and ephemeral znodes, and forgets them with it.
pub(super) async fn listed_sessions(s: &mut Script) -> Step {
    s.begin().await?;
    for node in s.context.nodes() {
        let mut client = s.open(Some(node)).await?;
        let id = format!("{:#x}", client.session.session_id);
        let [owned, absent] = ["owned", "absent"].map(|name| s.path(&format!("{name}-{node}")));
        client.ok("an ephemeral znode", create_as(&owned, CreateMode::Ephemeral)).await?;
        client.ok("a data watch", Request::GetData(watching(&owned))).await?;
        client.ok("a child watch", Request::GetChildren(watching(&s.root))).await?;
        client.gets("a missing znode", Request::Exists(watching(&absent)), "NoNode").await?;
        let connection = format!(",to={},", client.session.timeout);
        let has_connection = |answer: String| {
            answer.lines().any(|line| line.contains(&format!(",sid={id},")) && line.contains(&connection))
        };
        let listed = async |s: &mut Script| {
            let watches =
                [under(&s.word(node, "wchc").await?, &id), under(&s.word(node, "wchp").await?, &owned)];
            let znodes = under(&s.word(node, "dump").await?, &format!("{id}:"));
            Ok::<_, End>((watches, znodes, has_connection(s.word(node, "cons").await?)))
        };
        let expected = ([vec![absent.clone(), owned.clone()], vec![id.clone()]], vec![owned.clone()], true);
        eventually!(
            s,
            "a session in wchc, wchp, dump and cons",
            {
                client.ok("a live session", exists("/")).await?;
                listed(s).await?
            },
            expected.clone()
        );
        client.ok("a session", Request::CloseSession(())).await?;
        eventually!(s, "a closed session in wchc, wchp, dump and cons", listed(s).await?, Default::default());
    }
    Ok(())
}

/// `conf` has each server's role, the drawn settings, and the bounds that sessions get.
pub(super) async fn reported_settings(s: &mut Script) -> Step {
    for (place, node) in s.context.nodes().into_iter().enumerate() {
        let answer = s.word(node, "conf").await?;
        let mut expected = vec![("peerType", i64::from(place >= s.context.voters))];
        expected
            .extend(s.context.settings.get(CONNECTIONS).and_then(|it| Some((CONNECTIONS, it.parse().ok()?))));
        for (key, timeout) in [("minSessionTimeout", 1), ("maxSessionTimeout", i32::MAX)] {
            let client = s.connect(Some(node), ConnectRequest { timeout, ..new_session() }).await?;
            expected.push((key, client.session.timeout.into()));
        }
        for (key, value) in expected {
            // A standalone server has no role.
            let found = number(&answer, &format!("{key}="))?.unwrap_or(value);
            same(&format!("{key} in conf"), found, value)?;
        }
        let [data, log] =
            ["dataDir=", "dataLogDir="].map(|key| answer.lines().find_map(|line| line.strip_prefix(key)));
        if s.context.settings.contains_key(LOG_DIRECTORY) {
            same("whether conf has dataDir as dataLogDir", data.is_some() && data == log, false)?;
        }
    }
    Ok(())
}

/// Eight bytes follow `stmk`. The last mask is the default.
pub(super) async fn trace_mask(s: &mut Script) -> Step {
    let node = s.context.nodes()[0];
    for (low_bytes, mask) in [("\0\x02", "2"), ("\x01\x32", "306")] {
        same(
            "the answer to stmk",
            s.word(node, &format!("stmk\0\0\0\0\0\0{low_bytes}")).await?.trim(),
            mask,
        )?;
        same("the answer to gtmk", s.word(node, "gtmk").await?.trim(), mask)?;
    }
    Ok(())
}
