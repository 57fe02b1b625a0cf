//! A rule for messages that ends by itself, while other rules stay.

use highwater_proxy::{Messages, Rule, RuleId};
use tokio::time::timeout;

use super::schedule::MATCH;

/// Dropping it delivers what it has held.
pub(super) struct OwnRule(Messages, RuleId);

impl OwnRule {
    pub(super) fn new(messages: Messages, rule: Rule) -> Self {
        let id = messages.add(rule);
        Self(messages, id)
    }

    /// Waits until it has matched. Returns `false` if no such message passes the proxies in time.
    pub(super) async fn matches(&self) -> bool {
        matches!(timeout(MATCH, self.0.until_matched(self.1)).await, Ok(Some(_)))
    }

    pub(super) fn has_matched(&self) -> bool {
        self.0.rules().iter().any(|status| status.id == self.1 && status.matched > 0)
    }
}

impl Drop for OwnRule {
    fn drop(&mut self) {
        self.0.remove(self.1);
    }
}
