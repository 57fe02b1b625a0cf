//! Names the records and nodes that a violation is about.
//!
//! The fast models and the plain specifications give their properties and fields the same names, so one reading of the
//! lanes serves both. Any other property is described by the step that violates it.

use std::borrow::Cow;

use super::phrases::{self, epoch, high_watermark, list};
use crate::words::epoch_word;
use crate::{LaneView, RecordView, Story, words};

/// The violation in state `at`, as a sentence without its capital and full stop.
pub(super) fn of(story: &Story, at: usize) -> String {
    let state = State { story, at, lanes: &words::scene(story, at).lanes };
    let values = state.values().map(|values| format!(". Then {values}")).unwrap_or_default();
    if story.kind != "always" {
        let end = match words::repeats(story) {
            Some(words::Repeat::Steps { first, .. }) => format!("the run repeats from step {first} for ever"),
            _ => format!("after step {at} nothing more has to happen"),
        };
        return format!("{end}: {}{values}", phrases::nodes(story, at));
    }
    let found = match story.claim.as_str() {
        "election-safety" | "established-leader-unique" => state.second_leader(),
        "leader-completeness" | "leader-log-completeness" => {
            state.leader_without("acknowledged").or_else(|| state.incomplete_leader())
        }
        "read-stability" => state.leader_without("readable so far"),
        "candidate-completeness" | "durability" => state.incomplete_candidates(),
        "strong-isr" => state.incomplete_member(),
        "committed-durable" | "committed-on-majority" | "quorum-caught-up" => state.too_few_copies(),
        "state-machine-safety" | "process-consistency" => state.wrongly_committed(),
        "log-matching" | "unique-record" => state.mismatch(),
        "belief" | "controller-belief" | "controller-epoch-unique" => state.rivals(),
        "electable" => Some("a running majority can be unable to elect a leader".to_owned()),
        _ => None,
    };
    match at.checked_sub(1) {
        None => format!("at the start, {}{values}", found.unwrap_or_else(|| phrases::nodes(story, 0))),
        Some(from) => {
            let found = found.unwrap_or_else(|| phrases::step(story, from, &story.steps[from]));
            format!("in step {at}, {found}{values}")
        }
    }
}

/// The fields that a property is about, where the violating step does not show them.
fn fields_of(property: &str) -> &'static [&'static str] {
    match property {
        "electable" | "voters-match-log" => &["voters", "log"],
        "no-removed-leader" | "quorum-caught-up" => &["voters"],
        "leader-can-be-followed" | "leader-can-commit" => &["role", "log"],
        "isr-unfenced" => &["isr", "fenced"],
        "replication-quorum-superset" => &["isr", "proposed", "pending", "elr"],
        "ephemeral-session"
        | "single-offer"
        | "sequence-unique"
        | "leader-eventually"
        | "controller-eventually" => {
            &["offers", "controller", "ids", "/election", "/controller", "/brokers/ids"]
        }
        "elected-most-recent" => &["vote", "epoch", "log"],
        "epoch-proposed-once" => &["proposed", "accepted"],
        "no-herd" => &["role"],
        "exactly-once" => &["committed"],
        "partition-leader-unique" | "partition-led-eventually" | "leader-epoch-monotone" => {
            &["p0", "p1", "partitions"]
        }
        "single-owner" | "no-forgotten-partition" => &["owned"],
        "primary-order"
        | "latest-value"
        | "atomicity"
        | "no-lost-write"
        | "no-aborted-read"
        | "no-hanging-transaction" => &["log", "lso"],
        _ => &[],
    }
}

/// One state of a story.
struct State<'a> {
    story: &'a Story,
    at: usize,
    lanes: &'a [LaneView],
}

/// The first time that a leader's high watermark passed an offset.
struct Commit<'a> {
    record: &'a RecordView,
    epoch: Option<u64>,
    /// `LC@1, which n1 committed in step 17`.
    text: String,
}

fn records(view: &LaneView) -> &[RecordView] {
    view.log.as_ref().map_or(&[], |log| &log.records)
}

fn holds(view: &LaneView, value: &str) -> bool {
    records(view).iter().any(|record| record.value == value)
}

fn field<'a>(view: &'a LaneView, name: &str) -> Option<&'a str> {
    view.fields.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
}

/// The names in a field of the last lane, which is a partition's controller.
fn listed<'a>(lanes: &'a [LaneView], name: &str) -> Vec<&'a str> {
    let value = lanes.last().and_then(|view| field(view, name)).unwrap_or_default();
    value.split(['{', ',', ' ', '}']).filter(|word| !word.is_empty()).collect()
}

impl<'a> State<'a> {
    fn name(&self, lane: usize) -> Cow<'a, str> {
        words::lane_name(self.story, lane)
    }

    fn lanes_at(&self, state: usize) -> &'a [LaneView] {
        &words::scene(self.story, state).lanes
    }

    /// The leaders, latest epoch first.
    fn leaders(&self) -> Vec<(usize, &'a LaneView)> {
        let mut leaders: Vec<_> =
            self.lanes.iter().enumerate().filter(|(_, view)| view.role == "leader").collect();
        leaders.sort_by_key(|(_, view)| std::cmp::Reverse(epoch(view)));
        leaders
    }

    /// `n2 leads epoch 4`.
    fn leads(&self, lane: usize) -> String {
        let view = &self.lanes[lane];
        format!("{} leads {} {}", self.name(lane), epoch_word(view), words::epoch(view).unwrap_or("?"))
    }

    /// The commits so far, by offset.
    fn commits(&self) -> Vec<Commit<'a>> {
        let mut commits = Vec::new();
        for state in 0..=self.at {
            let before = self.lanes_at(state.saturating_sub(1));
            for (lane, (was, is)) in before.iter().zip(self.lanes_at(state)).enumerate() {
                let end = if phrases::acts_as_leader(was, is) { high_watermark(is) } else { 0 };
                for record in records(is).iter().take(end).skip(commits.len()) {
                    let text = format!(
                        "{}, which {} committed {}",
                        words::record(record),
                        self.name(lane),
                        when(state)
                    );
                    commits.push(Commit { record, epoch: epoch(is), text });
                }
            }
        }
        commits
    }

    /// `x, which was acknowledged in step 2`, for a value in the controller's field `name`.
    fn promise(&self, name: &str, value: &str) -> String {
        let first = (0..self.at).find(|state| listed(self.lanes_at(*state), name).contains(&value));
        let what = if name == "acknowledged" { "was acknowledged" } else { "consumers could read" };
        format!("{value}, which {what} {}", when(first.unwrap_or(self.at)))
    }

    fn second_leader(&self) -> Option<String> {
        let before = self.lanes_at(self.at.checked_sub(1)?);
        self.leaders().into_iter().find_map(|(lane, view)| {
            let led = |other: &LaneView| other.role == "leader" && epoch(other) == epoch(view);
            before.get(lane).filter(|was| !led(was))?;
            let (state, first) =
                (0..self.at).find_map(|state| Some((state, self.lanes_at(state).iter().position(led)?)))?;
            Some(format!("{}, which {} already led {}", self.leads(lane), self.name(first), when(state)))
        })
    }

    fn incomplete_leader(&self) -> Option<String> {
        let commits = self.commits();
        self.leaders().into_iter().find_map(|(lane, view)| {
            let lacks = |(offset, commit): &(usize, &Commit<'_>)| {
                commit.epoch <= epoch(view) && records(view).get(*offset) != Some(commit.record)
            };
            let (_, commit) = commits.iter().enumerate().find(lacks)?;
            Some(format!("{} without {}", self.leads(lane), commit.text))
        })
    }

    fn leader_without(&self, name: &str) -> Option<String> {
        let (lane, view) = *self.leaders().first()?;
        let value = listed(self.lanes, name).into_iter().find(|value| !holds(view, value))?;
        Some(format!("{} without {}", self.leads(lane), self.promise(name, value)))
    }

    fn incomplete_candidates(&self) -> Option<String> {
        let candidates = [listed(self.lanes, "isr"), listed(self.lanes, "elr")].concat();
        let lacking = |value: &str| -> Vec<String> {
            let lanes = self.lanes.iter().enumerate().filter(|(_, view)| !holds(view, value));
            lanes
                .map(|(lane, _)| self.name(lane).into_owned())
                .filter(|name| candidates.contains(&name.as_str()))
                .collect()
        };
        let value =
            listed(self.lanes, "acknowledged").into_iter().max_by_key(|value| lacking(value).len())?;
        let (names, promise) = (lacking(value), self.promise("acknowledged", value));
        Some(if names.len() == candidates.len() {
            format!("no replica that may be elected, of {{{}}}, has {promise}", names.join(","))
        } else {
            format!("{} may be elected without {promise}", list(&names))
        })
    }

    fn incomplete_member(&self) -> Option<String> {
        let isr = listed(self.lanes, "isr");
        self.leaders().into_iter().find_map(|(leader, view)| {
            let mut members = self
                .lanes
                .iter()
                .enumerate()
                .filter(|(lane, member)| member.up && isr.contains(&&*self.name(*lane)));
            members.find_map(|(lane, member)| {
                let mut committed = records(view).iter().take(high_watermark(view)).enumerate();
                let (_, record) =
                    committed.find(|(offset, record)| records(member).get(*offset) != Some(record))?;
                let (member, record, leader) = (self.name(lane), words::record(record), self.name(leader));
                Some(format!("{member} is in the ISR without {record}, which {leader} has committed"))
            })
        })
    }

    fn too_few_copies(&self) -> Option<String> {
        let commits = self.commits();
        let holders = |offset: usize| -> Vec<String> {
            let has = |view: &LaneView| {
                let is_flushed =
                    view.log.as_ref().and_then(|log| log.flushed).is_none_or(|end| end > offset as u64);
                is_flushed && records(view).get(offset) == Some(commits[offset].record)
            };
            (0..self.lanes.len())
                .filter(|lane| has(&self.lanes[*lane]))
                .map(|lane| self.name(lane).into_owned())
                .collect()
        };
        let offset = (0..commits.len()).min_by_key(|offset| holders(*offset).len())?;
        Some(match holders(offset).as_slice() {
            [] => format!("{}, is on no disk", commits[offset].text),
            names => format!("{}, is on disk only at {}", commits[offset].text, list(names)),
        })
    }

    fn wrongly_committed(&self) -> Option<String> {
        let commits = self.commits();
        self.lanes.iter().enumerate().find_map(|(lane, view)| {
            let snapshot = field(view, "snapshot")
                .or(field(view, "log-start"))
                .and_then(|value| value.split(' ').next()?.parse().ok());
            let name = self.name(lane);
            (0..high_watermark(view).max(snapshot.unwrap_or(0))).find_map(|offset| {
                let counts = |record| format!("{name} counts {} as committed", words::record(record));
                match (records(view).get(offset), commits.get(offset)) {
                    (Some(record), Some(commit)) if record == commit.record => None,
                    (Some(record), Some(commit)) => {
                        Some(format!("{}, in the place of {}", counts(record), commit.text))
                    }
                    (Some(record), None) => {
                        Some(format!("{}, although no leader has committed it", counts(record)))
                    }
                    (None, Some(commit)) => {
                        Some(format!("{name}'s log ends below its high watermark, without {}", commit.text))
                    }
                    (None, None) => Some(format!("{name}'s log ends below its high watermark")),
                }
            })
        })
    }

    fn mismatch(&self) -> Option<String> {
        let mut pairs = (0..self.lanes.len()).flat_map(|other| (0..other).map(move |one| (one, other)));
        pairs.find_map(|(one, other)| {
            let both = records(&self.lanes[one]).iter().zip(records(&self.lanes[other]));
            let mut rest = both.skip_while(|(left, right)| left == right).peekable();
            let (left, right) = *rest.peek()?;
            let (same, _) = rest.find(|(left, right)| left.epoch == right.epoch)?;
            let later = if same == left {
                String::new()
            } else {
                format!(
                    ", yet both logs go on with {} {} at one offset",
                    epoch_word(&self.lanes[one]),
                    same.epoch
                )
            };
            let (left, right) = (words::record(left), words::record(right));
            Some(format!("{} has {left} where {} has {right}{later}", self.name(one), self.name(other)))
        })
    }

    fn rivals(&self) -> Option<String> {
        let believes = |view: &LaneView| {
            words::leads(view) || matches!(view.role.as_str(), "won" | "elected" | "stepping")
        };
        let rivals = self.lanes.iter().enumerate().filter(|(_, view)| believes(view)).map(|(lane, view)| {
            let epoch =
                words::epoch(view).or(field(view, "own-epoch")).map(|epoch| format!(" (epoch {epoch})"));
            format!("{}{}", self.name(lane), epoch.unwrap_or_default())
        });
        let rivals: Vec<String> = rivals.collect();
        (rivals.len() > 1).then(|| format!("{} each believe that they lead", list(&rivals)))
    }

    /// The values of the fields that the property is about.
    fn values(&self) -> Option<String> {
        let of_lane = |(lane, view): (usize, &LaneView)| {
            let values = fields_of(&self.story.claim).iter().filter_map(|name| {
                let value = match (field(view, name), *name) {
                    (None, "log") => words::log_of(view)?,
                    (None, "role") if !view.role.is_empty() => words::role(view),
                    (value, _) => value.filter(|value| *value != "-")?.to_owned(),
                };
                Some(format!("{name} {value}"))
            });
            let values: Vec<String> = values.collect();
            (!values.is_empty()).then(|| format!("{} has {}", self.name(lane), list(&values)))
        };
        let parts: Vec<String> = self.lanes.iter().enumerate().filter_map(of_lane).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

fn when(state: usize) -> String {
    if state == 0 { "before the start".to_owned() } else { format!("in step {state}") }
}
