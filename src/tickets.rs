//! Finds a flaw by a ticket or KIP that its page names as a source.

use crate::output::Failure;

/// One flaw per line: its id, name and tickets. An installed binary has no `specs/`, so `tests/tidy/tickets_index.rs`
/// generates this.
const INDEX: &str = include_str!("tickets.txt");

/// The id for a value of `--flaw`. Anything but a known ticket is returned as it is. If several flaws share the ticket,
/// only those count that the model or target `has`.
pub(crate) fn flaw_id(given: &str, has: &dyn Fn(&str) -> bool) -> Result<String, Failure> {
    let flaws = INDEX.lines().filter_map(|line| {
        let mut words = line.split(' ');
        let flaw = (words.next()?, words.next()?);
        words.any(|ticket| ticket.eq_ignore_ascii_case(given)).then_some(flaw)
    });
    let flaws: Vec<(&str, &str)> = flaws.collect();
    let refuse = |flaws: &[(&str, &str)], advice: &str| {
        let flaws: Vec<String> = flaws.iter().map(|(id, name)| format!("{id} ({name})")).collect();
        Err(Failure::usage(format!("--flaw {given}: it is the source of {}; {advice}", flaws.join(", "))))
    };
    match flaws[..] {
        [] => Ok(given.to_owned()),
        [(id, _)] => Ok(id.to_owned()),
        _ => match &flaws.iter().copied().filter(|(id, _)| has(id)).collect::<Vec<_>>()[..] {
            [] => refuse(&flaws, "this model, target or build has none of them"),
            [(id, _)] => Ok((*id).to_owned()),
            several => refuse(several, "give one of these ids"),
        },
    }
}
