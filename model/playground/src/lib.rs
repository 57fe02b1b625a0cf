//! The playground: a page on which to play the models.
//!
//! The page (`page/`) keeps a run as a model's setup and a list of step ids, and asks the engine, [`answer`], about it in JSON.
//! The engine keeps no state and replays the run for each query. `highwater explore` reaches it through a [`Server`].
//! The static site runs it as WebAssembly in a worker. `page/types.d.ts` describes the JSON, which is not a stable interface.
//!
//! **Only the model says what is violated.** A link or a file supplies steps, never states to show or verdicts.

mod catalogue;
mod compare;
mod engine;
mod guides;
mod run;
mod search;
mod server;
mod setup;
mod verdict;
mod view;

pub use engine::answer;
pub use server::Server;

/// [`answer`] for the static site, which cancels a search by ending its worker.
#[cfg(target_arch = "wasm32")]
#[wasm_bindgen::prelude::wasm_bindgen(js_name = answer)]
pub fn answer_in_browser(query: &str) -> String {
    answer(query, &std::sync::atomic::AtomicBool::new(false))
}
