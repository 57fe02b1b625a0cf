//! Feeds events to the monitor, and finds a causal order for the files of several nodes.
//!
//! No clocks are needed. Evidence only grows, so an admissible event stays admissible, and it is always safe
//! to take any admissible next event. A trace is refused when no file can advance.

use crate::monitor::{Monitor, Rejection};
use crate::{Document, Event, Lines, Role, Seen, Verdict};

/// Checks a trace that is in memory.
pub fn check_document(document: &Document) -> Verdict {
    let mut monitor = Monitor::new(document, true);
    for (at, event) in document.events.iter().enumerate() {
        if let Err(objection) = monitor.take(event) {
            if objection.awaits_evidence() {
                for (index, later) in document.events.iter().enumerate().skip(at) {
                    if let Err(gap) = monitor.skip(later) {
                        return stopped(at, later, Some(format!("event {}", index + 1)), gap);
                    }
                }
            }
            return stopped(at, event, None, objection);
        }
    }
    finished(document.events.len())
}

/// Checks the files of one run. Each holds the events of different nodes.
///
/// # Errors
/// If a line cannot be read, or the headers contradict each other.
pub fn check_lines(files: Vec<Lines>) -> Result<Verdict, String> {
    let mut monitor = Monitor::new(&common_header(&files)?, files.len() == 1);
    let mut heads = Vec::new();
    for mut file in files {
        heads.extend(file.event()?.map(|event| Box::new((event, file))));
    }
    let mut admitted = 0;
    'events: loop {
        heads.sort_by_key(|head| precedence(&head.0));
        let mut objections = Vec::new();
        for index in 0..heads.len() {
            let (event, file) = &mut *heads[index];
            if let Err(objection) = monitor.take(event) {
                objections.push((index, objection));
                continue;
            }
            admitted += 1;
            match file.event()? {
                Some(next) => *event = next,
                None => drop(heads.remove(index)),
            }
            continue 'events;
        }
        // A file that only waits for another is the least likely to be at fault.
        let cause = objections.into_iter().min_by_key(|(_, objection)| match objection {
            Rejection::Broken(rule) if rule.awaits_evidence => 2,
            Rejection::Unknown(_) => 1,
            Rejection::Broken(_) => 0,
        });
        let Some((index, objection)) = cause else { return Ok(finished(admitted)) };
        let (event, file) = &mut *heads[index];
        let place = file.place();
        let mut next = objection.awaits_evidence().then(|| event.clone());
        while let Some(later) = next {
            if let Err(gap) = monitor.skip(&later) {
                return Ok(stopped(admitted, &later, Some(file.place()), gap));
            }
            next = file.event()?;
        }
        return Ok(stopped(admitted, event, Some(place), objection));
    }
}

/// Orders an election before its followers, which would otherwise appear to follow an unwatched voter.
fn precedence(event: &Event) -> (Option<u64>, bool, Option<u64>) {
    let (Seen::Started(state) | Seen::Up(state)) = &event.seen else { return (None, false, None) };
    let follows = matches!(state.role, Some(Role::Follower | Role::Observer));
    (state.epoch, follows, state.position().map(|log| log.epoch))
}

fn common_header(files: &[Lines]) -> Result<Document, String> {
    let mut common = files.first().ok_or("no trace was given")?.header.clone();
    common.quorum.sort_unstable();
    let mut watched = Vec::new();
    for file in files {
        let mut header = file.header.clone();
        header.quorum.sort_unstable();
        if header.quorum != common.quorum || header.push != common.push {
            return Err(file.error("`quorum` or `push` differs from the first file's"));
        }
        common.pre_vote |= header.pre_vote;
        common.votes &= header.votes;
        for node in header.watched.unwrap_or(header.quorum) {
            if watched.contains(&node) {
                return Err(file.error(&format!("{node} is traced twice; give each node's events once")));
            }
            watched.push(node);
        }
    }
    Ok(Document { watched: Some(watched), ..common })
}

fn finished(events: usize) -> Verdict {
    if events > 0 {
        return Verdict::Admitted { events };
    }
    Verdict::Incomplete { admitted: 0, because: "the trace has no events, so nothing was checked".to_owned() }
}

fn stopped(at: usize, event: &Event, place: Option<String>, objection: Rejection) -> Verdict {
    match objection {
        Rejection::Broken(rule) => Verdict::Refused {
            at,
            event: Box::new(event.clone()),
            place,
            clause: rule.clause,
            rule: rule.demand,
        },
        Rejection::Unknown(what) => {
            let place = place.unwrap_or_else(|| format!("event {}", at + 1));
            Verdict::Incomplete { admitted: at, because: format!("{place} {what}") }
        }
    }
}
