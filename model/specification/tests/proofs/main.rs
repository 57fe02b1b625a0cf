//! The proofs fail when they should, and every step of a specification is a step of what was proved.

mod evaluate;
mod isr;
mod kraft;
mod logs;
mod prove;
mod refinement;
mod zookeeper;
