//! Voter changes on the leader (KIP-853): the network checks before a change is appended, and the wait for
//! its commit.

mod upkeep;

use std::time::Duration;

use highwater_core::batch::{Voter, VoterEndpoint};
use highwater_core::controller::ControllerError;
use highwater_core::quorum::{ChangeError, ReplicaKey, VoterChange};
use highwater_node::{KRAFT_FEATURE, KRAFT_VERSION, voter};
use highwater_wire::messages::ApiVersionsRequest;
use highwater_wire::{ErrorCode, Message, Str};
use tokio::time::{Instant, sleep};

use crate::api::Context;
use crate::api::forward::{self, Unreachable};
use crate::runtime::Stopped;
use crate::translate::rejection;
pub(crate) use upkeep::keep_up;

/// The interval for polling the node.
const LOOK: Duration = Duration::from_millis(10);

/// How long a change waits for replicas to fetch from a new leader, or from a quorum that they have just
/// found.
const SETTLE_MAX: Duration = Duration::from_secs(2);

impl From<Stopped> for ControllerError {
    fn from(stopped: Stopped) -> Self {
        rejection(ErrorCode::NOT_CONTROLLER, stopped)
    }
}

impl From<Unreachable> for ControllerError {
    fn from(why: Unreachable) -> Self {
        let message = format!("{why}; check that it runs at that address, and try again");
        rejection(ErrorCode::REQUEST_TIMED_OUT, message)
    }
}

/// How long to wait for a leader that has until `deadline` to commit, after its checks.
pub(crate) fn timeout(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now()) + SETTLE_MAX + forward::FORWARD_TIMEOUT
}

/// Kafka's error for a refused change.
fn refused(change: &VoterChange, why: ChangeError) -> ControllerError {
    let is_upgrade = matches!(change, VoterChange::Upgrade(_));
    let code = match why {
        ChangeError::NotLeader if is_upgrade => ErrorCode::NOT_CONTROLLER,
        _ if is_upgrade => ErrorCode::INVALID_UPDATE_VERSION,
        ChangeError::NotLeader => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ChangeError::EpochNotCommitted | ChangeError::Pending | ChangeError::NotCaughtUp => {
            ErrorCode::REQUEST_TIMED_OUT
        }
        ChangeError::Static => ErrorCode::UNSUPPORTED_VERSION,
        ChangeError::Duplicate(_) => ErrorCode::DUPLICATE_VOTER,
        ChangeError::NotFound | ChangeError::LastVoter => ErrorCode::VOTER_NOT_FOUND,
        _ => ErrorCode::INVALID_REQUEST,
    };
    rejection(code, why)
}

/// Waits until the leader would accept this change, as long as more fetches could still remove the obstacle.
async fn check(context: &Context, change: &VoterChange) -> Result<(), ControllerError> {
    use ChangeError::{EpochNotCommitted, NoMajority, NotCaughtUp};
    let deadline = Instant::now() + SETTLE_MAX;
    loop {
        let requested = change.clone();
        match context.node.call(move |node, now| node.check_voter_change(now, &requested)).await? {
            Err(EpochNotCommitted | NotCaughtUp | NoMajority) if Instant::now() < deadline => {
                sleep(LOOK).await
            }
            checked => return checked.map_err(|why| refused(change, why)),
        }
    }
}

/// Makes a change. With a deadline, waits until it is committed.
pub(crate) async fn change(
    context: &Context,
    change: VoterChange,
    deadline: Option<Instant>,
) -> Result<(), ControllerError> {
    check(context, &change).await?;
    let append = context.node.call(move |node, now| {
        let recorded = node.quorum().recorded_voters().map_or(&[][..], |(_, voters)| voters);
        if matches!(&change, VoterChange::Update(voter) if recorded.contains(voter)) {
            return Ok(None);
        }
        let extent = node.change_voters(now, &change).map_err(|why| refused(&change, why))?;
        let voters: Vec<i32> = node.quorum().voters().ids().map(|id| id.0).collect();
        tracing::info!("the voters from offset {} on: {voters:?}", extent.end - 1);
        Ok::<_, ControllerError>(Some(extent))
    });
    let (Some(extent), Some(deadline)) = (append.await??, deadline) else { return Ok(()) };
    loop {
        let look = context.node.look(move |node| {
            let quorum = node.quorum();
            let is_there = quorum.epoch() == extent.epoch || quorum.log().holds(extent.end, extent.epoch);
            (
                is_there && quorum.high_watermark() >= Some(extent.end),
                quorum.epoch_start().is_some() && is_there,
            )
        });
        let (code, why) = match look.await? {
            (true, _) => return Ok(()),
            (_, false) => (ErrorCode::NOT_LEADER_OR_FOLLOWER, "the leader changed"),
            _ if Instant::now() >= deadline => (ErrorCode::REQUEST_TIMED_OUT, "the request timed out"),
            _ => {
                sleep(LOOK).await;
                continue;
            }
        };
        let why = format!(
            "{why} before the change was committed; it may still take effect, so describe the quorum"
        );
        return Err(rejection(code, why));
    }
}

/// Asks a controller which levels of `kraft.version` it supports. That also verifies its endpoints.
async fn probe(
    context: &Context,
    mut voter: Voter,
    unsupported: ErrorCode,
) -> Result<Voter, ControllerError> {
    let id = voter.key.id;
    let name = Str::from_static("highwater");
    let request = ApiVersionsRequest { client_software_name: name.clone(), client_software_version: name };
    let (address, version) =
        (context.node.controllers.pick(&voter.endpoints), *ApiVersionsRequest::VERSIONS.end());
    let response = forward::ask_at(context, id, address, &request, version, forward::FORWARD_TIMEOUT).await?;
    let feature = response.supported_features.iter().find(|feature| feature.name == KRAFT_FEATURE);
    (voter.kraft_version_min, voter.kraft_version_max) =
        feature.map_or((0, 0), |it| (it.min_version, it.max_version));
    if (voter.kraft_version_min..=voter.kraft_version_max).contains(&KRAFT_VERSION) {
        return Ok(voter);
    }
    let why =
        format!("controller {} does not support {KRAFT_FEATURE} {KRAFT_VERSION}; upgrade its software", id.0);
    Err(rejection(unsupported, why))
}

/// The entry that a new voter would get, if it can be added now.
pub(crate) async fn plan_addition(
    context: &Context,
    key: ReplicaKey,
    endpoints: Vec<VoterEndpoint>,
) -> Result<Voter, ControllerError> {
    if context.node.controllers.pick(&endpoints).is_none() {
        let name = context.config.controller_listener_names.first().map_or("", String::as_str);
        let why = format!("the new voter has no listener {name}; add it to its controller.listener.names");
        return Err(rejection(ErrorCode::INVALID_REQUEST, why));
    }
    let voter = voter(key, endpoints);
    check(context, &VoterChange::Add(voter.clone())).await?;
    probe(context, voter, ErrorCode::INVALID_REQUEST).await
}

/// The change that upgrades `kraft.version` to this level, or `None` if it is already there. Every voter and
/// every broker must support the level.
pub(crate) async fn plan_upgrade(
    context: &Context,
    level: i16,
) -> Result<Option<VoterChange>, ControllerError> {
    let invalid = |why: String| Err(rejection(ErrorCode::INVALID_UPDATE_VERSION, why));
    let plan = context.node.call(move |node, now| {
        let (current, image) = (node.kraft_version(), node.image());
        if !node.quorum().is_active() {
            return Err(ControllerError::not_controller());
        }
        if level == current {
            return Ok(None);
        }
        if level != KRAFT_VERSION {
            return invalid(format!(
                "{KRAFT_FEATURE} is at {current} and cannot go to {level}: it only goes from 0 to 1"
            ));
        }
        if image.metadata_version().is_none_or(|version| !version.has_dynamic_voters()) {
            return invalid(format!(
                "{KRAFT_FEATURE} {level} needs metadata.version 3.9-IV0; upgrade that first"
            ));
        }
        for (id, broker) in image.brokers() {
            if broker.features.get(KRAFT_FEATURE).is_none_or(|(_, highest)| *highest < level) {
                let id = id.0;
                return invalid(format!(
                    "broker {id} does not support {KRAFT_FEATURE} {level}; upgrade or unregister it"
                ));
            }
        }
        Ok(Some(node.running_voters(now)))
    });
    let Some(running) = plan.await?? else { return Ok(None) };
    let mut voters = Vec::new();
    for key in running {
        let voter = voter(key, context.node.controllers.endpoints(key.id));
        voters.push(probe(context, voter, ErrorCode::INVALID_UPDATE_VERSION).await?);
    }
    let upgrade = VoterChange::Upgrade(voters);
    check(context, &upgrade).await?;
    Ok(Some(upgrade))
}
