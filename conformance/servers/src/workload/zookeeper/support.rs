//! Finds out what the servers offer, and where they differ from ZooKeeper in ways that its clients tolerate.

use highwater_conformance_history::zookeeper::{Call, Op};

use super::connection::Report;
use super::requests::{Layout, OPEN, multi, on, ping};
use super::scripts::{CURRENT, ZNODES};
use super::session::Session;
use super::{Context, Nemesis, Stop, TIMEOUT};

/// What a server is taken for if it does not say its version.
const OLDEST: (u32, u32) = (3, 4);

/// How often each rejected write is sent. Someone else's clients may write between any two.
const REPETITIONS: usize = 3;

pub(super) struct Support {
    /// The oldest major and minor version among the servers.
    pub(super) release: (u32, u32),
    /// Whether they answer `srvr`.
    pub(super) has_reports: bool,
    pub(super) has_acls: bool,
}

/// Servers that report the current release must be like it.
pub(super) async fn find(context: &Context<Op>, nemesis: &mut Nemesis<'_, Op>) -> Result<Support, Stop> {
    let (statuses, node) = (&context.statuses, context.nodes()[0]);
    let mut session = Session::new(context, "init", TIMEOUT);
    nemesis.until("a session", async || session.connect(node).await).await?;
    let mut releases = Vec::new();
    for address in context.addresses.values().filter(|_| nemesis.may_send_srvr()) {
        releases.extend(Report::of(address).await.map(|report| report.release.unwrap_or(OLDEST)));
    }
    let (release, has_reports) = (releases.iter().copied().min().unwrap_or(OLDEST), !releases.is_empty());
    if !has_reports {
        statuses.leave_out("aiming faults at the leader, and reads after sync, which need `srvr`".to_owned());
    }
    for ((major, minor), what) in
        [((3, 5), "create2, containers and removing watches"), ((3, 6), "persistent watches and multi-reads")]
    {
        if release < (major, minor) {
            statuses.leave_out(format!("{what}, since the servers do not report {major}.{minor} or later"));
        }
    }

    session.user = Some("alice");
    let authenticate = async || match (session.connect(node).await, session.auth_error.take()) {
        (_, Some(error)) if release < CURRENT => Ok(Some(error)),
        (connected, _) => connected.map(|()| None),
    };
    let refusal = nemesis.until("a session with digest authentication", authenticate).await?;
    refusal.iter().for_each(|error| statuses.leave_out(format!("ACLs ({error})")));
    session.close().await;
    Ok(Support { release, has_reports, has_acls: refusal.is_none() })
}

/// See [`Context::has_exact_zxids`]. A server may differ for some errors only. The workload's znodes must exist.
pub(super) async fn has_exact_zxids(
    context: &Context<Op>,
    session: &mut Session,
    layout: &Layout,
    nemesis: &mut Nemesis<'_, Op>,
) -> Result<bool, Stop> {
    let (root, absent) = (on(&layout.root), on(format!("{}/absent", layout.root)));
    let write = |call: &Call| Call { data: Some(String::new()), acl: Some(OPEN.to_owned()), ..call.clone() };
    let outdated = Call { version: Some(i32::MAX), ..root.clone() };
    let rejected = [
        Op::Create(write(&root)),
        Op::Delete(root),
        Op::Delete(absent.clone()),
        Op::SetData(write(&absent)),
        Op::SetData(write(&outdated)),
        multi(vec![Op::Delete(absent)]),
    ];
    let send = async || {
        let mut zxids = Vec::new();
        for op in rejected.iter().flat_map(|op| std::iter::repeat_n(op, REPETITIONS)).cloned().chain([ping()])
        {
            session.call_on(context.nodes()[0], vec![op]).await?;
            zxids.push(session.header_zxid);
        }
        Ok(zxids)
    };
    let mut zxids = nemesis.until("writes to be rejected", send).await?;
    let of_ping = zxids.pop();
    let found = match zxids.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => format!("two rejected writes had the zxid {:#x}", pair[0]),
        None if of_ping < zxids.last().copied() => "a ping lacked the zxid of the write before it".to_owned(),
        None => return Ok(true),
    };
    context
        .statuses
        .leave_out("the zxids of rejected writes and pings, which are not ZooKeeper's".to_owned());
    if layout.release >= CURRENT {
        context.statuses.violate(ZNODES, found);
    }
    Ok(false)
}
