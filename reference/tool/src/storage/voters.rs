//! The voters that `storage format` starts a quorum with (KIP-853).

use highwater_core::batch::{Voter, VoterEndpoint};
use highwater_core::quorum::{ReplicaKey, Voters};
use highwater_log::files::uuid;
use highwater_server_config::{ServerConfig, parse_voter};

use super::{FormatArgs, random_uuid};
use crate::ToolError;

/// The initial voters, if this node is one of them.
pub(super) fn initial(args: &FormatArgs, config: &ServerConfig) -> Result<Option<Vec<Voter>>, ToolError> {
    let refuse = |message: &str| Err(ToolError::Refused(message.to_owned()));
    if !args.standalone && args.initial_controllers.is_none() {
        if config.roles.controller && config.voters.is_empty() && !args.no_initial_controllers {
            return refuse(
                "Because controller.quorum.voters is not set on this controller, you must specify one of the following: \
                 --standalone, --initial-controllers, or --no-initial-controllers.",
            );
        }
        return Ok(None);
    }
    if !config.voters.is_empty() {
        return refuse(
            "--standalone and --initial-controllers do not go with controller.quorum.voters. Omit the flag for static voters, \
             or set controller.quorum.bootstrap.servers instead.",
        );
    }
    let voters = match &args.initial_controllers {
        Some(list) => list.split(',').map(|text| listed(text.trim(), config)).collect::<Result<_, _>>()?,
        None if !config.roles.controller => {
            return refuse("--standalone is for a controller. Omit it, or add controller to process.roles.");
        }
        None => {
            vec![voter(ReplicaKey { id: config.node_id, directory: random_uuid() }, fixed_endpoints(config)?)]
        }
    };
    if Voters::recorded(&voters).is_err() {
        return refuse(
            "--initial-controllers: expected each node id once, and at most 64. Correct the list.",
        );
    }
    let votes = voters.iter().any(|voter| voter.key.id == config.node_id);
    match (config.roles.controller, votes) {
        (false, true) => {
            refuse("--initial-controllers lists this node, which is not a controller. Correct the list.")
        }
        _ => Ok(votes.then_some(voters)),
    }
}

/// Parses `ID@HOST:PORT:DIRECTORY`.
fn listed(text: &str, config: &ServerConfig) -> Result<Voter, ToolError> {
    let parsed = text.rsplit_once(':').and_then(|(front, directory)| {
        Some((parse_voter(front)?, uuid::parse(directory).filter(|id| id.0 != 0)?))
    });
    let Some(((id, host, port), directory)) = parsed else {
        return Err(ToolError::Refused(format!(
            "--initial-controllers: found {text:?}, expected ID@HOST:PORT:DIRECTORY. Take each DIRECTORY from `highwater storage random-uuid`."
        )));
    };
    let name = config.controller_listener_names.first().cloned().unwrap_or_default();
    Ok(voter(ReplicaKey { id, directory }, vec![VoterEndpoint { name, host: host.to_owned(), port }]))
}

fn voter(key: ReplicaKey, endpoints: Vec<VoterEndpoint>) -> Voter {
    Voter { key, endpoints, kraft_version_min: 0, kraft_version_max: 1 }
}

/// A controller's endpoints, as far as its property file determines them.
pub(crate) fn fixed_endpoints(config: &ServerConfig) -> Result<Vec<VoterEndpoint>, ToolError> {
    let endpoints = config.controller_endpoints(&|_| None);
    match endpoints.iter().find(|endpoint| endpoint.port == 0) {
        Some(VoterEndpoint { name, .. }) => Err(ToolError::Refused(format!(
            "listeners: found port 0 for {name}, expected a port at which other controllers can reach this one. Choose one."
        ))),
        None => Ok(endpoints),
    }
}
