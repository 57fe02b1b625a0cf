//! The KRaft specification: its searches, its ties to the fast models, and Kafka's rules.

mod command;
mod fast_kraft;
mod fast_voters;
mod kafka;
mod run;
mod searches;
mod ties;

/// `Bounds::PLAIN` with some fields changed.
macro_rules! bounds {
    ($($name:ident: $value:expr),*) => {{
        let mut bounds = highwater_specification::kraft::Bounds::PLAIN;
        $(bounds.$name = $value;)*
        bounds
    }};
}
use bounds;
