//! The suite's names for the quorum's messages.

use highwater_quorum::Request;

use highwater_conformance_suite::scenario::Kind;

pub(super) fn kind_of(request: &Request) -> Kind {
    match request {
        Request::Vote(_) => Kind::Vote,
        Request::BeginQuorumEpoch(_) => Kind::Announcement,
        Request::EndQuorumEpoch(_) => Kind::Resignation,
        Request::Fetch(_) => Kind::Position,
        Request::FetchSnapshot(_) => Kind::Other,
    }
}

pub(super) fn kind_of_response(request: Kind) -> Kind {
    match request {
        Kind::Vote => Kind::VoteAnswer,
        Kind::Announcement => Kind::AnnouncementAnswer,
        Kind::Resignation => Kind::ResignationAnswer,
        Kind::Position => Kind::Records,
        other => other,
    }
}

/// A short description of a request.
pub(super) fn describe(request: &Request) -> String {
    match request {
        Request::Vote(vote) => {
            let name = if vote.pre_vote { "pre-vote, epoch" } else { "epoch" };
            format!("{name} {}, log end {} in epoch {}", vote.epoch, vote.last_offset, vote.last_epoch)
        }
        Request::BeginQuorumEpoch(begin) => format!("epoch {}", begin.epoch),
        Request::EndQuorumEpoch(end) => format!("epoch {}", end.epoch),
        Request::Fetch(fetch) => {
            format!("epoch {}, from {} in epoch {}", fetch.epoch, fetch.offset, fetch.last_epoch)
        }
        Request::FetchSnapshot(fetch) => {
            format!("snapshot {} in epoch {}", fetch.snapshot.end, fetch.snapshot.epoch)
        }
    }
}
