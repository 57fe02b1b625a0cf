//! Progress once faults stop. The player repeats this check until it passes or its time is up.

use std::collections::BTreeMap;

use crate::checks::Outcome;
use crate::scenario::Client;
use crate::targets::ensemble::CandidateStatus;
use crate::wording::names_or;
use crate::{checks, ensure};

/// The standing of every candidate.
pub(crate) struct Standings<'a>(pub(crate) &'a BTreeMap<Client, CandidateStatus>);

fn one_leads_and_the_others_wait(Standings(statuses): &Standings<'_>) -> Outcome {
    let (mut leading, mut waiting, mut without) = (Vec::new(), 0, Vec::new());
    for (client, status) in *statuses {
        match (status.offers, status.leads) {
            (_, Some(_)) => leading.push(client),
            (true, None) => waiting += 1,
            (false, None) => without.push(client),
        }
    }
    ensure!(
        leading.len() == 1 && without.is_empty(),
        "one to lead, and all others to wait",
        "{} leading, {waiting} waiting, {} without an offer",
        names_or(&leading, "nobody"),
        names_or(&without, "nobody")
    );
    Ok(())
}

checks! {
    Standings<'_>: ["zk-election/liveness/1" => one_leads_and_the_others_wait];
}
