//! Names for ghost flags: the bits of a state that record a violation in an earlier step.

/// A bit and its name.
pub(crate) type GhostFlag = (u8, &'static str);

/// The names of the bits that are set.
pub(crate) fn names(flags: &[GhostFlag], bits: u8) -> Vec<String> {
    let set = flags.iter().filter(|(bit, _)| bits & bit != 0);
    set.map(|(_, name)| (*name).to_owned()).collect()
}

/// Looks up a bit by name.
pub(crate) fn bit(flags: &[GhostFlag], name: &str) -> Option<u8> {
    flags.iter().find(|(_, known)| *known == name).map(|(bit, _)| *bit)
}

/// The bits with these names.
#[inline]
pub(crate) fn bits(flags: &[GhostFlag], names: &[String]) -> Result<u8, String> {
    let known: Vec<&str> = flags.iter().map(|(_, name)| *name).collect();
    names.iter().try_fold(0, |bits, name| {
        Ok(bits | bit(flags, name).ok_or_else(|| super::unknown("ghost flag", name, &known))?)
    })
}
