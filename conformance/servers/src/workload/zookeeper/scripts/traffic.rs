//! Scripts about the packets and last requests that `cons` and `srvr` report.

use std::collections::BTreeMap;

use highwater_jute::{CreateMode, Request};

use super::client::{
    Client, OK, Script, create, create_as, delete, exists, multi, on, reading, set, watching,
};
use super::words::lacks;
use crate::workload::scripts::{Stage, Step, eventually};
use crate::workload::zookeeper::numbers::parsed;

const NO_NODE: &str = "NoNode";

/// Requests that can be repeated, each with its result. Then the last one's name in `cons`, and how many events they cause.
type Requests = (Vec<(Request, &'static str)>, &'static str, i64);

fn count(fields: &BTreeMap<String, String>, key: &str) -> Step<i64> {
    parsed(key, fields.get(key).map(String::as_str))?.ok_or_else(|| lacks(key))
}

impl Script {
    /// The fields of a session's connection in `cons`, and the packets that `srvr` counts for all connections.
    async fn traffic(&mut self, client: &Client) -> Step<BTreeMap<String, String>> {
        let (node, id) = (client.node(), format!(",sid={:#x},", client.session.session_id));
        let (connections, server) = (self.word(node, "cons").await?, self.word(node, "srvr").await?);
        let line = connections.lines().find(|line| line.contains(&id)).unwrap_or_default();
        let fields = line.split(['(', ',', ')']).filter_map(|field| field.split_once('='));
        let totals = server.lines().filter_map(|line| line.split_once(": "));
        Ok(fields.chain(totals).map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    /// Sends the requests. Returns the first field that counts them wrongly, and its value.
    async fn miscounted_packets(&mut self, client: &mut Client, all: &Requests) -> Step<Option<String>> {
        let (requests, name, events) = all;
        let before = self.traffic(client).await?;
        for (request, result) in requests {
            client.gets("a request that is counted", request.clone(), result).await?;
        }
        let after = self.traffic(client).await?;
        let received = requests.len() as i64;
        let sent = received + events;
        for (key, expected) in [
            ("recved", received..=received),
            ("sent", sent..=sent),
            ("Received", received..=i64::MAX),
            ("Sent", sent..=i64::MAX),
        ] {
            let growth = count(&after, key)?.saturating_sub(count(&before, key)?);
            if !expected.contains(&growth) {
                return Ok(Some(format!(
                    "{key} grows by {growth} with {received} requests and {events} events"
                )));
            }
        }
        let (xid, zxid) = (format!("{:#x}", client.xid), format!("{:#x}", client.zxid));
        let last = [("queued", "0"), ("lop", *name), ("lcxid", &xid), ("lzxid", &zxid)];
        for (key, expected) in last {
            let found = after.get(key).ok_or_else(|| lacks(key))?;
            if found != expected {
                return Ok(Some(format!("{key} is {found} instead of {expected}")));
            }
        }
        Ok(None)
    }

    /// Whether `crst` and `srst` lower the counts of received packets, which otherwise only grow.
    async fn resets(&mut self, client: &mut Client) -> Step<[bool; 2]> {
        let mut are_reset = [false; 2];
        for ((word, key), is_reset) in
            [("crst", "recved"), ("srst", "Received")].into_iter().zip(&mut are_reset)
        {
            client.post(vec![exists("/"); 20]).await?;
            client.skip_responses().await?;
            let before = count(&self.traffic(client).await?, key)?;
            self.word(client.node(), word).await?;
            *is_reset = count(&self.traffic(client).await?, key)? < before;
        }
        Ok(are_reset)
    }
}

/// Each server counts a connection's packets, and knows its last request. A field that it lacks is not compared.
pub(super) async fn counted_packets(s: &mut Script) -> Step {
    s.begin().await?;
    let (root, absent, nodes) = (&s.root.clone(), &s.path("absent"), s.context.nodes());
    let table: [Requests; 12] = [
        (vec![(exists(root), OK), (exists("/"), OK), (set(root), OK)], "SETD", 0),
        (vec![(Request::GetData(watching(root)), OK), (set(root), OK)], "SETD", 1),
        (vec![(exists(absent), NO_NODE)], "EXIS", 0),
        (vec![(Request::GetData(reading(root)), OK)], "GETD", 0),
        (vec![(Request::GetChildren(reading(root)), OK)], "GETC", 0),
        (vec![(Request::Sync(on(root)), OK)], "SYNC", 0),
        (vec![(create_as(&s.path("n"), CreateMode::PersistentSequential), OK)], "CREA", 0),
        (
            vec![(Request::Exists(watching(absent)), NO_NODE), (create(absent), OK), (delete(absent), OK)],
            "DELE",
            1,
        ),
        (vec![(multi([set(root)]), OK)], "MULT", 0),
        // The leader refuses these, so no server processes them.
        (vec![(create(root), "NodeExists")], "NA", 0),
        (vec![(set(absent), NO_NODE)], "NA", 0),
        (vec![(delete(absent), NO_NODE)], "NA", 0),
    ];
    // A leader and a follower each get all rows. The other servers share them.
    let roles = [s.server(true).await, s.server(false).await];
    for (place, &node) in nodes.iter().enumerate() {
        let mut client = s.open(Some(node)).await?;
        let (first, stride) = if roles.contains(&Some(node)) { (0, 1) } else { (place, nodes.len()) };
        for requests in table.iter().skip(first).step_by(stride) {
            let step = "a wrong field in cons or srvr";
            eventually!(s, step, s.miscounted_packets(&mut client, requests).await?, None);
        }
    }
    Ok(())
}

/// It waits until [`counted_packets`] has ended.
pub(super) async fn reset_counts(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Busy).await?;
    for node in s.context.nodes() {
        let mut client = s.open(Some(node)).await?;
        eventually!(s, "whether crst and srst reset the counts", s.resets(&mut client).await?, [true; 2]);
        // A ping has no xid of its own, so that of the last request stays forgotten.
        s.word(node, "crst").await?;
        eventually!(
            s,
            "lop and lcxid in cons after crst and a ping",
            {
                client.ping().await?;
                let mut fields = s.traffic(&client).await?;
                (fields.remove("lop").ok_or_else(|| lacks("lop"))?, fields.remove("lcxid"))
            },
            ("PING".to_owned(), None)
        );
    }
    Ok(())
}
