//! A broker that is still loading a coordinator's partition must not pass an incomplete list off as whole.

use std::sync::atomic::{AtomicBool, Ordering};

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::{DescribeTransactionsRequest, ListGroupsRequest, ListTransactionsRequest};
use highwater_wire::{ErrorCode, Str};

use super::requests::Request;
use super::script::Script;
use super::transactions::Producer;
use crate::workload::scripts::{End, Stage, Step, sleep_ms, together};

/// The pause between two looks at a node. A load may not take much longer.
const LOOK_MS: u64 = 20;
/// The same for a node that is down.
const DOWN_MS: u64 = 100;
const RESPONSE_MS: i32 = 1000;

/// How many lists in a row must lack the name. Around a single one, a load could have ended and another begun.
const LISTS: usize = 2;

/// A request about the script's name, a request for a list, and whether its response has the name.
struct Watch<D, L: Request> {
    describe: D,
    list: L,
    has: fn(&L::Part, &Str) -> bool,
    /// Whether a list came between two responses that said the name's partition was loading.
    is_checked: AtomicBool,
}

impl<D: Request, L: Request> Watch<D, L> {
    /// Looks at all nodes while they restart.
    async fn through_restart(&self, s: &mut Script) -> Step {
        if !s.attempt.has_restart() {
            return Err(End::NotDrawn("nodes that can restart"));
        }
        s.await_stage(Stage::LastMoment).await?;
        let looks = Vec::from_iter(s.client.nodes().into_iter().map(|node| self.look_at(s.fork(), node)));
        tokio::select! {
            biased;
            result = together(looks) => result?,
            result = s.await_stage(Stage::Restarted) => result?,
        }
        match self.is_checked.load(Ordering::Relaxed) {
            true => Ok(()),
            false => Err(End::NotDrawn("a coordinator that is seen loading")),
        }
    }

    /// Ends only with a failure.
    async fn look_at(&self, mut s: Script, node: Node) -> Step {
        let step = format!("whether {:?} succeeds without a name that is being loaded", L::API_KEY);
        // Whether the list since the last look lacked the name, if there was one.
        let (mut last, mut incomplete) = (None, 0);
        loop {
            let code = s.once(node, self.describe.clone(), RESPONSE_MS).await?.map(|(code, _)| code);
            if code != Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) {
                (last, incomplete) = (None, 0);
                sleep_ms(if code.is_some() { LOOK_MS } else { DOWN_MS }).await;
                continue;
            }
            if let Some(is_lacking) = last {
                self.is_checked.store(true, Ordering::Relaxed);
                incomplete = if is_lacking { incomplete + 1 } else { 0 };
                s.attempt.same_data(&step, incomplete >= LISTS, false)?;
                if !is_lacking {
                    sleep_ms(LOOK_MS).await;
                }
            }
            let found = s.once(node, self.list.clone(), RESPONSE_MS).await?;
            last =
                Some(found.is_some_and(|(code, all)| code == ErrorCode::NONE && !(self.has)(&all, &s.name)));
        }
    }
}

pub(super) async fn loading_groups(s: &mut Script) -> Step {
    s.create_group(1).await?;
    let watch = Watch::<_, ListGroupsRequest> {
        describe: s.describe_group(),
        list: ListGroupsRequest { states_filter: vec!["Empty".into()], types_filter: Vec::new() },
        has: |all, name| all.groups.iter().any(|it| it.group_id == *name),
        is_checked: AtomicBool::new(false),
    };
    watch.through_restart(s).await
}

pub(super) async fn loading_transactions(s: &mut Script) -> Step {
    let producer = Producer::newest(s).await?;
    let watch = Watch::<_, ListTransactionsRequest> {
        describe: DescribeTransactionsRequest { transactional_ids: vec![s.name.clone()] },
        list: ListTransactionsRequest { producer_id_filters: vec![producer.id], ..Default::default() },
        has: |all, name| all.transaction_states.iter().any(|it| it.transactional_id == *name),
        is_checked: AtomicBool::new(false),
    };
    watch.through_restart(s).await
}
