//! Converts a played scenario into a story, the format that the models' counterexample renderers draw.
//!
//! - Each scenario step is a story step. Expectations that hold are omitted, since nothing happens in them.
//! - A node's changes in a step are derived from its views before and after, and follow its messages.
//! - A story that ends in a failure is shown as a violation, and one that passes as a witness.

mod cluster;
mod ensemble;
mod quorum;

use highwater_model::trace::{Event, Lane, LaneKind, LaneView, Mark, Scene, Step, Story};

use crate::play::{self, Played};
use crate::scenario::{Member, Scenario, ScenarioKind};
use crate::wording::{first_line, when};

/// What a story is about.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    /// The case's id.
    pub id: &'a str,
    /// The scenario that was played.
    pub scenario: &'a Scenario,
    /// The name of the target it was played on.
    pub target: &'a str,
    /// The flaw that was enabled in the target.
    pub flaw: Option<&'a str>,
    /// The command that repeats it.
    pub repeat: &'a str,
}

/// A story step under construction.
struct Draft {
    action: String,
    events: Vec<Event>,
    lanes: Vec<LaneView>,
    /// Whether nothing happens in it.
    is_quiet: bool,
    /// The lane that it is about.
    about: usize,
}

/// Builds the story of a played scenario.
pub fn tell(subject: &Subject<'_>, played: &Played) -> Story {
    let Subject { id, scenario, target, flaw, repeat } = subject;
    let node = |member: &Member| Lane { name: member.to_string(), kind: LaneKind::Node };
    let mut lanes: Vec<Lane> = scenario.members().iter().map(node).collect();
    let client = |name: String| Lane { name, kind: LaneKind::Client };
    let mut drafts = match scenario.about() {
        ScenarioKind::Quorum => quorum::steps(scenario, played),
        ScenarioKind::Cluster => {
            lanes.push(client("clients".to_owned()));
            cluster::steps(scenario, played)
        }
        ScenarioKind::Ensemble => {
            lanes.extend(ensemble::clients(scenario).iter().map(|name| client(name.to_string())));
            ensemble::steps(scenario, played)
        }
    };
    let undrawn = play::scenes::undrawn(played.scenes.len());
    let last_undrawn = drafts.drain(..undrawn.min(drafts.len())).next_back();
    if let Some(last) = last_undrawn {
        let action = format!("the first {undrawn} steps, which are not drawn");
        drafts.insert(0, Draft { action, events: Vec::new(), is_quiet: false, ..last });
    }
    let failure = played.verdict.failure();
    if let (Some(last), Some(failure)) = (drafts.last_mut(), failure) {
        last.is_quiet = false;
        // Further lines may quote a server's log, which is too long for notes.
        let found = first_line(&failure.found);
        last.about = lane_named_in(found, &lanes).unwrap_or(last.about);
        // A note is shown after its lane's name.
        let name = lanes.get(last.about).map(|lane| format!("{} ", lane.name)).unwrap_or_default();
        let text = match found.strip_prefix(&name) {
            Some(rest) => rest.to_owned(),
            None => format!("found {found}"),
        };
        let notes = if scenario.is_of_cluster() { pieces(&text) } else { vec![text] };
        last.events.extend(notes.into_iter().map(|text| note(last.about, Mark::Expire, text)));
    }
    let scene = |lanes: Vec<LaneView>| Scene { landmark: None, lanes, state: serde_json::Value::Null };
    let blank = |lane: &Lane| lane_view(true, when(lane.kind == LaneKind::Node, "blank"));
    let step = |draft: Draft| Step {
        // Avoid a line break at an arrow.
        action: draft.action.replace(" -> ", "→"),
        events: draft.events,
        scene: scene(draft.lanes),
    };
    let clause = failure.and_then(|failure| failure.invariant.as_ref()).or(scenario.clauses.first());
    Story {
        model: (*target).to_owned(),
        switched: flaw.map(str::to_owned),
        claim: (*id).to_owned(),
        kind: if failure.is_some() { "always" } else { "sometimes" }.to_owned(),
        clause: clause.cloned().unwrap_or_default(),
        summary: failure.map_or(&scenario.title, |failure| &failure.expected).clone(),
        command: (*repeat).to_owned(),
        start: scene(lanes.iter().map(blank).collect()),
        steps: drafts.into_iter().filter(|draft| !draft.is_quiet).map(step).collect(),
        lanes,
        loop_to: None,
    }
}

/// The lane that a finding is about: the one that it begins with, or else the one after "at" or "by".
fn lane_named_in(found: &str, lanes: &[Lane]) -> Option<usize> {
    let words: Vec<&str> = found.split(' ').map(|word| word.trim_end_matches([',', ':', ';'])).collect();
    let places = words.windows(2).filter(|pair| matches!(pair[0], "at" | "by")).map(|pair| &pair[1]);
    words.first().into_iter().chain(places).find_map(|word| lanes.iter().position(|lane| lane.name == *word))
}

/// Splits a finding at word boundaries into notes short enough for a diagram to show in full.
fn pieces(text: &str) -> Vec<String> {
    const NOTE_MAX: usize = 44;
    let mut pieces: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match pieces.last_mut().filter(|piece| piece.len() + word.len() < NOTE_MAX) {
            Some(piece) => piece.extend([" ", word]),
            None => pieces.push(word.to_owned()),
        }
    }
    pieces
}

/// Describes a probe and its response, after the name of the node.
fn probe(play::ProbeExchange { question, answer, .. }: &play::ProbeExchange) -> String {
    format!("is asked \"{question}\", and responds: {answer}")
}

fn lane_of(members: &[Member], member: Member) -> usize {
    members.iter().position(|one| *one == member).unwrap_or(members.len())
}

fn note(lane: usize, mark: Mark, text: impl Into<String>) -> Event {
    Event::Note { lane, mark, text: text.into() }
}

/// A lane without fields or a log.
fn lane_view(up: bool, role: &str) -> LaneView {
    LaneView { up, role: role.to_owned(), fields: Vec::new(), log: None }
}

/// The target's own message in brackets, if it gave one.
fn bracketed(message: &str) -> String {
    if message.is_empty() { String::new() } else { format!(" ({message})") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finding_is_drawn_at_the_node_that_it_is_about() {
        let lanes = ["n1", "n2", "n3"].map(|name| Lane { name: name.to_owned(), kind: LaneKind::Node });
        let lane = |found| lane_named_in(found, &lanes);
        assert_eq!(lane("n3, which follows n1"), Some(2));
        assert_eq!(lane("/a with the value n1 at n2"), Some(1));
        assert_eq!(lane("t with leader n2, read at offset 1"), None);
    }
}
