//! Offer names and their ordering.

use zookeeper_client::SessionId;

/// The name prefix of a session's offers. It contains the session id, which is never reused.
pub(crate) fn prefix(session: SessionId) -> String {
    format!("offer-{:016x}-", session.0)
}

/// The position of the sequence number in a name.
const NUMBER: usize = "offer-0123456789abcdef-".len();

/// Parses an offer's sequence number. Returns `None` if the znode is not an offer.
pub(crate) fn number(name: &str) -> Option<i64> {
    name.strip_prefix("offer-")?;
    name.get(NUMBER..)?.parse().ok()
}

/// A candidate's position among the children.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    /// It has the smallest number.
    First,
    /// The name of its immediate predecessor.
    Behind(String),
    /// Its offer does not exist.
    Gone,
}

/// Returns the position of the offer `own` among `children`. Numbers have gaps, so the predecessor is the
/// largest smaller one (`zk-election/lead/2`).
pub(crate) fn place(own: &str, children: &[String]) -> Place {
    let Some(mine) = number(own).filter(|_| children.iter().any(|child| child == own)) else {
        return Place::Gone;
    };
    let smaller = children.iter().filter_map(|child| Some((number(child)?, child)));
    let before = smaller.filter(|(number, _)| *number < mine).max_by_key(|(number, _)| *number);
    before.map_or(Place::First, |(_, name)| Place::Behind(name.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(session: i64, number: i64) -> String {
        format!("{}{number:010}", prefix(SessionId(session)))
    }

    #[test]
    fn smallest_number_leads_whatever_the_names_begin_with() {
        let children = [offer(9, 3), offer(1, 7), offer(-5, 12)];
        assert_eq!(place(&children[0], &children), Place::First);
        assert_eq!(place(&children[1], &children), Place::Behind(children[0].clone()));
        assert_eq!(place(&children[2], &children), Place::Behind(children[1].clone()));
    }

    #[test]
    fn what_is_no_offer_is_passed_over() {
        let children = [offer(1, 7), "offer-".to_owned(), "config".to_owned(), "lock-0000000001".to_owned()];
        assert_eq!(place(&children[0], &children), Place::First);
    }

    #[test]
    fn offer_that_is_not_there_has_no_place() {
        assert_eq!(place(&offer(1, 7), &[offer(1, 8)]), Place::Gone);
    }
}
