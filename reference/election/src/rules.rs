//! A candidate's rules, as numbered in `specs/zk-election.md`.

highwater_core::rules! {
    /// The rules of the recipe. `Default` is the correct recipe.
    pub struct Rules {
        /// After an unanswered create, a candidate looks for its offer before creating another
        /// (`zk-election/offer/3`).
        offer_sought: bool = true,
        /// Only the candidate with the first offer leads (`zk-election/lead/1`).
        lead_order: bool = true,
        /// A candidate that finds its predecessor gone when setting the watch rereads the children
        /// (`zk-election/watch/2`).
        seen_by_watch: bool = true,
        /// A candidate woken by a watch rereads the children (`zk-election/watch/3`).
        children_reread: bool = true,
        /// The next candidate leads when the leader's session ends, not when its connection drops
        /// (`zk-election/session/2`).
        offer_kept: bool = true,
        /// A leader that hears nothing from the service steps down in time (`zk-election/session/3`).
        doubt_ends: bool = true,
    }
}
